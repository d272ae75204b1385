/**
 * Decides where a host keeps the home of a program's person. `--multi-user` can name a folder; otherwise a host of a pool
 * keeps them in the shared files, or on its own disk if it cannot mount.
 */
import { dirname, join, posix } from 'node:path'
import process from 'node:process'
import { Capability } from '../../../kernel/capabilities/capability.ts'
import { personName, userName } from '../../../os/user-name.ts'
import { fileNameOf } from '../../../files/storage/inspect.ts'
import { homeViewOf } from '../../../core/naming/directory/client.ts'
import { rootObject } from '../../../core/naming/directory/interface.ts'
import { isConfined } from '../../../core/node/local/bundle-variables.ts'
import {
  defaultHomesPath,
  type Homes,
  homesOf,
  hostSetting,
  isJoined,
  localHomesName,
  mountPointOf,
} from '../../../core/node/local/host-settings.ts'

/** Undefined if the program is to get the home of this host's account. */
export async function homesFor(
  stateFolder: string,
  person: string,
  root: Capability | undefined,
): Promise<Homes | undefined> {
  if (isConfined()) return undefined
  if (!hasDefaultHomes(stateFolder)) return homesOf(stateFolder)
  // The root of a person's command says where the pool keeps the homes.
  const [home] = root === undefined ? [] : homeViewOf(root)
  if (home !== undefined) return await homesAt(stateFolder, posix.join('/', ...home.slice(0, -1).map(fileNameOf)))
  // The applications of this account keep its home.
  if (!isJoined(stateFolder) || [userName(), personName()].includes(person)) return undefined
  const parts = root && Capability.partsOf(root)
  const isWhole = parts?.object === rootObject && parts.caveats.length === 0
  return isWhole ? await homesAt(stateFolder, defaultHomesPath) : localHomes(stateFolder)
}

/** What a person's commands get from this host. */
export async function usualHomes(stateFolder: string): Promise<Homes | undefined> {
  if (!hasDefaultHomes(stateFolder)) return homesOf(stateFolder)
  return isJoined(stateFolder) ? await homesAt(stateFolder, defaultHomesPath) : undefined
}

/** Whether the home of this host's account counts as that person's: it is theirs, or the host has turned homes off. */
export function sharesAccountHome(stateFolder: string, person: string): boolean {
  return [userName(), personName()].includes(person) || hostSetting(stateFolder, 'multi-user') === 'off'
}

function hasDefaultHomes(stateFolder: string): boolean {
  return process.platform !== 'win32' && hostSetting(stateFolder, 'multi-user') === undefined
}

async function homesAt(stateFolder: string, sharedPath: string): Promise<Homes> {
  const { canMountPrivately } = await import('../../../files/node/mount/mount.ts')
  if (process.env['CARDUMEN_FUSE'] === 'no' || !(await canMountPrivately())) return localHomes(stateFolder)
  return { folder: join(mountPointOf(stateFolder), sharedPath), sharedPath }
}

function localHomes(stateFolder: string): Homes {
  return { folder: join(dirname(stateFolder), localHomesName), sharedPath: undefined }
}
