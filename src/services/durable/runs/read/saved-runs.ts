/** Reads runs with all that a replay needs, for a tool that replays them elsewhere. */
import { pagesOf } from '../../../../kernel/engine-rows.ts'
import type { Engine } from '../../../../platform/engine.ts'
import type { Entry, RunHistory } from '../../../../platform/journal.ts'
import type { Contents } from '../../../contents/client.ts'
import {
  hasEnded,
  isUntouched,
  journalIdOf,
  jobsOf,
  pointerOf,
  readableRunOf,
  readJournal,
  readRun,
  runPrefix,
  type StoredRun,
} from '../state/rows.ts'

export interface SavedRun extends Pick<RunHistory, 'key' | 'input' | 'journal' | 'attempt'> {
  readonly module: string
  /** The function that it is in, which `step.continueAs` changes. */
  readonly functionName: string
}

/** The runs that have not ended, in the order of their rows. For a row that cannot be read, only the key of its run. */
export async function* liveRuns(engine: Engine): AsyncGenerator<StoredRun | string> {
  for await (const { entries } of pagesOf(engine, runPrefix))
    for (const entry of entries) {
      if (pointerOf(entry) !== undefined) continue
      const run = readableRunOf(entry)
      if (run === undefined) yield entry.key.slice(runPrefix.length)
      else if (!hasEnded(run.row.state)) yield* jobsOf(run)
    }
}

/**
 * The input is left empty if the run has no records.
 * @returns undefined if the run was removed, or has dropped these records, while they were read.
 * @throws CardumenError `state-damaged`, `state-newer`, `content-missing`.
 */
export async function savedRunOf(
  engine: Engine,
  contents: Pick<Contents, 'load'>,
  { key, row }: StoredRun,
): Promise<SavedRun | undefined> {
  const { functionName, input } = row.continuation ?? row
  const head = { key, module: row.module, functionName, attempt: (row.failures?.count ?? 0) + 1 }
  if (isUntouched(row)) return { ...head, input: new Uint8Array(0), journal: [] }
  const isCurrent = async (): Promise<boolean> => {
    const now = await readRun(engine, key)
    return now !== undefined && now.row.isBeingRemoved !== true && journalIdOf(now) === journalIdOf({ row })
  }
  try {
    const journal: Entry[] = []
    for (const entry of await readJournal(engine, key, row))
      journal.push('value' in entry ? { ...entry, value: await contents.load(entry.value) } : entry)
    const saved = { ...head, input: await contents.load(input), journal }
    return row.pages === 0 || (await isCurrent()) ? saved : undefined
  } catch (error) {
    if (await isCurrent()) throw error
    return undefined
  }
}
