/**
 * Acts on the deadline of a run that has no owner, and may not get one soon: it waits in a queue, it is stopped, or no
 * member has its code or room for it. The oldest worker does this. So does a caller that waits for
 * the result, since there may be no worker.
 */
import { outcomeOfCancellation } from '../../../../platform/execution-messages.ts'
import { noticeOfOwed } from '../undos/notices.ts'
import { noChange, readyToCleanUp, together, updateOf } from '../state/changes.ts'
import { reportToParent } from '../wait/children.ts'
import { unownedDeadlineOf } from '../state/facts.ts'
import type { RunStores } from '../start/key-reuse.ts'
import { isUntouched, type RunRow, type StoredRun } from '../state/rows.ts'
import { enter } from '../state/transitions.ts'

export interface DeadlineParts extends RunStores {
  readonly reports?: { onStoredWithoutOwner(key: string, row: RunRow): void } | undefined
}

/** Resolves to whether it has changed the run. */
export async function enforceDeadline(parts: DeadlineParts, run: StoredRun, nowMs: number): Promise<boolean> {
  if ((unownedDeadlineOf(run.row) ?? Infinity) > nowMs) return false
  const { engine, reports } = parts
  if (!isUntouched(run.row)) return (await engine.transact(readyToCleanUp(run, nowMs))).succeeded
  const state = enter.ended('abort', nowMs, outcomeOfCancellation(run.key, 'timed-out'))
  const row = { ...run.row, state, owedUndos: run.row.earlierUndos }
  const notice = reports === undefined ? noticeOfOwed(run, row) : noChange
  const { succeeded } = await engine.transact(
    together(updateOf(run, row), await reportToParent(parts, run.key, row, state), notice),
  )
  if (succeeded) reports?.onStoredWithoutOwner(run.key, row)
  return succeeded
}
