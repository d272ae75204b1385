/**
 * Schedules the work of one replayer (`replayer.ts`). A replayer works in *turns*, each in its own turn of the event
 * loop, so that the function's promises settle between two outcomes. At most one turn is scheduled at a time, and each
 * turn cancels the timer that the previous one set.
 */
import type { Cancel, Clock } from '../../platform/clock.ts'
import { inSharedTurn } from './shared-turn.ts'

export class Turns {
  isDue = false
  /** True from the end of an execution until another resumes the function. */
  isStopped = false
  #cancelTimer: Cancel | undefined
  readonly #clock: Clock
  readonly #onTurn: () => void
  /** Whether the next turn may begin a step's callback. If not, it is brief, and can share a turn with other runs. */
  readonly #mayBeginBody: () => boolean

  constructor(clock: Clock, onTurn: () => void, mayBeginBody: () => boolean) {
    this.#clock = clock
    this.#onTurn = onTurn
    this.#mayBeginBody = mayBeginBody
  }

  /** Schedules a turn, unless one is due already. A spurious call is harmless. */
  soon(): void {
    if (this.isDue || this.isStopped) return
    this.isDue = true
    // In a shared turn, a body that blocks the thread would count towards the durations of the bodies before it.
    if (this.#mayBeginBody()) this.#clock.soon(() => this.#take())
    else inSharedTurn(this.#clock, () => this.#take())
  }

  /** Calls `action` as soon as no turn is due. */
  afterDue(action: () => void): void {
    if (this.isDue) this.#clock.soon(() => this.afterDue(action))
    else action()
  }

  /** Calls `action` after this time, unless a turn comes first. */
  afterIdle(delayMs: number, action: () => void): void {
    this.#cancelTimer = this.#clock.after(delayMs, () => {
      if (!this.isDue) action()
    })
  }

  stop(): void {
    this.isStopped = true
    this.#cancelTimer?.()
  }

  resume(): void {
    this.isStopped = false
  }

  #take(): void {
    this.isDue = false
    this.#cancelTimer?.()
    if (!this.isStopped) this.#onTurn()
  }
}
