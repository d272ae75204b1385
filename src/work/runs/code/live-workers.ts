/**
 * The list of live *workers*, the members that execute durable runs, with the code and the queues that each one has. A
 * member keeps it in memory by watching the engine. It answers questions such as which workers have the newest version
 * of a module, and whether this member may execute a run that it has claimed.
 *
 * Each worker has the row `durable/runner/ADDRESS` under its lease, so the row disappears when the worker dies. A
 * worker's writes to its runs require that this row exists, and others take its runs over only once it does not. An
 * address is never used twice, so a row that is gone stays gone.
 *
 * A *pinned* run may be executed by only one version of its module, and a *bundle* is a stored copy of that version's
 * files. A version's *rank* is its position in the order of releases. A member *stands by* if it has a module but
 * leaves its runs to a member that offers threads. A *thin client* only starts and reads runs.
 */
import type { Address } from '../../../base/identifiers.ts'
import { Lazy } from '../../../base/lazy.ts'
import { compareCodePoints } from '../../../base/text.ts'
import { attempt } from '../../../base/thrown.ts'
import { levelOf, oldestLevel } from '../../../base/version.ts'
import type { Capability } from '../../../kernel/capabilities/capability.ts'
import { entriesBelow, entriesOf } from '../../../kernel/engine-rows.ts'
import { follow, type Following } from '../../../kernel/follow-prefix.ts'
import { Listeners } from '../../../kernel/listeners.ts'
import type { Member } from '../../../kernel/member.ts'
import type { Client } from '../../../kernel/service.ts'
import type { Engine, Entry, TransactionResult } from '../../../platform/engine.ts'
import type { Participant } from '../../../core/store/participant.ts'
import { decodeRow } from '../../../core/store/row-formats.ts'
import type { ClaimRun, RunChange } from '../state/run-transactions.ts'
import { versionRouteOf } from '../state/run-facts.ts'
import { WorkerService } from './interface.ts'
import { type EndedState, isUntouched, type RunRow, type RunSpec } from '../state/rows.ts'
import type { ReleaseOrder } from './release-order.ts'
import { type Candidate, type LiveCode, newestOf, preferring, type Route, routeAmong } from '../decide/routing.ts'

const workerPrefix = 'durable/runner/'

/** The end of a run that this member has executed. `startId` tells it from other runs with the same key. */
export interface ToldOutcome extends Pick<RunSpec, 'startId'> {
  readonly end: EndedState
}

/** The answer to a transaction that may have claimed runs. */
export type Written = TransactionResult & { readonly wasInDoubt?: boolean }

/** The runs that this member executes. */
export interface OwnRuns {
  /**
   * Lets one transaction claim the runs that it starts or wakes, and executes them if it succeeds.
   * @param write - must have the condition `whileWorker` if it claims a run.
   */
  withClaims<Result extends Written>(write: (claim: ClaimRun) => Promise<Result>): Promise<Result>
  /** Resolves when this member has given the run up. The value is the run's outcome, if it has ended. */
  outcome(key: string): Promise<ToldOutcome | undefined> | undefined
}

/** The options with which a work is served. */
export interface WorkerLimits {
  /** The ids of the queues whose jobs the worker takes. Undefined for all queues. */
  readonly queues?: readonly string[] | undefined
  /** The number of slots of each `serve` call. A change makes the worker look for runs. */
  readonly slots?: readonly number[]
  /** The queues of each `serve` call. Set only if one of them claims ahead. */
  readonly servings?: readonly Pick<WorkerLimits, 'queues'>[]
}

export interface WorkerRow {
  readonly capability: Capability
  /** The modules whose runs the worker takes, without those for which it stands by. Empty while it is leaving. */
  readonly modules: readonly string[]
  /** The version of each module, with its rank. */
  readonly code?: Readonly<Record<string, LiveCode>>
  readonly offersThreads?: boolean
  /** By module, the versions that the worker would execute from bundles. */
  readonly bundles?: Readonly<Record<string, readonly string[]>> | undefined
  /** The limits of each work, by its module. */
  readonly limits?: Readonly<Record<string, WorkerLimits>>
  /** Counts the writes of the row. */
  readonly edition?: number
  /** True while the worker's event loop is blocked (`own-row.ts`). */
  readonly isBlocked?: boolean
  /** The compatibility level of the worker's release of Cardumen. Read it with `levelOf`. */
  readonly level?: number
  /** The worker's event loop was blocked recently. */
  readonly wasBlocked?: boolean
}

export interface KnownWorker {
  readonly address: Address
  readonly modules: ReadonlySet<string>
  readonly code: ReadonlyMap<string, LiveCode>
  readonly offersThreads: boolean
  readonly bundles: ReadonlyMap<string, readonly string[]>
  readonly limits: Readonly<Record<string, WorkerLimits | undefined>>
  readonly client: Client<(typeof WorkerService)['operations']>
  readonly isBlocked: boolean
  readonly wasBlocked: boolean
  readonly level: number
  /** The worker's release is too old. It keeps its runs, but counts as having no code, so it gets no work or duty. */
  readonly isOutdated: boolean
  isUnreachable(): boolean
}

export type LiveCandidate = Candidate<KnownWorker>
type RoutedRun = Pick<
  RunRow,
  'module' | 'job' | 'versions' | 'misfits' | 'seeksUndo' | 'hasSteps' | 'pages' | 'tail' | 'pin'
>

export function workerKeyOf(address: Address): string {
  return workerPrefix + address
}

/** A live worker that takes the module's jobs from the queue. */
export async function anyWorkerOf(
  engine: Engine,
  module: string | undefined,
  queue: string,
): Promise<Address | undefined> {
  for await (const entry of entriesOf(engine, workerPrefix)) {
    const { modules = [], limits = {} } = attempt(() => decodeRow(entry) as WorkerRow) ?? {}
    if (modules.some((each) => each === (module ?? each) && limits[each]?.queues?.includes(queue) !== false))
      return entry.key.slice(workerPrefix.length) as Address
  }
  return undefined
}

/** The condition of every claim, and of every write of an owner. */
export function whileWorker(address: Address): RunChange {
  return { conditions: [{ kind: 'present', key: workerKeyOf(address) }], then: [] }
}

/** The row of a worker as the engine has it now. */
export async function readWorkerRow(engine: Engine, address: Address): Promise<WorkerRow | undefined> {
  const entry = await engine.get(workerKeyOf(address))
  return entry && attempt(() => decodeRow(entry) as WorkerRow)
}

/**
 * Chooses the `serve` call that gets a job: the latest that names the job's queue, or else the latest that names no
 * queues, or else the latest of all.
 */
export function servingFor<Serving extends Pick<WorkerLimits, 'queues'>>(
  servings: readonly Serving[],
  queue: string | undefined,
): Serving | undefined {
  const named = queue === undefined ? undefined : servings.findLast(({ queues }) => queues?.includes(queue))
  return named ?? servings.findLast(({ queues }) => queues === undefined) ?? servings.at(-1)
}

/** The rows of the live workers by their addresses, without those that cannot be read. */
export async function readWorkerRows(engine: Engine): Promise<Map<string, WorkerRow>> {
  const rows = new Map<string, WorkerRow>()
  for (const entry of await entriesBelow(engine, workerPrefix)) {
    const row = attempt(() => decodeRow(entry) as WorkerRow)
    if (row !== undefined) rows.set(entry.key.slice(workerPrefix.length), row)
  }
  return rows
}

export class KnownWorkers {
  readonly changed: Listeners<void>
  /** Undefined for a thin client. */
  own: OwnRuns | undefined
  readonly #member: Participant
  /** Undefined for a thin client, which calls no worker and follows none. */
  readonly #caller: Member | undefined
  readonly #known = new Map<string, KnownWorker>()
  readonly #following = new Lazy(() => this.#follow())
  readonly #order: ReleaseOrder
  /** Caches the results of `of` until the workers change, by module and queue. */
  readonly #eligible = new Map<string, Map<string | undefined, readonly KnownWorker[]>>()

  constructor(member: Member | Participant, order: ReleaseOrder) {
    this.#member = member
    this.#caller = 'reach' in member ? member : undefined
    this.#order = order
    this.changed = new Listeners(member.clock)
    this.#caller?.reach.changed.add((address) => {
      if (this.#known.has(workerKeyOf(address))) this.changed.tell()
    })
  }

  /** Safe to call again, even after a failure. @throws CardumenError from the engine. */
  async start(): Promise<void> {
    if (this.#caller !== undefined) {
      await this.#following.get()
      return
    }
    const workers = await this.read()
    this.#known.clear()
    for (const worker of workers) this.#known.set(workerKeyOf(worker.address), worker)
    this.#onChanged()
  }

  get hasPeers(): boolean {
    return this.all().some(({ address }) => address !== this.#member.address)
  }

  /** Whether the owner of a run is alive, as far as this process knows. */
  async isLive(owner: Address): Promise<boolean> {
    const isMember = this.#caller?.members().some(({ address }) => address === owner)
    return isMember ?? (await this.#member.engine.get(workerKeyOf(owner))) !== undefined
  }

  #follow(): Promise<Following> {
    const ownKey = workerKeyOf(this.#member.address)
    return follow(this.#member, workerPrefix, {
      onListing: (entries) => {
        const own = this.#known.get(ownKey)
        this.#known.clear()
        if (own !== undefined) this.#known.set(ownKey, own)
        for (const entry of entries) if (entry.key !== ownKey) this.#learn(entry)
        this.#onChanged()
      },
      onChange: (change) => {
        if (change.kind !== 'put') this.#known.delete(change.key)
        else if (change.key !== ownKey) this.#learn(change)
        this.#onChanged()
      },
    })
  }

  /** This member acts on its own row at once, without waiting for the watch. */
  onPublished(entry: Pick<Entry, 'key' | 'value'>): void {
    this.#learn(entry)
    this.#onChanged()
  }

  #onChanged(): void {
    this.#eligible.clear()
    this.changed.tell()
  }

  all(): readonly KnownWorker[] {
    return [...this.#known.values()]
  }

  known(address: Address): KnownWorker | undefined {
    return this.#known.get(workerKeyOf(address))
  }

  /** All members that have the module, in whichever version. With a queue, only those that take its jobs. */
  candidatesOf(module: string, queue?: string, workers = this.all()): readonly LiveCandidate[] {
    return workers.flatMap((worker) => {
      const code = worker.code.get(module)
      const takesQueue = queue === undefined || worker.limits[module]?.queues?.includes(queue) !== false
      return code !== undefined && takesQueue ? { ...code, worker } : []
    })
  }

  /** Members that would execute a bundle of the module. Prefers members with the module, which have its environment. */
  #withBundles(module: string, version?: string): readonly LiveCandidate[] {
    const able = this.all().filter(({ bundles }) => bundles.get(module)?.some((each) => each === (version ?? each)))
    const chosen = preferring(
      preferring(able, ({ code }) => code.has(module)),
      ({ offersThreads }) => offersThreads,
    )
    return chosen.map((worker) => ({ version: version ?? '', rank: 0, worker }))
  }

  /** The members that have this version of the module, or else those that would execute its bundle. */
  withVersion(module: string, version: string, queue?: string): readonly LiveCandidate[] {
    const live = this.candidatesOf(module, queue).filter((each) => each.version === version)
    return live.length > 0 ? live : this.#withBundles(module, version)
  }

  /**
   * The members with the newest version. If no member has the module, the members with bundles of it: they execute its
   * pinned runs, and set its other runs aside.
   */
  #firstOf(module: string, queue: string | undefined): readonly LiveCandidate[] {
    const candidates = this.candidatesOf(module, queue)
    return candidates.length > 0 ? newestOf(candidates) : this.#withBundles(module)
  }

  /** The members that claim runs of the module. Members that only stand by are left out. */
  of(module: string, queue?: string): readonly KnownWorker[] {
    const byQueue = this.#eligible.get(module) ?? new Map<string | undefined, readonly KnownWorker[]>()
    let eligible = byQueue.get(queue)
    if (eligible === undefined) {
      eligible = this.#firstOf(module, queue).flatMap((each) => (each.isStandby ? [] : each.worker))
      this.#eligible.set(module, byQueue.set(queue, eligible))
    }
    return eligible
  }

  /** Whether this member claims runs of the module. */
  takes(module: string, queue?: string): boolean {
    return this.of(module, queue).some(({ address }) => address === this.#member.address)
  }

  /**
   * The fast check for the common case: the run is not pinned, has met no other version, and this member takes the
   * module's runs. If it is false, ask `routeOf` whether this member may execute the run.
   */
  isUsual(row: RoutedRun, version: string): boolean {
    const isAtHome = (row.misfits ?? row.pin) === undefined && (row.versions.at(-1) ?? version) === version
    return isAtHome && this.takes(row.module, row.job?.queue)
  }

  /**
   * The members that may execute this run. A pinned run needs its version. Any other run that has begun steps should
   * not go to code that is older than the last that it has seen, unless it is looking for code that has its undos
   * (`seeksUndo`). `misfits` lists the code that has proved not to fit it. `routeAmong` makes the choice.
   * @throws CardumenError what the engine throws.
   */
  async routeOf(row: RoutedRun): Promise<Route<LiveCandidate>> {
    const { module, job, pin } = row
    const able = pin ? this.withVersion(module, pin.version, job?.queue) : this.candidatesOf(module, job?.queue)
    if (able.length === 0) return { eligible: this.#firstOf(module, job?.queue), mayFit: false }
    if (pin !== undefined) return routeAmong(able, row, 0)
    const seen = isUntouched(row) || row.seeksUndo === true ? undefined : row.versions.at(-1)
    const seenRank = seen === undefined ? 0 : await this.#order.rankOf(module, seen)
    let candidates = able
    // All known workers are older than the run's last code. That looks like a rollback, but the watch may only be late,
    // so read the workers again.
    if (able.every(({ rank }) => rank < seenRank)) candidates = this.candidatesOf(module, job?.queue, await this.read())
    // If the module was renamed, that version has no rank under this name, so use the rank that live workers report.
    const liveRanks = candidates.flatMap(({ version, rank }) => (version === seen ? rank : []))
    return routeAmong(candidates, row, seenRank || Math.max(0, ...liveRanks))
  }

  /**
   * The route under which the right members will claim the run (`claim-scopes.ts`). Undefined if this member is one of them.
   * @throws CardumenError what the engine throws.
   */
  async referralOf(row: RoutedRun): Promise<string | undefined> {
    const { eligible } = await this.routeOf(row)
    const addresses = eligible.map(({ worker }) => worker.address)
    if (addresses.includes(this.#member.address)) return undefined
    if (eligible.length === 0) return ''
    const { version, worker } = eligible[this.#member.random.below(eligible.length)] as LiveCandidate
    const takers = this.takersOf(row.module, version, row.job?.queue)
    return takers.every(({ address }) => addresses.includes(address)) ? versionRouteOf(version) : worker.address
  }

  /** The members that claim the runs whose route is this version. */
  takersOf(module: string, version: string, queue: string | undefined): readonly KnownWorker[] {
    return newestOf(this.withVersion(module, version, queue)).map(({ worker }) => worker)
  }

  /** The workers as the engine has them now. */
  async read(): Promise<readonly KnownWorker[]> {
    return (await entriesBelow(this.#member.engine, workerPrefix)).flatMap((entry) => this.#workerOf(entry) ?? [])
  }

  /** The workers that are claiming runs of the module, in an order on which all of them agree. */
  claimersOf(module: string, queue: string | undefined): readonly Address[] {
    const active = this.of(module, queue).filter(({ isBlocked }) => !isBlocked)
    return active.map(({ address }) => address).sort(compareCodePoints)
  }

  /** See `OwnRuns`. A process that executes no runs claims none. */
  withClaims<Result extends Written>(write: (claim?: ClaimRun) => Promise<Result>): Promise<Result> {
    return this.own?.withClaims(write) ?? write()
  }

  async close(): Promise<void> {
    await (await this.#following.started?.catch(() => undefined))?.close()
  }

  #learn(entry: Pick<Entry, 'key' | 'value'>): void {
    const worker = this.#workerOf(entry)
    if (worker !== undefined) this.#known.set(entry.key, worker)
  }

  /** A row in a later format is ignored. */
  #workerOf(entry: Pick<Entry, 'key' | 'value'>): KnownWorker | undefined {
    try {
      const stored = decodeRow(entry) as WorkerRow
      const { capability } = stored
      const level = levelOf(stored)
      const isOutdated = level < oldestLevel
      const row: WorkerRow = isOutdated ? { capability, modules: [] } : stored
      const address = entry.key.slice(workerPrefix.length) as Address
      return {
        address,
        modules: new Set(row.modules),
        code: new Map(Object.entries(row.code ?? {})),
        offersThreads: row.offersThreads ?? false,
        bundles: new Map(Object.entries(row.bundles ?? {})),
        limits: row.limits ?? {},
        isBlocked: row.isBlocked ?? false,
        wasBlocked: row.wasBlocked ?? false,
        level,
        isOutdated,
        client:
          this.#known.get(entry.key)?.client ??
          (this.#caller?.open(WorkerService, capability) as KnownWorker['client']),
        isUnreachable: () => this.#caller?.reach.isUnreachable(address) ?? true,
      }
    } catch (error) {
      return this.#member.background.report('read the row of a worker', error, ['state-newer'])
    }
  }
}
