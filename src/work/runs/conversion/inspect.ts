/** The runs of a system that is not converted yet, for the check before a deployment. They are in rows, in a run store, or in both. */
import { entriesOf } from '../../../kernel/engine-rows.ts'
import { carriedRunOf } from '../../../platform/carried-runs.ts'
import type { Engine, Entry } from '../../../platform/engine.ts'
import type { RunSnapshot } from '../../../platform/run-snapshot.ts'
import { rowNameOf } from '../../../platform/run-store.ts'
import type { Contents } from '../../../core/contents/client.ts'
import { type SavedRun, savedRunWith } from '../read/inspect.ts'
import { journalPageOf, pagePartOf } from '../state/run-parts.ts'
import { hasEnded, missingRow, readableRunOf, type StoredEntry, type StoredRun } from '../state/rows.ts'
import { earlierRowOf, runPrefix } from './earlier-runs.ts'

export interface EarlierSystem extends Pick<Engine, 'get' | 'list'>, Pick<Contents, 'load'> {
  readonly runs: RunSnapshot | undefined
}

/** Yields the runs that have not ended, and the keys of those that cannot be read. */
export async function* earlierLiveRuns(system: EarlierSystem): AsyncGenerator<StoredRun | string> {
  for await (const run of allRunsOf(system)) if (typeof run === 'string' || !hasEnded(run.row.state)) yield run
}

async function* allRunsOf(system: EarlierSystem): AsyncGenerator<StoredRun | string> {
  for await (const entry of entriesOf(system, runPrefix)) yield* runsInRow(entry)
  for await (const entry of system.runs?.runs() ?? []) yield readableRunOf(entry) ?? entry.key
}

function runsInRow(entry: Entry): readonly (StoredRun | string)[] {
  const key = entry.key.slice(runPrefix.length)
  const version = entry.revision
  const carried = carriedRunOf(entry)
  if (carried !== undefined) return [readableRunOf({ ...carried, key, version }) ?? key]
  const earlier = earlierRowOf(entry)
  if (earlier.kind === 'unreadable') return [key]
  if (earlier.kind === 'pointer') return []
  return (earlier.kind === 'run' ? [earlier.run] : earlier.jobs).map((run) => ({ ...run, version }))
}

/** @throws CardumenError `state-damaged`, `state-newer`, `content-missing`. */
export async function earlierSavedRunOf(system: EarlierSystem, { key, row }: StoredRun): Promise<SavedRun> {
  const pages: (readonly StoredEntry[])[] = []
  for (let page = 0; page < row.pages; page++) {
    const name = rowNameOf(key, pagePartOf(page))
    const value = (await system.get(name))?.value ?? (await system.runs?.part(key, pagePartOf(page)))
    if (value === undefined) throw missingRow(name)
    pages.push(journalPageOf({ key: name, value }))
  }
  return await savedRunWith(system, { key, row }, [...pages, row.tail].flat())
}
