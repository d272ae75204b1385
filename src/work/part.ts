/**
 * Creates and connects the services for durable work in one member (a process that has joined a system). It is one of
 * the *parts* that `src/system/parts.ts` assembles.
 *
 * A job passes through them in this order. `runs` stores it when a program starts it, and `queues` resolves the name of
 * its queue. In a worker, `queueServer` claims the job from the database, and `durableServer` executes it and stores
 * its outcome. The part also has the services for schedules and durable objects. A *work* is a named set of durable
 * functions, which `open` lets a program start and `serve` makes this process execute.
 */
import { reportAs } from '../base/background-errors.ts'
import type { Signal } from '../base/signal.ts'
import { anyOutage } from '../base/temporary-errors.ts'
import { ownRootOf } from '../core/naming/directory/root.ts'
import type { Removers } from '../core/naming/resources/interface.ts'
import type { Closable, CoreEnvironment, CorePart, Part } from '../core/part.ts'
import type { MemberGate } from '../core/store/member-gate.ts'
import type { System } from '../core/system-type.ts'
import { checkCloseOptions, type CloseOptions, closeTimeoutMsDefault, ClosingTime } from '../kernel/closing-time.ts'
import { settlesWithin } from '../kernel/sleep.ts'
import type { Waits } from '../kernel/task-waits.ts'
import type { Project } from '../platform/project.ts'
import { workClient } from './functions/client.ts'
import type { AbortedStep, ServedWork, ServeWorkOptions, Work } from './functions/interface.ts'
import type { serveWork, WorkParts } from './functions/server.ts'
import type { BundlePacker, Threads } from './model/module-code.ts'
import { Objects } from './objects/client.ts'
import { Queues } from './queues/client.ts'
import { readQueue } from './queues/inspect.ts'
import { QueueServer } from './queues/server.ts'
import { callingRunKey } from './replay/step.ts'
import { DurableServer } from './runs/claim/server.ts'
import { DurableClient } from './runs/client.ts'
import { KnownWorkers } from './runs/code/live-workers.ts'
import { Versions } from './runs/code/module-versions.ts'
import { FailureReports, type LogFailure } from './runs/end/failure-reports.ts'
import { StuckWarnings } from './runs/read/stuck-warnings.ts'
import type { CronClass } from './schedules/calendar.ts'
import { ScheduleClient } from './schedules/client.ts'
import { ScheduleServer } from './schedules/server.ts'

/** The code that this part imports at its first use. */
export interface WorkCode {
  readonly serveWork: typeof serveWork
  readonly Cron: CronClass
}

/** What this part needs from the member's machine. */
export interface WorkEnvironment extends Pick<CoreEnvironment, 'isSimulated' | 'warn'> {
  readonly preloaded?: WorkCode
  /** Left out in a simulation, where modules are not files. */
  readonly project?: Project
  /** The release of the program's own code, if the program has stated one. */
  readonly release?: string | undefined
  /** Makes `jobSignal` work for the functions of a work. Left out in a simulation. */
  readonly runAsJob?: WorkParts['runAsJob']
  /** Set in a process that runs sent code with few rights. */
  readonly isConfined?: boolean
  /** Set on a thread that executes a stored copy of older code, for a run that is pinned to that version. */
  readonly isPinnedCode?: boolean
  /**
   * Set on a job's thread. The thread's owner executes the runs of the modules that the job imports; otherwise threads
   * would nest without end.
   */
  readonly onImported?: ((url: string) => void) | undefined
  /** Called when the program first imports a module. */
  readonly onFirstImport?: (() => void) | undefined
  /** Gets the lines about runs that have failed or stopped. Left out in a simulation, and for a command. */
  readonly logFailure?: LogFailure | undefined
  /** Whether the process's output goes to a file in the state folder. */
  readonly hasLogFile?: boolean | undefined
  /** The paths of the states that restores have kept in the state folder. */
  readonly replacedStates?: (() => readonly string[]) | undefined
}

/** What this part needs from the others. */
interface Neighbours {
  readonly system: System
  /** Returns the part of the system's current member, for the clients that outlive this member. */
  latest(this: void): WorkPart
  /** Returns the gate at which calls wait while the system joins again. */
  gate(this: void): MemberGate
  /** Compute supplies these two, for the runs of imported modules. */
  bundles(this: void): BundlePacker
  ownThreads(this: void): Promise<Threads>
  /** Called when the member begins to serve a work. The signal aborts when it stops serving it. */
  onServing(this: void, closed: Signal): void
}

/**
 * A close first waits until the limits that `system.queue(…)` has declared are stored. This is the state of that wait.
 */
interface LastDeclarations {
  readonly time: ClosingTime
  readonly ended: Promise<void>
}

/**
 * How long `serve` waits while *staged writes* are applied: starts and messages that programs have committed within
 * their own database transactions. The rest of a large backlog is applied afterwards.
 */
const stagedAtServeMsMax = 2_000

export class WorkPart implements Part {
  readonly removers = {
    object: (id, removeResource) => this.objects.destroy(id, removeResource),
    queue: (id) => this.schedules.checkUnused(id).then(() => this.queues.remove(id)),
    schedule: (id) => this.schedules.onDestroyed(id),
  } satisfies Partial<Removers>
  /**
   * Steps of served works that are still running although their signal has aborted. Steps of imported modules are not
   * listed, since they end with their threads.
   */
  readonly abortedSteps = new Set<AbortedStep>()
  readonly runs: DurableClient
  readonly durableServer: DurableServer
  readonly queueServer: QueueServer
  readonly scheduleServer: ScheduleServer
  readonly workers: KnownWorkers
  readonly versions: Versions
  readonly queues: Queues
  readonly schedules: ScheduleClient
  /** The servers and background tasks, in the order in which they close. */
  readonly servers: readonly Closable[]
  readonly #core: CorePart
  readonly #machine: WorkEnvironment
  readonly #neighbours: Neighbours
  readonly #reports: FailureReports
  /** Maps the URL of each imported module to whether only jobs have imported it. */
  readonly #imported = new Map<string, boolean>()
  #objects: Objects | undefined
  #isCloseBegun = false
  #lastDeclarations: LastDeclarations | undefined

  /**
   * The services refer to each other through callbacks, since some are created later than their users. `latest` leads
   * to the services of the current member, which changes when the process loses its membership and joins again.
   */
  constructor(core: CorePart, machine: WorkEnvironment, neighbours: Neighbours) {
    const { member, contents, resources } = core
    const { latest } = neighbours
    this.#core = core
    this.#machine = machine
    this.#neighbours = neighbours
    this.versions = new Versions(member, machine.project, machine.release, machine.isPinnedCode)
    this.workers = new KnownWorkers(member, this.versions.order)
    const { versions, workers } = this
    const warn = machine.isSimulated === true ? undefined : (text: string) => machine.warn(text)
    const warnings = warn && new StuckWarnings(member, workers, warn, (id) => readQueue(member.engine, id))
    this.#reports = new FailureReports({
      background: member.background,
      clock: member.clock,
      engine: member.engine,
      contents,
      workers,
      log: machine.logFailure,
      hasLogFile: machine.hasLogFile,
      workOf: (module, queue) => this.durableServer.offer.workOf(module, queue),
    })
    const durable = { contents, versions, workers, warnings, reports: this.#reports }
    this.runs = new DurableClient({
      member,
      ...durable,
      beforeStart: (module, url) => this.durableServer.offer.beforeStart(module, url),
      root: ownRootOf(core.root),
      queueIdOf: (queue, options) => this.queues.idOf(queue, options),
      knownQueueIdOf: (path) => Promise.resolve(this.queues.cachedIdOf(path)),
      existingQueueIdOf: (path) => this.queues.existingIdOf(path),
      staged: () => core.staged(),
      collectValues: (signal) => contents.collectEverywhere(signal),
      replacedStates: machine.replacedStates,
      latest: () => latest().runs,
      gate: neighbours.gate,
    })
    this.durableServer = new DurableServer(member, {
      ...durable,
      bundles: neighbours.bundles,
      starts: this.runs.starts,
      meter: core.runMeter,
      ownThreads: neighbours.ownThreads,
      isConfined: machine.isConfined === true,
    })
    const timed = { member, resources, workers, versions, durable: this.runs, Cron: machine.preloaded?.Cron, warn }
    this.schedules = new ScheduleClient(timed)
    this.scheduleServer = new ScheduleServer(timed)
    this.queues = new Queues({
      member,
      contents,
      resources,
      runs: this.runs,
      latest: () => latest().queues,
    })
    this.queueServer = new QueueServer(this.durableServer, this.queues)
    this.servers = [this.queueServer, this.scheduleServer, this.durableServer, this.#reports, workers]
  }

  get objects(): Objects {
    const { member, contents, resources } = this.#core
    const { system } = this.#neighbours
    return (this.#objects ??= new Objects({ member, system, contents, resources, starts: this.runs.starts }))
  }

  onImported(url: string, isByJob = false): void {
    if (this.#imported.size === 0) this.#machine.onFirstImport?.()
    this.#imported.set(url, isByJob && this.#imported.get(url) !== false)
    if (this.#machine.onImported === undefined) this.durableServer.offer.onImported(url, isByJob)
    else this.#machine.onImported(url)
  }

  /** Executes the runs of the modules that an earlier member of this system has imported. */
  inheritImports(former: WorkPart): void {
    for (const [url, isByJob] of former.#imported) this.#imported.set(url, isByJob)
    for (const [url, isByJob] of former.#imported) this.onImported(url, isByJob)
  }

  /** @param ready - no run is started before this promise resolves. */
  open(work: Work, ready?: Promise<unknown>): object {
    const start: DurableClient['start'] = (...call) => this.#neighbours.latest().runs.start(...call)
    return workClient({ start: ready === undefined ? start : (...call) => ready.then(() => start(...call)) }, work)
  }

  /**
   * Makes this member a worker for the work. It first waits for queue limits that are still being stored, so that no
   * job is claimed without them. `serving` identifies this call of `serve`.
   */
  async serve(work: Work, options: ServeWorkOptions | undefined, serving: string): Promise<ServedWork> {
    const { durableServer, queues } = this
    const core = this.#core
    const { member } = core
    const serve = this.#machine.preloaded?.serveWork ?? (await import('./functions/server.ts')).serveWork
    const declared = queues.untilDeclared()
    if (declared !== undefined) await declared
    const { runAsJob = (_, run) => run() } = this.#machine
    const served = await serve(
      {
        member,
        system: this.#neighbours.system,
        worker: durableServer.offer,
        runAsJob,
        onHookFailed: (...failure) => this.#reports.onHookFailed(...failure),
        serving,
        abortedSteps: this.abortedSteps,
        onServing: this.#neighbours.onServing,
        release: this.versions.release,
        root: ownRootOf(core.root),
        queueIdOf: (path) => queues.servedIdOf(path),
        reviewLimits: (path, review) => queues.reviewLimits(path, review),
        awaitsReview: (path, reviewer, among) => queues.awaitsReview(path, reviewer, among),
      },
      work,
      options,
    )
    // Workers remove unused large values, because the processes that store them may be thin clients or too short-lived
    // to do so.
    core.contents.startUpkeep()
    // The engine takes seconds to first report staged writes, and a short-lived worker may have exited by then.
    if (member.engine.staging !== undefined) {
      const applying = core
        .applyStagedRows(member.engine.staging)
        .catch(reportAs(member, 'apply staged writes', anyOutage))
      await settlesWithin(member.clock, stagedAtServeMsMax, applying)
    }
    return served
  }

  addWaits(to: Waits): void {
    this.#objects?.addWaits(to)
  }

  /**
   * Stops taking jobs, and releases the claimed ones once their running steps have finished, except for the runs that
   * this process awaits. Call it when a close must first wait for something else, such as the requests of a server.
   */
  pauseClaims(): void {
    this.durableServer.table.pauseClaims(this.runs.awaitedKeys)
  }

  /**
   * Begins the member's close, and calls `drainAndClose` with the time that is left. That is at once, unless the limits of a
   * queue are still being stored.
   */
  beginClose(options: CloseOptions, drainAndClose: (options: CloseOptions) => Promise<void>): Promise<void> {
    this.durableServer.table.onClosedBy(callingRunKey())
    const isFirst = !this.#isCloseBegun
    if (isFirst) this.#lastDeclarations = this.#storeDeclarations(options)
    this.#isCloseBegun = true
    if (this.#lastDeclarations === undefined) return drainAndClose(options)
    const { time, ended } = this.#lastDeclarations
    const { clock } = this.#core.member
    const timeoutMs = checkCloseOptions(options) ?? (isFirst ? closeTimeoutMsDefault : undefined)
    const calledMs = clock.now()
    time.shorten(options)
    // The wait is part of the time to drain.
    return ended.then(() =>
      drainAndClose(timeoutMs === undefined ? {} : { timeoutMs: Math.max(0, calledMs + timeoutMs - clock.now()) }),
    )
  }

  /** This comes before the drain, since a new queue may need the directory that this member serves. */
  #storeDeclarations(options: CloseOptions): LastDeclarations | undefined {
    const { member } = this.#core
    const declared = member.endError === undefined ? this.queues.untilDeclared() : undefined
    if (declared === undefined) return undefined
    this.pauseClaims()
    const time = new ClosingTime(member.clock, options)
    const ended = time.allows(declared).then((isInTime) => {
      if (!isInTime) member.notices.tell('The limits of a queue may not be stored, since the time to close is up.')
    })
    return { time, ended }
  }
}
