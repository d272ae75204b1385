/** `cardumen host serve`: the agent in this process, and the host's daemons as its children, which it starts again if they die. */
import { once } from 'node:events'
import { setTimeout as delay } from 'node:timers/promises'
import { CardumenError, isCardumenError } from '../../base/cardumen-error.ts'
import { messageOf } from '../../base/thrown.ts'
import { settlesWithin, timerMsMax } from '../../kernel/sleep.ts'
import { type DaemonStart, startDaemon } from '../../system/node/daemons/daemon-process.ts'
import { agentName, runningDaemons, unreadyDaemons } from '../../core/node/local/daemon-records.ts'
import { down } from '../../system/node/daemons/down.ts'
import { type LocalHost, localHostOf } from '../../system/node/daemons/local-host.ts'
import { log, logFormatOf, setLogFormat } from '../../system/node/daemons/daemon-log.ts'
import { memberEnvironmentOf } from '../../core/node/local/member-environment.ts'
import { plannedDaemons, type UpOptions } from '../../system/node/daemons/up.ts'
import { joinAsCommand } from '../../system/node/join.ts'
import { locationAt, stateFolderOf } from '../../core/node/local/state-folder.ts'
import type { Engine } from '../../platform/engine.ts'
import { removeMarkUntilRestart } from '../../core/members/drained-hosts.ts'
import type { System } from '../../system/system.ts'
import { drainBeforeStop, reportTimeoutMs } from './change-drain.ts'
import { Interruption } from '../shell/interruption.ts'
import { runAgent } from './run-agent.ts'
import { systemdNotifier } from './systemd-notify.ts'
import { duration } from '../../admin/units.ts'
import { statedDrainMs } from '../../core/node/local/system-choice.ts'

const restartPauseMs = 1_000
const readyPollMs = 100
const engineTimeoutMs = 5_000

/** @throws CardumenError `state-in-use` if daemons are running in the background. */
export async function serveHost(options: UpOptions & { readonly drainTimeout: number }): Promise<void> {
  const logFormat = logFormatOf(options.logFormat)
  setLogFormat(agentName, logFormat)
  const statedMs = statedDrainMs()
  const folder = stateFolderOf(options)
  const host = await localHostOf(folder)
  const { names, threads } = plannedDaemons(options, host)
  // Read once, so that a member that is started again has the same values as the others.
  const environment = memberEnvironmentOf(options)
  const [running] = runningDaemons(folder)
  if (running !== undefined)
    throw new CardumenError('state-in-use', `This host is already up: ${running.name} runs with pid ${running.pid}.`, {
      hint: 'Run "cardumen down" first.',
    })
  using interruption = new Interruption()
  const { signal } = interruption
  const notify = systemdNotifier((text) => log(agentName, text, { level: 'warn' }))
  const daemonsReady = untilReady(folder, names, signal)
  let isStarted = false
  const onConnected = async (engine: Engine): Promise<void> => {
    if (isStarted || signal.aborted) return
    // Remove the mark before the daemons start, so that none of them reports a drain that is about to end.
    await removeMarkUntilRestart(engine, host.name)
    isStarted = true
    const hostName = host.hasAgent ? undefined : host.name
    const start = { ...locationAt(folder), threads, tied: true, logFormat, environment, hostName, disk: options.disk }
    for (const name of names) void keepStarted(name, start, signal)
  }
  void untilReady(folder, [agentName], signal).then(() => {
    log(agentName, 'this host is ready')
    return notify('READY=1')
  })
  // The agent runs until the drain has ended, because it reports the members that die meanwhile.
  const drained = new AbortController()
  const agent = runAgent(folder, drained.signal, { onConnected, daemonsReady })
  await Promise.race([agent, signal.aborted || once(signal, 'abort')])
  const endMs = statedMs && performance.now() + statedMs
  await notify('STOPPING=1')
  await using system =
    signal.aborted && isStarted
      ? await drain(folder, host, Math.min(options.drainTimeout, (statedMs ?? Infinity) / 2))
      : undefined
  drained.abort()
  const limit = endMs === undefined ? {} : { timeoutMs: Math.max(0, Math.round(endMs - performance.now())) }
  await Promise.all([agent, down({ ...locationAt(folder), ...limit })])
  // Remove the mark of the drain, so that the host can also be started with `up`.
  if (system !== undefined)
    await Promise.race([
      removeMarkUntilRestart(system.internals.member.engine, host.name).catch(warnOfDrain),
      delay(engineTimeoutMs),
    ])
}

/** Ends in time whatever the engine and the other hosts do. Returns its member, if it could join. */
async function drain(folder: string, host: LocalHost, timeoutMs: number): Promise<System | undefined> {
  const deadlineMs = performance.now() + timeoutMs
  log(agentName, `stopping; draining for up to ${duration(timeoutMs)}`)
  const joining = {
    ...locationAt(folder),
    create: false,
    signal: AbortSignal.timeout(Math.min(timerMsMax, Math.ceil(Math.max(timeoutMs, engineTimeoutMs)))),
  }
  const system = await joinAsCommand('host serve', joining).catch(warnOfDrain)
  if (system === undefined) return undefined
  const leftMs = Math.max(0, deadlineMs - performance.now())
  const work = drainBeforeStop(system, host, deadlineMs).catch(warnOfDrain)
  if (!(await settlesWithin(system.clock, leftMs + 2 * reportTimeoutMs, work)))
    warnOfDrain('The engine or another host does not answer.')
  return system
}

function warnOfDrain(error: unknown): undefined {
  log(agentName, `could not finish the drain, so files may have their only copy here: ${messageOf(error)}`, {
    level: 'warn',
  })
}

/** Never resolves once the signal has aborted. */
async function untilReady(folder: string, names: readonly string[], signal: AbortSignal): Promise<void> {
  while (signal.aborted || unreadyDaemons(folder, names).length > 0) await delay(readyPollMs, undefined, { ref: false })
}

/** A daemon that was asked to leave is not started again. */
async function keepStarted(name: string, start: DaemonStart, signal: AbortSignal): Promise<void> {
  while (!signal.aborted) {
    try {
      await startDaemon(name, start)
    } catch (error) {
      const next = isCardumenError(error, 'process-failed')
        ? `see logs/${name}.log in the state folder`
        : messageOf(error)
      log(agentName, `${name} has died or could not start; ${next}`, { level: 'error', daemon: name })
    }
    await delay(restartPauseMs)
  }
}
