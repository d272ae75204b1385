/**
 * Serves older runs (`RunHistory.hasPlainCleanups`), whose cleanups may be plain steps in `catch` or `finally`.
 *
 * Any step after a cancellation runs there. Cancelled code must therefore get an error before its next step, even from a body
 * that has succeeded (`abort` in `live-steps.ts`), and `Cleanup.repeated` ends a loop that swallows that error.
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
