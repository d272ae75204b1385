/**
 * Counts the free *slots* of one `serve` call, which limit how many runs this worker executes at once. A worker claims
 * runs only for its free slots, and a run frees its slot when it ends or begins to wait. This limit is local to the
 * process; the limits of a queue apply across all workers, and the run store enforces those.
 */

export class Slots {
  /** Infinity if there is no limit. If it is lowered, the runs that have a slot keep it. */
  count: number
  #taken = 0

  constructor(count: number) {
    this.count = count
  }

  get free(): number {
    return Math.max(0, this.count - this.#taken)
  }

  take(count = 1): void {
    this.#taken += count
  }

  release(count = 1): void {
    this.#taken -= count
  }
}
