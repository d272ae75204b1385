/** The server of one contender. Each has its own, so that all of a server's CPU time and log belong to that contender. */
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
}

/** A checkpoint would fall into the sample of one contender only. */
const SETTINGS = { max_connections: 200, checkpoint_timeout: '1h', max_wal_size: '8GB', jit: 'off' }

/** Resolves to the reason if the server is not installed. `stack` owns what is started. */
export async function startStore(
  stack: AsyncDisposableStack,
  context: Context,
  name: ContenderName,
  { roundTripMs, hasPooler }: Variant,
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
  const server = stack.use(await startServer(context, SETTINGS))
  if (server === undefined) return postgresMissing
  return {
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
