/** Reads the rows that a filter may match in the order of their keys, from the indexes or by a scan. */
import { reportAs } from '../../../../base/background-errors.ts'
import { engineOutage } from '../../../../base/temporary-errors.ts'
import { entriesAt } from '../../../../kernel/engine-rows.ts'
import type { Engine, Entry } from '../../../../platform/engine.ts'
import { type Candidate, candidatesOf, forgetCandidates, isByMarks } from './indexes.ts'
import { repairIndexRows } from '../state/index-repair.ts'
import {
  encodeRun,
  jobsOf,
  pointerOf,
  readableRunOf,
  readableRunsAt,
  readRunEntries,
  runBehind,
  type RunEntry,
  runKeyOf,
  runPrefix,
  type StoredRun,
  tagPrefixOf,
  unlessUnreadable,
} from '../state/rows.ts'
import type { Criteria } from './run-filter.ts'
import type { RunFilter } from '../../types.ts'
import { drawnKeysOf, isSegmentKey, segmentOfDrawnKey } from '../state/segment-keys.ts'
import { compareCodePoints } from '../../../../base/text.ts'

const runsPerPage = 128
/**
 * How many keys a listing may take from the indexes, by the number of pages that it has scanned. A caller that wants the
 * first few of many matches is served sooner by the scan.
 */
const candidatesMaxAfterPages: Readonly<Record<number, number>> = { 0: 1_000, 4: 20_000 }
/** A filter by queue or time reads the same index rows whatever the limit, so it tries the indexes only once. */
const markedMaxAfterPages: typeof candidatesMaxAfterPages = { 0: 100_000 }
/** The scan of a tag or a prefix may end with its first page. */
const narrowedMaxAfterPages: typeof candidatesMaxAfterPages = { 0: runsPerPage, 1: 1_000, 4: 20_000 }

export function isInRange({ prefix = '', after = '' }: RunFilter, key: string): boolean {
  return key.startsWith(prefix) && compareCodePoints(key, after) > 0
}

export async function* pagesOfRuns(engine: Engine, filter: Criteria): AsyncGenerator<readonly Entry[]> {
  for (let read: PageReader | undefined = readerOf(engine, filter); read !== undefined; ) {
    const { entries, next }: ListedPage = await read()
    yield entries
    read = next
  }
}

/** Reads one page of a listing. It may be called again after it has failed. */
export type PageReader = () => Promise<ListedPage>

interface ListedPage {
  /** The rows of the page, some of which may not match the filter. */
  readonly entries: readonly Entry[]
  readonly next: PageReader | undefined
}

/** Reads the first page of a listing: from the indexes if they tell the matches, and otherwise by a scan. */
export function readerOf(engine: Engine, filter: Criteria, pagesScanned = 0): PageReader {
  return async () => {
    const { tag, prefix = '' } = filter
    const isNarrowed = tag !== undefined || prefix !== ''
    const usual = isByMarks(filter) ? markedMaxAfterPages : candidatesMaxAfterPages
    const countMax = (isNarrowed ? narrowedMaxAfterPages : usual)[pagesScanned]
    const found = countMax === undefined ? undefined : await candidatesOf(engine, filter, countMax)
    const candidates = found?.filter(({ key }) => isInRange(filter, key))
    if (candidates !== undefined) return await pageOfCandidates(engine, await withTag(engine, candidates, tag), 0)
    const { entries, last } = await pageOfRuns(engine, filter)
    const next = last === undefined ? undefined : readerOf(engine, { ...filter, after: last }, pagesScanned + 1)
    return { entries, next }
  }
}

async function withTag(engine: Engine, all: Candidate[], tag: string | undefined): Promise<Candidate[]> {
  if (tag === undefined) return all
  const tagKeyOf = ({ key }: Candidate): string => tagPrefixOf(tag) + key
  const tagged = new Set((await entriesAt(engine, all.map(tagKeyOf))).map(({ key }) => key))
  return all.filter((each) => tagged.has(tagKeyOf(each)))
}

async function pageOfCandidates(engine: Engine, all: readonly Candidate[], start: number): Promise<ListedPage> {
  const end = start + runsPerPage
  const some = all.slice(start, end)
  // Read the segments first: if a segment is gone, its jobs already have their own rows.
  const segments = await readRunEntries(engine, [...new Set(some.flatMap(({ key }) => segmentOfDrawnKey(key) ?? []))])
  const runs = new Map(segments.flatMap(runEntriesOf).map((entry) => [keyOfRun(entry), entry]))
  const others = some.map(({ key }) => key).filter((key) => !runs.has(key))
  for (const entry of await withJobs(engine, await readRunEntries(engine, others))) runs.set(keyOfRun(entry), entry)
  const gone = some.filter(({ key }) => !runs.has(key))
  await forgetCandidates(engine, gone)
  const next = end < all.length ? () => pageOfCandidates(engine, all, end) : undefined
  return { entries: some.flatMap(({ key }) => runs.get(key) ?? []), next }
}

interface RunPage {
  readonly entries: readonly Entry[]
  /** The key of the last run that was looked at, if more follow. */
  readonly last: string | undefined
}

/** The first rows by `tag`, `prefix` and `after`. A tag's index may lead to runs that no longer have it. */
export async function pageOfRuns(engine: Engine, filter: RunFilter): Promise<RunPage> {
  const { tag, prefix = '', after = '' } = filter
  const table = tag === undefined ? runPrefix : tagPrefixOf(tag)
  const stem = (tag === undefined ? segmentOfDrawnKey(prefix)?.slice(0, -1) : undefined) ?? prefix
  const { entries, more } = await engine.list(table + stem, { after: table + after, entriesMax: runsPerPage })
  const keys = entries.map(({ key }) => key.slice(table.length))
  const last = more ? keys.at(-1) : undefined
  if (tag === undefined || keys.length === 0)
    return { entries: (await withJobs(engine, entries)).filter((entry) => isInRange(filter, keyOfRun(entry))), last }
  const runs = (await readRunEntries(engine, keys)).filter((entry) => pointerOf(entry) === undefined)
  // An earlier release leaves a removed run's tag rows behind, as does the removal of a damaged run.
  const found = new Set(runs.map(keyOfRun))
  const gone = keys.filter((key) => !found.has(key))
  const indexKeys = gone.map((key) => table + key)
  if (gone.length > 0)
    await repairIndexRows(engine, gone, indexKeys).catch(reportAs(engine, 'repair the index of tags', engineOutage))
  return { entries: runs, last }
}

/** Expands a stored row into runs: the run itself, the jobs of a segment, or nothing for a pointer. */
export function runEntriesOf(entry: Entry): RunEntry[] {
  if (!isSegmentKey(keyOfRun(entry))) return pointerOf(entry) === undefined ? [entry] : []
  const segment = readableRunOf(entry)
  return segment === undefined ? [entry] : jobsOf(segment).map((job) => entryOf(job, entry))
}

function entryOf({ key, row, revision, segment }: StoredRun, source: Entry): RunEntry {
  return { ...source, key: runKeyOf(key), value: encodeRun(row), revision, segment }
}

/** Expands segments in key order: a job takes the position of its pointer, or else of its segment. */
async function withJobs(engine: Engine, entries: readonly Entry[]): Promise<RunEntry[]> {
  const segments = await readableRunsAt(engine, [...new Set(entries.flatMap((entry) => pointerOf(entry) ?? []))])
  const jobs = new Map(segments.flatMap(jobsOf).map((job) => [job.key, job]))
  const runs: RunEntry[] = []
  for (const entry of entries) {
    const key = keyOfRun(entry)
    if (pointerOf(entry) !== undefined) {
      const run = jobs.get(key) ?? (await runBehind(engine, entry).catch(unlessUnreadable))
      if (run !== undefined) runs.push(entryOf(run, entry))
    } else if (!isSegmentKey(key) || drawnKeysOf(key) !== undefined || readableRunOf(entry) === undefined)
      runs.push(...runEntriesOf(entry))
  }
  return runs
}

export function keyOfRun(row: Pick<Entry, 'key'>): string {
  return row.key.slice(runPrefix.length)
}
