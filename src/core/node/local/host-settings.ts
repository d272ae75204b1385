/** What `--mount-point`, `--multi-user`, `--person` and `--lease` have stored in a state folder. Each has a file of its name. */
import { existsSync, rmSync } from 'node:fs'
import { dirname, isAbsolute, join } from 'node:path'
import { attempt } from '../../../base/thrown.ts'
import { LastGood } from '../../../os/last-good.ts'
import { systemPathOf } from '../../../platform/processes.ts'
import { readPrivateFile, writePrivateFile } from './private-file.ts'
import { rememberedPath } from './remembered-system.ts'
import { isEnrolled, isPostgresFolder } from './state-folder.ts'

export const hostSettings = ['mount-point', 'multi-user', 'person', 'lease'] as const
type HostSetting = (typeof hostSettings)[number]

/** Where a pool keeps the homes in the shared files, unless `--multi-user` names another folder. */
export const defaultHomesPath = '/home'
/** Where a host that cannot mount keeps them instead: beside its state folder, so that they outlast `host leave`. */
export const localHomesName = 'local-homes'

/**
 * Where shells and programs see the files, unless `--mount-point` names another folder. It is the same for all accounts,
 * and outside /tmp, which scripts clean up. If an account cannot create it, it exists only in the namespace of each mount.
 */
export function defaultMountPoint(): string {
  return `${attempt(() => existsSync('/mnt')) === false ? '/var' : '/mnt'}/cardumen-files`
}

export function mountPointOf(stateFolder: string): string {
  return hostSetting(stateFolder, 'mount-point') ?? defaultMountPoint()
}

const lastGood = new LastGood<string>()

/** The folder that has a home for each person. */
export interface Homes {
  readonly folder: string
  /** Its path in the system, if it lies below the host's mount point. */
  readonly sharedPath: string | undefined
}

export function hostSetting(stateFolder: string, name: HostSetting): string | undefined {
  const path = join(stateFolder, name)
  // On PostgreSQL, a member works even if it cannot enter its state folder.
  const text = existsSync(path) ? readPrivateFile(path) : undefined
  return lastGood.of(path, text, (given) => {
    const value = given.replace(/[\r\n]+$/, '')
    return isValid(name, value) ? value : undefined
  })
}

function isValid(name: HostSetting, value: string): boolean {
  if (name === 'lease') return Number(value) > 0
  if (value === '' || value.includes('\0')) return false
  return name === 'person' || isAbsolute(value) || (name === 'multi-user' && value === 'off')
}

/** @param value - undefined for the default. */
export function storeHostSetting(stateFolder: string, name: HostSetting, value: string | undefined): void {
  if (value === undefined) rmSync(join(stateFolder, name), { force: true })
  else writePrivateFile(join(stateFolder, name), value)
}

/** Whether `cardumen join` or `init` has made this account a part of a pool. */
export function isJoined(stateFolder: string): boolean {
  return isEnrolled(stateFolder) || (isPostgresFolder(stateFolder) && existsSync(rememberedPath(dirname(stateFolder))))
}

/** What `--multi-user` has chosen. */
export function homesOf(stateFolder: string): Homes | undefined {
  const folder = hostSetting(stateFolder, 'multi-user')
  if (folder === undefined || folder === 'off') return undefined
  return { folder, sharedPath: systemPathOf(folder, { mountPoint: mountPointOf(stateFolder) }) }
}

/** Whether a path of the system is `~/.NAME` in a shared home, or lies below that. */
export function isHomeDotfile(stateFolder: string, path: string): boolean {
  const homes = homesOf(stateFolder)?.sharedPath ?? (isJoined(stateFolder) ? defaultHomesPath : undefined)
  return homes !== undefined && path.startsWith(homes) && /^\/[^/]+\/\./.test(path.slice(homes.length))
}
