/**
 * Explains why a waiting run makes no progress, when the cause is another run. It searches the children that the run
 * awaits, at any depth, for one that has a problem, such as having stopped. Listings and descriptions of runs show the
 * result.
 *
 * This is computed on demand, and nothing about it is stored in the parent. So it cannot be out of date, and it covers
 * problems that no row records, such as missing code. The parent continues as usual when its child's outcome arrives.
 */
import type { Engine } from '../../../platform/engine.ts'
import { rowNameOf } from '../../../platform/run-store.ts'
import { idOf } from '../../journal/entries.ts'
import { journalPageOf, pagePartOf, rowOfPart } from '../state/run-parts.ts'
import { isChildOf } from '../state/moved-runs.ts'
import {
  flawOf,
  hasEnded,
  missingRow,
  readableRunOf,
  runOf,
  type RunRow,
  type StoredRun,
  unlessUnreadable,
} from '../state/rows.ts'
import type { RunSummary } from '../../run-types.ts'

const pagesPerRead = 64
const childrenPerRead = 128
const cycleProblem = 'It waits for itself, through the runs that it has called. Cancel one of them.'

/** The fields that decide whether a run is stuck. */
export type Situation = Pick<RunRow, 'state' | 'module' | 'job' | 'pin'>
/** Why a run itself cannot continue. */
export type ProblemOf = (row: RunRow) => string | undefined | Promise<string | undefined>

export type Holdup = Required<Pick<RunSummary, 'problem' | 'stuckChild'>>

export function holdupBy(stuckChild: string, cause: string): Holdup {
  return {
    stuckChild,
    problem: `This run waits for the run ${JSON.stringify(stuckChild)}, which cannot continue: ${cause}`,
  }
}

/** @param above - the keys of the runs that await this one. Shared children can form a cycle. */
export async function holdupOf(
  engine: Engine,
  run: StoredRun,
  problemOf: ProblemOf,
  above: readonly string[] = [],
): Promise<Holdup | undefined> {
  const { state } = run.row
  if (state.kind !== 'waiting' || state.children === 0) return undefined
  const keys = (await awaitedKeysOf(engine, run, state.children).catch(unlessUnreadable)) ?? []
  while (keys.length > 0) {
    const some = keys.splice(-childrenPerRead).reverse()
    const entries = new Map((await engine.runs.read(some)).map((entry) => [entry.key, entry]))
    for (const key of some) {
      const entry = entries.get(key)
      const child = entry && readableRunOf(entry)
      if (child === undefined) {
        // A child that has ended and was removed has changed its parent first.
        if (entry === undefined && (await engine.runs.read([run.key]))[0]?.version !== run.version) return undefined
        return holdupBy(key, ((entry && flawOf(() => runOf(entry))) ?? missingRow(rowNameOf(key))).message)
      }
      const isShared = child.row.parent === undefined
      if (hasEnded(child.row.state) || !(isShared || isChildOf(child.row, run))) continue
      const cause = above.includes(key) ? cycleProblem : await problemOf(child.row)
      const holdup =
        cause === undefined ? await holdupOf(engine, child, problemOf, [...above, run.key]) : holdupBy(key, cause)
      if (holdup !== undefined) return holdup
    }
  }
  return undefined
}

/** The keys of the children whose outcome the run has not recorded, newest first. Reads back only until it has `count`. */
export async function awaitedKeysOf(engine: Engine, { key, row }: StoredRun, count = Infinity): Promise<string[]> {
  const keys: string[] = []
  const seen = new Set<string>()
  for (let [entries, end] = [row.tail, row.pages]; ;) {
    for (const entry of entries.toReversed()) {
      if (!('type' in entry) || entry.type !== 'call' || seen.has(idOf(entry))) continue
      seen.add(idOf(entry))
      if (entry.kind === 'child') keys.push(entry.key)
    }
    if (keys.length >= count || end === 0) return keys
    const from = Math.max(0, end - pagesPerRead)
    const names = Array.from({ length: end - from }, (_, index) => pagePartOf(from + index))
    entries = (await engine.runs.parts(key, { names })).flatMap((part) => journalPageOf(rowOfPart(key, part)))
    end = from
  }
}
