/**
 * One system in PostgreSQL, as it was when it was opened.
 *
 * Every request carries the system's identifier and the greatest revision that either thread has seen. If the server
 * has lost that history, this process must stop using the system, since it may have acted on lost commits. `onLost`
 * reports that.
 *
 * A process sees a revision only when the synchronous standby has it, if there is one. So no failover to that standby loses it.
 */
import { CardumenError, isCardumenError } from '../../../base/cardumen-error.ts'
import { monotonicMs } from '../../monotonic.ts'
import { recordOf } from '../connection/binary-records.ts'
import { type Database, type QueryOptions, requestTimeoutMs, type Values } from '../connection/database.ts'
import { isPassing, Obstacle, postgresFailure, sqlStateOf } from '../connection/postgres-failure.ts'
import { Answer } from './binary-values.ts'

/** The columns that the statements of the engine have. */
export interface Row {
  readonly answer?: Buffer
  readonly kept?: boolean
}

/** A search may pass over millions of runs. If it times out while the server answers, it gets this much time. */
const searchTimeoutMs = 90_000
/** After this time, later reads no longer wait for a search, and take another connection. */
const searchTurnMs = 250
const probeMsMax = 1_000
const inBinary = { isBinary: true }

const notReplayed = new Obstacle(
  'is a standby that has not replayed the system or its procedures yet',
  'Promote it, or use the address of the primary; Cardumen reconnects by itself.',
)

export class StoredSystem {
  readonly id: string
  /** The greatest revision seen so far, in memory that both threads share. */
  readonly seen: BigInt64Array
  readonly #onLost: (error: CardumenError) => void
  #seenRecord = 0
  #seenVersion = 0
  #lastTransaction = 0
  #lastRead: Promise<void> = Promise.resolve()
  #confirmation: 'none' | 'sent' | 'outdated' = 'none'

  constructor(
    id: string,
    onLost: (error: CardumenError) => void,
    seen: BigInt64Array = new BigInt64Array(new SharedArrayBuffer(8)),
  ) {
    this.id = id
    this.seen = seen
    this.#onLost = onLost
  }

  /** Only the main thread calls this. */
  see(revision: number): void {
    if (revision > Atomics.load(this.seen, 0)) Atomics.store(this.seen, 0, BigInt(revision))
  }

  /** The latest row of the runs' log that this thread has seen. */
  get seenRecord(): number {
    return this.#seenRecord
  }

  /** The parameter `seen_runs` (`../runs/versions-sql.ts`). */
  get seenRuns(): string {
    return `{${this.#seenRecord},${this.#seenVersion},${this.#lastTransaction}}`
  }

  seeRecord(version: number): void {
    this.#seenRecord = Math.max(this.#seenRecord, version)
    this.seeVersion(version)
  }

  /** @param transaction - set if the version is the ticket of an own write. */
  seeVersion(version: number, transaction: number = this.#lastTransaction): void {
    this.#seenVersion = Math.max(this.#seenVersion, version)
    this.#lastTransaction = transaction
  }

  /**
   * Records that the standby has every revision that this process has seen, so that other processes need no commit to
   * find that out.
   */
  async confirm(database: Database, onError: (error: unknown) => void): Promise<void> {
    const isSending = this.#confirmation !== 'none'
    this.#confirmation = 'outdated'
    if (isSending) return
    const sql = "select set_config('synchronous_commit', 'off', true), @.confirm($2) where @.head($1, $2) >= 0"
    while (this.#confirmation === 'outdated') {
      this.#confirmation = 'sent' as 'sent' | 'outdated'
      await this.call(database, sql, [], { isRead: true }).catch(onError)
    }
    this.#confirmation = 'none'
  }

  /**
   * Calls a function that reads, and resolves once the standby has what it has read.
   * @param routine - the call, whose answer begins with the result of `unsettled`.
   */
  read(database: Database, routine: string, values: Values): Promise<Answer> {
    return this.#inOrder(async (options) => {
      for (;;) {
        // What this process sees meanwhile may come from a promoted standby, and prove nothing about this answer.
        const seen = Atomics.load(this.seen, 0)
        const answer = new Answer((await this.call(database, `select ${routine} answer`, values, options())).answer)
        const unsettled = answer.number()
        if (unsettled <= seen) return answer
        const { kept } = await this.call(database, 'select @.settle($1,$2,$3) kept', [unsettled], options())
        if (kept === true) return answer
      }
    })
  }

  /** @param sql - its first three parameters are filled in here. It answers with a record that begins with `shown_version`. */
  async readRuns<Fields extends readonly [number, ...unknown[]]>(
    database: Database,
    sql: string,
    values: readonly unknown[],
    isSearch = false,
  ): Promise<Fields> {
    const read = (options: QueryOptions): Promise<Row> => this.call(database, sql, [this.seenRuns, ...values], options)
    let row: Row
    try {
      row = await this.#inOrder((options) => read(options()), isSearch ? searchTurnMs : undefined)
    } catch (error) {
      if (!isSearch || !isPassing(error) || !(await isAnswering(database))) throw error
      row = await read({ isRead: true, timeoutMs: searchTimeoutMs })
    }
    const fields = recordOf<Fields>(row.answer)
    this.seeRecord(fields[0])
    return fields
  }

  /** The latest revision or version, which may not be durable. A statement without parameters takes the fewest bytes. */
  poll(database: Database, routine: 'poll' | 'poll_runs' = 'poll'): Promise<number> {
    return this.#inOrder(async (options) => {
      const { rows } = await database.query<{ n: string }>(`select @.${routine}() n`, [], options())
      return Number(rows[0]?.n)
    })
  }

  /**
   * @param sql - its first two parameters are filled in here.
   * @param isOnPrimary - the server is known to be a primary, so a system that is missing there has been removed.
   */
  async call(
    database: Database,
    sql: string,
    values: Values,
    options?: QueryOptions,
    isOnPrimary = false,
  ): Promise<Row> {
    const own: unknown[] = [this.id, Number(Atomics.load(this.seen, 0))]
    const all: Values = (isRepeat) => own.concat(typeof values === 'function' ? values(isRepeat) : values)
    try {
      return (
        (await database.query<Row>(sql, all, options === undefined ? inBinary : { ...options, ...inBinary })).rows[0] ??
        {}
      )
    } catch (error) {
      if (!isCardumenError(error)) throw error
      const isRemoved = ['3F000', '42P01', '42883'].includes(sqlStateOf(error) ?? '')
      if (isRemoved && (await isStandby(database))) throw postgresFailure(notReplayed, database.address, error.executed)
      // A standby may have failed the statement, and been promoted since.
      if (isRemoved && !isOnPrimary)
        return await this.call(database, sql, values, { ...options, mayHaveRun: error.executed !== 'no' }, true)
      const message = `The system at ${database.address.label} was removed.`
      const failure = isRemoved
        ? new CardumenError('state-damaged', message, { executed: error.executed, cause: error.cause })
        : error
      if (failure.code === 'state-damaged' || failure.code === 'state-in-use') this.#onLost(failure)
      throw failure
    }
  }

  /** Runs one read at a time, so that a member needs only one connection for its reads and watches. */
  async #inOrder<Result>(read: (options: () => QueryOptions) => Promise<Result>, turnMsMax?: number): Promise<Result> {
    const endMs = monotonicMs() + requestTimeoutMs
    const previous = this.#lastRead
    const { promise, resolve: endTurn } = Promise.withResolvers<void>()
    this.#lastRead = promise
    await previous
    const timer = turnMsMax === undefined ? undefined : setTimeout(endTurn, turnMsMax)
    try {
      return await read(() => ({ isRead: true, timeoutMs: Math.max(requestTimeoutMs / 3, endMs - monotonicMs()) }))
    } finally {
      clearTimeout(timer)
      endTurn()
    }
  }
}

/** False also while commits wait for the standby. */
async function isAnswering(database: Database): Promise<boolean> {
  const [{ status }] = await Promise.allSettled([
    database.query('select @.durably()', [], { isRead: true, timeoutMs: probeMsMax }),
  ])
  return status === 'fulfilled'
}

async function isStandby(database: Database): Promise<boolean> {
  const sql = 'select pg_is_in_recovery() as "isStandby"'
  return (await database.query<{ isStandby: boolean }>(sql, [], { isRead: true })).rows[0]?.isStandby === true
}
