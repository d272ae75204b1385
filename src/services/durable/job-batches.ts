/** Follows the batches that queues hand to this member, carries each out once, and deletes it. */
import { follow, type Following } from '../../kernel/follow.ts'
import type { Entry } from '../../platform/engine.ts'
import { type Batch, batchPrefixOf, endOfBatch } from '../queues/interface.ts'
import { JobBatch } from './job-batch.ts'
import type { RunSurroundings } from './owned-run.ts'
import { endQuietly, patiently } from './patiently.ts'
import { decodeRow } from './rows.ts'
import type { RunTable } from './run-table.ts'

type BatchRow = Pick<Entry, 'key' | 'value' | 'revision'>

export class JobBatches {
  readonly #around: RunSurroundings
  readonly #table: RunTable
  readonly #open = new Map<JobBatch, Promise<unknown>>()
  /** The keys of the rows that exist as far as the watch has reported, since a new listing shows them again. */
  #seen = new Set<string>()
  #following: Following | undefined

  constructor(around: RunSurroundings, table: RunTable) {
    this.#around = around
    this.#table = table
  }

  /** May be called again after it has failed. */
  async start(): Promise<void> {
    const { engine, clock, address } = this.#around.member
    this.#following ??= await follow(engine, clock, batchPrefixOf(address), {
      onListing: (entries) => {
        for (const entry of entries) this.#onRow(entry)
        this.#seen = new Set(entries.map(({ key }) => key))
      },
      onChange: (change, revision) => {
        if (change.kind === 'put') this.#onRow({ ...change, revision })
        else this.#seen.delete(change.key)
      },
    })
  }

  /** Resolves when the batches that have come so far are through. */
  async settled(): Promise<void> {
    await Promise.all(this.#open.values())
  }

  async close(): Promise<void> {
    for (const batch of this.#open.keys()) batch.abandon()
    await this.#following?.close()
  }

  #onRow(row: BatchRow): void {
    if (this.#seen.has(row.key)) return
    this.#seen.add(row.key)
    const batch = new JobBatch(this.#around, this.#table)
    const through = this.#carryOut(batch, row).catch(endQuietly)
    this.#open.set(
      batch,
      through.finally(() => this.#open.delete(batch)),
    )
  }

  async #carryOut(batch: JobBatch, row: BatchRow): Promise<void> {
    const { member, engine, closed } = this.#around
    await batch.carryOut(decodeRow(row) as Batch, row.revision)
    await patiently(member.clock, closed, () => engine.transact({ then: endOfBatch(row.key) }))
  }
}
