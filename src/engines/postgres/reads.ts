/** Batches gets and lists. One statement is in flight at a time, and the reads that arrive meanwhile form the next. */
import { isCardumenError } from '../../base/cardumen-error.ts'
import { type Revision, revision } from '../../base/identifiers.ts'
import type { Entry, Listing, ListOptions } from '../../platform/engine.ts'
import type { Database } from './database.ts'
import { isPassing } from './postgres-failure.ts'
import type { StoredSystem } from './stored-system.ts'
import { byteasOrNull, indexed, intsOrNull } from './wire.ts'

/** These bound the size of an answer. */
const keysMax = 1_024
const rangesMax = 32
const unlimited = 2 ** 40

interface Found {
  readonly revision: Revision
  readonly entries: ReadonlyMap<string, Entry>
  readonly pages: readonly Entry[][]
}

interface Batch extends PromiseWithResolvers<Found> {
  readonly keys: Set<string>
  readonly ranges: { readonly first: Buffer; readonly end: Buffer; readonly entriesMax: number }[]
}

export class Reads {
  readonly #system: StoredSystem
  readonly #database: Database
  readonly #waiting: Batch[] = []
  #isRunning = false

  constructor(system: StoredSystem, database: Database) {
    this.#system = system
    this.#database = database
  }

  async getMany(keys: readonly string[]): Promise<readonly Entry[]> {
    const batch = this.#openBatch()
    for (const key of keys) batch.keys.add(key)
    const { entries } = await batch.promise
    return keys.flatMap((key) => entries.get(key) ?? [])
  }

  async list(prefix: string, { after, entriesMax = Infinity }: ListOptions): Promise<Listing> {
    const start = Buffer.from(prefix)
    const next = Buffer.from(after === undefined ? '' : `${after}\0`)
    const batch = this.#openBatch()
    const index = batch.ranges.length
    batch.ranges.push({
      first: next.compare(start) > 0 ? next : start,
      // UTF-8 has no such byte.
      end: Buffer.concat([start, Buffer.of(0xff)]),
      entriesMax: Math.min(Math.max(0, Math.floor(entriesMax)) + 1, unlimited),
    })
    const found = await batch.promise
    const page = found.pages[index] ?? []
    return { entries: page.slice(0, entriesMax), revision: found.revision, more: page.length > entriesMax }
  }

  #openBatch(): Batch {
    const last = this.#waiting.at(-1)
    if (last !== undefined && last.keys.size < keysMax && last.ranges.length < rangesMax) return last
    const batch: Batch = { ...Promise.withResolvers<Found>(), keys: new Set(), ranges: [] }
    this.#waiting.push(batch)
    if (!this.#isRunning) void this.#run()
    return batch
  }

  async #run(): Promise<void> {
    this.#isRunning = true
    while (this.#waiting.length > 0) {
      // Callers that were just answered get the chance to join the next batch.
      await new Promise((resolve) => setImmediate(resolve))
      const batch = this.#waiting.shift() as Batch
      try {
        batch.resolve(await this.#read(batch))
      } catch (error) {
        // Otherwise each batch would wait for its own timeout, one after another.
        const others = isCardumenError(error) && isPassing(error) ? this.#waiting.splice(0) : []
        for (const { reject } of [batch, ...others]) reject(error)
      }
    }
    this.#isRunning = false
  }

  async #read({ keys, ranges }: Batch): Promise<Found> {
    const values = [
      byteasOrNull(Array.from(keys, indexed)),
      byteasOrNull(ranges.map(({ first }) => first)),
      byteasOrNull(ranges.map(({ end }) => end)),
      intsOrNull(
        ranges.map(({ entriesMax }) => entriesMax),
        'int8',
      ),
    ]
    const answer = await this.#system.read(this.#database, '@.read($1,$2,$3,$4,$5,$6)', values)
    const head = revision(answer.number())
    this.#system.see(head)
    const entries = new Map(answer.entries().map((entry) => [entry.key, entry]))
    return { revision: head, entries, pages: ranges.map(() => answer.entries()) }
  }
}
