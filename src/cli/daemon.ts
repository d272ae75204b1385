/**
 * The process of a daemon: a member that offers to run jobs and programs until it is asked to stop.
 *
 * `up` (`src/system/node/daemons/up.ts`) starts it, with its output going to a log in the state folder. It exits with 0 if it was
 * stopped or another daemon has its name, and with 1 if it could not join, was considered dead, or its engine failed.
 * In a system on several machines it joins again instead, and stays out of the system while its host is drained.
 */
import { fileURLToPath } from 'node:url'
import { parseArgs } from 'node:util'
import { reportAs } from '../base/background-errors.ts'
import { leaveMsMax, setDaemonState, writeDaemonRecord } from '../core/node/local/daemon-records.ts'
import { type CloseOptions } from '../kernel/closing-time.ts'
import type { Ending } from '../kernel/member-ending.ts'
import { CardumenError, isCardumenError } from '../base/cardumen-error.ts'
import { attempt, messageOf } from '../base/thrown.ts'
import { keepRunning } from '../system/node/daemons/keep-running.ts'
import { ignoreLogErrors, log, logFormatOf, setLogFormat } from '../system/node/daemons/daemon-log.ts'
import { keepLogShort } from '../system/node/daemons/log-rotation.ts'
import { capacityOf } from '../compute/node/detached/pool/host-capacity.ts'
import { hostSetting, hostSettings } from '../core/node/local/host-settings.ts'
import { ownEnvironment } from '../core/node/local/member-environment.ts'
import { daemonTitleOf } from '../system/node/daemons/other-hosts.ts'
import { isHostFolder, locationAt, locationOf, stateFolderOf } from '../core/node/local/state-folder.ts'
import type { DaemonParts } from '../compute/node/detached/program-member.ts'
import { joinAsCommand, joinAsDaemon } from '../system/node/join.ts'
import { StopRequests } from '../os/stop-requests.ts'
import { detachedFeature } from '../platform/processes.ts'
import { keeperFeature } from '../compute/keeper/interface.ts'
import { filesFeature } from '../core/naming/file-objects.ts'
import type { System } from '../system/system.ts'
import { signalExitCode } from './shell/exit-code.ts'
import { settleSoon } from './shell/settle.ts'
import { finishMsMax } from '../core/members/lend-while-idle.ts'
import { drainMs } from '../core/node/local/system-choice.ts'

const samplingDelayMs = 900

export interface DaemonOptions {
  readonly name: string
  readonly threads: string
  readonly home?: string
  readonly system?: string
  /** The environment files that were read for it. */
  readonly variables?: readonly string[]
  /** Whether its stdin is a pipe from the process that started it; the daemon ends with that process. */
  readonly tied?: boolean
  /** Whether `lend` has started it. */
  readonly lent?: boolean
  /** Whether its disk is only a cache. */
  readonly cache?: boolean
}

async function runDaemon(options: DaemonOptions): Promise<number> {
  const { name } = options
  process.title = daemonTitleOf(name)
  ignoreLogErrors()
  try {
    setLogFormat(name, logFormatOf())
    const folder = stateFolderOf(options)
    keepLogShort(folder, name)
    // Reading them now leaves good contents to fall back on, also for a daemon that has run no program yet.
    for (const setting of hostSettings) attempt(() => hostSetting(folder, setting))
    attempt(() => capacityOf(folder))
    const daemon = new Daemon(options, folder)
    process.once('exit', writeDaemonRecord(folder, name, ownEnvironment(options.variables ?? [])))
    if (!isHostFolder(folder)) return (await daemon.live()) === 'left' ? 0 : 1
    await keepRunning(folder, name, daemon.stopped, () => daemon.liveOnHost())
    return 0
  } catch (error) {
    if (isCardumenError(error, 'name-taken')) {
      log(name, 'another daemon has this name; nothing to do')
      return 0
    }
    log(name, `could not start: ${error instanceof Error ? (error.stack ?? error.message) : String(error)}`, {
      level: 'error',
      code: isCardumenError(error) ? error.code : undefined,
    })
    return 1
  }
}

class Daemon {
  readonly #options: DaemonOptions
  readonly #folder: string
  readonly #stopping = new AbortController()
  readonly stopped = this.#stopping.signal
  /** Undefined while it is joining. */
  #system: System | undefined
  /** True from the moment the daemon leaves a drained host until the drain is undone. */
  #isDrained = false
  /**
   * Once it has joined, the daemon never creates a system. If the system is gone, a new one would block the restore.
   */
  #hasJoined = false
  readonly #drainMs = drainMs()

  constructor(options: DaemonOptions, folder: string) {
    this.#options = options
    this.#folder = folder
    const requests = new StopRequests()
    for (const signal of ['SIGTERM', 'SIGINT'] as const)
      process.on(signal, () => {
        const request = requests.count(signal)
        if (request === 'copy') return
        if (request === 'second' || (this.#system === undefined && !this.#isDrained))
          process.exit(signalExitCode(signal))
        // A signal to a daemon that is already leaving means that the jobs have had enough time.
        this.#stop(signal, this.stopped.aborted ? { timeoutMs: 0 } : {})
      })
    if (options.tied === true)
      process.stdin.once('end', () => this.#stop('the process that started it has ended')).resume()
  }

  /** Lives until it is stopped, with a pause for each drain. @throws CardumenError if it should be called again. */
  async liveOnHost(): Promise<void> {
    const { name } = this.#options
    const { forgetLending, leaveWhenDrained, untilUndrained } = await import('../system/node/daemons/draining.ts')
    const { publishHomes } = await import('../system/node/joining/persons-root.ts')
    const onJoined = async (system: System): Promise<boolean> => {
      const { member } = system.internals
      publishHomes(member.engine, this.#folder).catch(reportAs(member, 'store where the homes are'))
      if (this.#options.lent !== true)
        forgetLending(system).catch(reportAs(member, 'remove the row of a lent workstation'))
      await leaveWhenDrained(system, () => {
        this.#isDrained = true
        setDaemonState(this.#folder, name, 'drained')
        log(name, 'leaving: this host is drained')
      })
      return !this.#isDrained
    }
    try {
      while (!this.stopped.aborted) {
        if (this.#isDrained) {
          setDaemonState(this.#folder, name, 'drained')
          await untilUndrained(this.#folder, this.stopped)
          this.#isDrained = false
          setDaemonState(this.#folder, name, undefined)
        } else {
          const how = await this.live(onJoined, () =>
            setDaemonState(this.#folder, name, this.#isDrained ? 'drained' : 'serving'),
          )
          if (how !== 'left') throw new CardumenError('lease-lost', 'It is no longer a member.')
          if (!this.#isDrained) return
        }
      }
    } finally {
      setDaemonState(this.#folder, name, undefined)
    }
  }

  /** Joins, and serves until it is no longer a member. It offers nothing unless `mayServe` agrees. */
  async live(mayServe?: (system: System) => Promise<boolean>, onServing?: () => void): Promise<Ending> {
    const { name, lent, cache } = this.#options
    const threads = Number(this.#options.threads)
    const system = await joinAsDaemon({
      ...locationOf(this.#options),
      name,
      tags: { threads, ...(lent && { lent: 1 }), ...(cache && { disk: 'cache' }) },
      signal: this.stopped,
      rejoin: false,
      create: this.#hasJoined ? false : undefined,
    })
    this.#hasJoined = true
    this.#system = system
    const { ended } = system
    try {
      system.onStop((options) => this.#stop('asked to', options))
      if ((await mayServe?.(system)) === false) return await ended
      system.internals.presence.announce()
      const offer = await system.offerRun({ threads })
      await system.offerDirectory()
      log(name, `joined as ${system.internals.member.address}, pid ${process.pid}`, {
        address: system.internals.member.address,
      })
      onServing?.()
      system.internals.member.refused.add((text) => log(name, text, { level: 'warn' }))
      offerSamplingSoon(system)
      system.internals.member.onceInUse(keeperFeature, () => offerKeepingOf(system))
      system.internals.member.onceInUse(filesFeature, () => offerUpkeepOf(system))
      system.internals.member.onceInUse(detachedFeature, () => offerDetachedOf(system, offer))
      settleSoon()
      const how = await ended
      const { failure } = system.internals.member.engine
      log(
        name,
        wordsOf(how, failure),
        how === 'left' ? { ending: how } : { level: 'error', ending: how, code: failure?.code },
      )
      return how
    } finally {
      await system.close()
      this.#system = undefined
    }
  }

  #stop(why: string, options: CloseOptions = {}): void {
    this.#stopping.abort()
    log(this.#options.name, `leaving: ${why}`)
    // The timeout is always given, because it must shorten the close of a drain, which has no limit.
    const { timeoutMs = this.#options.lent === true ? finishMsMax : this.#drainMs } = options
    setTimeout(() => process.exit(1), timeoutMs + leaveMsMax).unref()
    void this.#system?.close({ timeoutMs })
  }
}

/** Sampling starts after a delay, so that it does not compete with the start of this host's daemons. */
function offerSamplingSoon({ name, internals: { member } }: System): void {
  const offer = (): void =>
    void import('../system/sampling.ts')
      .then(({ offerSampling }) => offerSampling(member))
      .catch((error: unknown) => log(name, `stopped sampling: ${messageOf(error)}`))
  setTimeout(offer, samplingDelayMs).unref()
}

function offerKeepingOf(system: System): void {
  void Promise.all([import('../compute/keeper/server.ts'), import('../core/naming/directory/client.ts')])
    .then(([{ offerKeeping }, { withCurrentRoot }]) =>
      offerKeeping(system.internals.member, (module, options) => {
        // The service may have been declared before the root was revoked.
        const capabilities = withCurrentRoot(options?.capabilities ?? {}, system.environment['root'])
        return system.run(module, { ...options, capabilities })
      }),
    )
    .catch((error: unknown) => {
      // This daemon's copies would have no supervisor. Once it has left, other daemons replace them.
      log(system.name, `stopped keeping services: ${messageOf(error)}`, { level: 'error' })
      system.stop()
    })
}

function offerDetachedOf(system: System, offer: DaemonParts['offer']): void {
  const join: DaemonParts['join'] = (command, options) =>
    joinAsCommand(command, { ...locationAt(system.stateFolder), ...options, create: false })
  void import('../compute/node/detached/offer.ts')
    .then(({ offerDetached }) => offerDetached(system, { offer, join }))
    .catch((error: unknown) => log(system.name, `takes no detached programs: ${messageOf(error)}`, { level: 'warn' }))
}

/** A member offers the upkeep of files as soon as it has loaded their code. */
function offerUpkeepOf(system: System): void {
  const warn = (duty: string, error: unknown): void =>
    log(system.name, `the ${duty} of files failed: ${messageOf(error)}`, { level: 'warn' })
  system.internals.files.store().then(
    (store) => {
      store.onUpkeepFailure = warn
    },
    (error: unknown) => warn('upkeep', error),
  )
}

function wordsOf(how: Ending, failure: CardumenError | undefined): string {
  switch (how) {
    case 'left':
      return 'left'
    case 'expelled':
      return 'was considered dead: its lease ended while it could not run'
    case 'engine-failed':
      return `ended, because its engine failed: ${reasonOf(failure)}`
    case 'broken':
      return 'ended, because of an internal error (a broken invariant)'
  }
}

function reasonOf(failure: CardumenError | undefined): string {
  const { cause } = failure ?? {}
  return `${failure?.code}: ${failure?.message}${cause instanceof Error ? `: ${cause.message}` : ''}`
}

// `up` imports this file only to put its code into the compile cache before the first daemon starts.
if (process.argv[1] === fileURLToPath(import.meta.url)) {
  const { values } = parseArgs({
    options: {
      name: { type: 'string', default: 'm1' },
      threads: { type: 'string', default: '1' },
      home: { type: 'string' },
      system: { type: 'string' },
      variables: { type: 'string', multiple: true },
      tied: { type: 'boolean' },
      lent: { type: 'boolean' },
      cache: { type: 'boolean' },
    },
  })
  process.exit(await runDaemon(values))
}
