/**
 * Says which ended runs are kept beyond their *retention*, the time after which an ended run is normally deleted. A
 * failure that nothing has dealt with stays, so that an operator can still see and retry it. A failed or cancelled
 * child stays while a retry of its parent would need it.
 *
 * The key of such a run is free all the same. A start that takes the key moves the run to another
 * (`../create/key-reuse.ts`).
 */
import { keepsFailures } from '../../model/run-retention.ts'
import { runIdOf, type RunRow } from './rows.ts'

/**
 * Whether the run has failed, and neither a parent, a failure handler, a fork nor a replacement has dealt with that. A
 * run that was moved to another key (`movedFrom`) counts only if it can still be retried, which `keepsMessages` says.
 */
export function isKeptFailure(row: RunRow): boolean {
  const { state, parent, failures, movedFrom, keepsMessages } = row
  if (state.kind !== 'failed' || parent?.awaits === true) return false
  const canBeRetried = movedFrom === undefined || keepsMessages === true
  return canBeRetried && (failures?.isHandled ?? failures?.isForked) === undefined && keepsFailures(row)
}

/** Whether the run is a child that a retry of its parent would continue. The sweep asks the parent (`../end/retention.ts`). */
export function mayStayForParent(row: RunRow): boolean {
  const { state, parent, isBeingRemoved } = row
  if (state.kind !== 'failed' && state.kind !== 'cancelled') return false
  return parent?.awaits === true && isBeingRemoved !== true && keepsFailures(row)
}

/**
 * Whether both rows show the same failure of the same run. A retry between them would have added an entry to the
 * journal.
 */
export function isSameFailure(before: RunRow, after: RunRow): boolean {
  if (before.state.kind !== 'failed' || after.state.kind !== 'failed' || runIdOf(before) !== runIdOf(after))
    return false
  return (
    before.state.atMs === after.state.atMs && before.pages === after.pages && before.tail.length === after.tail.length
  )
}
