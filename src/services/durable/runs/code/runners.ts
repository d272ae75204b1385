/**
 * The members that take durable runs, followed in memory.
 *
 * Each has the row `durable/runner/ADDRESS` under its lease. Its runs are written on the condition that this row exists,
 * and taken over on the condition that it does not. An address is never used twice, so a row that is gone stays gone.
 */
import { type Address, incarnationOf } from '../../../../base/identifiers.ts'
import { Lazy } from '../../../../base/lazy.ts'
import { fromUtf8 } from '../../../../base/text.ts'
import { attempt } from '../../../../base/thrown.ts'
import { levelOf, oldestLevel } from '../../../../base/version.ts'
import type { Capability } from '../../../../kernel/capabilities/capability.ts'
import { entriesBelow } from '../../../../kernel/engine-rows.ts'
import { follow, type Following } from '../../../../kernel/follow.ts'
import { Listeners } from '../../../../kernel/listeners.ts'
import type { Member } from '../../../../kernel/member.ts'
import type { Client } from '../../../../kernel/service.ts'
import type { Engine, Entry, LeaseId } from '../../../../platform/engine.ts'
import type { Participant } from '../../../../store/participant.ts'
import { decodeRow } from '../../../../store/rows.ts'
import { type Announcement, Runner } from '../state/interface.ts'
import type { ReleaseOrder } from './release-order.ts'
import { type Candidate, type LiveCode, newestOf, preferring, type Route, routeAmong } from './routing.ts'
import type { Delivery } from '../state/messages.ts'
import { encodeRun, type EndedState, isUntouched, runKeyOf, type RunRow, type RunSpec } from '../state/rows.ts'

const runnerPrefix = 'durable/runner/'
const shortCut = { timeoutMs: 1_000 }
/** A sender then stores its message itself, so a busy runner holds it up no longer than this. */
const deliveryMsMax = 250
/** A busy peer still gets a start this often, to report its load. A much older report does not count. */
const loadAskedMs = 250
const loadTrustedMs = 1_000

export type ToldOutcome = EndedState & Pick<RunSpec, 'startId'>

/** The member that a new or woken run goes to. See `Runner`. */
export interface FirstOwner {
  start(key: string, spec: RunSpec): Promise<boolean>
  deliver(delivery: Delivery): Promise<boolean>
  outcome(key: string): Promise<ToldOutcome | undefined> | undefined
}

/** The options with which a work is served. */
export interface WorkerLimits {
  /** The ids of the queues whose jobs it takes. */
  readonly queues?: readonly string[] | undefined
  readonly concurrency?: number | undefined
  /** If the work is served several times, the limits of each, the latest last. The other fields then are their sum. */
  readonly servings?: readonly WorkerLimits[]
}

export interface RunnerRow {
  readonly capability: Capability
  /** The modules for which it does not only stand by. Empty while it is leaving. */
  readonly modules: readonly string[]
  /** The version of each module. */
  readonly code?: Readonly<Record<string, LiveCode>>
  readonly offersThreads?: boolean
  /** By module, the versions that it would execute from their bundles. */
  readonly bundles?: Readonly<Record<string, readonly string[]>> | undefined
  /** The limits of each work, by its module. */
  readonly limits?: Readonly<Record<string, WorkerLimits>>
  /** Counts the writes of the row. */
  readonly edition?: number
  /** Set while its event loop is blocked (`own-row.ts`). The number no longer matters. */
  readonly blockedAfter?: number
  /** The level of its release. Read it with `levelOf`. */
  readonly level?: number
  readonly hasChannel?: boolean
  /** Its event loop was blocked a short while ago. */
  readonly wasBlocked?: boolean
}

export interface KnownRunner {
  readonly address: Address
  readonly modules: ReadonlySet<string>
  readonly code: ReadonlyMap<string, LiveCode>
  readonly offersThreads: boolean
  readonly bundles: ReadonlyMap<string, readonly string[]>
  readonly limits: Readonly<Record<string, WorkerLimits | undefined>>
  readonly client: Client<(typeof Runner)['operations']>
  readonly blockedAfter: number | undefined
  readonly wasBlocked: boolean
  readonly level: number
  readonly lease: LeaseId | undefined
  /** Its release is too old. It counts as having no code, so it gets no work and no duty, but keeps the runs that it has. */
  readonly isOutdated: boolean
  isUnreachable(): boolean
  /** How many runs it had when it last answered a start, and when it was last sent one. */
  readonly load: { runs: number; askedAtMs: number }
}

export type LiveCandidate = Candidate<KnownRunner>
type RoutedRun = Pick<RunRow, 'module' | 'job' | 'versions' | 'misfits' | 'hasSteps' | 'pages' | 'tail' | 'pin'>

export function runnerKeyOf(address: Address): string {
  return runnerPrefix + address
}

/** The row that is written with the mark of a blocked runner. It has `StoredRunner.held` as JSON. */
export function heldKeyOf(address: Address): string {
  return `durable/held/${address}`
}

interface StoredRunner extends RunnerRow {
  readonly level: number
  /** While it is blocked: by name, the index keys of the batches that it has got in sessions. */
  readonly held: Readonly<Record<string, readonly string[]>> | undefined
}

/** The row of a runner as the engine has it now. */
export async function readRunnerRow(engine: Engine, address: Address): Promise<StoredRunner | undefined> {
  const entry = await engine.get(runnerKeyOf(address))
  const row = entry && attempt(() => decodeRow(entry) as RunnerRow)
  // A later mark lists fewer batches, but only those that have ended are missing.
  const list = row?.blockedAfter === undefined ? undefined : await engine.get(heldKeyOf(address))
  const held = list && attempt(() => JSON.parse(fromUtf8(list.value) ?? '') as StoredRunner['held'])
  return row && { ...row, level: levelOf(row), held }
}

/** The serving that gets a job: the latest that names its queue, or else the latest that names none, or else the latest. */
export function servingFor<Serving extends Pick<WorkerLimits, 'queues'>>(
  servings: readonly Serving[],
  queue: string | undefined,
): Serving | undefined {
  const named = queue === undefined ? undefined : servings.findLast(({ queues }) => queues?.includes(queue))
  return named ?? servings.findLast(({ queues }) => queues === undefined) ?? servings.at(-1)
}

/** Infinity if the runner has no limit for the jobs of this queue. */
export function concurrencyOf(runner: KnownRunner | undefined, module: string, queue: string): number {
  const limits = runner?.limits[module]
  return (servingFor(limits?.servings ?? [], queue) ?? limits)?.concurrency ?? Infinity
}

export class Runners {
  readonly changed: Listeners<void>
  /** This member's own runs, which need no call. */
  own: (FirstOwner & { readonly size: number }) | undefined
  onOwnAnnouncement: ((announcement: Announcement) => boolean) | undefined
  readonly #member: Participant
  /** Undefined for a thin client, which calls no runner and follows none. */
  readonly #caller: Member | undefined
  readonly #known = new Map<string, KnownRunner>()
  readonly #following = new Lazy(() => this.#follow())
  readonly #order: ReleaseOrder
  /** The answers of `of` until the next change, by module and queue. */
  readonly #takers = new Map<string, readonly KnownRunner[]>()
  #rotation: number

  constructor(member: Member | Participant, order: ReleaseOrder) {
    this.#member = member
    this.#caller = 'reach' in member ? member : undefined
    this.#order = order
    this.changed = new Listeners(member.clock)
    this.#caller?.reach.changed.add((address) => {
      if (this.#known.has(runnerKeyOf(address))) this.changed.tell()
    })
    this.#rotation = incarnationOf(member.address)
  }

  /** May be called again, also after it has failed. @throws CardumenError what the engine throws. */
  async start(): Promise<void> {
    if (this.#caller !== undefined) {
      await this.#following.get()
      return
    }
    const runners = await this.read()
    this.#known.clear()
    for (const runner of runners) this.#known.set(runnerKeyOf(runner.address), runner)
    this.#onChanged()
  }

  get hasPeers(): boolean {
    return this.all().some(({ address }) => address !== this.#member.address)
  }

  get isAnyOutdated(): boolean {
    return this.all().some(({ isOutdated }) => isOutdated)
  }

  get canCall(): boolean {
    return this.#caller !== undefined
  }

  /** Whether the owner of a run is alive, as far as this process knows. */
  async isLive(owner: Address): Promise<boolean> {
    const isMember = this.#caller?.members().some(({ address }) => address === owner)
    return isMember ?? (await this.#member.engine.get(runnerKeyOf(owner))) !== undefined
  }

  #follow(): Promise<Following> {
    const ownKey = runnerKeyOf(this.#member.address)
    return follow(this.#member, runnerPrefix, {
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
  onPublished(entry: Pick<Entry, 'key' | 'value' | 'lease'>): void {
    this.#learn(entry)
    this.#onChanged()
  }

  #onChanged(): void {
    this.#takers.clear()
    this.changed.tell()
  }

  all(): readonly KnownRunner[] {
    return [...this.#known.values()]
  }

  known(address: Address): KnownRunner | undefined {
    return this.#known.get(runnerKeyOf(address))
  }

  /** Also finds a runner that the watch has not reported yet. */
  async find(address: Address): Promise<KnownRunner | undefined> {
    const entry = this.known(address) === undefined ? await this.#member.engine.get(runnerKeyOf(address)) : undefined
    return entry === undefined ? this.known(address) : this.#runnerOf(entry)
  }

  /** All members that have the module, in whichever version. With a queue, only those that take its jobs. */
  candidatesOf(module: string, queue?: string, runners = this.all()): readonly LiveCandidate[] {
    return runners.flatMap((runner) => {
      const code = runner.code.get(module)
      const takesQueue = queue === undefined || runner.limits[module]?.queues?.includes(queue) !== false
      return code !== undefined && takesQueue ? { ...code, runner } : []
    })
  }

  /** Members that would execute a bundle of the module. Those that have the module in any version have its environment. */
  #withBundles(module: string, version?: string): readonly LiveCandidate[] {
    const able = this.all().filter(({ bundles }) => bundles.get(module)?.some((each) => each === (version ?? each)))
    const chosen = preferring(
      preferring(able, ({ code }) => code.has(module)),
      ({ offersThreads }) => offersThreads,
    )
    return chosen.map((runner) => ({ version: version ?? '', rank: 0, runner }))
  }

  /** The members that have this version of the module, or else those that would execute its bundle. */
  withVersion(module: string, version: string, queue?: string): readonly LiveCandidate[] {
    const live = this.candidatesOf(module, queue).filter((each) => each.version === version)
    return live.length > 0 ? live : this.#withBundles(module, version)
  }

  /** The members with the newest version. Without any, pinned runs may still have bundles; the others are then set aside. */
  #firstOf(module: string, queue: string | undefined): readonly LiveCandidate[] {
    const candidates = this.candidatesOf(module, queue)
    return candidates.length > 0 ? newestOf(candidates) : this.#withBundles(module)
  }

  /** The members to which runs of the module are offered. Empty while they only stand by. */
  of(module: string, queue?: string): readonly KnownRunner[] {
    const id = queue === undefined ? module : `${queue} ${module}`
    let takers = this.#takers.get(id)
    if (takers === undefined) {
      takers = this.#firstOf(module, queue).flatMap((each) => (each.isStandby ? [] : each.runner))
      this.#takers.set(id, takers)
    }
    return takers
  }

  /** Whether runs of the module are offered to this member. */
  takes(module: string, queue?: string): boolean {
    return this.of(module, queue).some(({ address }) => address === this.#member.address)
  }

  /** Whether this member, which has `version`, may have the run without asking `routeOf`. */
  isUsual(row: RoutedRun, version: string): boolean {
    const isAtHome = (row.misfits ?? row.pin) === undefined && (row.versions.at(-1) ?? version) === version
    return isAtHome && this.takes(row.module, row.job?.queue)
  }

  /** The members that may have this run. @throws CardumenError what the engine throws. */
  async routeOf(row: RoutedRun): Promise<Route<LiveCandidate>> {
    const { module, job, pin } = row
    const able = pin ? this.withVersion(module, pin.version, job?.queue) : this.candidatesOf(module, job?.queue)
    if (able.length === 0) return { takers: this.#firstOf(module, job?.queue), mayFit: false }
    if (pin !== undefined) return routeAmong(able, row, 0)
    const seen = isUntouched(row) ? undefined : row.versions.at(-1)
    const seenRank = seen === undefined ? 0 : await this.#order.rankOf(module, seen)
    let candidates = able
    // This looks like a rollback, but the watch may only be late.
    if (able.every(({ rank }) => rank < seenRank)) candidates = this.candidatesOf(module, job?.queue, await this.read())
    // The code of a module's later name has no place in this module's order.
    const liveRanks = candidates.flatMap(({ version, rank }) => (version === seen ? rank : []))
    return routeAmong(candidates, row, seenRank || Math.max(0, ...liveRanks))
  }

  /** The members that should have the run; undefined if this is one of them. */
  async othersFor(row: RoutedRun): Promise<readonly KnownRunner[] | undefined> {
    const takers = (await this.routeOf(row)).takers.map(({ runner }) => runner)
    return takers.some(({ address }) => address === this.#member.address) ? undefined : takers
  }

  /** The runners as the engine has them now. */
  async read(): Promise<readonly KnownRunner[]> {
    return (await entriesBelow(this.#member.engine, runnerPrefix)).flatMap((entry) => this.#runnerOf(entry) ?? [])
  }

  /**
   * The member for a new run: each that can take it and is neither silent nor blocked, in turn. A run costs less on the member that starts
   * it, so it stays here unless this member has more than twice as many as the other.
   */
  choose(module: string): FirstOwner | undefined {
    const { address: self, clock } = this.#member
    const able = this.of(module).filter(
      ({ address, blockedAfter }) => blockedAfter === undefined && this.#caller?.isSilent(address) === false,
    )
    const next = able[this.#rotation++ % able.length]
    if (next === undefined) return undefined
    const { load, client } = next
    const ageMs = clock.now() - load.askedAtMs
    if (ageMs > loadTrustedMs) load.runs = 0
    const keptMax = next.address === self ? Infinity : ageMs > loadAskedMs ? 0 : 2 * load.runs
    if (this.own !== undefined && this.own.size <= keptMax && able.some(({ address }) => address === self))
      return this.own
    load.askedAtMs += ageMs
    const onAnswer = (runs: number | undefined): boolean => {
      load.runs = runs ?? load.runs
      return runs !== undefined
    }
    return {
      start: async (key, spec) => onAnswer(await client.start({ key, spec }, shortCut)),
      deliver: async ({ run: { key, row, revision }, ...rest }) => {
        if (next.isUnreachable()) return false
        const run = { key: runKeyOf(key), value: encodeRun(row), revision }
        return onAnswer(await client.deliver({ ...rest, run }, { timeoutMs: deliveryMsMax }))
      },
      outcome: (key) => client.outcome(key, shortCut),
    }
  }

  async close(): Promise<void> {
    await (await this.#following.started?.catch(() => undefined))?.close()
  }

  #learn(entry: Pick<Entry, 'key' | 'value' | 'lease'>): void {
    const runner = this.#runnerOf(entry)
    if (runner !== undefined) this.#known.set(entry.key, runner)
  }

  /** A row in a later format is ignored. */
  #runnerOf(entry: Pick<Entry, 'key' | 'value' | 'lease'>): KnownRunner | undefined {
    try {
      const stored = decodeRow(entry) as RunnerRow
      const { capability } = stored
      const level = levelOf(stored)
      const isOutdated = level < oldestLevel
      const row: RunnerRow = isOutdated ? { capability, modules: [] } : stored
      const address = entry.key.slice(runnerPrefix.length) as Address
      return {
        address,
        modules: new Set(row.modules),
        code: new Map(Object.entries(row.code ?? {})),
        offersThreads: row.offersThreads ?? false,
        bundles: new Map(Object.entries(row.bundles ?? {})),
        limits: row.limits ?? {},
        blockedAfter: row.blockedAfter,
        wasBlocked: row.wasBlocked ?? false,
        level,
        lease: entry.lease,
        isOutdated,
        client: this.#known.get(entry.key)?.client ?? (this.#caller?.open(Runner, capability) as KnownRunner['client']),
        isUnreachable: () => this.#caller?.reach.isUnreachable(address) ?? true,
        load: { runs: 0, askedAtMs: 0 },
      }
    } catch (error) {
      return this.#member.background.report('read the row of a worker', error, ['state-newer'])
    }
  }
}
