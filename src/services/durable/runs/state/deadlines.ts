/**
 * Acts on the deadline of a run that has no owner, and may not get one soon: it waits in a queue, it is stopped, or no
 * member has its code or room for it. The oldest worker does this. So does a caller that waits for
 * the result, since there may be no worker.
 */
import { outcomeOfCancellation } from '../../../../platform/execution-messages.ts'
import { readyToCleanUp, together, updateOf } from './changes.ts'
import { reportToParent } from './children.ts'
import { unownedDeadlineOf } from './facts.ts'
import type { RunStores } from './key-reuse.ts'
import { isUntouched, type RunRow, type StoredRun } from './rows.ts'
import { enter } from './transitions.ts'

export interface DeadlineParts extends RunStores {
  readonly reports?: { onStoredWithoutOwner(key: string, row: RunRow): void } | undefined
}

/** Resolves to whether it has changed the run. */
export async function enforceDeadline(parts: DeadlineParts, run: StoredRun, nowMs: number): Promise<boolean> {
  if ((unownedDeadlineOf(run.row) ?? Infinity) > nowMs) return false
  const { engine, reports } = parts
  if (!isUntouched(run.row)) return (await engine.transact(readyToCleanUp(run, nowMs))).succeeded
  const state = enter.ended('abort', nowMs, outcomeOfCancellation(run.key, 'timed-out'))
  const { succeeded } = await engine.transact(
    together(updateOf(run, { state }), await reportToParent(parts, run.key, run.row, state)),
  )
  if (succeeded) reports?.onStoredWithoutOwner(run.key, { ...run.row, state })
  return succeeded
}
