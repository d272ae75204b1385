/**
 * Starts the process of a daemon, with its environment and log file.
 *
 * A daemon outlives the process that starts it, unless it is tied to it. Several processes may start daemons with the same
 * name at once: those that find the name taken exit on their own.
 */
import type { ChildProcess } from 'node:child_process'
import { closeSync, mkdirSync, openSync } from 'node:fs'
import { flushCompileCache } from 'node:module'
import { Socket } from 'node:net'
import { resolve } from 'node:path'
import { fileURLToPath } from 'node:url'
import { onChildExit } from '../../../os/child-exit.ts'
import { compileCacheFolder } from '../../../os/compile-cache.ts'
import { treeVariable } from '../../../os/process-tree.ts'
import { siblingModule } from '../../../os/sibling-module.ts'
import { spawnDetached } from '../../../os/spawn-detached.ts'
import { sharedNamesOf, sharedNamesVariable } from '../../../os/submitted-variables.ts'
import { leaveRemovedFolder } from '../../../os/working-folder.ts'
import { CardumenError } from '../../../base/cardumen-error.ts'
import {
  engineAddressOf,
  engineVariable,
  hostNameVariable,
  isEnrolled,
  isHostFolder,
  locationAt,
  postgresAddressOf,
  stateFolderOf,
  type SystemLocation,
  variablesFor,
} from '../../../core/node/local/state-folder.ts'
import { agentName, checkRoomForRecord } from '../../../core/node/local/daemon-records.ts'
import { type LogFormat, logFormatVariable } from './daemon-log.ts'
import { logPathOf, rotateLog } from './log-rotation.ts'
import { isPassedOn, type MemberEnvironment } from '../../../core/node/local/member-environment.ts'
import { ownNode } from '../../../os/own-node.ts'

export interface DaemonStart extends SystemLocation {
  /** Worker threads. */
  readonly threads: number
  /** Whether the daemon ends with this process. */
  readonly tied: boolean
  readonly logFormat: LogFormat
  readonly environment: MemberEnvironment
  /** The name of the host, unless it is enrolled. A daemon must not choose another. */
  readonly hostName?: string | undefined
  readonly disk?: 'copies' | 'cache' | undefined
  /** Whether it must leave quickly, because the owner of the machine may return. */
  readonly isLent?: boolean
  readonly onSpawn?: ((child: ChildProcess) => void) | undefined
}

/** The entry point of a daemon's process. */
const daemonEntry = (): URL => siblingModule(import.meta.url, '../../../cli/daemon')
const agentEntry = (): URL => siblingModule(import.meta.url, '../../../cli/agent')
/** A longer log is rotated when its daemon starts again. */
const logBytesMax = 1_048_576

/** Fills the compile cache with the daemon's code, so that daemons start sooner. */
export async function compileDaemon(stateFolder: string): Promise<void> {
  if (isEnrolled(stateFolder)) await import(agentEntry().href)
  await import(daemonEntry().href)
  await import('../../parts.ts')
  flushCompileCache()
}

/** A daemon outlives its first token, and cannot call this process's function for another. @throws CardumenError `option-invalid`. */
export async function checkDaemonsHavePassword(location: SystemLocation): Promise<void> {
  const url = typeof location.password === 'function' ? postgresAddressOf(location) : undefined
  if (url === undefined || (await import('../../../core/node/hosts/postgres-login.ts')).hasStoredPassword(url)) return
  throw new CardumenError(
    'option-invalid',
    'Daemons cannot call the function in the option password, and have no other password.',
    {
      hint: 'Keep a current token in ~/.pgpass, or in the file that PGPASSFILE names. Each new connection reads it.',
    },
  )
}

/** Starts a member, or under `agentName` the agent. Rejects if the process fails; never resolves. */
export async function startDaemon(name: string, start: DaemonStart): Promise<never> {
  const { promise, reject } = Promise.withResolvers<never>()
  const child = spawnDaemon(name, start)
  start.onSpawn?.(child)
  child.once('error', (cause) =>
    reject(new CardumenError('process-failed', `Daemon ${name} could not be started.`, { cause })),
  )
  onChildExit(child, ({ code, signal }) => {
    if (code === 0) return // The name is taken: another `up` was faster.
    const hint = `Its log is ${logPathOf(stateFolderOf(start), name)}`
    reject(new CardumenError('process-failed', `Daemon ${name} ended immediately (${signal ?? code}).`, { hint }))
  })
  return await promise
}

/** @throws CardumenError `disk-full`, `state-unwritable`. */
export function spawnDaemon(
  name: string,
  { threads, tied, logFormat, environment, hostName, disk, isLent, ...location }: DaemonStart,
): ChildProcess {
  const stateFolder = stateFolderOf(location)
  const password = postgresAddressOf(location) && location.password
  const logPath = logPathOf(stateFolder, name)
  const [entry, own] = name === agentName ? [agentEntry(), {}] : [daemonEntry(), { name, threads }]
  const values = { ...own, ...locationAt(stateFolder) }
  const given = Object.entries(values).flatMap(([option, value]) => [`--${option}`, String(value)])
  if (tied) given.push('--tied')
  if (isLent === true) given.push('--lent')
  if (disk === 'cache' && name !== agentName) given.push('--cache')
  // The agent runs none of the program's code.
  const { envFiles = [], imports = [], variables = {} } = name === agentName ? {} : environment
  given.push(...envFiles.flatMap((path) => ['--variables', path]))
  checkRoomForRecord(stateFolder)
  const log = openLog(logPath)
  leaveRemovedFolder()
  // Without its snapshot, Node takes 200 ms longer to start and 8 MB less. Lasting daemons of a checkout need that room.
  const flags = entry.pathname.endsWith('.ts') && !tied ? ['--no-node-snapshot'] : []
  flags.push(...imports.map((url) => `--import=${url}`))
  const child = spawnDetached(ownNode(), [...flags, fileURLToPath(entry), ...given], {
    windowsHide: true,
    stdio: [tied ? 'pipe' : 'ignore', log, log],
    env: {
      ...daemonEnvironment(variables),
      ...(isHostFolder(stateFolder) && variablesFor(stateFolder)),
      // Not an argument, since every user of the machine can read those.
      [engineVariable]: engineAddressOf(location),
      ...(typeof password === 'string' && password !== '' && { PGPASSWORD: password }),
      ...(hostName !== undefined && { [hostNameVariable]: hostName }),
      [logFormatVariable]: logFormat,
      // A daemon does not end with the job or program that has started it.
      [treeVariable]: '',
    },
  })
  closeSync(log)
  child.unref()
  // The pipe closes when this process ends, but must not keep it alive.
  if (child.stdin instanceof Socket) child.stdin.unref()
  return child
}

/** @throws CardumenError `state-unwritable`. */
function openLog(path: string): number {
  try {
    mkdirSync(resolve(path, '..'), { recursive: true, mode: 0o700 })
    rotateLog(path, logBytesMax)
    return openSync(path, 'a', 0o600)
  } catch (cause) {
    throw new CardumenError('state-unwritable', `The log ${path} cannot be written.`, { cause })
  }
}

function daemonEnvironment(variables: MemberEnvironment['variables']): NodeJS.ProcessEnv {
  const own = Object.entries({ ...variables, ...process.env }).filter(([name]) => isPassedOn(name))
  // The variables of --env-file are meant for the host's programs too, unlike those of this shell.
  const shared = new Set([...sharedNamesOf({ ...variables, ...process.env }), ...Object.keys(variables)])
  return {
    NODE_COMPILE_CACHE: compileCacheFolder(),
    ...Object.fromEntries(own),
    ...(shared.size > 0 && { [sharedNamesVariable]: [...shared].join() }),
  }
}
