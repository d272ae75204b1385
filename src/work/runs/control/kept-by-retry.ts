/** Asks the judge about a run that is to be retried, and about each descendant that the retry would reach. */
import type { Engine } from '../../../platform/engine.ts'
import type { RetryObstacle } from '../../model/journal.ts'
import { isCurable, judgeRetry } from '../../journal/journal-judge.ts'
import { JournalView, type ReachedChild } from '../../journal/journal-view.ts'
import { isChildOf } from '../state/moved-runs.ts'
import { isCancelAsked, readableJournal } from '../state/run-parts.ts'
import { endOf, readableRunOf, type StoredRun, unlessUnreadable } from '../state/rows.ts'
import { underLaterKey, unreadUndoneChildren } from '../create/children.ts'

/** Why a retry needs `force`. */
export interface RetryRefusal {
  /** The key of the retried run, or of the descendant that is the cause. */
  readonly key: string
  /** Unset if the descendant has been removed. A retry would start it again, and its undone steps would get their old keys. */
  readonly run?: StoredRun
  readonly obstacle?: RetryObstacle | undefined
  /** The option `repeatable` would remove the obstacle. */
  readonly isCurable?: boolean | undefined
}

/** The first finding of each kind. */
export interface Findings {
  readonly refusal?: RetryRefusal
  /** The runs that have started a failure handler, or are one. */
  readonly handled?: readonly StoredRun[]
  /** The keys of all descendants that are still cleaning up. The retry would continue them, but they have no verdict yet. */
  readonly cancellingKeys?: readonly string[]
}

export async function judgeFamily(
  engine: Engine,
  run: StoredRun,
  role: 'own' | ReachedChild['role'] = 'own',
): Promise<Findings> {
  const end = endOf(run.row)
  if (end?.kind === 'done') return {}
  const view = new JournalView(await readableJournal(engine, run))
  if (end === undefined) {
    const repeated = view.children.filter(({ isRepeated }) => isRepeated)
    const isCancelling = role === 'needed' && (await isCancelAsked(engine, run.key))
    return { ...(await judgeChildren(engine, run, repeated, true)), cancellingKeys: isCancelling ? [run.key] : [] }
  }
  const verdict = judgeRetry(view, end, role)
  const obstacle = verdict?.retryObstacle
  const own = verdict && { refusal: { key: run.key, run, obstacle, isCurable: obstacle && isCurable(view, obstacle) } }
  const below = await judgeChildren(engine, run, view.children, role === 'dropped')
  const hasHandler = (run.row.failures?.isHandled ?? run.row.isOfHandler) === true
  const handled = [...(hasHandler ? [run] : []), ...(below.handled ?? [])]
  // A refusal names the nearest descendant, since that must be retried first.
  return role === 'own' ? { ...own, ...below, handled } : { ...below, ...own, handled }
}

/** @param isDropped - only removed descendants count. */
async function judgeChildren(
  engine: Engine,
  parent: StoredRun,
  children: readonly ReachedChild[],
  isDropped: boolean,
): Promise<Findings> {
  let findings: Findings = {}
  const cancellingKeys: string[] = []
  const handled: StoredRun[] = []
  let unreadKeys: ReadonlySet<string> | undefined
  for (const { key, role, hasUndone } of children) {
    const [stored] = await engine.runs.read([key])
    const named = stored && readableRunOf(stored)
    const child = named && (await underLaterKey(engine, named).catch(unlessUnreadable))
    if (stored === undefined || child?.row.isBeingRemoved === true) {
      unreadKeys ??= new Set(await unreadUndoneChildren(engine, parent.key))
      if (hasUndone || unreadKeys.has(key)) return { refusal: { key } }
    } else if (child !== undefined && isChildOf(child.row, parent)) {
      const ofChild = await judgeFamily(engine, child, isDropped ? 'dropped' : role)
      findings = { ...ofChild, ...findings }
      cancellingKeys.push(...(ofChild.cancellingKeys ?? []))
      handled.push(...(ofChild.handled ?? []))
      if (findings.refusal !== undefined) break
    }
  }
  return { ...findings, cancellingKeys, handled }
}
