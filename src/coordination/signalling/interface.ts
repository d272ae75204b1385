/** Semaphores that signal, and events. They have the methods of those for threads, but each returns a promise. */
import type { RequestOptions } from '../../core/store/engine-request.ts'
import type { AcquireOptions, AcquireUnitsOptions } from '../locks/interface.ts'

/** The options of `system.semaphore`. */
export interface SystemSemaphoreOptions {
  /** Whether units belong to their holder, and return if it dies. Default: true, unless it starts with no units. */
  readonly recover?: boolean | undefined
}

/** A stored count of units that belong to no member: one releases them, and another acquires them. */
export interface SignallingSemaphore {
  /** Waits until it has taken `count` units. @throws CardumenError `timed-out`, `cancelled`, `object-unknown` */
  acquireAsync(options?: AcquireUnitsOptions): Promise<void>
  /** Takes the units if they are available now. */
  tryAcquire(count?: number, options?: RequestOptions): Promise<boolean>
  /** For `await using held = await semaphore.holdAsync()`: releases the units at the end of the block. */
  holdAsync(options?: AcquireUnitsOptions): Promise<Disposable & AsyncDisposable>
  /** Adds units, at most once; any member may do so. @throws CardumenError `semaphore-overflow` */
  release(count?: number, options?: RequestOptions): Promise<void>
  /** Units available now. Each use reads the engine. */
  readonly value: Promise<number>
}

/** A stored flag that members can wait for. */
export interface SystemEvent {
  /** Ends all waits, even if it is cleared at once; later waits return immediately until it is cleared. */
  set(options?: RequestOptions): Promise<void>
  clear(options?: RequestOptions): Promise<void>
  /** Waits until the event is set. @throws CardumenError `timed-out`, `cancelled`, `object-unknown` */
  waitAsync(options?: AcquireOptions): Promise<void>
  /** Each use reads the engine. */
  readonly isSet: Promise<boolean>
}
