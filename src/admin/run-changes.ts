/** Retries and cancels runs, for the console and the commands about runs and queues. */
import { recoverWith } from '../base/cardumen-error.ts'
import type { Runs } from '../services/durable/types.ts'

export const changesAtOnce = 64

/** Without `retry`, `runNow` or `unpin`, the runs are cancelled. */
export type ChangeOptions = Readonly<Partial<Record<'retry' | 'unpin' | 'runNow' | 'skipUnasked' | 'force', boolean>>>

export const unlessRemoved = recoverWith(undefined, 'run-unknown')

/** Resolves to false if the run's state does not allow the change. */
export function changeQuietly(
  runs: Runs,
  key: string,
  { retry, unpin, runNow, skipUnasked, force }: ChangeOptions,
): Promise<boolean> {
  if (runNow) return runs.get(key).runNow()
  if (unpin) return runs.get(key).unpin()
  return retry ? runs.get(key).retry({ skipUnasked, force }) : runs.get(key).cancel({ force })
}
