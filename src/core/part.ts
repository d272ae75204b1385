/**
 * The services that every member has: its status, the directory, the resources that paths name, and stored bytes.
 *
 * Each product adds a `Part`, which is built on these. `src/system/parts.ts` extends this class with all the parts.
 */
import { CardumenError } from '../base/cardumen-error.ts'
import type { Capability } from '../kernel/capabilities/capability.ts'
import type { CloseOptions } from '../kernel/closing-time.ts'
import type { Member } from '../kernel/member.ts'
import type { Waits } from '../kernel/task-waits.ts'
import type { ContentFiles } from '../platform/content-files.ts'
import type { OpenBucket } from '../platform/object-store.ts'
import { carriedFeature, positionMax, type Staging } from '../platform/staging.ts'
import { Contents, type SharedStoreCode } from './contents/client.ts'
import { contentHandlers } from './contents/server.ts'
import { copyText, holdWorkInCopy } from './members/confirmed-database.ts'
import { RunMeter } from './members/run-meter.ts'
import type { Measurements } from './members/status/interface.ts'
import { measurerOf } from './members/status/measurer.ts'
import { Presence, serveMember, type ServeMemberOptions } from './members/status/server.ts'
import { waitHandlers } from './members/waits/server.ts'
import type { Directory } from './naming/directory/client.ts'
import { DirectoryHost } from './naming/directory/host.ts'
import { Resources } from './naming/resources/client.ts'
import type { Describers, Removers, ResourceKinds } from './naming/resources/interface.ts'
import { tallyHeldRows } from './store/held-tally.ts'
import { epochKey } from './store/staged-rows.ts'
import type { StagedWrites } from './store/staged-writes.ts'

/** The services of one product on one member. */
export interface Part {
  /** Has an entry for each kind of resource that belongs to the product. */
  readonly removers: Partial<Removers>
  readonly describers?: Describers
  /** Reports what the product's services are waiting for, so that deadlocks can be found. */
  addWaits?(to: Waits): void
  /**
   * Gives up the roles that other members wait for, such as a leadership. It is called at each `close`, while the member
   * drains. Returns undefined if there is nothing to wait for.
   */
  withdraw?(options: CloseOptions): Promise<unknown> | undefined
}

/** Something that a member closes when it leaves. */
export interface Closable {
  close(): Promise<unknown>
}

/** The code that the core imports at its first use. */
export interface CoreCode {
  readonly sharedStoreCode: SharedStoreCode
}

/** What the core needs from the member's machine, in addition to the platform interfaces of the kernel. */
export interface CoreEnvironment {
  /**
   * On a host, each part imports its larger services when they are first used. A simulation cannot wait for an import in
   * virtual time, so it passes all of them here.
   */
  readonly preloaded?: CoreCode
  /** Set in a simulation. It treats every warning as a violation, and samples its metrics only on request. */
  readonly isSimulated?: boolean
  processStatus: ServeMemberOptions['processStatus']
  /** Sends SIGKILL. A simulated machine has no such call. */
  readonly killProcess?: (pid: number) => void
  readonly contentFiles: ContentFiles
  /** The folder of the host's cache of files. Left out for a process that must not use it. */
  readonly cacheFiles?: ContentFiles | undefined
  /** Left out in a simulation. */
  readonly openBucket?: OpenBucket
  /** Set for a member that may take work or start daemons. It warns of a pause, and of a database that may be a copy. */
  readonly takesWork?: boolean
  /** The option `breakDeadlocks`. */
  readonly breaksDeadlocks?: boolean | undefined
  /** Shows people an error that no caller could catch. */
  warn(text: string): void
}

const tidyEngineEveryMs = 120_000

export abstract class CorePart {
  readonly member: Member
  readonly presence: Presence
  readonly runMeter = new RunMeter()
  readonly measure: () => Measurements
  readonly contents: Contents
  readonly resources: Resources
  readonly directories: DirectoryHost
  readonly #machine: CoreEnvironment
  #root: Capability | undefined
  #directory: Directory | undefined

  constructor(member: Member, machine: CoreEnvironment, root: Capability | undefined) {
    this.member = member
    this.#machine = machine
    this.#root = root
    this.presence = new Presence(member)
    this.measure = measurerOf(member, this.runMeter, () => machine.processStatus())
    this.contents = new Contents(member, { ...machine, sharedStoreCode: machine.preloaded?.sharedStoreCode })
    this.resources = new Resources(
      member,
      () => this.directory,
      () => this.resourceKinds(),
    )
    this.directories = new DirectoryHost(member, (capability) => this.ensureServed(capability))
    this.directories.connection.vacated.add((name) => this.resources.onVacated(name))
  }

  /** Makes sure that some member serves the resource or file. False if the capability is for neither. */
  abstract ensureServed(capability: Capability): Promise<boolean>

  /**
   * Stages writes in a program's own transaction, and applies them after its commit.
   * @throws CardumenError `transaction-refused` if the engine has no staging.
   */
  abstract staged(): Promise<StagedWrites>

  protected abstract resourceKinds(): ResourceKinds

  protected abstract waits(): Waits

  /** The root directory that this process was given, if any. */
  get root(): Capability | undefined {
    return this.#root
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

  /** Applies the committed staged writes now, and resolves to whether none is left. Without any, it costs one read. */
  async applyStagedRows(staging: Staging): Promise<boolean> {
    const { count, last } = await staging.extent(positionMax)
    if (count === 0 || (await (await this.staged()).catchUpEverything())) return true
    await tallyHeldRows(this.member, staging, last)
    return false
  }

  /** For a member that is about to leave, so it also finishes the sweep. Resolves to whether no staged write is left. */
  async applyStaged(): Promise<boolean> {
    const { staging } = this.member.engine
    if (staging === undefined) return !this.member.isMarked(carriedFeature)
    const isApplied = await this.applyStagedRows(staging)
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

  /** Pauses all work if the database is a copy of another system's, and warns if it may be one. */
  protected async reviewDatabase(): Promise<void> {
    const { member } = this
    const standing = await holdWorkInCopy(member)
    if (standing?.original === undefined || this.#machine.takesWork !== true) return
    const advice = standing.isCopy
      ? 'See "cardumen database".'
      : 'Stop the work with "cardumen work pause", or settle it with "cardumen database --confirm".'
    member.notices.tell(`${copyText(standing)} ${advice}`)
  }

  protected startTidyingEngine(): void {
    const { engine, periodic } = this.member
    const pass = engine.tidy?.bind(engine)
    if (pass !== undefined) void periodic.repeat({ firstAfterMs: tidyEngineEveryMs, everyMs: tidyEngineEveryMs, pass })
  }

  /** Serves the operations that every member has, such as its status. */
  protected async serveStatus(own: Pick<ServeMemberOptions, 'onStop' | 'release'>): Promise<void> {
    await serveMember(this.member, {
      contents: contentHandlers(this.contents),
      waits: waitHandlers(this.member, () => this.waits()),
      presence: this.presence,
      runMeter: this.runMeter,
      measure: this.measure,
      ensureServed: (capability) => this.directories.connection.ensure(capability),
      processStatus: () => this.#machine.processStatus(),
      killProcess: this.#machine.killProcess,
      ...own,
    })
    if (this.#machine.breaksDeadlocks !== true) return
    const { watchForDeadlocks } = await import('./members/waits/watchdog.ts')
    void watchForDeadlocks(
      this.member,
      () => this.waits(),
      (text) => this.#machine.warn(text),
    )
  }
}
