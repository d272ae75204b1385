/**
 * Acts on the deadline of a run that has no owner, and may not get one soon: it waits in a queue, or no member has its code
 * or room for it. The dispatcher does this by the index of deadlines. So does a caller that waits for the result, since
 * there may be no dispatcher, and earlier releases wrote no such index.
 */
import { encode } from '../../../../base/codec/codec.ts'
import { cancellationOf } from '../../../../platform/execution-messages.ts'
import type { Engine } from '../../../../platform/engine.ts'
import { readyToCleanUp, type RunChange, updateOf } from './changes.ts'
import { deadlineKeyOf, isUntouched, type StoredRun } from './rows.ts'

/** Resolves to whether it has changed the run. */
export async function enforceDeadline(engine: Engine, run: StoredRun, nowMs: number): Promise<boolean> {
  if (deadlineKeyOf(run.key, run.row) === undefined || (run.row.deadlineAtMs ?? Infinity) > nowMs) return false
  return (await engine.transact(isUntouched(run.row) ? timeOutOf(run, nowMs) : readyToCleanUp(run, nowMs))).succeeded
}

/** No parent needs to be told: a child has no deadline of its own. */
function timeOutOf(run: StoredRun, atMs: number): RunChange {
  return updateOf(run, { state: { kind: 'failed', atMs, value: encode(cancellationOf(run.key, 'timed-out')) } })
}
