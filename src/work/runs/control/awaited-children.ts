/**
 * Passes a cancellation on to the children that a run awaits, without the run's code.
 *
 * The run's next execution does the same, but that may come after the next step of a child: during a pause, or while the
 * run has no worker. A run that is asked to cancel or is overdue takes no outcome of a call before it has got the
 * cancellation. So it cannot mistake a child's early end for a failure.
 */
import { chunksOf } from '../../../base/chunks.ts'
import type { Engine } from '../../../platform/engine.ts'
import type { Participant } from '../../../core/store/participant.ts'
import { JournalView } from '../../journal/journal-view.ts'
import { cancellationOf, readCalledRun } from '../create/children.ts'
import type { RunStores } from '../create/key-reuse.ts'
import { isBeingCancelled } from '../state/cancelling.ts'
import type { RunChange } from '../state/run-transactions.ts'
import { isChildOf } from '../state/moved-runs.ts'
import { readableJournal } from '../state/run-parts.ts'
import { endOf, readRun, type StoredRun, unlessUnreadable } from '../state/rows.ts'

const childrenAtOnce = 64

export interface Canceller extends RunStores, Pick<Participant, 'clock'> {
  /** Resolves to whether the conditions have held. */
  commit(change: RunChange): Promise<boolean>
}

/**
 * Yields the children and their own, as they were before their cancellation. Parents come before their children.
 * @param run - as it was before its cancellation.
 */
export async function* cancelAwaitedChildren(canceller: Canceller, run: StoredRun): AsyncGenerator<StoredRun[]> {
  const parents = [run]
  const reached = new Set([run.key])
  for (const parent of parents) {
    const keys = (await cancellableKeysOf(canceller.engine, parent)).filter((key) => !reached.has(key))
    for (const some of chunksOf(keys, childrenAtOnce)) {
      const children = (await Promise.all(some.map((key) => cancelChild(canceller, parent, key)))).flat()
      for (const child of children) {
        parents.push(child)
        reached.add(child.key)
      }
      yield children
    }
  }
}

/** Cancels the run if it is awaited by one that has missed its deadline. Resolves to the next deadline above the run. */
export async function enforceDeadlinesAbove(canceller: Canceller, run: StoredRun): Promise<number> {
  const { engine, clock } = canceller
  const nowMs = clock.wallMs()
  const links: { readonly parent: StoredRun; readonly key: string }[] = []
  for (let child = run; child.row.parent?.deadlineAtMs !== undefined;) {
    const parent = await readRun(engine, child.row.parent.key).catch(unlessUnreadable)
    if (parent === undefined || endOf(parent.row) !== undefined || !isChildOf(child.row, parent)) break
    // Reused keys can form a cycle.
    if (links.some(({ key }) => key === parent.key)) break
    links.unshift({ parent, key: child.key })
    child = parent
  }
  for (const { parent, key } of links)
    if ((await isBeingCancelled(engine, parent, nowMs)) && (await cancellableKeysOf(engine, parent)).includes(key))
      await cancelChild(canceller, parent, key)
  const deadlines = links.map(({ parent }) => parent.row.deadlineAtMs ?? Infinity)
  return Math.min(...deadlines.filter((atMs) => atMs > nowMs))
}

async function cancellableKeysOf(engine: Engine, run: StoredRun): Promise<string[]> {
  const { hasCalls, shieldsCalls } = run.row
  if (hasCalls !== true || shieldsCalls === true) return []
  return new JournalView(await readableJournal(engine, run)).cancellableKeys
}

/** Resolves to nothing if the child is shared, or has ended. */
async function cancelChild(canceller: Canceller, parent: StoredRun, key: string): Promise<StoredRun[]> {
  for (;;) {
    const child = await readCalledRun(canceller.engine, key)
    if (child === undefined || !isChildOf(child.row, parent) || endOf(child.row) !== undefined) return []
    if (await canceller.commit(await cancellationOf(canceller, child, canceller.clock.wallMs()))) return [child]
  }
}
