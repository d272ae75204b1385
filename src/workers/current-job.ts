/**
 * Gives the code of a job access to that job, including after an `await`.
 */
import { AsyncLocalStorage } from 'node:async_hooks'
import type { JobOutput, RunningJob } from '../platform/running-job.ts'

export const currentJob: AsyncLocalStorage<RunningJob> = new AsyncLocalStorage()

export const jobClock: JobOutput['clock'] = {
  now: () => performance.now(),
  soon: (run) => void setImmediate(run),
  after(delayMs, run) {
    const timer = setTimeout(run, delayMs)
    return () => clearTimeout(timer)
  },
}

/** Aborts when the caller gives up the current job. Undefined outside a job. */
export function jobSignal(): AbortSignal | undefined {
  return currentJob.getStore()?.signal
}

/**
 * Sends a value to the `onProgress` of the current function's caller, and does nothing if there is none. Reports in
 * quick succession may be skipped, but never the latest one.
 * @throws CardumenError `cannot-travel`
 */
export function reportProgress(progress: unknown): void {
  currentJob.getStore()?.report(progress)
}
