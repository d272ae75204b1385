/**
 * Which runs have failed, keep failing or are stuck, and how many there are. Every query has a bound, so a survey
 * reads only samples of a large system.
 */
import type { Engine } from '../../../platform/engine.ts'
import type { RunCount, RunEntry, RunPage, RunSelector, RunStore } from '../../../platform/run-store.ts'
import { failuresMin } from '../../../core/members/run-meter.ts'
import { retryingText, type RunState } from '../../run-types.ts'
import { cutOffProblemOf, isCutOffTooOften } from '../state/crash-counts.ts'
import { failureTextOf } from '../state/run-failure-text.ts'
import { modulePrefix } from '../code/interface.ts'
import { flawOf, hasEnded, readableRunOf, readableRunsOf, runOf, type RunRow, type StoredRun } from '../state/rows.ts'
import { retryingOf } from './backoffs.ts'
import { withHeldRuns } from './held-runs.ts'
import { newestFirst } from './run-pages.ts'
import { queueTablePrefix } from './run-filter.ts'
import type { ProblemOf } from '../wait/stuck-children.ts'

/** A survey looks at this many functions, and at this many modules and queues. */
const groupsMax = 200
/** A survey finds those groups among this many runs of a state. */
const countedRunsMax = 10_000
const sampleRunsMax = 256
/** Where there are more than a few groups, each gets a small sample. */
const fewGroups = 8
const smallSampleRunsMax = 32
/** The store cannot tell replaced runs from other failed ones, so this many are read at most. */
const replacedRunsMax = 5_000
const headRunsMin = 4
/** A member that is just starting gets this long to take a run. */
const graceMs = 10_000

interface Sampled {
  readonly entry: RunEntry
  /** More runs follow the sample that has this one. */
  readonly isCut: boolean
}

/** The runs of one function that have failed, or that are stuck. */
export interface ProblemRuns {
  /** The name is empty for runs that cannot be read. */
  readonly functionName: string
  readonly count: number
  readonly isCut: boolean
  /** When the problem began, if the rows tell. */
  readonly sinceMs: number | undefined
  /** The key of the latest of these runs. `cause` is that run's error or problem. */
  readonly key: string
  readonly cause: string
}

export interface RunCounts {
  readonly counts: readonly {
    readonly state: RunState | 'held'
    readonly functionName: string
    readonly count: number
  }[]
  /** The counts of these states are lower bounds. */
  readonly cutStates: ReadonlySet<RunState>
}

/** Leaves out replaced runs. It also leaves out awaited children, since their parent has either handled the failure or failed too. */
export async function failedRuns({ runs: store }: Engine): Promise<ProblemRuns[]> {
  const failed = { states: ['failed'] } as const
  const counts = await store.count(failed, ['functionName'], countedRunsMax)
  const newest = totalOf(counts) < countedRunsMax ? [] : await store.find(failed, newestFirst)
  const names = new Set([...newest.map(({ facts }) => facts), ...counts].map(({ functionName = '' }) => functionName))
  const runsMax = names.size > fewGroups ? smallSampleRunsMax : sampleRunsMax
  const looks = [...names].slice(0, groupsMax).map((name) => failedRunsOf(store, name, runsMax))
  return (await Promise.all(looks)).filter((found) => found !== undefined)
}

async function failedRunsOf(store: RunStore, functionName: string, runsMax: number): Promise<ProblemRuns | undefined> {
  const selector = { states: ['failed'], functionName } as const
  let entries = await store.find(selector, { ...newestFirst, runsMax })
  let sample = readableRunsOf(entries)
  // Runs that were started again in bulk must not hide an older failure.
  for (
    let read = runsMax;
    read < replacedRunsMax && sample.length === runsMax && sample.every(isReplaced);
    read += runsMax
  ) {
    const { key, facts } = entries.at(-1) as RunEntry
    entries = await store.find(selector, { ...newestFirst, runsMax, after: { key, ms: facts.atMs } })
    sample = readableRunsOf(entries)
  }
  const runs = sample
    .filter((run) => !isReplaced(run))
    .flatMap(({ key, row: { state, parent } }) =>
      state.kind === 'failed' && parent?.awaits !== true ? { key, ...state } : [],
    )
  const [latest] = runs
  if (latest === undefined) return undefined
  const example = { functionName, key: latest.key, cause: failureTextOf(latest.value) }
  if (runs.length < runsMax)
    return { ...example, count: runs.length, isCut: entries.length === runsMax, sinceMs: runs.at(-1)?.atMs }
  // None of the newest is awaited, so the older ones are counted without being read.
  const [counts, [oldest]] = await Promise.all([
    store.count(selector, [], countedRunsMax),
    store.find(selector, { by: 'atMs', runsMax: 1 }),
  ])
  const count = totalOf(counts)
  return { ...example, count, isCut: count === countedRunsMax, sinceMs: oldest?.facts.atMs }
}

function isReplaced({ row }: StoredRun): boolean {
  return row.failures?.replacedBy !== undefined
}

/** Reads only the first runs of each module and queue: whatever blocks a later run usually blocks the first runs too. */
export async function stuckRuns(
  engine: Engine,
  nowMs: number,
  problemOf: ProblemOf,
  isDueOnly = false,
): Promise<ProblemRuns[]> {
  const samples = await Promise.all([
    ...(['unreadable', 'incompatible'] as const).map((flag) => sampleOf(engine, { flag }, 'key')),
    ...(['stopped', 'running'] as const).map((state) => sampleOf(engine, { states: [state] }, 'atMs')),
    headsOf(engine, 'ready', 'atMs'),
    headsOf(engine, 'waiting', 'dueMs'),
    headsOf(engine, 'waiting', 'atMs'),
  ])
  // A few deployments during one long step are no reason for an alert.
  const causeOf = async (row: RunRow): Promise<string | undefined> =>
    (await problemOf(row)) ?? (isCutOffTooOften(row) ? cutOffProblemOf(row) : undefined)
  const lastEnds = new Map<string, Promise<number>>()
  // No row says when a worker went. A run that is due has lacked one since then, or since its queue has stood still.
  const unservedSinceMs = async (row: RunRow): Promise<number | undefined> => {
    const { state, job } = row
    if (state.kind !== 'ready' && (state.kind !== 'waiting' || (state.wakeAtMs ?? Infinity) > nowMs)) return undefined
    const lastMs = job && (await lastEnds.getOrInsertComputed(job.queue, (queue) => lastEndMsOf(engine, queue)))
    return Math.max(standsSinceMs(row, nowMs) ?? 0, lastMs ?? 0)
  }
  const stuck: ProblemRuns[] = []
  for (const { entry, isCut } of distinct(samples.flat())) {
    const { key } = entry
    const row = readableRunOf(entry)?.row
    const sinceMs = row && standsSinceMs(row, nowMs)
    const isTold = row !== undefined && (row.state.kind === 'stopped' || 'trouble' in row.state)
    if (row !== undefined && (hasEnded(row.state) || (!isTold && nowMs - (sinceMs ?? nowMs) < graceMs))) continue
    if (isDueOnly && !isTold && row?.state.kind === 'waiting' && (row.state.wakeAtMs ?? Infinity) > nowMs) continue
    const cause = row === undefined ? flawOf(() => runOf(entry))?.message : await causeOf(row)
    const functionName = row?.functionName ?? ''
    if (cause === undefined) continue
    const beganMs = row === undefined || isTold ? sinceMs : await unservedSinceMs(row)
    stuck.push({ functionName, count: 1, isCut, sinceMs: beganMs, key, cause })
  }
  return Array.from(Map.groupBy(stuck, ({ functionName }) => functionName).values(), (all) => {
    const byAge = all.toSorted((left, right) => (left.sinceMs ?? nowMs) - (right.sinceMs ?? nowMs))
    return {
      ...(byAge.at(-1) as ProblemRuns),
      count: all.length,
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
  const samples = await Promise.all([
    engine.runs.read(named).then((entries) => entries.map((entry) => ({ entry, isCut: true }))),
    sampleOf(engine, { states: ['running'] }, 'atMs'),
    headsOf(engine, 'ready', 'atMs'),
    headsOf(engine, 'waiting', 'dueMs'),
  ])
  const looks = distinct(samples.flat()).map(async ({ entry, isCut }) => {
    const run = readableRunOf(entry)
    if (run === undefined) return []
    const retrying = await retryingOf(engine, run)
    return retrying === undefined || retrying.failures < failuresMin ? [] : [{ ...run, retrying, isCut }]
  })
  const failing = (await Promise.all(looks)).flat()
  return Array.from(
    Map.groupBy(failing, ({ row }) => row.functionName),
    ([functionName, all]) => {
      const { key, retrying } = all.reduce((worst, each) =>
        each.retrying.failures > worst.retrying.failures ? each : worst,
      )
      const isCut = all.some((each) => each.isCut)
      return { functionName, count: all.length, isCut, sinceMs: undefined, key, cause: retryingText(retrying) }
    },
  )
}

/** When a job of the queue last succeeded. 0 if none is kept. */
export async function lastEndMsOf({ runs: store }: Engine, queue: string): Promise<number> {
  const [last] = await store.find({ queue, states: ['done'] }, { ...newestFirst, runsMax: 1 })
  return last?.facts.atMs ?? 0
}

/** The time since which the run has made no progress. */
function standsSinceMs(
  { state, tail, recorded, startedAtMs, loadFailures }: RunRow,
  nowMs: number,
): number | undefined {
  if (state.kind === 'ready') return state.sinceMs
  if (state.kind === 'waiting' && state.trouble === undefined && (state.wakeAtMs ?? Infinity) <= nowMs)
    return state.wakeAtMs
  return 'atMs' in state ? state.atMs : (tail.at(-1)?.atMs ?? recorded?.atMs ?? loadFailures?.atMs ?? startedAtMs)
}

/** Counts the runs that are not done or cancelled, up to `runsMax` of each state. */
export async function countRuns(engine: Engine, runsMax: number): Promise<RunCounts> {
  const cutStates = new Set<RunState>()
  const counts = (['running', 'ready', 'waiting', 'stopped', 'failed'] as const).map(async (state) => {
    const found = await engine.runs.count({ states: [state] }, ['state', 'functionName', 'owner'], runsMax)
    if (totalOf(found) === runsMax) cutStates.add(state)
    const groups = Map.groupBy(await withHeldRuns(engine, found), (each) => `${each.state} ${each.functionName}`)
    return Array.from(groups.values(), (alike) => ({
      state: alike[0]?.state ?? state,
      functionName: alike[0]?.functionName ?? '',
      count: totalOf(alike),
    }))
  })
  return { counts: (await Promise.all(counts)).flat(), cutStates }
}

export function totalOf(counts: readonly Pick<RunCount, 'count'>[]): number {
  return counts.reduce((sum, { count }) => sum + count, 0)
}

/** The first runs of a state. If those are not all, it adds the first of each module and queue. */
async function headsOf(engine: Engine, state: RunState, by: RunPage['by']): Promise<Sampled[]> {
  const states = [state]
  const first = await sampleOf(engine, { states }, by)
  if (first[0]?.isCut !== true) return first
  const counts = await engine.runs.count({ states }, ['module', 'queue'], countedRunsMax)
  const groups: RunSelector[] = counts.slice(0, groupsMax).map(({ module, queue }) => ({ module, queue }))
  // One long backlog must not hide the others.
  if (totalOf(counts) === countedRunsMax) {
    // Without a queue, only the runs with a due time have an index in every store. The others cannot be late.
    const hasDueTimes = state === 'ready' || by === 'dueMs'
    groups.push(...(await knownGroups(engine)).filter(({ queue }) => hasDueTimes || queue !== ''))
  }
  const runsMax = Math.max(headRunsMin, Math.floor(sampleRunsMax / groups.length))
  const heads = await Promise.all(groups.map((group) => sampleOf(engine, { ...group, states }, by, runsMax)))
  return [...first, ...heads.flat()]
}

async function knownGroups(engine: Engine): Promise<RunSelector[]> {
  const namesBelow = async (prefix: string): Promise<string[]> =>
    (await engine.list(prefix, { entriesMax: groupsMax })).entries.map(({ key }) => key.slice(prefix.length))
  const [queues, modules] = await Promise.all([namesBelow(queueTablePrefix), namesBelow(modulePrefix)])
  return [...['', ...queues].map((queue) => ({ queue })), ...modules.map((module) => ({ module, queue: '' }))]
}

async function sampleOf(
  engine: Engine,
  selector: RunSelector,
  by: RunPage['by'],
  runsMax = sampleRunsMax,
): Promise<Sampled[]> {
  const entries = await engine.runs.find(selector, { by, runsMax: runsMax + 1 })
  return entries.slice(0, runsMax).map((entry) => ({ entry, isCut: entries.length > runsMax }))
}

/** Of several samples with the same run, a complete one counts. */
function distinct(sampled: readonly Sampled[]): Sampled[] {
  const byKey = new Map<string, Sampled>()
  for (const each of sampled) if (byKey.get(each.entry.key)?.isCut !== false) byKey.set(each.entry.key, each)
  return [...byKey.values()]
}
