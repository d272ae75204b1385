/**
 * Which system some options select: its engine, and its state folder on this machine. By default each project has its own.
 *
 * The `home` option has priority, then `CARDUMEN_HOME`, then `.cardumen/` beside the nearest package.json, in the working
 * folder or above it (in the working folder itself if there is none). Each system has its own folder inside. A project
 * without state of its own uses `~/.cardumen/` if that is enrolled as a host, and otherwise the root of its workspace.
 * In a mount of a system's files, that system takes the place of the project's.
 *
 * A system in PostgreSQL needs its folder only for the logs and records of daemons and for unpacked bundles, so the
 * folder need not exist. It is named after the URL, and is in the temporary folder if the project is read-only.
 */
import { hash } from 'node:crypto'
import { accessSync, constants, existsSync, lstatSync, readdirSync, statSync } from 'node:fs'
import { homedir, tmpdir } from 'node:os'
import { basename, dirname, join, resolve } from 'node:path'
import { CardumenError } from '../../../base/cardumen-error.ts'
import { excerptOf } from '../../../base/excerpt.ts'
import { attempt, messageOf } from '../../../base/thrown.ts'
import { checkName } from '../../../base/name.ts'
import { redacted } from '../../../base/safe-text.ts'
import { isPostgresAddress } from '../../../engines/engine-address.ts'
import type { Password } from '../../../engines/shared-password.ts'
import { currentFolder } from '../../../os/working-folder.ts'
import { systemFolderOf } from './mount-table.ts'
import { workspaceRootOf } from './workspaces.ts'

export const engineVariable = 'CARDUMEN_ENGINE'
export const hostNameVariable = 'CARDUMEN_HOST_NAME'
/** The variables that describe one host of a system in PostgreSQL. They must not be passed to another host. */
export const hostVariableNames = [hostNameVariable, 'CARDUMEN_SITE', 'CARDUMEN_ADDRESS', 'CARDUMEN_PORTS']
export const defaultSystem = 'main'
const postgresFolderName = /^postgres-[0-9a-f]{12}$/

/** Selects a system. */
export interface SystemLocation {
  /**
   * The URL of a system in PostgreSQL, such as `postgres://app:secret@db/shop`; default `CARDUMEN_ENGINE`. Without either, or if
   * it is empty, the state folder decides: SQLite, or the etcd in which it is enrolled. `sqlite` chooses SQLite on purpose,
   * which a new system needs if `NODE_ENV` is `production`.
   *
   * It may also be the address of a system in etcd, such as `etcd://a:2379,b:2379/shop`. On an enrolled host that replaces the
   * stored endpoints. Elsewhere etcd must need no password, and all members must be on this machine.
   */
  readonly engine?: string | undefined
  /**
   * The password for PostgreSQL, in place of the URL's; other engines ignore it. A function is called for each new
   * connection, so it can return short-lived tokens.
   */
  readonly password?: Password | undefined
  /** The state folder; default `CARDUMEN_HOME`, else `.cardumen/` at the root of the project or its workspace. */
  readonly home?: string
  /** The name of the system in the state folder; default `CARDUMEN_SYSTEM`, else `main`. In PostgreSQL, the URL's `schema` does that. */
  readonly system?: string
}

/** Drops all other options. */
export function locationOf({ home, system, engine, password }: SystemLocation): SystemLocation {
  return {
    ...(home !== undefined && { home }),
    ...(system !== undefined && { system }),
    ...(engine !== undefined && { engine }),
    ...(password !== undefined && { password }),
  }
}

/**
 * The address of the engine that is in force: the option, else `CARDUMEN_ENGINE`. Undefined if the state folder decides.
 * It may contain a password, so never show it.
 * @throws CardumenError `option-invalid`.
 */
export function engineAddressOf({ engine }: SystemLocation): string | undefined {
  const address: unknown = engine ?? process.env[engineVariable] ?? ''
  if (address === '' || address === 'sqlite') return undefined
  if (typeof address === 'string' && (isPostgresAddress(address) || /^etcd\b/.test(address))) return address
  // The error leaves out the address, since a password in a malformed URL cannot be recognised.
  throw new CardumenError(
    'option-invalid',
    `${engine === undefined ? engineVariable : 'The option engine'} is not valid: it must begin with postgres://, postgresql:// or etcd://, or be "sqlite".`,
    { hint: 'Write it as postgres://USER:PASSWORD@HOST:5432/DATABASE, without quotes or spaces around it.' },
  )
}

export function choosesSqlite({ engine = process.env[engineVariable] }: SystemLocation): boolean {
  return engine === 'sqlite'
}

/** Like `engineAddressOf`, but undefined unless the engine is PostgreSQL. */
export function postgresAddressOf(options: SystemLocation): string | undefined {
  const address = engineAddressOf(options)
  return address !== undefined && isPostgresAddress(address) ? address : undefined
}

/** The options that select exactly this folder, together with the engine for which it was chosen. */
export function locationAt(stateFolder: string): { readonly home: string; readonly system: string } {
  return { home: dirname(stateFolder), system: basename(stateFolder) }
}

/** The environment in which `join()` without options selects this folder, and the engine at `address` if there is one. */
export function variablesFor(stateFolder: string, address?: string): Record<string, string> {
  const { home, system } = locationAt(stateFolder)
  const hasEngine = address !== undefined || engineVariable in process.env
  const engine = address ?? (choosesSqlite({}) && !isHostFolder(stateFolder) ? 'sqlite' : '')
  return { CARDUMEN_HOME: home, CARDUMEN_SYSTEM: system, ...(hasEngine && { [engineVariable]: engine }) }
}

/**
 * Node's own `--env-file` puts a byte order mark into the name of the first variable, and reads no variable of a file in
 * UTF-16. The process would then use another system than its file names.
 */
function refuseMisreadVariables(): void {
  if (!Object.keys(process.env).some((name) => /^(?:\uFEFFCARDUMEN_|\uFFFD{2})/.test(name))) return
  throw new CardumenError(
    'option-invalid',
    'Node has misread an environment file that begins with a byte order mark.',
    {
      hint: 'Save the file that --env-file names as UTF-8 without a byte order mark.',
    },
  )
}

/** @throws CardumenError `option-invalid` */
export function stateFolderOf(options: SystemLocation): string {
  refuseMisreadVariables()
  const url = postgresAddressOf(options)
  if (url !== undefined) return postgresFolderOf(options, url)
  const { own, shared } = candidatesOf(options)
  const folder = shared !== undefined && isEnrolled(shared) && !hasState(own) ? shared : own
  if (choosesSqlite(options) && isEnrolled(folder))
    throw new CardumenError('option-invalid', `The engine is set to "sqlite", but ${folder} is enrolled in etcd.`, {
      hint: `Remove ${engineVariable} or the option engine, or choose another state folder with CARDUMEN_HOME.`,
    })
  return folder
}

/** Where `init` and `join` enrol: in the project; with `global`, or outside any project, in the user's home. */
export function enrolmentFolderOf(options: SystemLocation & { readonly global?: boolean }): string {
  if (postgresAddressOf(options) !== undefined) throw needsNoEnrolment()
  const { own, shared } = candidatesOf(options)
  if (options.global !== true) return isProject(join(own, '../..')) || hasState(own) ? own : (shared ?? own)
  if (shared !== undefined) return shared
  throw new CardumenError('option-invalid', '--global needs a home folder, and excludes --home and CARDUMEN_HOME.')
}

export function needsNoEnrolment(): CardumenError {
  return new CardumenError(
    'option-invalid',
    'This command is for hosts that are enrolled in etcd. A system in PostgreSQL has no enrolment and no tokens.',
    {
      hint: `Every process that has the URL in ${engineVariable} is admitted, and CARDUMEN_ADDRESS sets its address. "cardumen join URL" adds a machine.`,
    },
  )
}

/** Whether the folder belongs to a host of a system on several machines, in PostgreSQL or in etcd. */
export function isHostFolder(stateFolder: string): boolean {
  return isPostgresFolder(stateFolder) || isEnrolled(stateFolder)
}

export function isPostgresFolder(stateFolder: string): boolean {
  return postgresFolderName.test(basename(stateFolder))
}

/** Whether the folder belongs to a host of a system in etcd. */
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
      `The state folder ${excerptOf(stateFolder)} cannot be entered: ${excerptOf(messageOf(cause))}`,
      { cause },
    )
  }
}

/** Linux's type numbers of file systems whose locks and shared memory are unreliable between processes. */
const networkFileSystems: Readonly<Record<number, string>> = {
  0x6969: 'NFS',
  0x517b: 'SMB',
  0xfe534d42: 'SMB',
  0xff534d42: 'SMB',
  0x01021997: '9P',
  0x00c36400: 'Ceph',
  0x5346414f: 'AFS',
  0x0bd00bd0: 'Lustre',
}

/** @param type - from `statfs`. */
export function networkFileSystem(type: number): string | undefined {
  return process.platform === 'linux' ? networkFileSystems[type] : undefined
}

/** `shared` is in the user's home; there is none if a state folder was given. */
export function candidatesOf(options: SystemLocation): { readonly own: string; readonly shared?: string } {
  const given = options.home ?? process.env['CARDUMEN_HOME']
  const mounted = given ? undefined : mountedLocation()
  const system = options.system ?? (process.env['CARDUMEN_SYSTEM'] || (mounted?.system ?? defaultSystem))
  checkName(system)
  if (mounted !== undefined && isPostgresFolder(system))
    throw new CardumenError('option-invalid', 'The working folder shows the files of a system in PostgreSQL.', {
      hint: `Set ${engineVariable} as for the mount.`,
    })
  const home = given || mounted?.home
  if (home !== undefined) return { own: resolve(home, system) }
  // In some containers the user has no home.
  const shared = attempt(() => resolve(homedir(), '.cardumen', system))
  const project = projectFolder(process.cwd())
  const isHost = shared !== undefined && isEnrolled(shared)
  const root = isHost || hasOwnHome(project) ? undefined : workspaceRootOf(project)
  const own = join(root !== undefined && canHoldState(root) ? root : project, '.cardumen', system)
  return { own, ...(shared !== undefined && { shared }) }
}

export function mountedLocation(): ReturnType<typeof locationAt> | undefined {
  const mount = systemFolderOf(currentFolder() ?? '/', { isReal: true })
  return mount && locationAt(mount.stateFolder)
}

/**
 * Whether the project has its own `.cardumen`. An empty folder counts, since it may be a new volume. A folder with only
 * the logs of systems in PostgreSQL does not.
 */
function hasOwnHome(project: string): boolean {
  const home = join(project, '.cardumen')
  const names = attempt(() => readdirSync(home))?.filter((name) => !name.startsWith('.')) ?? []
  return names.length === 0 ? existsSync(home) : !names.every(isPostgresFolder)
}

function canHoldState(project: string): boolean {
  const home = join(project, '.cardumen')
  return isWritable(existsSync(home) ? home : project)
}

/** The result selects the same state folder. */
export function withoutPasswords(url: string): string {
  return redacted(url.trim().replace(/(\/\/[^:/@]*):[^?]*@/, '$1@'))
}

/** Where members store their passwords and keys for their programs. */
export function programLoginPath(stateFolder: string): string {
  return join(stateFolder, 'program-login.json')
}

/** Neither a new password nor another order of the hosts changes the folder. */
function postgresFolderOf(options: SystemLocation, url: string): string {
  const identity = withoutPasswords(url).replace(/(?<=^[^/]*\/\/(?:[^/?]*@)?)[^/?@]+(?=[/?]|$)/, (hosts) =>
    hosts.split(',').toSorted().join(),
  )
  const name = `postgres-${shortHash(identity)}`
  const given = (options.home ?? process.env['CARDUMEN_HOME']) || mountedLocation()?.home
  if (given !== undefined) return resolve(given, name)
  const project = projectFolder(currentFolder() ?? '/')
  const home = join(project, '.cardumen')
  if (canHoldState(project)) return join(home, name)
  const temporary = [tmpdir(), '/dev/shm']
    .filter(isWritable)
    .map((folder) => join(folder, `cardumen-${process.getuid?.() ?? 'user'}`))
    .find(isOwnOrAbsent)
  return temporary === undefined ? join(home, name) : join(temporary, shortHash(project), name)
}

function isWritable(folder: string): boolean {
  try {
    accessSync(folder, constants.W_OK)
    return true
  } catch {
    return false
  }
}

/** Any user can create folders in the temporary folder. If another user owned ours, they could replace its code. */
function isOwnOrAbsent(folder: string): boolean {
  const found = attempt(() => lstatSync(folder))
  if (found === undefined || process.getuid === undefined) return true
  return found.isDirectory() && found.uid === process.getuid() && (found.mode & 0o077) === 0
}

function shortHash(text: string): string {
  return hash('sha256', text).slice(0, 12)
}

/** The project whose modules a member runs: the one that contains its state folder, or else its working folder. */
export function projectFolderOf(stateFolder: string): string {
  const home = dirname(stateFolder)
  const isInProject = basename(home) === '.cardumen' && isProject(dirname(home))
  return isInProject ? dirname(home) : projectFolder(currentFolder() ?? '/')
}

/** The project in the working folder, or its workspace if that has the state: the paths of modules then begin there. */
export function workingProjectOf(stateFolder: string): string {
  const project = projectFolder(currentFolder() ?? '/')
  const root = projectFolderOf(stateFolder)
  return root !== project && root === workspaceRootOf(project) ? root : project
}

/** The root of a pnpm workspace needs no package.json. */
export function isProject(folder: string): boolean {
  return ['package.json', 'pnpm-workspace.yaml'].some((name) => existsSync(join(folder, name)))
}

export function projectFolder(from: string): string {
  for (let folder = from; ; folder = dirname(folder)) {
    if (existsSync(join(folder, 'package.json'))) return folder
    if (folder === dirname(folder)) return from
  }
}
