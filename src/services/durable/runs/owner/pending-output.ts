/** The output that a run's thread has sent and that is not stored yet. The limit on a run's events bounds it. */
import { logBytesMax, outputBytesOf, type OutputItem } from '../../../../platform/run-output.ts'
import { chunksBySize } from '../../../../base/chunks.ts'

/** One transaction takes this much, and one more item. */
const partBytesMax = 65_536

export class PendingOutput {
  /** The events and the lines of the log. */
  #items: OutputItem[] = []
  #progress: OutputItem | undefined
  #logBytes = 0
  #dropped: { readonly count: number; readonly atMs: number } | undefined

  add(item: OutputItem): void {
    if (item.kind === 'progress') this.#progress = item
    else this.#items.push(item)
    if (item.kind !== 'line') return
    this.#logBytes += outputBytesOf(item)
    if (this.#logBytes > 2 * logBytesMax) this.#dropOldestLines()
  }

  /** Each part fits into one transaction. */
  parts(): OutputItem[][] {
    const items = [this.#notice(), ...this.#items, this.#progress].filter((item) => item !== undefined)
    return chunksBySize(items, outputBytesOf, partBytesMax)
  }

  #notice(): OutputItem | undefined {
    if (this.#dropped === undefined) return undefined
    const { count, atMs } = this.#dropped
    return { kind: 'line', atMs, level: 'warn', text: `[${count} lines were left out while the engine did not answer]` }
  }

  /** While the engine is away, lines pile up that the log would not keep anyway. */
  #dropOldestLines(): void {
    this.#items = this.#items.filter((item) => {
      if (item.kind !== 'line' || this.#logBytes <= logBytesMax) return true
      this.#logBytes -= outputBytesOf(item)
      this.#dropped = { count: (this.#dropped?.count ?? 0) + 1, atMs: item.atMs }
      return false
    })
  }
}
