/** A set of positions in the staging table, kept as the ranges that it lacks. A read of those finds only the rows that are new. */
import { positionMax, type Positions } from '../../platform/staging.ts'

export class PositionGaps {
  /** In ascending order. */
  readonly #gaps: Positions[] = [[0, positionMax]]

  /** It is cheapest to add positions in ascending order. */
  add(position: number): void {
    const at = this.#gaps.findLastIndex(([from]) => from <= position)
    const [from, to] = this.#gaps[at] ?? [0, -1]
    if (position > to) return
    const rest: Positions[] = [
      [from, position - 1],
      [position + 1, to],
    ]
    this.#gaps.splice(at, 1, ...rest.filter(([first, last]) => first <= last))
  }

  upTo(last: number): Positions[] {
    return this.#gaps.filter(([from]) => from <= last).map(([from, to]) => [from, Math.min(to, last)])
  }
}
