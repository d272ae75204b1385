/** Limits how many runs of a work this member has at once. Those that wait for a slot get one in turn. */
import type { Clock } from '../../../../platform/clock.ts'

export class Slots {
  readonly #clock: Clock
  readonly #count: number
  /** The keys of the runs that have a slot. */
  readonly #holders = new Set<string>()
  readonly #waiting = new Map<string, (isTaken: boolean) => void>()

  constructor(clock: Clock, count: number) {
    this.#clock = clock
    this.#count = count
  }

  /** Whether the run has a slot now, or has got one within the time. A run that has one keeps it. */
  take(key: string, withinMs: number): boolean | Promise<boolean> {
    if (this.#holders.size < this.#count) this.#holders.add(key)
    if (this.#holders.has(key)) return true
    if (withinMs <= 0 || this.#waiting.has(key)) return false
    return new Promise((resolve) => {
      const settle = (isTaken: boolean): void => {
        cancel()
        this.#waiting.delete(key)
        resolve(isTaken)
      }
      const cancel = this.#clock.after(withinMs, () => settle(false))
      this.#waiting.set(key, settle)
    })
  }

  release(key: string): void {
    if (!this.#holders.delete(key)) return
    const [next] = this.#waiting
    if (next === undefined) return
    this.#holders.add(next[0])
    next[1](true)
  }
}
