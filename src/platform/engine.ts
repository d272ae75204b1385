/**
 * The engine: the one place where the members of a system agree. SQLite on one machine, PostgreSQL or etcd on several.
 *
 * Keys are strings, values are bytes. Every write has a revision; revisions only grow, whatever crashes, but may have
 * gaps. Transactions of one engine object that wait together may share a revision (`apply-transaction.ts`). Revisions
 * are sure to differ only between two writes of one key, and between the writes of two engine objects.
 *
 * Everything acknowledged is on disk. Each engine passes the same conformance suite (`test/conformance/engine.ts`). Every
 * method can fail with the CardumenErrors `closed`, `engine-failed`, `engine-refused` and `disk-full`, besides those
 * listed below. `executed` of a failed write is 'unknown' if it may have been committed; it is never committed after a
 * later write of the same engine object.
 */
import { BackgroundErrors } from '../base/background-errors.ts'
import type { CardumenError } from '../base/cardumen-error.ts'
import type { Revision } from '../base/identifiers.ts'
import type { Signal } from '../base/signal.ts'
import type { Encryption } from './encryption.ts'
import type { ObjectStore } from './object-store.ts'
import type { Condition } from './write-condition.ts'
import type { RunStore, RunWrite } from './run-store.ts'
import type { Query } from './sql-libraries.ts'
import type { Staging } from './staging.ts'
import type { SystemTime } from './system-time.ts'

export const operationsPerTransactionMax = 128
export const valueBytesMax = 1_048_576
export const keyBytesMax = 4_096
export const leaseTtlMsMin = 100
export const leaseTtlMsMax = 86_400_000
/** An event loop counts as blocked when it has not run for this long, plus up to a quarter. */
export const blockedMsMin = 1_600

export interface Engine {
  /** Unguessable, generated when the system was created; the same for every process that opens it. */
  readonly systemId: string
  /**
   * Why this engine object can no longer be used; its leases have ended and its watches have failed. Its thread died, its
   * state was removed or replaced (`state-damaged`), or the host was expelled (`engine-refused`).
   * Undefined while it works, and after `close`.
   */
  readonly failure: CardumenError | undefined
  /** Gets the errors that no caller receives: those of the engine's own tasks, and of the member that uses it. */
  readonly background: BackgroundErrors
  /** Why requests are failing now, for an engine that repeats them itself. It is the cause of a caller's timeout. */
  readonly lastError?: CardumenError | undefined
  /**
   * True if the engine is reached over a network. Its members may then be on several hosts, and may keep running while
   * it does not answer.
   */
  readonly isRemote?: boolean
  /** Durable runs and their queues. */
  readonly runs: RunStore
  /** Set if the engine's database can also keep files and large values. Its name is `database`. */
  readonly objectStore?: ObjectStore
  /** The space that `objectStore` takes. */
  readonly objectSpace?: ObjectSpace
  /** How many transactions with a put or a deletion this engine object was asked for. */
  readonly writeCount?: number
  /** Set if the transactions of a program can write to the engine's database. */
  readonly staging?: Staging
  /** Set if the system is encrypted. This engine object then encrypts users' values, and `unencrypted` stores them. */
  readonly encryption?: Encryption
  readonly unencrypted?: Engine
  /** Set if the engine has a clock of its own. */
  readonly time?: SystemTime
  /** Takes another sample for `time`. */
  measureTime?(): Promise<void>
  /**
   * Removes the old part of the log of changes, and of what else the engine keeps for a while. Members call it every few
   * minutes. It reports its errors to `background`. Unset if the engine needs no such call.
   */
  tidy?(): Promise<void>
  /**
   * Removes the values that were deleted or replaced by this revision from the log of changes, and from the engine's own files.
   * A watch that is still before the revision gets `compacted`. Unset if only the server's operator can do that.
   */
  forgetHistory?(upTo: Revision): Promise<void>
  /** Runs a statement in the engine's database, outside its schema. Set if programs can use that database too. */
  readonly query?: Query
  /** Reads the last committed entry, whichever process wrote it. */
  get(key: string): Promise<Entry | undefined>
  /**
   * Reads the entries that exist from one snapshot, in the order of `keys`. An engine offers this if it costs less than
   * a transaction of gets.
   */
  getMany?(keys: readonly string[]): Promise<readonly Entry[]>
  /** Returns entries in the order of their keys' UTF-8 bytes. All are from the same moment, `revision`. */
  list(prefix: string, options?: ListOptions): Promise<Listing>
  /**
   * Executes `then` if all conditions hold, and `otherwise` if not. Atomic and durable, with one revision.
   * Transactions of one engine object are executed in the order of the calls. So a transaction may be sent before one
   * that it depends on is acknowledged (guard it with a condition on an epoch key).
   * @throws CardumenError `transaction-too-large`, `value-too-large`, `lease-lost` (a put names an ended lease).
   */
  transact(transaction: Transaction): Promise<TransactionResult>
  put(key: string, value: Uint8Array, options?: { readonly lease?: LeaseId }): Promise<Revision>
  /** Resolves to the revision of the deletion, or to undefined if the key was absent. */
  delete(key: string): Promise<Revision | undefined>
  /**
   * Deletes a key while the engine refuses every transaction with `disk-full`. The deletion is not ordered with other
   * writes.
   */
  deleteWhileFull?(key: string): Promise<void>
  /**
   * Yields every change of keys under `prefix` with a revision >= `from`. Changes arrive in order, one batch per revision,
   * without loss or repetition. Ends when `signal` aborts or the engine closes. Say where it starts: without `from`, it
   * starts before this object's next write, but may miss what others write just after the call.
   * @throws CardumenError `compacted` if `from` is older than what the engine keeps: list again and watch from there.
   */
  watch(prefix: string, options?: WatchOptions): AsyncIterable<WatchBatch>
  /** `untilChanged` of `kernel/follow-prefix.ts`, for an engine where a watch that starts in the past is slow. */
  untilChanged?(key: string, after: Revision, signal: Signal): Promise<void>
  /**
   * Grants a lease that ends when this process dies (at once if its host notices), when it is revoked, or when it
   * was not renewed for `ttlMs`. The engine renews it automatically, off the main thread. Keys put under it are deleted
   * with it. etcd rounds `ttlMs` up to whole seconds, by default to at least 2.
   */
  grantLease(options: { readonly ttlMs: number }): Promise<Lease>
  /**
   * The leases that had rows when the server last started, failed over or was restored, and were not renewed since. In a
   * copy of a database, their holders are alive, and belong to the original. Call it after a write.
   */
  inheritedLeases?(): Promise<ReadonlySet<LeaseId>>
  /** While this process holds a lease, calls the listener soon after each restart or failover of the server. */
  onServerStarted?(listener: () => void): void
  /** Ends the lease of another process, which the caller has seen dead. Unset if the engine notices such deaths by itself. */
  endLeaseOfDead?(lease: LeaseId): Promise<void>
  /** Makes every open engine object of the system fail, this one included, as a restore does. Set if thin clients can exist. */
  endClients?(): Promise<void>
  /** Hints that the lease's holder may have died: the engine checks immediately instead of at its next interval. */
  suspect(lease: LeaseId): void
  /**
   * If this thread's event loop gets blocked, the thread that renews the leases sends the transaction. It is not
   * ordered with other writes, and may be executed twice, late or not at all. The engine must have granted a lease.
   * @param onMade - called when the event loop runs again, if the write was made.
   */
  whenBlocked?(transaction: Transaction, onMade?: () => void): StandingWrite
  close(): Promise<void>
  [Symbol.asyncDispose](): Promise<void>
}

export interface ObjectSpace {
  /** Includes unfinished uploads. Its cost grows with the number of objects. */
  usedBytes(): Promise<number>
  /** Lets new objects use the space of removed ones now, instead of when the database gets to it. */
  reclaim(): Promise<void>
}

/** A write that waits for the event loop to be blocked. It is made at most once. */
export interface StandingWrite {
  /** True from the moment when the other thread has decided to send it. */
  readonly isMade: boolean
  /** Holds the write back until `resume`. Returns false if it was already made. */
  suspend(): boolean
  resume(): void
  /** Returns false if the write was already made. */
  cancel(): boolean
}

export type LeaseId = string

export interface Entry {
  readonly key: string
  readonly value: Uint8Array
  /** The transaction that last wrote the key; serves as the fencing token for the value. */
  readonly revision: Revision
  /** The transaction that created the key after it was last absent. */
  readonly createdRevision: Revision
  readonly lease: LeaseId | undefined
}

export interface ListOptions {
  /** Returns only keys greater than this one, to continue an earlier listing. */
  readonly after?: string
  readonly entriesMax?: number
}

export interface Listing {
  readonly entries: readonly Entry[]
  readonly revision: Revision
  /** Whether there are more entries than `entriesMax`. */
  readonly more: boolean
}

/** Something about one row of the engine that must hold for a transaction. */
export type { Condition }

export type Operation =
  | {
      readonly kind: 'put'
      readonly key: string
      readonly value: Uint8Array
      readonly lease?: LeaseId
    }
  | { readonly kind: 'delete'; readonly key: string }
  | { readonly kind: 'get'; readonly key: string }

export interface Transaction {
  readonly conditions?: readonly Condition[]
  readonly then: readonly Operation[]
  readonly otherwise?: readonly Operation[]
  /** Writes of the run store. Their conditions count like `conditions`, and the rest like `then`. */
  readonly runs?: readonly RunWrite[] | undefined
  /** Set if `runs` are encrypted: what `mentionsIn` has found in them before, encrypted too. */
  readonly mentions?: Uint8Array | undefined
}

export interface TransactionResult {
  /** Whether the conditions held. */
  readonly succeeded: boolean
  /** The revision of this transaction if it wrote, otherwise one that includes all earlier writes. */
  readonly revision: Revision
  /**
   * The version of the runs and parts that it has written. If it has runs but neither writes nor gets a key, `revision`
   * has no meaning.
   */
  readonly version?: number | undefined
  /** One entry per `get` of the branch that was executed, in order. */
  readonly reads: readonly (Entry | undefined)[]
}

export interface WatchOptions {
  readonly from?: Revision
  /** Leaves out the keys that are longer than the prefix. */
  readonly isExact?: boolean
  readonly signal?: Signal
}

export interface WatchBatch {
  readonly revision: Revision
  readonly changes: readonly Change[]
}

export type Change =
  | { readonly kind: 'put'; readonly key: string; readonly value: Uint8Array; readonly lease: LeaseId | undefined }
  | { readonly kind: 'delete'; readonly key: string }

/**
 * A lease as its holder sees it. The object belongs to the engine object, and to the life of the process, that it was
 * granted to. It is useless to any other: waiting on it there may never end. Other programs refer to a lease by its `id`.
 */
export interface Lease {
  readonly id: LeaseId
  /** Resolves when the lease has ended, for any reason; never rejects. */
  readonly ended: Promise<void>
  /**
   * False from the moment when other processes may have ended the lease, judged by this host's clocks; permanently false
   * once it has ended. If no process has ended it by then, a late renewal may still succeed, and this becomes true again:
   * the engine has then confirmed that the lease, and the keys put under it, existed all the time. A lease that has ended,
   * or whose end is decided, is never renewed.
   */
  isLive(): boolean
  /**
   * Time until `isLive` becomes false unless a renewal succeeds; 0 or less if it is false already. Required of a remote
   * engine.
   */
  leftMs?(): number
  /**
   * Ends the lease and deletes the keys put under it; also resolves if it has ended already. Can fail like a write. After a
   * failure, the lease may still exist and continues to be renewed, and `isLive` stays accurate. Call `revoke` again until
   * it resolves, or close the engine, which gives up all of its leases.
   */
  revoke(): Promise<void>
}
