/** A member that adds jobs, owns their queue and runs them: on one job thread, or by name on its main thread. */
import { setTimeout as delay } from 'node:timers/promises'
import { defineWork, join } from '../../src/cardumen.ts'
import { answer, childArgument } from '../harness/answer.ts'
import { type Backlog, IDLE_JOBS, IDLE_MS, type JobMethods, jobMethods, keyOf } from './job-contender.ts'
import { median } from '../harness/statistics.ts'

export type QueueMethods = JobMethods & {
  joined(argument: null): boolean
  /** Resumes the queue, and resolves when its oldest job is done. */
  firstJob(argument: null): Promise<void>
  /** Waits until the member has stopped writing, and resolves to the time until its last write. */
  settleMs(argument: null): Promise<number>
  /** The median time of a put on the idle engine. */
  commitMs(argument: null): Promise<number>
  /** Adds a job for each number from `first`, with one call of `startMany`. */
  addMany(jobs: { readonly first: number; readonly count: number }): Promise<void>
  /** Allocates short-lived objects, of which as many are alive as it would have jobs under way. */
  churn(objects: number): void
  /** The size of the keys and values of all rows of the engine. */
  storedBytes(argument: null): Promise<number>
}

const GROUPS = 1_000
const WORDS_PER_JOB = 128
const JOBS_UNDER_WAY = 1_536
const QUIET_MS = 400
const POLL_MS = 5

const { isByName, ...options } = childArgument<{ home: string; engine?: string; isByName?: boolean }>()
const system = await join(options)
const { engine } = system.internals.member
await system.offerRun({ threads: 1 })
const work = defineWork('bench', { nothing: (_: number): void => undefined })
if (isByName === true) await system.serve(work)
const { nothing } =
  isByName === true
    ? system.open(work)
    : system.import<typeof import('../../test/durable/fixtures/measured.ts')>(
        new URL('../../test/durable/fixtures/measured.ts', import.meta.url),
      )
const { monotonicMs } = system.import<typeof import('../harness/monotonic.ts')>(
  new URL('../harness/monotonic.ts', import.meta.url),
)
const queue = system.queue('/queues/bench')
await queue.pause()
const queued = nothing.with({ queue })
const pause = (): Promise<void> => queue.pause()
let latest: Backlog = 'plain'
/** One more job, at the end of the backlog. The queue is counted only after its end, so that counting costs nothing. */
let last: { result(): Promise<void> } | undefined

const methods: QueueMethods = {
  ...jobMethods({
    add(inputs, backlog) {
      latest = backlog
      if (backlog === 'single') return queued.start(inputs[0] ?? 0)
      if (backlog === 'plain') return queued.startMany(inputs)
      return queued.startMany(inputs, (input) =>
        backlog === 'keyed' ? { key: keyOf(input) } : { group: String(input % GROUPS) },
      )
    },
    async startWorkers() {
      last = await nothing.with({ queue, group: latest === 'grouped' ? '0' : undefined }).start(0)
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
  async settleMs() {
    const startMs = performance.now()
    let wroteAtMs = startMs
    while (performance.now() - wroteAtMs < QUIET_MS) {
      const before = engine.writeCount
      await delay(POLL_MS)
      if (engine.writeCount !== before) wroteAtMs = performance.now()
    }
    return wroteAtMs - startMs
  },
  async commitMs() {
    const timesMs: number[] = []
    while (timesMs.length < IDLE_JOBS) {
      await delay(IDLE_MS)
      const startMs = performance.now()
      await engine.put('bench/floor', Uint8Array.of(1))
      timesMs.push(performance.now() - startMs)
    }
    return median(timesMs)
  },
  async addMany({ first, count }) {
    function* inputs(): Generator<number> {
      for (let input = first; input < first + count; input++) yield input
    }
    await queued.startMany(inputs())
  },
  churn(objects) {
    const alive: number[][] = []
    for (let count = 0; count < objects; count++)
      alive[count % JOBS_UNDER_WAY] = new Array<number>(WORDS_PER_JOB).fill(count)
  },
  async storedBytes() {
    let sizeBytes = 0
    for (let after: string | undefined = ''; after !== undefined; ) {
      const range: { after: string; entriesMax: number } = { after, entriesMax: 1_000 }
      const { entries, more } = await engine.list('', range)
      for (const { key, value } of entries) sizeBytes += Buffer.byteLength(key) + value.length
      after = more ? entries.at(-1)?.key : undefined
    }
    return sizeBytes
  },
}

answer(methods, () => system.close())
