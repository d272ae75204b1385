/**
 * `up`: starts the missing daemons, and waits until all of them answer.
 *
 * Several processes may call it at once: a daemon whose name is taken exits on its own, so each name ends up with one
 * daemon. The command line, examples and tests all use it.
 */
import { availableParallelism } from 'node:os'
import { join as joinPath } from 'node:path'
import type { MemberEntry } from '../../kernel/membership.ts'
import { CardumenError, invalidOption } from '../../base/cardumen-error.ts'
import { MemberService, memberServiceName } from '../../services/member/interface.ts'
import { runName } from '../../services/run/interface.ts'
import { join } from '../join.ts'
import type { System } from '../../services/system.ts'
import { locationOf, type SystemLocation } from '../state-folder.ts'
import { compileDaemon, startDaemon } from './daemon-process.ts'
import { daemonsOf } from './daemon-records.ts'

export interface UpOptions extends SystemLocation {
  /** Number of daemons afterwards, named m1, m2, …; default: one per core, at least 2 and at most 8. */
  readonly members?: number
  /** Worker threads of each daemon; default: the cores divided among the daemons, at least one each. */
  readonly threads?: number
  /** Default 60,000. A daemon that ends while it starts is reported at once. */
  readonly timeoutMs?: number
  /** Whether daemons started by this call end when this process ends, for any reason. Default false. */
  readonly tied?: boolean
  /** Called each time another daemon is ready. */
  readonly onProgress?: (ready: number, members: number) => void
}

export interface DaemonInfo {
  readonly name: string
  readonly pid: number
  /** False if the daemon was already running. */
  readonly isNew: boolean
}

export const membersMax = 256
const membersDefaultMax = 8
const upTimeoutMs = 60_000
/** How often one `up` starts a daemon of the same name, if it keeps dying during startup. */
const startsMax = 3
/** For a daemon that was already running, and may be stopped. A new one may take as long as `timeoutMs` allows. */
const answerTimeoutMs = 2_000

export function membersDefault(): number {
  return Math.min(membersDefaultMax, Math.max(2, availableParallelism()))
}

/**
 * Starts the missing daemons, and resolves when all of them answer.
 * @throws CardumenError `process-failed` with the log of a daemon that did not start, `timed-out` if a daemon that was
 * already running does not answer, and the errors of `join`.
 */
export async function up(options: UpOptions = {}): Promise<readonly DaemonInfo[]> {
  const members = checkedMembers(options.members ?? membersDefault())
  const threads = options.threads ?? Math.max(1, Math.floor(availableParallelism() / members))
  const names = Array.from({ length: members }, (_, index) => `m${index + 1}`)
  await using system = await join({ ...locationOf(options), tags: { command: 'up' } })
  await compileDaemon()
  const before = new Set(daemonsOf(system).map((entry) => entry.address))
  const known = new Set(daemonsOf(system).map((entry) => entry.id as string))
  const { promise: failed, reject } = Promise.withResolvers<never>()
  const starts = new Map<string, number>()
  const start = (name: string): void => {
    starts.set(name, (starts.get(name) ?? 0) + 1)
    if ((starts.get(name) ?? 0) <= startsMax)
      startDaemon(name, { ...locationOf(options), threads, tied: options.tied === true }).catch(reject)
  }
  // A daemon that was killed a moment ago may still be listed; start it again once its name is free.
  const stopListening = system.onMemberLeft((entry) => {
    if (names.includes(entry.id)) start(entry.id)
  })
  try {
    for (const name of names) if (!known.has(name)) start(name)
    await Promise.race([untilAllServe(system, names, options), failed])
  } finally {
    stopListening()
  }
  const daemons = daemonsOf(system).filter((entry) => names.includes(entry.id))
  await refuseUnresponsive(system, daemons, ({ address }) =>
    before.has(address) ? answerTimeoutMs : (options.timeoutMs ?? upTimeoutMs),
  )
  return daemons.map((entry) => ({ name: entry.id, pid: entry.pid, isNew: !before.has(entry.address) }))
}

function checkedMembers(members: number): number {
  if (Number.isInteger(members) && members >= 1 && members <= membersMax) return members
  throw invalidOption('members', members, `a whole number from 1 to ${membersMax}`)
}

async function untilAllServe(system: System, names: readonly string[], options: UpOptions): Promise<void> {
  const { promise, resolve: allServe, reject } = Promise.withResolvers<void>()
  const timeoutMs = options.timeoutMs ?? upTimeoutMs
  const missing = (): string[] => {
    const serving = new Set<string>(system.member.servers(runName).map((server) => server.address))
    const ready = new Set<string>(daemonsOf(system).flatMap((entry) => (serving.has(entry.address) ? [entry.id] : [])))
    return names.filter((name) => !ready.has(name))
  }
  let readyBefore = 0
  const look = (): void => {
    const ready = names.length - missing().length
    if (ready !== readyBefore) options.onProgress?.(ready, names.length)
    readyBefore = ready
    if (ready === names.length) allServe()
  }
  const stops = [system.member.onServersChanged(runName, look), system.onMemberJoined(look)]
  const timer = setTimeout(() => {
    const hint = `Their logs are in ${joinPath(system.stateFolder, 'logs')}`
    reject(new CardumenError('process-failed', `Not ready within ${timeoutMs} ms: ${missing().join(', ')}.`, { hint }))
  }, timeoutMs)
  look()
  try {
    await promise
  } finally {
    clearTimeout(timer)
    for (const stop of stops) stop()
  }
}

async function refuseUnresponsive(
  system: System,
  daemons: readonly MemberEntry[],
  timeoutOf: (daemon: MemberEntry) => number,
): Promise<void> {
  const ask = (entry: MemberEntry): Promise<unknown> =>
    system.open(MemberService, memberServiceName(entry.id)).status(undefined, { timeoutMs: timeoutOf(entry) })
  const answers = await Promise.allSettled(daemons.map(ask))
  const silent = daemons.filter((_, at) => answers[at]?.status === 'rejected')
  const [first] = silent
  if (first === undefined) return
  const named = silent.map((entry) => `${entry.id} (pid ${entry.pid})`).join(', ')
  throw new CardumenError('timed-out', `Running, but no answer within ${timeoutOf(first)} ms: ${named}.`, {
    executed: 'yes',
    hint: `If it was stopped, resume it with "kill -CONT ${first.pid}"; otherwise end it with "cardumen kill ${first.id} --member --signal KILL".`,
  })
}
