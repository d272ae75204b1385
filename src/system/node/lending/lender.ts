/** `lend`: runs daemons while the owner of this machine is away, and tells the system whether the machine is lent. */
import { addAbortListener } from 'node:events'
import { setTimeout as delay } from 'node:timers/promises'
import { CardumenError, invalidOption } from '../../../base/cardumen-error.ts'
import { checkDuration, checkOptionNames } from '../../../base/option-checks.ts'
import { messageOf } from '../../../base/thrown.ts'
import { Wakeup } from '../../../base/wakeup.ts'
import { hostClock } from '../../../os/host-clock.ts'
import { type Lending, leaveMsMax, lendWhileIdle, readingOf } from '../../../core/members/lend-while-idle.ts'
import type { System } from '../../system.ts'
import { checkDaemonsHavePassword, type DaemonStart, spawnDaemon } from '../daemons/daemon-process.ts'
import { localHostOf } from '../daemons/local-host.ts'
import { logFormatOf } from '../daemons/daemon-log.ts'
import { plannedDaemons, up, type UpOptions } from '../daemons/up.ts'
import { lendingRows } from '../../../core/node/hosts/host-rows.ts'
import { joinAsCommand } from '../join.ts'
import { agentName, ownHostOf, runningDaemons } from '../../../core/node/local/daemon-records.ts'
import { memberEnvironmentOf } from '../../../core/node/local/member-environment.ts'
import { isEnrolled, isHostFolder, locationOf, stateFolderOf } from '../../../core/node/local/state-folder.ts'
import { CommandProbe, machineProbe, type OwnerProbe } from './owner-probe.ts'

/** The options of `lend`. `disk` is `cache` unless it is given. */
export interface LendOptions extends Omit<UpOptions, 'timeoutMs' | 'tied' | 'onProgress'> {
  /** How long the owner must have been away. Default 300,000; at least 1,000. */
  readonly afterMs?: number
  /**
   * Gives the milliseconds since the owner was last seen: a function, or a shell command that prints them. By default,
   * keyboard, mouse, terminals and busy cores count.
   */
  readonly probe?: string | (() => number | Promise<number>)
  /** Called at the start, when the members are started, when they are gone, and when the probe fails or recovers. */
  readonly onChange?: (lending: Lending) => void
  /** Ends the lending. */
  readonly signal?: AbortSignal
}

const afterMsMin = 1_000
const retryMs = 1_000
const failureCharactersMax = 1_000

export async function runLender(options: LendOptions): Promise<void> {
  checkOptionNames('lend', options, [
    'home',
    'system',
    'engine',
    'members',
    'threads',
    'logFormat',
    'envFile',
    'import',
    'disk',
    'password',
    'afterMs',
    'probe',
    'onChange',
    'signal',
  ])
  const { afterMs = 300_000, disk = 'cache', signal = new AbortController().signal } = options
  checkDuration('afterMs', afterMs)
  if (afterMs < afterMsMin) throw invalidOption('The idle time', afterMs, `at least ${afterMsMin} ms`)
  await checkDaemonsHavePassword(options)
  const folder = stateFolderOf(options)
  const host = isHostFolder(folder) ? await localHostOf(folder) : undefined
  const { names, threads } = plannedDaemons({ ...options, disk }, host)
  const running = runningDaemons(folder).find(({ name }) => name !== agentName)
  if (running !== undefined)
    throw new CardumenError('state-in-use', `This machine is already up: ${running.name} has pid ${running.pid}.`, {
      hint: 'Run "cardumen down" first.',
    })
  const start: DaemonStart = {
    ...locationOf(options),
    threads,
    disk,
    tied: true,
    isLent: true,
    logFormat: logFormatOf(options.logFormat),
    environment: memberEnvironmentOf(options),
    hostName: host?.hasAgent === false ? host.name : undefined,
  }
  using owner = probeOf(options.probe)
  const probe = (isLent: boolean): number | Promise<number> => owner.read(isLent)
  const first = await readingOf(probe, false)
  if (typeof first === 'string')
    throw new CardumenError('option-invalid', `Cannot tell whether the owner is away. ${first}`, {
      hint: 'The probe must give the milliseconds since the last input, as xprintidle does.',
    })
  if (host?.hasAgent === true) await up({ ...locationOf(options), members: 0, tied: true })
  const enter = (): Promise<System> => joinAsCommand('lend', { ...locationOf(options), tags: { disk } })
  await using report = new Report(await enter(), enter)
  const onChange = (lending: Lending): void => {
    report.tell(lending)
    options.onChange?.(lending)
  }
  const work = async (until: AbortSignal): Promise<void> => {
    await Promise.all(names.map((name) => keepDaemon(name, start, until, report)))
  }
  await lendWhileIdle({ clock: hostClock, afterMs, probe, work, onChange }, signal)
}

function probeOf(given: LendOptions['probe']): OwnerProbe {
  if (given === undefined) return machineProbe()
  if (typeof given === 'string') return new CommandProbe(given)
  if (typeof given === 'function') return { read: () => given(), [Symbol.dispose]: () => undefined }
  throw invalidOption('probe', given, 'a command or a function')
}

/** Restarts a daemon that dies, but not one that was asked to leave. Closing its stdin asks it to leave. */
async function keepDaemon(name: string, start: DaemonStart, signal: AbortSignal, report: Report): Promise<void> {
  while (!signal.aborted) {
    try {
      const child = spawnDaemon(name, start)
      child.ref()
      using _leaving = addAbortListener(signal, () => {
        child.stdin?.destroy()
        setTimeout(() => child.kill('SIGKILL'), leaveMsMax).unref()
      })
      const code = await new Promise((resolve, reject) => child.once('exit', resolve).once('error', reject))
      if (code === 0) return
    } catch (error) {
      report.tell({ state: 'lent', failure: `${name} cannot start: ${messageOf(error)}` })
    }
    await delay(retryMs, undefined, { signal }).catch(() => undefined)
  }
}

/**
 * Keeps the host's row up to date in the background, so that it never delays the return of the machine to its owner. It
 * joins again if its member has ended, as after the machine was suspended.
 */
class Report implements AsyncDisposable {
  readonly #stop = new AbortController()
  readonly #ended: Promise<void>
  #wanted: (Lending & { readonly sinceMs: number }) | undefined
  readonly #wakeup = new Wakeup()

  constructor(system: System, enter: () => Promise<System>) {
    this.#ended = this.#keep(system, enter)
  }

  tell({ state, failure }: Lending): void {
    this.#wanted = { state, failure: failure?.slice(0, failureCharactersMax), sinceMs: Date.now() }
    this.#wakeup.wake()
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.#stop.abort()
    this.tell({ state: 'in-use' })
    await Promise.race([this.#ended, delay(leaveMsMax, undefined, { ref: false })])
  }

  async #keep(first: System, enter: () => Promise<System>): Promise<void> {
    const { signal } = this.#stop
    let system: System | undefined = first
    while (system !== undefined || !signal.aborted) {
      try {
        await using joined = system ?? (await enter())
        await this.#write(joined)
      } catch {
        await delay(retryMs, undefined, { signal }).catch(() => undefined)
      }
      system = undefined
    }
  }

  async #write(system: System): Promise<void> {
    const { member } = system.internals
    const host = ownHostOf(system) ?? ''
    // An enrolled host keeps its row, so that it does not count as down while it is switched off.
    const lease = isEnrolled(system.stateFolder) ? undefined : member.ownership.leaseId
    void system.ended.then(() => this.#wakeup.wake())
    let written: Lending | undefined
    while (member.endError === undefined) {
      const wanted = this.#wanted
      if (wanted !== undefined && wanted !== written) {
        await member.engine.transact({ then: [lendingRows.put(host, { failure: undefined, ...wanted }, lease)] })
        written = wanted
      } else if (this.#stop.signal.aborted) return
      else await this.#wakeup.next()
    }
  }
}
