/** The web process or a worker of one queue. It loads only that queue's code. */
import { randomBytes } from 'node:crypto'
import { setImmediate as nextTurn, setTimeout as delay } from 'node:timers/promises'
import { answer, childArgument } from '../harness/answer.ts'
import { measureThroughput } from '../harness/load.ts'
import { monotonicMs } from '../harness/monotonic.ts'
import { median, percentile, sorted } from '../harness/statistics.ts'
import type { Address, Job, Setup } from './contender.ts'

/** They make 1,024 characters in base64. */
const RANDOM_BYTES = 768
const JOBS_PER_BULK = 500
const ADDS_IN_FLIGHT = 32
const JOBS_PER_FAILURE = 20
const PACE_MS = 10
const POLL_MS = 2

const { name, ...address } = childArgument<Address & { name: ContenderName }>()
const contenders = {
  Cardumen: async () => (await import('./cardumen.ts')).open(address),
  'Graphile Worker': async () => (await import('./graphile-worker.ts')).open(address, 'plain'),
  'Graphile Worker with batching': async () => (await import('./graphile-worker.ts')).open(address, 'batching'),
  'pg-boss': async () => (await import('./pg-boss.ts')).open(address),
  'BullMQ on PostgreSQL': async () => (await import('./bullmq.ts')).open(address, 'postgres'),
  'BullMQ on Redis': async () => (await import('./bullmq.ts')).open(address, 'redis'),
}
const queue = await contenders[name]()
/** For each job that has begun in this sample, the time from its start to its first line. */
const waitsMs = new Map<number, number>()
let firstLineAtMs = Infinity
let stopWorker: (() => Promise<unknown>) | undefined
let lastId = 0

const methods = {
  ready: (_: null) => true,
  async configure(setup: Setup) {
    await queue.configure(setup)
  },
  addFor: ({ durationMs, inFlight = ADDS_IN_FLIGHT }: { durationMs: number; inFlight?: number }) =>
    measureThroughput(
      () => queue.add(newJob()),
      inFlight,
      durationMs,
      async () => 0,
    ),
  async addBacklog(count: number) {
    const endId = lastId + count
    const loop = async (): Promise<void> => {
      while (lastId < endId) {
        if (queue.addBulk === undefined) await queue.add(newJob())
        else await queue.addBulk(Array.from({ length: Math.min(JOBS_PER_BULK, endId - lastId) }, newJob))
      }
    }
    await Promise.all(Array.from({ length: ADDS_IN_FLIGHT }, loop))
    await queue.analyse?.()
  },
  async addSteadily(count: number) {
    await atSteadyPace(count, () => queue.add(newJob()))
  },
  /** Resolves to the time at which every outcome was seen to be stored. */
  async settledAtMs(_: null) {
    while (!(await queue.isSettled())) await delay(POLL_MS)
    return monotonicMs()
  },
  async serve(setup: Setup) {
    waitsMs.clear()
    firstLineAtMs = Infinity
    stopWorker = await queue.serve(setup, async ({ id, addedAtMs }) => {
      const nowMs = monotonicMs()
      const isFirstAttempt = !waitsMs.has(id)
      firstLineAtMs = Math.min(firstLineAtMs, nowMs)
      waitsMs.set(id, nowMs - addedAtMs)
      await nextTurn()
      if (setup.feature === 'failures' && isFirstAttempt && id % JOBS_PER_FAILURE === 0)
        throw new Error('The mail server is busy.')
    })
  },
  begun: (_: null) => waitsMs.size,
  async stop(_: null) {
    await stopWorker?.()
    return { firstLineAtMs, waitsMs: [...waitsMs.values()] }
  },
  /** Each call writes `rows` small rows, and one with the arguments of `jobs` new jobs. */
  commitFor: ({ durationMs, inFlight, rows, jobs }: Record<'durationMs' | 'inFlight' | 'rows' | 'jobs', number>) =>
    measureThroughput(
      async () => {
        const texts = Array.from({ length: rows }, () => 'done')
        if (jobs > 0) texts.push(Array.from({ length: jobs }, () => newJob().text).join(''))
        await queue.commit?.(`bench/${++lastId}`, texts)
      },
      inFlight,
      durationMs,
      async () => 0,
    ),
  async commitTimes(count: number) {
    const timesMs = await atSteadyPace(count, async () => {
      const { id, text, addedAtMs } = newJob()
      await queue.commit?.(`bench/${id}`, [text])
      return monotonicMs() - addedAtMs
    })
    return { medianMs: median(timesMs), p99Ms: percentile(sorted(timesMs), 0.99) }
  },
}

export type ContenderName = keyof typeof contenders
export type ContenderMethods = typeof methods

answer(methods, async () => await queue.close?.())

function newJob(): Job {
  return { id: ++lastId, text: randomBytes(RANDOM_BYTES).toString('base64'), addedAtMs: monotonicMs() }
}

/** A slow call does not delay the next one, so a stall counts against every job that it affects. */
function atSteadyPace<T>(count: number, call: () => Promise<T>): Promise<T[]> {
  return Promise.all(Array.from({ length: count }, (_, index) => delay(index * PACE_MS).then(call)))
}
