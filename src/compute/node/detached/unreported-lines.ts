/**
 * The lines of an attempt on their way to its run. The program never waits for them: the oldest are dropped instead.
 * Lines are numbered, so the log counts those that never arrive, and skips those that arrive twice.
 */
import type { Line, Report } from '../../detached/interface.ts'

/** Reports of this size stay within the rate of a run's log. */
const reportBytesMax = 65_536
const unreportedBytesMax = 1_048_576
const lineOverheadBytes = 64

export class UnreportedLines {
  readonly #lines: Line[] = []
  #sizeBytes = 0
  #droppedCount = 0
  /** The latest report, and the number of its last line. */
  #sent: { readonly lines: readonly Line[]; readonly end: number } = { lines: [], end: 0 }

  get isEmpty(): boolean {
    return this.#lines.length === 0
  }

  get fitsOneReport(): boolean {
    return this.#sizeBytes <= reportBytesMax
  }

  add(level: Line['level'], texts: readonly string[]): void {
    for (const text of texts) {
      this.#lines.push({ level, text })
      this.#sizeBytes += sizeOf(text)
    }
    this.#droppedCount += this.#take(this.#sizeBytes - unreportedBytesMax).length
  }

  /** @param after - the last number that the caller has got. If it lacks the latest report, it gets that again. */
  report(after: number): Pick<Report, 'lines' | 'numbers'> {
    if (after >= this.#sent.end) {
      const lines = this.#take(reportBytesMax)
      this.#sent = { lines, end: this.#sent.end + this.#droppedCount + lines.length }
      this.#droppedCount = 0
    }
    const { lines, end } = this.#sent
    return { lines, numbers: { end, printed: end + this.#droppedCount + this.#lines.length } }
  }

  /** Frees the lines of the latest report. */
  forgetSent(): void {
    this.#sent = { ...this.#sent, lines: [] }
  }

  /** Removes and returns the oldest lines, until they add up to at least `sizeBytes` or none is left. */
  #take(sizeBytes: number): Line[] {
    const keptBytes = this.#sizeBytes - sizeBytes
    let count = 0
    for (const { text } of this.#lines) {
      if (this.#sizeBytes <= keptBytes) break
      this.#sizeBytes -= sizeOf(text)
      count++
    }
    return this.#lines.splice(0, count)
  }
}

function sizeOf(text: string): number {
  return Buffer.byteLength(text) + lineOverheadBytes
}
