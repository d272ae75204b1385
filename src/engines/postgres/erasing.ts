/** What an erasure asks of the engine's database, through its own or borrowed connections, and of the program's. */
import pg from 'pg'
import type { Query, TextRow } from '../../platform/sql-libraries.ts'
import type { Database } from './connection/database.ts'

const connectMsMax = 10_000

/** `Engine.forgetHistory`. A request may have several revisions, and its commit has the last. */
export async function forgetLog(database: Database, upTo: number): Promise<void> {
  const wanted = 'coalesce((select min(revision) from @.commits where revision >= $1), $1)'
  for (;;) {
    const { rows } = await database.query<{ more: boolean }>(`select @.forget(${wanted}) more`, [upTo])
    if (rows[0]?.more !== true) return
  }
}

/** For a command, which gets only the URL of the program's database. */
export function openPool(url: string): pg.Pool {
  const pool = new pg.Pool({ connectionString: url, max: 1, connectionTimeoutMillis: connectMsMax })
  // The pool drops an idle connection that has failed, and the next statement opens another.
  return pool.on('error', () => undefined)
}

/** `Engine.query`. */
export function queryIn(database: Database): Query {
  return async (sql, values = []) => (await database.query<TextRow>(sql, values)).rows
}
