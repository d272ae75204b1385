/**
 * The default state folder: one for each project.
 *
 * The `home` option has priority, then `CARDUMEN_HOME`, then `.cardumen/` beside the nearest package.json, in the working
 * folder or above it (in the working folder itself if there is none). Each system has its own folder inside. A project
 * without state of its own uses `~/.cardumen/` if that is enrolled as a host.
 */
import { existsSync, statSync } from 'node:fs'
import { homedir } from 'node:os'
import { basename, dirname, join, resolve } from 'node:path'
import { CardumenError } from '../base/cardumen-error.ts'
import { messageOf } from '../base/thrown.ts'
import { checkName } from '../base/name.ts'
import { currentFolder } from '../os/working-folder.ts'

const defaultSystem = 'main'

/** Selects a system on this machine. */
export interface SystemLocation {
  /** The state folder; default `CARDUMEN_HOME`, else `.cardumen/` beside the nearest package.json. */
  readonly home?: string
  /** The name of the system in the state folder; default `CARDUMEN_SYSTEM`, else `main`. */
  readonly system?: string
}

/** @deprecated Use `SystemLocation`. */
export type FleetOptions = SystemLocation

/** Drops all other options. */
export function locationOf({ home, system }: SystemLocation): SystemLocation {
  return { ...(home !== undefined && { home }), ...(system !== undefined && { system }) }
}

/** The options that select exactly this folder. */
export function locationAt(stateFolder: string): Required<SystemLocation> {
  return { home: dirname(stateFolder), system: basename(stateFolder) }
}

/** The environment in which `join()` without options selects this folder. */
export function variablesFor(stateFolder: string): Record<string, string> {
  const { home, system } = locationAt(stateFolder)
  return { CARDUMEN_HOME: home, CARDUMEN_SYSTEM: system }
}

export function stateFolderOf(options: SystemLocation): string {
  const { own, shared } = candidatesOf(options)
  return shared !== undefined && isEnrolled(shared) && !hasState(own) ? shared : own
}

/** Where `init` and `join` enrol: in the project; with `global`, or outside any project, in the user's home. */
export function enrolmentFolderOf(options: SystemLocation & { readonly global?: boolean }): string {
  const { own, shared } = candidatesOf(options)
  if (options.global !== true)
    return existsSync(join(own, '../../package.json')) || hasState(own) ? own : (shared ?? own)
  if (shared !== undefined) return shared
  throw new CardumenError('option-invalid', '--global needs a home folder, and excludes --home and CARDUMEN_HOME.')
}

/** Whether the folder belongs to a host of a system on several machines. */
export function isEnrolled(stateFolder: string): boolean {
  return existsSync(hostFilePath(stateFolder))
}

export function hostFilePath(stateFolder: string): string {
  return join(stateFolder, 'host.json')
}

/**
 * Whether a system was ever created in this folder, or the folder is enrolled in one.
 * @throws CardumenError `state-unwritable` if the folder cannot be read, for example because it belongs to another user.
 */
export function hasState(stateFolder: string): boolean {
  try {
    return statSync(join(stateFolder, 'state.db'), { throwIfNoEntry: false }) !== undefined || isEnrolled(stateFolder)
  } catch (cause) {
    throw new CardumenError(
      'state-unwritable',
      `The state folder ${stateFolder} cannot be entered: ${messageOf(cause)}`,
      { cause },
    )
  }
}

/** Linux's type numbers of file systems whose locks and shared memory are unreliable between processes. */
const networkFileSystems: Readonly<Record<number, string>> = {
  ...{ 0x6969: 'NFS', 0x517b: 'SMB', 0xfe534d42: 'SMB', 0xff534d42: 'SMB', 0x01021997: '9P' },
  ...{ 0x00c36400: 'Ceph', 0x5346414f: 'AFS', 0x0bd00bd0: 'Lustre' },
}

/** @param type - from `statfs`. */
export function networkFileSystem(type: number): string | undefined {
  return process.platform === 'linux' ? networkFileSystems[type] : undefined
}

/** `shared` is in the user's home; there is none if a state folder was given. */
function candidatesOf(options: SystemLocation): { readonly own: string; readonly shared?: string } {
  const system = options.system ?? (process.env['CARDUMEN_SYSTEM'] || defaultSystem)
  checkName(system)
  const given = options.home ?? process.env['CARDUMEN_HOME']
  if (given !== undefined && given !== '') return { own: resolve(given, system) }
  const own = join(projectFolder(process.cwd()), '.cardumen', system)
  try {
    return { own, shared: resolve(homedir(), '.cardumen', system) }
  } catch {
    return { own } // The user has no home, as in some containers.
  }
}

/** The project whose modules a member runs: the one that contains its state folder, or else its working folder. */
export function projectFolderOf(stateFolder: string): string {
  const home = dirname(stateFolder)
  const isInProject = basename(home) === '.cardumen' && existsSync(join(dirname(home), 'package.json'))
  return isInProject ? dirname(home) : projectFolder(currentFolder() ?? '/')
}

export function projectFolder(from: string): string {
  for (let folder = from; ; folder = dirname(folder)) {
    if (existsSync(join(folder, 'package.json'))) return folder
    if (folder === dirname(folder)) return from
  }
}
