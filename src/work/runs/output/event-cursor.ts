/**
 * Tracks one reader's position in the events that a run has emitted, for `run.events()`. It finds where to begin from
 * the options `after`, `tail` and `fromStep`, and turns the stored items into events. A position is an *offset*, the
 * number of an item in the run's stream.
 *
 * When a step runs again, the stream gets a *drop*, which tells readers to discard that step's earlier events. The
 * cursor skips the events that it already knows to be dropped. It also notices when old events have been deleted to
 * limit the stream's size, and reports them as missed or throws `compacted`.
 */
import { CardumenError } from '../../../base/cardumen-error.ts'
import { decode } from '../../../base/codec/codec.ts'
import type { Signal } from '../../../base/signal.ts'
import { type EventItem, shownTagOf, tailStart, type TailStart } from '../../../platform/run-output.ts'
import { throwIfCancelled } from '../../../platform/running-job.ts'
import { request } from '../../../core/store/engine-request.ts'
import type { EventsOptions, RunEvent } from '../../run-types.ts'
import { readHead } from '../state/output-rows.ts'
import { hasEnded, stoppedRun, unlessUnreadable } from '../state/rows.ts'
import { offsetOf, type OutputSource, pagesOf } from './output-reader.ts'

type CursorOptions = EventsOptions & { readonly [tailStart]?: TailStart }

export class EventCursor {
  /** The offset of the last item that was read, or 0. */
  #offset: number
  readonly #tail: number | undefined
  readonly #tailStart: TailStart | undefined
  /** Set until an event of this step has come. */
  #fromStep: string | undefined
  #needsSeek: boolean
  /** The head does not say where `#fromStep` begins, so the step may begin after any removed events. */
  #isSearching = false
  /** Whether the reader has received events, so that a gap is an error. */
  #hasBegun: boolean
  #missed = 0
  #hasSeenGap = false
  /** The steps whose events the reader has received. Undefined for a reader that resumes. */
  readonly #seen: Set<string> | undefined

  /**
   * @param mayHoldEvents - the reader begins at the start, but may have events from an earlier read, so it needs every
   * drop.
   */
  constructor({ after, tail, fromStep, [tailStart]: start }: CursorOptions, mayHoldEvents = false) {
    this.#offset = offsetOf(after)
    this.#hasBegun = this.#offset > 0
    this.#seen = this.#hasBegun || mayHoldEvents ? undefined : new Set()
    // A reader may resume after offset 0, which a child's event can have. It must not seek the tail again, since the
    // tail has moved. The start of a step has not moved.
    this.#needsSeek = tail === undefined ? !this.#hasBegun && fromStep !== undefined : (after ?? '') === ''
    if (!this.#needsSeek) return
    this.#tail = tail
    this.#tailStart = tail === undefined ? undefined : start
    this.#fromStep = fromStep
  }

  /** Where a reader with the same options would resume. */
  get offset(): number {
    return this.#fromStep === undefined ? this.#offset : 0
  }

  /** Continues where the last call has ended. */
  async *read(source: OutputSource, follow: boolean, signal: Signal | undefined): AsyncGenerator<RunEvent, void> {
    if (this.#needsSeek) await request(source.member, aboutEvents(source, follow, signal), () => this.#seek(source))
    for await (const page of pagesOf<EventItem>(source, 'events', { from: this.#offset, follow, signal })) {
      const { instance = 0, state } = page.run.row
      const removed = page.after - Math.max(this.#offset, instance)
      if (removed > 0 && this.#hasBegun && this.#offset > instance)
        throw new CardumenError(
          'compacted',
          `The run ${JSON.stringify(source.key)} no longer keeps the events after ${this.#offset}: read them again without "after".`,
        )
      if (removed > 0) this.#onRemoved(removed)
      const drops = new Map(page.head?.drops)
      for (const [index, item] of page.items.entries()) {
        throwIfCancelled(signal)
        this.#offset = page.after + index + 1
        const isDropped = item.kind === 'event' && this.#offset <= instance + (drops.get(item.step) ?? 0)
        const event = isDropped ? undefined : this.#eventOf(item, shownTagOf(item.step, instance))
        if (event !== undefined) yield event
      }
      if (this.#fromStep !== undefined && this.#hasSeenGap && !page.hasMore && hasEnded(state))
        throw new CardumenError(
          'compacted',
          `The run ${JSON.stringify(source.key)} keeps no events of the step ${JSON.stringify(this.#fromStep)}, and its oldest were removed: read without "fromStep".`,
        )
      if (follow && !page.hasMore && state.kind === 'stopped') throw stoppedRun(state.message)
    }
  }

  async #seek({ member, find }: OutputSource): Promise<void> {
    const { key, row } = await find()
    const head = row.hasOutput && (await readHead(member.engine, key).catch(unlessUnreadable))
    const start = head?.starts?.find(([tag]) => shownTagOf(tag, row.instance) === this.#fromStep)?.[1]
    const passed = this.#tail === undefined ? (start ?? 1) - 1 : (head?.events.last ?? 0) - this.#tail
    this.#offset = passed > 0 ? (row.instance ?? 0) + passed : 0
    if (this.#tailStart !== undefined) this.#offset = this.#tailStart.offset ??= this.#offset
    this.#isSearching = this.#fromStep !== undefined && start === undefined
    this.#needsSeek = false
  }

  #onRemoved(count: number): void {
    this.#missed += count
    this.#hasSeenGap = true
    // The step's first event was removed, so all remaining events come after it.
    if (!this.#isSearching) this.#fromStep = undefined
  }

  #eventOf(item: EventItem, step: string): RunEvent | undefined {
    const place = { offset: this.#offset, step, atMs: item.atMs }
    if (item.kind === 'drop') return this.#seen?.delete(step) === false ? undefined : { kind: 'drop', ...place }
    const missed = this.#missed
    this.#missed = 0
    if (this.#fromStep !== undefined && step !== this.#fromStep) return undefined
    this.#fromStep = undefined
    this.#hasBegun = true
    this.#seen?.add(step)
    // Decode a copy: the value may contain views of these bytes, which other readers share.
    return { kind: 'event', ...place, value: decode(item.value.slice()), ...(missed > 0 && { missed }) }
  }
}

/** A reader that follows waits for the engine as long as it takes. */
export function aboutEvents(
  { key }: OutputSource,
  follow: boolean,
  signal: Signal | undefined,
): Parameters<typeof request>[1] {
  return { subject: `events of run ${JSON.stringify(key)}`, signal, timeoutMs: follow ? Infinity : undefined }
}
