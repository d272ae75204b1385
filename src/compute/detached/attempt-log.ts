/** Copies the reports of one attempt into the log of its run. */
import type { LineCount, LogLevel } from '../../platform/run-output.ts'
import type { Report } from './interface.ts'

type Print = (level: LogLevel, line: string, count: LineCount) => void

export class AttemptLog {
  readonly #origin: { readonly source: string; readonly label: string }
  readonly #print: Print
  #numbers = { end: 0, printed: 0 }

  /** @param label - the prefix of its lines. */
  constructor(attempt: string, label: string, print: Print) {
    this.#origin = { source: attempt, label }
    this.#print = print
  }

  /** For the next poll. */
  get after(): number {
    return this.#numbers.end
  }

  add({ lines, numbers = this.#numbers, outcome }: Omit<Report, 'pid'>): void {
    const { after } = this
    for (const [index, line] of lines.entries()) {
      const place = { ...this.#origin, end: numbers.end - lines.length + index + 1 }
      this.#print(line.level, this.#origin.label + line.text, { place })
    }
    this.#numbers = numbers
    // A printed offset reveals the loss of the last lines: to the log's rate, or with their daemon.
    const end = outcome === undefined ? this.#numbers.end : this.#numbers.printed
    if (end > after) this.#print('warn', '', { weight: 0, place: { ...this.#origin, end } })
  }
}
