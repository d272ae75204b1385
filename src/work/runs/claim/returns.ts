/**
 * Builds the writes with which a worker gives back a run that it has claimed but not begun. It does so if it turns out
 * to lack the right code, for example, or if it has prefetched the run and found no slot for it (`owned-runs.ts`). The
 * run becomes ready again, at its old position in its queue.
 *
 * A run whose row cannot be read is marked as stopped instead (`../state/set-aside.ts`), or it would be claimed again
 * and again.
 */
import type { Engine } from '../../../platform/engine.ts'
import type { RunEntry } from '../../../platform/run-store.ts'
import {
  changeOfRun,
  interruptedState,
  outOfQueue,
  type RunChange,
  unclaimedRow,
  writeOf,
} from '../state/run-transactions.ts'
import { bellPart, cancelPart, isCancelAsked, withdrawalPart } from '../state/run-parts.ts'
import { readableRunOf, type RunRow, writtenRowOf } from '../state/rows.ts'
import { settingAsideOf } from '../state/set-aside.ts'

/** The run keeps its position in its queue. If it counted against the queue's concurrency limit, it still does. */
export async function returnOf(
  engine: Engine,
  entry: RunEntry,
  fields: Partial<RunRow> | undefined,
): Promise<RunChange> {
  const run = readableRunOf(entry)
  if (run === undefined) return settingAsideOf(entry)
  const before = writtenRowOf(entry)
  const state = run.isAhead === true ? unclaimedRow(run, before).state : interruptedState(run.row)
  // A job that was cancelled since its claim does not wait in its queue again.
  const isCancelled = before.job !== undefined && (await isCancelAsked(engine, entry.key))
  return changeOfRun(
    writeOf(run, { ...before, input: run.row.input, ...fields, ...(isCancelled && outOfQueue(before)), state }),
  )
}

/**
 * Gives back a prefetched run (`claimAhead`). The write fails if the run was cancelled or taken out of its queue
 * meanwhile. This worker then ends it at once, since back in the queue it would have to wait for a slot to end.
 */
export function returnOfHeld(entry: RunEntry): RunChange {
  const run = readableRunOf(entry)
  if (run === undefined) return settingAsideOf(entry)
  const write = writeOf(run, unclaimedRow(run, writtenRowOf(entry)))
  const ifParts = [cancelPart, withdrawalPart].map((name) => ({ name, version: 0 }))
  return changeOfRun({ ...write, ifParts, parts: [{ name: bellPart }] })
}
