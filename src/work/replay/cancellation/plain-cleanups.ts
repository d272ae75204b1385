/**
 * Keeps the earlier rules of cancellation for runs that were started under them (`RunHistory.hasPlainCleanups`).
 *
 * In a new run, only the steps in `step.cleanup` begin after a cancellation. In these older runs any step does, because
 * a cleanup may be a *plain* step in `catch` or `finally`. Cancelled code must therefore get an error before its next
 * step, or it would just continue its work. That holds even if its last step has succeeded (`abort` in
 * `../live-steps.ts`). `Cleanup.repeated` ends a loop that swallows the error.
 */
import type { Branch } from '../live-steps.ts'

/** Whether this step of cancelled code has to throw the cancellation, because no earlier step has. */
export function mustTellBranch(name: string, branch: Branch | undefined): boolean {
  if (branch?.isUnaware === true && branch.state === 'running') {
    branch.isUnaware = false
    branch.cancelled?.add(name)
    return true
  }
  const late = branch?.lineage.find(({ hasLateResult }) => hasLateResult)
  if (late === undefined) return false
  late.cancelled?.add(name)
  // Steps that are asked for together are all refused.
  void Promise.resolve().then(() => (late.hasLateResult = false))
  return true
}
