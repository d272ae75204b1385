/**
 * Leaves out the declarations that no export of an entry point leads to. A file that is published for one type also declares
 * functions and classes that no program can reach, and those import further files.
 */
import { posix } from 'node:path'
import { parseSync } from 'rolldown/utils'
import { withoutComments } from './source-files.ts'

type Node = ReturnType<typeof parseSync>['program']['body'][number]

/** A top-level statement, or one name in the list of an import or export. */
interface Part {
  /** Unset for a part that is kept whenever its file is. */
  readonly name: string | undefined
  readonly text: string
  readonly uses: readonly Use[]
}

interface Use {
  readonly path: string
  readonly name: string
}

/** Its text is that of its kept parts, between `head` and `tail`. */
interface Statement {
  readonly head: string
  readonly parts: readonly Part[]
  readonly tail: string
}

const everyName = '*'

/** @param texts - the declarations of each source file. */
export function reachableDeclarations(
  texts: ReadonlyMap<string, string>,
  entryPoints: readonly string[],
): ReadonlyMap<string, string> {
  const files = new Map<string, readonly Statement[]>()
  const kept = new Set<Part>()
  const uses = entryPoints.map((path): Use => ({ path, name: everyName }))
  for (const { path, name } of uses) {
    const text = texts.get(path)
    if (text === undefined) continue
    const statements = files.getOrInsertComputed(path, () => statementsOf(path, text))
    for (const part of statements.flatMap(({ parts }) => parts)) {
      const isUsed = name === everyName || part.name === undefined || part.name === name
      if (!isUsed || kept.has(part)) continue
      kept.add(part)
      uses.push(...part.uses)
    }
  }
  const textOf = ({ head, parts, tail }: Statement): string => {
    const keptTexts = parts.filter((part) => kept.has(part)).map(({ text }) => text)
    return keptTexts.length === 0 ? '' : head + keptTexts.join(',') + tail
  }
  return new Map([...files].map(([path, statements]) => [path, `${statements.map(textOf).join('').trimStart()}\n`]))
}

function statementsOf(path: string, source: string): Statement[] {
  const { program, errors } = parseSync(path, source, { lang: 'dts' })
  if (errors.length > 0) throw new Error(`The declarations of ${path} cannot be read: ${errors[0]?.message}`)
  return program.body.map((node, index) => {
    // A statement includes the comment before it.
    const start = program.body[index - 1]?.end ?? 0
    const from = 'source' in node && node.source !== null ? pathOf(node.source.value, path) : undefined
    const specifiers = 'specifiers' in node ? node.specifiers : []
    const listed = specifiers.filter((each) => each.type === 'ImportSpecifier' || each.type === 'ExportSpecifier')
    if (listed.length === 0 || listed.length < specifiers.length) {
      const text = source.slice(start, node.end)
      const uses = from === undefined ? usesIn(text, path) : [{ path: from, name: everyName }]
      return { head: '', parts: [{ name: nameOf(node), text, uses }], tail: '' }
    }
    const listStart = source.indexOf('{', node.start) + 1
    const parts = listed.map((each, position): Part => {
      const [used, named] = each.type === 'ImportSpecifier' ? [each.imported, each.local] : [each.local, each.exported]
      return {
        name: source.slice(named.start, named.end),
        text: source.slice(listed[position - 1]?.end ?? listStart, each.end).replace(/^,/, ''),
        uses: [{ path: from ?? path, name: source.slice(used.start, used.end) }],
      }
    })
    return { head: source.slice(start, listStart), parts, tail: source.slice(listed.at(-1)?.end, node.end) }
  })
}

function nameOf(node: Node): string | undefined {
  const declaration = node.type === 'ExportNamedDeclaration' ? node.declaration : node
  if (declaration === null || declaration.type === 'TSModuleDeclaration') return undefined
  const [named, second] = declaration.type === 'VariableDeclaration' ? declaration.declarations : [declaration]
  if (named === undefined || second !== undefined || !('id' in named)) return undefined
  return named.id?.type === 'Identifier' ? named.id.name : undefined
}

/** Every word counts as a name of the file, which at worst keeps a declaration too many. */
function usesIn(text: string, path: string): Use[] {
  const code = withoutComments(text)
  const own = [...new Set(code.match(/[\w$]+/g))].map((name) => ({ path, name }))
  const imported = [...code.matchAll(/import\(['"]([^'"]+)['"]\)(?:\.([\w$]+))?/g)].map(
    ([, from = '', name = everyName]) => ({ path: pathOf(from, path), name }),
  )
  return [...own, ...imported]
}

function pathOf(specifier: string, importer: string): string {
  return specifier.startsWith('.') ? posix.join(posix.dirname(importer), specifier) : specifier
}
