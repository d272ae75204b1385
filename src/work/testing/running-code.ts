/** The body of a step, or a function before its first step, as the time of a test sees it. */
import type { Signal } from '../../base/signal.ts'
import type { Cancel } from '../../platform/clock.ts'
import { graceMs } from '../replay/cancellation/cleanup.ts'
import { hang, Pause } from './mocks.ts'
import type { TestTime } from './test-time.ts'

/** It holds the time until it is closed, but for no longer than a worker would wait for it. */
export class RunningCode {
  readonly #time: TestTime
  readonly #signal: Signal
  readonly #limitAtMs: number
  #release: Cancel | undefined
  #cancelLimit: Cancel | undefined
  #isClosed = false

  /** @param limitAtMs - the earliest timeout or deadline that would abort it. */
  constructor(time: TestTime, signal: Signal, limitAtMs: number) {
    this.#time = time
    this.#signal = signal
    this.#limitAtMs = limitAtMs
    this.#hold()
    signal.addEventListener('abort', this.#onAbort)
  }

  get holdsTime(): boolean {
    return this.#release !== undefined
  }

  /** If the result is that of `hang` or `lasting`, the time goes on meanwhile, and an abort rejects it. */
  resultOf(result: unknown): unknown {
    if (result === hang()) return this.#pause(Infinity)
    if (!(result instanceof Pause)) return result
    return this.#pause(result.durationMs).then(() => this.resultOf(result.resume()))
  }

  close(): void {
    this.#isClosed = true
    this.#signal.removeEventListener('abort', this.#onAbort)
    this.#letGo()
  }

  async #pause(durationMs: number): Promise<void> {
    const { promise, resolve } = Promise.withResolvers<void>()
    const cancel = durationMs === Infinity ? undefined : this.#time.clock.after(durationMs, resolve)
    this.#signal.addEventListener('abort', () => resolve())
    this.#letGo()
    if (!this.#signal.aborted) await promise
    cancel?.()
    if (this.#signal.aborted) throw this.#signal.reason
    if (!this.#isClosed) this.#hold()
  }

  readonly #onAbort = (): void => {
    if (this.#release === undefined) return
    this.#cancelLimit?.()
    this.#cancelLimit = this.#time.passInRealTime(this.#time.nowMs + graceMs)
  }

  #hold(): void {
    this.#release = this.#time.hold()
    if (this.#limitAtMs > this.#time.nowMs) this.#cancelLimit = this.#time.passInRealTime(this.#limitAtMs)
  }

  #letGo(): void {
    this.#cancelLimit?.()
    this.#release?.()
    this.#release = undefined
  }
}
