/** Releases the runs of an owner that executes them no longer: one that is gone, or this member as it closes. */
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
  // A cancelled run neither waits in its queue nor stays stopped.
  const wouldWait = row.job !== undefined || row.state.kind === 'stopped'
  if (wouldWait && (await isCancelAsked(engine, run.key)))
    row = { ...row, ...outOfQueue(row), state: enter.ready('requeue', member.clock.wallMs()) }
  const { succeeded } = await engine.transact(updateOf(run, row))
  // A run that has stopped or ended here may owe undos, which must be reported. A ready one only changes its owner.
  if (succeeded && row.state.kind !== 'ready') reports.onStoredWithoutOwner(run.key, row)
  return succeeded
}

/** The row of a run whose owner is gone. That counts against its limit of crashes, unless it was claimed ahead or comes from a backup. */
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
 * A run that has had only the rest of a call of `workOff` goes first in the next, and so gets all of that. One that has
 * had a whole call goes behind all other work, unless its queue promises an order, and the third time it stops.
 */
async function cutOffRow({ engine, member }: RunContext, before: RunRow, { call, isEnding }: CutOff): Promise<RunRow> {
  const row = { ...before, ...afterCutOff(before, call === undefined ? 'member' : 'call') }
  const { cutOffs, job } = row
  const nowMs = member.clock.wallMs()
  if (call === undefined || cutOffs === undefined) return { ...row, state: interruptedState(row) }
  if (call === 'rest') return { ...row, state: interruptedState(row, Infinity) }
  if (isOutOfCalls(row)) {
    if (isEnding) return { ...row, cutOffs: { ...cutOffs, isFinal: true }, state: interruptedState(row) }
    // The cleanup after a cancellation may fit, so it begins with a new count.
    return { ...row, cutOffs: undefined, state: enter.stopped(nowMs, unfitTextOf(row), { mayCleanUp: true }) }
  }
  if (job !== undefined && (await isOneAtATime(engine, job))) return { ...row, state: interruptedState(row, Infinity) }
  return { ...row, state: enter.ready('release', nowMs, { ownPriority: ownPriorityOf(row) }) }
}
