/**
 * `down`: ends the daemons of a state folder, whatever state they are in.
 *
 * Each daemon is first asked to leave, and may finish its jobs; if it does not leave, it gets SIGTERM, then SIGKILL.
 * Daemons are found both as members and by their own records, because one that was stopped for longer than its lease is
 * no longer a member.
 */
import { checkOptionalNumber, checkOptionNames } from '../../../base/option-checks.ts'
import { closeTimeoutMsDefault } from '../../../kernel/closing-time.ts'
import type { MemberEntry } from '../../../kernel/membership.ts'
import { CardumenError, isCardumenError } from '../../../base/cardumen-error.ts'
import type { SignalName } from '../../../platform/processes.ts'
import { MemberService, memberServiceName } from '../../../core/members/status/interface.ts'
import {
  hasState,
  isHostFolder,
  locationOf,
  stateFolderOf,
  type SystemLocation,
} from '../../../core/node/local/state-folder.ts'
import { joinAsCommand } from '../join.ts'
import type { System } from '../../system.ts'
import {
  agentName,
  type DaemonRecord,
  daemonsOf,
  leaveMsMax,
  livenessOf,
  livingDaemons,
  runningDaemons,
} from '../../../core/node/local/daemon-records.ts'
import { Countdown } from './countdown.ts'
import { isMembershipProof, sendSignal } from './member-signals.ts'
import { auditStoppedPrograms } from './stopped-programs.ts'
import { until } from '../../../core/node/local/until.ts'

/** A daemon that `down` has ended, and what that took. */
export interface StoppedDaemon {
  readonly name: string
  readonly pid: number
  readonly how: 'asked' | 'SIGTERM' | 'SIGKILL'
}

/** The options of `down`. */
export interface DownOptions extends SystemLocation {
  /** How long running calls and jobs may take to finish before they are interrupted. Default 10,000. */
  readonly timeoutMs?: number
  /** Called repeatedly while a member finishes its work, with the names of the running operations. */
  readonly onProgress?: (name: string, operations: readonly string[]) => void
}

const askTimeoutMs = 3_000
const graceMs = 3_000
const progressMs = 1_000
/** How long a host waits for the engine before it uses signals alone. */
const joinTimeoutMs = 5_000
const codesOfAbsence = ['name-unknown', 'address-unknown', 'member-died'] as const

/**
 * Ends all daemons of the state folder: asks, then signals, then kills. Also finds those that are stopped, or no longer
 * members. The result is empty if none were running. It ends no daemon of another host. On an enrolled host it also ends the agent.
 */
export async function down(options: DownOptions = {}): Promise<readonly StoppedDaemon[]> {
  checkOptionNames('down', options, ['home', 'system', 'engine', 'password', 'timeoutMs', 'onProgress'])
  checkOptionalNumber('timeoutMs', options.timeoutMs)
  const folder = stateFolderOf(options)
  if (isHostFolder(folder)) return downHost(folder, options)
  const records = runningDaemons(folder)
  if (!hasState(folder)) return Promise.all(records.map((record) => end(undefined, recorded(record), options)))
  let isEarlier = false
  const system = await joinAsCommand('down', locationOf(options)).catch((error: unknown) => {
    // The processes can be ended even if the state cannot be opened.
    isEarlier = isCardumenError(error, 'state-older')
    if (records.length === 0 && !isEarlier) throw error
    return undefined
  })
  try {
    // Daemons of different containers may have the same process id.
    const targets = new Map(records.map((record) => [`${record.name}.${record.pid}`, recorded(record)]))
    const living = livingDaemons(folder)
    for (const entry of system === undefined ? [] : daemonsOf(system)) {
      const record = living.find(({ name, pid }) => name === entry.id && pid === entry.pid)
      if (record !== undefined || (await isMembershipProof(system, entry.id)))
        targets.set(`${entry.id}.${entry.pid}`, { name: entry.id, pid: entry.pid, entry, record })
    }
    // A daemon of an earlier release cannot be asked, and finishes its work after SIGTERM.
    const termMs = graceMs + (isEarlier ? (options.timeoutMs ?? closeTimeoutMsDefault) : 0)
    // Awaited here, because the system must stay open until all daemons have ended.
    return await Promise.all([...targets.values()].map((target) => end(system, target, options, termMs)))
  } finally {
    await system?.close()
    livingDaemons(folder)
  }
}

/** Finds daemons only by their records: the engine may be down, and a member's row may predate a reboot. */
async function downHost(folder: string, options: DownOptions): Promise<readonly StoppedDaemon[]> {
  const records = runningDaemons(folder).filter((record) => record.pid !== process.pid)
  const members = records.filter((record) => record.name !== agentName)
  using joinTime = new Countdown(joinTimeoutMs)
  const joining = { ...locationOf(options), create: false, signal: joinTime.signal }
  await using system = members.length === 0 ? undefined : await joinAsCommand('down', joining).catch(() => undefined)
  const endOne = (record: DaemonRecord): Promise<StoppedDaemon> => {
    const entry = system && daemonsOf(system).find(({ pid }) => pid === record.pid)
    // A daemon that cannot be asked finishes its work after SIGTERM.
    const termMs = graceMs + (entry === undefined ? (options.timeoutMs ?? closeTimeoutMsDefault) : 0)
    return end(system, { ...recorded(record), entry }, options, termMs)
  }
  const ended = await Promise.all(members.map(endOne))
  // The agent goes last, so that it reports the daemons that had to be killed.
  return [...ended, ...(await Promise.all(records.filter((record) => record.name === agentName).map(endOne)))]
}

/** A daemon to be ended: a member, a process, or both. */
interface Target {
  readonly name: string
  readonly pid: number
  readonly entry: MemberEntry | undefined
  readonly record: DaemonRecord | undefined
}

function recorded(record: DaemonRecord): Target {
  return { name: record.name, pid: record.pid, entry: undefined, record }
}

async function end(
  system: System | undefined,
  target: Target,
  options: DownOptions,
  termMs = graceMs,
): Promise<StoppedDaemon> {
  const { name, pid, record } = target
  const ended = (how: StoppedDaemon['how']): StoppedDaemon => ({ name, pid, how })
  const isStopped = record !== undefined && livenessOf(record) === 'stopped'
  if (system !== undefined && !isStopped && (await askToLeave(system, target, options))) return ended('asked')
  for (const how of ['SIGTERM', 'SIGKILL'] as const) {
    if (!isGone(system, target)) signal(target, how)
    // A stopped process handles SIGTERM only after it continues.
    if (how === 'SIGTERM' && !isGone(system, target)) signal(target, 'SIGCONT')
    if (await until(() => isGone(system, target), how === 'SIGTERM' ? termMs : graceMs)) return ended(how)
  }
  throw new CardumenError('process-failed', `${name} (pid ${pid}) did not end.`, {
    hint: `Check who owns it: ps -fp ${pid}`,
  })
}

/** True if the daemon has left in time. */
async function askToLeave(system: System, target: Target, options: DownOptions): Promise<boolean> {
  const { timeoutMs = closeTimeoutMsDefault, onProgress } = options
  if (target.entry === undefined) return false
  await auditStoppedPrograms(system, target.entry)
  const client = system.open(MemberService, memberServiceName(target.entry.id))
  const request = { timeoutMs: Math.min(Math.round(timeoutMs), Number.MAX_SAFE_INTEGER) }
  const isAccepted = await isAcceptedInTime((leftMs) => client.stop(request, { timeoutMs: leftMs }))
  if (!isAccepted) return isGone(system, target)
  const report = (): void =>
    void client.status(undefined, { timeoutMs: progressMs, semantics: 'at-most-once' }).then(
      ({ operationsRunning }) => onProgress?.(target.name, operationsRunning),
      () => undefined, // A member that does not answer is about to exit.
    )
  using _timer = onProgress && setInterval(report, progressMs)
  return await until(() => isGone(system, target), timeoutMs + leaveMsMax)
}

/** A call also times out if this process could not run. The daemon then gets the rest of its time in another call. */
async function isAcceptedInTime(ask: (timeoutMs: number) => Promise<unknown>): Promise<boolean> {
  using time = new Countdown(askTimeoutMs)
  for (let isRepeated = false; time.leftMs > 0; isRepeated = true) {
    try {
      await ask(time.leftMs)
      return true
    } catch (error) {
      if (isCardumenError(error, 'timed-out')) continue
      // The earlier call has made it leave.
      return isRepeated && codesOfAbsence.some((code) => isCardumenError(error, code))
    }
  }
  return false
}

function isGone(system: System | undefined, { entry, record }: Target): boolean {
  if (system?.internals.member.engine.isRemote === true) return !lives(record)
  const isMember = entry !== undefined && system?.members().some((member) => member.address === entry.address) === true
  return !lives(record) && !isMember
}

function signal(target: Target, name: SignalName): void {
  // The process number may belong to another process by now, or to one in another PID namespace.
  if (target.record === undefined ? target.entry?.isInOtherContainer === true : !lives(target.record)) return
  try {
    sendSignal(target.pid, target.record, name)
  } catch {
    // It has ended in the meantime, or this system has no such signal.
  }
}

function lives(record: DaemonRecord | undefined): boolean {
  return record !== undefined && ['alive', 'stopped'].includes(livenessOf(record))
}
