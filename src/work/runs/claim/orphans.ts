/**
 * Decides what becomes of a running run whose worker (its *owner*) no longer executes it, and writes that. Usually the
 * run becomes ready again, so that another worker claims it and continues from its journal.
 *
 * There are two cases. If the owner has died, the oldest worker releases its runs (`upkeep.ts`), and the crash counts
 * against each of them. If the owner closes in an orderly way, it hands them back itself (`owned-runs.ts`). A run that
 * has been interrupted too often is stopped instead, and waits for an operator.
 */
import { type Address, memberOf } from '../../../base/identifiers.ts'
import type { RunEntry } from '../../../platform/run-store.ts'
import { takingOutOf } from '../control/bulk-changes.ts'
import { afterMemberLoss, afterRestore } from '../decide/owner-decisions.ts'
import type { CutOff } from '../execute/owned-run.ts'
import { isOneAtATime, type RunContext } from '../execute/run-record.ts'
import { afterLostClaimAhead, interruptedState, outOfQueue, unclaimedRow, updateOf } from '../state/run-transactions.ts'
import { afterCutOff, isOutOfCalls, unfitTextOf } from '../state/crash-counts.ts'
import { ownPriorityOf } from '../state/run-facts.ts'
import { isCancelAsked } from '../state/run-parts.ts'
import { type RunRow, type StoredRun, writtenRowOf } from '../state/rows.ts'
import { enter } from '../state/transitions.ts'
import { isWithdrawn } from '../state/withdrawals.ts'

/** Resolves to false if the run has changed since it was read. */
export async function releaseOrphan(context: RunContext, run: StoredRun, released: RunRow): Promise<boolean> {
  const { member, engine, reports } = context
  // A job that was taken out of its queue while its worker was silent ends now (`../state/withdrawals.ts`).
  if (await isWithdrawn(engine, run))
    return (await engine.transact(await takingOutOf(context, run, member.clock.wallMs()))).succeeded
  let row = released
  // A cancelled run must clean up promptly, so it leaves its queue and becomes ready, even if it would have stopped.
  const wouldWait = row.job !== undefined || row.state.kind === 'stopped'
  if (wouldWait && (await isCancelAsked(engine, run.key)))
    row = { ...row, ...outOfQueue(row), state: enter.ready('requeue', member.clock.wallMs()) }
  const { succeeded } = await engine.transact(updateOf(run, row))
  // A run that has stopped or ended here may owe undos, which must be reported. A ready one only changes its owner.
  if (succeeded && row.state.kind !== 'ready') reports.onStoredWithoutOwner(run.key, row)
  return succeeded
}

/**
 * The row of a run whose owner is gone. The loss counts against the run's limit of crashes, with two exceptions: the
 * run was only prefetched (`claimAhead`), or the system was restored from a backup.
 */
export function orphanedRow(run: StoredRun, entry: RunEntry, isOfBackup: boolean, nowMs: number): RunRow {
  const { row } = run
  if (run.isAhead === true) return afterLostClaimAhead(run, writtenRowOf(entry))
  if (isOfBackup) return { ...row, ...afterRestore(row, nowMs) }
  return { ...row, ...afterMemberLoss(row, memberOf(entry.facts.owner as Address), nowMs) }
}

/**
 * The row of a run whose owner closes. A run that has not begun looks as if this claim had never been made.
 *
 * Undefined for a begun run with the option `crashes: 1`, which must never be executed twice. It stays with its owner, and is
 * then stopped as if that had crashed.
 */
export async function handedBackRow(
  context: RunContext,
  run: StoredRun,
  entry: RunEntry,
  cutOff: CutOff | undefined,
): Promise<RunRow | undefined> {
  const { row } = run
  if (cutOff !== undefined) return row.crashes === 1 ? undefined : await cutOffRow(context, row, cutOff)
  const written = writtenRowOf(entry)
  if (run.isAhead === true) return unclaimedRow(run, written)
  return { ...row, versions: written.versions, hasSteps: written.hasSteps, state: interruptedState(row) }
}

/**
 * The row of a run that a close has interrupted. It is special only if a time-limited call of `workOff` ran out:
 * - A run that had only the rest of the call goes first in the next call, and so gets all of its time.
 * - A run that had the whole call goes behind all other work, unless its queue guarantees an order. If that keeps
 *   happening (three times by default), the run is stopped.
 */
async function cutOffRow({ engine, member }: RunContext, before: RunRow, { call, isEnding }: CutOff): Promise<RunRow> {
  const row = { ...before, ...afterCutOff(before, call === undefined ? 'member' : 'call') }
  const { cutOffs, job } = row
  const nowMs = member.clock.wallMs()
  if (call === undefined || cutOffs === undefined) return { ...row, state: interruptedState(row) }
  if (call === 'rest') return { ...row, state: interruptedState(row, Infinity) }
  if (isOutOfCalls(row)) {
    if (isEnding) return { ...row, cutOffs: { ...cutOffs, isFinal: true }, state: interruptedState(row) }
    // If the run is cancelled later, its cleanup may be short enough for a call, so the count is reset.
    return { ...row, cutOffs: undefined, state: enter.stopped(nowMs, unfitTextOf(row), { mayCleanUp: true }) }
  }
  if (job !== undefined && (await isOneAtATime(engine, job))) return { ...row, state: interruptedState(row, Infinity) }
  return { ...row, state: enter.ready('release', nowMs, { ownPriority: ownPriorityOf(row) }) }
}
