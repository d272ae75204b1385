/**
 * Answers questions about runs from their indexes: which may match a listing, which have failed or are stuck, and how many
 * there are. It reads the indexes up to a bound, and only some of the rows that they lead to, so its cost does not grow
 * with the number of runs.
 */
import { reportAs } from '../../../../base/background-errors.ts'
import { engineOutage } from '../../../../base/temporary-errors.ts'
import { compareCodePoints } from '../../../../base/text.ts'
import { entriesBelow, partsUnder } from '../../../../kernel/engine-rows.ts'
import type { Engine, Entry, Listing } from '../../../../platform/engine.ts'
import { failuresMin } from '../../../members/run-meter.ts'
import { retryingText, type RunState } from '../../types.ts'
import { failureTextOf } from '../state/failure-text.ts'
import { repairIndexRows } from '../state/index-repair.ts'
import {
  functionNameIn,
  idsWithRows,
  indexValuesOf,
  queuePrefixOf,
  quotedAt,
  runOfJobKey,
} from '../state/queue-rows.ts'
import {
  asidePrefix,
  countOfRuns,
  flawOf,
  hasEnded,
  incompatiblePrefix,
  keysOfJobs,
  livePrefix,
  readableRunOf,
  readableRunsAt,
  readRunEntries,
  readyPrefix,
  runOf,
  runOfStateKey,
  runPrefix,
  type RunRow,
  statePrefix,
  statePrefixOf,
  timerPrefix,
} from '../state/rows.ts'
import { drawnKeysOf, isSegmentKey, jobCountOf } from '../state/segment-keys.ts'
import { isStateIndexComplete } from '../state/state-index.ts'
import { retryingOf } from './backoffs.ts'
import { markedFactsOf } from '../state/end-marks.ts'
import { type Criteria, isInPeriod } from './run-filter.ts'
import type { ProblemOf } from './stuck-children.ts'

const queuesPrefix = 'queue/'
const unfinishedJobKey = /^queue\/[^/]+\/(ready|waiting)\//
const snapshotAttempts = 3
const segmentsPerRead = 32
/** A survey looks at this many of the modules, functions or queues that an index is divided into. */
const partsMax = 200
const indexRowsMax = 1_000
/** A filter by queue or time may scan this many index rows, which cost far less to read than their runs. */
const markedRowsMax = 200_000
const headRowsMax = 32
const rowsReadMax = 256
/** A member that is just starting gets this long to take a run. */
const graceMs = 10_000

export interface Candidate {
  readonly key: string
  readonly indexKey: string
}

/**
 * The runs that may have a state or a function, sorted by key. The caller checks each against its row. Undefined if there are
 * more than `countMax`, or if only a scan finds all matches.
 *
 * Each range is read in one call. Between two pages, a segment could be packed or unpacked, and its jobs be in neither.
 */
export async function candidatesOf(
  engine: Engine,
  criteria: Criteria,
  countMax: number,
): Promise<Candidate[] | undefined> {
  const { state, functionName } = criteria
  // No index knows that a row was damaged. Such a run counts as stopped, with an empty name for its function.
  const takesUnreadable = (state ?? 'stopped') === 'stopped' && (functionName ?? '') === '' && !isByMarks(criteria)
  if (takesUnreadable || !(await isStateIndexComplete(engine))) return undefined
  const rows = await rowsOf(
    engine,
    state,
    functionName,
    isByMarks(criteria) && countMax > indexRowsMax ? markedRowsMax : countMax,
  )
  const found = rows
    ?.filter((row) => mayLeadTo(row, functionName) && fitsMarks(row, criteria))
    .map(({ key: indexKey }) => ({ key: runOfIndexKey(indexKey), indexKey }))
  if (found === undefined || countOfRuns(found) > countMax) return undefined
  // A member of an earlier release may have joined meanwhile.
  if (!(await isStateIndexComplete(engine))) return undefined
  const jobs = await withKeysOfJobs(engine, found)
  const unique = jobs && [...new Map(jobs.map((job) => [job.key, job])).values()]
  return unique?.toSorted((left, right) => compareCodePoints(left.key, right.key))
}

/** Whether the filter asks for what `end-marks.ts` records. */
export function isByMarks({ queueId, sinceMs, untilMs }: Criteria): boolean {
  return (queueId ?? sinceMs ?? untilMs) !== undefined
}

function fitsMarks(row: Entry, criteria: Criteria): boolean {
  const { queueId } = criteria
  if (row.key.startsWith(queuesPrefix)) return queueId === undefined || row.key.startsWith(queuePrefixOf(queueId))
  const facts = isByMarks(criteria) && row.key.startsWith(statePrefix) ? markedFactsOf(row) : undefined
  if (facts === undefined) return true
  return (
    (queueId ?? facts.queue) === facts.queue && (facts.endedAtMs === undefined || isInPeriod(criteria, facts.endedAtMs))
  )
}

/** The runs and segments that are ready, running, waiting or set aside. With `engine.select`, this is one snapshot. */
export async function unfinishedKeys(engine: Engine): Promise<string[]> {
  const prefixes = [asidePrefix, statePrefixOf('waiting'), timerPrefix, queuesPrefix, readyPrefix, livePrefix]
  const ranges = prefixes.map((prefix) => ({ prefix, isFiltered: false }))
  const rows =
    (await engine.select?.({ ranges, values: [], entriesMax: 2 ** 30 })) ??
    (await Promise.all(prefixes.map((prefix) => entriesBelow(engine, prefix)))).flat()
  return [...new Set(rows.filter((row) => mayLeadTo(row, undefined)).map(({ key }) => runOfIndexKey(key)))]
}

/** Deletes leftover rows of the index by state. Earlier releases leave them, as does the removal of a damaged run. */
export async function forgetCandidates(engine: Engine, gone: readonly Candidate[]): Promise<void> {
  const indexKeys = [...new Set(gone.map(({ indexKey }) => indexKey))].filter((key) => key.startsWith(statePrefix))
  await repairIndexRows(engine, indexKeys.map(runOfStateKey), indexKeys).catch(
    reportAs(engine, 'repair the index of runs', engineOutage),
  )
}

/** Undefined if there are more than `max`. Without `select`, the rows of other functions are read and count too. */
async function rowsOf(
  engine: Engine,
  state: RunState | undefined,
  name: string | undefined,
  max: number,
): Promise<readonly Entry[] | undefined> {
  const prefixes = await prefixesOf(engine, state, name)
  if (engine.select === undefined)
    return await (state === undefined ? rowsOfOneMoment : rowsUnder)(engine, prefixes, max)
  const ranges = prefixes.map((prefix) => ({ prefix, isFiltered: name !== undefined && hasFunctionAsValue(prefix) }))
  const rows = await engine.select({ ranges, values: indexValuesOf(name ?? ''), entriesMax: max + 1 })
  return rows.length > max ? undefined : rows
}

/** The indexes of a state, in the order in which a run can move between them. Without a state, `done` comes last. */
async function prefixesOf(engine: Engine, state: RunState | undefined, name: string | undefined): Promise<string[]> {
  const own = (each: RunState): string => statePrefixOf(each, name)
  if (state === undefined) {
    const byState = (['waiting', 'stopped', 'failed', 'cancelled', 'done'] as const).map(own)
    return [asidePrefix, queuesPrefix, readyPrefix, livePrefix, timerPrefix, ...byState]
  }
  if (state !== 'ready' && state !== 'waiting') return [asidePrefix, state === 'running' ? livePrefix : own(state)]
  const queues = (await idsWithRows(engine)).map((id) => queuePrefixOf(id, state))
  return [asidePrefix, ...queues, ...(state === 'ready' ? [readyPrefix] : [timerPrefix, own(state)])]
}

async function rowsUnder(engine: Engine, prefixes: readonly string[], max: number): Promise<Entry[] | undefined> {
  const rows: Entry[] = []
  for (const prefix of prefixes) {
    const { entries, more } = await engine.list(prefix, { entriesMax: max - rows.length + 1 })
    for (const entry of entries) rows.push(entry)
    if (more || rows.length > max) return undefined
  }
  return rows
}

/** A run in any state but `done` can move to any other, so those indexes must be read at the same revision. */
async function rowsOfOneMoment(engine: Engine, prefixes: readonly string[], max: number): Promise<Entry[] | undefined> {
  const list = (prefix: string): Promise<Listing> => engine.list(prefix, { entriesMax: max })
  for (let attempt = 0; attempt < snapshotAttempts; attempt++) {
    const lists = await Promise.all(prefixes.slice(0, -1).map(list))
    if (lists.some(({ more }) => more)) return undefined
    if (new Set(lists.map(({ revision }) => revision)).size > 1) continue
    const done = await list(prefixes.at(-1) as string)
    return done.more ? undefined : [...lists, done].flatMap(({ entries }) => entries)
  }
  return undefined
}

/**
 * The indexes ordered by time have the function's name as their value, unless an earlier release or a repair wrote it.
 */
function hasFunctionAsValue(key: string): boolean {
  return [queuesPrefix, readyPrefix, timerPrefix].some((prefix) => key.startsWith(prefix))
}

function mayLeadTo({ key, value }: Entry, functionName: string | undefined): boolean {
  if (key.startsWith(queuesPrefix) && !unfinishedJobKey.test(key)) return false
  return functionName === undefined || !hasFunctionAsValue(key) || [functionName, ''].includes(functionNameIn(value))
}

function runOfIndexKey(indexKey: string): string {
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
  const unread = [...listing.keys()]
  while (unread.length > 0)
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

/** The runs of one function that have failed, or that are stuck. */
export interface ProblemRuns {
  /** The name is empty for runs that cannot be read. */
  readonly functionName: string
  readonly count: number
  readonly isCut: boolean
  readonly sinceMs: number | undefined
  /** The key of the latest of these runs. `cause` is that run's error or problem. */
  readonly key: string
  readonly cause: string
}

export interface RunCounts {
  /** The function is empty for the runs whose rows were not read. */
  readonly counts: readonly { readonly state: RunState; readonly functionName: string; readonly count: number }[]
  /** The counts of these states are lower bounds. */
  readonly cutStates: ReadonlySet<RunState>
}

/** Leaves out awaited children, since their parent has either handled the failure or failed too. */
export async function failedRuns(engine: Engine): Promise<ProblemRuns[]> {
  const found: ProblemRuns[] = []
  const parts = await headsOfParts(engine, statePrefixOf('failed'), indexRowsMax)
  for (const { entries, more } of parts) {
    const keys = entries.toSorted((left, right) => right.revision - left.revision).map(({ key }) => runOfIndexKey(key))
    const children = keys.filter((key) => key.includes('/'))
    const others = keys.filter((key) => !key.includes('/'))
    const read = children.slice(0, Math.max(headRowsMax, rowsReadMax / parts.length))
    const runs = (await readableRunsAt(engine, [...new Set([...others.slice(0, 1), ...others.slice(-1), ...read])]))
      .flatMap(({ key, row }) => (row.state.kind === 'failed' ? { key, ...row, state: row.state } : []))
      .filter(({ parent }) => parent?.awaits !== true)
      .sort((left, right) => right.state.atMs - left.state.atMs)
    const [latest] = runs
    if (latest === undefined) continue
    found.push({
      functionName: latest.functionName,
      count: others.length + runs.filter(({ key }) => key.includes('/')).length,
      isCut: more || children.length > read.length,
      sinceMs: runs.at(-1)?.state.atMs,
      key: latest.key,
      cause: failureTextOf(latest.state.value),
    })
  }
  return found
}

/** Reads only the first runs of each module and queue: whatever blocks a later run usually blocks the first runs too. */
export async function stuckRuns(engine: Engine, nowMs: number, problemOf: ProblemOf): Promise<ProblemRuns[]> {
  const queues = (await idsWithRows(engine)).slice(0, partsMax)
  const jobsPerQueue = Math.max(4, Math.floor(rowsReadMax / queues.length))
  const list = (prefix: string, entriesMax: number): Promise<Listing> => engine.list(prefix, { entriesMax })
  const listings = await Promise.all([
    ...[asidePrefix, incompatiblePrefix, statePrefixOf('stopped'), livePrefix].map((prefix) =>
      list(prefix, rowsReadMax),
    ),
    ...[readyPrefix, timerPrefix, statePrefixOf('waiting')].map((prefix) => headsOfParts(engine, prefix, headRowsMax)),
    ...queues.flatMap((id) => [
      headsOfParts(engine, queuePrefixOf(id, 'ready'), jobsPerQueue),
      list(queuePrefixOf(id, 'waiting'), jobsPerQueue),
    ]),
  ])
  const isCutAt = new Map<string, boolean>()
  for (const { entries, more } of listings.flat())
    for (const { key } of entries)
      isCutAt.set(key.startsWith(incompatiblePrefix) ? key.slice(incompatiblePrefix.length) : runOfIndexKey(key), more)
  const stuck: ProblemRuns[] = []
  for (const entry of await readRunEntries(engine, [...isCutAt.keys()])) {
    const key = entry.key.slice(runPrefix.length)
    const row = readableRunOf(entry)?.row
    const sinceMs = row && standsSinceMs(row, nowMs)
    const isTold = row !== undefined && (row.state.kind === 'stopped' || 'trouble' in row.state)
    if (row !== undefined && (hasEnded(row.state) || (!isTold && nowMs - (sinceMs ?? nowMs) < graceMs))) continue
    const cause = row === undefined ? flawOf(() => runOf(entry))?.message : await problemOf(row)
    const functionName = row?.functionName ?? ''
    const isCut = isCutAt.get(key) === true
    if (cause !== undefined) stuck.push({ functionName, count: jobCountOf(key), isCut, sinceMs, key, cause })
  }
  return Array.from(Map.groupBy(stuck, ({ functionName }) => functionName).values(), (all) => {
    const byAge = all.toSorted((left, right) => (left.sinceMs ?? nowMs) - (right.sinceMs ?? nowMs))
    return {
      ...(byAge.at(-1) as ProblemRuns),
      count: all.reduce((sum, { count }) => sum + count, 0),
      isCut: all.some(({ isCut }) => isCut),
      sinceMs: byAge[0]?.sinceMs,
    }
  })
}

/**
 * The runs that keep failing and have attempts left. Checks only the running runs, the runs that are due first, and the
 * runs that workers have `named`.
 */
export async function failingRuns(engine: Engine, named: readonly string[]): Promise<ProblemRuns[]> {
  const queues = (await idsWithRows(engine)).slice(0, partsMax)
  const listings = await Promise.all([
    engine.list(livePrefix, { entriesMax: rowsReadMax }),
    headsOfParts(engine, readyPrefix, headRowsMax),
    headsOfParts(engine, timerPrefix, rowsReadMax),
    ...queues.map((id) =>
      engine.list(queuePrefixOf(id, 'waiting'), { entriesMax: queues.length > 8 ? headRowsMax : rowsReadMax }),
    ),
  ])
  const isCutAt = new Map(
    listings.flat().flatMap(({ entries, more }) => entries.map(({ key }) => [runOfIndexKey(key), more])),
  )
  for (const key of named) if (!isCutAt.has(key)) isCutAt.set(key, true)
  const runs = await readableRunsAt(
    engine,
    [...isCutAt.keys()].filter((key) => !isSegmentKey(key)),
  )
  const looks = runs.map(async (run) => {
    const retrying = await retryingOf(engine, run)
    return retrying === undefined || retrying.failures < failuresMin ? [] : [{ ...run, retrying }]
  })
  const failing = (await Promise.all(looks)).flat()
  return Array.from(
    Map.groupBy(failing, ({ row }) => row.functionName),
    ([functionName, all]) => {
      const { key, retrying } = all.reduce((worst, each) =>
        each.retrying.failures > worst.retrying.failures ? each : worst,
      )
      const isCut = all.some((each) => isCutAt.get(each.key) === true)
      return { functionName, count: all.length, isCut, sinceMs: undefined, key, cause: retryingText(retrying) }
    },
  )
}

/** The time since which the run has made no progress. */
function standsSinceMs({ state, tail, startedAtMs, loadFailures }: RunRow, nowMs: number): number | undefined {
  if (state.kind === 'ready') return state.sinceMs
  if (state.kind === 'waiting' && state.trouble === undefined && (state.wakeAtMs ?? Infinity) <= nowMs)
    return state.wakeAtMs
  return 'atMs' in state ? state.atMs : (tail.at(-1)?.atMs ?? loadFailures?.atMs ?? startedAtMs)
}

/** Counts the runs that are not done or cancelled. @param entriesMax - limits the index rows read for each state. */
export async function countRuns(engine: Engine, entriesMax: number): Promise<RunCounts> {
  const queues = await idsWithRows(engine)
  const indexes: Partial<Record<RunState, readonly string[]>> = {
    running: [livePrefix],
    ready: [readyPrefix, ...queues.map((id) => queuePrefixOf(id, 'ready'))],
    waiting: [statePrefixOf('waiting'), timerPrefix, ...queues.map((id) => queuePrefixOf(id, 'waiting'))],
    stopped: [statePrefixOf('stopped')],
    failed: [statePrefixOf('failed')],
  }
  const counts: RunCounts['counts'][number][] = []
  const cutStates = new Set<RunState>()
  for (const [state, prefixes] of Object.entries(indexes) as [RunState, string[]][]) {
    const names = new Map<string, string>()
    for (const prefix of prefixes) {
      const { entries, more } = await engine.list(prefix, { entriesMax: Math.max(1, entriesMax - names.size) })
      for (const entry of entries) names.set(runOfIndexKey(entry.key), functionNameAt(state, entry))
      if (more) cutStates.add(state)
    }
    const unnamed = [...names].flatMap(([key, name]) => (name === '' ? key : [])).slice(0, indexRowsMax)
    for (const { key, row } of await readableRunsAt(engine, unnamed)) names.set(key, row.functionName)
    for (const [functionName, runs] of Map.groupBy(names, ([, name]) => name))
      counts.push({ state, functionName, count: runs.reduce((sum, [key]) => sum + jobCountOf(key), 0) })
  }
  return { counts, cutStates }
}

/** The name of the run's function, or an empty text if the index row does not have it. */
function functionNameAt(state: RunState, { key, value }: Entry): string {
  const prefix = statePrefixOf(state)
  if (key.startsWith(prefix)) return JSON.parse(quotedAt(key, prefix.length)) as string
  return hasFunctionAsValue(key) ? functionNameIn(value) : ''
}

/** The first rows of each part of an index whose keys continue with a quoted name. */
export async function headsOfParts(engine: Engine, prefix: string, entriesMax: number): Promise<Listing[]> {
  const parts: Listing[] = []
  for await (const part of partsUnder(engine, prefix, (key) => `${prefix}${quotedAt(key, prefix.length)}/`)) {
    parts.push(
      await engine.list(part, { entriesMax: parts.length < 8 ? entriesMax : Math.min(entriesMax, headRowsMax) }),
    )
    if (parts.length === partsMax) break
  }
  return parts
}
