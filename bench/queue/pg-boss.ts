/** pg-boss with notifications. Its slots are filled in batches, because single fetches wait for the polling interval. */
import { type JobResult, PgBoss } from 'pg-boss'
import { type Address, ATTEMPTS, type Contender, type Job, POOL } from './contender.ts'

const FETCHERS = 2

export async function open({ url = '' }: Address): Promise<Contender> {
  const boss = new PgBoss({ connectionString: url, ...POOL, useListenNotify: true, supervise: false, schedule: false })
  await boss.start()
  await boss.createQueue('bench', { notify: true, retryLimit: ATTEMPTS - 1 })
  const sql = async (text: string): Promise<unknown[]> => (await boss.getDb().executeSql(text)).rows
  return {
    configure: () => sql('truncate pgboss.job'),
    add: (job) => boss.send('bench', job),
    addBulk: (jobs) =>
      boss.insert(
        'bench',
        jobs.map((data) => ({ data })),
      ),
    analyse: () => sql('analyze pgboss.job'),
    async serve({ concurrency, feature }, handle) {
      const options = {
        localConcurrency: FETCHERS,
        batchSize: concurrency / FETCHERS,
        burstWhenBatchFull: true,
        pollingIntervalSeconds: 0.5,
        notifyPollingIntervalSeconds: 0.5,
        perJobResults: feature === 'failures',
      }
      const attempt = async ({ id, data }: { id: string; data: Job }): Promise<JobResult> => {
        try {
          await handle(data)
          return { id, status: 'completed' }
        } catch (error) {
          // Otherwise the last retry would wait for the next poll.
          boss.notifyWorker(worker)
          return { id, status: 'failed', output: error }
        }
      }
      const worker = await boss.work<Job>('bench', options, (jobs) => Promise.all(jobs.map(attempt)))
      return () => boss.offWork('bench')
    },
    isSettled: async () => (await sql("select from pgboss.job where state < 'completed' limit 1")).length === 0,
  }
}
