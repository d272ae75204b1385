/**
 * Creates, connects and closes the services of one member.
 *
 * The services are a third of a member's modules, so `System` gets this class from its environment instead of importing it.
 * `join` loads it while the engine starts, and a thread that only imports `step` never does.
 */
import { checkOptionalNumber } from '../base/option-checks.ts'
import { reportAs } from '../base/background-errors.ts'
import { messageOf } from '../base/thrown.ts'
import type { StandardSchemaV1 } from '@standard-schema/spec'
import { CardumenError, invalidOption } from '../base/cardumen-error.ts'
import { Lazy } from '../base/lazy.ts'
import { type Signal, signalSource } from '../base/signal.ts'
import { anyOutage, engineOutage } from '../base/temporary-errors.ts'
import type { Capability } from '../kernel/capabilities/capability.ts'
import { checkCloseOptions, type CloseOptions, closeTimeoutMsDefault, ClosingTime } from '../kernel/closing-time.ts'
import { follow } from '../kernel/follow-prefix.ts'
import type { Member } from '../kernel/member.ts'
import { settlesWithin } from '../kernel/sleep.ts'
import type { Waits } from '../kernel/task-waits.ts'
import type { ContentFiles } from '../platform/content-files.ts'
import type { OpenLocalFile } from '../platform/local-file.ts'
import type { OpenBucket } from '../platform/object-store.ts'
import type { People, Processes } from '../platform/processes.ts'
import type { Project } from '../platform/project.ts'
import { carriedFeature, positionMax, sqlCallsFeature, type Staging } from '../platform/staging.ts'
import type { Workers } from '../platform/workers.ts'
import { epochKey, stagedBellKey, stagingOf } from '../core/store/staged-rows.ts'
import { tallyHeldRows } from '../core/store/held-tally.ts'
import type { StagedWrites } from '../core/store/staged-writes.ts'
import { type BundleEnvironment, Bundles } from '../compute/bundles/client.ts'
import { type Build, type ExecOptions, type RemoteProgram, RunClient } from '../compute/client.ts'
import type { runTogether } from '../compute/together/client.ts'
import type { FindInMount, WorkingFolders } from '../compute/programs/system-folder.ts'
import type { Executables } from '../compute/programs/exec.ts'
import { Faults } from '../compute/faults/client.ts'
import type { ServiceClient } from '../compute/keeper/client.ts'
import { type OfferOptions, RunServer } from '../compute/server.ts'
import { Contents, type SharedStoreCode } from '../core/contents/client.ts'
import { contentHandlers } from '../core/contents/server.ts'
import { callingRunKey } from '../work/replay/step.ts'
import { workClient } from '../work/functions/client.ts'
import type { AbortedStep, ServedWork, ServeWorkOptions, Work } from '../work/functions/interface.ts'
import type { serveWork, WorkParts } from '../work/functions/server.ts'
import type { FileStore } from '../files/storage/client.ts'
import type { Files } from '../files/storage/interface.ts'
import type { Pager, SharedMemory } from '../files/memory/client.ts'
import { copyText, holdWorkInCopy } from '../core/members/confirmed-database.ts'
import { RunMeter } from '../core/members/run-meter.ts'
import type { Measurements } from '../core/members/status/interface.ts'
import { measurerOf } from '../core/members/status/measurer.ts'
import { Presence, serveMember, type ServeMemberOptions } from '../core/members/status/server.ts'
import { waitHandlers } from '../core/members/waits/server.ts'
import { warnOfWorkPauses } from '../core/members/work-pause.ts'
import type { Directory } from '../core/naming/directory/client.ts'
import { ownRootOf } from '../core/naming/directory/root.ts'
import { DurableClient } from '../work/runs/client.ts'
import { KnownWorkers } from '../work/runs/code/live-workers.ts'
import { DurableServer } from '../work/runs/claim/server.ts'
import { readQueue } from '../work/queues/inspect.ts'
import { FailureReports, type LogFailure } from '../work/runs/end/failure-reports.ts'
import { StuckWarnings } from '../work/runs/read/stuck-warnings.ts'
import { Versions } from '../work/runs/code/module-versions.ts'
import { KeptServices } from '../compute/keeper/kept-services.ts'
import type { CallRelay } from '../compute/user-processes/server.ts'
import type { Groups } from '../coordination/groups/client.ts'
import type { Group } from '../coordination/groups/interface.ts'
import { EventClient, SemaphoreClient } from '../coordination/signalling/client.ts'
import { Counters } from '../coordination/signalling/stored-counters.ts'
import type { TupleSpaces } from '../coordination/tuples/client.ts'
import type { TupleSpace } from '../coordination/tuples/interface.ts'
import { Leaders } from '../coordination/leaders/client.ts'
import { LockClient, type Locking, WaitQueues } from '../coordination/locks/client.ts'
import { Objects } from '../work/objects/client.ts'
import { DirectoryHost } from '../core/naming/directory/host.ts'
import type { CapabilitySet } from '../core/naming/environment.ts'
import { filesFeature, mayBeFile } from '../core/naming/file-objects.ts'
import { checkTarget, Resources, type ResourceTarget } from '../core/naming/resources/client.ts'
import type { Removers } from '../core/naming/resources/interface.ts'
import { Queues } from '../work/queues/client.ts'
import { QueueServer } from '../work/queues/server.ts'
import type { Threads } from '../work/model/module-code.ts'
import type { CronClass } from '../work/schedules/calendar.ts'
import { ScheduleClient } from '../work/schedules/client.ts'
import { ScheduleServer } from '../work/schedules/server.ts'
import { removeTopic, Topics } from '../coordination/topics/client.ts'
import { checkReleases, warnOfMismatches } from './other-releases.ts'
import type { System } from '../core/system-type.ts'
import { WorkOff } from './work-off.ts'
import { lent } from './lent-system.ts'

/** How a system gets its next member when one has lost its lease. */
export interface Rejoining {
  /** The option `rejoin`. Undefined: it joins again unless the program uses `system.ended`. */
  readonly choice: boolean | undefined
  /** Makes one attempt to join the same system under the same name, on an engine of its own. */
  join(signal: Signal): Promise<Member>
  /** Logs the progress of a rejoin: the lost lease, any obstacle, and the success. */
  tell(text: string): void
  /**
   * Called when the last member has ended although the program did not close it.
   * @param isWatched - the program uses `system.ended`, and so chooses its own exit code.
   */
  onLost(text: string, isWatched: boolean): void
}

/** What the member's machine provides in addition to the platform interfaces of the kernel. */
export interface SystemEnvironment extends BundleEnvironment {
  readonly stateFolder: string
  readonly Wiring: typeof Wiring
  /** Left out on a host, where the class is imported at the first use of a file. */
  readonly FileStore?: typeof FileStore
  readonly Executables?: typeof Executables
  /** Left out on a host, where the code is imported at the first use of a shared store. */
  readonly sharedStoreCode?: SharedStoreCode
  /** Left out on a host, where the class is imported at the first use of a segment or region. */
  readonly SharedMemory?: typeof SharedMemory
  /** Set on a job's thread, whose member shares the pager of the member that runs the job. */
  readonly pagerOfProcess?: (() => Promise<Pager>) | undefined
  /** Left out on a host, where the class is imported at the first use of a kept service. */
  readonly ServiceClient?: typeof ServiceClient
  /** Left out on a host, where the function is imported when the first work is served. */
  readonly serveWork?: typeof serveWork
  /** Makes `jobSignal` work for the functions of a work. Left out in a simulation. */
  readonly runAsJob?: WorkParts['runAsJob']
  /** Left out in a simulation. */
  readonly openLocalFile?: OpenLocalFile
  /** Left out in a simulation, as are `people` and `openWorkingFolders`. */
  readonly findInMount?: FindInMount
  readonly people?: People
  readonly openWorkingFolders?: (member: Member, filesAt: (root: Capability) => Files) => Promise<WorkingFolders>
  readonly workers: Workers
  readonly processes: Processes
  /** The default of the `threads` option of `offerRun`. */
  readonly threadsDefault: number
  /** Free memory of the machine. Called at most once a second. */
  freeMegabytes(): number
  processStatus: ServeMemberOptions['processStatus']
  /** Sends SIGKILL. A simulated machine has no such call. */
  readonly killProcess?: (pid: number) => void
  /** The capabilities that this process was given. Left out: the root directory, with all rights. */
  readonly capabilities?: CapabilitySet | undefined
  /** Resolves to other capabilities, if those depend on what the system has stored. */
  readonly chooseCapabilities?: (member: Member) => Promise<CapabilitySet | undefined>
  /** Set for a daemon and its threads, which take the new root when theirs is revoked. */
  readonly followsRoot?: boolean
  /** The fault handler that this process was given, as text. */
  readonly faultsTo?: string | undefined
  readonly contentFiles: ContentFiles
  /** The folder of the host's cache of files. Left out for a process that must not use it. */
  readonly cacheFiles?: ContentFiles | undefined
  /** Left out in a simulation. */
  readonly openBucket?: OpenBucket
  /** Left out in a simulation, where modules are not files. */
  readonly project?: Project
  /** The release of the program's own code, if the program has stated one. */
  readonly release?: string | undefined
  /** Set for a command, which must be able to show and stop members of any release, and for the member of a job's thread. */
  readonly joinsAnyRelease?: boolean
  /** Set for a member that may take work or start daemons. It warns of a pause, and of a database that may be a copy. */
  readonly takesWork?: boolean
  /** The option `breakDeadlocks`. */
  readonly breaksDeadlocks?: boolean | undefined
  /** Set in a process that runs sent code with few rights. */
  readonly isConfined?: boolean
  /** The member belongs to a thread that executes the bundle of a pinned run. */
  readonly isPinnedCode?: boolean
  /** Left out on a host, where the class is imported for the first schedule. */
  readonly Cron?: CronClass
  /** Left out on a host, where the class is imported at the first use of a tuple space. */
  readonly TupleSpaces?: typeof TupleSpaces
  /** Left out on a host, where the class is imported for the first user process. */
  readonly CallRelay?: typeof CallRelay
  /** Left out on a host, where the function is imported at its first call. */
  readonly runTogether?: typeof runTogether
  /** Set in a process that a daemon has started as a copy of a kept service. */
  readonly copy?: string | undefined
  /** Left out on a host, where the class is imported at the first use of a group. */
  readonly Groups?: typeof Groups
  /**
   * Set on a job's thread. The thread's owner executes the runs of the modules that the job imports; otherwise threads
   * would nest without end.
   */
  readonly onImported?: ((url: string) => void) | undefined
  /** Called when the program has begun to serve a work. */
  readonly onServed?: ((work: Work) => void) | undefined
  /** Called when the program first imports a module. */
  readonly onFirstImport?: (() => void) | undefined
  /** Left out where the member's creator handles its end: in a command, a job's thread or a simulated supervisor. */
  readonly rejoining?: Rejoining | undefined
  /** Gets the lines about runs that have failed or stopped. Left out in a simulation, and for a command. */
  readonly logFailure?: LogFailure | undefined
  /** Whether the process's output goes to a file in the state folder. */
  readonly hasLogFile?: boolean | undefined
  /** The paths of the states that restores have kept in the state folder. */
  readonly replacedStates?: (() => readonly string[]) | undefined
  /** Shows people an error that no caller could catch. */
  warn(text: string): void
}

/** Sampling starts late, so that a short program never loads the sampler. */
const samplingDelayMs = 3_000
const fileUpkeepDelayMs = 30_000
const tidyEngineEveryMs = 120_000
/** `serve` waits this long for staged writes. The rest of a large backlog is applied afterwards. */
const stagedAtServeMsMax = 2_000

/** The wait of a close for the limits of queues that are still being stored. */
interface LastDeclarations {
  readonly time: ClosingTime
  readonly ended: Promise<void>
}

export class Wiring {
  readonly member: Member
  /** The system as this member's steps and handlers get it. */
  readonly lent: System
  readonly presence: Presence
  readonly runMeter = new RunMeter()
  /** The steps of served works that go on after their abort. Those of modules end with their threads. */
  readonly abortedSteps = new Set<AbortedStep>()
  readonly measure: () => Measurements
  readonly directories: DirectoryHost
  readonly faults: Faults
  /** Runs jobs and programs; `runs` starts durable runs. */
  readonly jobs: RunClient
  readonly contents: Contents
  readonly bundles: Bundles
  readonly resources: Resources
  readonly runs: DurableClient
  readonly durableServer: DurableServer
  readonly queueServer: QueueServer
  readonly scheduleServer: ScheduleServer
  readonly workers: KnownWorkers
  readonly versions: Versions
  readonly queues: Queues
  readonly schedules: ScheduleClient
  readonly kept: KeptServices
  readonly memory: Lazy<SharedMemory> = new Lazy(async () => {
    const { member, lent: system, contents, resources } = this
    const { pagerOfProcess } = this.#machine
    const Loaded = this.#machine.SharedMemory ?? (await import('../files/memory/client.ts')).SharedMemory
    return new Loaded({ member, system, contents, resources, pager: await pagerOfProcess?.() })
  })
  /** Maps the URL of each imported module to whether only jobs have imported it. */
  readonly #imported = new Map<string, boolean>()
  readonly #machine: SystemEnvironment
  /** Clients that outlive this member reach the current member's services through the system. */
  readonly #system: System
  #root: Capability | undefined
  readonly #servers: readonly { close(): Promise<void> }[]
  readonly #reports: FailureReports
  readonly #offers: RunServer[] = []
  /** The threads for this member's own jobs and runs. */
  readonly ownRun = new Lazy(() => this.startRun({ isPublic: false }))
  readonly #fileStore = new Lazy(async () => {
    const { member, contents, resources, directories } = this
    const { openLocalFile } = this.#machine
    const Store = this.#machine.FileStore ?? (await import('../files/storage/client.ts')).FileStore
    return new Store({ member, contents, resources, queues: () => this.waiting, directories, openLocalFile })
  })
  #counters: Counters | undefined
  readonly #tupleSpaces = new Lazy(async () => {
    const Loaded = this.#machine.TupleSpaces ?? (await import('../coordination/tuples/client.ts')).TupleSpaces
    return new Loaded(this.member, this.resources)
  })
  readonly #groups = new Lazy(async () => {
    const Loaded = this.#machine.Groups ?? (await import('../coordination/groups/client.ts')).Groups
    return new Loaded(this.member, this.resources)
  })
  readonly #stagedWrites = new Lazy(async () => {
    const staging = stagingOf(this.member.engine)
    return await (await import('./staged-writes-wiring.ts')).openStagedWrites(this, staging)
  })
  #directory: Directory | undefined
  #waitQueues: WaitQueues | undefined
  #objects: Objects | undefined
  #leaders: Leaders | undefined
  #topics: Topics | undefined
  #isLeaving = false
  #lastDeclarations: LastDeclarations | undefined
  #closed: Promise<void> | undefined

  constructor(member: Member, machine: SystemEnvironment, root: Capability | undefined, system: System) {
    this.lent = lent(() => system)
    this.member = member
    this.#machine = machine
    this.#system = system
    this.#root = root
    this.presence = new Presence(member)
    this.measure = measurerOf(member, this.runMeter, () => machine.processStatus())
    this.contents = new Contents(member, machine)
    this.bundles = new Bundles(member, this.contents, machine)
    this.versions = new Versions(member, machine.project, machine.release, machine.isPinnedCode)
    this.workers = new KnownWorkers(member, this.versions.order)
    const { versions, workers } = this
    // A simulation has no project, and counts a warning as a failure.
    const warn = machine.project && ((text: string) => machine.warn(text))
    const warnings = warn && new StuckWarnings(member, workers, warn, (id) => readQueue(member.engine, id))
    this.#reports = new FailureReports({
      background: member.background,
      clock: member.clock,
      engine: member.engine,
      contents: this.contents,
      workers,
      log: machine.logFailure,
      hasLogFile: machine.hasLogFile,
      workOf: (module, queue) => this.durableServer.offer.workOf(module, queue),
    })
    const durable = { contents: this.contents, versions, workers, warnings, reports: this.#reports }
    this.runs = new DurableClient({
      member,
      ...durable,
      beforeStart: (module, url) => this.durableServer.offer.beforeStart(module, url),
      root: ownRootOf(root),
      queueIdOf: (queue, options) => this.queues.idOf(queue, options),
      knownQueueIdOf: (path) => Promise.resolve(this.queues.cachedIdOf(path)),
      existingQueueIdOf: (path) => this.queues.existingIdOf(path),
      staged: () => this.staged(),
      collectValues: (signal) => this.contents.collectEverywhere(signal),
      replacedStates: machine.replacedStates,
      latest: () => system.internals.runs,
      gate: () => system.memberships.gate,
    })
    const ownThreads = async (): Promise<Threads> => (await this.ownRun.get()).threads
    this.durableServer = new DurableServer(member, {
      ...durable,
      bundles: this.bundles,
      starts: this.runs.starts,
      meter: this.runMeter,
      ownThreads,
      isConfined: machine.isConfined === true,
    })
    const removers: Removers = {
      object: (id, removeResource) => this.objects.destroy(id, removeResource),
      queue: (id) => this.schedules.checkUnused(id).then(() => this.queues.remove(id)),
      space: async (id, removeResource) => (await this.#tupleSpaces.get()).remove(id, removeResource),
      'signalling semaphore': (id, removeResource) => this.counters.remove(id, removeResource),
      event: (id, removeResource) => this.counters.remove(id, removeResource),
      topic: (id, removeResource) => removeTopic(member.engine, id, removeResource),
      group: async (id) => (await this.#groups.get()).remove(id),
      schedule: (id) => this.schedules.onDestroyed(id),
      segment: async (id) => (await this.memory.get()).remove(id),
      service: async (id) => (await this.kept.client()).onDestroyed(id),
    }
    this.resources = new Resources(member, () => this.directory, removers, {
      segment: async (id) => (await this.memory.get()).describe(id),
      space: async (id) => (await this.#tupleSpaces.get()).info(id),
    })
    this.kept = new KeptServices(
      { member, resources: this.resources, bundles: () => this.bundles },
      machine.copy,
      machine.ServiceClient,
    )
    const timed = { member, resources: this.resources, workers, versions, durable: this.runs, Cron: machine.Cron, warn }
    this.schedules = new ScheduleClient(timed)
    this.scheduleServer = new ScheduleServer(timed)
    this.queues = new Queues({
      member,
      contents: this.contents,
      resources: this.resources,
      runs: this.runs,
      latest: () => system.internals.queues,
    })
    this.queueServer = new QueueServer(this.durableServer, this.queues)
    this.#servers = [this.queueServer, this.scheduleServer, this.durableServer, this.#reports, workers]
    this.directories = new DirectoryHost(member, (capability) => this.ensureServed(capability))
    this.directories.connection.vacated.add((name) => this.resources.onVacated(name))
    const directoryOf = (capability: Capability): Directory => this.directories.directory(capability)
    this.faults = new Faults({ member, inherited: machine.faultsTo, root: () => this.#root, directoryOf })
    this.jobs = new RunClient(member, {
      project: machine.project,
      bundles: this.bundles,
      findInMount: machine.findInMount,
      people: machine.people,
      root: () => this.#root,
      startLocal: () => this.ownRun.get(),
      startRun: (...call) => this.runs.start(...call),
    })
  }

  /** @throws CardumenError `release-mismatch` beside a live member that cannot work with this one. */
  checkReleases(signal?: Signal): Promise<void> {
    return checkReleases(this.member, signal)
  }

  /** Serves the operations that every member has, such as its status. */
  async serveMember(onStop: ServeMemberOptions['onStop']): Promise<void> {
    if (this.#machine.joinsAnyRelease !== true) warnOfMismatches(this.member)
    if (this.#machine.takesWork === true) warnOfWorkPauses(this.member)
    // The owner of a job's thread has reviewed the database.
    if (this.member.engine.objectStore !== undefined && this.#machine.onImported === undefined)
      await this.#reviewDatabase()
    this.#tidyEngine()
    if (this.member.reach.isCaller || this.#machine.copy !== undefined)
      this.member.onceInUse(filesFeature, () => this.#offerFileUpkeepLater())
    if (this.member.engine.staging !== undefined) await this.#followStaging()
    else
      this.member.onceInUse(
        carriedFeature,
        () => void import('./staged-writes-wiring.ts').then(({ absorbCarried }) => absorbCarried(this)),
      )
    await serveMember(this.member, {
      contents: contentHandlers(this.contents),
      waits: waitHandlers(this.member, () => this.#waits()),
      presence: this.presence,
      release: this.versions.release,
      runMeter: this.runMeter,
      measure: this.measure,
      ensureServed: (capability) => this.directories.connection.ensure(capability),
      processStatus: () => this.#machine.processStatus(),
      killProcess: this.#machine.killProcess,
      onStop,
    })
    if (this.#machine.breaksDeadlocks !== true) return
    const { watchForDeadlocks } = await import('../core/members/waits/watchdog.ts')
    void watchForDeadlocks(
      this.member,
      () => this.#waits(),
      (text) => this.#machine.warn(text),
    )
  }

  async #reviewDatabase(): Promise<void> {
    const { member } = this
    const standing = await holdWorkInCopy(member)
    if (standing?.original === undefined || this.#machine.takesWork !== true) return
    const advice = standing.isCopy
      ? 'See "cardumen database".'
      : 'Stop the work with "cardumen work pause", or settle it with "cardumen database --confirm".'
    member.notices.tell(`${copyText(standing)} ${advice}`)
  }

  #waits(): Waits {
    const all = this.member.waits()
    for (const source of [this.#waitQueues, this.#objects, this.jobs.joins]) source?.addWaits(all)
    return all
  }

  /** @throws CardumenError `transaction-refused` if the engine has no staging. */
  staged(): Promise<StagedWrites> {
    return this.#stagedWrites.get()
  }

  /** Applies the committed staged writes now, and resolves to whether none is left. Without any, it costs one read. */
  async #applyStagedRows(staging: Staging): Promise<boolean> {
    const { count, last } = await staging.extent(positionMax)
    if (count === 0 || (await (await this.staged()).catchUpEverything())) return true
    await tallyHeldRows(this.member, staging, last)
    return false
  }

  /** For a member that is about to leave, so it also finishes the sweep. Resolves to whether no staged write is left. */
  async applyStaged(): Promise<boolean> {
    const { staging } = this.member.engine
    if (staging === undefined) return !this.member.isMarked(carriedFeature)
    const isApplied = await this.#applyStagedRows(staging)
    // A restored system may have applied records although its table is unused.
    const mayHaveRecords = (await staging.checkUse()) || (await this.member.engine.get(epochKey)) !== undefined
    if (mayHaveRecords) await (await this.staged()).sweep()
    return isApplied
  }

  /** Resolves when all periodic upkeep has had a pass in this member's life. Never rejects. */
  async catchUpUpkeep(): Promise<void> {
    this.contents.startUpkeep()
    await this.member.periodic.catchUp()
    await this.member.audit.settled()
  }

  #tidyEngine(): void {
    const { engine, periodic } = this.member
    const pass = engine.tidy?.bind(engine)
    if (pass !== undefined) void periodic.repeat({ firstAfterMs: tidyEngineEveryMs, everyMs: tidyEngineEveryMs, pass })
  }

  workOff(forMs: number, close: (options: CloseOptions) => Promise<void>): WorkOff {
    return new WorkOff(this, forMs, close)
  }

  /**
   * Every member applies staged writes, since the process that staged them may be gone. The watch ends when the engine
   * closes.
   */
  async #followStaging(): Promise<void> {
    const { member } = this
    const onRows = (isRung: boolean): void => {
      if (!member.isClosing)
        void this.staged().then(
          (staged) => staged.onRows(isRung),
          reportAs(member, 'start applying staged writes', engineOutage),
        )
    }
    const staging = stagingOf(member.engine)
    const workerCount = (): number => (this.workers.known(member.address) === undefined ? 0 : this.workers.all().length)
    staging.onRows(() => onRows(false))
    member.onceInUse(
      sqlCallsFeature,
      () =>
        void import('./staged-writes-wiring.ts').then(({ pollForSqlCalls }) =>
          pollForSqlCalls(this, staging, workerCount),
        ),
    )
    await follow(member, stagedBellKey, { onListing: () => undefined, onChange: () => onRows(true) })
  }

  /** The root must be the same directory as before. */
  continueWithRoot(root: Capability | undefined): void {
    this.#root = root
    if (root !== undefined) this.#directory?.continueWith(root)
  }

  /** @throws CardumenError `root-absent`. */
  get directory(): Directory {
    if (this.#root === undefined)
      throw new CardumenError('root-absent', 'This process was given no root directory.', {
        hint: 'Pass one where the process is started: run(module, { capabilities: { root } }).',
      })
    return (this.#directory ??= this.directories.directory(this.#root))
  }

  get objects(): Objects {
    const { contents, resources, runs } = this
    return (this.#objects ??= new Objects({
      member: this.member,
      system: this.lent,
      contents,
      resources,
      starts: runs.starts,
    }))
  }

  get topics(): Topics {
    return (this.#topics ??= new Topics(this.member, this.resources, () => this.staged()))
  }

  get leaders(): Leaders {
    this.#leaders ??= new Leaders(this.member, this.resources, this.waiting)
    if (this.#isLeaving) void this.#leaders.close({})
    return this.#leaders
  }

  get waiting(): WaitQueues {
    return (this.#waitQueues ??= new WaitQueues(this.member))
  }

  onImported(url: string, isByJob = false): void {
    if (this.#imported.size === 0) this.#machine.onFirstImport?.()
    this.#imported.set(url, isByJob && this.#imported.get(url) !== false)
    if (this.#machine.onImported === undefined) this.durableServer.offer.onImported(url, isByJob)
    else this.#machine.onImported(url)
  }

  /** Executes the runs of the modules that an earlier member of this system has imported. */
  inheritImports(former: Wiring): void {
    for (const [url, isByJob] of former.#imported) this.#imported.set(url, isByJob)
    for (const [url, isByJob] of former.#imported) this.onImported(url, isByJob)
  }

  /** @param ready - no run is started before this promise resolves. */
  openWork(work: Work, ready?: Promise<unknown>): object {
    const start: Wiring['runs']['start'] = (...call) => this.#system.internals.runs.start(...call)
    return workClient({ start: ready === undefined ? start : (...call) => ready.then(() => start(...call)) }, work)
  }

  async serveWork(work: Work, options: ServeWorkOptions | undefined, serving: string): Promise<ServedWork> {
    const { member, durableServer, queues } = this
    const serve = this.#machine.serveWork ?? (await import('../work/functions/server.ts')).serveWork
    const declared = queues.untilDeclared()
    if (declared !== undefined) await declared
    const { runAsJob = (_, run) => run() } = this.#machine
    const served = await serve(
      {
        member,
        system: this.lent,
        worker: durableServer.offer,
        runAsJob,
        onHookFailed: (...failure) => this.#reports.onHookFailed(...failure),
        serving,
        abortedSteps: this.abortedSteps,
        onServing: (closed) => this.#offerSampling(closed),
        release: this.versions.release,
        root: ownRootOf(this.#root),
        queueIdOf: (path) => queues.servedIdOf(path),
        reviewLimits: (path, review) => queues.reviewLimits(path, review),
        awaitsReview: (path, reviewer, among) => queues.awaitsReview(path, reviewer, among),
      },
      work,
      options,
    )
    // Those who store large values may be thin clients, or live too briefly to collect any.
    this.contents.startUpkeep()
    // The engine first reports staged rows after seconds, which a worker may not live to see.
    if (member.engine.staging !== undefined) {
      const applying = this.#applyStagedRows(member.engine.staging).catch(
        reportAs(member, 'apply staged writes', anyOutage),
      )
      await settlesWithin(member.clock, stagedAtServeMsMax, applying)
    }
    return served
  }

  /** Workers sample the metrics if no daemon does. A simulation, which has no project, samples only on request. */
  #offerSampling(closed: Signal): void {
    if (this.#machine.project === undefined) return
    const offer = (): void => {
      if (closed.aborted || this.#isLeaving) return
      import('./sampling.ts')
        .then(({ offerSampling }) => offerSampling(this.member, closed, { isSparing: true }))
        .catch((error: unknown) => this.#machine.warn(`This member has stopped sampling: ${messageOf(error)}`))
    }
    this.member.clock.after(samplingDelayMs, offer, { background: true })
  }

  /** Callers leave the upkeep of their files to the members that serve, which may use no file themselves. */
  #offerFileUpkeepLater(): void {
    const { member } = this
    const offered = signalSource()
    const pass = async (): Promise<void> => {
      if (this.#isLeaving || member.reach.isCaller) return
      offered.abort()
      await this.fileStore().catch(reportAs(member, 'offer the upkeep of files', engineOutage))
    }
    const { signal } = offered
    void member.periodic.repeat({ firstAfterMs: fileUpkeepDelayMs, everyMs: fileUpkeepDelayMs, signal, pass })
  }

  async executables(): Promise<Executables> {
    const Loaded = this.#machine.Executables ?? (await import('../compute/programs/exec.ts')).Executables
    return new Loaded({ client: this.jobs, member: this.member, project: this.#machine.project })
  }

  fileStore(): Promise<FileStore> {
    return this.#fileStore.get()
  }

  /** Makes sure that some member serves the resource or file. False if the capability is for neither. */
  ensureServed(capability: Capability): Promise<boolean> {
    if (!mayBeFile(capability)) return this.resources.ensureServed(capability)
    return this.fileStore().then((store) => store.ensureServed(capability))
  }

  lock(target: ResourceTarget, kind: 'lock' | 'semaphore', units: number): LockClient {
    const locking = (): Locking => {
      const { member, resources, waiting } = this.#system.internals
      return { clock: member.clock, resources, queues: waiting }
    }
    return new LockClient(locking, target, kind, units)
  }

  get counters(): Counters {
    return (this.#counters ??= new Counters(this.member, this.resources))
  }

  signallingSemaphore(target: ResourceTarget, initial: number): SemaphoreClient {
    return new SemaphoreClient(() => this.#system.internals.counters, target, initial)
  }

  event(target: ResourceTarget): EventClient {
    return new EventClient(() => this.#system.internals.counters, target)
  }

  tuples(target: ResourceTarget, schema: StandardSchemaV1): TupleSpace {
    checkTarget(target, 'space')
    if (!('~standard' in Object(schema)))
      throw invalidOption('The schema of a tuple space', schema, 'a Standard Schema, such as one of zod')
    const space = async (): Promise<TupleSpace> => (await this.#tupleSpaces.get()).open(target, schema)
    return {
      out: async (tuple, options) => (await space()).out(tuple, options),
      in: async (pattern, options) => (await space()).in(pattern, options),
      rd: async (pattern, options) => (await space()).rd(pattern, options),
      tryIn: async (pattern, options) => (await space()).tryIn(pattern, options),
      tryRd: async (pattern, options) => (await space()).tryRd(pattern, options),
      describe: async (options) => (await space()).describe(options),
      async *failed(options) {
        yield* (await space()).failed(options)
      },
      retry: async (id, options) => (await space()).retry(id, options),
      cancel: async (id, options) => (await space()).cancel(id, options),
    }
  }

  group(target: ResourceTarget): Group {
    checkTarget(target, 'group')
    return {
      join: async (options) => {
        this.member.reach.beginServing()
        return await (await this.#groups.get()).join(target, options)
      },
      members: async (options) => (await this.#groups.get()).members(target, options),
      send: async (message, options) => (await this.#groups.get()).send(target, message, options),
      sendToOne: async (message, options) => (await this.#groups.get()).sendToOne(target, message, options),
    }
  }

  /** Starts a server of jobs and programs: for all members if it is public, otherwise for this one. */
  async startRun(options: OfferOptions & { readonly isPublic: boolean }): Promise<RunServer> {
    checkOptionalNumber('threads', options.threads, { kind: 'count', least: 1 })
    checkOptionalNumber('memoryMegabytesMax', options.memoryMegabytesMax, {
      kind: 'number',
      excludesLeast: true,
      allowsInfinity: true,
    })
    const threadsMax = options.threads ?? this.#machine.threadsDefault
    const { openWorkingFolders } = this.#machine
    const server = await RunServer.start(this.member, {
      workers: this.#machine.workers,
      processes: this.faults.reporting(this.#machine.processes),
      project: this.#machine.project,
      openBundle: (bundle) => this.bundles.open(bundle, options.acceptCode),
      openRelay: async () => {
        const Loaded = this.#machine.CallRelay ?? (await import('../compute/user-processes/server.ts')).CallRelay
        return new Loaded((service, capability) => this.lent.open(service, capability))
      },
      acceptsCode: options.acceptCode,
      acceptsStored: (host) => this.bundles.accepts(host, options.acceptCode),
      openFolders: openWorkingFolders && (() => openWorkingFolders(this.member, (root) => this.#system.files.at(root))),
      people: this.#machine.people,
      threadsMax,
      freeMegabytes: () => this.#machine.freeMegabytes(),
      memoryMegabytesMax: options.memoryMegabytesMax,
      isPublic: options.isPublic,
    })
    this.#offers.push(server)
    if (options.isPublic) this.durableServer.offer.onOffered(server.threads)
    this.contents.startUpkeep()
    this.bundles.startUpkeep()
    return server
  }

  /** Starts `/bin/sh` for a recipe of `cardumen-sh`. It belongs to no project. */
  async startRecipe(build: Build, options: ExecOptions): Promise<RemoteProgram> {
    const { Executables: Loaded } = await import('../compute/programs/exec.ts')
    const caller = { client: this.jobs, member: this.member, build }
    return await new Loaded(caller).start('/bin/sh', { ...options, capabilities: this.#system.environment })
  }

  /** Prepares for a close that must wait for something else, such as the requests of a server. */
  pauseClaims(): void {
    this.durableServer.table.pauseClaims(this.runs.awaitedKeys)
  }

  /** Drains the member, then closes everything. A later call can shorten the time to drain. */
  close(options: CloseOptions): Promise<void> {
    this.durableServer.table.onClosedBy(callingRunKey())
    const isFirst = this.#closed === undefined && this.#lastDeclarations === undefined
    if (isFirst) this.#lastDeclarations = this.#storeDeclarations(options)
    if (this.#lastDeclarations === undefined) return this.#drainAndClose(options)
    const { time, ended } = this.#lastDeclarations
    const { clock } = this.member
    const timeoutMs = checkCloseOptions(options) ?? (isFirst ? closeTimeoutMsDefault : undefined)
    const calledMs = clock.now()
    time.shorten(options)
    // The wait is part of the time to drain.
    return ended.then(() =>
      this.#drainAndClose(
        timeoutMs === undefined ? {} : { timeoutMs: Math.max(0, calledMs + timeoutMs - clock.now()) },
      ),
    )
  }

  /** This comes before the drain, since a new queue may need the directory that this member serves. */
  #storeDeclarations(options: CloseOptions): LastDeclarations | undefined {
    const { member } = this
    const declared = member.endError === undefined ? this.queues.untilDeclared() : undefined
    if (declared === undefined) return undefined
    this.pauseClaims()
    const time = new ClosingTime(member.clock, options)
    const ended = time.allows(declared).then((isInTime) => {
      if (!isInTime) member.notices.tell('The limits of a queue may not be stored, since the time to close is up.')
    })
    return { time, ended }
  }

  #drainAndClose(options: CloseOptions): Promise<void> {
    const drained = this.member.drain(options)
    const withdrawn = this.#withdraw(options)
    return (this.#closed ??= this.#close(withdrawn?.then(() => drained) ?? drained))
  }

  /** Closes every part even if others fail, and throws the first error at the end. */
  async #close(drained: Promise<void>): Promise<void> {
    await drained
    const parts = [
      ...(this.#fileStore.started === undefined ? [] : [{ close: async () => await (await this.fileStore()).close() }]),
      ...(this.#topics === undefined ? [] : [this.#topics]),
      ...this.#servers,
      this.jobs,
      ...this.#offers,
      { close: async () => await this.#machine.workers.haveLeft?.() },
      { close: () => this.durableServer.table.handBack() },
      ...(this.#counters === undefined ? [] : [this.#counters]),
      this.faults,
      this.directories,
      this.presence,
      this.member,
      this.member.engine,
    ]
    const errors: unknown[] = []
    for (const part of parts) await part.close().catch((error: unknown) => errors.push(error))
    if (this.member.tracer !== undefined) await this.member.tracer.flush()
    if (errors.length > 0) throw errors[0]
  }

  /** Resolves when the member leads nothing any more, is in no group, and has flushed its segments. */
  #withdraw(options: CloseOptions): Promise<unknown> | undefined {
    this.#isLeaving = true
    this.#counters?.limitClosing(options)
    this.#topics?.limitClosing(options)
    const resigned = this.#leaders?.close(options)
    const left = this.#groups.started?.then((groups) => groups.close(options))
    const flushed = this.memory.started?.then(
      (memory) => memory.handOver(),
      () => undefined,
    )
    return left || flushed ? Promise.all([resigned, left, flushed]) : resigned
  }
}
