/**
 * `RLock`: a lock that its owner can acquire again, and must release as often.
 *
 * It consists of a `Lock` and a count in the same row, which only the owner changes and which is 0 while the lock is
 * free. The owner is a thread. All tasks (interleaved asynchronous functions) of that thread count as the owner, so an
 * `RLock` does not exclude them from each other; use `Lock` for that.
 */
import { CardumenError } from '../../base/cardumen-error.ts'
import { arena } from '../memory/arena.ts'
import { self } from '../memory/parties.ts'
import { primitive, primitiveRow } from '../memory/primitives.ts'
import { serve } from '../sending/remote.ts'
import type { Unpack } from '../sending/shareable.ts'
import { Hold, release } from './lock-hold.ts'
import { Lock, type LockOptions, newLock, ownerOfLock, recoverLock } from './lock.ts'
import { existing, Primitive, Site } from './site.ts'
import { type AsyncWaitOptions, checkWaitOptions, type WaitOptions } from './wait-options.ts'
import type { LeftWait } from './wait-table.ts'

/** The word of the count follows the words of the lock itself. */
const depthWord = primitive.own + 2
const depthMax = 2_147_483_647

/** A lock that its holder may acquire again, and must release as often. */
export class RLock extends Primitive {
  readonly #lock: Lock
  /** The lock's row; 0 if it lives in another process, which then keeps the count. */
  readonly #index: number

  constructor(options: LockOptions = {}) {
    const site = new Site('lock', options, ['name', 'fair'], () => newLock(options, 'reentrant lock'))
    super('rLock', site)
    this.#lock = new Lock(site.state === undefined ? options : existing(site.state))
    this.#index = site.handle.index
  }

  /** Whether the lock is held now. */
  get isHeld(): boolean {
    return this.#lock.isHeld
  }

  /**
   * Blocks until this thread owns the lock. If it already does, the count goes up by one.
   * @throws CardumenError `would-block`, `timed-out`, `interrupted`, `deadlock`, `holder-died`, `closed`
   */
  acquire(options?: WaitOptions): void {
    checkWaitOptions(options)
    if (this.#tryReenter(self())) return
    this.#lock.acquire(options)
    this.#begin()
  }

  /** @throws CardumenError `holder-died`, `closed` */
  tryAcquire(): boolean {
    return this.#tryFor(self())
  }

  /** Like `acquire`, but awaitable. */
  async acquireAsync(options?: AsyncWaitOptions): Promise<void> {
    checkWaitOptions(options)
    if (this.#tryReenter(self())) return
    await this.#lock.acquireAsync(options)
    this.#begin()
  }

  /** @throws CardumenError `not-held`, `not-owner`, `closed` */
  release(): void {
    this.#releaseFor(self())
  }

  /** For `using held = lock.hold()`. */
  hold(options?: WaitOptions): Disposable {
    this.acquire(options)
    return new Hold(this, release)
  }

  /** For `using held = await lock.holdAsync()`. */
  async holdAsync(options?: AsyncWaitOptions): Promise<Disposable> {
    await this.acquireAsync(options)
    return new Hold(this, release)
  }

  override close(): void {
    this.#lock.close()
  }

  override [serve](party: number, operation: string, argument: unknown, options: AsyncWaitOptions): unknown {
    switch (operation) {
      case 'acquire':
        return this.#acquireFor(party, options)
      case 'tryAcquire':
        return this.#tryFor(party)
      case 'release':
        return this.#releaseFor(party)
      default:
        return this.#lock[serve](party, operation, argument, options)
    }
  }

  async #acquireFor(party: number, options: AsyncWaitOptions): Promise<void> {
    if (this.#tryReenter(party)) return
    await this.#lock[serve](party, 'acquire', undefined, options)
    this.#begin()
  }

  #tryFor(party: number): boolean {
    if (this.#tryReenter(party)) return true
    if (this.#lock[serve](party, 'tryAcquire', undefined, {}) !== true) return false
    this.#begin()
    return true
  }

  #tryReenter(party: number): boolean {
    if (this.#index === 0 || ownerOfLock(this.#index) !== party || !this.#lock.isHeld) return false
    const { words } = arena()
    const at = primitiveRow(this.#index) + depthWord
    const depth = words[at] ?? 0
    if (depth >= depthMax)
      throw new CardumenError('capacity-reached', `Lock "${this.name}" was acquired too many times by its owner.`)
    words[at] = depth + 1
    return true
  }

  #begin(): void {
    if (this.#index === 0) return
    const { words } = arena()
    const at = primitiveRow(this.#index) + depthWord
    // Adds to the count, since another task of this thread may have acquired the lock again before this one learned
    // that they own it.
    words[at] = (words[at] ?? 0) + 1
  }

  #releaseFor(party: number): void {
    const { words } = arena()
    const at = primitiveRow(this.#index) + depthWord
    if (ownerOfLock(this.#index) === party && this.#lock.isHeld) {
      const depth = words[at] ?? 0
      words[at] = Math.max(0, depth - 1)
      if (depth > 1) return
    }
    this.#lock[serve](party, 'release', undefined, {})
  }
}

/** Like `recoverLock`, but also resets the count for the next owner. */
export function recoverReentrantLock(index: number, dead: number, left: readonly LeftWait[]): void {
  if (ownerOfLock(index) === dead) arena().words[primitiveRow(index) + depthWord] = 0
  recoverLock(index, dead, left)
}

export const unpackRLock: Unpack = (source) => new RLock(existing(source))
