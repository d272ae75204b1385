/**
 * A filter by tag matches a run together with its children, which have inherited the tag. A change of all those runs goes
 * to the parent alone, since only that knows which children belong to a cleanup, and which it still needs.
 */
import { chunksOf } from '../../../base/chunks.ts'
import type { Engine } from '../../../platform/engine.ts'
import { inheritsTag } from '../state/inherited-tags.ts'
import { parentsOf } from '../state/moved-runs.ts'
import { readableRunsAt, type StoredRun } from '../state/rows.ts'

const runsPerRead = 128

/** Those of the runs that have the tag from a parent which is changed too. */
export async function leftToParents(
  engine: Engine,
  runs: readonly StoredRun[],
  tag: string | undefined,
  isChanged: (parent: StoredRun) => boolean,
): Promise<ReadonlySet<StoredRun>> {
  const heirs = runs.filter(({ row }) => inheritsTag(row, tag))
  const parents = await parentsOf(engine, heirs)
  return new Set([...parents].flatMap(([child, parent]) => (isChanged(parent) ? child : [])))
}

/** For a tool that cancels or retries the runs of a listing one by one. A parent passes those changes on to the children that it awaits. */
export async function withoutAwaitedHeirs(
  engine: Engine,
  keys: readonly string[],
  tag: string | undefined,
): Promise<string[]> {
  if (tag === undefined) return [...keys]
  const all = new Set(keys)
  const listed = new Set(keys)
  for (const some of chunksOf(keys, runsPerRead)) {
    const awaited = (await readableRunsAt(engine, some)).filter(({ row }) => row.parent?.awaits === true)
    for (const { key } of await leftToParents(engine, awaited, tag, (parent) => all.has(parent.key))) listed.delete(key)
  }
  return [...listed]
}
