/** What programs see of locks and semaphores. They have no server: members queue in the engine (`tickets.ts`). */
import type { Signal } from '../../base/signal.ts'

/** Limits the wait for a lock of the system. */
export interface AcquireOptions {
  /** Ends the wait with `cancelled`. It has no effect once the wait is over. */
  readonly signal?: Signal | undefined
  /** Ends the wait with `timed-out`. Default Infinity. 0 tries once, and waits up to 3 s each for the directory and the engine. */
  readonly timeoutMs?: number | undefined
}

/** The options of a wait for a semaphore of the system. */
export interface AcquireUnitsOptions extends AcquireOptions {
  /** Units to take together. Default 1. */
  readonly count?: number | undefined
}

/** One grant of a lock, or of units of a semaphore. */
export interface Hold extends Disposable, AsyncDisposable {
  /** Greater than the token of every earlier grant. Send it with each write, so that the store can refuse a former holder. */
  readonly token: number
  /** Aborts with `lease-lost` when another member may have taken over; also on release, and when the member leaves. */
  readonly signal: Signal
  /** Never fails, and does nothing the second time. */
  release(): void
}

/** A lock for all members of a system. It also excludes other tasks of the same member, and is not reentrant. */
export interface SystemLock {
  /**
   * For `await using hold = await lock.holdAsync()`. Keeps waiting while the engine is away.
   * @throws CardumenError `timed-out`, `cancelled`, `closed`, `lease-lost`, `option-invalid`, and errors of the directory.
   */
  holdAsync(options?: AcquireOptions): Promise<Hold>
  /** Like `holdAsync`, for use with `release`. */
  acquireAsync(options?: AcquireOptions): Promise<Hold>
  /** Releases what was acquired through this object. @throws CardumenError `not-held` */
  release(): void
}

/** A semaphore for all members of a system. The units of a member that dies become free. */
export interface SystemSemaphore {
  /** See `SystemLock.holdAsync`. */
  holdAsync(options?: AcquireUnitsOptions): Promise<Hold>
  /** Like `holdAsync`, for use with `release`. */
  acquireAsync(options?: AcquireUnitsOptions): Promise<Hold>
  /**
   * Releases the oldest `acquireAsync` of this object that took `count` units (default 1).
   * @throws CardumenError `not-held`
   */
  release(count?: number): void
}
