/**
 * Finds the runs that have failed or are stuck, and counts runs by state and function. It reads the indexes up to a bound,
 * and only some of the rows that they lead to, so its cost does not grow with the number of runs.
 */
import type { Engine, Entry, Listing } from '../../../../platform/engine.ts'
import type { RunState } from '../../types.ts'
import { runOfIndexKey } from './candidates.ts'
import { functionNameIn, idsWithRows, queuePrefixOf, quotedAt } from '../state/queue-rows.ts'
import {
  asidePrefix,
  flawOf,
  hasEnded,
  livePrefix,
  incompatiblePrefix,
  readableRunOf,
  readableRunsAt,
  readRunEntries,
  readyPrefix,
  runOf,
  runPrefix,
  type RunRow,
  statePrefixOf,
  timerPrefix,
} from '../state/rows.ts'
import { jobCountOf } from '../state/segment-keys.ts'
import { failureTextOf } from '../state/failure-text.ts'
import type { ProblemOf } from './stuck-children.ts'
import { partsUnder } from '../../../../kernel/engine-rows.ts'

/** A survey looks at this many of the modules, functions or queues that an index is divided into. */
const partsMax = 200
const indexRowsMax = 1_000
const headRowsMax = 32
const rowsReadMax = 256
/** A member that is just starting gets this long to take a run. */
const graceMs = 10_000

/** The runs of one function that have failed, or that are stuck. */
export interface ProblemRuns {
  /** The name is empty for runs that cannot be read. */
  readonly functionName: string
  readonly count: number
  readonly isCut: boolean
  readonly sinceMs: number | undefined
  /** The latest of them, and its error or its problem. */
  readonly key: string
  readonly cause: string
}

export interface RunCounts {
  /** The function is empty for the runs whose rows were not read. */
  readonly counts: readonly { readonly state: RunState; readonly functionName: string; readonly count: number }[]
  /** Their counts are lower bounds. */
  readonly cutStates: ReadonlySet<RunState>
}

/** Leaves out a child whose parent has awaited it: that has either handled the failure, or failed too. */
export async function failedRuns(engine: Engine): Promise<ProblemRuns[]> {
  const found: ProblemRuns[] = []
  const parts = await headsOfParts(engine, statePrefixOf('failed'), indexRowsMax)
  for (const { entries, more } of parts) {
    const keys = entries.toSorted((left, right) => right.revision - left.revision).map(({ key }) => runOfIndexKey(key))
    const [children, others] = [keys.filter((key) => key.includes('/')), keys.filter((key) => !key.includes('/'))]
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

/** Reads only the first runs of each module and queue, since a cause that holds up one run mostly holds up those too. */
export async function stuckRuns(engine: Engine, nowMs: number, problemOf: ProblemOf): Promise<ProblemRuns[]> {
  const queues = (await idsWithRows(engine)).slice(0, partsMax)
  const list = (prefix: string, entriesMax: number): Promise<Listing> => engine.list(prefix, { entriesMax })
  const listings = await Promise.all([
    ...[asidePrefix, incompatiblePrefix, statePrefixOf('stopped'), livePrefix].map((prefix) =>
      list(prefix, rowsReadMax),
    ),
    ...[readyPrefix, timerPrefix].map((prefix) => headsOfParts(engine, prefix, headRowsMax)),
    ...queues.flatMap((id) => [
      headsOfParts(engine, queuePrefixOf(id, 'ready'), 4),
      list(queuePrefixOf(id, 'waiting'), 4),
    ]),
  ])
  const isCutAt = new Map<string, boolean>()
  for (const { entries, more } of listings.flat())
    for (const { key } of entries)
      isCutAt.set(key.startsWith(incompatiblePrefix) ? key.slice(incompatiblePrefix.length) : runOfIndexKey(key), more)
  const stuck: ProblemRuns[] = []
  for (const entry of await readRunEntries(engine, [...isCutAt.keys()])) {
    const [key, row] = [entry.key.slice(runPrefix.length), readableRunOf(entry)?.row]
    const sinceMs = row && standsSinceMs(row)
    const isTold = row !== undefined && (row.state.kind === 'stopped' || 'trouble' in row.state)
    if (row !== undefined && (hasEnded(row.state) || (!isTold && nowMs - (sinceMs ?? nowMs) < graceMs))) continue
    const cause = row === undefined ? flawOf(() => runOf(entry))?.message : await problemOf(row)
    const [functionName, isCut] = [row?.functionName ?? '', isCutAt.get(key) === true]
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

/** Undefined for a run that waits as it should. */
function standsSinceMs({ state, tail, startedAtMs, loadFailures }: RunRow): number | undefined {
  if (state.kind === 'ready') return state.sinceMs
  if (state.kind === 'waiting' && state.trouble === undefined) return state.wakeAtMs
  return 'atMs' in state ? state.atMs : (tail.at(-1)?.atMs ?? loadFailures?.atMs ?? startedAtMs)
}

/** Counts the runs that are not done or cancelled. @param entriesMax - the rows that are read of each index. */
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
  return state === 'ready' ? functionNameIn(value) : ''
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
