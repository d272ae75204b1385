/** Graphile Worker. Its flags stand for tags. It stores no printed lines, and its named queues are serial, unlike groups. */
import { Logger, makeWorkerUtils, run, type Runner } from 'graphile-worker'
import pg from 'pg'
import type { Contender, Setup } from './contender.ts'
import { ATTEMPTS, FUNCTIONS, type Payload } from './job.ts'

/** Connections stay open while the other contenders are measured. */
const POOL = { max: 10, idleTimeoutMillis: 0 }
/** A longer local queue needs fewer fetches, but leaves one worker with jobs while the other has none. */
const LOCAL_QUEUE_MS = 50

export async function open({ url }: Setup, mode: 'plain' | 'batching'): Promise<Contender> {
  const pgPool = new pg.Pool({ connectionString: url, ...POOL })
  pgPool.on('error', console.error).on('connect', (client) => client.on('error', console.error))
  const shared = { pgPool, logger: new Logger(() => () => undefined) }
  const utils = await makeWorkerUtils(shared)
  return {
    add: ({ name, payload, tag, priority = 0, delayMs }) =>
      utils.addJob(name, payload, {
        jobKey: payload.key,
        // As with the other contenders, a second job with the same key does not replace the first.
        jobKeyMode: 'unsafe_dedupe',
        maxAttempts: ATTEMPTS,
        priority,
        ...(tag !== undefined && { flags: [tag] }),
        ...(delayMs !== undefined && { runAt: new Date(Date.now() + delayMs) }),
      }),
    async serve(slots, perform) {
      const task = (payload: unknown): Promise<void> => perform(payload as Payload)
      const taskList = Object.fromEntries(FUNCTIONS.map((name) => [name, task]))
      let runner: Runner | undefined
      return {
        async before(meanJobMs) {
          const size = Math.max(slots + 1, Math.round((slots * LOCAL_QUEUE_MS) / meanJobMs))
          const batching = { localQueue: { size }, completeJobBatchDelay: 0, failJobBatchDelay: 0 }
          const worker = { concurrentJobs: slots, ...(mode === 'batching' && batching) }
          runner = await run({ ...shared, noHandleSignals: true, parsedCronItems: [], preset: { worker }, taskList })
        },
        after: async () => await runner?.stop(),
      }
    },
    isSettled: async () => (await pgPool.query('select from graphile_worker._private_jobs limit 1')).rowCount === 0,
  }
}
