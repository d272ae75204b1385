/** One connection of a `Database`: it sends a statement at a time, and breaks if that is not answered in time. */
import { randomBytes } from 'node:crypto'
import type pg from 'pg'
import { monotonicMs } from '../../monotonic.ts'
import { acceptBinaryRows } from './binary-rows.ts'
import { silentStatement } from './postgres-failure.ts'
import { type CallValue, type Result, RoutineCall } from './routine-call.ts'
import { queryWithPath } from './search-path.ts'
import { UntracedClient } from './untraced.ts'
import { realDateMs } from '../../../os/own-reading.ts'

/** A placeholder among a statement's values, for the process id that the connection received at its login. */
export const ownPid: unique symbol = Symbol('own pid')

/** The network may have forgotten a connection that was unused for this long. It then has `probeMsMax` to show that it works. */
const staleMs = 15_000
const probeMsMax = 750
/** A connection finds out whether it may prepare statements after this many calls, so a short command spends no round trip on that. */
const unpreparedCalls = 16

/** Whether a row of `pg_stat_activity` shows a statement of any `NamedClient`. */
export const hasTagSql = `query ~ '^/[*]cd:[0-9a-f]{12}[*]/'`

export interface Statement {
  readonly text: string
  /** It names no built-in itself, so it needs no `search_path` (`search-path.ts`). */
  readonly ignoresPath: boolean
  /** Set if it is worth preparing. */
  readonly name?: string
  /** The statement's only column, if it has any, is the `bytea` "answer". */
  readonly hasOnlyAnswer?: boolean
}

/** A client whose server process can be found in `pg_stat_activity`, even behind a pooler. */
export class NamedClient extends UntracedClient {
  /** Its unique `application_name`, which a pooler may prefix or replace. */
  readonly name: string
  /** A unique comment, with which its statements begin. */
  readonly tag: string
  declare readonly processID: number
  declare readonly ref: () => void
  declare readonly unref: () => void
  /** Set when the server warns that a commit has stopped waiting for the standby, which may never get that commit. */
  isUnreplicated = false
  hasFailed = false
  readonly #prepared = new Set<string>()
  #call: RoutineCall | undefined
  #readsBinary = false
  #callCount = 0
  #isDirect = false
  /** When the latest statement began. */
  #usedMs = 0
  #usedWallMs = 0
  /** The time that the current statement has. */
  #limitMs = Infinity
  /** One timer serves many statements. It is set again if it finds that the current one has time left. */
  #timer: NodeJS.Timeout | undefined
  #timerAtMs = Infinity

  constructor(config: pg.ClientConfig = {}) {
    const id = randomBytes(6).toString('hex')
    const name = `${config.application_name} ${id}`
    super({ ...config, application_name: name })
    this.name = name
    this.tag = `/*cd:${id}*/`
    this.once('connect', () => this.#onUsed(monotonicMs()))
    this.once('end', () => clearTimeout(this.#timer))
    this.once('error', () => {
      this.hasFailed = true
    })
    acceptBinaryRows(
      this,
      (bytes, start, end) => this.#call?.onMessage(bytes, start, end) === true,
      () => {
        this.#readsBinary = true
      },
    )
    this.on('notice', ({ routine }) => {
      if (routine === 'SyncRepWaitForLSN') this.isUnreplicated = true
    })
  }

  /** The wall clock shows a suspension of the machine. */
  unusedMsAt(nowMs: number): number {
    return Math.max(nowMs - this.#usedMs, realDateMs() - this.#usedWallMs)
  }

  isStaleAt(nowMs: number): boolean {
    return this.unusedMsAt(nowMs) > staleMs
  }

  async answersSoon(): Promise<boolean> {
    const timer = setTimeout(() => this.connection.stream.destroy(), probeMsMax)
    const [{ status }] = await Promise.allSettled([this.query('')])
    clearTimeout(timer)
    return status === 'fulfilled'
  }

  /** Until `finish`, the connection keeps the process alive, and has this much time. */
  begin(nowMs: number, limitMs: number): void {
    this.ref()
    this.#onUsed(nowMs)
    this.#limitMs = limitMs
    if (nowMs + limitMs < this.#timerAtMs) this.#checkIn(limitMs)
  }

  finish(): void {
    this.#limitMs = Infinity
    this.#call = undefined
    this.unref()
  }

  /** Returns true once, when `findWhetherDirect` is due. */
  countCall(): boolean {
    return this.#callCount++ === unpreparedCalls
  }

  /** A pooler reports a made-up process id at the login. */
  async findWhetherDirect(): Promise<void> {
    const { rows } = await this.query<{ pid: number }>('select pg_catalog.pg_backend_pid() pid')
    this.#isDirect = rows[0]?.pid === this.processID
  }

  send<Row extends pg.QueryResultRow>(
    statement: Statement,
    given: readonly unknown[],
    isBinary: boolean,
  ): Promise<Result<Row>> {
    const { ignoresPath, hasOnlyAnswer = false } = statement
    const name = this.#isDirect ? statement.name : undefined
    const binary = isBinary && this.#readsBinary
    const values = given.map((value) => (value === ownPid ? this.processID : (value ?? null)))
    this.isUnreplicated = false
    if (!ignoresPath) return this.#sendWithPath({ text: statement.text, values, binary } as pg.QueryConfig)
    const text = this.tag + statement.text
    if (!binary || !hasOnlyAnswer)
      return this.#sendQuery({ text, name: name && `${name} query`, values, binary } as pg.QueryConfig)
    this.#call = this.query(new RoutineCall(text, name ?? '', values as CallValue[], this.#prepared))
    return this.#call.answered as Promise<Result<Row>>
  }

  /**
   * Uses the callback form of `query`. In the promise form, `pg` assigns a function literal to a property, and V8
   * allocates such functions in the old generation. That would keep the values and rows of every statement alive until
   * the next full collection.
   */
  #sendQuery<Row extends pg.QueryResultRow>(query: pg.QueryConfig): Promise<Result<Row>> {
    return new Promise((resolve, reject) => {
      this.query<Row>(query, (error: Error | null, result) => (error ? reject(error) : resolve(result)))
    })
  }

  #sendWithPath<Row extends pg.QueryResultRow>(query: pg.QueryConfig): Promise<Result<Row>> {
    return new Promise((resolve, reject) => {
      this.query(
        queryWithPath(this.tag, query, (error, results) =>
          error ? reject(error) : resolve([results].flat().at(-1) as Result<Row>),
        ),
      )
    })
  }

  #onUsed(nowMs: number): void {
    this.#usedMs = nowMs
    this.#usedWallMs = realDateMs()
  }

  #checkIn(ms: number): void {
    clearTimeout(this.#timer)
    this.#timerAtMs = this.#usedMs + this.#limitMs
    // If the event loop was blocked, the answer may be waiting in the socket.
    this.#timer = setTimeout(() => setImmediate(() => this.#check()), Math.ceil(ms)).unref()
  }

  #check(): void {
    const leftMs = this.#usedMs + this.#limitMs - monotonicMs()
    this.#timerAtMs = Infinity
    if (leftMs <= 0) this.connection.stream.destroy(silentStatement(this.#limitMs))
    else if (leftMs < Infinity) this.#checkIn(leftMs)
  }
}
