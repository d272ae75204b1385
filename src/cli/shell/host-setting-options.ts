/** `--mount-point`, `--multi-user`, `--person` and `--lease`: the settings that a machine remembers, and their checks. */
import { accessSync, constants, existsSync, mkdirSync, realpathSync } from 'node:fs'
import { basename, dirname, join, resolve } from 'node:path'
import process from 'node:process'
import { InvalidArgumentError } from 'commander'
import { usageError } from '../../admin/errors.ts'
import { type Result, warn } from '../../admin/finding.ts'
import { visible } from '../../base/safe-text.ts'
import { attempt, messageOf } from '../../base/thrown.ts'
import {
  defaultMountPoint,
  homesOf,
  hostSetting,
  mountPointOf,
  storeHostSetting,
} from '../../core/node/local/host-settings.ts'
import { systemFolderOf } from '../../core/node/local/mount-table.ts'
import { stateFolderOf, type SystemLocation } from '../../core/node/local/state-folder.ts'
import { personVariable, userName } from '../../os/user-name.ts'
import { leaseTtlMsMax } from '../../platform/engine.ts'
import { personCharactersMax } from '../../platform/processes.ts'
import { milliseconds, option, type OptionsOf, type StandardOptions } from './command.ts'
import { note } from './terminal.ts'

const leaseMsMin = 2_000

export const mountPointOption = option(
  '--mount-point <folder>',
  'where your shell and your programs see the files, or "default" for /mnt/cardumen-files; remembered',
  folderSuchAs('/shared'),
)

export const hostSettingOptions = [
  mountPointOption,
  option(
    '--multi-user <folder>',
    'keep the homes of people in this folder, shared if it is below the mount point; "off" gives every program the home of this account; remembered (default: /home in the shared files of a pool)',
    (text) => (text === 'off' ? text : folderSuchAs('/shared/home')(text)),
  ),
  option(
    '--person <name>',
    'whose home and programs your commands have, or "default" for the name of this account; remembered',
    checkedPerson,
  ),
  option(
    '--lease <time>',
    'how long its members, mounts and commands may be silent before they count as dead; remembered (default: 10 s)',
    leaseMs,
  ),
]

/** Stores nothing unless all settings are valid. @throws CardumenError `option-invalid`. */
export async function rememberHostSettings(
  options: StandardOptions &
    SystemLocation &
    Pick<OptionsOf<typeof hostSettingOptions>, 'mountPoint' | 'multiUser' | 'person' | 'lease'>,
): Promise<void> {
  if ((options.mountPoint ?? options.multiUser) !== undefined) await rememberFolders(stateFolderOf(options), options)
  if (options.person !== undefined) rememberPerson(stateFolderOf(options), options.person)
  if (options.lease !== undefined) await rememberLease(stateFolderOf(options), options.lease)
}

/** Acts as if the stored name had been exported, and so passes it on to shells. */
export function useRememberedPerson(options: SystemLocation): void {
  // Whatever needs the state folder reports its errors.
  const person = attempt(() => hostSetting(stateFolderOf(options), 'person'))
  if (person !== undefined) process.env[personVariable] ||= person
}

function rememberPerson(stateFolder: string, name: string): void {
  storeHostSetting(stateFolder, 'person', name === 'default' ? undefined : name)
  process.env[personVariable] = name === 'default' ? userName() : name
}

function checkedPerson(text: string): string {
  if (/^\P{C}+$/u.test(text) && text.length <= personCharactersMax) return text
  throw new InvalidArgumentError('Give a name, such as that of your account on another machine.')
}

/** Undefined if this host's mounts lie outside /tmp, or it has none. */
export async function mountPointWarning(stateFolder: string): Promise<Result | undefined> {
  if (process.platform !== 'linux' || process.env['CARDUMEN_FUSE'] === 'no' || !existsSync('/dev/fuse'))
    return undefined
  const { commonPathHint } = await import('../../files/node/mount/mount-points.ts')
  const { isInTmp } = await import('../../files/node/mount/default-path.ts')
  const path = mountPointOf(stateFolder)
  if (!isInTmp(path)) return undefined
  const detail = `shells and programs have the shared files at ${path}, where a script that cleans up /tmp deletes them`
  return warn(detail, commonPathHint)
}

async function rememberFolders(
  stateFolder: string,
  given: { readonly mountPoint?: string; readonly multiUser?: string },
): Promise<void> {
  const { checkedMountPoint } = await import('../../files/node/mount/mount-points.ts')
  const earlier = hostSetting(stateFolder, 'mount-point')
  let mountPoint = earlier
  if (given.mountPoint !== undefined)
    mountPoint = given.mountPoint === 'default' ? undefined : await checkedMountPoint(given.mountPoint)
  if (given.multiUser === undefined && mountPoint !== earlier && homesOf(stateFolder)?.sharedPath !== undefined)
    throw usageError(
      `The homes of this host are below its mount point ${mountPointOf(stateFolder)}.`,
      'Change both at once: cardumen up --mount-point FOLDER --multi-user FOLDER/home',
    )
  const { multiUser = 'default' } = given
  const homes =
    multiUser === 'default' || multiUser === 'off'
      ? undefined
      : await checkedHomes(multiUser, mountPoint ?? defaultMountPoint())
  storeHostSetting(stateFolder, 'mount-point', mountPoint)
  if (given.multiUser !== undefined)
    storeHostSetting(stateFolder, 'multi-user', multiUser === 'off' ? multiUser : homes)
  if (homes === undefined) return
  const place = homesOf(stateFolder)?.sharedPath === undefined ? "on this host's disk" : 'in the shared files'
  note(visible(`Each person's programs get the home ${homes}/PERSON, ${place}.`))
}

async function checkedHomes(given: string, mountPoint: string): Promise<string> {
  const folder = realPathOf(resolve(given))
  try {
    if (process.platform === 'win32') throw new Error('Windows hosts do not support --multi-user.')
    if (folder === mountPoint) throw new Error('It is the mount point itself.')
    if (folder.startsWith(`${mountPoint}/`)) {
      if (process.env['CARDUMEN_FUSE'] === 'no') throw new Error('Shared homes need FUSE, and CARDUMEN_FUSE is "no".')
      await (await import('../../files/node/mount/mount.ts')).privateNamespaces()
      return folder
    }
    if (systemFolderOf(folder, { isReal: true }) !== undefined)
      throw new Error('It is in a mount of the files, but not below --mount-point.')
    mkdirSync(folder, { recursive: true })
    accessSync(folder, constants.W_OK | constants.X_OK)
    return folder
  } catch (error) {
    throw usageError(
      `The homes cannot be in ${given}. ${messageOf(error)}`,
      'Name a local folder that this user can write, or on a host with FUSE a folder below --mount-point.',
    )
  }
}

/** Follows the links in the part of the path that exists. */
function realPathOf(path: string): string {
  return attempt(() => realpathSync(path)) ?? join(realPathOf(dirname(path)), basename(path))
}

async function rememberLease(stateFolder: string, ttlMs: number): Promise<void> {
  if (hostSetting(stateFolder, 'lease') === String(ttlMs)) return
  storeHostSetting(stateFolder, 'lease', String(ttlMs))
  const { runningDaemons } = await import('../../core/node/local/daemon-records.ts')
  if (runningDaemons(stateFolder).length > 0)
    note('Running members and mounts keep their lease. To change it now: cardumen down && cardumen up --as-before')
}

function folderSuchAs(example: string): (text: string) => string {
  return (text) => {
    if (text === 'default' || text.startsWith('/')) return text
    throw new InvalidArgumentError(`Give an absolute path such as ${example}, or "default".`)
  }
}

function leaseMs(text: string): number {
  const ttlMs = Math.round(milliseconds(text))
  if (ttlMs >= leaseMsMin && ttlMs <= leaseTtlMsMax) return ttlMs
  throw new InvalidArgumentError('Give a time from 2s to 24h, such as 60s.')
}
