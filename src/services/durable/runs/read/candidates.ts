/**
 * Finds in the indexes the keys of the runs that may have a state or a function. The caller checks each against its row.
 *
 * Each range is read in one call. Between two pages, a segment could be packed or unpacked, and its jobs be in neither.
 */
import { ignoreCardumenError } from '../../../../base/cardumen-error.ts'
import { compareCodePoints } from '../../../../base/text.ts'
import type { Engine, Entry, Listing } from '../../../../platform/engine.ts'
import type { RunFilter, RunState } from '../../types.ts'
import { repairIndexRows } from '../state/index-repair.ts'
import { functionNameIn, idsWithRows, queuePrefixOf, quotedAt, runOfJobKey } from '../state/queue-rows.ts'
import {
  asidePrefix,
  countOfRuns,
  keysOfJobs,
  livePrefix,
  readableRunOf,
  readRunEntries,
  readyPrefix,
  runOfStateKey,
  runPrefix,
  statePrefix,
  statePrefixOf,
  timerPrefix,
} from '../state/rows.ts'
import { drawnKeysOf, isSegmentKey } from '../state/segment-keys.ts'
import { isStateIndexComplete } from '../state/state-index.ts'

const queuesPrefix = 'queue/'
const unfinishedJobKey = /^queue\/[^/]+\/(ready|waiting)\//
const snapshotAttempts = 3
const segmentsPerRead = 32

export interface Candidate {
  readonly key: string
  readonly indexKey: string
}

/** The candidates, sorted by key. Undefined if there are more than `countMax`, or if only a scan finds all matches. */
export async function candidatesOf(
  engine: Engine,
  { state, functionName, tag }: RunFilter,
  countMax: number,
): Promise<Candidate[] | undefined> {
  // No index knows that a row was damaged. Such a run counts as stopped, with an empty name for its function.
  const takesUnreadable = (state ?? 'stopped') === 'stopped' && (functionName ?? '') === ''
  if (tag !== undefined || takesUnreadable || !(await isStateIndexComplete(engine))) return undefined
  const rows = await (state === undefined
    ? rowsOfFunction(engine, functionName, countMax)
    : rowsUnder(engine, prefixesOf(engine, state, functionName), countMax))
  const found = rows
    ?.filter((row) => mayLeadTo(row, functionName))
    .map(({ key: indexKey }) => ({ key: runOfIndexKey(indexKey), indexKey }))
  if (found === undefined || countOfRuns(found) > countMax) return undefined
  // A member of an earlier release may have joined meanwhile.
  if (!(await isStateIndexComplete(engine))) return undefined
  const jobs = await withKeysOfJobs(engine, found)
  const unique = jobs && [...new Map(jobs.map((job) => [job.key, job])).values()]
  return unique?.toSorted((left, right) => compareCodePoints(left.key, right.key))
}

/** An earlier release removes a run without its row by state, as does the removal of a damaged run. */
export async function forgetCandidates(engine: Engine, gone: readonly Candidate[]): Promise<void> {
  const indexKeys = [...new Set(gone.map(({ indexKey }) => indexKey))].filter((key) => key.startsWith(statePrefix))
  await repairIndexRows(engine, indexKeys.map(runOfStateKey), indexKeys).catch(ignoreCardumenError)
}

/** Yields the indexes of a state, in the order in which a run can move between them. */
async function* prefixesOf(engine: Engine, state: RunState, functionName?: string): AsyncGenerator<string> {
  yield asidePrefix
  if (state === 'ready' || state === 'waiting')
    for (const id of await idsWithRows(engine)) yield queuePrefixOf(id, state)
  if (state === 'waiting') yield timerPrefix
  yield state === 'ready' ? readyPrefix : state === 'running' ? livePrefix : statePrefixOf(state, functionName)
}

async function rowsUnder(engine: Engine, prefixes: AsyncIterable<string>, max: number): Promise<Entry[] | undefined> {
  const rows: Entry[] = []
  for await (const prefix of prefixes) {
    const { entries, more } = await engine.list(prefix, { entriesMax: max - rows.length + 1 })
    for (const entry of entries) rows.push(entry)
    if (more || rows.length > max) return undefined
  }
  return rows
}

/** A run can move from any state but `done` to any other, so those indexes must be of the same moment. */
async function rowsOfFunction(engine: Engine, name: string | undefined, max: number): Promise<Entry[] | undefined> {
  const list = (prefix: string): Promise<Listing> => engine.list(prefix, { entriesMax: max })
  const own = (['waiting', 'stopped', 'failed', 'cancelled'] as const).map((state) => statePrefixOf(state, name))
  for (let attempt = 0; attempt < snapshotAttempts; attempt++) {
    const lists = await Promise.all([asidePrefix, queuesPrefix, readyPrefix, livePrefix, timerPrefix, ...own].map(list))
    if (lists.some(({ more }) => more)) return undefined
    if (new Set(lists.map(({ revision }) => revision)).size > 1) continue
    const done = await list(statePrefixOf('done', name))
    return done.more ? undefined : [...lists, done].flatMap(({ entries }) => entries)
  }
  return undefined
}

/** The row of a ready job has the name of its function, unless it was repaired. */
function mayLeadTo({ key, value }: Entry, functionName: string | undefined): boolean {
  if (!key.startsWith(queuesPrefix)) return true
  return (
    unfinishedJobKey.test(key) && (functionName === undefined || [functionName, ''].includes(functionNameIn(value)))
  )
}

export function runOfIndexKey(indexKey: string): string {
  if (indexKey.startsWith(queuesPrefix)) return runOfJobKey(indexKey)
  if (indexKey.startsWith(statePrefix)) return runOfStateKey(indexKey)
  if (indexKey.startsWith(asidePrefix)) return indexKey.slice(asidePrefix.length)
  // The key follows an address, or a module and a time.
  const start = indexKey.indexOf('/', 'durable/'.length) + 1
  const end = indexKey.startsWith(livePrefix) ? start : start + quotedAt(indexKey, start).length + 1
  return indexKey.slice(indexKey.indexOf('/', end) + 1)
}

/** Undefined if a segment that lists the keys of its jobs is gone: it may have been unpacked. */
async function withKeysOfJobs(engine: Engine, found: readonly Candidate[]): Promise<Candidate[] | undefined> {
  const keysOf = ({ key }: Candidate): string[] | undefined => (isSegmentKey(key) ? drawnKeysOf(key) : [key])
  const jobs = found.flatMap((each) => keysOf(each)?.map((key) => ({ ...each, key })) ?? [])
  const listing = new Map(found.filter((each) => keysOf(each) === undefined).map((each) => [each.key, each]))
  for (const unread = [...listing.keys()]; unread.length > 0; )
    for (const entry of await readRunEntries(engine, unread.splice(-segmentsPerRead))) {
      const own = listing.get(entry.key.slice(runPrefix.length)) as Candidate
      const segment = readableRunOf(entry)
      for (const key of segment === undefined ? [] : keysOfJobs(segment)) jobs.push({ ...own, key })
      listing.delete(own.key)
    }
  if (listing.size === 0) return jobs
  await forgetCandidates(engine, [...listing.values()])
  return undefined
}
