/** Cardumen, set up as the page for users of BullMQ teaches. */
import { defineWork, join, step } from '../../src/cardumen.ts'
import { type Address, ATTEMPTS, type Contender, type Job, UNREACHED_RATE } from './contender.ts'

export async function open({ home, url }: Address): Promise<Contender> {
  const system = await join({ home, ...(url !== undefined && { engine: url }) })
  const { run } = system.open(defineWork('bench', { run: async (_: Job): Promise<void> => undefined }))
  let queue = system.queue('/queues/plain')
  let queued = run.with({ queue })
  return {
    configure({ concurrency, feature }) {
      queue = system.queue(`/queues/${feature ?? 'plain'}`, {
        ...(feature === 'limit' && { concurrency }),
        ...(feature === 'rate' && { rate: UNREACHED_RATE }),
      })
      queued = run.with({ queue, attempts: ATTEMPTS, ...(feature === 'failures' && { backoff: { initialMs: 1 } }) })
      return queue.describe()
    },
    add: (job) => queued.start(job),
    async serve({ concurrency, feature }, handle) {
      const work = defineWork('bench', {
        run(job: Job) {
          if (feature === 'print') console.log(`sending mail ${job.id}`)
          return feature === 'step' ? step('send', () => handle(job)) : handle(job)
        },
      })
      const worker = await system.serve(work, { concurrency })
      return () => worker.close()
    },
    async isSettled() {
      const { ready, running, waiting, failed } = await queue.describe()
      if (failed > 0) throw new Error(`${failed} jobs have failed`)
      return ready + running + waiting === 0
    },
    commit: (key, texts) =>
      system.internals.member.engine.transact({
        then: texts.map((text, index) => ({ kind: 'put', key: `${key}/${index}`, value: Buffer.from(text) })),
      }),
    close: () => system.close(),
  }
}
