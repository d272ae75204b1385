/**
 * The base class of the real engines. An *engine* is the database that holds a system's jobs and other shared state,
 * and each has a worker thread beside the main one (`engine-thread.ts`).
 *
 * This class is the part that they share on the main thread. It validates writes, and shuts down exactly once, by
 * `close` or after a failure. It also tracks this process's *leases*. A lease is a proof of life that the thread keeps
 * renewing; when it ends, the rows that were written under it are deleted. A subclass adds how to read, commit and
 * watch.
 */
import { warnOnProcess } from '../os/process-warning.ts'
import { BackgroundErrors } from '../base/background-errors.ts'
import { CardumenError, restated } from '../base/cardumen-error.ts'
import type { Revision } from '../base/identifiers.ts'
import { changesRun, type Done } from '../platform/apply-transaction.ts'
import { type CheckedTransaction, checkLeaseTtl, checkTransaction, copied } from '../platform/checked-transaction.ts'
import type { Lease, LeaseId, Operation, StandingWrite, Transaction, TransactionResult } from '../platform/engine.ts'
import { withRunMentions } from '../platform/run-mentions.ts'
import type { EngineThread, News } from './engine-thread.ts'
import { monotonicMs } from './monotonic.ts'
import { SharedStandingWrite } from './standing-writes.ts'
import { realDateMs } from '../os/own-reading.ts'

/**
 * A lease's expiry is two BigInt64 values. The first is in microseconds of the monotonic clock, and 0 once the lease has
 * ended. That clock stops while the machine is suspended, but a remote engine keeps running. So a remote engine also
 * sets the second value, in milliseconds of the wall clock, and the earlier of the two counts.
 */
const deadlineBytes = 16

export abstract class ThreadedEngine {
  readonly systemId: string
  readonly background: BackgroundErrors = new BackgroundErrors(warnOnProcess)
  protected startedThread: EngineThread | undefined
  readonly #startThread: () => EngineThread
  readonly #leases = new Map<LeaseId, HeldLease>()
  /** The writes registered with `whenBlocked` whose caller wants to be told when they have been made. */
  readonly #awaited = new Map<SharedStandingWrite, () => void>()
  #failure: CardumenError | undefined
  #writeCount = 0
  #isClosed = false
  #closing: Promise<void> | undefined

  /** @param thread - a function is called when the thread is first needed. */
  constructor(systemId: string, thread: EngineThread | (() => EngineThread)) {
    this.systemId = systemId
    this.#startThread = typeof thread === 'function' ? thread : () => thread
    if (typeof thread !== 'function') this.#adopt(thread)
  }

  protected get thread(): EngineThread {
    return this.startedThread ?? this.#adopt(this.#startThread())
  }

  #adopt(thread: EngineThread): EngineThread {
    thread.handle({
      onCommitted: (news) => this.onCommitted?.(news),
      onLeaseEnded: (id) => this.#onLeaseEnded(id),
      onBlocked: () => this.#onBlocked(),
      onBackgroundError: (task, error) => this.background.report(task, error),
      onFailed: (error) => this.fail(error),
    })
    this.startedThread = thread
    return thread
  }

  get failure(): CardumenError | undefined {
    return this.#failure
  }

  get writeCount(): number {
    return this.#writeCount
  }

  transact(transaction: Transaction): Promise<TransactionResult> {
    return this.#write(transaction, resultOf)
  }

  put(key: string, value: Uint8Array, options: { readonly lease?: LeaseId } = {}): Promise<Revision> {
    const { lease } = options
    return this.#write(
      { then: [lease === undefined ? { kind: 'put', key, value } : { kind: 'put', key, value, lease }] },
      revisionOf,
    )
  }

  delete(key: string): Promise<Revision | undefined> {
    return this.#write({ then: [{ kind: 'delete', key }] }, revisionIfWritten)
  }

  async grantLease({ ttlMs }: { readonly ttlMs: number }): Promise<HeldLease> {
    this.checkOpen()
    checkLeaseTtl(ttlMs)
    const id = this.drawLeaseId()
    const deadline = new SharedArrayBuffer(deadlineBytes)
    const lease = new HeldLease(id, deadline, () => this.revoke(id))
    // Registered first: the lease may end before this call's answer is read.
    this.#leases.set(id, lease)
    try {
      await this.thread.ask({ kind: 'grant-lease', id, ttlMs, deadline }, 0, revisionOf)
    } catch (error) {
      this.#leases.delete(id)
      throw error
    }
    return lease
  }

  /**
   * Checks immediately whether the process that holds this lease is alive, and ends its leases if not. For callers that
   * notice a sign of death, such as a broken link, before the engine does. A wrong suspicion is harmless.
   */
  suspect(lease: LeaseId): void {
    if (!this.#isClosed) this.thread.tell({ kind: 'suspect', id: lease })
  }

  whenBlocked(transaction: Transaction, onMade?: () => void): StandingWrite {
    const write: SharedStandingWrite = new SharedStandingWrite(() => this.#awaited.delete(write))
    if (this.#isClosed) return write
    if (onMade !== undefined) this.#awaited.set(write, onMade)
    // Cloning a view would copy the whole buffer behind it.
    const own = copied(checkTransaction(transaction)).transaction
    this.thread.stand(own, write.state)
    return write
  }

  /** Completes all requested writes, revokes the leases that this engine holds, and ends the watches. */
  close(): Promise<void> {
    this.#closing ??= this.#close()
    return this.#closing
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.close()
  }

  /** Must copy the transaction before it returns. */
  protected abstract commit<Result>(checked: CheckedTransaction, resultOf: (done: Done) => Result): Promise<Result>
  protected abstract drawLeaseId(): LeaseId
  /** Does the work of `close`, which includes closing the thread. */
  protected abstract finish(): Promise<void>
  /** Fails the watches and frees what the engine holds. */
  protected abstract onFailed(error: CardumenError): void
  protected onCommitted?(news?: News): void

  protected revoke(id: LeaseId): Promise<void> {
    return this.thread.ask({ kind: 'revoke-lease', id }, 0, () => undefined)
  }

  protected checkOpen(): void {
    if (this.#failure !== undefined) throw restated(this.#failure, { executed: 'no' })
    if (this.#isClosed) throw new CardumenError('closed', 'the engine was closed')
  }

  /** The leases are no longer renewed, so they count as ended. */
  protected fail(error: CardumenError): void {
    if (this.#failure !== undefined) return
    this.background.close()
    if (!this.#isClosed) this.#failure = error
    for (const id of [...this.#leases.keys()]) this.#onLeaseEnded(id)
    if (!this.#isClosed) this.onFailed(error)
  }

  async #close(): Promise<void> {
    this.#isClosed = true
    this.background.close()
    await this.finish()
    for (const id of [...this.#leases.keys()]) this.#onLeaseEnded(id)
  }

  /** Creates one promise per write and no more: at tens of thousands a second, the garbage would cause pauses. */
  #write<Result>(transaction: Transaction, resultOf: (done: Done) => Result): Promise<Result> {
    try {
      this.checkOpen()
      const checked = checkTransaction(transaction)
      if (transaction.then.some(isWrite) || transaction.runs?.some(changesRun)) this.#writeCount++
      return this.commit(withRunMentions(checked), resultOf)
    } catch (error) {
      return Promise.reject(error)
    }
  }

  #onBlocked(): void {
    for (const [write, onMade] of this.#awaited) {
      if (!write.isMade) continue
      this.#awaited.delete(write)
      onMade()
    }
  }

  #onLeaseEnded(id: LeaseId): void {
    this.#leases.get(id)?.end()
    this.#leases.delete(id)
  }
}

function isWrite({ kind }: Operation): boolean {
  return kind !== 'get'
}

function resultOf({ succeeded, revision, version, reads = [] }: Done): TransactionResult {
  return version === undefined ? { succeeded, revision, reads } : { succeeded, revision, version, reads }
}

function revisionOf({ revision }: Done): Revision {
  return revision
}

function revisionIfWritten({ wrote, revision }: Done): Revision | undefined {
  return wrote ? revision : undefined
}

/**
 * A lease as its holder sees it, on the main thread.
 *
 * The time until which it is held is in memory shared with the engine's thread. So `isLive()` is correct even in a program
 * whose event loop was blocked; `ended` resolves as soon as the loop continues.
 */
export class HeldLease implements Lease {
  readonly id: LeaseId
  readonly #ending = Promise.withResolvers<void>()
  readonly sharedDeadline: SharedArrayBuffer
  readonly ended: Promise<void> = this.#ending.promise
  readonly #deadline: BigInt64Array
  readonly #revoke: () => Promise<void>
  #isEnded = false

  constructor(id: LeaseId, deadline: SharedArrayBuffer, revoke: () => Promise<void>) {
    this.id = id
    this.sharedDeadline = deadline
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
    return wallMs === 0 ? leftMs : Math.min(leftMs, wallMs - realDateMs())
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
