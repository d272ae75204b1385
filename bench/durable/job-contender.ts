/** What the process of each queue answers. Jobs do nothing, and are added while no worker takes them. */
import { setTimeout as delay } from 'node:timers/promises'

/** Both resolve to jobs a second. */
export type JobMethods = {
  add(count: number): Promise<number>
  work(count: number): Promise<number>
}

export interface JobQueue {
  /** Adds a job for each number. */
  add(inputs: readonly number[]): Promise<unknown>
  /** Resolves to the function that stops the workers. */
  startWorkers(): Promise<() => Promise<unknown>>
  /** Whether the outcome of every job is stored. */
  isEmpty(): Promise<boolean>
}

const JOBS_PER_ADD = 500
const ADDS_IN_FLIGHT = 2
const POLL_MS = 5

export function jobMethods(queue: JobQueue): JobMethods {
  return {
    async add(count) {
      const startMs = performance.now()
      let next = 0
      const loop = async (): Promise<void> => {
        while (next < count) await queue.add(Array.from({ length: Math.min(JOBS_PER_ADD, count - next) }, () => next++))
      }
      await Promise.all(Array.from({ length: ADDS_IN_FLIGHT }, loop))
      return (1_000 * count) / (performance.now() - startMs)
    },
    async work(count) {
      const startMs = performance.now()
      const stop = await queue.startWorkers()
      while (!(await queue.isEmpty())) await delay(POLL_MS)
      const perSecond = (1_000 * count) / (performance.now() - startMs)
      await stop()
      return perSecond
    },
  }
}
