/** The changes that undo a claim whose run has not begun. A run that cannot be read is set aside. */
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

/** The run keeps its place in its queue, and the slot there if it had one. */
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

/** It fails if the run was cancelled or withdrawn meanwhile, which would otherwise need a slot to end. */
export function returnOfHeld(entry: RunEntry): RunChange {
  const run = readableRunOf(entry)
  if (run === undefined) return settingAsideOf(entry)
  const write = writeOf(run, unclaimedRow(run, writtenRowOf(entry)))
  const ifParts = [cancelPart, withdrawalPart].map((name) => ({ name, version: 0 }))
  return changeOfRun({ ...write, ifParts, parts: [{ name: bellPart }] })
}
