/**
 * Reads the type declarations that the compiler has written, to decide what the package publishes and to check it.
 *
 * It uses patterns, because the compiler writes declarations in one layout: a top-level statement begins in the first column.
 */
import { readFileSync } from 'node:fs'
import { join, posix } from 'node:path'
import { reachableDeclarations } from './reachable-declarations.ts'
import { withoutComments } from './source-files.ts'
import { root } from './tools.ts'

/** A name at the top level of a source file. */
export interface Declaration {
  readonly path: string
  readonly name: string
  /** With its comment, and with all overloads. */
  readonly text: string
}

const links = /^(import|export) (?:type )?\{([^}]*)\} from '([^']+)';\n/gm
const statements =
  /^(?:\/\*\*(?:(?!\*\/)[^])*\*\/\n)?(?:export )?(?:declare )?(?:abstract )?(?:class|const|function|interface|type) (\w+)[^]*?\n(?=[a-z/]|(?![^]))/gm

/**
 * The declarations of a source file without what is marked `@internal`, and without the imports that only that needed.
 * All its types are exported, so that the declarations of a user's program can refer to them (`cardumen/internal/…`).
 */
export function publishedText(path: string): string {
  const written = readFileSync(join(root, 'build', 'js', path.replace(/\.ts$/, '.d.ts')), 'utf8')
  const text = written
    .replace(/^( *)\/\*\*(?:(?!\*\/)[^])*@internal[^]*?\*\/\n[^]*?^\1(?:\S[^\n]*;|\})\n/gm, '')
    .replace(/^import '[^']+';\n/gm, '')
    .replace(/^(?:interface|type|declare class) /gm, 'export $&')
  const code = withoutComments(text.replace(links, (link, word) => (word === 'import' ? '' : link)))
  return text.replace(links, (link, word, list: string, from: string) => {
    if (word === 'export') return link
    const used = namesIn(list).filter(({ local }) => new RegExp(`\\b${local}\\b`).test(code))
    const names = used.map(({ name, local }) => (name === local ? name : `${name} as ${local}`))
    return used.length === 0 ? '' : `import type { ${names.join(', ')} } from '${from}';\n`
  })
}

/** The declarations that those of the entry points lead to, by file. */
export function publishedFiles(entryPoints: readonly string[]): ReadonlyMap<string, string> {
  const texts = new Map(entryPoints.map((path) => [path, publishedText(path)]))
  for (const [path, text] of texts)
    for (const [, , from = ''] of withoutComments(text).matchAll(/(?:from |import\()(['"])(\.[^'"]+)\1/g)) {
      const target = posix.join(posix.dirname(path), from)
      if (!texts.has(target)) texts.set(target, publishedText(target))
    }
  return reachableDeclarations(texts, entryPoints)
}

export function exportsOf(path: string, texts: ReadonlyMap<string, string>): Declaration[] {
  return [...exportsByName(path, texts).values()]
}

/** The keys are the names that a program imports, which can differ from the declared ones. */
export function exportsByName(path: string, texts: ReadonlyMap<string, string>): ReadonlyMap<string, Declaration> {
  const text = texts.get(path) ?? ''
  const listed = [...text.matchAll(/^export (?:type )?\{([^}]*)\}/gm)].flatMap(([, list = '']) => namesIn(list))
  const own = [...text.matchAll(/^export (?:declare )?(?:abstract )?\w+ (\w+)/gm)].map(([, name = '']) => name)
  return new Map(
    [...listed.map(({ local }) => local), ...own].flatMap((name) => {
      const declaration = resolve(path, name, texts)
      return declaration === undefined ? [] : [[name, declaration]]
    }),
  )
}

/** The types of this package that a declaration names. */
export function mentionedBy({ path, name, text }: Declaration, texts: ReadonlyMap<string, string>): Declaration[] {
  const code = withoutComments(text)
  const inline = [...code.matchAll(/import\(['"](\.[^'"]+)['"]\)\.(\w+)/g)].map(([, from = '', each = '']) =>
    resolve(posix.join(posix.dirname(path), from), each, texts),
  )
  const named = [...new Set(code.match(/(?<![\w.'"])[A-Z]\w+/g))].filter((each) => each !== name)
  return [...inline, ...named.map((each) => resolve(path, each, texts))].filter((each) => each !== undefined)
}

/** Undefined for a name of the language or of another package. */
function resolve(path: string, name: string, texts: ReadonlyMap<string, string>): Declaration | undefined {
  // The services name the class `System` through an alias, since they must not import it.
  if (path === 'src/core/system-type.ts' && name === 'System') return resolve('src/system/system.ts', name, texts)
  const text = texts.get(path) ?? ''
  const own = [...text.matchAll(statements)].filter(([, found]) => found === name)
  if (own.length > 0) return { path, name, text: own.map(([whole]) => whole).join('') }
  for (const [, , list = '', from = ''] of text.matchAll(links)) {
    const link = namesIn(list).find(({ local }) => local === name)
    if (link !== undefined && from.startsWith('.'))
      return resolve(posix.join(posix.dirname(path), from), link.name, texts)
  }
  return undefined
}

function namesIn(list: string): { readonly name: string; readonly local: string }[] {
  return [...list.matchAll(/(?:type )?(\w+)(?: as (\w+))?/g)].map(([, name = '', local = name]) => ({ name, local }))
}
