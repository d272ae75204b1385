/**
 * Locks that may only be acquired in one order. An acquire against the order fails at once with `order-violated`,
 * whether or not another thread is waiting. The mistake thus shows in the first test instead of in production under
 * unlucky timing.
 *
 * Ranks are given, or the order is learned from the running program (`src/protocols/deadlock/lock-order.ts`). Each
 * thread creates its own `OrderedLocks` and gives the shared locks the same ranks; what is learned stays in that
 * thread. Held locks are counted per thread, and within `inTask` per task, since tasks of one thread hold locks
 * independently of each other. A task may release a lock that another task acquired.
 * `tryAcquire` is allowed in any order, because it never waits.
 */
import { AsyncLocalStorage } from 'node:async_hooks'
import { CardumenError, literalOf } from '../../base/cardumen-error.ts'
import {
  addLock,
  emptyLockOrder,
  type Inversion,
  type LockOrder,
  lockOrderLimits,
  noteAcquire,
} from '../../protocols/deadlock/lock-order.ts'
import { Holdable, type Lockable } from '../waiting/lock-hold.ts'
import { type AsyncWaitOptions, checkWaitOptions, type WaitOptions } from '../waiting/wait-options.ts'

/** How often each lock is held. */
type Held = Map<OrderedLock, number>

/** Prevents deadlocks by refusing to acquire its locks out of order. */
export class OrderedLocks {
  readonly #order: LockOrder = emptyLockOrder()
  readonly #heldByThread: Held = new Map()
  readonly #heldByTask = new AsyncLocalStorage<Held>()

  /**
   * Adds a lock to the order. Use the returned lock in its place. Without a rank, its position is learned.
   * @throws CardumenError `option-invalid` if the rank is not a finite number or the name is already in use,
   * `capacity-reached`
   */
  add(lock: Lockable, rank?: number): OrderedLock {
    if (rank !== undefined && !Number.isFinite(rank))
      throw new CardumenError(
        'option-invalid',
        `The rank of "${lock.name}" is ${literalOf(rank)}; it must be a finite number.`,
      )
    if (this.#order.followers.has(lock.name))
      throw new CardumenError('option-invalid', `This order already has a lock named "${lock.name}".`, {
        hint: 'Give each lock a different name: the order identifies locks by name.',
      })
    if (!addLock(this.#order, lock.name, rank))
      throw new CardumenError('capacity-reached', `An order can have at most ${lockOrderLimits.locksMax} locks.`)
    return new OrderedLock(lock, this.#order, () => this.#heldByTask.getStore() ?? this.#heldByThread)
  }

  /** Runs a task whose locks are counted separately from those of other tasks of this thread. */
  inTask<Result>(task: () => Result): Result {
    return this.#heldByTask.run(new Map(), task)
  }
}

/** A lock with its position in an order. Only the lock inside can be shared with other threads. */
export class OrderedLock extends Holdable implements Lockable {
  readonly #lock: Lockable
  readonly #order: LockOrder
  /** Returns the locks that the calling thread or task holds now. */
  readonly #held: () => Held
  /** Where each acquire was counted, since another task may release the lock. */
  readonly #countedIn: Held[] = []

  constructor(lock: Lockable, order: LockOrder, held: () => Held) {
    super()
    this.#lock = lock
    this.#order = order
    this.#held = held
  }

  get name(): string {
    return this.#lock.name
  }

  /** @throws CardumenError `order-violated`; and as the lock does */
  acquire(options?: WaitOptions): void {
    checkWaitOptions(options)
    this.#check()
    this.#lock.acquire(options)
    this.#count()
  }

  /** @throws CardumenError `order-violated`; and as the lock does */
  async acquireAsync(options?: AsyncWaitOptions): Promise<void> {
    checkWaitOptions(options)
    this.#check()
    await this.#lock.acquireAsync(options)
    this.#count()
  }

  tryAcquire(): boolean {
    const isTaken = this.#lock.tryAcquire()
    if (isTaken) this.#count()
    return isTaken
  }

  release(): void {
    this.#lock.release()
    const held = this.#countedIn.pop()
    const count = held?.get(this) ?? 0
    if (count > 1) held?.set(this, count - 1)
    else held?.delete(this)
  }

  #check(): void {
    const held = [...this.#held().keys()].map(({ name }) => name)
    const inversion = noteAcquire(this.#order, held, this.name)
    if (inversion !== undefined) throw violated(inversion, this.#order)
  }

  #count(): void {
    const held = this.#held()
    held.set(this, (held.get(this) ?? 0) + 1)
    this.#countedIn.push(held)
  }
}

function violated({ held, wanted, way }: Inversion, { ranks }: LockOrder): CardumenError {
  const [heldRank, wantedRank] = [ranks.get(held), ranks.get(wanted)]
  const why =
    heldRank !== undefined && wantedRank !== undefined
      ? `their ranks are ${heldRank} and ${wantedRank}`
      : `elsewhere the locks were acquired in the order ${way.join(', ')}`
  return new CardumenError('order-violated', `"${wanted}" must not be acquired while "${held}" is held: ${why}.`, {
    hint: `Acquire "${wanted}" first, or release "${held}" before acquiring it.`,
  })
}
