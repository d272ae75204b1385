/**
 * Enforces the deadline (`deadlineMs`) of a run that no worker is executing. A worker enforces the deadlines of its own
 * runs. But a run may miss its deadline while it waits in a queue, is stopped, or finds no worker with its code or a
 * free slot.
 *
 * If no step has begun, the run fails at once. Otherwise it leaves its queue and becomes ready, so that a worker can
 * run its cleanup. The oldest worker calls this. So does a caller that waits for the result, since there may be no
 * worker.
 */
import { outcomeOfCancellation } from '../../model/execution-messages.ts'
import { workNameOf } from '../../../platform/work-modules.ts'
import { inlineBytesMax } from '../../../core/contents/interface.ts'
import { noticeOfOwed } from '../undos/notices.ts'
import { noChange, readyToCleanUp, type RunChange, together, updateOf } from '../state/run-transactions.ts'
import { reportToParent } from '../create/children.ts'
import { unownedDeadlineOf } from '../state/run-facts.ts'
import type { RunStores } from '../create/key-reuse.ts'
import { isUntouched, type RunRow, type StoredRun } from '../state/rows.ts'
import { enter } from '../state/transitions.ts'
import { asHandled, type HandlerParts, isUnhandled, startOfHandler } from './failure-handlers.ts'

export interface DeadlineParts extends RunStores, HandlerParts {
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
  const change = together(await failureOf(parts, run, row), await reportToParent(parts, run.key, row, state), notice)
  const { succeeded } = await engine.transact(change)
  if (succeeded) reports?.onStoredWithoutOwner(run.key, row)
  else parts.starts.declarations.distrust(change.conditions)
  return succeeded
}

/** Stores the failed row, and starts the handler that the stored declaration names. */
async function failureOf(parts: DeadlineParts, run: StoredRun, row: RunRow): Promise<RunChange> {
  const { module, functionName, input } = row
  // A thin client may have no store for large values, so it leaves those to `unhandled-failures.ts`.
  const canStore = parts.reports !== undefined || (input instanceof Uint8Array && input.length <= inlineBytesMax / 2)
  if (workNameOf(module) === undefined || !isUnhandled(row) || !canStore) return updateOf(run, row)
  const { functions, condition } = await parts.starts.declarations.of(module)
  const check = { conditions: [condition], then: [] }
  const handler = functions.get(functionName)?.onFailure
  if (handler === undefined) return together(check, updateOf(run, row))
  return together(check, updateOf(run, asHandled(row)), await startOfHandler(parts, { ...run, row }, handler))
}
