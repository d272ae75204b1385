/**
 * The members that take durable runs, followed in memory.
 *
 * Each has the row `durable/runner/ADDRESS` under its lease. Its runs are written on the condition that this row exists,
 * and taken over on the condition that it does not. An address is never used twice, so a row that is gone stays gone.
 */
import { isCardumenError } from '../../../base/cardumen-error.ts'
import { type Address, incarnationOf } from '../../../base/identifiers.ts'
import { Lazy } from '../../../base/lazy.ts'
import type { Capability } from '../../../kernel/capabilities/capability.ts'
import { follow, type Following } from '../../../kernel/follow.ts'
import { Listeners } from '../../../kernel/listeners.ts'
import type { Member } from '../../../kernel/member.ts'
import type { Client } from '../../../kernel/service.ts'
import type { Entry } from '../../../platform/engine.ts'
import { decodeRow } from '../../../store/rows.ts'
import { Runner } from './interface.ts'
import type { EndedState, RunSpec } from './rows.ts'

const runnerPrefix = 'durable/runner/'
const shortCut = { timeoutMs: 1_000 }
/** A busy peer still gets a start this often, to report its load. A much older report does not count. */
const loadAskedMs = 250
const loadTrustedMs = 1_000

export type ToldOutcome = EndedState & Pick<RunSpec, 'startId'>

/** The member that a new run goes to. See `Runner`. */
export interface FirstOwner {
  start(key: string, spec: RunSpec): Promise<boolean>
  outcome(key: string): Promise<ToldOutcome | undefined> | undefined
}

/** What the server of a work has chosen. */
export interface WorkerLimits {
  /** The ids of the queues whose jobs it takes. */
  readonly queues?: readonly string[] | undefined
  readonly concurrency?: number | undefined
}

export interface RunnerRow {
  readonly capability: Capability
  /** The modules whose current version it has. Empty while it is leaving. */
  readonly modules: readonly string[]
  /** By module. */
  readonly limits?: Readonly<Record<string, WorkerLimits>>
}

export interface KnownRunner {
  readonly address: Address
  readonly modules: ReadonlySet<string>
  readonly limits: Readonly<Record<string, WorkerLimits | undefined>>
  readonly client: Client<(typeof Runner)['operations']>
  isUnreachable(): boolean
  /** How many runs it had when it last answered a start, and when it was last sent one. */
  readonly load: { runs: number; askedAtMs: number }
}

export function takesQueue(limits: WorkerLimits | undefined, queue: string): boolean {
  return limits?.queues?.includes(queue) ?? true
}

export function runnerKeyOf(address: Address): string {
  return runnerPrefix + address
}

export class Runners {
  readonly changed: Listeners<void>
  /** This member's own runs, which need no call. */
  own: (FirstOwner & { readonly size: number }) | undefined
  readonly #member: Member
  readonly #known = new Map<string, KnownRunner>()
  readonly #following = new Lazy(() => this.#follow())
  #rotation: number

  constructor(member: Member) {
    this.#member = member
    this.changed = new Listeners(member.clock)
    member.reach.changed.add((address) => void (this.#known.has(runnerKeyOf(address)) && this.changed.tell()))
    this.#rotation = incarnationOf(member.address)
  }

  /** May be called again, also after it has failed. @throws CardumenError what the engine throws. */
  async start(): Promise<void> {
    await this.#following.get()
  }

  #follow(): Promise<Following> {
    return follow(this.#member, runnerPrefix, {
      onListing: (entries) => {
        this.#known.clear()
        for (const entry of entries) this.#learn(entry)
        this.changed.tell()
      },
      onChange: (change) => {
        if (change.kind === 'put') this.#learn(change)
        else this.#known.delete(change.key)
        this.changed.tell()
      },
    })
  }

  all(): readonly KnownRunner[] {
    return [...this.#known.values()]
  }

  /** The members that can take runs of the module. */
  of(module: string): readonly KnownRunner[] {
    return this.all().filter((runner) => runner.modules.has(module))
  }

  /**
   * The member for a new run: each that can take it and is not silent, in turn. A run costs less on the member that starts
   * it, so it stays here unless this member has more than twice as many as the other.
   */
  choose(module: string): FirstOwner | undefined {
    const { address: self, clock } = this.#member
    const able = this.of(module).filter(({ address }) => !this.#member.isSilent(address))
    const next = able[this.#rotation++ % able.length]
    if (next === undefined) return undefined
    const { load, client } = next
    const ageMs = clock.now() - load.askedAtMs
    if (ageMs > loadTrustedMs) load.runs = 0
    const keptMax = next.address === self ? Infinity : ageMs > loadAskedMs ? 0 : 2 * load.runs
    if (this.own !== undefined && this.own.size <= keptMax && able.some(({ address }) => address === self))
      return this.own
    load.askedAtMs += ageMs
    return {
      start: async (key, spec) => {
        const runs = await client.start({ key, spec }, shortCut)
        load.runs = runs ?? load.runs
        return runs !== undefined
      },
      outcome: (key) => client.outcome(key, shortCut),
    }
  }

  async close(): Promise<void> {
    await (await this.#following.started?.catch(() => undefined))?.close()
  }

  /** A row in a later format is ignored. */
  #learn(entry: Pick<Entry, 'key' | 'value'>): void {
    try {
      const { capability, modules, limits = {} } = decodeRow(entry) as RunnerRow
      const client = this.#known.get(entry.key)?.client ?? this.#member.open(Runner, capability)
      const address = entry.key.slice(runnerPrefix.length) as Address
      const isUnreachable = (): boolean => this.#member.reach.isUnreachable(address)
      this.#known.set(entry.key, {
        address,
        modules: new Set(modules),
        limits,
        client,
        isUnreachable,
        load: { runs: 0, askedAtMs: 0 },
      })
    } catch (error) {
      if (!isCardumenError(error)) throw error
    }
  }
}
