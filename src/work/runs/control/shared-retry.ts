/** Decides whether the retry of a parent reaches a shared child (`../state/shared-calls.ts`) that has failed. */
import type { Engine } from '../../../platform/engine.ts'
import type { Entry } from '../../model/journal.ts'
import { isRetriedCall } from '../../journal/retried-records.ts'
import { exclusions } from '../../run-types.ts'
import { unfinishedHandlerOf } from '../read/unfinished-handler.ts'
import { readableJournal } from '../state/run-parts.ts'
import type { StoredRun } from '../state/rows.ts'
import { judgeFamily } from './kept-by-retry.ts'
import { checkExclusions } from './unchanged.ts'

/**
 * Other runs depend on the child, so this is as careful as a bulk retry of it, and the parent's `force` does not count.
 * @param parent - as it is stored, without the call.
 */
export async function retriesSharedChild(
  engine: Engine,
  parent: StoredRun,
  call: Extract<Entry, { kind: 'child' }>,
  child: StoredRun,
): Promise<boolean> {
  if (!isRetriedCall(await readableJournal(engine, parent), call)) return false
  if ((await checkExclusions(engine, child, exclusions)).exclusion !== undefined) return false
  const { refusal, cancellingKeys = [], handled = [] } = await judgeFamily(engine, child, 'thrown')
  for (const run of handled) if ((await unfinishedHandlerOf(engine, run)) !== undefined) return false
  return refusal === undefined && cancellingKeys.length === 0
}
