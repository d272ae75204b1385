/**
 * The members that take durable runs, followed in memory.
 *
 * Each has the row `durable/runner/ADDRESS` under its lease. Its runs are written on the condition that this row exists,
 * and taken over on the condition that it does not. An address is never used twice, so a row that is gone stays gone.
 */
import { isCardumenError } from '../../base/cardumen-error.ts'
import { type Address, incarnationOf } from '../../base/identifiers.ts'
import type { Capability } from '../../kernel/capabilities/capability.ts'
import { follow, type Following } from '../../kernel/follow.ts'
import { Listeners } from '../../kernel/listeners.ts'
import type { Member } from '../../kernel/member.ts'
import type { Client } from '../../kernel/service.ts'
import type { Entry } from '../../platform/engine.ts'
import { Runner } from './interface.ts'
import { decodeRow } from './rows.ts'

const runnerPrefix = 'durable/runner/'

export interface RunnerRow {
  readonly capability: Capability
  /** The modules whose current version it has. Empty while it is leaving. */
  readonly modules: readonly string[]
}

export interface KnownRunner {
  readonly address: Address
  readonly modules: ReadonlySet<string>
  readonly client: Client<(typeof Runner)['operations']>
}

export function runnerKeyOf(address: Address): string {
  return runnerPrefix + address
}

export class Runners {
  readonly changed: Listeners<void>
  readonly #member: Member
  readonly #known = new Map<string, KnownRunner>()
  #following: Promise<Following> | undefined
  #turn: number

  constructor(member: Member) {
    this.#member = member
    this.changed = new Listeners(member.clock)
    this.#turn = incarnationOf(member.address)
  }

  /** May be called again, also after it has failed. @throws CardumenError what the engine throws. */
  async start(): Promise<void> {
    this.#following ??= follow(this.#member.engine, this.#member.clock, runnerPrefix, {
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
    }).catch((error: unknown) => {
      this.#following = undefined
      throw error
    })
    await this.#following
  }

  all(): readonly KnownRunner[] {
    return [...this.#known.values()]
  }

  /** The members that can take runs of the module. */
  of(module: string): readonly KnownRunner[] {
    return this.all().filter((runner) => runner.modules.has(module))
  }

  /** The member for a new run: each that can take it and is not silent, in turn. */
  choose(module: string): KnownRunner | undefined {
    const able = this.of(module).filter(({ address }) => !this.#member.isSilent(address))
    return able[this.#turn++ % able.length]
  }

  async close(): Promise<void> {
    await (await this.#following?.catch(() => undefined))?.close()
  }

  /** A row in a later format is ignored. */
  #learn(entry: Pick<Entry, 'key' | 'value'>): void {
    try {
      const { capability, modules } = decodeRow(entry) as RunnerRow
      const client = this.#known.get(entry.key)?.client ?? this.#member.open(Runner, capability)
      const address = entry.key.slice(runnerPrefix.length) as Address
      this.#known.set(entry.key, { address, modules: new Set(modules), client })
    } catch (error) {
      if (!isCardumenError(error)) throw error
    }
  }
}
