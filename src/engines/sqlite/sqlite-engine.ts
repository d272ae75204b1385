/**
 * The embedded *engine*, which is the database that holds a system's jobs and all its other shared state. It is one
 * SQLite file that every process of the machine opens, so it needs no server and no election.
 *
 * This class is its interface on the main thread. Reads go directly to the file (`sqlite-reader.ts`). Writes go to a thread
 * (`../engine-thread.ts`, `writer-thread.ts`) that commits them in groups, renews leases, and notices when other processes die.
 * An open engine keeps its process alive: close it.
 */
import { randomBytes } from 'node:crypto'
import type { Engine, Entry, LeaseId, Listing, ListOptions, WatchBatch, WatchOptions } from '../../platform/engine.ts'
import type { Done } from '../../platform/apply-transaction.ts'
import { type CheckedTransaction, checkKey } from '../../platform/checked-transaction.ts'
import { CardumenError } from '../../base/cardumen-error.ts'
import type { Revision } from '../../base/identifiers.ts'
import type { Signal } from '../../base/signal.ts'
import { siblingModule } from '../../os/sibling-module.ts'
import { EngineThread, errorOf, type News } from '../engine-thread.ts'
import { ThreadedEngine } from '../threaded-engine.ts'
import { openWaitMsDefault } from './sqlite-bounds.ts'
import { Reader } from './sqlite-reader.ts'
import { RunWaits } from './runs/sqlite-run-waits.ts'
import { SqliteRunStore } from './runs/sqlite-run-store.ts'
import { openFailureOf } from './sqlite-failure.ts'
import { stateFiles, type StateFiles } from './state-files.ts'
import { Watches } from './sqlite-watches.ts'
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
 * @throws CardumenError `state-unwritable`, `state-newer`, `state-older`, `state-damaged`, `disk-full`, `cancelled`, `timed-out`.
 */
export async function openSqliteEngine(options: OpenOptions): Promise<SqliteEngine> {
  const { folder, signal, openTimeoutMs = openWaitMsDefault } = options
  const files = stateFiles(folder)
  const cancelled = (): CardumenError => new CardumenError('cancelled', 'opening the state folder was cancelled')
  if (signal?.aborted === true) throw cancelled()
  const data: WriterData = { folder: files.folder, openWaitMs: openTimeoutMs }
  const thread = new EngineThread(siblingModule(import.meta.url, 'writer-thread'), data, 'commits')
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

export class SqliteEngine extends ThreadedEngine implements Engine {
  readonly runs: SqliteRunStore
  readonly #reader: Reader
  readonly #runWaits: RunWaits
  readonly #watches: Watches
  /**
   * Whether a transaction that was just answered touched keys, and not only runs. If none did, watches need no check.
   */
  #mayHaveChangedKeys = false

  /** Use `openSqliteEngine`. */
  constructor(systemId: string, files: StateFiles, thread: EngineThread) {
    // Opened first: if it fails, the thread must not report to an engine that is half made.
    const reader = new Reader(files)
    super(systemId, thread)
    this.#reader = reader
    this.#watches = new Watches(reader, files.bell)
    this.#runWaits = new RunWaits(reader, files)
    this.runs = new SqliteRunStore(reader, thread, this.#runWaits, () => this.checkOpen())
  }

  async get(key: string): Promise<Entry | undefined> {
    this.checkOpen()
    checkKey(key)
    return this.#reader.get(key)
  }

  async getMany(keys: readonly string[]): Promise<readonly Entry[]> {
    this.checkOpen()
    keys.forEach(checkKey)
    return this.#reader.getMany(keys)
  }

  async list(prefix: string, options: ListOptions = {}): Promise<Listing> {
    this.checkOpen()
    return this.#reader.list(prefix, options)
  }

  watch(prefix: string, options: WatchOptions = {}): AsyncIterable<WatchBatch> {
    const { from } = options
    const locate = (): number => {
      this.checkOpen()
      return from === undefined ? this.#reader.lastSequence() + 1 : this.#reader.sequenceOf(from)
    }
    return this.#watches.open(locate, prefix, options)
  }

  async forgetHistory(upTo: Revision): Promise<void> {
    this.checkOpen()
    await this.thread.ask({ kind: 'forget-history', upTo }, 0, () => undefined)
  }

  protected commit<Result>(
    { transaction, sizeBytes }: CheckedTransaction,
    resultOf: (done: Done) => Result,
  ): Promise<Result> {
    const hasRuns = transaction.runs !== undefined
    const hasKeys = transaction.then.length > 0 || (transaction.otherwise?.length ?? 0) > 0
    return this.thread.ask({ kind: 'transact', transaction, sizeBytes }, sizeBytes, (done) => {
      this.#mayHaveChangedKeys ||= hasKeys
      return resultOf(hasRuns ? { ...done, version: done.revision } : done)
    })
  }

  protected drawLeaseId(): LeaseId {
    return randomBytes(16).toString('hex')
  }

  protected async finish(): Promise<void> {
    this.#watches.close()
    this.#runWaits.close()
    // Closed before the writer's connection: the last one to close cleans up, which a read-only connection cannot do.
    this.#reader.close()
    await this.thread.close()
  }

  /** The file is released, so that it can be opened again. */
  protected onFailed(error: CardumenError): void {
    this.#watches.close(error)
    this.#runWaits.close()
    this.#reader.close()
  }

  /**
   * Wakes the watches and waits that a commit may concern.
   * @param news - unset when the thread has answered a request. It is set when the thread reports commits by itself, as
   * after its periodic check, which makes up for lost notifications from other processes.
   */
  protected override onCommitted(news?: News): void {
    if (news !== undefined || this.#mayHaveChangedKeys) this.#watches.onRing()
    this.#mayHaveChangedKeys = false
    if (news === undefined) this.#runWaits.onRing()
    else this.#runWaits.look()
  }
}
