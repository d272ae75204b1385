/**
 * A member can have 1,024 calls in progress at another. If all of them waited for a guard or a transaction, the call
 * that ends the wait could not be sent, nor any other. The two bounds here keep some free.
 */
import { CardumenError } from '../../base/cardumen-error.ts'
import { Counters } from '../../base/counters.ts'
import type { Address } from '../../base/identifiers.ts'
import type { Signal } from '../../base/signal.ts'
import type { Waits } from '../../kernel/task-waits.ts'

const waitingCallsMax = 768
/** Each attempt waits for one object at a time. */
export const attemptsAtOnceMax = 128
/** With this code, the caller sends the call again after a pause. */
export const tooManyWait = new CardumenError(
  'lease-lost',
  `${waitingCallsMax} other calls of this member are waiting for guards or transactions at its owner.`,
)

/** The owner's side, for the objects of all its services. */
export class WaitingCalls {
  /** The objects whose current task is asynchronous, so that calls may wait behind it. */
  readonly busy = new Set<{ addWaits(to: Waits): void }>()
  readonly #counts = new Counters()

  /** If it returns true, `leave` must follow. */
  tryEnter(caller: Address): boolean {
    if (this.#counts.of(caller) >= waitingCallsMax) return false
    this.#counts.add(caller, 1)
    return true
  }

  leave(caller: Address): void {
    this.#counts.add(caller, -1)
  }
}

/** The caller's side: attempts of transactions begin in the order in which they ask. */
export class AttemptQueue {
  readonly #waiting = new Set<() => void>()
  #running = 0

  /** The attempt counts until `ended` aborts, which must not have happened yet. That also ends the wait. */
  enter(ended: Signal): Promise<void> {
    return new Promise((resolve) => {
      if (this.#running < attemptsAtOnceMax) {
        this.#running++
        resolve()
      } else this.#waiting.add(resolve)
      ended.addEventListener('abort', () => (this.#waiting.delete(resolve) ? resolve() : this.#onEnded()))
    })
  }

  #onEnded(): void {
    const [next] = this.#waiting
    if (next === undefined) return void this.#running--
    this.#waiting.delete(next)
    next()
  }
}
