/**
 * The batches that queues hand to this member. A batch of quick jobs may have thousands, so it is executed in parts
 * (`job-batch.ts`), which begin in order while their queue has room here.
 */
import { ignoreCardumenError } from '../../../../base/cardumen-error.ts'
import { follow, type Following } from '../../../../kernel/follow.ts'
import type { Entry } from '../../../../platform/engine.ts'
import { JobBatch, type Turn } from './job-batch.ts'
import type { RunContext } from './run-record.ts'
import { type Batch, batchOf, batchPrefixOf, endOfBatch, jobCountAt, runnerJobsMax } from '../state/queue-rows.ts'
import type { RunTable } from './run-table.ts'
import { type Clock } from '../../../../platform/clock.ts'

const partJobsMax = 768
const largePartJobsMin = 32
/** After this long the jobs were not as quick as their queue expected, and the parts that still wait go back to it. */
const partWaitMsMax = 1_000

interface Part extends Batch {
  readonly jobCount: number
}

type BatchRow = Pick<Entry, 'key' | 'value' | 'revision'>

/** Follows the batches that queues hand to this member, carries each out once, and deletes it. */
export class JobBatches {
  readonly #context: RunContext
  readonly #table: RunTable
  readonly #parts = new Set<JobBatch>()
  readonly #batches = new Set<Promise<unknown>>()
  /** The line of each queue that has a batch here. */
  readonly #lines = new Map<string, Line>()
  /** The keys of the rows that exist as far as the watch has reported, since a new listing shows them again. */
  #seen = new Set<string>()
  #following: Following | undefined

  constructor(context: RunContext, table: RunTable) {
    this.#context = context
    this.#table = table
  }

  /** May be called again after it has failed. */
  async start(): Promise<void> {
    const { member } = this.#context
    this.#following ??= await follow(member, batchPrefixOf(member.address), {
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

  notifyInboxChanged(key: string): void {
    for (const part of this.#parts) part.notifyInboxChanged(key)
  }

  /** Resolves once every batch that has arrived so far has ended. */
  async settled(): Promise<void> {
    await Promise.all(this.#batches)
  }

  async close(): Promise<void> {
    for (const part of this.#parts) part.abandon()
    await this.#following?.close()
  }

  #onRow(row: BatchRow): void {
    if (this.#seen.has(row.key)) return
    this.#seen.add(row.key)
    const through: Promise<unknown> = this.#execute(row)
      .catch(ignoreCardumenError)
      .finally(() => this.#batches.delete(through))
    this.#batches.add(through)
  }

  async #execute(row: BatchRow): Promise<void> {
    const { engine, retry, offer } = this.#context
    const cleared = offer.row.beforeBatch(row.revision)
    if (cleared !== undefined) {
      await cleared
      if ((await retry(() => engine.get(row.key))) === undefined) return
    }
    const batch = batchOf(row)
    if (batch !== undefined) await Promise.all(partsOf(batch).map((part) => this.#executePart(part, row)))
    await retry(() => engine.transact({ then: endOfBatch(row.key) }))
  }

  async #executePart(part: Part, { key, revision }: BatchRow): Promise<void> {
    const queue = key.slice(0, key.lastIndexOf('/'))
    const line = this.#lines.get(queue) ?? new Line(this.#context.member.clock)
    this.#lines.set(queue, line)
    const turn = line.enter(part.jobCount)
    const execution = new JobBatch(this.#context, this.#table, turn)
    this.#parts.add(execution)
    try {
      await execution.execute(part, revision)
    } finally {
      this.#parts.delete(execution)
      turn.end()
      if (line.isEmpty && this.#lines.get(queue) === line) this.#lines.delete(queue)
    }
  }
}

/** The parts of one queue. */
class Line {
  readonly #clock: Clock
  /** The jobs of the parts that have their turn. */
  #jobs = 0
  #parts = 0
  #last: Promise<unknown> | undefined
  #onRoom: (() => void) | undefined

  constructor(clock: Clock) {
    this.#clock = clock
  }

  get isEmpty(): boolean {
    return this.#parts === 0
  }

  enter(jobCount: number): Turn {
    const [earlier, sinceMs] = [this.#last, this.#clock.now()]
    let state: 'waiting' | 'begun' | 'ended' = 'waiting'
    const wait = async (): Promise<boolean> => {
      await earlier
      while (this.#jobs > 0 && this.#jobs + jobCount > runnerJobsMax)
        await new Promise<void>((resolve) => (this.#onRoom = resolve))
      // A part that is alone always begins, however slow this member is.
      if (state === 'ended' || (this.#jobs > 0 && this.#clock.now() - sinceMs > partWaitMsMax)) return false
      state = 'begun'
      this.#jobs += jobCount
      return true
    }
    const begins = wait()
    // Threads and engine work on a large part while the next begins. Otherwise each of the three would wait for the other two.
    this.#last =
      jobCount < largePartJobsMin ? begins : begins.then(() => new Promise<void>((done) => this.#clock.soon(done)))
    this.#parts++
    const end = (): void => {
      if (state === 'begun') this.#jobs -= jobCount
      if (state !== 'ended') this.#parts--
      state = 'ended'
      this.#onRoom?.()
    }
    return { begins, end }
  }
}

/** The first part has all single jobs. */
function partsOf(batch: Batch): Part[] {
  let last = { ...batch, segments: [] as string[], jobCount: batch.keys.length }
  const parts = [last]
  for (const segment of batch.segments ?? []) {
    if (last.jobCount + jobCountAt(segment) > partJobsMax)
      parts.push((last = { ...batch, keys: [], segments: [], jobCount: 0 }))
    last.segments.push(segment)
    last.jobCount += jobCountAt(segment)
  }
  return parts
}
