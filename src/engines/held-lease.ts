/**
 * A lease as its holder sees it, on the main thread.
 *
 * The time until which it is held is in memory shared with the engine's thread. So `isLive()` is correct even in a program
 * whose event loop was blocked; `ended` resolves as soon as the loop continues.
 */
import type { Lease, LeaseId } from '../platform/engine.ts'
import { monotonicMs } from './monotonic.ts'

/**
 * A deadline is two BigInt64. The first is a microsecond of the monotonic clock, 0 once the lease has ended. That clock
 * stands still while the machine is suspended, but an engine on other machines does not. Such an engine also sets the
 * second, a millisecond of the wall clock, and the earlier of the two counts.
 */
export const deadlineBytes = 16

export class HeldLease implements Lease {
  readonly id: LeaseId
  readonly #ending = Promise.withResolvers<void>()
  readonly ended = this.#ending.promise
  readonly #deadline: BigInt64Array
  readonly #revoke: () => Promise<void>
  #isEnded = false

  constructor(id: LeaseId, deadline: SharedArrayBuffer, revoke: () => Promise<void>) {
    this.id = id
    this.#deadline = new BigInt64Array(deadline)
    this.#revoke = revoke
  }

  isLive(): boolean {
    return this.leftMs() > 0
  }

  leftMs(): number {
    if (this.#isEnded) return 0
    const leftMs = Number(Atomics.load(this.#deadline, 0)) / 1_000 - monotonicMs()
    const wallMs = Number(Atomics.load(this.#deadline, 1))
    return wallMs === 0 ? leftMs : Math.min(leftMs, wallMs - Date.now())
  }

  /** Also resolves if the lease has already ended. */
  revoke(): Promise<void> {
    return this.#isEnded ? Promise.resolve() : this.#revoke()
  }

  /** Called by the engine. */
  end(): void {
    this.#isEnded = true
    this.#ending.resolve()
  }
}
