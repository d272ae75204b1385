/** Asks the judge about a run that is to be retried, and about each descendant that the retry would reach. */
import type { Engine } from '../../../../platform/engine.ts'
import type { RetryObstacle } from '../../../../platform/journal.ts'
import { judgeRetry } from '../../journal/judge.ts'
import { JournalView, type ReachedChild } from '../../journal/view.ts'
import { isChildOf } from '../state/moved-runs.ts'
import { readableJournal } from '../state/parts.ts'
import { endOf, readableRunOf, type StoredRun } from '../state/rows.ts'
import { unreadUndoneChildren } from '../wait/children.ts'

/** Why a retry needs `force`. */
export interface RetryRefusal {
  /** The key of the retried run, or of the descendant that is the cause. */
  readonly key: string
  /** Unset if the descendant has been removed. A retry would start it again, and its undone steps would get their old keys. */
  readonly run?: StoredRun
  readonly obstacle?: RetryObstacle | undefined
}

export async function refusalOfRetry(
  engine: Engine,
  run: StoredRun,
  role: 'own' | ReachedChild['role'] = 'own',
): Promise<RetryRefusal | undefined> {
  const end = endOf(run.row)
  if (end === undefined || end.kind === 'done') return undefined
  const view = new JournalView(await readableJournal(engine, run))
  const verdict = judgeRetry(view, end, role)
  const own = verdict && { key: run.key, run, obstacle: verdict.retryObstacle }
  const below = await refusalAmong(engine, run, view.children, role === 'dropped')
  return role === 'own' ? (below ?? own) : (own ?? below)
}

/** @param isDropped - only removed descendants count. */
async function refusalAmong(
  engine: Engine,
  parent: StoredRun,
  children: readonly ReachedChild[],
  isDropped: boolean,
): Promise<RetryRefusal | undefined> {
  let unreadKeys: ReadonlySet<string> | undefined
  for (const { key, role, hasUndone } of children) {
    const [stored] = await engine.runs.read([key])
    const child = stored && readableRunOf(stored)
    if (stored === undefined || child?.row.isBeingRemoved === true) {
      unreadKeys ??= new Set(await unreadUndoneChildren(engine, parent.key))
      if (hasUndone || unreadKeys.has(key)) return { key }
    } else if (child !== undefined && isChildOf(child.row, parent)) {
      const refusal = await refusalOfRetry(engine, child, isDropped ? 'dropped' : role)
      if (refusal !== undefined) return refusal
    }
  }
  return undefined
}
