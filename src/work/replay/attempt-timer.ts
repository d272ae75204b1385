/**
 * Enforces the option `attemptTimeoutMs`, the time limit for one attempt of a run, on the thread that executes the run.
 * The timer cannot fire if that thread is blocked, so it tells the run's owner when it starts and stops, and the owner
 * keeps the same time.
 */
import { afterAnyDelay, type Cancel, type Clock } from '../../platform/clock.ts'
import { attemptTimerId, type FromReplayer } from '../model/execution-messages.ts'
import type { AttemptLimit } from '../model/journal.ts'

interface TimerThread {
  readonly clock: Clock
  send(message: FromReplayer, isUrgent: boolean): void
}

export class AttemptTimer {
  readonly #limit: AttemptLimit
  readonly #thread: TimerThread
  readonly #onTimeout: () => void
  #cancel: Cancel | undefined
  #isClosed = false

  constructor(limit: AttemptLimit, thread: TimerThread, onTimeout: () => void) {
    this.#limit = limit
    this.#thread = thread
    this.#onTimeout = onTimeout
  }

  /** Does nothing while the time is running, or once it is up. */
  start(): void {
    if (this.#cancel !== undefined || this.#isClosed) return
    this.#thread.send({ kind: 'attempting', limit: this.#limit }, true)
    this.#cancel = afterAnyDelay(this.#thread.clock, this.#limit.timeoutMs, () => {
      // Abort first, and only then tell the owner. If the abort blocks the thread, the owner's timer must still be
      // running.
      this.#isClosed = true
      this.#onTimeout()
      this.reset()
    })
  }

  /** The next `start` gets the whole time again. */
  reset(): void {
    if (this.#cancel === undefined) return
    this.#cancel()
    this.#cancel = undefined
    this.#thread.send({ kind: 'timed', id: attemptTimerId }, false)
  }

  close(): void {
    this.#isClosed = true
    this.#cancel?.()
    this.#cancel = undefined
  }
}
