/**
 * Finds the partitions of a large bulk of staged rows ahead of the pass that applies them, so that a call in another
 * partition need not wait for that. It reads each row once, and only if such a call comes.
 */
import { isFullPage, positionMax } from '../../platform/staging.ts'
import { PositionGaps } from './position-gaps.ts'
import { type AbsorberParts, placeRow } from './staged-appliers.ts'

export class BulkSurvey {
  readonly #parts: AbsorberParts
  readonly #unread = new PositionGaps()
  readonly #partitions = new Set<string>()
  #latest: Promise<unknown> = Promise.resolve()
  /** The round that has yet to begin. One that is under way may miss a row that a new caller knows to be committed. */
  #next: Promise<void> | undefined
  #isClosed = false

  constructor(parts: AbsorberParts) {
    this.#parts = parts
  }

  /** True only if the partitions have no row left that was committed before the call. Never rejects. */
  async isClear(partitions: readonly string[]): Promise<boolean> {
    const isKnown = (): boolean => partitions.some((partition) => this.#partitions.has(partition))
    if (isKnown()) return false
    const round = (this.#next ??= this.#latest.then(() => this.#readNewRows()))
    // The caller then waits for the pass, and gets its error.
    const hasRead = round.then(() => true).catch(() => false)
    this.#latest = hasRead
    return (await hasRead) && !this.#isClosed && !isKnown()
  }

  close(): void {
    this.#isClosed = true
  }

  async #readNewRows(): Promise<void> {
    const { staging } = this.#parts
    this.#next = undefined
    for (let last = positionMax; !this.#isClosed;) {
      const rows = await staging.read(this.#unread.upTo(last))
      for (const { row, partitions } of await Promise.all(rows.map((each) => placeRow(this.#parts, each)))) {
        this.#unread.add(row.position)
        for (const partition of partitions) this.#partitions.add(partition)
      }
      if (!isFullPage(staging, rows)) return
      if (last === positionMax) last = (await staging.extent(positionMax)).last
    }
  }
}
