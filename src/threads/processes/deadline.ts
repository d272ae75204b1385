/**
 * Limits the time that is spent waiting for a promise, by a deadline or a signal.
 *
 * Only the wait ends; whatever the promise stands for continues.
 */
import type { Executed } from '../../base/cardumen-error.ts'
import { type AsyncWaitOptions, cancelled, deadlineOf, timedOut } from '../waiting/wait-options.ts'

/** Longest delay of Node's timers, 24 days. Longer timeouts are treated as none. */
const timerMsMax = 2 ** 31 - 1

/**
 * @param start - called once the options have been checked, and only if the signal has not aborted.
 * @param what - describes what is awaited: `process "A" (pid 12) to end`.
 * @param executed - for the errors that end the wait
 * @throws CardumenError `timed-out`, `cancelled` or `option-invalid`; otherwise the promise's own error.
 */
export async function within<Result>(
  start: () => Promise<Result>,
  what: string,
  options: AsyncWaitOptions,
  executed: Executed = 'no',
): Promise<Result> {
  const leftMs = deadlineOf(options) - performance.now()
  const { signal } = options
  if (signal?.aborted === true) throw cancelled(what, signal)
  const ending = Promise.withResolvers<never>()
  const onTime = (): void => ending.reject(timedOut(what, options, executed))
  let timer: NodeJS.Timeout | undefined
  // With a limit of 0, only a result that is there already counts.
  if (leftMs <= 0) onTime()
  else if (leftMs <= timerMsMax) timer = setTimeout(onTime, Math.ceil(leftMs))
  const onAbort = (): void => ending.reject(cancelled(what, signal, executed))
  signal?.addEventListener('abort', onAbort)
  try {
    return await Promise.race([start(), ending.promise])
  } finally {
    clearTimeout(timer)
    signal?.removeEventListener('abort', onAbort)
  }
}
