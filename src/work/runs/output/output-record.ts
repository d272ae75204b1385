/**
 * Stores the *output* of a run while a worker executes it: the events that the function emits, its log lines, and its
 * progress (`../state/output-rows.ts` has the format). It also deletes the oldest output when a run has too much. The
 * worker makes one call at a time, except for `add`.
 *
 * Items wait briefly, so that many share a commit. If the worker records a step sooner, the items are stored before or
 * with that record. So a step's events are durable no later than its outcome, and a short step needs no extra commit.
 */
import { recoverWith } from '../../../base/cardumen-error.ts'
import type { Wakeup } from '../../../base/wakeup.ts'
import type { Member } from '../../../kernel/member.ts'
import type { Cancel } from '../../../platform/clock.ts'
import type { Engine } from '../../../platform/engine.ts'
import type { Entry } from '../../model/journal.ts'
import { type EarlierEvents, eventsBytesMax, logBytesMax, type OutputItem } from '../../../platform/run-output.ts'
import type { PartWrite } from '../../../platform/run-store.ts'
import type { Retry } from '../../../core/store/retry.ts'
import {
  type Extent,
  firstHead,
  type Head,
  inGeneration,
  lastOffsetOf,
  putHead,
  readHead,
  type Stream,
  streamPrefixOf,
  streams,
  withItems,
} from '../state/output-rows.ts'
import { partsBelow } from '../state/run-parts.ts'
import { generationOf, runIdOf, type RunRow } from '../state/rows.ts'
import { PendingOutput } from './pending-output.ts'

/** An item waits at least `holdMs`. Commits that carry only output are at least `everyMs` apart. */
const eventPace = { holdMs: 0, everyMs: 25 }
const otherPace = { holdMs: 200, everyMs: 1_000 }
const keptBytesMax = { events: eventsBytesMax, log: logBytesMax }
/** A stream is trimmed when it is this much over its size, so that one commit removes many rows. */
const trimRatio = 1.25
const deletionsAtOnce = 100
/** Items share a transaction with at most this many entries, since more may need all its operations. */
const entriesBesideItemsMax = 8

/** The parts of the run's record that its output needs. */
interface OutputOwner {
  readonly context: { readonly member: Member; readonly engine: Engine; readonly retry: Retry }
  readonly key: string
  readonly row: RunRow
  readonly wakeup: Wakeup
  commitOutput(writes: readonly PartWrite[]): Promise<void>
}

/** Output writes that must be committed together with journal entries. */
interface OutputShare {
  readonly writes: readonly PartWrite[]
  onCommitted(): void
  /** Stores the output by itself. Call this if the shared transaction was refused. */
  storeAlone(): Promise<void>
}

export class OutputRecord {
  /** Whether the owner should call `flush` now. */
  isDue = false
  readonly #owner: OutputOwner
  #pending: PendingOutput | undefined
  /** Undefined until the stored head is read. */
  #head: Head | undefined
  #timer: { readonly dueMs: number; readonly cancel: Cancel } | undefined
  #flushedAtMs = -Infinity

  constructor(owner: OutputOwner) {
    this.#owner = owner
    if (owner.row.hasOutput !== true) this.#head = firstHead
  }

  add(item: OutputItem): void {
    const { clock } = this.#owner.context.member
    this.#pending ??= new PendingOutput()
    this.#pending.add(item)
    const { holdMs, everyMs } = item.kind === 'event' || item.kind === 'drop' ? eventPace : otherPace
    const nowMs = clock.now()
    const dueMs = Math.max(nowMs + holdMs, this.#flushedAtMs + everyMs)
    if (dueMs >= (this.#timer?.dueMs ?? Infinity)) return
    this.#timer?.cancel()
    const cancel = clock.after(Math.ceil(dueMs - nowMs), () => {
      this.isDue = true
      this.#owner.wakeup.wake()
    })
    this.#timer = { dueMs, cancel }
  }

  async flush(): Promise<void> {
    if (this.#timer !== undefined) this.#flushedAtMs = this.#owner.context.member.clock.now()
    await this.#storeAll(this.#takeParts())
  }

  /** Flushes first, since the next execution must know of every step that has events. */
  async earlierEvents(): Promise<EarlierEvents> {
    await this.flush()
    const { open } = await this.#currentHead()
    return { open }
  }

  /**
   * Returns the pending output that fits into the transaction of these entries, and stores the rest now. It waits only if
   * it needs the engine, so that the end of a job is written before the claim for its slot.
   */
  shareOf(entries: readonly Entry[]): OutputShare | Promise<OutputShare> {
    const parts = this.#takeParts()
    const last = (entries.length > entriesBesideItemsMax ? undefined : parts.pop()) ?? []
    const known = this.#head
    if (known !== undefined && parts.length === 0 && !streams.some((stream) => needsTrimming(known, stream)))
      return this.#share(this.#ofThisRun(known), last, entries)
    return this.#storeAll(parts).then(async () => this.#share(await this.#trimmedHead(), last, entries))
  }

  #share(before: Head, last: readonly OutputItem[], entries: readonly Entry[]): OutputShare {
    const { head, writes } = withItems(before, last, entries)
    return {
      writes,
      onCommitted: () => {
        this.#head = head
      },
      storeAlone: () => (last.length > 0 ? this.#store(last) : Promise.resolve()),
    }
  }

  close(): void {
    this.#timer?.cancel()
    this.#timer = undefined
    this.isDue = false
  }

  #takeParts(): OutputItem[][] {
    const parts = this.#pending?.parts() ?? []
    this.#pending = undefined
    this.close()
    return parts
  }

  async #storeAll(parts: readonly OutputItem[][]): Promise<void> {
    for (const part of parts) await this.#store(part)
  }

  async #store(items: readonly OutputItem[]): Promise<void> {
    const { head, writes } = withItems(await this.#trimmedHead(), items, [])
    await this.#owner.commitOutput(writes)
    this.#head = head
  }

  async #currentHead(): Promise<Head> {
    this.#head ??= await this.#owner.context.retry(() => this.#readHead())
    return this.#ofThisRun(this.#head)
  }

  #ofThisRun(head: Head): Head {
    const { row } = this.#owner
    return { ...inGeneration(head, generationOf(row)), runId: runIdOf(row) }
  }

  /** A damaged head must not stop the run, so it is rebuilt from the rows of the streams. */
  async #readHead(): Promise<Head> {
    const { context, key } = this.#owner
    const head = await readHead(context.engine, key).catch(recoverWith(undefined, 'state-damaged'))
    if (head !== undefined) return head
    const events = await this.#measure('events')
    const log = await this.#measure('log')
    const generation = generationOf(this.#owner.row)
    return { ...firstHead, events, log, generation, open: events.last > 0 ? 'all' : [] }
  }

  async #measure(stream: Stream): Promise<Extent> {
    let extent = firstHead[stream]
    for (const entry of await partsBelow(this.#owner.context.engine, this.#owner.key, streamPrefixOf(stream)))
      extent = { last: lastOffsetOf(entry), keptBytes: extent.keptBytes + entry.value.length }
    return extent
  }

  /** Removes the oldest rows of streams that are too large. */
  async #trimmedHead(): Promise<Head> {
    const { engine, retry } = this.#owner.context
    const { key } = this.#owner
    let head = await this.#currentHead()
    for (const stream of streams)
      for (let hasMore = needsTrimming(head, stream); hasMore;) {
        const entries = await retry(() =>
          engine.runs.parts(key, { prefix: streamPrefixOf(stream), partsMax: deletionsAtOnce }),
        )
        const deletions: PartWrite[] = []
        let { keptBytes } = head[stream]
        for (const entry of entries) {
          if (keptBytes - entry.value.length < keptBytesMax[stream]) break
          keptBytes -= entry.value.length
          deletions.push({ name: entry.name })
        }
        if (deletions.length === 0) break
        head = { ...head, [stream]: { ...head[stream], keptBytes } }
        await this.#owner.commitOutput([...deletions, putHead(head)])
        this.#head = head
        hasMore = deletions.length === deletionsAtOnce
      }
    return head
  }
}

function needsTrimming(head: Head, stream: Stream): boolean {
  return head[stream].keptBytes > keptBytesMax[stream] * trimRatio
}
