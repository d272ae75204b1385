/**
 * Finds the files that a module imports, by reading it instead of running it.
 *
 * Caller and server both do this and compare the results, so the result must depend on nothing but the files: not on
 * loaders, conditions or the caches of Node's resolver. For the same reason, members of two releases refuse each other's
 * jobs if the rules here differ. An import that is missed here is compared when a thread has loaded it (`job-terms.ts`).
 */
import { readFileSync } from 'node:fs'
import { isBuiltin } from 'node:module'
import { dirname, isAbsolute, join, resolve } from 'node:path'
import { fileURLToPath } from 'node:url'
import { attempt } from '../../base/thrown.ts'
import { noDigest } from '../../platform/project.ts'
import { type FileDigests, ownPackage, representativeOf } from './file-digests.ts'

export interface ImportedFile {
  /** The real path. For an installed package, that of its package.json. */
  readonly path: string
  readonly digest: string
}

/** Says which file stands for the file at a real path. */
type Represent = (path: string) => string

export const script = /\.[cm]?[jt]sx?$/
/** Only at the start of a line, where they cannot be part of a quoted string or a regular expression. */
export const comments = /^[ \t]*(?:\/\/.*|\/\*[^]*?\*\/)/gm
const typeImports = /\b(?:import|export)\s+type\s*(?:\{[^{}]*\}|\*(?:\s*as\s+\w+)?|\s\w+)\s*from\b|\btypeof\s+import\b/g
const declaration = /(?<![\w$'"`.-])(?:from|import)\s*(['"])([^'"\n]+)\1/
const call =
  /\b(?:import|require|new (?:Thread|Process|Pool|Worker)(?:<.*?>)?\(\s*new URL)\s*\(\s*['"`]([^'"`\n]+)['"`]\s*[,)]/
const imports = new RegExp(`${declaration.source}|${call.source}`, 'g')
const packageSpecifier = /^((?:@[\w.-]+\/)?\w[\w.-]*)(\/.*)?$/
const endings = ['.js', '.json', '.ts', '/index.js', '/index.ts']
const conditions = new Set(['node', 'import', 'require', 'default'])

/** The module comes first. Every path that decided the result is recorded in `digests`, even if nothing is there. */
export function importedFiles(module: string, digests: FileDigests): readonly ImportedFile[] {
  const paths = new Set([fileAt(module, digests)])
  for (const path of paths) {
    if (!script.test(path)) continue
    for (const specifier of specifiersIn(textOf(path))) {
      const found = fileOf(specifier, dirname(path), digests)
      if (found !== undefined) paths.add(found)
    }
  }
  return [...paths].map((path) => ({ path, digest: digests.of(path) }))
}

export function specifiersIn(source: string): string[] {
  const code = source.replace(comments, '').replace(typeImports, '')
  return [...code.matchAll(imports)]
    .map((found) => (found[2] ?? found[3]) as string)
    .filter((name) => !name.includes('${'))
}

/** The package.json of each dependency that is installed, before links are followed. Cardumen is left out. */
export function installedDependencies(manifest: string, digests: FileDigests, more: readonly string[] = []): string[] {
  const { dependencies, optionalDependencies, peerDependencies } = manifestOf(manifest)
  return [
    ...[dependencies, optionalDependencies, peerDependencies].flatMap((table) => Object.keys(table ?? {})),
    ...more,
  ]
    .filter((name) => packageSpecifier.exec(name)?.[1] === name && !ownPackage.test(name))
    .flatMap((name) => nearest(dirname(manifest), join('node_modules', name, 'package.json'), digests) ?? [])
}

/** Undefined for what is neither an absolute path nor the URL of a local file. */
export function pathOfModule(module: string): string | undefined {
  return attempt(() => (isAbsolute(module) ? module : fileURLToPath(module)))
}

export function fileOf(
  specifier: string,
  folder: string,
  digests: FileDigests,
  represent: Represent = representativeOf,
): string | undefined {
  if (isBuiltin(specifier) || ownPackage.test(specifier)) return undefined
  const path = specifier.startsWith('.') ? resolve(folder, specifier.replace(/\?.*/, '')) : pathOfModule(specifier)
  if (path !== undefined) return fileAt(path, digests, represent)
  const own = nearest(folder, 'package.json', digests)
  if (specifier.startsWith('#')) return own && entryOf(own, specifier, digests, represent)
  const [, name, subpath = ''] = packageSpecifier.exec(specifier) ?? []
  if (name === undefined) return undefined
  const installed = join('node_modules', name, 'package.json')
  const manifest = own !== undefined && manifestOf(own)['name'] === name ? own : nearest(folder, installed, digests)
  if (manifest === undefined) return join(dirname(own ?? '/'), installed)
  const real = digests.realPathOf(manifest)
  // A package of the same workspace is linked, and is edited like the project's own files.
  const isWhole = /[\\/]node_modules[\\/]/.test(real) && represent(join(real, '../index.js')) === real
  return isWhole ? real : entryOf(real, `.${subpath}`, digests, represent)
}

/** Also tries the endings that `require` adds, and the compiled file for a source or the other way round. */
export function fileAt(path: string, digests: FileDigests, represent: Represent = representativeOf): string {
  const twin = path.replace(/(?<=\.[cm]?)([jt])sx?$/, (_, letter) => (letter === 'j' ? 'ts' : 'js'))
  const found = [path, twin, ...endings.map((ending) => path + ending)].find((each) => digests.of(each) !== noDigest)
  return found === undefined ? path : represent(digests.realPathOf(found))
}

export function nearest(from: string, name: string, digests: FileDigests): string | undefined {
  for (let folder = from; ; folder = dirname(folder)) {
    if (digests.of(join(folder, name)) !== noDigest) return join(folder, name)
    if (folder === dirname(folder)) return undefined
  }
}

/** @param name - a key of `imports` or `exports`, such as `#config`, `.` or `./rates`. */
function entryOf(manifest: string, name: string, digests: FileDigests, represent: Represent): string | undefined {
  const { imports: aliases, exports, main } = manifestOf(manifest)
  const folder = dirname(manifest)
  const table = name.startsWith('#') ? (aliases ?? {}) : exports
  if (table === undefined)
    return fileAt(join(folder, name === '.' && typeof main === 'string' ? main : name), digests, represent)
  const target = targetOf(table, name)
  return target === undefined || target.startsWith('#') || (table === exports && !target.startsWith('.'))
    ? undefined
    : fileOf(target, folder, digests, represent)
}

function targetOf(table: unknown, name: string): string | undefined {
  if (typeof table === 'string') return table
  if (typeof table !== 'object' || table === null) return undefined
  if (name in table) return targetOf((table as Record<string, unknown>)[name], name)
  for (const [key, value] of Object.entries(table)) {
    const [start = '', end] = key.split('*')
    const isPattern = end !== undefined && name.startsWith(start) && name.endsWith(end)
    const target = isPattern || conditions.has(key) || Array.isArray(table) ? targetOf(value, name) : undefined
    if (target === undefined) continue
    return isPattern ? target.replaceAll('*', () => name.slice(start.length, name.length - end.length)) : target
  }
  return undefined
}

export function manifestOf(path: string): Readonly<Record<string, unknown>> {
  return Object(attempt(() => JSON.parse(textOf(path)) as unknown)) as Record<string, unknown>
}

export function textOf(path: string): string {
  return attempt(() => readFileSync(path, 'utf8')) ?? ''
}
