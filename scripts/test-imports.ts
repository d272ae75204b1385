/**
 * Finds the files that a test depends on, for `npm test -- --changed`, `npm run parts` and staging.
 *
 * A file depends on the modules that it loads, which leaves out imports of types. It also depends on each file that it names in a string, because
 * that is how threads and processes are started. A test may write a program as a text, so the imports in its strings count too.
 */
import { execFileSync, spawnSync } from 'node:child_process'
import { posix } from 'node:path'
import { parseSync, Visitor } from 'rolldown/utils'
import { isTest } from './layers.ts'
import { importsOf, type SourceFile } from './source-files.ts'
import { root } from './tools.ts'

const affectsAll = /^(?:package(?:-lock)?\.json|scripts\/(?:test[\w-]*|bundle|package)\.(?:ts|mjs))$/

/** Returns paths from the root. Some of them do not exist, since any string may look like a path. */
export function referencesOf({ path, text }: SourceFile): readonly string[] {
  const folder = posix.dirname(path)
  const isProduct = path.startsWith('src/') && !isTest(path)
  const found: string[] = []
  /** The specifiers of imports, each with whether Node loads it. */
  const specifiers = new Map<object | null, boolean>()
  const onImport = (specifier: string): void => {
    if (/^cardumen(?:\/|$)/.test(specifier)) found.push(`src/${posix.basename(specifier)}.ts`)
    else found.push(specifier.startsWith('.') ? posix.join(folder, specifier.replace(/\?.*/, '')) : specifier)
  }
  const onString = (value: string): void => {
    // The product starts its own modules only through siblingModule or a relative URL; its other paths are texts for people.
    if (/^[\w./-]+\.\w+$/.test(value) && (!isProduct || value.startsWith('.')))
      found.push(value, posix.join(folder, value))
    if (!isProduct) importsOf({ path, text: value }).forEach(onImport)
  }
  new Visitor({
    ImportDeclaration: (node) => specifiers.set(node.source, node.importKind !== 'type'),
    ExportNamedDeclaration: (node) => specifiers.set(node.source, node.exportKind !== 'type'),
    ExportAllDeclaration: (node) => specifiers.set(node.source, node.exportKind !== 'type'),
    ImportExpression: (node) => specifiers.set(node.source, true),
    TSImportType: (node) => specifiers.set(node.source, false),
    CallExpression({ callee, arguments: [, name] }) {
      if (callee.type === 'Identifier' && callee.name === 'siblingModule' && name?.type === 'Literal')
        found.push(posix.join(folder, `${String(name.value)}.ts`))
    },
    Literal(node) {
      if (typeof node.value !== 'string') return
      if (!specifiers.has(node)) onString(node.value)
      else if (specifiers.get(node)) onImport(node.value)
    },
    TemplateElement: (node) => onString(node.value.raw),
  }).visit(parseSync(path, text).program)
  return found
}

export function isCommit(name: string): boolean {
  return spawnSync('git', ['rev-parse', '--verify', '--quiet', `${name}^{commit}`], { cwd: root }).status === 0
}

/** Files that differ from the commit where this branch left `base`, with uncommitted, new and deleted ones. */
export function changedFiles(base: string): readonly string[] {
  const git = (...args: string[]): string[] => execFileSync('git', args, { cwd: root, encoding: 'utf8' }).split('\0')
  return [
    ...git('diff', '-z', '--name-only', '--no-renames', '--merge-base', base),
    ...git('ls-files', '-z', '--others', '--exclude-standard'),
  ].filter((path) => path !== '')
}

/** Returns the test files among `files` that depend on a changed file, directly or not. */
export function affectedTests(files: readonly SourceFile[], changed: readonly string[]): readonly string[] {
  const tests = files.map(({ path }) => path).filter((path) => path.endsWith('.test.ts'))
  if (changed.some(affectsEveryTest)) return tests
  const affected = dependentsOf(files)(changed)
  const folders = changed.flatMap(readersOf)
  return tests.filter((path) => affected.has(path) || folders.some((folder) => path.startsWith(folder)))
}

export function affectsEveryTest(path: string): boolean {
  return affectsAll.test(path)
}

/** The result adds to some paths all of `files` that depend on them, directly or not. */
export function dependentsOf(files: readonly SourceFile[]): (paths: readonly string[]) => ReadonlySet<string> {
  const users = Map.groupBy(
    files.flatMap((file) => referencesOf(file).map((used) => ({ used, user: file.path }))),
    ({ used }) => used,
  )
  return (paths) => {
    const reached = new Set(paths)
    for (const path of reached) for (const { user } of users.get(path) ?? []) reached.add(user)
    return reached
  }
}

/** The tests that read a file without naming it, as the starts of their paths. */
function readersOf(path: string): readonly string[] {
  if (path.endsWith('.md')) return ['test/documents/']
  if (path.startsWith('deploy/')) return ['test/hosts/deploy/']
  const example = /^examples\/[^/]+\//.exec(path)?.[0]
  if (example !== undefined) return ['test/tidy', 'test/documents/', example]
  if (path.startsWith('src/console/page/')) return ['test/tidy', 'test/console/', 'test/simulator/pages/']
  const owner = /^(.*?\/)(?:transcripts|fixtures)\//.exec(path)?.[1]
  return ['test/tidy', ...(path.startsWith('src/') ? ['test/mutants/'] : []), ...(owner === undefined ? [] : [owner])]
}
