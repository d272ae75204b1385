/** Graphile Worker, with its defaults or with the batching of its page on performance. */
import { Logger, makeWorkerUtils, run } from 'graphile-worker'
import pg from 'pg'
import { type Address, ATTEMPTS, type Contender, type Job, POOL } from './contender.ts'

const BATCHING = { localQueue: { size: 500 }, completeJobBatchDelay: 0, failJobBatchDelay: 0 }
const TABLE = 'graphile_worker._private_jobs'

export async function open({ url }: Address, mode: 'plain' | 'batching'): Promise<Contender> {
  const pgPool = new pg.Pool({ connectionString: url, ...POOL })
  pgPool.on('error', console.error).on('connect', (client) => client.on('error', console.error))
  const shared = { pgPool, logger: new Logger(() => () => undefined) }
  const utils = await makeWorkerUtils(shared)
  await utils.migrate()
  return {
    configure: () => pgPool.query(`truncate ${TABLE}`),
    add: (job) => utils.addJob('run', job, { maxAttempts: ATTEMPTS }),
    addBulk: (jobs) => utils.addJobs(jobs.map((payload) => ({ identifier: 'run', payload, maxAttempts: ATTEMPTS }))),
    analyse: () => pgPool.query(`analyze ${TABLE}`),
    async serve({ concurrency }, handle) {
      const runner = await run({
        ...shared,
        noHandleSignals: true,
        parsedCronItems: [],
        preset: { worker: { concurrentJobs: concurrency, ...(mode === 'batching' && BATCHING) } },
        taskList: { run: (job) => handle(job as Job) },
      })
      return () => runner.stop()
    },
    // Its backoff is fixed at 2.7 s, so a stored failure counts as an outcome.
    isSettled: async () => (await pgPool.query(`select from ${TABLE} where last_error is null limit 1`)).rowCount === 0,
  }
}
