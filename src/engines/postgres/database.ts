/**
 * Connections to one database, and the one place where statements are timed, repeated and their errors translated.
 *
 * A statement takes one round trip and needs no session state, so it works through a pooler in transaction mode. Only a
 * direct connection prepares its calls of routines. An idle connection keeps no process alive. The server has at most
 * one process more than `connectionsMax` (`abandoned.ts`).
 */
import { randomBytes } from 'node:crypto'
import { Socket } from 'node:net'
import { setTimeout as delay } from 'node:timers/promises'
import pg from 'pg'
import { CardumenError } from '../../base/cardumen-error.ts'
import type { Signal } from '../../base/signal.ts'
import { monotonicMs } from '../monotonic.ts'
import { Abandoned } from './abandoned.ts'
import type { PostgresAddress } from './address.ts'
import { acceptBinaryRows, binaryParserOf } from './binary-rows.ts'
import { Connector } from './connector.ts'
import { isPassing, Obstacle, postgresFailure, stillWaiting } from './postgres-failure.ts'
import { parseBytea } from './wire.ts'

/** Raise it with any change of a function or procedure. `schema.ts` installs each version beside the earlier ones. */
export const routinesVersion = 5
/** A placeholder among a statement's values, for the process id that the connection received at its login. */
export const ownPid: unique symbol = Symbol('own pid')
export const requestTimeoutMs = 15_000
/** Connections beyond the first are closed after this time without a statement. */
const idleMs = 10_000
/** The network may have forgotten a connection that was unused for this long. It then has `probeMsMax` to show that it works. */
const staleMs = 15_000
const probeMsMax = 750
const pauseMsMax = 500
const cleanUpMsMax = 1_000
/** A connection finds out whether it may prepare statements after this many calls, so a short command spends no round trip on that. */
const unpreparedCalls = 16
/** A statement that only calls a routine with its parameters. One plan serves all their values. */
const plainCall = /^((?:call|select) @\.\w+)\([$\d,]+(?:null)?\)(?: \w+)?$/

export interface DatabaseOptions {
  /** Shown in `pg_stat_activity`, between "cardumen" and a random part. */
  readonly role: string
  readonly connectionsMax: number
  /** Called with each new connection, before its first statement. */
  readonly onConnect?: (client: pg.ClientBase) => void
  /** Called when a statement has succeeded, or has failed for good. */
  readonly onOutcome?: (isRead: boolean, error?: CardumenError) => void
}

export interface QueryOptions {
  /** How long the statement is tried. If it is repeatable, its first connection gets a third of that. */
  readonly timeoutMs?: number | undefined
  /** If false, a statement that may have run is not sent again. */
  readonly isRepeatable?: boolean
  /** A failure then has `executed: 'no'`. */
  readonly isRead?: boolean
  /** Asks for the result in binary. Its columns must have the types of `binary-rows.ts`. */
  readonly isBinary?: boolean
  /** Ends the repetitions. */
  readonly signal?: Signal | undefined
}

/**
 * The values of a statement. A function is called for each attempt, and told whether an earlier attempt may have run.
 */
export type Values = readonly unknown[] | ((isRepeat: boolean) => readonly unknown[])

/** The program may use the same copy of `pg`, and set its parsers. These keep its defaults for the types that we read. */
const parsers: Readonly<Record<number, (text: string) => unknown>> = {
  16: (text) => text === 't',
  17: parseBytea,
  20: String,
  23: Number,
  25: String,
  701: Number,
}
const types: pg.CustomTypesConfig = {
  getTypeParser: ((oid: number, format?: string) =>
    format === 'binary'
      ? binaryParserOf(oid)
      : (parsers[oid] ?? pg.types.getTypeParser(oid))) as typeof pg.types.getTypeParser,
}

/** In `sql`, `@` stands for the schema, and `@.name(` for this version of a routine. The first version has no suffix. */
export function expanded(sql: string, schema: string, version: number = routinesVersion): string {
  const versioned = version === 1 ? sql : sql.replace(/(?<=@\.\w+)\(/g, `_${version}(`)
  return versioned.replace(/(?<![<@])@(?![>@])/g, `"${schema}"`)
}

interface Statement {
  readonly text: string
  /** Set if it is worth preparing. */
  readonly name?: string
}

/** A client with a unique `application_name`, which identifies its server process even behind a pooler. */
class NamedClient extends pg.Client {
  readonly name: string
  declare readonly processID: number
  /** Set when the server warns that a commit has stopped waiting for the standby, which may never get that commit. */
  isUnreplicated = false
  readsBinary = false
  #callCount = 0
  #used = { monotonicMs: monotonicMs(), wallMs: Date.now() }
  #isDirect = false

  constructor(config: pg.ClientConfig = {}) {
    const name = `${config.application_name} ${randomBytes(6).toString('hex')}`
    super({ ...config, application_name: name })
    this.name = name
    this.once('connect', () => this.onUsed())
    acceptBinaryRows(this, () => {
      this.readsBinary = true
    })
    this.on('notice', ({ routine }) => {
      if (routine === 'SyncRepWaitForLSN') this.isUnreplicated = true
    })
  }

  /** The wall clock shows a suspension of the machine. */
  get isStale(): boolean {
    return Math.max(monotonicMs() - this.#used.monotonicMs, Date.now() - this.#used.wallMs) > staleMs
  }

  onUsed(): void {
    this.#used = { monotonicMs: monotonicMs(), wallMs: Date.now() }
  }

  async answersSoon(): Promise<boolean> {
    const timer = setTimeout(() => this.connection.stream.destroy(), probeMsMax)
    const [{ status }] = await Promise.allSettled([this.query('')])
    clearTimeout(timer)
    return status === 'fulfilled'
  }

  /**
   * Counts a call, and returns whether the connection is known to be direct. A pooler reports a made-up process id at
   * the login.
   */
  async mayPrepare(): Promise<boolean> {
    if (this.#callCount++ === unpreparedCalls) {
      const { rows } = await this.query<{ pid: number }>('select pg_backend_pid() pid')
      this.#isDirect = rows[0]?.pid === this.processID
    }
    return this.#isDirect
  }
}

export class Database {
  readonly address: PostgresAddress
  readonly #connector: Connector
  readonly #pool: pg.Pool
  readonly #sockets = new Set<Socket>()
  readonly #calls = new Map<string, Statement>()
  readonly #abandoned = new Abandoned()
  readonly #connectionsMax: number
  readonly #onOutcome: DatabaseOptions['onOutcome']
  #endError: CardumenError | undefined
  #closing: Promise<void> | undefined
  #failed: { readonly error: unknown; readonly atMs: number } | undefined

  constructor(address: PostgresAddress, { role, connectionsMax, onConnect, onOutcome }: DatabaseOptions) {
    this.#connectionsMax = connectionsMax
    this.#onOutcome = onOutcome
    this.address = address
    this.#connector = new Connector(address)
    this.#pool = new pg.Pool({
      Client: this.#connector.clientOf(NamedClient),
      application_name: `cardumen ${role}`,
      keepAlive: true,
      keepAliveInitialDelayMillis: 30_000,
      types,
      stream: () => this.#newSocket(),
      min: 1,
      max: connectionsMax,
      idleTimeoutMillis: idleMs,
      allowExitOnIdle: true,
    })
    this.#pool.on('error', () => undefined)
    this.#pool.on('connect', (client) => {
      // The program may have set `pg.defaults.binary`, which no option overrides.
      Object.assign(client, { binary: false })
      onConnect?.(client)
    })
  }

  /** The failure of the latest attempt, if it was recent and temporary. */
  get lastError(): CardumenError | undefined {
    if (this.#failed === undefined || monotonicMs() - this.#failed.atMs > requestTimeoutMs) return undefined
    return postgresFailure(this.#failed.error, this.address, 'unknown')
  }

  /**
   * Sends a statement (see `expanded`), and retries it after a temporary failure. A commit that the standby has not
   * confirmed counts as such a failure.
   * @throws CardumenError `engine-failed`, `engine-refused`, `disk-full`, `state-damaged`, `state-in-use`, `closed`, `cancelled`
   */
  async query<Row extends pg.QueryResultRow = Record<string, unknown>>(
    sql: string,
    values: Values = [],
    { timeoutMs = requestTimeoutMs, isRepeatable = true, isRead = false, isBinary = false, signal }: QueryOptions = {},
  ): Promise<pg.QueryResult<Row>> {
    const statement = this.#calls.get(sql) ?? this.#newStatement(sql)
    const endMs = monotonicMs() + timeoutMs
    let mayHaveRun = false
    for (let attempt = 0; ; attempt++) {
      const executed = mayHaveRun && !isRead ? 'unknown' : 'no'
      if (this.#endError !== undefined)
        throw new CardumenError(this.#endError.code, this.#endError.message, { executed, hint: this.#endError.hint })
      if (signal?.aborted === true)
        throw new CardumenError('cancelled', `A request to ${this.address.label} was cancelled.`, { executed })
      const limitMs = attempt === 0 && isRepeatable ? timeoutMs / 3 : Math.max(timeoutMs / 3, endMs - monotonicMs())
      const sending = { isSent: false }
      try {
        const given = typeof values === 'function' ? values(mayHaveRun) : values
        const result = await this.#attempt<Row>(statement, given, isBinary, limitMs, sending)
        this.#onOutcome?.(isRead)
        return result
      } catch (error) {
        const mayPass = isPassing(error)
        this.#failed = mayPass ? { error, atMs: monotonicMs() } : undefined
        mayHaveRun ||= sending.isSent && mayPass
        if (this.#endError !== undefined) continue
        // A process that was stopped gets a second attempt, however late.
        if (!mayPass || (mayHaveRun && !isRepeatable) || (attempt > 0 && monotonicMs() >= endMs)) {
          const failure = postgresFailure(error, this.address, mayHaveRun && !isRead ? 'unknown' : 'no')
          this.#onOutcome?.(isRead, failure)
          throw failure
        }
      }
      await delay(Math.min(pauseMsMax, 5 * 2 ** attempt))
    }
  }

  /**
   * Whether this pool's only connection has a server session to itself. A pooler in transaction mode hands out the
   * session that was used last, or each in turn. Unlike a LISTEN, this test leaves no state in a session that other
   * clients get.
   */
  async hasOwnSession(other: Database): Promise<boolean> {
    const pidOf = async (database: Database): Promise<number | undefined> =>
      (await database.query<{ pid: number }>('select pg_backend_pid() pid')).rows[0]?.pid
    const own = await pidOf(this)
    for (const database of [this, other, this, other, other, this])
      if (((await pidOf(database)) === own) !== (database === this)) return false
    return true
  }

  /** Statements that are running fail with `reason`. */
  close(reason: CardumenError = new CardumenError('closed', 'the engine was closed')): Promise<void> {
    this.#endError ??= reason
    this.#closing ??= this.#close()
    return this.#closing
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.close()
  }

  async #close(): Promise<void> {
    if (this.#abandoned.count > 0)
      await Promise.race([this.#endAbandoned().catch(() => undefined), delay(cleanUpMsMax, undefined, { ref: false })])
    // Idle connections close gracefully, so that the server logs no error. None waits for an answer.
    const ended = this.#pool.end()
    await new Promise((resolve) => setImmediate(resolve))
    for (const socket of this.#sockets) socket.destroy()
    await ended
  }

  async #endAbandoned(): Promise<void> {
    const client = await this.#connector.connect(this.#pool, cleanUpMsMax)
    await this.#abandoned.end(client, this.address.schema).finally(() => client.release())
  }

  #newStatement(sql: string): Statement {
    const text = expanded(sql, this.address.schema)
    const call = plainCall.exec(sql)?.[1]
    if (call === undefined) return { text }
    const statement = { text, name: `${call}_${this.#calls.size}` }
    this.#calls.set(sql, statement)
    return statement
  }

  /**
   * Probes a stale connection before it is used. If that one is dead, other stale connections are dropped without a
   * probe.
   */
  async #connect(limitMs: number): Promise<pg.PoolClient & NamedClient> {
    for (let mayBeAlive = true; ; mayBeAlive = false) {
      const client = (await this.#connector.connect(this.#pool, limitMs)) as pg.PoolClient & NamedClient
      if (!client.isStale || (mayBeAlive && (await client.answersSoon()))) return client
      client.release(true)
      client.connection.stream.destroy()
    }
  }

  async #attempt<Row extends pg.QueryResultRow>(
    { text, name }: Statement,
    values: readonly unknown[],
    isBinary: boolean,
    limitMs: number,
    sending: { isSent: boolean },
  ): Promise<pg.QueryResult<Row>> {
    const client = await this.#connect(limitMs)
    // If the event loop was blocked, the answer may be waiting in the socket.
    let check: NodeJS.Immediate | undefined
    const giveUp = (): void => {
      client.connection.stream.destroy(new Error(`no answer for ${Math.round(limitMs)} ms`))
    }
    const timer = setTimeout(() => {
      check = setImmediate(giveUp)
    }, limitMs)
    let isBroken = false
    try {
      if (this.#abandoned.count > 0) await this.#abandoned.check(client, client.processID, text, this.#connectionsMax)
      const isPrepared = name !== undefined && (await client.mayPrepare())
      sending.isSent = true
      client.isUnreplicated = false
      const statement = { text, name: isPrepared ? name : undefined, binary: isBinary && client.readsBinary }
      const result = await resultOf<Row>(
        client,
        statement,
        values.map((value) => (value === ownPid ? client.processID : value)),
      )
      if (client.isUnreplicated) throw stillWaiting('standby')
      this.#failed = undefined
      return result
    } catch (error) {
      isBroken = isPassing(error) && !(error instanceof Obstacle)
      if (isBroken) this.#abandoned.add(client.name, text)
      throw error
    } finally {
      this.#pool.options.max = Math.max(1, this.#connectionsMax - this.#abandoned.count)
      clearTimeout(timer)
      clearImmediate(check)
      client.onUsed()
      client.release(isBroken)
    }
  }

  #newSocket(): Socket {
    const socket = new Socket()
    this.#sockets.add(socket)
    return socket.once('close', () => this.#sockets.delete(socket))
  }
}

/**
 * Uses the callback form of `query`. In the promise form, `pg` assigns a function literal to a property, and V8
 * allocates such functions in the old generation. That would keep the values and rows of every statement alive until
 * the next full collection.
 */
function resultOf<Row extends pg.QueryResultRow>(
  client: pg.ClientBase,
  statement: pg.QueryConfig,
  values: unknown[],
): Promise<pg.QueryResult<Row>> {
  return new Promise((resolve, reject) => {
    client.query<Row>({ ...statement, values }, (error: Error | null, result) =>
      error ? reject(error) : resolve(result),
    )
  })
}
