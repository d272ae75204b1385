/**
 * Waiting with a time limit: `sleep`, and `settlesWithin`, which waits for a promise. Both take the clock as an
 * argument, so they also work in a simulation, where time is virtual. This is the plain `system.sleep`, which is not
 * durable.
 *
 * A wait ends early when its signal aborts, and then frees its timer. It does not end when the process leaves the
 * system: a program that needs that also awaits `system.ended`.
 */
import { checkNumber } from '../base/option-checks.ts'
import type { Clock } from '../platform/clock.ts'
import { CardumenError } from '../base/cardumen-error.ts'
import type { Signal } from '../base/signal.ts'
import { type Duration, millisecondsOf } from '../base/temporal.ts'

/** The longest delay of a JavaScript timer, about 24 days; a longer one would fire at once. */
export const timerMsMax = 2_147_483_647

/** @throws CardumenError `cancelled`, `option-invalid`. */
export async function sleep(
  clock: Clock,
  duration: Duration,
  signal: Signal | undefined,
  options: { readonly background?: boolean } = {},
): Promise<void> {
  const name = 'The time to sleep'
  const delayMs = checkNumber(name, millisecondsOf(name, duration), { kind: 'duration', most: timerMsMax })
  if (signal?.aborted === true) throw givenUp(signal)
  await new Promise<void>((resolve, reject) => {
    const onEnd = (): void => {
      signal?.removeEventListener('abort', onAbort)
      resolve()
    }
    const cancel = clock.after(delayMs, onEnd, options)
    const onAbort = (): void => {
      cancel()
      signal?.removeEventListener('abort', onAbort)
      reject(givenUp(signal))
    }
    signal?.addEventListener('abort', onAbort)
  })
}

/** Resolves to true when the work has succeeded or failed, and to false if the time is up or the signal aborts first. */
export function settlesWithin(clock: Clock, ms: number, work: Promise<unknown>, signal?: Signal): Promise<boolean> {
  return new Promise((resolve) => {
    const end = (hasSettled: boolean): void => {
      cancel?.()
      signal?.removeEventListener('abort', onLate)
      resolve(hasSettled)
    }
    const onLate = (): void => end(false)
    const onSettled = (): void => end(true)
    const cancel = ms > timerMsMax ? undefined : clock.after(Math.max(0, ms), onLate)
    signal?.addEventListener('abort', onLate)
    work.then(onSettled, onSettled)
    if (signal?.aborted === true) onLate()
  })
}

function givenUp(signal: Signal | undefined): CardumenError {
  return new CardumenError('cancelled', 'The sleep was cancelled.', { cause: signal?.reason })
}
