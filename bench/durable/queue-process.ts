/** A member with one job thread, which adds jobs, owns their queue and runs them. */
import { join } from '../../src/cardumen.ts'
import { answer, childArgument } from '../harness/answer.ts'
import { type JobMethods, jobMethods } from './job-contender.ts'

export type QueueMethods = JobMethods & {
  joined(argument: null): boolean
  /** Resumes the queue, and resolves when its oldest job is done. */
  firstJob(argument: null): Promise<void>
}

const { home, groups } = childArgument<{ home: string; groups?: number }>()
const system = await join({ home })
await system.offerRun({ threads: 1 })
const work = system.import<typeof import('../../test/durable/fixtures/measured.ts')>(
  new URL('../../test/durable/fixtures/measured.ts', import.meta.url),
)
const queue = system.queue('/queues/bench')
await queue.pause()
let last: Promise<{ result(): Promise<void> }> | undefined

const methods: QueueMethods = {
  ...jobMethods({
    add: (inputs) =>
      Promise.all(
        inputs.map((input) => {
          const group = groups === undefined ? undefined : String(input % groups)
          return (last = work.nothing.with({ queue, group }).start(input))
        }),
      ),
    startWorkers: () => queue.resume().then(() => () => queue.pause()),
    async isEmpty() {
      await (await last)?.result()
      const { ready, running, waiting, failed } = await queue.describe()
      return ready + running + waiting + failed === 0
    },
  }),
  joined: () => true,
  async firstJob() {
    await queue.resume()
    for await (const { key } of system.runs.list()) return await system.runs.get<void>(key).result()
  },
}

answer(methods, () => system.close())
