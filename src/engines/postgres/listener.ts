/**
 * Listens for the notifications of a system on the connection of the leases, whose renewals show that it is alive.
 *
 * A pooler in transaction mode accepts LISTEN, and then gives the session to other clients. So a connection through a
 * pooler must prove that it keeps its session, and then that a notification on a test channel arrives.
 *
 * A commit that concerns no watch does not wake the main thread at once. Watches only skip its revisions, so its
 * notification is held back and sent with later ones.
 */
import { createHash } from 'node:crypto'
import type pg from 'pg'
import { engineOutage } from '../../base/temporary-errors.ts'
import { type News, reportFromThread } from '../engine-thread.ts'
import type { PostgresAddress } from './address.ts'
import { Database } from './database.ts'
import type { WatchedKeys } from './key-marks.ts'
import { channelPrefix } from './runs/marks.ts'
import { uncut } from './wire.ts'

const probeChannel = 'cardumen_probe'
const heldMax = 64
/** Less than the time after which watches take a notification for lost. */
const heldMsMax = 200

export class Listener {
  readonly #address: PostgresAddress
  readonly #systemId: string
  readonly #writer: string
  readonly #onNews: (news: News) => void
  readonly #watched: WatchedKeys
  readonly #held: News[] = []
  #timer: NodeJS.Timeout | undefined
  #connection: { readonly client: pg.ClientBase; state: 'new' | 'probed' | 'heard' | 'listening' } | undefined

  /** @param writer - its notifications are not passed on. */
  constructor(
    address: PostgresAddress,
    systemId: string,
    writer: number,
    watched: WatchedKeys,
    onNews: (news: News) => void,
  ) {
    this.#watched = watched
    this.#address = address
    this.#systemId = systemId
    this.#writer = String(writer)
    this.#onNews = onNews
  }

  /** Call this for each new connection of the database, which must have only one. */
  onConnect(client: pg.ClientBase, database: Database): void {
    const connection = { client, state: 'new' as const }
    this.#connection = connection
    client.once('end', () => {
      if (this.#connection === connection) this.#onNews({ isListening: false })
    })
    client.on('notification', ({ channel, payload = '' }) => {
      if (channel === probeChannel) void this.#onProbe(payload, database)
      else if (channel === channelPrefix + this.#writer) this.#onNews({ runs: payload })
      else this.#onCommit(payload)
    })
    this.#onNews({ isListening: false })
    // The statement for which the connection was made goes first.
    setImmediate(() => {
      this.#start(database).catch((error: unknown) => reportFromThread('listen for commits', error, engineOutage))
    })
  }

  #onCommit(payload: string): void {
    const [writer, topics = '', marks = '', after, upTo, hash = ''] = payload.split(':')
    if (writer === this.#writer) return
    const signed = payload.slice(0, -hash.length) + this.#systemId
    const isOurs = hash === createHash('sha256').update(signed).digest('base64')
    const span = isOurs && after !== upTo ? { after: Number(after), upTo: Number(upTo) } : undefined
    const news = { topics: topics.split(',').map((hex) => uncut(Buffer.from(hex, 'hex').toString())), marks, span }
    this.#held.push(news)
    if (this.#held.length >= heldMax || this.#watched.mayBeIn(news)) this.#passOn()
    else this.#timer ??= setTimeout(() => this.#passOn(), heldMsMax)
  }

  #passOn(): void {
    clearTimeout(this.#timer)
    this.#timer = undefined
    this.#onNews({ commits: this.#held.splice(0) })
  }

  async #start(database: Database): Promise<void> {
    const connection = this.#connection
    const { rows } = await database.query<{ pid: number }>('select pg_backend_pid() pid')
    if (connection === undefined || connection !== this.#connection) return
    if (rows[0]?.pid === (connection.client as { processID?: number }).processID) return await this.#listen(database)
    await using sender = new Database(this.#address, { role: 'probe', connectionsMax: 1 })
    if (!(await database.hasOwnSession(sender))) return
    await database.query(`listen ${probeChannel}`)
    connection.state = 'probed'
    // A pooler also passes on a notification that arrives during one of our statements. It would not do so for a series.
    for (let count = 1; count <= 3; count++)
      await sender.query('select pg_notify($1, $2)', [probeChannel, `${this.#writer} ${count}`])
  }

  async #onProbe(payload: string, database: Database): Promise<void> {
    const connection = this.#connection
    if (connection?.state === 'probed' && payload === `${this.#writer} 1`) connection.state = 'heard'
    else if (connection?.state === 'heard' && payload === `${this.#writer} 3`)
      await this.#listen(database).catch((error: unknown) =>
        reportFromThread('listen for commits', error, engineOutage),
      )
  }

  async #listen(database: Database): Promise<void> {
    const connection = this.#connection
    await database.query(`unlisten *; listen ${channelPrefix}${this.#writer}; listen @`)
    if (connection === undefined || connection !== this.#connection) return
    connection.state = 'listening'
    this.#onNews({ isListening: true })
  }
}
