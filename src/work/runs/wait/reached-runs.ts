/**
 * Finds the unfinished descendants of some runs, which are the runs that those may be waiting for. A worker that is
 * shutting down uses it to finish what its callers await (`../claim/claim-pause.ts`), and `../claim/slot-lending.ts` to
 * find the children that need an ancestor's slot.
 *
 * It follows the children that each run's journal names, and checks their links to the parent. It never infers a
 * relation from the form of a key, since callers can choose keys freely.
 */
import { chunksOf } from '../../../base/chunks.ts'
import type { Engine } from '../../../platform/engine.ts'
import type { RunEntry } from '../../../platform/run-store.ts'
import { JournalView } from '../../journal/journal-view.ts'
import { isChildOf } from '../state/moved-runs.ts'
import { readableJournal } from '../state/run-parts.ts'
import { isFinished, readableRunOf, type StoredRun } from '../state/rows.ts'

const runsPerRead = 128

export interface ReachedRun {
  readonly entry: RunEntry
  readonly run: StoredRun
}

/**
 * Yields the unfinished children of these runs, the shared children that they await, and so on, each once.
 * @param isWanted - false leaves out a run and all that is below it.
 */
export async function* runsBelow(
  engine: Engine,
  first: readonly StoredRun[],
  isWanted: (run: StoredRun) => boolean = () => true,
): AsyncGenerator<ReachedRun> {
  const parents = [...first]
  const seen = new Set(parents.map(({ key }) => key))
  for (let parent = parents.pop(); parent !== undefined; parent = parents.pop()) {
    const view = new JournalView(await readableJournal(engine, parent))
    const awaited = new Set(view.awaitedKeys)
    const started = view.entries.flatMap((entry) => (entry.kind === 'child' && entry.type === 'start' ? entry.key : []))
    for (const keys of chunksOf([...new Set([...awaited, ...started])], runsPerRead))
      for (const entry of await engine.runs.read(keys)) {
        const run = seen.has(entry.key) ? undefined : readableRunOf(entry)
        if (run === undefined || isFinished(run.row.state) || !isWanted(run)) continue
        if (run.row.parent === undefined ? !awaited.has(run.key) : !isChildOf(run.row, parent)) continue
        seen.add(run.key)
        parents.push(run)
        yield { entry, run }
      }
  }
}
