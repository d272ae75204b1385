/**
 * The default state folder: one for each project.
 *
 * The `home` option has priority, then `CARDUMEN_HOME`, then `.cardumen/` beside the nearest package.json, in the working
 * folder or above it (in the working folder itself if there is none). Each system has its own folder inside.
 */
import { existsSync, statSync } from 'node:fs'
import { basename, dirname, join, resolve } from 'node:path'
import { CardumenError } from '../base/cardumen-error.ts'
import { messageOf } from '../base/thrown.ts'
import { checkName } from '../base/name.ts'
import { currentFolder } from '../workers/working-folder.ts'

export const defaultSystem = 'main'

/** Selects a system on this machine. */
export interface SystemLocation {
  /** The state folder; default `CARDUMEN_HOME`, else `.cardumen/` beside the nearest package.json. */
  readonly home?: string
  /** The name of the system in the state folder; default `main`. */
  readonly system?: string
}

/** @deprecated Use `SystemLocation`. */
export type FleetOptions = SystemLocation

/** Drops all other options. */
export function locationOf({ home, system }: SystemLocation): SystemLocation {
  return { ...(home !== undefined && { home }), ...(system !== undefined && { system }) }
}

export function stateFolderOf(options: SystemLocation): string {
  const system = options.system ?? defaultSystem
  checkName(system)
  return join(homeOf(options.home), system)
}

export function hostFilePath(stateFolder: string): string {
  return join(stateFolder, 'host.json')
}

/**
 * Whether a system was ever created in this folder.
 * @throws CardumenError `state-unwritable` if the folder cannot be read, for example because it belongs to another user.
 */
export function hasState(stateFolder: string): boolean {
  try {
    return statSync(join(stateFolder, 'state.db'), { throwIfNoEntry: false }) !== undefined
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

function homeOf(home: string | undefined): string {
  const given = home ?? process.env['CARDUMEN_HOME']
  if (given !== undefined && given !== '') return resolve(given)
  return join(projectFolder(process.cwd()), '.cardumen')
}

/** The project whose modules a member runs: the one that contains its state folder, or else its working folder. */
export function projectFolderOf(stateFolder: string): string {
  const home = dirname(stateFolder)
  const isInProject = basename(home) === '.cardumen' && existsSync(join(dirname(home), 'package.json'))
  return isInProject ? dirname(home) : projectFolder(currentFolder() ?? '/')
}

function projectFolder(from: string): string {
  for (let folder = from; ; folder = dirname(folder)) {
    if (existsSync(join(folder, 'package.json'))) return folder
    if (folder === dirname(folder)) return from
  }
}
