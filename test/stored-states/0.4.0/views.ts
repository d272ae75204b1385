/** Reads the SQL views as an operator does. */
import { execFile } from 'node:child_process'
import { join } from 'node:path'
import process from 'node:process'
import { promisify } from 'node:util'
import pg from 'pg'
import type { StoredState } from '../stored-state.ts'

const sqliteReader = `
  const [file, query] = process.argv.slice(1)
  const database = new (require('node:sqlite').DatabaseSync)(file, { readOnly: true, timeout: 30_000 })
  console.log(JSON.stringify(database.prepare(query).all()))`

/** Each row is the list of its values. PostgreSQL is read by the role that the dump grants the views to, and SQLite by another process. */
export async function selectAsSupport({ engine, home }: StoredState, query: string): Promise<unknown[][]> {
  if (engine === undefined) {
    const { stdout } = await promisify(execFile)(process.execPath, [
      '-e',
      sqliteReader,
      join(home, 'main', 'state.db'),
      query,
    ])
    return (JSON.parse(stdout) as object[]).map(Object.values)
  }
  const url = new URL(engine)
  url.username = 'support'
  const client = new pg.Client({ connectionString: url.href, options: '-c search_path=cardumen_views,public' })
  await client.connect()
  await using _ = { [Symbol.asyncDispose]: () => client.end() }
  return (await client.query({ text: query, rowMode: 'array' })).rows
}
