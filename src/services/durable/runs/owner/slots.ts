/** Limits how many runs of a work this member has at once. Queues and single runs that wait for a slot get one in turn. */
import type { Clock } from '../../../../platform/clock.ts'

/** Returns whether it takes the free slot. If so, it gets another turn after the others. */
type Waiter = () => boolean

export class Slots {
  readonly #clock: Clock
  readonly #waiters = new Set<Waiter>()
  #count: number
  #taken = 0

  constructor(clock: Clock, count: number) {
    this.#clock = clock
    this.#count = count
  }

  /** Infinity if there is no limit. */
  get count(): number {
    return this.#count
  }

  /** The runs that have a slot keep it. */
  resize(count: number): void {
    this.#count = count
    this.#deal()
  }

  /** Whether the caller has got a slot, now or within the time. */
  take(withinMs: number): boolean | Promise<boolean> {
    if (this.#taken < this.#count) {
      this.#taken++
      return true
    }
    if (withinMs <= 0) return false
    return new Promise((resolve) => {
      const settle = (isTaken = true): boolean => {
        cancel()
        this.#waiters.delete(settle)
        resolve(isTaken)
        return isTaken
      }
      const cancel = this.#clock.after(withinMs, () => settle(false))
      this.#waiters.add(settle)
    })
  }

  /** A waiter that is in line already keeps its place. */
  wait(waiter: Waiter): void {
    // While a slot is free, no other waits.
    for (; this.#taken < this.#count; this.#taken++) if (!waiter()) return
    this.#waiters.add(waiter)
  }

  release(count = 1): void {
    this.#taken -= count
    this.#deal()
  }

  #deal(): void {
    const waiters = this.#waiters
    while (this.#taken < this.#count && waiters.size > 0) {
      const waiter = waiters.values().next().value as Waiter
      if (waiters.size > 1) {
        waiters.delete(waiter)
        waiters.add(waiter)
      }
      if (waiter()) this.#taken++
      else waiters.delete(waiter)
    }
  }
}
