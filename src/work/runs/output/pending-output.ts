/**
 * Buffers the events, log lines and progress that a run's function has produced, until the worker stores them
 * (`output-record.ts`).
 *
 * The buffer must not grow without limit while the engine is unreachable. A run keeps only its latest output anyway, up
 * to a fixed size. So when the buffer has twice that much, it discards the oldest items, and notes how many are missing
 * so that readers are told.
 */
import { eventsBytesMax, logBytesMax, outputBytesOf, type OutputItem } from '../../../platform/run-output.ts'
import { chunksBySize } from '../../../base/chunks.ts'
import { weightOf } from '../../../base/counted-lines.ts'

/** A transaction stores at most this many bytes, plus one item. */
const partBytesMax = 65_536

export class PendingOutput {
  /** The events and the lines of the log. */
  #items: OutputItem[] = []
  #progress: OutputItem | undefined
  #logBytes = 0
  #eventsBytes = 0
  #dropped: { readonly count: number; readonly atMs: number } | undefined
  /**
   * For each source that numbers its lines, an empty item with the number of the last discarded line.
   * `../state/line-counts.ts` works out the size of the gap from that.
   */
  #printedOffsets: Map<string, OutputItem> | undefined

  add(item: OutputItem): void {
    if (item.kind === 'progress') this.#progress = item
    else this.#items.push(item)
    if (item.kind === 'line') this.#logBytes += outputBytesOf(item)
    else if (item.kind !== 'progress') this.#eventsBytes += outputBytesOf(item)
    if (this.#eventsBytes > 2 * eventsBytesMax) this.#skipOldestEvents()
    if (this.#logBytes > 2 * logBytesMax) this.#dropOldestLines()
  }

  /** Each part fits into one transaction. */
  parts(): OutputItem[][] {
    const items = [this.#notice(), ...(this.#printedOffsets?.values() ?? []), ...this.#items, this.#progress].filter(
      (item) => item !== undefined,
    )
    return chunksBySize(items, outputBytesOf, partBytesMax)
  }

  #notice(): OutputItem | undefined {
    if (this.#dropped === undefined) return undefined
    const { count, atMs } = this.#dropped
    return {
      kind: 'line',
      atMs,
      level: 'warn',
      text: `[${count} lines were left out while the engine did not answer]`,
      weight: count,
    }
  }

  #skipOldestEvents(): void {
    const kept: OutputItem[] = []
    let skipped = 0
    for (const item of this.#items) {
      if (item.kind !== 'event' && item.kind !== 'drop') kept.push(item)
      else if (this.#eventsBytes > eventsBytesMax) {
        this.#eventsBytes -= outputBytesOf(item)
        skipped += 1 + (item.skipped ?? 0)
      } else {
        kept.push(skipped === 0 ? item : { ...item, skipped })
        skipped = 0
      }
    }
    this.#items = kept
  }

  /** During an engine outage, more lines can pile up than the log would keep. */
  #dropOldestLines(): void {
    this.#items = this.#items.filter((item) => {
      if (item.kind !== 'line' || this.#logBytes <= logBytesMax) return true
      this.#logBytes -= outputBytesOf(item)
      if (item.place !== undefined) {
        this.#printedOffsets ??= new Map()
        this.#printedOffsets.set(item.place.source, { ...item, text: '', weight: 0 })
      } else if (weightOf(item) > 0)
        this.#dropped = { count: (this.#dropped?.count ?? 0) + weightOf(item), atMs: item.atMs }
      return false
    })
  }
}
