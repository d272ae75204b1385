/** Stops a run without code that fails. Only an owner may stop a run, so it is written as if it had one. */
import type { Address } from '../../base/identifiers.ts'
import { enter, noChange, type RunChange, type StoredRun, updateOf } from '../../work/runs/client.ts'

export function stoppingOf(run: StoredRun, message: string): RunChange {
  // An attempt whose answer was lost may have stopped it.
  if (run.row.state.kind === 'stopped') return noChange
  const state = enter.running('claim', 'director@1' as Address)
  return updateOf({ ...run, row: { ...run.row, state } }, { state: enter.stopped(0, message) })
}
