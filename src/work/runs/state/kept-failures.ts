/**
 * Which ended runs outlast their retention because a failure has not been dealt with. Their keys are free all the same: a
 * start that takes one moves its run aside (`../create/key-reuse.ts`).
 */
import { keepsFailures } from '../../model/run-retention.ts'
import { runIdOf, type RunRow } from './rows.ts'

/** Whether the run has failed, and neither a parent, a failure handler, a fork nor a replacement has dealt with that. */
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

/** Whether both rows have one failure of one run. A retry between them has added its mark to the journal. */
export function isSameFailure(before: RunRow, after: RunRow): boolean {
  if (before.state.kind !== 'failed' || after.state.kind !== 'failed' || runIdOf(before) !== runIdOf(after))
    return false
  return (
    before.state.atMs === after.state.atMs && before.pages === after.pages && before.tail.length === after.tail.length
  )
}
