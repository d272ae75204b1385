/**
 * `up`: starts the missing daemons, and waits until all of them answer.
 *
 * Several processes may call it at once: a daemon whose name is taken exits on its own, so each name ends up with one
 * daemon. The command line, examples and tests all use it. It concerns no other host. On an enrolled host it also starts
 * the agent.
 */
import { join as joinPath } from 'node:path'
import { checkCount, checkOneOf, checkOptionalNumber, checkOptionNames } from '../../../base/option-checks.ts'
import { timerMsMax } from '../../../kernel/sleep.ts'
import type { MemberEntry } from '../../../kernel/membership.ts'
import { CardumenError, isCardumenError } from '../../../base/cardumen-error.ts'
import { drainedKeyOf } from '../../../core/members/drained-hosts.ts'
import { MemberService, memberServiceName } from '../../../core/members/status/interface.ts'
import { runName } from '../../../work/model/module-code.ts'
import type { MemberSettings } from '../../../compute/keeper/interface.ts'
import { joinAsCommand } from '../join.ts'
import type { System } from '../../system.ts'
import { isHostFolder, locationOf, stateFolderOf, type SystemLocation } from '../../../core/node/local/state-folder.ts'
import { checkDaemonsHavePassword, compileDaemon, type DaemonStart, startDaemon } from './daemon-process.ts'
import { agentName, daemonsOf, livenessOf, runningDaemons } from '../../../core/node/local/daemon-records.ts'
import { type LocalHost, localHostOf } from './local-host.ts'
import { type LogFormat, logFormatOf } from './daemon-log.ts'
import {
  differenceFrom,
  type MemberEnvironment,
  memberEnvironmentOf,
} from '../../../core/node/local/member-environment.ts'
import { neighboursOf, refuseTakenNames } from './other-hosts.ts'
import { watchForStall } from './stall-watch.ts'
import { until } from '../../../core/node/local/until.ts'
import { usableThreads } from '../../../os/container.ts'

/** The options of `up`. Without `envFile` and `import`, new daemons get those of the daemons that are running. */
export interface UpOptions extends SystemLocation, MemberSettings {
  /**
   * Number of daemons afterwards, named m1, m2, …; default: one per core, at least 2 and at most 8. On several machines
   * their names begin with the host's (a.m1). On a host that is enrolled in etcd, 0 starts only the agent.
   */
  readonly members?: number
  /** Worker threads of each daemon; default: the cores divided among the daemons, at least one each. */
  readonly threads?: number
  /**
   * How long the daemons may take. By default `up` waits until none has made progress for a minute. A daemon that ends
   * while it starts is reported at once.
   */
  readonly timeoutMs?: number
  /** Whether daemons started by this call end when this process ends, for any reason. Default false. */
  readonly tied?: boolean
  /** The format of the logs of daemons that this call starts. Default: CARDUMEN_LOG_FORMAT, else `text`. */
  readonly logFormat?: LogFormat
  /** With `cache`, this host gets no copies of files, and what it writes is also stored elsewhere. Default `copies`. */
  readonly disk?: 'copies' | 'cache'
  /** Called each time another daemon is ready. */
  readonly onProgress?: (ready: number, members: number) => void
}

/** A daemon that `up` has started, or found running. */
export interface DaemonInfo {
  readonly name: string
  readonly pid: number
  /** False if the daemon was already running. */
  readonly isNew: boolean
  /** True if etcd could not be reached; the daemon joins when it can. */
  readonly isWaiting?: boolean
  /** True if the host is drained; the daemon joins after `cardumen drain --undo`. */
  readonly isDrained?: boolean
  /** How the variables or imports of a running daemon differ from the requested ones. It reveals no values. */
  readonly difference?: string
}

/** What the command line learns beyond the result. */
interface UpObserver extends Pick<DaemonStart, 'onSpawn'> {
  /** Awaited before any daemon starts, unless etcd is away. If it rejects, none starts. */
  readonly beforeStart?: (system: System) => Promise<void>
  /** Gets the daemons of other hosts that run on this machine. */
  readonly onNeighbours?: (daemons: readonly MemberEntry[]) => void
}

export const membersMax = 256
const membersDefaultMax = 8
const upTimeoutMs = 60_000
/** How often one `up` starts a daemon of the same name, if it keeps dying during startup. */
const startsMax = 3
/** How long a daemon that was already running has to answer; it may be stopped. A new daemon has `timeoutMs`. */
const answerTimeoutMs = 2_000

export function membersDefault(): number {
  return Math.min(membersDefaultMax, Math.max(2, usableThreads()))
}

/**
 * Starts the missing daemons, and resolves when all of them answer.
 * @throws CardumenError `process-failed` with the log of a daemon that did not start, `timed-out` if a daemon that was
 * already running does not answer, `name-taken` if another host has this one's name, and the errors of `join`.
 */
export function up(options: UpOptions = {}): Promise<readonly DaemonInfo[]> {
  return observedUp(options, {})
}

export async function observedUp(options: UpOptions, observer: UpObserver): Promise<readonly DaemonInfo[]> {
  checkOptionalNumber('timeoutMs', options.timeoutMs)
  checkOptionNames('up', options, [
    'home',
    'system',
    'engine',
    'password',
    'members',
    'threads',
    'timeoutMs',
    'tied',
    'logFormat',
    'disk',
    'envFile',
    'import',
    'onProgress',
  ])
  await checkDaemonsHavePassword(options)
  const running = runningDaemons(stateFolderOf(options))
  const isGiven = options.envFile !== undefined || options.import !== undefined
  const shared = isGiven ? undefined : running.find((record) => record.environment !== undefined)?.environment
  const environment = memberEnvironmentOf({
    ...options,
    ...(shared && { envFile: shared.envFiles, import: shared.imports }),
  })
  return (await startMissing(options, environment, observer)).map((daemon) => {
    const record = running.find(({ pid }) => pid === daemon.pid)
    const difference = record && differenceFrom(environment, record.environment)
    return difference === undefined ? daemon : { ...daemon, difference }
  })
}

async function startMissing(
  options: UpOptions,
  environment: MemberEnvironment,
  { beforeStart, onSpawn, onNeighbours }: UpObserver,
): Promise<readonly DaemonInfo[]> {
  const folder = stateFolderOf(options)
  const local = isHostFolder(folder) ? await localHostOf(folder) : undefined
  const host = local?.name
  const agentHost = local?.hasAgent === true ? host : undefined
  const { names, threads } = plannedDaemons(options, local)
  const processes = agentHost === undefined ? names : [agentName, ...names]
  if (host !== undefined) refuseStopped(folder, processes)
  const how = {
    ...locationOf(options),
    threads,
    tied: options.tied === true,
    disk: options.disk,
    logFormat: logFormatOf(options.logFormat),
    environment,
    onSpawn,
    hostName: agentHost === undefined ? host : undefined,
  }
  const { timeoutMs = upTimeoutMs } = options
  await using system = await joinAsCommand('up', locationOf(options)).catch((error: unknown) => {
    // An enrolled host has reached its engine before, so its daemons wait for it. A URL may simply be wrong.
    if (agentHost !== undefined && isCardumenError(error, 'engine-failed')) return undefined
    throw error
  })
  if (system === undefined) return await startWaiting(processes, how, timeoutMs, { isWaiting: true })
  if (agentHost !== undefined)
    await (await import('../../../core/node/hosts/copied-host.ts')).refuseCopy(folder, system.internals.member.engine)
  // Report a mismatch of releases here. Each daemon would be refused too, but would say why only in its log.
  await system.internals.checkReleases()
  // Without an enrolment, nothing has reserved the name of the host.
  if (local?.hasAgent === false) await refuseTakenNames(system, names)
  await beforeStart?.(system)
  if (host !== undefined && (await system.internals.member.engine.get(drainedKeyOf(host))) !== undefined) {
    const daemons = await startWaiting(processes, how, timeoutMs, { isDrained: true })
    if (agentHost !== undefined) await untilAgentServes(system, agentHost, timeoutMs)
    return daemons
  }
  await compileDaemon(folder)
  // After a host has restarted, its daemons may be listed until their leases end.
  const dead = new Set(
    daemonsOf(system)
      .filter(({ id }) => host !== undefined && pidOf(folder, id) === undefined)
      .map((entry) => entry.address),
  )
  const listed = (): MemberEntry[] => daemonsOf(system).filter((entry) => !dead.has(entry.address))
  const before = new Set(listed().map((entry) => entry.address))
  const known = new Set(listed().map((entry) => entry.id as string))
  const { promise: failed, reject } = Promise.withResolvers<never>()
  const starts = new Map<string, number>()
  const start = (name: string): void => {
    starts.set(name, (starts.get(name) ?? 0) + 1)
    if ((starts.get(name) ?? 0) <= startsMax) startDaemon(name, how).catch(reject)
  }
  // A daemon that was killed a moment ago may still be listed; start it again once its name is free.
  const stopListening = system.onMemberLeft((entry) => {
    if (names.includes(entry.id) && !dead.has(entry.address)) start(entry.id)
  })
  try {
    for (const name of names) if (!known.has(name)) start(name)
    if (agentHost !== undefined && pidOf(folder, agentName) === undefined) start(agentName)
    await untilAllServe(system, names, listed, options, failed)
    if (agentHost !== undefined) await Promise.race([untilAgentServes(system, agentHost, timeoutMs), failed])
  } finally {
    stopListening()
  }
  // Another host may have started under the same name meanwhile.
  if (local?.hasAgent === false) await refuseTakenNames(system, names)
  if (host !== undefined) onNeighbours?.(neighboursOf(system))
  const daemons = listed().filter((entry) => names.includes(entry.id))
  await refuseUnresponsive(system, daemons, ({ address }) => (before.has(address) ? answerTimeoutMs : timeoutMs))
  return daemons.map((entry) => ({ name: entry.id, pid: entry.pid, isNew: !before.has(entry.address) }))
}

/** @param host - undefined on one machine. */
export function plannedDaemons(options: UpOptions, host: LocalHost | undefined): { names: string[]; threads: number } {
  checkOptionalNumber('threads', options.threads, { kind: 'count', least: 1 })
  const members = options.members ?? membersDefault()
  checkOneOf('disk', options.disk ?? 'copies', ['copies', 'cache'])
  const prefix = host === undefined ? '' : `${host.name}.`
  const agents = Number(host?.hasAgent === true)
  checkCount('members', members, 1 - agents, membersMax)
  const { first, last } = host?.ports ?? { first: 0, last: Number.POSITIVE_INFINITY }
  if (members + agents > last - first)
    throw new CardumenError(
      'option-invalid',
      `This host has the ports ${first}-${last}, but ${agents > 0 ? 'its agent, ' : ''}its members and one command need ${members + agents + 1}.`,
      {
        hint: `Start fewer with --members, or widen ${agents > 0 ? '"ports" in host.json in the state folder' : 'CARDUMEN_PORTS'}.`,
      },
    )
  return {
    names: Array.from({ length: members }, (_, index) => `${prefix}m${index + 1}`),
    threads: options.threads ?? Math.max(1, Math.floor(usableThreads() / (members || 1))),
  }
}

/** On a host, a stopped daemon keeps its name even after its lease has ended, so no other could take its place. */
function refuseStopped(folder: string, names: readonly string[]): void {
  const stopped = runningDaemons(folder).filter((each) => names.includes(each.name) && livenessOf(each) === 'stopped')
  if (stopped.length === 0) return
  throw new CardumenError('process-failed', `Stopped by a signal: ${stopped.map(({ name }) => name).join(', ')}.`, {
    hint: `Resume with "kill -CONT ${stopped.map(({ pid }) => pid).join(' ')}", or run "cardumen down" first.`,
  })
}

/** Starts the daemons, and the agent if it is among them, while they cannot join. Resolves when their processes run. */
async function startWaiting(
  names: readonly string[],
  how: DaemonStart,
  timeoutMs: number,
  why: Pick<DaemonInfo, 'isWaiting' | 'isDrained'>,
): Promise<DaemonInfo[]> {
  const folder = stateFolderOf(how)
  const missing = (): string[] => names.filter((name) => pidOf(folder, name) === undefined)
  const started = missing()
  const failures = started.map((name) => startDaemon(name, how))
  if (!(await Promise.race([until(() => missing().length === 0, timeoutMs), ...failures])))
    throw notReady(folder, missing(), timeoutMs)
  return runningDaemons(folder)
    .filter(({ name }) => name !== agentName && names.includes(name))
    .map(({ name, pid }) => ({ name, pid, isNew: started.includes(name), ...why }))
}

async function untilAgentServes(system: System, host: string, timeoutMs: number): Promise<void> {
  const { agentRows } = await import('../../../core/node/hosts/host-rows.ts')
  const serves = async (): Promise<boolean> => {
    const row = await agentRows.get(system.internals.member.engine, host)
    return runningDaemons(system.stateFolder).some(({ pid }) => pid === row?.value.pid)
  }
  if (!(await until(serves, timeoutMs))) throw notReady(system.stateFolder, [agentName], timeoutMs)
}

function pidOf(folder: string, name: string): number | undefined {
  return runningDaemons(folder).find((record) => record.name === name)?.pid
}

function notReady(folder: string, names: readonly string[], timeoutMs: number): CardumenError {
  const hint = `Their logs are in ${joinPath(folder, 'logs')}`
  return new CardumenError('process-failed', `Not ready within ${timeoutMs} ms: ${names.join(', ')}.`, { hint })
}

async function untilAllServe(
  system: System,
  names: readonly string[],
  listed: () => readonly MemberEntry[],
  options: UpOptions,
  failed: Promise<never>,
): Promise<void> {
  const { promise, resolve: allServe, reject } = Promise.withResolvers<void>()
  const missing = (): string[] => {
    const serving = new Set<string>(system.internals.member.servers(runName).map((server) => server.address))
    const ready = new Set<string>(listed().flatMap((entry) => (serving.has(entry.address) ? [entry.id] : [])))
    return names.filter((name) => !ready.has(name))
  }
  let readyBefore = 0
  const look = (): void => {
    const ready = names.length - missing().length
    if (ready !== readyBefore) options.onProgress?.(ready, names.length)
    readyBefore = ready
    if (ready === names.length) allServe()
  }
  const stops = [system.internals.member.onServersChanged(runName, look), system.onMemberJoined(look)]
  const steps = (): string[] => {
    const running = runningDaemons(system.stateFolder).map(({ name }) => name)
    const joined = listed().map(({ id }): string => id)
    const late = missing()
    return names.map((name) => [name, running.includes(name), joined.includes(name), late.includes(name)].join())
  }
  const { timeoutMs } = options
  const giveUp = (): void => reject(notReady(system.stateFolder, missing(), timeoutMs ?? upTimeoutMs))
  const timer =
    timeoutMs === undefined
      ? watchForStall(steps, upTimeoutMs, giveUp)
      : setTimeout(giveUp, Math.min(timeoutMs, timerMsMax))
  look()
  try {
    await Promise.race([promise, failed])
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
