/** What the process of each queue answers. Jobs do nothing, and are added while no worker takes them. */
import { setTimeout as delay } from 'node:timers/promises'
import { monotonicMs } from '../harness/monotonic.ts'
import { median } from '../harness/statistics.ts'

/** The options with which the jobs of a backlog are added. */
export type Backlog = 'plain' | 'keyed' | 'grouped'

export type JobMethods = {
  /** Resolves to jobs a second. */
  add(jobs: { readonly count: number; readonly backlog: Backlog }): Promise<number>
  /** Resolves to jobs a second. */
  work(count: number): Promise<number>
  /** The median time from the call that adds a job to its first line, while the workers are idle. */
  firstLineMs(argument: null): Promise<number>
}

export interface JobQueue {
  /** Adds a job for each number, with one call. No number is given twice. */
  add(inputs: readonly number[], backlog: Backlog): Promise<unknown>
  /** Runs between adding and working, off the clock. */
  prepare?(): Promise<unknown>
  /** Resolves to the function that stops the workers. */
  startWorkers(): Promise<() => Promise<unknown>>
  /** Whether the outcome of every job is stored. */
  isEmpty(): Promise<boolean>
  startIdleWorker(): Promise<IdleWorker>
}

export interface IdleWorker {
  /** Adds one job, and resolves to the `monotonicMs` of its first line. */
  runOne(): Promise<number>
  stop(): Promise<unknown>
}

const JOBS_PER_ADD = 500
const ADDS_IN_FLIGHT = 2
const POLL_MS = 5
const IDLE_JOBS = 61
const IDLE_JOBS_TO_WARM_UP = 20
const IDLE_MS = 20

/** It has the form of a UUID, because pg-boss takes no other id. */
export function keyOf(input: number): string {
  return `00000000-0000-4000-8000-${String(input).padStart(12, '0')}`
}

export function jobMethods(queue: JobQueue): JobMethods {
  let next = 0
  return {
    async add({ count, backlog }) {
      const startMs = performance.now()
      const end = next + count
      const loop = async (): Promise<void> => {
        while (next < end) {
          const inputs = Array.from({ length: Math.min(JOBS_PER_ADD, end - next) }, () => next++)
          await queue.add(inputs, backlog)
        }
      }
      await Promise.all(Array.from({ length: ADDS_IN_FLIGHT }, loop))
      return (1_000 * count) / (performance.now() - startMs)
    },
    async work(count) {
      await queue.prepare?.()
      // A peer connects and checks its schema here, which a worker in production does once.
      const stop = await queue.startWorkers()
      const startMs = performance.now()
      while (!(await queue.isEmpty())) await delay(POLL_MS)
      const perSecond = (1_000 * count) / (performance.now() - startMs)
      await stop()
      return perSecond
    },
    async firstLineMs() {
      const worker = await queue.startIdleWorker()
      const timesMs: number[] = []
      while (timesMs.length < IDLE_JOBS_TO_WARM_UP + IDLE_JOBS) {
        await delay(IDLE_MS)
        const startMs = monotonicMs()
        timesMs.push((await worker.runOne()) - startMs)
      }
      await worker.stop()
      return median(timesMs.slice(IDLE_JOBS_TO_WARM_UP))
    },
  }
}
