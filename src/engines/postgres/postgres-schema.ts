/**
 * Finds the system in its schema, creates it if there is none, and installs this version's functions and procedures.
 *
 * Creation is one transaction. If several processes create the system at once, one succeeds; the others fail on a name
 * that exists, and read again. The same holds for an upgrade. Within a format, that changes no table and removes no routine,
 * so running members continue.
 */
import { randomBytes } from 'node:crypto'
import { CardumenError } from '../../base/cardumen-error.ts'
import { setCatalogPathSql } from '../../platform/catalog-sql.ts'
import { firstFormat, notConverted, systemFormat } from '../system-format.ts'
import { ownSchemaHint } from './connection/postgres-address.ts'
import { upgradeLock } from './system/commit-order-sql.ts'
import { type Database, expanded, type QueryOptions, routinesVersion } from './connection/database.ts'
import { beginRaisingSql, endRaisingSql, refuseBesideMembersSql } from './earlier-schema-sql.ts'
import { engineTables, lastingRoutines, sharedRoutines } from './system/engine-sql.ts'
import { keyReadRoutines } from './keys/key-read-sql.ts'
import { keyWriteRoutines } from './keys/key-write-sql.ts'
import { leaseRoutines } from './keys/lease-sql.ts'
import { objectTable } from './object-table.ts'
import { sqlStateOf } from './connection/postgres-failure.ts'
import { runTableNames, runTables } from './runs/tables-sql.ts'
import { runRoutines } from './runs/routines-sql.ts'
import { withPathInProcedures } from './connection/search-path.ts'
import { ownPath, withLoginPath } from './system/settings-sql.ts'
import { stagingRoutines, stagingTable } from './staging/staging-table.ts'
import { startRoutines } from './staging/starts-sql.ts'
import { transferRoutines } from './transfer-sql.ts'

export const serverVersionMin = 14
/** A database that was scaled to zero takes seconds to wake. */
const openTimeoutMs = 30_000

const mixedText = 'A dump was loaded over another system, so runs of the dump may be missing.'
const mixedHint =
  'Stop all members, and load the dump into an empty database. With CARDUMEN_CREATE=no, a member that restarts meanwhile creates no system.'
/**
 * `psql` and `pg_restore` skip each table in which a key of the dump exists already, and continue. The dump's row in
 * `system` has a key of its own, so it does arrive. Closing the system then stops the members that are running.
 */
const dumpGuardSql = `
create function @."close_if_mixed"() returns trigger language plpgsql ${ownPath} as $$
begin
  update @.system set closed = '${mixedText} ${mixedHint}' where (select count(*) from @.system) > 1;
  return null;
end $$;
create trigger close_if_mixed after insert on @.system execute function @."close_if_mixed"();
`
/** A restore adds the primary key of a table after its rows. A parallel one may fill `system` long before the others. */
const isLoadingSql = `exists (select from unnest(array['@.kv', '@.commits', '@.gaps', '@.log', '@.leases', '@.content_parts', '@.staged']
  || case when format > ${firstFormat} then array['${runTableNames.join("', '")}'] end) table_name
  where not exists (select from pg_index where indrelid = to_regclass(table_name) and indisprimary))`

const tablesSql = engineTables + runTables + objectTable + stagingTable + dumpGuardSql
export const routinesSql: string = [
  sharedRoutines,
  keyWriteRoutines,
  keyReadRoutines,
  leaseRoutines,
  runRoutines,
  transferRoutines,
  stagingRoutines,
  startRoutines,
]
  .map(withPathInProcedures)
  .join('')
const isCurrentSql = `to_regproc('@.turn_${routinesVersion}') is not null`
/**
 * The routines belong to the role that owns the tables, whichever role installs them. A second run changes nothing, so
 * it cannot undo a later upgrade either. The lock serialises concurrent runs. A lock of a table would also wait for a
 * vacuum. Reading `system` after it makes the session see the routines of a run that it has waited for.
 */
const upgradeSql = `do $upgrade$ declare stored_format int; begin
  perform set_config('role', pg_get_userbyid(relowner), true) from pg_class where oid = '@.system'::regclass;
  perform pg_advisory_xact_lock(${upgradeLock});
  stored_format := (select format from @.system);
  if ${isCurrentSql} then return; end if;
  if stored_format < ${systemFormat} then
    ${beginRaisingSql}
  end if;
  ${withLoginPath(`execute $routines$${routinesSql}$routines$;`)}
  if stored_format < ${systemFormat} then
    ${endRaisingSql}
  end if;
end $upgrade$;`

/** The tables belong to the role that owns the schema, so that every role that was granted that role can use them. */
const asOwnerSql = `do $$ begin
  perform set_config('role', pg_get_userbyid(nspowner), true) from pg_namespace where oid = to_regnamespace('@');
exception when insufficient_privilege then null;
end $$;`

export interface SchemaOptions extends Pick<QueryOptions, 'signal' | 'timeoutMs'> {
  /** The system that must be there. Without it, any system is opened. */
  readonly systemId?: string | undefined
  /** Whether a missing system is created. Default: only without `systemId`. */
  readonly creates?: boolean | undefined
}

/**
 * Resolves to the system's identifier.
 * @throws CardumenError `engine-failed`, `engine-refused`, `system-absent`, `state-newer`, `state-older`, `state-damaged`, `state-in-use`, `disk-full`, `cancelled`
 */
export async function openSchema(database: Database, options: SchemaOptions = {}): Promise<string> {
  const { signal, timeoutMs = openTimeoutMs, systemId, creates = systemId === undefined } = options
  const { label } = database.address
  const asking = { signal, timeoutMs, isRead: true }
  let found = await readSystem(database, asking)
  if (found === undefined && creates) {
    const failure = await createSystem(database, asking).catch((error: unknown) => error as Error)
    found = await readSystem(database, asking)
    if (found === undefined && failure !== undefined) throw failure
  }
  if (found === undefined)
    throw new CardumenError('system-absent', `There is no system at ${label}.`, { hint: 'Check the address.' })
  if (found.closed !== null) throw new CardumenError('state-in-use', found.closed)
  if (found.format < systemFormat) throw notConverted(label)
  if (systemId === undefined || found.id === systemId) return found.id
  throw new CardumenError('state-damaged', `The schema at ${label} belongs to another system.`)
}

type SystemRow = { readonly id: string; readonly closed: string | null; readonly transfer: string | null }

/** Also finds a system that is closed. @throws CardumenError `state-newer`, `state-damaged`, and the errors of the database. */
export async function readSystem(
  database: Database,
  options: QueryOptions,
): Promise<(SystemRow & { readonly format: number }) | undefined> {
  const asking = { timeoutMs: openTimeoutMs, isRead: true, ...options }
  try {
    const { label } = database.address
    const sql = `select id, format, closed, transfer, ${isLoadingSql} as "isLoading" from @.system`
    const [found, second] = (await database.query<SystemRow & { format: number; isLoading: boolean }>(sql, [], asking))
      .rows
    if (found === undefined) return undefined
    if (found.format > systemFormat) {
      const message = `The system at ${label} has format ${found.format}; this version reads format ${systemFormat}.`
      throw new CardumenError('state-newer', message, { hint: 'Use a newer version of Cardumen.' })
    }
    if (second !== undefined)
      throw new CardumenError('state-damaged', `There are two systems at ${label}. ${mixedText}`, { hint: mixedHint })
    if (found.isLoading)
      throw new CardumenError(
        'state-damaged',
        `The system at ${label} lacks a table or a primary key, as it does while a dump is being loaded.`,
        {
          hint: 'Wait for the restore to finish. If it has failed, load the dump into an empty database.',
        },
      )
    return found
  } catch (error) {
    // The table, the schema or a column is missing.
    if (['42P01', '3F000', '42703'].includes(sqlStateOf(error) ?? '')) return undefined
    throw error
  }
}

/**
 * Call this for a schema without a system. A system must not share a schema with the user's tables, since tools such as
 * `prisma migrate reset` would drop it.
 * @throws CardumenError `state-damaged`
 */
export async function checkSchemaIsEmpty(database: Database, options: QueryOptions): Promise<void> {
  const { label, schema } = database.address
  const sql = `select relname::text as name from pg_class where relnamespace = to_regnamespace('@') and relkind not in ('i', 'I')
    order by relkind not in ('r', 'p'), relname limit 3`
  const names = (await database.query<{ name: string }>(sql, [], options)).rows.map(({ name }) => name)
  if (names.length === 0) return
  const message = `The schema "${schema}" at ${label} has tables, but they are not a system (such as ${names.join(', ')}).`
  throw new CardumenError('state-damaged', message, { hint: ownSchemaHint })
}

/** @param system - default: a new one, which is open. */
export async function createSystem(
  database: Database,
  options: QueryOptions,
  system: SystemRow = { id: randomBytes(16).toString('hex'), closed: null, transfer: null },
): Promise<undefined> {
  const { label, schema, config } = database.address
  const { rows } = await database.query<{ version: number; exists: boolean }>(
    `select current_setting('server_version_num')::int / 10000 as version, to_regnamespace('@') is not null as exists`,
    [],
    options,
  )
  const { version = 0, exists = false } = rows[0] ?? {}
  if (version < serverVersionMin)
    throw new CardumenError(
      'engine-refused',
      `PostgreSQL at ${label} has version ${version}; Cardumen needs ${serverVersionMin} or later.`,
    )
  if (exists) await checkSchemaIsEmpty(database, options)
  const sql = `${exists ? asOwnerSql : withLoginPath('create schema @;')}
    ${withLoginPath(`${tablesSql} ${expanded(lastingRoutines, schema, 1)} ${routinesSql}`)}
    insert into @.system values (${literal(system.id)}, ${systemFormat}, 0, @.incarnation(), ${literal(system.closed)}, ${literal(system.transfer)});
    insert into @.commits (revision, seq) values (1, 1);`
  await database.query(sql, [], options).catch((cause: unknown) => {
    if (sqlStateOf(cause) !== '42501') throw cause
    throw new CardumenError(
      'engine-refused',
      `The role "${config.user}" may not create the schema "${schema}" at ${label}, or tables in it.`,
      {
        cause,
        hint: `Have an administrator run: create schema "${schema}" authorization "${config.user}";`,
      },
    )
  })
  return undefined
}

/**
 * Installs this version's routines. It also raises an earlier format, which shuts that release's members out.
 * @throws CardumenError `engine-refused` if the role may not do that, and the errors of the database.
 */
export async function upgradeSchema(
  database: Database,
  { signal, timeoutMs = openTimeoutMs }: QueryOptions,
): Promise<void> {
  const { label, config } = database.address
  const look = async (): Promise<{ readonly isCurrent: boolean; readonly owner: string } | undefined> => {
    const sql = `select ${isCurrentSql} as "isCurrent", pg_get_userbyid(relowner)::text as owner
      from pg_class where oid = '@.system'::regclass`
    return (await database.query<{ isCurrent: boolean; owner: string }>(sql, [], { signal, timeoutMs, isRead: true }))
      .rows[0]
  }
  if ((await look())?.isCurrent !== false) return
  try {
    await database.query(`set transaction isolation level read committed; ${upgradeSql}`, [], {
      signal,
      timeoutMs,
    })
  } catch (cause) {
    const found = await look()
    if (found?.isCurrent !== false) return
    if (sqlStateOf(cause) !== '42501') throw cause
    const message = `The system at ${label} needs version ${routinesVersion} of its tables and procedures, which the role "${config.user}" may not install.`
    throw new CardumenError('engine-refused', message, {
      cause,
      hint: `Have an administrator run the SQL that "npx cardumen doctor --upgrade-sql" prints, or: grant "${found.owner}" to "${config.user}";`,
    })
  }
}

/** What `upgradeSchema` sends, for an administrator. It fails beside members that it would shut out. */
export function upgradeScript(schema: string): string {
  const statements = expanded(`${refuseBesideMembersSql}\n${upgradeSql}`, schema)
  return `begin isolation level read committed;\n${setCatalogPathSql}\n${statements}\ncommit;`
}

/** A text of several statements cannot have parameters. */
function literal(text: string | null): string {
  return text === null ? 'null' : `convert_from(decode('${Buffer.from(text).toString('hex')}', 'hex'), 'UTF8')`
}
