/** A `Snapshot` of a system in PostgreSQL: one transaction, on a connection of its own, which blocks no writer. */
import { CardumenError } from '../../base/cardumen-error.ts'
import { carriedMarkKey, carriedPrefix } from '../../platform/staging.ts'
import { firstFormat } from '../system-format.ts'
import { type Snapshot, type SnapshotRow, withRuns } from '../engine-snapshot.ts'
import type { PostgresAddress } from './connection/postgres-address.ts'
import { Database, type QueryOptions } from './connection/database.ts'
import { sqlStateOf } from './connection/postgres-failure.ts'
import { runSnapshotOf, type SnapshotQuery } from './runs/postgres-run-snapshot.ts'
import { Answer, indexed } from './system/binary-values.ts'

const pageRowsMax = 2_000
const pageBytesMax = 4 * 1_048_576
/** Staged values may be large, and a page reads them before it is cut. */
const stagedRowsMax = 64
const positionDigits = 16
const unknownCursor = '34000'
const reading = { isRead: true, timeoutMs: 180_000 }

/** The settings end with the transaction, so they do not reach other clients of a pooler. */
const begin = `begin isolation level repeatable read read only; set local jit = off;
  set local idle_in_transaction_session_timeout = 0; set local statement_timeout = 0`
const head = `
  select id, format, transfer, now()::text as began,
    current_setting('transaction_isolation') = 'repeatable read' as "isHeld",
    (select max(revision) from @.commits) as revision, (select count(*) from @.kv) as count
  from @.system`
/** The quotes select the first version of the functions, so that a backup needs no upgrade and no right to write. */
const page = `
  select now()::text as began, @."sized"(coalesce(string_agg(@."entry"(stored), '' order by k), '')) as answer
  from (
    select stored, k, sum(length(value)) over (order by k) - length(value) as before
    from (
      select stored, k, value from @.kv stored where k >= $1 and k < $2 and lease is null order by k limit $3
    ) listed
  ) measured
  where before < ${pageBytesMax}`
const stagedPage = `
  select now()::text as began, @."sized"(coalesce(string_agg(@."entry"(stored), '' order by position), '')) as answer
  from (
    select position, sum(length(value)) over (order by position) - length(value) as before,
      row(
        $2::bigint, $2::bigint, null,
        convert_to('${carriedPrefix}' || lpad(position::text, ${positionDigits}, '0') || '/' || id, 'UTF8'), null,
        convert_to(lane, 'UTF8') || decode('00', 'hex') || value
      )::@.kv as stored
    from (select * from @.staged where position > $1 order by position limit ${stagedRowsMax}) listed
  ) measured
  where before < ${pageBytesMax}`

type Head = {
  id: string
  format: number
  transfer: string | null
  began: string
  isHeld: boolean
  revision: string
  count: string
}

/**
 * @param transfer - the record that the system must have, so that the rows are not those of an unfinished restore.
 * @throws CardumenError `compacted`, also while reading, if the transaction has ended with its connection.
 */
export async function openSnapshot(
  address: PostgresAddress,
  transfer: string | null,
  isLeftOut: (key: string) => boolean,
  signal: QueryOptions['signal'],
): Promise<Snapshot & AsyncDisposable> {
  await using stack = new AsyncDisposableStack()
  const database = stack.use(new Database(address, { role: 'backup', connectionsMax: 1 }))
  const options = { ...reading, signal }
  const interrupted = (): CardumenError =>
    new CardumenError('compacted', `Reading the system at ${address.label} was interrupted.`, {
      hint: 'Repeat the command. If it happens again, use an address without a pooler or proxy.',
    })
  await database.query(begin, [], options)
  const [found] = (await database.query<Head>(head, [], options)).rows
  if (found?.isHeld !== true || found.transfer !== transfer) throw interrupted()

  const read = async (sql: string, ...values: readonly unknown[]): Promise<SnapshotRow[]> => {
    const [row] = (await database.query<{ began: string; answer: Buffer }>(sql, values, { ...options, isBinary: true }))
      .rows
    if (row?.began !== found.began) throw interrupted()
    return new Answer(row.answer).entries()
  }
  const revision = Number(found.revision)
  async function* stagedRows(): AsyncGenerator<SnapshotRow, void> {
    for (let after = 0; ;) {
      const entries = await read(stagedPage, after, revision)
      const last = entries.at(-1)
      if (last === undefined) return
      if (after === 0) yield { key: carriedMarkKey, value: new Uint8Array(), revision, createdRevision: revision }
      yield* entries
      after = Number.parseInt(last.key.slice(carriedPrefix.length), 10)
    }
  }
  async function* rows(prefix = '', after?: string): AsyncGenerator<SnapshotRow, void> {
    // No character of UTF-8 has the byte 0xff.
    const end = followedBy(prefix, 0xff)
    for (let from = after === undefined ? Buffer.from(prefix) : followedBy(after, 0); ;) {
      const entries = await read(page, from, end, pageRowsMax)
      const last = entries.at(-1)
      if (last === undefined) break
      yield* entries.filter(({ key }) => !isLeftOut(key))
      from = followedBy(last.key, 0)
    }
    if (prefix === '') yield* stagedRows()
  }
  const snapshot: Snapshot & AsyncDisposable = {
    format: found.format,
    systemId: found.id,
    revision,
    rowCount: Number(found.count),
    rows,
    get: async (key) => (await read(page, Buffer.from(indexed(key)), followedBy(key, 0), 1))[0],
    [Symbol.asyncDispose]: () => database.close(),
  }
  // A statement that is repeated on another connection is no longer in the transaction.
  const query: SnapshotQuery = async (sql, values) => {
    const { rows: answer } = await database.query(sql, values, options).catch((error: unknown) => {
      throw sqlStateOf(error) === unknownCursor ? interrupted() : error
    })
    const [now] = (await database.query<Pick<Head, 'began'>>('select now()::text as began', [], options)).rows
    if (now?.began !== found.began) throw interrupted()
    return answer
  }
  const whole = found.format === firstFormat ? snapshot : withRuns(snapshot, await runSnapshotOf(query))
  stack.move()
  return whole
}

function followedBy(key: string, byte: number): Buffer {
  return Buffer.concat([Buffer.from(indexed(key)), Buffer.of(byte)])
}
