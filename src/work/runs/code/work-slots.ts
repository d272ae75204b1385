/** Limits how many runs of a work this member executes at once. */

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
