/**
 * Makes the files of a detached program wait during an outage, as those of a hard NFS mount do.
 *
 * No person watches such a program, so an error would end hours of work. Other programs get the error instead.
 */
import { backoffMs } from '../../base/backoff.ts'
import { type CardumenError, isCardumenError } from '../../base/cardumen-error.ts'
import type { ErrorCode } from '../../base/error-codes.ts'
import { isTemporary } from '../../base/temporary-errors.ts'
import { sleep } from '../../kernel/sleep.ts'
import { Refusal } from './errno.ts'
import type { Waiter } from './interface.ts'

const pauseMsMin = 100
const pauseMsMax = 2_000
const furtherOutages: readonly ErrorCode[] = ['engine-refused', 'store-failed', 'closed']

/** A full or broken disk is not an outage: it rarely passes by itself. */
export function isOutage(error: unknown): error is CardumenError {
  return (
    isCardumenError(error) && error.code !== 'disk-full' && (isTemporary(error) || furtherOutages.includes(error.code))
  )
}

/**
 * Repeats `work` until no outage stops it. Without a waiter, it tries once.
 * @throws Refusal `EINTR` if the process no longer waits.
 */
export async function outlast<Result>(
  waiter: Waiter | undefined,
  work: () => Result | Promise<Result>,
): Promise<Result> {
  for (let failures = 0; ; failures++) {
    try {
      return await work()
    } catch (error) {
      if (waiter?.isMember() !== true || !isOutage(error)) throw error
      waiter.onDelay(error.message)
    }
    await sleep(waiter.clock, backoffMs(failures, pauseMsMin, pauseMsMax), undefined)
    if (!waiter.isWaiting()) throw new Refusal('EINTR')
  }
}

/**
 * Like `outlast`, for a change that must not be applied twice. Resolves to undefined if only its answer was lost.
 * @param isApplied - finds out whether an attempt took effect. It is awaited even if the process was killed.
 */
export function applyOnce<Result>(
  waiter: Waiter | undefined,
  change: () => Promise<Result>,
  isApplied: (failure: CardumenError) => Promise<boolean>,
): Promise<Result | undefined> {
  if (waiter === undefined) return change()
  let lastOutage: CardumenError | undefined
  return outlast(waiter, async () => {
    try {
      return await change()
    } catch (error) {
      // A refusal may be the effect of an earlier attempt that was committed late.
      const failure = isOutage(error) ? error : lastOutage
      if (failure === undefined) throw error
      lastOutage = failure
      waiter.onDelay(failure.message)
      if (await outlast({ ...waiter, isWaiting: () => true }, () => isApplied(failure))) return undefined
      throw error
    }
  })
}
