/**
 * The embedded engine: one SQLite file that every process of the machine opens. It needs no server and no election.
 *
 * This class is its interface on the main thread. Reads go directly to the file (`reader.ts`). Writes go to a thread
 * (`../engine-thread.ts`, `writer-thread.ts`) that commits them in groups, renews leases, and notices when other processes die.
 * An open engine keeps its process alive: close it.
 */
import { randomBytes } from 'node:crypto'
import type {
  Engine,
  Entry,
  Lease,
  LeaseId,
  Listing,
  ListOptions,
  Transaction,
  TransactionResult,
  WatchBatch,
  WatchOptions,
} from '../../platform/engine.ts'
import type { Done } from '../../platform/carried-out.ts'
import {
  type CheckedTransaction,
  checkKey,
  checkLeaseTtl,
  checkOperation,
  checkTransaction,
} from '../../platform/checked-transaction.ts'
import { CardumenError, restated } from '../../base/cardumen-error.ts'
import type { Revision } from '../../base/identifiers.ts'
import type { Signal } from '../../base/signal.ts'
import { siblingModule } from '../../workers/sibling-module.ts'
import { EngineThread, errorOf } from '../engine-thread.ts'
import { HeldLease } from '../held-lease.ts'
import { openWaitMsDefault } from './bounds.ts'
import { prefixRange } from './key-range.ts'
import { Reader } from './reader.ts'
import { openFailureOf } from './sqlite-failure.ts'
import { stateFiles, type StateFiles } from './state-folder.ts'
import { Watches } from './watches.ts'
import type { WriterData } from './writer-thread.ts'

/** How long the thread may take to start and to say that it could not open the state in time. */
const threadStartMsMax = 1_000

export interface OpenOptions {
  /** The state folder; created if it does not exist, with access only for this user. */
  readonly folder: string
  readonly signal?: Signal | undefined
  readonly openTimeoutMs?: number
}

/**
 * Opens the engine of the state folder, and creates a system if there is none yet.
 * @throws CardumenError `state-unwritable`, `state-newer`, `state-damaged`, `disk-full`, `cancelled`, `timed-out`.
 */
export async function openSqliteEngine(options: OpenOptions): Promise<SqliteEngine> {
  const { folder, signal, openTimeoutMs = openWaitMsDefault } = options
  const files = stateFiles(folder)
  const cancelled = (): CardumenError => new CardumenError('cancelled', 'opening the state folder was cancelled')
  if (signal?.aborted === true) throw cancelled()
  const data: WriterData = { folder: files.folder, openWaitMs: openTimeoutMs }
  const thread = new EngineThread(siblingModule(import.meta.url, 'writer-thread'), data)
  const { promise: abandoned, reject } = Promise.withResolvers<never>()
  const text = `the state folder did not open within ${openTimeoutMs} ms`
  const timer = setTimeout(() => reject(new CardumenError('timed-out', text)), openTimeoutMs + threadStartMsMax)
  const onAbort = (): void => reject(cancelled())
  signal?.addEventListener('abort', onAbort)
  try {
    return new SqliteEngine(await Promise.race([thread.opened, abandoned]), files, thread)
  } catch (error) {
    await thread.abandon()
    throw error instanceof CardumenError ? error : errorOf(openFailureOf(error, files.database))
  } finally {
    clearTimeout(timer)
    signal?.removeEventListener('abort', onAbort)
  }
}

export class SqliteEngine implements Engine {
  readonly systemId: string
  readonly #thread: EngineThread
  readonly #reader: Reader
  readonly #watches: Watches
  readonly #leases = new Map<LeaseId, HeldLease>()
  #failure: CardumenError | undefined
  #isClosed = false
  #closing: Promise<void> | undefined

  /** Use `openSqliteEngine`. */
  constructor(systemId: string, files: StateFiles, thread: EngineThread) {
    this.systemId = systemId
    this.#thread = thread
    this.#reader = new Reader(files.database)
    this.#watches = new Watches(this.#reader, files.bell)
    thread.handle({
      onCommitted: () => this.#watches.onRing(),
      onLeaseEnded: (id) => this.#onLeaseEnded(id),
      onFailed: (error) => this.#onFailed(error),
    })
  }

  get failure(): CardumenError | undefined {
    return this.#failure
  }

  async get(key: string): Promise<Entry | undefined> {
    this.#checkOpen()
    checkKey(key)
    return this.#reader.get(key)
  }

  async list(prefix: string, options: ListOptions = {}): Promise<Listing> {
    this.#checkOpen()
    return this.#reader.list(prefix, options)
  }

  transact(transaction: Transaction): Promise<TransactionResult> {
    return this.#write(() => checkTransaction(transaction), resultOf)
  }

  put(key: string, value: Uint8Array, options: { readonly lease?: LeaseId } = {}): Promise<Revision> {
    const { lease } = options
    return this.#write(
      () => checkOperation(lease === undefined ? { kind: 'put', key, value } : { kind: 'put', key, value, lease }),
      revisionOf,
    )
  }

  delete(key: string): Promise<Revision | undefined> {
    return this.#write(() => checkOperation({ kind: 'delete', key }), revisionIfWritten)
  }

  watch(prefix: string, options: WatchOptions = {}): AsyncIterable<WatchBatch> {
    const { from } = options
    const locate = (): number => {
      this.#checkOpen()
      return from === undefined ? this.#reader.lastSequence() + 1 : this.#reader.sequenceOf(from)
    }
    return this.#watches.open(locate, prefixRange(prefix), options)
  }

  async grantLease({ ttlMs }: { readonly ttlMs: number }): Promise<Lease> {
    this.#checkOpen()
    checkLeaseTtl(ttlMs)
    const id = randomBytes(16).toString('hex')
    const deadline = new SharedArrayBuffer(8)
    const lease = new HeldLease(id, deadline, () => this.#thread.ask({ kind: 'revoke-lease', id }, 0, () => undefined))
    // Registered first: the lease may end before this call's answer is read.
    this.#leases.set(id, lease)
    try {
      await this.#thread.ask({ kind: 'grant-lease', id, ttlMs, deadline }, 0, revisionOf)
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
    if (!this.#isClosed) this.#thread.tell({ kind: 'suspect', id: lease })
  }

  /** Completes all requested writes, revokes the leases that this engine holds, and ends the watches. */
  close(): Promise<void> {
    this.#closing ??= this.#close()
    return this.#closing
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.close()
  }

  async #close(): Promise<void> {
    this.#isClosed = true
    this.#watches.close()
    // Closed before the writer's connection: the last one to close cleans up, which a read-only connection cannot do.
    this.#reader.close()
    await this.#thread.close()
    for (const id of [...this.#leases.keys()]) this.#onLeaseEnded(id)
  }

  /** Creates one promise per write and no more: at tens of thousands a second, the garbage would cause pauses. */
  #write<Result>(check: () => CheckedTransaction, resultOf: (done: Done) => Result): Promise<Result> {
    try {
      this.#checkOpen()
      const { transaction, sizeBytes } = check()
      return this.#thread.ask({ kind: 'transact', transaction, sizeBytes }, sizeBytes, resultOf)
    } catch (error) {
      return Promise.reject(error)
    }
  }

  #checkOpen(): void {
    if (this.#failure !== undefined) throw restated(this.#failure, { executed: 'no' })
    if (this.#isClosed) throw new CardumenError('closed', 'the engine was closed')
  }

  #onLeaseEnded(id: LeaseId): void {
    this.#leases.get(id)?.end()
    this.#leases.delete(id)
  }

  /** The leases are no longer renewed, so they count as ended. The file is released, so that it can be opened again. */
  #onFailed(error: CardumenError): void {
    if (!this.#isClosed) this.#failure = error
    for (const id of [...this.#leases.keys()]) this.#onLeaseEnded(id)
    if (this.#isClosed) return
    this.#watches.close(error)
    this.#reader.close()
  }
}

function resultOf({ succeeded, revision, reads = [] }: Done): TransactionResult {
  return { succeeded, revision, reads }
}

function revisionOf({ revision }: Done): Revision {
  return revision
}

function revisionIfWritten({ wrote, revision }: Done): Revision | undefined {
  return wrote ? revision : undefined
}
