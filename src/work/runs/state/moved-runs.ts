/**
 * Finds runs that have been moved to another key. An ended run is moved when a new start takes its key but the old run
 * must be kept, for example because it still owes undos (`../undos/move-aside.ts`).
 *
 * The moved run's steps, tokens and earlier children still refer to its former key, which another run may have by now.
 * So the new key is computed from the former key and the run's id, and a child can find its parent from those two.
 */
import { sha256 } from '@noble/hashes/sha2.js'
import { toUtf8 } from '../../../base/text.ts'
import type { Engine } from '../../../platform/engine.ts'
import { foundPages, readableRunsAt, readableRunsOf, runIdOf, type RunRow, type StoredRun } from './rows.ts'

const keptCharactersMax = 200
const hashBytes = 6

type Run = Pick<StoredRun, 'key' | 'row'>

/** The key under which the run was started. */
export function firstKeyOf({ key, row }: Run): string {
  return row.movedFrom ?? key
}

/** @param id - the id of the run, or of the journal if only that moves. */
export function movedKeyOf(firstKey: string, id: string): string {
  return (
    movedPrefixOf(firstKey) +
    sha256(toUtf8(`${firstKey} ${id}`))
      .subarray(0, hashBytes)
      .toHex()
  )
}

export function movedPrefixOf(firstKey: string): string {
  return `${firstKey.slice(0, keptCharactersMax).toWellFormed()}~owed-`
}

/** Yields pages of the runs that have moved away from this key. */
export async function* runsMovedFrom(engine: Engine, key: string): AsyncGenerator<readonly StoredRun[]> {
  for await (const page of foundPages(engine.runs, { prefix: movedPrefixOf(key) }))
    yield readableRunsOf(page).filter(({ row }) => row.movedFrom === key)
}

/** Also true if the parent has moved since. The id then tells it from a later run with its former key. */
export function isChildOf({ parent: link }: RunRow, parent: Run): boolean {
  if (link === undefined) return false
  const id = runIdOf(parent.row)
  return link.key === parent.key || (link.key === parent.row.movedFrom && (link.id ?? id) === id)
}

/** The parents of the runs, as far as they exist and can be read. A later run with a parent's key does not count. */
export async function parentsOf<Child extends Pick<Run, 'row'>>(
  engine: Engine,
  runs: readonly Child[],
): Promise<Map<Child, StoredRun>> {
  const keys = new Set(runs.flatMap(({ row }) => row.parent?.key ?? []))
  if (keys.size === 0) return new Map()
  const named = new Map((await readableRunsAt(engine, [...keys])).map((run) => [run.key, run]))
  const parentOf = async (run: Child): Promise<[Child, StoredRun][]> => {
    const link = run.row.parent
    const found = link && named.get(link.key)
    const isSame = found !== undefined && runIdOf(found.row) === (link?.id ?? runIdOf(found.row))
    const parent = isSame ? found : await movedParentOf(engine, run.row)
    return parent === undefined ? [] : [[run, parent]]
  }
  return new Map((await Promise.all(runs.map(parentOf))).flat())
}

/** The run's parent, if that has moved aside since it started the run. */
export async function movedParentOf(engine: Engine, { parent: link }: RunRow): Promise<StoredRun | undefined> {
  if (link?.id === undefined) return undefined
  const [moved] = await readableRunsAt(engine, [movedKeyOf(link.key, link.id)])
  return moved?.row.isBeingRemoved === true ? undefined : moved
}
