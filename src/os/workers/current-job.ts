/**
 * Gives the code of a job access to that job, including after an `await`.
 */
import type { RunningJob } from '../../platform/running-job.ts'
import { AsyncScope } from '../async-scope.ts'

const scopeKey: unique symbol = Symbol.for('cardumen.job')
const sharedByCopies = globalThis as { [scopeKey]?: AsyncScope<RunningJob> }

/** It is global, because a job's module may import another copy of the package than the one that runs it. */
export const currentJob: AsyncScope<RunningJob> = (sharedByCopies[scopeKey] ??= new AsyncScope())

/** Aborts when the caller gives up the current job. Undefined outside a job. */
export function jobSignal(): AbortSignal | undefined {
  return currentJob.current()?.signal
}

/**
 * Sends a value to the `onProgress` of the current function's caller, and does nothing if there is none. In a durable
 * run, `describe` shows it. Reports in quick succession may be skipped, but never the latest one.
 * @throws CardumenError `cannot-travel`
 */
export function reportProgress(progress: unknown): void {
  currentJob.current()?.report(progress)
}
