/** Copies the originals in PostgreSQL. Tables, columns and indexes come from the catalogue. No member may be running. */
import type { TestPostgres } from '../../test/support/postgres.ts'
import type { Progress } from '../harness/rounds.ts'
import { copiedValueSql, copiesSql } from './copies.ts'

/** With these, a transaction that has truncated a table writes no log for it. */
export const FILL_SETTINGS = { wal_level: 'minimal', max_wal_senders: 0, maintenance_work_mem: '1GB' }
const RUNS = 'cardumen.ended_runs'

export async function fillPostgres(server: TestPostgres, total: number, progress: Progress): Promise<void> {
  const dependents = await server.sql<{ name: string }>(
    `select c.oid::regclass as name from pg_class c join pg_attribute on attrelid = c.oid
      where relnamespace = 'cardumen'::regnamespace and relkind = 'r' and attname = 'run'`,
  )
  await server.sql(`create table original_ids as select id, convert_from(key, 'UTF8') as key from ${RUNS}`)
  const tables = [RUNS, ...dependents.map(({ name }) => name)]
  await Promise.all(tables.map((table) => fillTable(server, table, total, progress)))
  await server.sql('drop table original_ids; checkpoint')
}

async function fillTable(server: TestPostgres, table: string, total: number, progress: Progress): Promise<void> {
  const columns = await server.sql<{ name: string }>(
    `select attname as name from pg_attribute
      where attrelid = '${table}'::regclass and attnum > 0 and not attisdropped and attgenerated = ''`,
  )
  const indexes = await server.sql<{ removal: string; creation: string }>(
    `select coalesce('alter table ${table} drop constraint ' || conname, 'drop index ' || indexrelid::regclass) as removal,
        coalesce('alter table ${table} add constraint ' || conname || ' ' || pg_get_constraintdef(c.oid),
          pg_get_indexdef(indexrelid)) as creation
      from pg_index left join pg_constraint c on conindid = indexrelid where indrelid = '${table}'::regclass`,
  )
  const names = columns.map(({ name }) => `"${name}"`).join()
  const values = columns.map(({ name }) => copiedValueSql(name) + (name === 'key' ? '::bytea' : '')).join()
  const copies = copiesSql(`(select generate_series(1, ${total}::bigint) as n) as numbers`, total)
  progress.say(`copying the rows of ${table}`)
  // A hash join keeps the copies in the order of their times, as real runs are.
  await server.sql(`set enable_mergejoin = off; set enable_nestloop = off;
    create temporary table original as select t.*, ids.key as original_key
      from ${table} t left join original_ids ids on ids.id = t.${table === RUNS ? 'id' : 'run'};
    analyze original;
    truncate ${table};
    ${indexes.map(({ removal }) => removal).join(';')};
    insert into ${table} (${names}) select ${values} from (${copies}) copy join original on original_key = copy.original;
    insert into ${table} (${names}) select ${names} from original`)
  progress.say(`vacuuming ${table}`)
  await server.sql(`vacuum ${table}`)
  progress.say(`indexing ${table}`)
  // Builds that run together share their scan of the table.
  await Promise.all(indexes.map(({ creation }) => server.sql(`set max_parallel_maintenance_workers = 0; ${creation}`)))
  await server.sql(`analyze ${table}`)
}
