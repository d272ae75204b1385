/** The server of one contender. Each has its own, so that all of a server's CPU time and log belong to that contender. */
import type { TestPostgres } from '../../test/support/postgres.ts'
import { PostgresProxy } from '../../test/support/postgres-proxy.ts'
import { postgresMissing } from '../durable/postgres.ts'
import { redisMissing, startRedis } from '../durable/redis.ts'
import type { Context } from '../harness/suite.ts'
import { startServer } from '../postgres/server.ts'
import type { Variant } from './contender.ts'
import type { ContenderName } from './contender-process.ts'

export interface Store {
  readonly url: string
  readonly pid?: number | undefined
  /** Removes dead rows, and updates the statistics of the query planner. */
  analyse?(): Promise<void>
  /** The size of the write-ahead log so far. */
  logKb?(): Promise<number>
  /** Resolves to a function that tells what the server has done since. Set only for the variant `isCounted`. */
  beginCounting?(): Promise<() => Promise<Counts>>
}

export interface Counts {
  /** With those that routines execute. */
  readonly statements: number
  readonly rowWrites: number
  readonly indexEntries: number
}

/** A checkpoint would fall into the sample of one contender only. */
const SETTINGS = { max_connections: 200, checkpoint_timeout: '1h', max_wal_size: '8GB', jit: 'off' }
const COUNTING = { shared_preload_libraries: 'pg_stat_statements', 'pg_stat_statements.track': 'all' }

/** Resolves to the reason if the server is not installed. `stack` owns what is started. */
export async function startStore(
  stack: AsyncDisposableStack,
  context: Context,
  name: ContenderName,
  { roundTripMs, hasPooler, isCounted }: Variant,
): Promise<Store | string> {
  const addressOf = async (port: number): Promise<string> => {
    if (roundTripMs === undefined) return `127.0.0.1:${port}`
    // The proxy passes bytes on unchanged, so it also serves Redis.
    const proxy = stack.use(await PostgresProxy.start(port))
    proxy.delayMs = roundTripMs
    return `127.0.0.1:${proxy.port}`
  }
  if (name === 'SQLite') return { url: '' }
  if (name === 'BullMQ') {
    const redis = stack.use(await startRedis(context))
    return redis === undefined ? redisMissing : { url: `redis://${await addressOf(redis.port)}`, pid: redis.pid }
  }
  const server = stack.use(await startServer(context, { ...SETTINGS, ...(isCounted && COUNTING) }))
  if (server === undefined) return postgresMissing
  if (isCounted) await server.sql('create extension pg_stat_statements; create extension pg_walinspect')
  return {
    ...(isCounted && { beginCounting: () => beginCounting(server) }),
    url: hasPooler
      ? server.urlAt(await server.pooler())
      : `postgres://admin@${await addressOf(server.port)}/app?sslmode=disable`,
    pid: server.pid,
    async analyse() {
      const tables = await server.sql<{ name: string }>('select relid::regclass as name from pg_stat_user_tables')
      await server.sql(`vacuum analyze ${tables.map((table) => table.name).join(', ')}`)
    },
    async logKb() {
      const [row] = await server.sql<{ bytes: string }>("select pg_current_wal_insert_lsn() - '0/0' as bytes")
      return Number(row?.bytes) / 1_000
    },
  }
}

/** Rows and index entries are counted in the write-ahead log, which needs PostgreSQL 15. */
async function beginCounting(server: TestPostgres): Promise<() => Promise<Counts>> {
  const [start] = await server.sql<{ lsn: string }>(
    'select pg_current_wal_flush_lsn() as lsn, pg_stat_statements_reset()',
  )
  const recordsSql = (pattern: string): string =>
    `sum(count) filter (where "resource_manager/record_type" ~ '^(${pattern})')::float8`
  return async () => {
    const [counts] = await server.sql<Counts>(`
      select (select sum(calls)::float8 from pg_stat_statements) as statements,
        ${recordsSql('Heap/(INSERT|UPDATE|HOT_UPDATE|DELETE)')} as "rowWrites",
        ${recordsSql('Btree/(INSERT_LEAF|INSERT_POST|SPLIT)')} as "indexEntries"
      from pg_get_wal_stats('${start?.lsn}', pg_current_wal_flush_lsn(), true)`)
    return counts as Counts
  }
}
