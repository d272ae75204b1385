/**
 * Reads the state of queues for the command line, the console and the recorded history: how many jobs are in each
 * state, how long the oldest has waited, and what holds it up. It writes nothing.
 *
 * These tools must stay fast beside a backlog of any size. So a *survey* of a queue stops counting at a bound, whereas
 * `Queue.describe` counts exactly.
 */
import { isCardumenError } from '../../base/cardumen-error.ts'
import { chunksOf } from '../../base/chunks.ts'
import type { Address } from '../../base/identifiers.ts'
import type { Member } from '../../kernel/member.ts'
import { sleep } from '../../kernel/sleep.ts'
import type { Engine } from '../../platform/engine.ts'
import type { QueueSettings, RunCount, RunEntry, RunSelector } from '../../platform/run-store.ts'
import { request } from '../../core/store/engine-request.ts'
import { tableById } from '../../core/store/row-formats.ts'
import type { QueueLevel } from '../../core/members/metrics/inspect.ts'
import { type CountOrHeld, readableRunOf, readWorkerRow, withHeldRuns } from '../runs/client.ts'
import { retryingOf, totalOf } from '../runs/read/inspect.ts'
import type { QueueCounts, QueueDescription, StoredLimits } from '../run-types.ts'
import { countsWithOwner, describeQueue, ifUnreadable, type ListedQueue } from './client.ts'
import { countedStateOf, queueCountsOf, registryPrefix, unfinishedStates } from './rows.ts'

const states = ['ready', 'running', 'waiting', 'failed'] as const
/** A queue counts its stopped jobs as failed. */
const storedStates = [...states, 'stopped'] as const
const countedFacts = ['queue', 'state', 'owner', 'isExempt'] as const
const readyRunsMax = 2_000
/** Counting this many jobs costs about as much as one more query. */
const shortJobsMax = 1_000
const queuesAtOnce = 64
const watchedJobsMax = 32
const backoffJobsMax = 256
const lookEveryMs = 100
const queuesSampledMax = 200
/** A sample for the history includes the waiting jobs only if the system has fewer unfinished runs than this. */
const unfinishedRunsMax = 2_000
/** With more ready and running runs, each queue is counted by itself, so that one backlog does not hide the others. */
const activeRunsMax = 10_000
const activeJobsMax = 100
const activeStates = ['ready', 'running'] as const
const recentMs = 10_000

type Reader = Pick<Member, 'engine' | 'clock'>
export type StoredQueue = StoredLimits & { readonly path: string; readonly isPaused: boolean }

export interface QueueSurvey extends QueueDescription {
  readonly id: string
  /** The counts of these states are lower bounds. */
  readonly cutStates: readonly (keyof QueueCounts)[]
  readonly oldestWaitMs: number | undefined
}

/** Undefined if the queue was destroyed. */
export async function readQueue(engine: Engine, id: string): Promise<StoredQueue | undefined> {
  const [queue, [settings]] = await Promise.all([engine.get(registryPrefix + id), engine.runs.queues([id])])
  if (queue === undefined) return undefined
  return { ...settings?.limits, path: queueTable.read(queue).path, isPaused: settings?.pausedUntilMs !== undefined }
}

/** Counts the ready jobs of a queue whose keys have a prefix, up to a bound. */
export async function countReadyJobs(engine: Engine, queue: string, prefix: string): Promise<number> {
  return totalOf(await engine.runs.count({ queue, prefix, states: ['ready'] }, [], readyRunsMax))
}

/** Like `surveyQueue` for each. Unless the queues are long, all share two queries. */
export async function surveyQueues(
  reader: Reader,
  queues: readonly ListedQueue[],
  jobsMax: number,
): Promise<QueueSurvey[]> {
  const known = await readTogether(reader.engine, queues, jobsMax)
  return await Promise.all(
    known.map(({ queue, counts, settings }) => surveyQueue(reader, queue, jobsMax, counts, settings)),
  )
}

/**
 * Like `Queue.describe` for each, in their order. Unless the queues are long, all share two queries.
 * @param hasOwners - false spares the search for the `owner` of an idle queue, and may leave it out.
 */
export async function* describeQueues(
  member: Pick<Member, 'engine' | 'clock' | 'endError'>,
  queues: readonly ListedQueue[],
  hasOwners: boolean,
): AsyncGenerator<QueueDescription> {
  const { engine } = member
  const known = await request(member, { subject: 'describe queues' }, () => readTogether(engine, queues, shortJobsMax))
  const describe = ({ queue, counts, settings }: KnownQueue): Promise<QueueDescription> =>
    request(member, { subject: `describe ${queue.path}` }, async () => {
      const counted = counts && (hasOwners ? await countsWithOwner(engine, queue.id, counts) : queueCountsOf(counts))
      return await describeQueue(engine, queue, counted, settings)
    })
  // Long queues are counted one at a time, since an exact count may need all of its time limit.
  for (const some of chunksOf(known, known[0]?.counts === undefined ? 1 : queuesAtOnce))
    yield* await Promise.all(some.map(describe))
}

/** What the shared queries have found out about a queue. */
interface KnownQueue {
  readonly queue: ListedQueue
  readonly counts: readonly CountOrHeld[] | undefined
  readonly settings: QueueSettings | undefined
}

/**
 * Counts the jobs of all queues in one query, and reads their settings in another. The counts are exact. They are unset
 * if the system has too many runs for that: `jobsMax` times the number of queues, or more.
 */
async function readTogether(engine: Engine, queues: readonly ListedQueue[], jobsMax: number): Promise<KnownQueue[]> {
  if (queues.length === 0) return []
  const runsMax = queues.length * jobsMax
  const [together, settings] = await Promise.all([
    engine.runs.count({ states: storedStates }, countedFacts, runsMax).then((counts) => withHeldRuns(engine, counts)),
    // If the settings of one queue are unreadable, each reads its own.
    engine.runs.queues(queues.map(({ id }) => id)).catch(ifUnreadable),
  ])
  const byQueue = totalOf(together) < runsMax ? Map.groupBy(together, ({ queue }) => queue) : undefined
  return queues.map((queue, at) => ({
    queue,
    counts: byQueue && (byQueue.get(queue.id) ?? []),
    settings: isCardumenError(settings) ? undefined : settings[at],
  }))
}

/** Counts up to `jobsMax` jobs of each state. */
export async function surveyQueue(
  { engine, clock }: Reader,
  queue: ListedQueue,
  jobsMax: number,
  knownCounts?: readonly CountOrHeld[],
  knownSettings?: QueueSettings,
): Promise<QueueSurvey> {
  const found = knownCounts ?? (await withHeldRuns(engine, await countByState(engine, queue.id, jobsMax + 1)))
  const countOf = (state: keyof QueueCounts): number => totalOf(found.filter((each) => countedStateOf(each) === state))
  const counts = { ...queueCountsOf(found) }
  for (const state of states) counts[state] = Math.min(jobsMax, countOf(state))
  const isCut = (state: keyof QueueCounts): boolean => totalOf(found.filter((each) => each.state === state)) > jobsMax
  const cutStates = states.filter((state) => countOf(state) > jobsMax || isCut(state))
  const sinceMs = cutStates.includes('ready')
    ? (await oldestReadyJobs(engine, queue.id, 1))[0]?.facts.dueMs
    : found.find((each) => countedStateOf(each) === 'ready')?.firstDueMs
  return {
    ...(await describeQueue(engine, queue, counts, knownSettings)),
    id: queue.id,
    cutStates,
    oldestWaitMs: sinceMs === undefined ? undefined : Math.max(0, clock.wallMs() - sinceMs),
  }
}

/** Most queues are short, and take one query. */
async function countByState({ runs: store }: Engine, queue: string, jobsMax: number): Promise<readonly RunCount[]> {
  const together = await store.count({ queue, states: storedStates }, countedFacts, jobsMax)
  if (totalOf(together) < jobsMax) return together
  const counts = storedStates.map((state) => store.count({ queue, states: [state] }, countedFacts, jobsMax))
  return (await Promise.all(counts)).flat()
}

export function oldestReadyJobs(engine: Engine, queue: string, runsMax: number): Promise<readonly RunEntry[]> {
  return engine.runs.find({ queue, states: ['ready'] }, { by: 'dueMs', runsMax })
}

/** A job that waits for its next attempt, and blocks the jobs behind it because they run one at a time. */
export interface Backoff {
  readonly key: string
  /** Unset if it holds up the whole queue. */
  readonly group: string | undefined
  /** Since when the oldest job behind it has been ready. */
  readonly sinceMs: number
  readonly untilMs: number
  readonly failure: string | undefined
}

/** The backoff that makes a ready job wait longest. It looks at the first jobs of each state. */
export async function longestBackoffOf(engine: Engine, queue: QueueSurvey): Promise<Backoff | undefined> {
  const { id, concurrency, perGroup, groupLimits = [], ready, waiting } = queue
  const limits = [concurrency, perGroup, ...groupLimits.map((each) => each.concurrency)]
  if (ready === 0 || waiting === 0 || !limits.includes(1)) return undefined
  const [later, behind] = await Promise.all([
    engine.runs.find({ queue: id, states: ['waiting'] }, { by: 'dueMs', runsMax: backoffJobsMax }),
    oldestReadyJobs(engine, id, backoffJobsMax),
  ])
  const backoffs = later.flatMap((entry) => {
    const { isInterrupted, dueMs: untilMs } = entry.facts
    const group = concurrency === 1 ? undefined : entry.facts.group
    const sinceMs = behind.find(({ facts }) => group === undefined || facts.group === group)?.facts.dueMs
    return isInterrupted && sinceMs !== undefined && untilMs !== undefined ? { entry, group, sinceMs, untilMs } : []
  })
  const [longest] = backoffs.sort((left, right) => right.untilMs - right.sinceMs - (left.untilMs - left.sinceMs))
  if (longest === undefined) return undefined
  const { entry, ...rest } = longest
  const run = readableRunOf(entry)
  return { ...rest, key: entry.key, failure: run && (await retryingOf(engine, run))?.failure }
}

/**
 * Whether the queue runs a job within `ms`. This polls, so a short job may come and go between two reads. It is then
 * noticed by its end, or because one of the oldest ready jobs has changed.
 */
export async function startsJobWithin(
  { engine, clock }: Reader,
  { id: queue }: ListedQueue,
  ms: number,
): Promise<boolean> {
  const signs: readonly RunSelector[] = [
    { states: ['running'] },
    { states: ['done', 'failed'], sinceMs: clock.wallMs() },
  ]
  const oldest = await oldestReadyJobs(engine, queue, watchedJobsMax)
  for (let waitedMs = 0; waitedMs < ms; waitedMs += lookEveryMs) {
    await sleep(clock, lookEveryMs, undefined)
    const counts = await Promise.all(signs.map((sign) => engine.runs.count({ ...sign, queue }, [], 1)))
    if (counts.flat().length > 0) return true
  }
  const latest = await engine.runs.read(oldest.map(({ key }) => key))
  return oldest.some(({ version }, at) => latest[at]?.version !== version)
}

/** The queues that the history covers. */
export async function sampledQueues(engine: Engine): Promise<{
  readonly queues: readonly ListedQueue[]
  readonly hasMore: boolean
}> {
  const { entries, more } = await engine.list(registryPrefix, { entriesMax: queuesSampledMax })
  return { queues: entries.map((entry) => queueTable.read(entry)), hasMore: more }
}

/** Every count has a bound, so a sample costs the same beside any backlog. */
export async function readQueueLevels({ engine, clock }: Reader): Promise<readonly QueueLevel[]> {
  const { queues } = await sampledQueues(engine)
  if (queues.length === 0) return []
  const count = (selector: RunSelector, runsMax: number): Promise<readonly RunCount[]> =>
    engine.runs.count(selector, ['queue', 'state', 'isExempt'], runsMax)
  const unfinished = await count({ states: unfinishedStates }, unfinishedRunsMax)
  if (totalOf(unfinished) < unfinishedRunsMax) return queues.map((queue) => levelOf(queue, unfinished))
  const active = await count({ states: activeStates }, activeRunsMax)
  if (totalOf(active) < activeRunsMax)
    return queues.map((queue) => ({ ...levelOf(queue, active), unfinished: undefined }))
  const sinceMs = clock.wallMs() - recentMs
  const recent = await count({ states: unfinishedStates, sinceMs }, activeRunsMax)
  const levels = queues.map(async (queue): Promise<QueueLevel> => {
    const own = await count({ queue: queue.id, states: activeStates }, activeJobsMax)
    const level = { ...levelOf(queue, own), unfinished: undefined }
    if (totalOf(own) < activeJobsMax) return level
    // If older jobs are still ready, the recent ones are assumed to be waiting behind them. Their number then gives the
    // rate of arrivals.
    const isBehind = own.some(({ state, firstDueMs = Infinity }) => state === 'ready' && firstDueMs < sinceMs)
    return {
      ...level,
      ready: Math.max(level.ready, levelOf(queue, active).ready),
      active: undefined,
      arrivalsPerMs: isBehind ? totalOf(recent.filter((each) => each.queue === queue.id)) / recentMs : undefined,
    }
  })
  return await Promise.all(levels)
}

function levelOf({ id, path }: ListedQueue, all: readonly RunCount[]): QueueLevel {
  const counts = all.filter(({ queue }) => queue === id)
  return {
    id,
    path,
    ready: totalOf(counts.filter((each) => countedStateOf(each) === 'ready')),
    active: totalOf(counts.filter(({ state }) => state !== 'waiting')),
    unfinished: totalOf(counts),
  }
}

export const queueTable = tableById(registryPrefix)

/** Returns a function that tells, by a queue's id, whether the member has any code that may take the queue's jobs. */
export async function queuesServedBy(engine: Engine, member: Address): Promise<(id: string) => boolean> {
  const { modules = [], limits = {} } = (await readWorkerRow(engine, member)) ?? {}
  return (id) => modules.some((module) => limits[module]?.queues?.includes(id) !== false)
}
