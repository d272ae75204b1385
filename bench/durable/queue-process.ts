/** A member that adds jobs, owns their queue and runs them: on one job thread, or by name on its main thread. */
import { defineWork, join } from '../../src/cardumen.ts'
import { answer, childArgument } from '../harness/answer.ts'
import { type JobMethods, jobMethods, keyOf } from './job-contender.ts'

export type QueueMethods = JobMethods & {
  joined(argument: null): boolean
  /** Resumes the queue, and resolves when its oldest job is done. */
  firstJob(argument: null): Promise<void>
  /** Adds a job for each number from `first`, with one call of `startMany`. */
  addMany(jobs: { readonly first: number; readonly count: number }): Promise<void>
  /** The size of the keys and values of all rows of the engine. */
  storedBytes(argument: null): Promise<number>
}

const GROUPS = 1_000

const { isByName, ...options } = childArgument<{ home: string; engine?: string; isByName?: boolean }>()
const system = await join(options)
const { engine } = system.internals.member
await system.offerRun({ threads: 1 })
const work = defineWork('bench', { nothing: (_: number): void => undefined })
if (isByName === true) await system.serve(work)
const { nothing } =
  isByName === true
    ? system.open(work)
    : system.import<typeof import('../../test/work/fixtures/measured.ts')>(
        new URL('../../test/work/fixtures/measured.ts', import.meta.url),
      )
const { monotonicMs } = system.import<typeof import('../harness/monotonic.ts')>(
  new URL('../harness/monotonic.ts', import.meta.url),
)
const queue = system.queue('/queues/bench')
await queue.pause()
const queued = nothing.with({ queue })
const pause = (): Promise<void> => queue.pause()
/** One more job, at the end of the backlog. The queue is counted only after its end, so that counting costs nothing. */
let last: { result(): Promise<void> } | undefined

const methods: QueueMethods = {
  ...jobMethods({
    add(inputs, backlog) {
      if (backlog === 'plain') return queued.startMany(inputs)
      return queued.startMany(inputs, (input) =>
        backlog === 'keyed' ? { key: keyOf(input) } : { group: String(input % GROUPS) },
      )
    },
    async startWorkers() {
      last = await queued.start(0)
      await queue.resume()
      return pause
    },
    async isEmpty() {
      await last?.result()
      const { ready, running, waiting, failed } = await queue.describe()
      if (failed > 0) throw new Error(`${failed} jobs have failed`)
      return ready + running + waiting === 0
    },
    async startIdleWorker() {
      await queue.resume()
      const job = monotonicMs.with({ queue })
      return { runOne: async () => await (await job.start()).result(), stop: pause }
    },
  }),
  joined: () => true,
  async firstJob() {
    await queue.resume()
    for await (const { key } of system.runs.list()) return await system.runs.get<void>(key).result()
  },
  async addMany({ first, count }) {
    function* inputs(): Generator<number> {
      for (let input = first; input < first + count; input++) yield input
    }
    await queued.startMany(inputs())
  },
  async storedBytes() {
    let sizeBytes = 0
    for (let after: { key: string } | undefined = { key: '' }; after !== undefined;) {
      const runs: Awaited<ReturnType<typeof engine.runs.find>> = await engine.runs.find(
        {},
        { by: 'key', after, runsMax: 1_000 },
      )
      for (const { key, facts, input, details } of runs)
        sizeBytes += Buffer.byteLength(key + Object.values(facts).join('')) + input.length + details.length
      after = runs.at(-1)
    }
    return sizeBytes
  },
}

answer(methods, () => system.close())
