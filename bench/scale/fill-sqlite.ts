/** Copies the originals in SQLite. Tables, columns and indexes come from the catalogue. No member may be running. */
import { DatabaseSync } from 'node:sqlite'
import type { Progress } from '../harness/rounds.ts'
import { copiedValueSql, copiesSql } from './copies.ts'

export function fillSqlite(file: string, total: number, progress: Progress): void {
  using database = new DatabaseSync(file)
  const rowsOf = (sql: string) => database.prepare(sql).all() as { name: string; sql: string }[]
  const dependents = rowsOf(
    "select t.name from sqlite_schema t, pragma_table_info(t.name) c where t.type = 'table' and c.name = 'run'",
  )
  const links = [['runs', 'id'], ['run_tags', 'key'], ...dependents.map(({ name }) => [name, 'run'])]
  database.exec(`pragma journal_mode = memory; pragma cache_size = -500000; pragma threads = 2; begin;
    create temporary table original_ids as select id, id as run, key from runs;
    create temporary table copy as with recursive numbers (n) as (select 1 union all select n + 1 from numbers limit ${total})
      ${copiesSql('numbers', total)}`)
  for (const [table, link] of links) {
    const columns = rowsOf(`select name from pragma_table_info('${table}')`).map(({ name }) => name)
    const indexes = rowsOf(
      `select * from sqlite_schema where type = 'index' and tbl_name = '${table}' and sql not null`,
    )
    const names = columns.map((name) => `"${name}"`).join()
    progress.say(`copying the rows of ${table}`)
    // The real rows come last, because appending is fastest.
    database.exec(`create temporary table original as
        select t.*, ids.key as original_key from ${table} t left join original_ids ids using (${link});
      create index original_by_key on original (original_key);
      ${indexes.map(({ name }) => `drop index ${name};`).join('')}
      delete from ${table};
      insert into ${table} (${names})
        select ${columns.map(copiedValueSql).join()} from copy cross join original on original_key = copy.original;
      insert into ${table} (${names}) select ${names} from original;
      drop table original`)
    progress.say(`indexing ${table}`)
    for (const { sql } of indexes) database.exec(sql)
  }
  database.exec('commit; pragma journal_mode = wal')
}
