/** A `Transfer` of a system in etcd. The rows that it writes get new revisions. */
import { randomUUID } from 'node:crypto'
import { CardumenError, isCardumenError } from '../../base/cardumen-error.ts'
import { conversionKey } from '../../platform/carried-runs.ts'
import { keyedRunsPrefix } from '../../run-store/keyed-runs/run-key-layout.ts'
import { runSnapshotOf } from '../../run-store/keyed-runs/keyed-run-snapshot.ts'
import { firstFormat, type LeasedRow, systemFormat } from '../system-format.ts'
import { batchesOf, type CopyOptions, type Snapshot, type SnapshotRow, withRuns } from '../engine-snapshot.ts'
import { type Moved, overtaken, type Transfer, type TransferRecord } from '../engine-transfer.ts'
import type { EtcdAccess } from './etcd-address.ts'
import { EtcdClient } from './etcd-client.ts'
import {
  compare,
  type KeyValue,
  operation,
  prefixEnd,
  range,
  rangeAnswer,
  type RangeOptions,
  revisionOf,
  txn,
  TxnAnswer,
} from './kv-messages.ts'
import { type Layout, layoutOf, parseSystemRecord, type SystemRecord } from './etcd-layout.ts'
import type { Fields, Message } from './protobuf.ts'

type EtcdRecord = SystemRecord & TransferRecord

/** etcd walks a range to its end whatever the limit, so keys are listed in long pages, and values read between two keys. */
const keysAtOnce = 4_096
const valuesAtOnce = 64
/** A new leader extends every lease by the timeout of an election, which must not look like a renewal. */
const electionMsMax = 2_000
/** The timeouts of requests whose duration grows with the number of rows. */
const longTimeout = { attemptTimeoutMs: 10_000, timeoutMs: 60_000 }

export class EtcdTransfer implements Transfer {
  readonly id: string = randomUUID()
  readonly label: string
  record: EtcdRecord | undefined
  readonly wasEmpty: boolean
  readonly client: EtcdClient
  readonly #layout: Layout
  /** etcd's own revisions: of the record, and of the moment at which it was last seen. */
  #recordRevision: number
  #revision: number

  /** @throws CardumenError `state-newer`, and the errors of the client. */
  static async begin(access: EtcdAccess): Promise<EtcdTransfer> {
    using stack = new DisposableStack()
    const client = stack.use(new EtcdClient(access))
    const get = [operation.get(layoutOf(client.address).system)]
    const { dataPrefix } = client.address
    get.push(operation.get(dataPrefix, { end: prefixEnd(dataPrefix), limit: 1, isKeysOnly: true }))
    const transfer = new EtcdTransfer(client, access.address, new TxnAnswer(await client.call('KV/Txn', txn([], get))))
    stack.move()
    return transfer
  }

  private constructor(client: EtcdClient, label: string, answer: TxnAnswer) {
    const [found] = answer.found(0)
    this.label = label
    this.client = client
    this.#layout = layoutOf(client.address)
    this.#recordRevision = found?.revision ?? 0
    this.#revision = answer.revision
    this.wasEmpty = answer.found(1).length === 0
    try {
      this.record = found && parseSystemRecord(found.value, client.address)
    } catch (error) {
      if (!isCardumenError(error, 'state-damaged')) throw error
    }
  }

  get revision(): number {
    return this.#revision + this.#known.revisionOffset
  }

  get format(): number {
    return this.record?.format ?? systemFormat
  }

  /** Every write of an open engine has the record's revision as a condition, so this also stops those. */
  async raiseFormat(): Promise<void> {
    if (this.format === systemFormat) return
    try {
      await this.#write({ ...this.#known, format: systemFormat }, [
        operation.put(this.#layout.rows + conversionKey, ''),
      ])
    } catch (error) {
      if (isCardumenError(error, 'state-in-use')) await this.refresh()
      if (this.format < systemFormat) throw error
    }
  }

  async refresh(): Promise<void> {
    const answer = await this.client.call('KV/Range', range(this.#layout.system))
    const [found] = rangeAnswer(answer).found
    this.record = found && parseSystemRecord(found.value, this.client.address)
    this.#recordRevision = found?.revision ?? 0
    this.#revision = revisionOf(answer)
  }

  async leasedRows(prefix: string): Promise<readonly LeasedRow[]> {
    const start = this.#layout.rows + prefix
    const { found } = rangeAnswer(await this.client.call('KV/Range', range(start, { end: prefixEnd(start) })))
    const rows = found.map(async (row) => {
      const answer = await this.client.call('Lease/LeaseTimeToLive', { 1: row.lease })
      const grantedSeconds = answer.number(4)
      if (grantedSeconds === 0) return []
      return { ...this.#rowOf(row), idleMs: (grantedSeconds - answer.number(3)) * 1_000 + electionMsMax }
    })
    return (await Promise.all(rows)).flat()
  }

  async snapshot(isLeftOut: (key: string) => boolean): Promise<Snapshot> {
    const { systemId } = this.#known
    const { rows } = this.#layout
    const rowCount = (await this.#range(rows, { end: prefixEnd(rows), limit: 1, isKeysOnly: true })).number(4)
    const all: Snapshot = {
      systemId,
      format: this.format,
      revision: this.revision,
      rowCount,
      rows: (prefix = '', after) => this.#rows(prefix, after, isLeftOut),
      get: async (key) => rangeAnswer(await this.#range(rows + key, {})).found.map((found) => this.#rowOf(found))[0],
    }
    if (this.format === firstFormat) return all
    const isSkipped = (key: string): boolean => isLeftOut(key) || key.startsWith(keyedRunsPrefix)
    const others: Snapshot = { ...all, rows: (prefix = '', after) => this.#rows(prefix, after, isSkipped) }
    return withRuns(others, runSnapshotOf(all))
  }

  async freeze(closed: string, signsOfLife: readonly string[]): Promise<string[]> {
    const record = { ...this.#known, stage: 'frozen', closed, transfer: this.id } as const
    return await this.#write(
      record,
      [],
      signsOfLife.map((prefix) => this.#layout.rows + prefix),
    )
  }

  /** Deletes everything but the record. */
  async leave(closed: string, { address, transfer }: Moved): Promise<void> {
    const prefixes = [this.#layout.rows, this.client.address.adminPrefix]
    await this.#write(
      { ...this.#known, stage: 'emptied', closed, taker: address, transfer },
      prefixes.map((prefix) => operation.delete(prefix, prefixEnd(prefix))),
    )
  }

  async fill(snapshot: Snapshot, closed: string, kept: readonly string[], options: CopyOptions): Promise<void> {
    const { rows, system } = this.#layout
    const revisionOffset = Math.max(this.record?.revisionOffset ?? 0, snapshot.revision - this.#revision)
    const ends = kept.toSorted().map((prefix) => rows + prefix)
    const gaps = [rows, ...ends.map((end) => prefixEnd(end).toString())]
    await this.#write(
      {
        format: systemFormat,
        systemId: snapshot.systemId,
        revisionOffset,
        stage: 'filling',
        closed,
        transfer: this.id,
      },
      gaps.map((start, index) => operation.delete(start, ends[index] ?? prefixEnd(rows))),
    )
    const isOurs = [compare.revision(system, this.#recordRevision)]
    // One at a time: etcd does not keep the order of requests, and the audit is ordered by the revisions of its rows.
    for await (const batch of batchesOf(snapshot, options)) {
      const puts = batch.map(({ key, value }) => operation.put(rows + key, value))
      if (!new TxnAnswer(await this.client.call('KV/Txn', txn(isOurs, puts), longTimeout)).succeeded)
        throw overtaken(this.label)
    }
  }

  async open(): Promise<void> {
    const { format, systemId, revisionOffset, transfer = this.id } = this.#known
    await this.#write({ format, systemId, revisionOffset, transfer, restored: true }, [])
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.client[Symbol.dispose]()
  }

  get #known(): EtcdRecord {
    if (this.record !== undefined) return this.record
    throw new CardumenError('system-absent', `There is no system under ${this.client.address.prefix} in etcd.`, {
      hint: 'Check the address. If etcd has lost its data, restore a backup.',
    })
  }

  async *#rows(
    prefix: string,
    after: string | undefined,
    isLeftOut: (key: string) => boolean,
  ): AsyncGenerator<SnapshotRow, void> {
    const { rows } = this.#layout
    for await (const page of this.#pages(rows + prefix, rows + (after === undefined ? prefix : `${after}\0`)))
      yield* page
        .filter(({ lease }) => lease === 0n)
        .map((found) => this.#rowOf(found))
        .filter(({ key }) => !isLeftOut(key))
  }

  #rowOf({ key, value, revision, createdRevision }: KeyValue): SnapshotRow {
    const { revisionOffset } = this.#known
    return {
      key: key.slice(this.#layout.rows.length),
      value,
      revision: revision + revisionOffset,
      createdRevision: createdRevision + revisionOffset,
    }
  }

  async *#pages(prefix: string, first: string): AsyncGenerator<KeyValue[], void> {
    for (let start = first, more = true; more;) {
      const keys = rangeAnswer(
        await this.#range(start, { end: prefixEnd(prefix), limit: keysAtOnce, isKeysOnly: true }),
      )
      more = keys.more
      while (keys.found.length > 0) {
        const end = `${keys.found.splice(0, valuesAtOnce).at(-1)?.key}\0`
        yield rangeAnswer(await this.#range(start, { end })).found
        start = end
      }
    }
  }

  #range(start: string, options: RangeOptions): Promise<Fields> {
    return this.client.call('KV/Range', range(start, { ...options, revision: this.#revision }), longTimeout)
  }

  /** Writes nothing if there are rows under the prefixes `vacant`, and then returns their keys. */
  async #write(record: EtcdRecord, also: readonly Message[], vacant: readonly string[] = []): Promise<string[]> {
    const { system, rows } = this.#layout
    const text = JSON.stringify(record)
    const request = txn(
      [compare.revision(system, this.#recordRevision), ...vacant.map(compare.noneUnder)],
      [operation.put(system, text), ...also],
      [
        operation.get(system),
        ...vacant.map((prefix) => operation.get(prefix, { end: prefixEnd(prefix), isKeysOnly: true })),
      ],
    )
    const answer = new TxnAnswer(await this.client.call('KV/Txn', request, longTimeout))
    const found = answer.succeeded ? undefined : answer.found(0)[0]
    // The same text means that the client has repeated a request whose answer was lost.
    if (!answer.succeeded && found?.value.toString() !== text) {
      if (found?.revision !== this.#recordRevision) throw overtaken(this.label)
      return vacant.flatMap((_, index) => answer.found(index + 1)).map(({ key }) => key.slice(rows.length))
    }
    this.record = record
    this.#recordRevision = found?.revision ?? answer.revision
    this.#revision = answer.revision
    return []
  }
}
