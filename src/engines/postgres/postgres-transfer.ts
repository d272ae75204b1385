/**
 * A `Transfer` of a system in PostgreSQL. The rows that it writes keep their revisions. A system that leaves keeps its rows,
 * as a SQLite file does, until someone drops the schema.
 */
import { randomUUID } from 'node:crypto'
import { CardumenError } from '../../base/cardumen-error.ts'
import type { Signal } from '../../base/signal.ts'
import type { ObjectStore } from '../../platform/object-store.ts'
import { type LeasedRow, systemFormat } from '../system-format.ts'
import { type Password, type SharedPassword, sharePassword } from '../shared-password.ts'
import { batchesOf, type CopyOptions, type Snapshot } from '../engine-snapshot.ts'
import { type Moved, overtaken, type Transfer, type TransferRecord } from '../engine-transfer.ts'
import { parsePostgresAddress, type PostgresAddress } from './connection/postgres-address.ts'
import { Database } from './connection/database.ts'
import { earlierSuffixes, leasedRowsSql } from './earlier-schema-sql.ts'
import { ObjectTable } from './object-table.ts'
import { createSystem, readSystem, upgradeSchema } from './postgres-schema.ts'
import { openSnapshot } from './system-snapshot.ts'
import { byteas, indexed, ints } from './system/binary-values.ts'

const connectionsMax = 4
const batchRowsMax = 2_000
/** A step may wait for a backup that is running, or for a transaction of the application. */
const stepOptions = { timeoutMs: 90_000 }

type Stage = Pick<TransferRecord, 'stage' | 'transfer' | 'taker'>

export class PostgresTransfer implements Transfer {
  readonly id: string = randomUUID()
  readonly label: string
  readonly objectStore: ObjectStore
  /** A schema with other tables is refused when the system is created. */
  readonly wasEmpty = true
  record: TransferRecord | undefined
  revision = 0
  format: number = systemFormat
  readonly #database: Database
  readonly #signal: Signal | undefined
  /** The stage as it is stored. */
  #text: string | null = null
  #snapshot: AsyncDisposable | undefined

  /** @throws CardumenError `option-invalid`, `state-newer`, and the errors of the database. */
  static async begin(url: string, signal?: Signal, password?: Password | SharedPassword): Promise<PostgresTransfer> {
    await using stack = new AsyncDisposableStack()
    const transfer = stack.use(
      new PostgresTransfer(parsePostgresAddress(url, process.env, sharePassword(password)), signal),
    )
    await transfer.#read(signal)
    stack.move()
    return transfer
  }

  private constructor(address: PostgresAddress, signal: Signal | undefined) {
    this.#database = new Database(address, { role: 'transfer', connectionsMax })
    this.#signal = signal
    this.label = this.#database.address.label
    this.objectStore = new ObjectTable(this.#database)
  }

  async raiseFormat(): Promise<void> {
    if (this.format === systemFormat) return
    await this.#endSnapshot()
    await upgradeSchema(this.#database, stepOptions)
    this.format = systemFormat
  }

  refresh(): Promise<void> {
    return this.#read(this.#signal)
  }

  async leasedRows(prefix: string): Promise<readonly LeasedRow[]> {
    type Row = { key: string; value: Buffer; idleMs: string }
    const { rows } = await this.#database.query<Row>(leasedRowsSql, [Buffer.from(prefix)], { isRead: true })
    return rows.map((row) => ({ ...row, idleMs: Number(row.idleMs) }))
  }

  /** The snapshot can be read until the next step. */
  async snapshot(isLeftOut: (key: string) => boolean): Promise<Snapshot> {
    if (this.record === undefined)
      throw new CardumenError('system-absent', `There is no system at ${this.label}.`, { hint: 'Check the address.' })
    await this.#endSnapshot()
    return (this.#snapshot = await openSnapshot(this.#database.address, this.#text, isLeftOut, this.#signal))
  }

  freeze(closed: string, signsOfLife: readonly string[]): Promise<string[]> {
    return this.#step('freeze', { stage: 'frozen', transfer: this.id }, closed, byteas(signsOfLife))
  }

  async leave(closed: string, { address, transfer }: Moved): Promise<void> {
    await this.#step('mark', { stage: 'emptied', taker: address, transfer }, closed)
  }

  async fill(snapshot: Snapshot, closed: string, kept: readonly string[], options: CopyOptions): Promise<void> {
    if (this.record === undefined) {
      // It is closed from the start, so that no member joins it meanwhile.
      const transfer = JSON.stringify({ stage: 'filling', transfer: `${this.id} begun` } satisfies Stage)
      await createSystem(this.#database, { signal: this.#signal }, { id: snapshot.systemId, closed, transfer })
      this.#text = transfer
    }
    await this.raiseFormat()
    await this.#step('clear', { stage: 'filling', transfer: this.id }, closed, snapshot.revision, byteas(kept))
    for await (const batch of batchesOf(snapshot, options, batchRowsMax)) {
      const keys = batch.map(({ key }) => indexed(key))
      const values = [
        this.#text,
        ints(
          batch.map(({ revision }) => revision),
          'int8',
        ),
        ints(
          batch.map(({ createdRevision }) => createdRevision),
          'int8',
        ),
        byteas(keys),
        byteas(batch.map(({ key }, index) => (keys[index] === key ? null : key))),
        byteas(batch.map(({ value }) => value)),
      ]
      const add = 'call @.transfer_add($1, $2, $3, $4, $5, $6)'
      const { rows } = await this.#database.query<{ is_ours: boolean }>(add, values, stepOptions)
      if (rows[0]?.is_ours !== true) throw overtaken(this.label)
    }
  }

  async open(): Promise<void> {
    await this.#step('mark', { transfer: this.record?.transfer }, null)
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await Promise.all([this.#endSnapshot(), this.#database.close()])
  }

  /** Returns the keys that have prevented a freeze. */
  async #step(name: string, stage: Stage, closed: string | null, ...more: readonly unknown[]): Promise<string[]> {
    await this.#endSnapshot()
    // A step takes no signal: the one that opens the system again follows a cancellation.
    const procedure = await this.#procedureOf(`transfer_${name}`)
    const text = JSON.stringify(stage)
    const values = [this.#text, text, closed, ...more]
    const call = `call @.${procedure}(${values.map((_, index) => `$${index + 1}`).join(', ')})`
    const { rows } = await this.#database.query<{ running?: string[] | null }>(call, values, stepOptions)
    const running = rows[0]?.running ?? []
    if (running.length === 0) await this.#read(undefined, text)
    return running
  }

  /** A system that is not converted is closed and opened by its own procedures, so that it stays as it is. */
  async #procedureOf(name: string): Promise<string> {
    if (this.format === systemFormat) {
      await upgradeSchema(this.#database, {})
      return name
    }
    const sql = `select name from unnest($1::text[]) name where to_regproc('@.' || name) is not null`
    const names = earlierSuffixes.map((suffix) => name + suffix)
    const { rows } = await this.#database.query<{ name: string }>(sql, [names], { isRead: true })
    return `"${rows[0]?.name ?? name}"`
  }

  /** After another command's step it keeps what it knew, so that its further steps do nothing. */
  async #read(signal: Signal | undefined, expected?: string): Promise<void> {
    const found = await readSystem(this.#database, { signal })
    if (expected !== undefined && found?.transfer !== expected) throw overtaken(this.label)
    if (found === undefined) return
    const head = 'select max(revision) as revision from @.commits'
    const { rows } = await this.#database.query<{ revision: string }>(head, [], { signal, isRead: true })
    this.#text = found.transfer
    this.format = found.format
    this.record = {
      ...(JSON.parse(found.transfer ?? '{}') as Stage),
      systemId: found.id,
      closed: found.closed ?? undefined,
    }
    this.revision = Number(rows[0]?.revision)
  }

  async #endSnapshot(): Promise<void> {
    await this.#snapshot?.[Symbol.asyncDispose]()
    this.#snapshot = undefined
  }
}
