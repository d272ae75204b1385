/**
 * Finds what the user means by a path of the system, which may be a pattern.
 *
 * A name that exists always means itself, whatever characters it has. The results consist of real file names; `rowPathOf`
 * gives their spelling in the directory.
 */
import { posix } from 'node:path'
import { CardumenError, isCardumenError, restated } from '../../base/cardumen-error.ts'
import { visible } from '../../base/safe-text.ts'
import { Capability } from '../../kernel/capabilities/capability.ts'
import {
  exists as existsIn,
  fileNameOf,
  fileNamesIn,
  otherFormsOf,
  rowPathOf,
  storedPathOf,
  unmarkedName,
} from '../../files/storage/inspect.ts'
import { isName, nameLengthMax } from '../../core/naming/directory/interface.ts'
import type { Files, FileStat } from '../../files/storage/interface.ts'
import { mayBeFile } from '../../core/naming/file-objects.ts'
import type { System } from '../../system/system.ts'
import { checkedPath, pathWithin } from '../../admin/path-text.ts'
import type { Failures } from './print-failure.ts'

const patternCharacters = /[*?[{]/

export interface MatchOptions {
  /** True: only a name with `*` is a pattern, since real names such as `run[1].csv` have the other characters too. */
  readonly needsStar?: boolean
}

/**
 * A name stands for itself if it exists. Otherwise it may be written with escapes, as listings show it, or have its accents
 * in another Unicode form than the stored name.
 * @param isNewNormalised - whether a name that exists in no form gets the directory's form.
 */
export async function meantPath(system: System, given: string, isNewNormalised = false): Promise<string> {
  let path = '/'
  for (const name of fileNamesIn(checkedPath(given))) {
    const normal = name.normalize('NFC')
    const stored = /^[^%\P{ASCII}]*$/u.test(name) ? name : await storedNameOf(system, path, name)
    path = pathWithin(path, stored ?? (isNewNormalised && isName(normal) ? fileNameOf(normal) : name))
  }
  return path
}

async function storedNameOf(system: System, folder: string, typed: string): Promise<string | undefined> {
  // With its escapes, a name may be longer than any file's.
  if (typed.length <= nameLengthMax && (await exists(system, pathWithin(folder, typed)))) return typed
  const name = unmarkedName(typed)
  if (name !== typed && (await exists(system, pathWithin(folder, name)))) return name
  if (otherFormsOf(name).length === 0) return undefined
  // A stored name may mix both forms, so only a listing finds it. Accents do not change what comes before their letter.
  const normal = name.normalize('NFC')
  const [prefix = ''] = /^[\w.-]*/.exec(normal) ?? []
  try {
    for await (const row of system.directory.list(rowPathOf(folder), { prefix }))
      if (fileNameOf(row.name).normalize('NFC') === normal) return fileNameOf(row.name)
  } catch (error) {
    if (!isCardumenError(error, 'name-unknown') && !isCardumenError(error, 'not-a-directory')) throw error
  }
  return undefined
}

/** For the commands that work on rows of the directory. */
export async function meantRowPath(system: System, given: string): Promise<string> {
  return rowPathOf(await meantPath(system, given, true))
}

export interface Matches {
  readonly paths: readonly string[]
  readonly isPattern: boolean
}

/**
 * @param failures - gets the objects that a pattern would look into, but that do not answer.
 * @throws CardumenError `name-unknown` if a pattern matches nothing. A plain path is returned even if it does not exist.
 */
export async function matchesOf(
  system: System,
  given: string,
  failures: Failures,
  { needsStar = false }: MatchOptions = {},
): Promise<Matches> {
  const path = await meantPath(system, given)
  if (!patternCharacters.test(path) || (await exists(system, path))) return { paths: [path], isPattern: false }
  const search: Search = { system, needsStar, needsFolder: given.endsWith('/'), entered: new Set(), missed: new Map() }
  const paths = [...new Set(await Array.fromAsync(matchesBelow(search, '/', fileNamesIn(path))))]
  for (const [missed, error] of search.missed) failures.add(missed, notReached(missed, error))
  if (paths.length > 0 || search.missed.size > 0) return { paths, isPattern: true }
  const mayNeedGlob = needsStar && fileNamesIn(path).some((name) => patternCharacters.test(name) && !name.includes('*'))
  throw new CardumenError('name-unknown', `${visible(given)} does not exist, and matches nothing.`, {
    hint: mayNeedGlob ? 'If you mean a pattern, add --glob. Without it, only a name with * is one.' : undefined,
  })
}

/** The matches of several arguments. An argument that fails is reported, and the others go on. */
export async function allMatchesOf(
  system: System,
  given: readonly string[],
  failures: Failures,
  options?: MatchOptions,
): Promise<Matches> {
  const all: Matches[] = []
  for (const each of given)
    await failures.attempt(each, async () => all.push(await matchesOf(system, each, failures, options)))
  return { paths: all.flatMap(({ paths }) => paths), isPattern: all.some(({ isPattern }) => isPattern) }
}

/** Leaves out the paths that are below another one of the list. */
export function outermost(paths: readonly string[]): readonly string[] {
  const all = new Set(paths)
  const isCovered = (path: string): boolean =>
    path !== '/' && (all.has(posix.dirname(path)) || isCovered(posix.dirname(path)))
  return [...all].filter((path) => !isCovered(path))
}

/** Undefined for other objects and for a file that cannot be read. Most other objects are ruled out without a call. */
export async function fileOf(files: Files, capability: Capability | undefined): Promise<FileStat | undefined> {
  if (capability === undefined || !mayBeFile(capability)) return undefined
  const stat = await files.stat(capability).catch(() => undefined)
  return stat?.kind === 'file' ? stat : undefined
}

/** The same for all capabilities of one object, whatever their rights. */
export function identityOf(capability: Capability): string {
  const { port, object } = Capability.partsOf(capability)
  return `${port}:${object}`
}

interface Search {
  readonly system: System
  readonly needsStar: boolean
  readonly needsFolder: boolean
  /** The folders that `**` has entered, each with the number of parts left, so that loops end. */
  readonly entered: Set<string>
  /** The unreachable objects that may be folders with matches, by path. */
  readonly missed: Map<string, CardumenError>
}

async function* matchesBelow(search: Search, path: string, parts: readonly string[]): AsyncGenerator<string> {
  const { system, needsFolder, entered } = search
  const [part, ...rest] = parts
  if (part === undefined) {
    if (!needsFolder || (await system.files.withoutHashing().stat(path)).kind === 'folder') yield path
    return
  }
  const literal = await storedPathOf(system.directory, pathWithin(path, part))
  if (await exists(system, literal)) return yield* matchesBelow(search, literal, rest)
  if (!(search.needsStar ? part.includes('*') : patternCharacters.test(part))) return
  const folder = await system.files.withoutHashing().stat(path)
  if (folder.kind !== 'folder') return
  const isDeep = part === '**'
  if (isDeep) {
    const key = `${identityOf(folder.capability)}/${rest.length}`
    if (entered.has(key)) return
    entered.add(key)
    if (rest.length > 0) yield* matchesBelow(search, path, rest)
  }
  const goesOn = isDeep || rest.length > 0
  for await (const { name, kind, unreachable } of system.files.list(path)) {
    if (!posix.matchesGlob(comparable(name), isDeep ? '*' : comparable(part))) continue
    const inner = pathWithin(path, name)
    if (unreachable !== undefined && (goesOn || needsFolder)) search.missed.set(inner, unreachable)
    if (rest.length === 0 && (kind === 'folder' || !needsFolder)) yield inner
    if (kind === 'folder' && goesOn) yield* matchesBelow(search, inner, isDeep ? parts : rest)
  }
}

function exists(system: System, path: string): Promise<boolean> {
  return existsIn(system.directory, path)
}

/** Normalises a name for the matcher, which would read a backslash as a slash, and tell Unicode forms apart. */
function comparable(text: string): string {
  return text.replaceAll('\\', '\0').normalize('NFC')
}

/** The error of a listed object that did not answer, for a command that would have looked into it. */
export function notReached(path: string, error: CardumenError): CardumenError {
  return restated(error, {
    message: `${path} cannot be reached, and may be a file or a folder: ${error.message}`,
    hint: 'Start its server and repeat the command. If the server is gone for good, remove the name with "cardumen rm".',
  })
}
