/** Cancels a page of queued jobs. */
import { CardumenError } from '../../../../base/cardumen-error.ts'
import { chunksOf } from '../../../../base/chunks.ts'
import { encode } from '../../../../base/codec/codec.ts'
import { operationsPerTransactionMax } from '../../../../platform/engine.ts'
import type { WriteGuard } from '../../../../store/request.ts'
import { together, updateOf } from '../state/changes.ts'
import { reportToParent } from '../create/children.ts'
import type { RunStores } from '../create/key-reuse.ts'
import { keptOutcome } from '../state/removal.ts'
import { type EndedState, isUntouched, type RunRow, type StoredRun } from '../state/rows.ts'
import { enter } from '../state/transitions.ts'

/** Whether the job waits for an attempt, and has nothing to clean up. */
export function isQueued(row: RunRow): boolean {
  const { state, job, continuation } = row
  const waits = state.kind === 'ready' || state.kind === 'waiting'
  return waits && job !== undefined && continuation === undefined && isUntouched(row)
}

/** Resolves to the jobs that it has cancelled. It leaves those that have changed, or whose parent has. */
export async function cancelQueued(
  stores: RunStores,
  runs: readonly StoredRun[],
  guard: WriteGuard,
  nowMs: number,
): Promise<StoredRun[]> {
  const state = takenOut(nowMs)
  const commits = runs.map(async (run) => {
    const change = together(updateOf(run, { state }), await reportToParent(stores, run.key, run.row, state))
    return (await guard.transact(change)).succeeded ? [run] : []
  })
  return (await Promise.all(commits)).flat()
}

/** Lets the callers that await these jobs learn of `cancelQueued`, even if the jobs are removed before they look. */
export async function keepCancellations(runs: readonly StoredRun[], guard: WriteGuard, nowMs: number): Promise<void> {
  const state = takenOut(nowMs)
  const writes = runs.map((job) => keptOutcome(job, state, nowMs))
  await Promise.all(chunksOf(writes, operationsPerTransactionMax).map((then) => guard.transact({ then })))
}

function takenOut(nowMs: number): EndedState {
  const error = new CardumenError('cancelled', 'The job was taken out of its queue.', { executed: 'unknown' })
  return enter.ended('abort', nowMs, { kind: 'cancelled', value: encode(error) })
}
