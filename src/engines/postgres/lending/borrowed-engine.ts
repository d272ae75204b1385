/** The engine of another thread, behind a port (`engine-lender.ts`). It opens no connection and starts no thread. */
import type { MessagePort } from 'node:worker_threads'
import type pg from 'pg'
import { assert } from '../../../base/assert.ts'
import { CardumenError } from '../../../base/cardumen-error.ts'
import type { Revision } from '../../../base/identifiers.ts'
import { type Signal, whenAborted } from '../../../base/signal.ts'
import type { Done } from '../../../platform/apply-transaction.ts'
import { type CheckedTransaction, copied } from '../../../platform/checked-transaction.ts'
import type {
  Engine,
  Entry,
  LeaseId,
  Listing,
  ListOptions,
  StandingWrite,
  WatchBatch,
  WatchOptions,
  ObjectSpace,
} from '../../../platform/engine.ts'
import type { RunStore, Subject } from '../../../platform/run-store.ts'
import type { Query } from '../../../platform/sql-libraries.ts'
import { SystemTime } from '../../../platform/system-time.ts'
import { errorOf } from '../../engine-thread.ts'
import { machineClocks } from '../../monotonic.ts'
import { SharedStandingWrite } from '../../standing-writes.ts'
import { HeldLease, ThreadedEngine } from '../../threaded-engine.ts'
import { parsePostgresAddress } from '../connection/postgres-address.ts'
import { inheritedLeases } from '../system/copy-facts.ts'
import { Database, type QueryOptions, type Values } from '../connection/database.ts'
import type { Loan } from './engine-lender.ts'
import type { Question, Reply } from './loan-port.ts'
import { forgetLog, queryIn } from '../erasing.ts'
import { objectSpaceOf } from '../object-space.ts'
import { ObjectTable } from '../object-table.ts'
import { StagingTable } from '../staging/staging-table.ts'

/** @throws CardumenError `closed` if the lender's engine has closed, and what that engine throws. */
export async function borrowEngine(port: MessagePort, address: string): Promise<Engine> {
  const lender = new Lender(port)
  try {
    return new BorrowedEngine(lender, address, await lender.ask('open'))
  } catch (error) {
    lender.close()
    throw error
  }
}

class Lender {
  readonly #port: MessagePort
  readonly #waiting = new Map<number, (reply: Reply | undefined) => void>()
  #lastNumber = 0
  #isClosed = false

  constructor(port: MessagePort) {
    this.#port = port
    port.on('message', (reply: Reply) => this.#waiting.get(reply.number)?.(reply))
    port.once('close', () => this.close())
  }

  async ask<Method extends keyof Loan>(
    method: Method,
    ...args: Parameters<Loan[Method]>
  ): Promise<Awaited<ReturnType<Loan[Method]>>> {
    if (this.#isClosed) throw new CardumenError('closed', 'the engine was closed')
    const number = ++this.#lastNumber
    this.#port.postMessage({ number, method, args } satisfies Question)
    const reply = await new Promise<Reply | undefined>((resolve) => this.#waiting.set(number, resolve))
    this.#waiting.delete(number)
    if (reply === undefined) throw new CardumenError('closed', 'the engine was closed', { executed: 'unknown' })
    if (reply.failure !== undefined) throw errorOf(reply.failure)
    return reply.result as Awaited<ReturnType<Loan[Method]>>
  }

  close(): void {
    this.#isClosed = true
    this.#port.close()
    for (const answer of this.#waiting.values()) answer(undefined)
  }
}

class BorrowedDatabase extends Database {
  readonly #lender: Lender

  constructor(lender: Lender, address: string) {
    super(parsePostgresAddress(address, process.env), { role: 'unused', connectionsMax: 1 })
    this.#lender = lender
  }

  override async query<Row extends pg.QueryResultRow>(
    sql: string,
    values: Values = [],
    { signal, ...options }: QueryOptions = {},
  ): Promise<pg.QueryResult<Row>> {
    assert(typeof values !== 'function', 'only the lender repeats a statement')
    if (signal?.aborted === true)
      throw new CardumenError('cancelled', `A request to ${this.address.label} was cancelled.`)
    // Cloning a view would copy the whole buffer behind it.
    const own = values.map((value) => (value instanceof Uint8Array ? new Uint8Array(value) : value))
    return (await this.#lender.ask('query', sql, own, options)) as pg.QueryResult<Row>
  }
}

function borrowedRuns(lender: Lender): RunStore {
  let waitCount = 0
  const lent = <Method extends Exclude<keyof RunStore, 'until'>>(method: Method): Required<RunStore>[Method] =>
    ((...args: unknown[]) => lender.ask('runs', method, args)) as Required<RunStore>[Method]
  const until = async (subject: Subject, signal: Signal): Promise<void> => {
    const id = ++waitCount
    const waiting = lender.ask('until', id, subject)
    const end = (): void => void Promise.allSettled([lender.ask('endWait', id)])
    whenAborted(signal, end)
    await Promise.allSettled([waiting])
    signal.removeEventListener('abort', end)
  }
  return {
    claim: lent('claim'),
    read: lent('read'),
    parts: lent('parts'),
    allParts: lent('allParts'),
    find: lent('find'),
    count: lent('count'),
    searchBytes: lent('searchBytes'),
    removeExpired: lent('removeExpired'),
    countClaimable: lent('countClaimable'),
    latestVersion: lent('latestVersion'),
    queues: lent('queues'),
    changeQueue: lent('changeQueue'),
    endings: lent('endings'),
    until,
  }
}

class BorrowedEngine extends ThreadedEngine implements Engine {
  readonly isRemote = true
  readonly database: Database
  readonly runs: RunStore
  readonly objectStore: ObjectTable
  readonly objectSpace: ObjectSpace
  readonly staging: StagingTable
  readonly query: Query
  readonly time: SystemTime
  readonly #lender: Lender
  #lastWrite: Promise<unknown> | undefined
  #watchCount = 0
  #isFinished = false

  constructor(lender: Lender, address: string, { systemId, time }: Awaited<ReturnType<Loan['open']>>) {
    super(systemId, leftToLender)
    this.#lender = lender
    this.database = new BorrowedDatabase(lender, address)
    this.query = queryIn(this.database)
    this.runs = borrowedRuns(lender)
    this.objectStore = new ObjectTable(this.database)
    this.objectSpace = objectSpaceOf(this.database)
    this.staging = new StagingTable(this, systemId, this.database)
    this.time = new SystemTime(machineClocks, time)
  }

  async get(key: string): Promise<Entry | undefined> {
    return (await this.getMany([key]))[0]
  }

  getMany(keys: readonly string[]): Promise<readonly Entry[]> {
    return this.#lender.ask('getMany', keys)
  }

  list(prefix: string, options?: ListOptions): Promise<Listing> {
    return this.#lender.ask('list', prefix, options)
  }

  watch(prefix: string, { signal, ...options }: WatchOptions = {}): AsyncIterable<WatchBatch> {
    const id = ++this.#watchCount
    const begun = this.#lender.ask('watch', id, prefix, options)
    begun.catch(() => undefined)
    const stop = (): IteratorResult<WatchBatch> => {
      signal?.removeEventListener('abort', stop)
      this.#lender.ask('unwatch', id).catch(() => undefined)
      return { done: true, value: undefined }
    }
    if (signal !== undefined) whenAborted(signal, stop)
    const next = async (): Promise<IteratorResult<WatchBatch>> => {
      await begun
      const value = await this.#lender.ask('nextBatch', id).catch((error: unknown) => {
        stop()
        if (!this.#isFinished) throw error
        return undefined
      })
      return value === undefined || signal?.aborted === true ? stop() : { done: false, value }
    }
    return { [Symbol.asyncIterator]: () => ({ next, return: () => Promise.resolve(stop()) }) }
  }

  override async grantLease({ ttlMs }: { readonly ttlMs: number }): Promise<HeldLease> {
    const { id, deadline } = await this.#lender.ask('grantLease', ttlMs)
    const lease = new HeldLease(id, deadline, () => this.#lender.ask('revoke', id))
    void Promise.allSettled([this.#lender.ask('untilLeaseEnded', id)]).then(() => lease.end())
    return lease
  }

  forgetHistory(upTo: Revision): Promise<void> {
    return forgetLog(this.database, upTo)
  }

  inheritedLeases(): Promise<ReadonlySet<LeaseId>> {
    return inheritedLeases(this.database)
  }

  async measureTime(): Promise<void> {
    await this.#lender.ask('open')
  }

  override suspect(): void {}

  /** The write is never made, since the lender does not watch this thread's event loop. */
  override whenBlocked(): StandingWrite {
    return new SharedStandingWrite(() => undefined)
  }

  protected commit<Result>(checked: CheckedTransaction, resultOf: (done: Done) => Result): Promise<Result> {
    const result = this.#lender.ask('commit', copied(checked)).then(resultOf)
    this.#lastWrite = result
    return result
  }

  protected readonly drawLeaseId = leftToLender
  protected readonly onFailed = leftToLender

  protected async finish(): Promise<void> {
    this.#isFinished = true
    await Promise.allSettled([this.#lastWrite, this.#lender.ask('end')])
    this.#lender.close()
  }
}

function leftToLender(): never {
  assert(false, 'a borrowed engine has no thread for its leases')
}
