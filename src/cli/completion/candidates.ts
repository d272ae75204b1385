/**
 * The words that a shell offers, one per line. The first line says whether these are all, or whether the shell should
 * complete files or folders itself.
 *
 * The user is waiting for this after pressing Tab. So it only queries a running system, for at most three seconds, and if
 * anything goes wrong, it offers nothing and prints no error.
 */
import { homedir } from 'node:os'
import { membersOf, namesOf } from '../../admin/shown-members.ts'
import { visible } from '../../base/safe-text.ts'
import type { SystemLocation } from '../../core/node/local/state-folder.ts'
import { fileNameOf, otherFormsOf, rowPathOf, shownNameOf } from '../../files/storage/inspect.ts'
import type { System } from '../../system/system.ts'
import type { StandardOptions } from '../shell/command.ts'
import { meantPath } from '../shell/typed-paths.ts'
import { joinExisting, joinServed } from '../shell/joined.ts'
import type { ValueKind } from './shape.ts'
import type { Wanted } from './wanted.ts'

/** Shells show no candidates at all if there are more than this. */
const candidatesMax = 1_000
const deadlineMs = 3_000

export async function candidateLines(
  { value, start, before, given }: Wanted,
  options: StandardOptions,
): Promise<readonly string[]> {
  if (value.kind === 'file') return ['files']
  if (value.kind === 'folder') return ['folders']
  let words: readonly string[]
  if (value.kind === 'words') words = value.words
  else if (value.kind === 'lab') words = (await import('./lab-words.ts')).labWords(value.of, given.get('0'))
  else words = await foundIn(value.kind, start, { ...options, ...locationIn(given) })
  const fitting = words.filter((word) => word.startsWith(start))
  if (value.kind === 'lab' && value.of === 'algorithm' && fitting.length === 0) return ['files']
  return ['words', ...fitting.slice(0, candidatesMax).map((word) => before + word)]
}

type FoundKind = Exclude<ValueKind['kind'], 'words' | 'lab' | 'file' | 'folder'>

/** After the deadline, the search continues, but the process exits as soon as the words are printed. */
async function foundIn(kind: FoundKind, start: string, options: StandardOptions): Promise<readonly string[]> {
  if (kind === 'nothing') return []
  const found: string[] = []
  const { promise: late, resolve } = Promise.withResolvers<void>()
  using _timer = setTimeout(resolve, deadlineMs)
  await Promise.race([lookUp(kind, start, options, found).catch(() => undefined), late])
  return found
}

/** Adds each result to `found` immediately, so that the results so far are available at the deadline. */
async function lookUp(kind: FoundKind, start: string, options: StandardOptions, found: string[]): Promise<void> {
  if (kind === 'log') return await addLogs(await joinExisting(options), start, found)
  const system = await joinServed(options)
  if (kind === 'member') found.push(...membersOf(system).map((entry) => entry.id))
  if (kind === 'target') found.push(...namesOf(system))
  const isPath = start === '' || start.startsWith('/')
  if ((kind === 'path' || kind === 'target') && isPath) await addPaths(system, start, found)
}

/** Adds the paths of kept services and the keys of runs. Their logs can be read while no member runs. */
async function addLogs(system: System, start: string, found: string[]): Promise<void> {
  for (const { path } of await system.services.list()) if (visible(path) === path) found.push(path)
  for await (const { key } of system.runs.list(start === '' ? {} : { prefix: start }))
    if (visible(key) === key && found.push(key) >= candidatesMax) break
}

/** Adds the rows of the directory that the path has reached so far. */
async function addPaths(system: System, start: string, found: string[]): Promise<void> {
  const folder = start.slice(0, start.lastIndexOf('/') + 1) || '/'
  // Only this much of a file's name is certain to be the same in its row.
  const [prefix = ''] = /^[\w.-]*/.exec(start.slice(start.lastIndexOf('/') + 1)) ?? []
  const meant = await meantPath(system, folder)
  for await (const { name, isDirectory } of system.directory.list(rowPathOf(meant), { prefix })) {
    // A name that could mislead is offered as it is only if the user has typed its first odd character.
    const shown = await shownNameOf(system.directory, meant, name)
    const path = [shown, name, fileNameOf(name), ...otherFormsOf(fileNameOf(name))]
      .map((each) => `${folder}${each}${isDirectory ? '/' : ''}`)
      .find((each) => each.startsWith(start))
    if (path !== undefined && visible(path) === path) found.push(path)
    if (found.length >= candidatesMax) break
  }
}

function locationIn(given: ReadonlyMap<string, string>): SystemLocation {
  const home = given.get('--home')
  const system = given.get('--system')
  return {
    ...(home !== undefined && { home: home.replace(/^~(?=\/|$)/, () => homedir()) }),
    ...(system !== undefined && { system }),
  }
}
