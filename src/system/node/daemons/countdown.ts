/**
 * A time limit for another process, which is not used up while this one cannot run. It counts its own ticks instead of
 * reading a clock. After a pause, an ordinary timer fires before the answers that arrived meanwhile are read.
 */
const tickMs = 100

export class Countdown {
  readonly #ending = new AbortController()
  /** Aborts when no time is left. */
  readonly signal: AbortSignal = this.#ending.signal
  readonly #timer = setInterval(() => this.#onTick(), tickMs)
  #leftMs: number

  constructor(durationMs: number) {
    this.#leftMs = durationMs
  }

  get leftMs(): number {
    return this.#leftMs
  }

  [Symbol.dispose](): void {
    clearInterval(this.#timer)
  }

  #onTick(): void {
    this.#leftMs = Math.max(0, this.#leftMs - tickMs)
    if (this.#leftMs === 0) this.#ending.abort()
  }
}
