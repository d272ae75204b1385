/**
 * Connections to one database, and the one place where statements are timed, repeated and their errors translated.
 *
 * A statement takes one round trip and needs no session state, so it works through a pooler in transaction mode. Only a
 * direct connection prepares its calls of routines. An idle connection keeps no process alive. The server has at most
 * one process more than `connectionsMax` (`abandoned.ts`).
 */
import { Socket } from 'node:net'
import { setTimeout as delay } from 'node:timers/promises'
import pg from 'pg'
import { CardumenError } from '../../../base/cardumen-error.ts'
import type { Signal } from '../../../base/signal.ts'
import { monotonicMs } from '../../monotonic.ts'
import { Abandoned } from './abandoned.ts'
import type { PostgresAddress } from './postgres-address.ts'
import { binaryParserOf } from './binary-rows.ts'
import { Connector } from './connector.ts'
import { directSocket } from './direct-socket.ts'
import { NamedClient, type Statement } from './named-client.ts'
import {
  isLockTimeout,
  isPassing,
  isSilentLogin,
  Obstacle,
  postgresFailure,
  sqlStateOf,
  stillWaiting,
} from './postgres-failure.ts'
import type { Result } from './routine-call.ts'
import { UntracedPool } from './untraced.ts'

/** Raise it with any change of a function or procedure. `postgres-schema.ts` installs each version beside the earlier ones. */
export const routinesVersion = 9
export const requestTimeoutMs = 15_000
/** Connections beyond the first are closed after this time without a statement. */
const idleMs = 10_000
const pauseMsMax = 500
const cleanUpMsMax = 1_000
/** A statement that only calls a routine with its parameters. One plan serves all their values. */
const plainCall = /^((?:call|select) @\.\w+)\([$\d,]+(?:null)?\)(?: \w+)?$/
/** The other statements that name no built-in: the empty one, a vacuum, and calls that are not worth preparing. */
const withoutBuiltIns = /^(?:$|vacuum |call |select @\.\w+\([$\d, ]*\)(?: \w+)?$)/

/** What a listener needs of a connection. */
export interface Session {
  readonly processID: number
  on(event: 'notification', listener: (notification: pg.Notification) => void): unknown
  once(event: 'end', listener: () => void): unknown
}

/** One attempt at a statement. */
export interface Sending {
  readonly sql: string
  readonly values: readonly unknown[]
  readonly isBinary: boolean
  /** The time for getting a connection, and then for the answer. */
  readonly limitMs: number
  /** Set once the server may have received it. */
  isSent: boolean
}

/** For a process that keeps no idle connection, not even the last. */
export interface IdleClosing {
  readonly afterMs: number
  /** Called whenever a connection becomes idle. */
  onIdle(): void
}

export interface DatabaseOptions {
  /** Shown in `pg_stat_activity`, between "cardumen" and a random part. */
  readonly role: string
  readonly connectionsMax: number
  readonly idleClosing?: IdleClosing | undefined
  /** Called with each new connection, before its first statement. */
  readonly onConnect?: (client: NamedClient) => void
  /** Called when a statement has succeeded, or has failed for good. */
  readonly onOutcome?: (isRead: boolean, error?: CardumenError) => void
}

export interface QueryOptions {
  /** How long the statement is tried. If it is repeatable, its first connection gets a third of that. */
  readonly timeoutMs?: number | undefined
  /** If false, a statement that may have run is not sent again. */
  readonly isRepeatable?: boolean
  /** The caller has sent it before, with an unknown outcome. */
  readonly mayHaveRun?: boolean
  /** A failure then has `executed: 'no'`. */
  readonly isRead?: boolean
  /** Asks for the result in binary. Its columns must have the types of `binary-rows.ts`. */
  readonly isBinary?: boolean
  /** No caller waits for it, so it counts neither for `onOutcome` nor for `lastError`. */
  readonly isBackground?: boolean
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

type PooledClient = pg.PoolClient & NamedClient

export class Database {
  readonly address: PostgresAddress
  readonly #connector: Connector
  readonly #pool: pg.Pool
  readonly #sockets = new Set<Socket>()
  readonly #calls = new Map<string, Statement>()
  readonly #abandoned = new Abandoned()
  readonly #connectionsMax: number
  readonly #onOutcome: DatabaseOptions['onOutcome']
  readonly #idleClosing: IdleClosing | undefined
  /** An idle connection that is kept out of the pool, since taking one from there costs a timer and a tick. */
  #kept: PooledClient | undefined
  #endError: CardumenError | undefined
  #closing: Promise<void> | undefined
  #failed: { readonly error: unknown; readonly atMs: number } | undefined

  constructor(address: PostgresAddress, { role, connectionsMax, idleClosing, onConnect, onOutcome }: DatabaseOptions) {
    this.#idleClosing = idleClosing
    this.#connectionsMax = connectionsMax
    this.#onOutcome = onOutcome
    this.address = address
    this.#connector = new Connector(address)
    this.#pool = new UntracedPool({
      Client: this.#connector.clientOf(NamedClient),
      application_name: `cardumen ${role}`,
      keepAlive: true,
      keepAliveInitialDelayMillis: 30_000,
      types,
      stream: (config?: pg.ClientConfig) => this.#newSocket(config?.ssl !== false),
      min: idleClosing === undefined ? 1 : 0,
      max: connectionsMax,
      idleTimeoutMillis: idleClosing?.afterMs ?? idleMs,
      allowExitOnIdle: true,
    })
    this.#pool.on('error', () => undefined)
    this.#pool.on('connect', (client) => {
      // The program may have set `pg.defaults.binary`, which no option overrides.
      Object.assign(client, { binary: false })
      const onLost = (): void => {
        if (this.#kept === client) this.#returnKept(true)
      }
      client.on('error', onLost).on('end', onLost)
      onConnect?.(client as PooledClient)
    })
  }

  /** The failure of the latest attempt, if it was recent and temporary. */
  get lastError(): CardumenError | undefined {
    if (this.#failed === undefined || monotonicMs() - this.#failed.atMs > requestTimeoutMs) return undefined
    return postgresFailure(this.#failed.error, this.address, 'unknown')
  }

  /** The time since the latest statement began on an idle connection; 0 if none is idle. */
  get idleMs(): number {
    return this.#kept?.unusedMsAt(monotonicMs()) ?? 0
  }

  /**
   * Sends a statement (see `expanded`), and retries it after a temporary failure. A commit that the standby has not
   * confirmed counts as such a failure.
   * @throws CardumenError `engine-failed`, `engine-refused`, `disk-full`, `state-damaged`, `state-in-use`, `closed`, `cancelled`
   */
  async query<Row extends pg.QueryResultRow = Record<string, unknown>>(
    sql: string,
    values: Values = [],
    {
      timeoutMs = requestTimeoutMs,
      isRepeatable = true,
      mayHaveRun = false,
      isRead = false,
      isBinary = false,
      isBackground = false,
      signal,
    }: QueryOptions = {},
  ): Promise<Result<Row>> {
    let nowMs = monotonicMs()
    const endMs = nowMs + timeoutMs
    let refusedLogin: unknown
    for (let attempt = 0; ; attempt++) {
      const executed = mayHaveRun && !isRead ? 'unknown' : 'no'
      if (this.#endError !== undefined)
        throw new CardumenError(this.#endError.code, this.#endError.message, { executed, hint: this.#endError.hint })
      if (signal?.aborted === true)
        throw new CardumenError('cancelled', `A request to ${this.address.label} was cancelled.`, { executed })
      const limitMs = attempt === 0 && isRepeatable ? timeoutMs / 3 : Math.max(timeoutMs / 3, endMs - nowMs)
      let sending: Sending | undefined
      try {
        const given = typeof values === 'function' ? values(mayHaveRun) : values
        sending = { sql, values: given, isBinary, limitMs, isSent: false }
        const result = await this.sendOnce<Row>(sending, nowMs)
        if (isBackground) return result
        this.#failed = undefined
        this.#onOutcome?.(isRead)
        return result
      } catch (thrown) {
        // A crowded server is also slow. Its refusal says more than a later login that runs out of time.
        const error = isSilentLogin(thrown) ? (refusedLogin ?? thrown) : thrown
        refusedLogin = sending?.isSent === false && sqlStateOf(error) !== undefined ? error : undefined
        const mayPass = isPassing(error)
        if (!isBackground) this.#failed = mayPass ? { error, atMs: monotonicMs() } : undefined
        mayHaveRun ||= sending?.isSent === true && mayPass
        if (this.#endError !== undefined) continue
        // A process that was stopped gets a second attempt, however late.
        if (!mayPass || (mayHaveRun && !isRepeatable) || (attempt > 0 && monotonicMs() >= endMs)) {
          const failure = postgresFailure(error, this.address, mayHaveRun && !isRead ? 'unknown' : 'no')
          if (!isBackground) this.#onOutcome?.(isRead, failure)
          throw failure
        }
      }
      await delay(Math.min(pauseMsMax, 5 * 2 ** attempt))
      nowMs = monotonicMs()
    }
  }

  /** @throws the untranslated error of the connection or the server. */
  async sendOnce<Row extends pg.QueryResultRow>(sending: Sending, nowMs: number): Promise<Result<Row>> {
    const { sql, values, isBinary, limitMs } = sending
    const statement = this.#calls.get(sql) ?? this.#newStatement(sql)
    const kept = this.#takeKept(nowMs)
    const client = kept ?? (await this.#connect(limitMs))
    let isBroken = false
    try {
      client.begin(kept === undefined ? monotonicMs() : nowMs, limitMs)
      if (this.#abandoned.count > 0)
        await this.#abandoned.check(client, client.processID, statement.text, this.#connectionsMax)
      if (statement.name !== undefined && client.countCall()) await client.findWhetherDirect()
      sending.isSent = true
      const result = await client.send<Row>(statement, values, isBinary)
      if (client.isUnreplicated) throw stillWaiting('standby')
      return result
    } catch (error) {
      isBroken = isPassing(error) && !(error instanceof Obstacle) && !isLockTimeout(error)
      if (isBroken) this.#abandoned.add(client, statement.text)
      throw error
    } finally {
      this.#release(client, isBroken)
    }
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
    this.#returnKept(false)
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
    await this.#abandoned.end(client).finally(() => client.release())
  }

  #newStatement(sql: string): Statement {
    const text = expanded(sql, this.address.schema)
    const call = plainCall.exec(sql)?.[1]
    if (call === undefined) return { text, ignoresPath: withoutBuiltIns.test(sql) }
    const statement = {
      text,
      ignoresPath: true,
      name: `${call}_${this.#calls.size}`,
      hasOnlyAnswer: /^call | answer$/.test(sql),
    }
    this.#calls.set(sql, statement)
    return statement
  }

  /**
   * Probes a stale connection before it is used. If that one is dead, other stale connections are dropped without a
   * probe.
   */
  async #connect(limitMs: number): Promise<PooledClient> {
    for (let mayBeAlive = true; ; mayBeAlive = false) {
      this.#returnKept(false)
      const client = (await this.#connector.connect(this.#pool, limitMs)) as PooledClient
      if (!client.isStaleAt(monotonicMs()) || (mayBeAlive && (await client.answersSoon()))) return client
      client.release(true)
      client.connection.stream.destroy()
    }
  }

  #takeKept(nowMs: number): PooledClient | undefined {
    const client = this.#kept
    if (client === undefined) return undefined
    if (client.isStaleAt(nowMs) || !this.#connector.isCurrent(client)) {
      this.#returnKept(false)
      return undefined
    }
    this.#kept = undefined
    return client
  }

  #returnKept(isBroken: boolean): void {
    const client = this.#kept
    this.#kept = undefined
    client?.release(isBroken)
  }

  #release(client: PooledClient, isBroken: boolean): void {
    this.#pool.options.max = Math.max(1, this.#connectionsMax - this.#abandoned.count)
    client.finish()
    const isNeeded = this.#kept === undefined && this.#endError === undefined && this.#pool.waitingCount === 0
    if (isNeeded && !isBroken && !client.hasFailed && this.#idleClosing === undefined) this.#kept = client
    else client.release(isBroken)
    this.#idleClosing?.onIdle()
  }

  #newSocket(usesTls: boolean): Socket {
    const socket = usesTls ? new Socket() : directSocket()
    this.#sockets.add(socket)
    return socket.once('close', () => this.#sockets.delete(socket))
  }
}

/** Reads both forms of `bytea_output`. In the older one, a backslash precedes another or three octal digits. */
function parseBytea(text: string): Buffer {
  if (text.startsWith('\\x')) return Buffer.from(text.slice(2), 'hex')
  const bytes = Buffer.from(text, 'latin1')
  const digit = (at: number): number => text.charCodeAt(at) & 7
  let length = 0
  for (let at = 0; at < text.length; length++) {
    const isOctal = text[at] === '\\' && text[at + 1] !== '\\'
    bytes[length] = isOctal ? 64 * digit(at + 1) + 8 * digit(at + 2) + digit(at + 3) : text.charCodeAt(at)
    if (isOctal) at += 4
    else if (text[at] === '\\') at += 2
    else at += 1
  }
  return Buffer.from(bytes.subarray(0, length))
}
