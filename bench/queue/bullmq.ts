/** BullMQ, on Redis or on its own backend for PostgreSQL. */
import { createPostgresBackend, type PgPool, type Processor, Queue, Worker } from 'bullmq'
import { Redis } from 'ioredis'
import pg from 'pg'
import { type Address, ATTEMPTS, type Contender, type Job, POOL, UNREACHED_RATE } from './contender.ts'

const defaultJobOptions = { attempts: ATTEMPTS, removeOnComplete: true }

export async function open({ url = '' }: Address, store: 'redis' | 'postgres'): Promise<Contender> {
  const connection =
    store === 'redis'
      ? new Redis({ path: url, maxRetriesPerRequest: null })
      : new pg.Pool({ connectionString: url, ...POOL, options: '-c search_path=bullmq' })
  // Each worker leaves a listener behind.
  connection.setMaxListeners(0)
  const migrating = { connectionString: url, ...POOL, migrate: true }
  const queue =
    connection instanceof Redis
      ? new Queue('bench', { connection, defaultJobOptions })
      : new Queue('bench', { connection: migrating, defaultJobOptions }, createPostgresBackend)
  await queue.waitUntilReady()
  return {
    async configure({ concurrency, feature }) {
      if (feature === 'limit') await queue.setGlobalConcurrency(concurrency)
      else await queue.removeGlobalConcurrency()
      if (feature === 'rate') await queue.setGlobalRateLimit(UNREACHED_RATE.calls, UNREACHED_RATE.perMs)
      else await queue.removeGlobalRateLimit()
    },
    add: (job) => queue.add('run', job),
    addBulk: (jobs) => queue.addBulk(jobs.map((data) => ({ name: 'run', data }))),
    ...(connection instanceof pg.Pool && { analyse: () => connection.query('vacuum analyze job') }),
    async serve({ concurrency, feature }, handle) {
      const run: Processor<Job> = async (job) => {
        if (feature === 'print') await job.log(`sending mail ${job.data.id}`)
        await handle(job.data)
      }
      const worker =
        connection instanceof Redis
          ? new Worker('bench', run, { connection, concurrency })
          : new Worker('bench', run, { connection: connection as PgPool, concurrency }, createPostgresBackend)
      await worker.waitUntilReady()
      return () => worker.close()
    },
    isSettled: async () => (await queue.getJobCountByTypes('active', 'waiting', 'delayed')) === 0,
  }
}
