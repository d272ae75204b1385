/**
 * Acquires several locks at once, or none. No thread holds one of them while it waits for another, so no cycle can
 * arise (Havender, 1968).
 *
 * It waits for one lock while holding none, and then tries the others. If one of these is taken, it releases everything
 * and next waits for that one, so it sleeps until the missing lock is free instead of retrying in a loop.
 * A caller that needs many contended locks may be overtaken by others for a long time. If that matters, use an order
 * instead.
 */
import { CardumenError } from '../../base/cardumen-error.ts'
import { Hold, type Lockable } from '../waiting/lock-hold.ts'
import {
  type AsyncWaitOptions,
  cancelled,
  checkWaitOptions,
  countdown,
  timedOut,
  type WaitOptions,
} from '../waiting/wait-options.ts'

/**
 * Blocks until this thread holds all the locks. Disposing the result releases them once, in reverse order.
 * @throws CardumenError as `acquire` of the locks does (then none is held); `option-invalid` if a lock is listed twice
 */
export function acquireAll(locks: readonly Lockable[], options?: WaitOptions): Disposable {
  checkWaitOptions(options)
  assertDistinct(locks)
  const remaining = countdown(options)
  for (let next = locks[0]; next !== undefined;) {
    next.acquire(remaining())
    next = takeOthers(locks, next)
    if (next !== undefined) throwIfOver(locks, next, options, remaining())
  }
  return new Hold(locks, releaseAll)
}

/** Like `acquireAll`, but awaitable. A lock that is held counts as busy, even if a task of this thread holds it. */
export async function acquireAllAsync(locks: readonly Lockable[], options?: AsyncWaitOptions): Promise<Disposable> {
  checkWaitOptions(options)
  assertDistinct(locks)
  const remaining = countdown(options)
  for (let next = locks[0]; next !== undefined;) {
    await next.acquireAsync(remaining())
    next = takeOthers(locks, next)
    if (next !== undefined) throwIfOver(locks, next, options, remaining())
  }
  return new Hold(locks, releaseAll)
}

function assertDistinct(locks: readonly Lockable[]): void {
  const twice = locks.find((lock, at) => locks.indexOf(lock) !== at)
  if (twice !== undefined) throw new CardumenError('option-invalid', `"${twice.name}" is listed twice.`)
}

/** Takes all other locks while `first` is held. If one is busy, releases everything and returns that lock. */
function takeOthers(locks: readonly Lockable[], first: Lockable): Lockable | undefined {
  const taken = [first]
  try {
    for (const lock of locks) {
      if (lock === first) continue
      if (!lock.tryAcquire()) return lock
      taken.push(lock)
    }
    return undefined
  } finally {
    if (taken.length < locks.length) releaseAll(taken)
  }
}

function throwIfOver(locks: readonly Lockable[], busy: Lockable, options?: AsyncWaitOptions, left?: WaitOptions): void {
  if (options?.signal?.aborted === true) throw cancelled(`"${busy.name}"`, options.signal)
  if (left?.timeoutMs !== 0) return
  const names = locks.map(({ name }) => `"${name}"`).join(', ')
  throw timedOut(`${names} together: "${busy.name}" was busy`, options)
}

/** Releases in reverse order. If one lock cannot be released, the others still are. */
function releaseAll(locks: readonly Lockable[]): void {
  const errors: unknown[] = []
  for (const lock of [...locks].reverse()) {
    try {
      lock.release()
    } catch (error) {
      errors.push(error)
    }
  }
  if (errors.length > 0) throw errors[0]
}
