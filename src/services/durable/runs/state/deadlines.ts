/**
 * Acts on the deadline of a run that has no owner, and may not get one soon: it waits in a queue, it is stopped, or no
 * member has its code or room for it. The dispatcher does this by the index of deadlines. So does a caller that waits for
 * the result, since there may be no dispatcher, and earlier releases wrote no such index.
 */
import { outcomeOfCancellation } from '../../../../platform/execution-messages.ts'
import type { Engine } from '../../../../platform/engine.ts'
import { readyToCleanUp, updateOf } from './changes.ts'
import { deadlineKeyOf, isUntouched, type StoredRun } from './rows.ts'
import { enter } from './transitions.ts'

/** Resolves to whether it has changed the run. */
export async function enforceDeadline(engine: Engine, run: StoredRun, nowMs: number): Promise<boolean> {
  if (deadlineKeyOf(run.key, run.row) === undefined || (run.row.deadlineAtMs ?? Infinity) > nowMs) return false
  // No parent needs to be told, since a child has no deadline of its own.
  const change = isUntouched(run.row)
    ? updateOf(run, { state: enter.ended('abort', nowMs, outcomeOfCancellation(run.key, 'timed-out')) })
    : readyToCleanUp(run, nowMs)
  return (await engine.transact(change)).succeeded
}
