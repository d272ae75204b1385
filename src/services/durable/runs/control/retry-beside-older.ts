/** Fallback for level 6: the retries that must wait until the workers of 0.4.0 have left. */
import type { UnchangedRun } from '../../types.ts'
import { isOlder, olderMembersText, olderWorkersOf } from '../code/older-workers.ts'
import type { KnownWorker, KnownWorkers } from '../code/workers.ts'
import { hasEnded, type StoredRun } from '../state/rows.ts'
import type { Findings, RetryRefusal } from './kept-by-retry.ts'

/**
 * Why the run cannot be retried yet, if so. Every older worker counts, since it may take the run over.
 * @param isForced - the caller accepts that a step keeps its old key.
 */
export async function obstacleOfOlderWorkers(
  workers: KnownWorkers,
  { run: { row }, renewingModules = [] }: Findings & { readonly run: StoredRun },
  isForced: boolean,
): Promise<string | undefined> {
  // The module does not matter here: the worker of any child would report to the run's former key.
  if (row.movedFrom !== undefined && hasEnded(row.state))
    return obstacleOf((await workers.read()).filter(isOlder), 'cannot continue a run that has moved aside')
  if (isForced || renewingModules.length === 0) return undefined
  const live = await workers.read()
  const older = renewingModules.flatMap((module) => olderWorkersOf(live, module))
  return obstacleOf(older, 'would repeat a repeatable step under its old key')
}

function obstacleOf(older: readonly KnownWorker[], fault: string): string | undefined {
  if (older.length === 0) return undefined
  return `The run cannot be retried yet, because ${olderMembersText(older)}, which ${fault}. Finish the upgrade, and retry it then.`
}

/** Adds to a refusal that suggests `repeatable` that older workers prevent the review (`review.ts`). */
export async function withOlderWorkers(
  workers: KnownWorkers,
  { run, isCurable }: RetryRefusal,
  unchanged: UnchangedRun,
): Promise<UnchangedRun> {
  const older = run !== undefined && isCurable === true ? olderWorkersOf(await workers.read(), run.row.module) : []
  if (older.length === 0) return unchanged
  const message = `${unchanged.message} That option does not help while ${olderMembersText(older)}: finish the upgrade first.`
  return { ...unchanged, message }
}
