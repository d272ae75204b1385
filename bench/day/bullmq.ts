/** BullMQ on Redis. It has no tags, and only its paid edition has groups. */
import { type Processor, Queue, Worker } from 'bullmq'
import { Redis } from 'ioredis'
import { type Contender, LIMITS, type Setup } from './contender.ts'
import { ATTEMPTS, type Payload } from './job.ts'

export async function open({ url, hasLimits }: Setup): Promise<Contender> {
  const connection = new Redis(url, { maxRetriesPerRequest: null })
  const queue = new Queue('day', { connection, defaultJobOptions: { attempts: ATTEMPTS, removeOnComplete: true } })
  await queue.waitUntilReady()
  if (hasLimits) {
    await queue.setGlobalConcurrency(LIMITS.concurrency)
    await queue.setGlobalRateLimit(LIMITS.rate.calls, LIMITS.rate.perMs)
  }
  return {
    add: ({ name, payload, priority = 0, delayMs = 0 }) =>
      queue.add(name, payload, { jobId: payload.key, priority, delay: delayMs }),
    async serve(concurrency, perform) {
      const run: Processor<Payload> = async (job) => {
        // The job works while its line is stored, as it does after `console.log`.
        const printed = job.data.isPrinting ? job.log(`working on ${job.data.key}`) : undefined
        await Promise.all([printed, perform(job.data)])
      }
      await new Worker('day', run, { connection, concurrency }).waitUntilReady()
      return {}
    },
    isSettled: async () =>
      (await queue.getJobCountByTypes('active', 'waiting', 'prioritized', 'delayed', 'failed')) === 0,
  }
}
