/** Limits how many runs of a work this member executes at once. */

export class Slots {
  /** Infinity if there is no limit. If it is lowered, the runs that have a slot keep it. */
  count: number
  #taken = 0

  constructor(count: number) {
    this.count = count
  }

  get isAnyFree(): boolean {
    return this.#taken < this.count
  }

  take(): void {
    this.#taken++
  }

  release(): void {
    this.#taken--
  }
}
