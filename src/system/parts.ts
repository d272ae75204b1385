/**
 * Creates all services of one member (a process that has joined a system), connects them, and closes them in order. The
 * public `System` object forwards its methods to them.
 *
 * The services come in *parts*, one for each product: `work` (jobs and other durable runs), `coordination` (locks,
 * topics and the like), `files` and `compute` (remote functions and programs). The base class has what they all need.
 *
 * The services are a third of the modules that a member loads, so `System` is given this class instead of importing it.
 * `join` loads it while the database opens, and a thread that only imports `step` never does.
 */
import { reportAs } from '../base/background-errors.ts'
import { Lazy } from '../base/lazy.ts'
import type { Signal } from '../base/signal.ts'
import { engineOutage } from '../base/temporary-errors.ts'
import { messageOf } from '../base/thrown.ts'
import { ComputePart } from '../compute/part.ts'
import { CoordinationPart } from '../coordination/part.ts'
import { warnOfWorkPauses } from '../core/members/work-pause.ts'
import { filesFeature, mayBeFile } from '../core/naming/file-objects.ts'
import type { ResourceKinds } from '../core/naming/resources/interface.ts'
import { type Closable, CorePart, type Part } from '../core/part.ts'
import { stagedBellKey, stagingOf } from '../core/store/staged-rows.ts'
import type { StagedWrites } from '../core/store/staged-writes.ts'
import type { System } from '../core/system-type.ts'
import { FilesPart } from '../files/part.ts'
import type { Capability } from '../kernel/capabilities/capability.ts'
import type { CloseOptions } from '../kernel/closing-time.ts'
import { follow } from '../kernel/follow-prefix.ts'
import type { Member } from '../kernel/member.ts'
import type { Waits } from '../kernel/task-waits.ts'
import { carriedFeature, sqlCallsFeature } from '../platform/staging.ts'
import { WorkPart } from '../work/part.ts'
import { lent } from './lent-system.ts'
import { checkReleases, warnOfMismatches } from './other-releases.ts'
import type { SystemEnvironment } from './system-environment.ts'
import { WorkOff } from './work-off.ts'

/** The periodic sampling of metrics starts this late, so that a short program never loads its code. */
const samplingDelayMs = 3_000

export class Parts extends CorePart {
  /** The system as this member's steps and handlers get it. */
  readonly lent: System
  readonly coordination: CoordinationPart
  readonly work: WorkPart
  readonly files: FilesPart
  readonly compute: ComputePart
  readonly #all: readonly Part[]
  readonly #machine: SystemEnvironment
  readonly #stagedWrites = new Lazy(async () => {
    const staging = stagingOf(this.member.engine)
    return await (await import('./staged-writes-wiring.ts')).openStagedWrites(this, staging)
  })
  #isLeaving = false
  #closed: Promise<void> | undefined

  constructor(member: Member, machine: SystemEnvironment, root: Capability | undefined, owner: System) {
    super(member, machine, root)
    const system = lent(() => owner)
    this.lent = system
    this.#machine = machine
    this.coordination = new CoordinationPart(this, machine.preloaded, () => owner.internals.coordination)
    this.work = new WorkPart(this, machine, {
      system,
      latest: () => owner.internals.work,
      gate: () => owner.memberships.gate,
      bundles: () => this.compute.bundles,
      ownThreads: async () => (await this.compute.ownRun.get()).threads,
      onServing: (closed) => this.#offerSampling(closed),
    })
    this.files = new FilesPart(this, machine, { system, queues: () => this.coordination.waiting })
    this.compute = new ComputePart(this, machine, { system, work: this.work })
    this.#all = [this.coordination, this.work, this.files, this.compute]
  }

  /** @throws CardumenError `release-mismatch` beside a live member that cannot work with this one. */
  checkReleases(signal?: Signal): Promise<void> {
    return checkReleases(this.member, signal)
  }

  /** Starts what every member does in the background, and then serves its status. */
  async serveMember(onStop: (options: CloseOptions) => void): Promise<void> {
    if (this.#machine.joinsAnyRelease !== true) warnOfMismatches(this.member)
    if (this.#machine.takesWork === true) warnOfWorkPauses(this.member)
    // Skip the check of the database on a job's thread, since the process that owns the thread has already made it.
    if (this.member.engine.objectStore !== undefined && this.#machine.onImported === undefined)
      await this.reviewDatabase()
    this.startTidyingEngine()
    if (this.member.reach.isCaller || this.#machine.copy !== undefined)
      this.member.onceInUse(filesFeature, () => this.files.offerUpkeepLater())
    if (this.member.engine.staging !== undefined) await this.#followStaging()
    else
      this.member.onceInUse(
        carriedFeature,
        () => void import('./staged-writes-wiring.ts').then(({ absorbCarried }) => absorbCarried(this)),
      )
    await this.serveStatus({ onStop, release: this.work.versions.release })
  }

  ensureServed(capability: Capability): Promise<boolean> {
    if (!mayBeFile(capability)) return this.resources.ensureServed(capability)
    return this.files.store().then((store) => store.ensureServed(capability))
  }

  staged(): Promise<StagedWrites> {
    return this.#stagedWrites.get()
  }

  workOff(forMs: number, close: (options: CloseOptions) => Promise<void>): WorkOff {
    const { durableServer, queues, queueServer, scheduleServer, abortedSteps } = this.work
    const upkeep = { applyStaged: () => this.applyStaged(), catchUpUpkeep: () => this.catchUpUpkeep() }
    const parts = { member: this.member, durableServer, queues, queueServer, scheduleServer, abortedSteps, ...upkeep }
    return new WorkOff(parts, forMs, close)
  }

  /** Drains the member, then closes everything. A later call can shorten the time to drain. */
  close(options: CloseOptions): Promise<void> {
    return this.work.beginClose(options, (rest) => this.#drainAndClose(rest))
  }

  /** This does not compile while a kind of resource belongs to no part. */
  protected resourceKinds(): ResourceKinds {
    const { coordination, work, files, compute } = this
    return {
      removers: { ...coordination.removers, ...work.removers, ...files.removers, ...compute.removers },
      describers: { ...coordination.describers, ...files.describers },
    }
  }

  protected waits(): Waits {
    const waits = this.member.waits()
    for (const part of this.#all) part.addWaits?.(waits)
    return waits
  }

  /**
   * Watches for *staged writes*: starts and messages that a program has inserted within its own database transaction,
   * and that take effect after its commit. Every member applies them, since the process that staged them may be gone.
   * The watch ends when the engine closes.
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
    const { workers } = this.work
    const workerCount = (): number => (workers.known(member.address) === undefined ? 0 : workers.all().length)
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

  /** Workers sample the metrics if no daemon does. */
  #offerSampling(closed: Signal): void {
    if (this.#machine.isSimulated === true) return
    const offer = (): void => {
      if (closed.aborted || this.#isLeaving) return
      import('./sampling.ts')
        .then(({ offerSampling }) => offerSampling(this.member, closed, { isSparing: true }))
        .catch((error: unknown) => this.#machine.warn(`This member has stopped sampling: ${messageOf(error)}`))
    }
    this.member.clock.after(samplingDelayMs, offer, { background: true })
  }

  #drainAndClose(options: CloseOptions): Promise<void> {
    const drained = this.member.drain(options)
    this.#isLeaving = true
    const withdrawals = this.#all.flatMap((part) => part.withdraw?.(options) ?? [])
    const isDrained = withdrawals.length === 0 ? drained : Promise.all(withdrawals).then(() => drained)
    return (this.#closed ??= this.#close(isDrained))
  }

  /** Closes every service even if others fail, and throws the first error at the end. */
  async #close(drained: Promise<void>): Promise<void> {
    await drained
    const errors: unknown[] = []
    for (const service of this.#closingOrder()) await service.close().catch((error: unknown) => errors.push(error))
    if (this.member.tracer !== undefined) await this.member.tracer.flush()
    if (errors.length > 0) throw errors[0]
  }

  /**
   * A service closes before those that it uses. Unfinished runs are released to other workers only after the threads
   * that execute them have ended.
   */
  #closingOrder(): readonly Closable[] {
    const { coordination, work, files, compute } = this
    return [
      files.inUse,
      coordination.inUse.topics,
      ...work.servers,
      ...compute.servers,
      { close: () => work.durableServer.table.handBack() },
      coordination.inUse.counters,
      compute.faults,
      this.directories,
      this.presence,
      this.member,
      this.member.engine,
    ].filter((service) => service !== undefined)
  }
}
