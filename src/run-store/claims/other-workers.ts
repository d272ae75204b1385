/**
 * Keeps a queue's order fair when its jobs need different workers. Suppose that a queue runs one job at a time, and its
 * oldest job belongs to a work that only another worker serves. The worker that is claiming must not take the free slot
 * for a younger job of its own.
 *
 * So a claim leaves *places* under the queue's limits to the jobs of other live workers, which `Offer.others` lists.
 * This class counts how many places those workers can still use. That is their number of free slots, so that busy
 * workers do not leave the queue idle. Workers that run no job of this queue usually get one place even so, or their
 * jobs could starve. The exact rules are at `Offer` (`src/platform/run-store.ts`).
 */
import type { Offer } from '../../platform/run-store.ts'
import { type Candidate, isInScope, type Lane } from './lines.ts'
import type { ClaimSource, LaneCount } from './source.ts'

type Other = Offer['others'][number]

/** Counts the places of other workers in one queue. */
export class OtherWorkers {
  readonly #others: readonly Other[]
  readonly #source: ClaimSource<Candidate>
  readonly #placesLeft = new Map<Other, number>()

  constructor(offer: Offer, source: ClaimSource<Candidate>) {
    this.#others = offer.others
    this.#source = source
  }

  serve(lane: Lane): boolean {
    return this.#others.some((other) => isInScope(other, lane))
  }

  havePlaceFor(lane: Lane): boolean {
    return this.#takerOf(lane) !== undefined
  }

  /** False if they have none left. */
  takePlace(lane: Lane): boolean {
    const taker = this.#takerOf(lane)
    if (taker !== undefined) this.#placesLeft.set(taker, this.#placesOf(taker, lane.queue) - 1)
    return taker !== undefined
  }

  #takerOf(lane: Lane): Other | undefined {
    return this.#others.find((other) => isInScope(other, lane) && this.#placesOf(other, lane.queue) > 0)
  }

  #placesOf(other: Other, queue: string): number {
    let places = this.#placesLeft.get(other)
    if (places === undefined) {
      const running = this.#source
        .runningOf(other.module)
        .filter((lane) => isInScope(other, lane) || other.workers?.includes(lane.owner ?? '') === true)
      const isAwaited = 'except' in other.routes && running.every((lane) => lane.queue !== queue)
      places = Math.max(other.slots - sumOf(running), isAwaited ? 1 : 0)
      this.#placesLeft.set(other, places)
    }
    return places
  }
}

function sumOf(lanes: readonly LaneCount[]): number {
  return lanes.reduce((sum, { count }) => sum + count, 0)
}
