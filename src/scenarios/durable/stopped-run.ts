/** Stops a run without code that fails. Only an owner may stop a run, so one transaction claims it and stops it. */
import type { Address } from '../../base/identifiers.ts'
import { enter, noChange, type RunChange, type StoredRun, updateOf } from '../../services/durable/runs/client.ts'

export function stoppingOf(run: StoredRun, message: string): RunChange {
  // An attempt whose answer was lost may have stopped it.
  if (run.row.state.kind === 'stopped') return noChange
  const state = enter.running('claim', 'director@1' as Address)
  const claim = updateOf(run, { state })
  const stop = updateOf({ ...run, row: { ...run.row, state } }, { state: enter.stopped(0, message) })
  const lastWrites = new Map([...claim.then, ...stop.then].map((write) => [write.key, write]))
  return { conditions: claim.conditions, then: [...lastWrites.values()] }
}
