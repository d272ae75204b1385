/** A system's database, which the bench fills and queries directly. PostgreSQL keeps its default cache and JIT. */
import { mkdtempSync, statSync } from 'node:fs'
import { join } from 'node:path'
import { DatabaseSync } from 'node:sqlite'
import type { Engine } from '../day/plans.ts'
import type { Context } from '../harness/suite.ts'
import { startServer } from '../postgres/server.ts'
import { FILL_SETTINGS, fillPostgres } from './fill-postgres.ts'
import { fillSqlite } from './fill-sqlite.ts'

export interface KeptStore {
  readonly home: string
  /** Empty for SQLite. */
  readonly url: string
  fill(total: number): Promise<void>
  queryViews(sql: string): Promise<readonly unknown[]>
  sizeBytes(): Promise<number>
}

/** Undefined if the server is not installed. `stack` owns it. */
export async function startKeptStore(
  stack: AsyncDisposableStack,
  context: Context,
  engine: Engine,
): Promise<KeptStore | undefined> {
  if (engine === 'SQLite') return sqliteStore(context)
  const server = stack.use(await startServer(context, { ...FILL_SETTINGS, search_path: 'public, cardumen_views' }))
  if (server === undefined) return undefined
  return {
    home: mkdtempSync(join(context.folder, 'm')),
    url: `${server.url}?sslmode=disable`,
    fill: (total) => fillPostgres(server, total, context.progress),
    queryViews: (sql) => server.sql(sql),
    sizeBytes: async () => Number((await server.sql("select pg_database_size('app') as bytes"))[0]?.['bytes']),
  }
}

function sqliteStore({ diskFolder, progress }: Context): KeptStore {
  const home = mkdtempSync(join(diskFolder, 'm'))
  const file = join(home, 'main', 'state.db')
  return {
    home,
    url: '',
    fill: async (total) => fillSqlite(file, total, progress),
    async queryViews(sql) {
      using database = new DatabaseSync(file, { readOnly: true })
      return database.prepare(sql).all()
    },
    sizeBytes: async () => statSync(file).size,
  }
}
