/** Cancels a page of queued jobs. */
import { CardumenError } from '../../../base/cardumen-error.ts'
import { chunksOf } from '../../../base/chunks.ts'
import { encode } from '../../../base/codec/codec.ts'
import { operationsPerTransactionMax } from '../../../platform/engine.ts'
import type { WriteGuard } from '../../../core/store/engine-request.ts'
import { type RunChange, together, updateOf } from '../state/run-transactions.ts'
import { reportToParent } from '../create/children.ts'
import type { RunStores } from '../create/key-reuse.ts'
import { keptOutcome } from '../state/run-removal.ts'
import { type EndedState, type RunRow, type StoredRun } from '../state/rows.ts'
import { enter } from '../state/transitions.ts'
import { isWithdrawable } from '../state/withdrawals.ts'

/** Whether the job waits for an attempt, and has nothing to clean up. */
export function isQueued(row: RunRow): boolean {
  return (row.state.kind === 'ready' || row.state.kind === 'waiting') && isWithdrawable(row)
}

export async function takingOutOf(stores: RunStores, run: StoredRun, nowMs: number): Promise<RunChange> {
  const state = takenOut(nowMs)
  return together(updateOf(run, { state }), await reportToParent(stores, run.key, run.row, state))
}

/** Resolves to the jobs that it has cancelled. It leaves those that have changed, or whose parent has. */
export async function cancelQueued(
  stores: RunStores,
  runs: readonly StoredRun[],
  guard: WriteGuard,
  nowMs: number,
): Promise<StoredRun[]> {
  const commits = runs.map(async (run) => {
    const change = await takingOutOf(stores, run, nowMs)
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
