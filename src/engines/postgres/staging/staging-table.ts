/**
 * `Staging` in a table beside the engine's. The program's transaction only inserts a row there: it draws no revision, takes
 * no lock that a member needs, and sends no notification. Readers pass over no position that an open transaction may
 * have drawn (`staged-floor.ts`), so such a transaction is merely invisible.
 */
import type { BackgroundOwner } from '../../../base/background-errors.ts'
import { plainView } from '../../../base/bytes.ts'
import { CardumenError } from '../../../base/cardumen-error.ts'
import { messageOf } from '../../../base/thrown.ts'
import { qualified } from '../../../platform/catalog-sql.ts'
import { type Query, queryOf, sqlStateOf, transactOf } from '../../../platform/sql-libraries.ts'
import {
  bytesPerRead,
  type CommittedRow,
  positionMax,
  type Positions,
  type StagedRow,
  type Staging,
} from '../../../platform/staging.ts'
import { systemFormat } from '../../system-format.ts'
import type { Database } from '../connection/database.ts'
import { asOwner, callerSql } from '../system/commit-order-sql.ts'
import { ReadBatches } from '../system/read-batches.ts'
import { hasStandbySql } from '../system/settings-sql.ts'
import { StagedFloor } from './staged-floor.ts'

const rowsPerRead = 256
/**
 * Programs retry their transaction after a serialisation failure or a deadlock, so these errors are thrown unchanged.
 */
const conflicts: readonly unknown[] = ['40001', '40P01']

/** A statement of PL/pgSQL. */
export const refuseEarlierSql = `raise 'The system was converted for a newer release of Cardumen, which does not work beside this one. Upgrade this program.' using errcode = 'CD002';`
/** Follows the system's identifier in a call of `stage`, which refuses a caller that sends another mark, or none. */
const formatMark = ` ${systemFormat}`

/** Names the schema whose `start` the current transaction has called last. */
export const sqlStartSetting = 'cardumen_start.schema'
/** Whether the role `caller` may read the system, and has not been allowed to stage writes as well. */
export const isReaderSql = `not has_table_privilege(caller, '@.staged', 'insert') and exists (select from pg_class
    where relnamespace = '@'::regnamespace and relkind = 'r' and has_any_column_privilege(caller, oid, 'select'))`
/** A statement of PL/pgSQL. It makes the commit of the program's transaction wait for the standby. */
export const awaitStandbySql: string = `if ${hasStandbySql} and current_setting('synchronous_commit') in ('off', 'local') then set local synchronous_commit = on; end if;`

/** `stage` gets its grant here, whatever the default privileges are. An upgrade would undo an administrator's revocation. */
export const stagingTable = `
create table @.staged (position bigint generated always as identity unique, id text collate "C" primary key,
  lane text collate "C" not null, value bytea not null)
  with (autovacuum_vacuum_scale_factor = 0, autovacuum_vacuum_threshold = 1000);
create index on @.staged (lane);
create function @."stage"(text, text, text, text, text) returns text language sql return null;
grant execute on function @."stage" to public;`

/**
 * `stage` runs with its owner's rights, so the program's role needs only "usage" of the schema. A read-only role has
 * "usage" too, so a role that may read the tables also needs "insert" on `staged`. The function has no version suffix:
 * replacing it keeps its grants, and leaves no earlier version to call.
 */
export const stagingRoutines: string = `
grant select on @.staged_position_seq to public;

create or replace function @."stage"(system_id text, in_transaction text, new_id text, new_lane text, new_value text) returns text
${asOwner} as $$
declare caller text := ${callerSql};
begin
  if pg_current_xact_id()::text <> in_transaction then return 'outside'; end if;
  if exists (select from @.system where id = split_part(system_id, ' ', 1) and id || '${formatMark}' <> system_id) then
    ${refuseEarlierSql}
  end if;
  if not exists (select from @.system where id || '${formatMark}' = system_id and closed is null) then return 'elsewhere'; end if;
  if ${isReaderSql} then return 'reader'; end if;
  ${awaitStandbySql}
  insert into @.staged (id, lane, value) values (new_id, new_lane, decode(new_value, 'base64'));
  return 'staged';
end $$;`

/** This statement also succeeds in the wrong database, so the program's transaction stays usable. */
const probeSql =
  qualified(`select pg_current_xact_id()::text as transaction, current_database()::text as database, current_user::text as role,
  (select (has_schema_privilege(space.oid, 'usage') and has_function_privilege(pg_proc.oid, 'execute'))::text
   from pg_namespace space join pg_proc on pronamespace = space.oid where nspname = $1::text and proname = 'stage') as allowed`)
const stageArguments = qualified('$1::text, $2::text, $3::text, $4::text, $5::text')

/** Each range costs one look into the index. */
const firstRowsSql = `
  select found.* from unnest($1::text[], $2::text[]) with ordinality among(first, last, nth),
    lateral (select * from @.staged where position between first::bigint and last::bigint
      order by position limit ${rowsPerRead}) found
  order by nth, position limit ${rowsPerRead}`

export class StagingTable implements Staging {
  readonly floor: StagedFloor
  readonly rowsPerRead: number = rowsPerRead
  isInUse: boolean | undefined
  readonly #systemId: string
  readonly #database: Database
  readonly #listeners: (() => void)[] = []
  /** The database's name on the server. A pooler may know it by another name. */
  #name: string | undefined
  readonly #useChecks = new ReadBatches<never, boolean>(async () => {
    const [row] = await this.#read<{ isUsed: boolean }>('select is_called as "isUsed" from @.staged_position_seq')
    return (this.isInUse ||= row?.isUsed === true)
  })

  constructor(engine: BackgroundOwner, systemId: string, database: Database) {
    this.#systemId = systemId
    this.#database = database
    this.floor = new StagedFloor(engine, database)
  }

  /**
   * Checks that the transaction is open by comparing the transaction ids of two statements, which works with every
   * library.
   */
  async addIn(transaction: unknown, { id, partition, value }: StagedRow): Promise<string> {
    const { schema, label } = this.#database.address
    const query = this.#queryIn(transaction)
    this.#name ??= (await this.#read<{ name: string }>('select current_database()::text as name'))[0]?.name
    const elsewhere = (): CardumenError =>
      refusal(`belongs to another database than the system at ${label}`, 'Give Cardumen the URL of the same database.')
    const [{ transaction: own, database, role, allowed } = {}] = await query(probeSql, [schema])
    if (database !== this.#name || typeof allowed !== 'string' || typeof own !== 'string') throw elsewhere()
    if (allowed !== 'true')
      throw refusal(
        `has the role "${role}", which may not use the schema "${schema}" or its function "stage"`,
        `Run: grant usage on schema "${schema}" to "${role}"; grant execute on function "${schema}".stage to "${role}";`,
      )
    const [{ outcome } = {}] = await query(`select "${schema}".stage(${stageArguments}) as outcome`, [
      this.#systemId + formatMark,
      own,
      id,
      escaped(partition),
      bufferOf(value).toString('base64'),
    ])
    if (outcome === 'staged') {
      this.isInUse = true
      return own
    }
    if (outcome === 'reader')
      throw refusal(
        `has the role "${role}", which may only read the schema "${schema}"`,
        `If it may start work, run: grant insert on "${schema}".staged to "${role}";`,
      )
    throw outcome === 'outside' ? notOpen() : elsewhere()
  }

  async checkUse(): Promise<boolean> {
    return this.isInUse === true || (await this.#useChecks.open().promise)
  }

  async hasSqlStartIn(transaction: unknown): Promise<boolean> {
    const sql = `select pg_catalog.current_setting('${sqlStartSetting}', true) as schema`
    const [{ schema } = {}] = await this.#queryIn(transaction)(sql, [])
    return schema === `"${this.#database.address.schema}"`
  }

  /** A repetition is safe: if the row was applied and removed meanwhile, its applied record is still there. */
  async add({ id, partition, value }: StagedRow): Promise<void> {
    await this.#database.query(
      `insert into @.staged (id, lane, value) select $1::text, $2::text, $3::bytea
       where @.head($4, 0) >= 0 and @.durably() is not null on conflict (id) do nothing`,
      [id, escaped(partition), bufferOf(value), this.#systemId],
    )
  }

  async endedAmong(transactions: readonly string[]): Promise<readonly string[]> {
    const rows = await this.#read<{ id: string }>(
      'select id from unnest($1::text[]) id where pg_visible_in_snapshot(id::xid8, pg_current_snapshot())',
      [transactions],
    )
    return rows.map(({ id }) => id)
  }

  /**
   * A row is visible although the standby lacks it if its commit's wait was cancelled. It could then take effect after a failover
   * that has lost the program's transaction. So a read that finds rows waits for the standby; the subquery runs only then, and once.
   */
  async read(among: readonly Positions[] = [[0, positionMax]]): Promise<readonly CommittedRow[]> {
    const floor = this.floor.position
    const ranges = among.filter(([, last]) => last > floor)
    const rows = await this.#read<{ id: string; partition: string; value: Buffer; place: string }>(
      `select id, lane as partition, value, position::text as place, (select @.durably()) from (
         select *, sum(length(value)) over (order by position) - length(value) as before from (${firstRowsSql}) first) counted
       where before < ${bytesPerRead} order by position`,
      [ranges.map(([first]) => String(Math.max(first, floor + 1))), ranges.map(([, last]) => String(last))],
    )
    return rows.map(({ id, partition, value, place }) => ({
      id,
      partition: decodeURI(partition),
      value: plainView(value),
      position: Number(place),
    }))
  }

  async extent(upTo: number): Promise<{ readonly count: number; readonly last: number }> {
    const [row] = await this.#read<{ count: number; last: string | null }>(
      'select count(*)::int as count, max(position)::text as last from @.staged where position > $1 and position <= $2',
      [this.floor.position, upTo],
    )
    return { count: row?.count ?? 0, last: Number(row?.last ?? 0) }
  }

  async lastPosition(): Promise<number> {
    const sql = 'select max(position)::text as last from @.staged where position > $1'
    return Number((await this.#read<{ last: string | null }>(sql, [this.floor.position]))[0]?.last ?? 0)
  }

  async rewrite(rows: readonly StagedRow[]): Promise<void> {
    await this.#database.query(
      'update @.staged set value = given.value from unnest($1::text[], $2::bytea[]) given(id, value) where staged.id = given.id',
      [rows.map(({ id }) => id), rows.map(({ value }) => bufferOf(value))],
    )
  }

  /**
   * Waits for rows that another process is removing. All processes lock rows in the same order, which avoids deadlocks.
   */
  async remove(ids: readonly string[]): Promise<void> {
    await this.#database.query(
      'delete from @.staged where id in (select id from @.staged where id = any($1::text[]) order by id for update)',
      [ids],
    )
  }

  async count(): Promise<number> {
    return (await this.#read<{ count: number }>('select count(*)::int as count from @.staged'))[0]?.count ?? 0
  }

  onRows(listener: () => void): void {
    this.#listeners.push(listener)
  }

  /** `Watches` calls this when its periodic check finds rows in the table. */
  onFound(): void {
    for (const listener of this.#listeners) listener()
  }

  async #read<Row extends object>(sql: string, values: readonly unknown[] = []): Promise<Row[]> {
    return (await this.#database.query(sql, values, { isRead: true, isBinary: true })).rows as Row[]
  }

  #queryIn(transaction: unknown): Query {
    const query = queryOf(transaction)
    if (query === undefined)
      throw refusal(
        'is not one of pg, postgres, Drizzle, Knex, Kysely, Prisma, Sequelize or TypeORM',
        'Pass the argument that the library gives to the callback of its transaction.',
      )
    if (transactOf(transaction) !== undefined) throw notOpen()
    return (sql, values) =>
      query(sql, values).catch((cause: unknown) => {
        if (conflicts.includes(sqlStateOf(cause))) throw cause
        throw new CardumenError('transaction-refused', `A statement in the transaction failed: ${messageOf(cause)}`, {
          cause,
          hint: 'Roll it back. It must be open, writable, and on PostgreSQL.',
        })
      })
  }
}

function notOpen(): CardumenError {
  return refusal(
    'is not open: it is a pool, a client outside a transaction, or has ended',
    'Pass the argument of the callback, or a client of pg after "begin", and await the call before the commit.',
  )
}

function refusal(flaw: string, hint: string): CardumenError {
  return new CardumenError('transaction-refused', `The transaction ${flaw}.`, { hint })
}

/** The database may have an encoding that lacks some characters. */
function escaped(partition: string): string {
  return encodeURI(partition)
}

function bufferOf({ buffer, byteOffset, length }: Uint8Array): Buffer {
  return Buffer.from(buffer, byteOffset, length)
}
