/**
 * Listens for the notifications of a system on the connection of the writes.
 *
 * Each NOTIFY wakes every server process of the database that listens, whatever its channel. So a member has only one, and it
 * is the one that a woken worker needs next, for its claim. A notification that comes during a write arrives with its answer.
 */
import { hash } from 'node:crypto'
import type { News } from '../engine-thread.ts'
import type { Database, QueryOptions, Session } from './connection/database.ts'
import { channelPrefix } from './runs/run-wake-hashes.ts'
import { probeSession, serverPidOf } from './connection/session-probe.ts'
import { uncut } from './system/binary-values.ts'

/** A connection that was unused for this long must show that it works, since a dead one is only silent. */
const quietMsMax = 5_000
/** A write may wait behind a statement of the listener, whose first attempt gets a third of this time. */
const timeoutMs = 6_000
/**
 * A process that is blocked or stopped reads nothing. Once its socket is full, its server process holds back the queue of
 * notifications. The server closes such a connection after this time.
 */
const unreadMsMax = 30_000

export interface ListenerParts {
  readonly systemId: string
  /** The commits of this writer are not passed on. */
  readonly writer: number
  /** This database has one connection, and passes each new one to `onConnect`. */
  readonly writing: Database
  readonly reading: Database
  /** Notifications begin or cease to arrive. */
  readonly onListening: (isListening: boolean) => void
  readonly onCommit: (news: News) => void
  /** Gets a notification of `runs/waits-sql.ts`. */
  readonly onRuns: (payload: string) => void
  readonly onError: (error: unknown) => void
}

interface Connection {
  readonly loginPid: number
  state: 'new' | 'listening' | 'pooled'
}

export class Listener {
  readonly #parts: ListenerParts
  readonly #closing = new AbortController()
  readonly #options: QueryOptions = { timeoutMs, isBackground: true, signal: this.#closing.signal }
  #connection: Connection | undefined
  #isChecking = false

  constructor(parts: ListenerParts) {
    this.#parts = parts
  }

  onConnect(client: Session): void {
    const { writer, onRuns } = this.#parts
    const runsChannel = channelPrefix + writer
    const connection: Connection = { loginPid: client.processID, state: 'new' }
    this.#replace(connection)
    client.once('end', () => {
      if (this.#connection === connection) this.#replace(undefined)
    })
    client.on('notification', ({ channel, payload = '' }) => {
      if (channel === runsChannel) onRuns(payload)
      else this.#onCommit(payload)
    })
  }

  /** Begins to listen, also after a lost connection. Call this every few seconds. It never rejects. */
  async check(): Promise<void> {
    const { writing, onError } = this.#parts
    if (this.#isChecking) return
    this.#isChecking = true
    try {
      if (this.#connection?.state === 'listening' && writing.idleMs > quietMsMax)
        await writing.query('', [], this.#options)
      if (this.#connection === undefined || this.#connection.state === 'new') await this.#listen()
    } catch (error) {
      if (!this.#closing.signal.aborted) onError(error)
    }
    this.#isChecking = false
  }

  close(): void {
    this.#closing.abort()
  }

  #replace(connection: Connection | undefined): void {
    const wasListening = this.#connection?.state === 'listening'
    this.#connection = connection
    if (wasListening) this.#parts.onListening(false)
  }

  async #listen(): Promise<void> {
    const { writer, writing, reading, onListening } = this.#parts
    const serverPid = await serverPidOf(writing, this.#options)
    const connection = this.#connection
    if (connection === undefined) return
    // A connection that is busy with writes can seem to keep its session, so the probe has one of its own.
    if (serverPid !== connection.loginPid && !(await probeSession(reading, this.#options)).canListen) {
      connection.state = 'pooled'
      return
    }
    if (connection !== this.#connection) return
    const sql = `set tcp_user_timeout = ${unreadMsMax}; listen ${channelPrefix}${writer}; listen @`
    await writing.query(sql, [], this.#options)
    if (connection !== this.#connection) return
    connection.state = 'listening'
    onListening(true)
  }

  #onCommit(payload: string): void {
    const [writer, topics = '', wakeHashes = '', after, upTo, signature = ''] = payload.split(':')
    if (Number(writer) === this.#parts.writer) return
    const signed = payload.slice(0, -signature.length) + this.#parts.systemId
    const isOurs = signature === hash('sha256', signed, 'base64')
    this.#parts.onCommit({
      topics: topics.split(',').map((hex) => uncut(Buffer.from(hex, 'hex').toString())),
      wakeHashes,
      span: isOurs && after !== upTo ? { after: Number(after), upTo: Number(upTo) } : undefined,
    })
  }
}
