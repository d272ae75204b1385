/** Reads queues for tools. Unlike `Queue.describe`, a survey stops counting at a bound, and finds the oldest wait. */
import type { Address } from '../../../base/identifiers.ts'
import { signalSource } from '../../../base/signal.ts'
import type { Member } from '../../../kernel/member.ts'
import { settlesWithin } from '../../../kernel/sleep.ts'
import type { Engine, Entry, Listing } from '../../../platform/engine.ts'
import { decodeRow, tableById } from '../../../store/rows.ts'
import type { QueueLevel } from '../../members/metrics/inspect.ts'
import { readWorkerRow } from '../runs/client.ts'
import { type JobPlacement, queuePrefixOf, readyPrefixOf } from '../runs/state/queue-rows.ts'
import type { QueueCounts, QueueOptions } from '../types.ts'
import { describeQueue, type ListedQueue } from './client.ts'
import {
  pagesOfQueues,
  parseReadyKey,
  readySinceMs,
  registryPrefix,
  runsOfJobKey,
  settingKeyOf,
  unfinishedStates,
} from './rows.ts'
import { askForTally, countRow, noJobs } from './tally.ts'
import { beyond } from '../../../kernel/engine-rows.ts'

const states = ['ready', 'running', 'waiting', 'failed'] as const
const readyRunsMax = 2_000
const groupHeadsMax = 8
const queuesSampledMax = 200
/** A queue with more rows is counted by a worker. */
const levelRowsMax = 500

type Reader = Pick<Member, 'engine' | 'clock'>
export type StoredQueue = QueueOptions & { readonly path: string; readonly isPaused: boolean }

/** Undefined if the queue was destroyed. */
export async function readQueue(engine: Engine, id: string): Promise<StoredQueue | undefined> {
  const keys = [registryPrefix + id, settingKeyOf(id, 'limits'), settingKeyOf(id, 'paused')]
  const [queue, limits, paused] = await Promise.all(keys.map((key) => engine.get(key)))
  return (
    queue && { ...(limits && decodeRow(limits)), path: queueTable.read(queue).path, isPaused: paused !== undefined }
  )
}

/** The keys of the oldest jobs that are ready in one group of a queue. */
export async function readyRunsOf(
  engine: Engine,
  module: string,
  job: Omit<JobPlacement, 'order'>,
): Promise<readonly string[]> {
  const { entries } = await engine.list(readyPrefixOf(module, job), { entriesMax: readyRunsMax })
  return (await Promise.all(entries.map(({ key }) => runsOfJobKey(engine, key)))).flat()
}

export async function surveyQueue({ engine, clock }: Reader, queue: ListedQueue, entriesMax: number) {
  const listings = await Promise.all(states.map((state) => engine.list(queuePrefixOf(queue.id, state), { entriesMax })))
  const ready = listings[states.indexOf('ready')] as Listing
  const sinceMs = [...ready.entries, ...(await laterHeadsOf(engine, queue.id, ready))].reduce(
    (oldestMs, { key }) => Math.min(oldestMs, readySinceMs(key)),
    Infinity,
  )
  return {
    ...(await describeQueue(engine, queue, countsOf(listings))),
    id: queue.id,
    /** The counts of these states are lower bounds. If `ready` is among them, so is `oldestWaitMs`. */
    cutStates: states.filter((_, index) => listings[index]?.more === true),
    oldestWaitMs: sinceMs === Infinity ? undefined : Math.max(0, clock.wallMs() - sinceMs),
  }
}

/** Whether a job runs or ends within `ms`. Returns as soon as the watch shows such a job. */
export async function startsJobWithin(member: Reader, queue: ListedQueue, ms: number): Promise<boolean> {
  const ready = queuePrefixOf(queue.id, 'ready')
  const running = queuePrefixOf(queue.id, 'running')
  const watching = signalSource()
  const untilChanged = async (): Promise<boolean> => {
    for await (const { changes } of member.engine.watch(queuePrefixOf(queue.id), { signal: watching.signal }))
      if (changes.some(({ kind, key }) => key.startsWith(running) || (kind === 'delete' && key.startsWith(ready))))
        return true
    return false
  }
  const changed = untilChanged()
  const isInTime = await settlesWithin(member.clock, ms, changed)
  watching.abort()
  // A long job may have started just before the watch.
  return (isInTime && (await changed)) || (await surveyQueue(member, queue, 1)).running > 0
}

/**
 * Samples the jobs beyond a truncated listing, which may be starving: the first job of each of the next groups, and
 * then the first job of each of the next lanes.
 */
async function laterHeadsOf(engine: Engine, id: string, { entries, more }: Listing): Promise<Entry[]> {
  const prefix = queuePrefixOf(id, 'ready')
  const heads: Entry[] = []
  let last = more ? entries.at(-1) : undefined
  while (last !== undefined && heads.length < 2 * groupHeadsMax) {
    const { groupPrefix, lanePrefix } = parseReadyKey(last.key)
    const after = beyond(heads.length < groupHeadsMax ? groupPrefix : lanePrefix)
    last = (await engine.list(prefix, { after, entriesMax: 1 })).entries[0]
    if (last !== undefined) heads.push(last)
  }
  return heads
}

/** The queues that the history covers. */
export async function sampledQueues(engine: Engine): Promise<{
  readonly queues: readonly ListedQueue[]
  readonly hasMore: boolean
}> {
  const { entries, more } = await engine.list(registryPrefix, { entriesMax: queuesSampledMax })
  return { queues: entries.map((entry) => queueTable.read(entry)), hasMore: more }
}

export async function readQueueLevels(member: Member): Promise<readonly QueueLevel[]> {
  const { queues } = await sampledQueues(member.engine)
  const rows = new Map<string, readonly Entry[]>()
  const cutIds = new Set<string>()
  const lastId = queues.at(-1)?.id
  if (lastId === undefined) return []
  for await (const { byId, cutId } of pagesOfQueues(member.engine, { last: lastId, count: Infinity })) {
    for (const [id, entries] of byId) rows.set(id, entries)
    if (cutId !== undefined) cutIds.add(cutId)
  }
  return await Promise.all(
    queues.map(async ({ id, path }) => {
      const counts = cutIds.has(id) ? await countJobs(member, id) : countsOf([{ entries: rows.get(id) ?? [] }])
      return { id, path, ready: counts.ready, unfinished: counts.ready + counts.running + counts.waiting }
    }),
  )
}

/** The counts are lower bounds if the queue is large and no worker answers. */
async function countJobs(member: Member, id: string): Promise<QueueCounts> {
  const list = (state?: keyof QueueCounts): Promise<Listing> =>
    member.engine.list(queuePrefixOf(id, state), { entriesMax: levelRowsMax })
  const all = await list()
  const listings = all.more ? await Promise.all(unfinishedStates.map(list)) : [all]
  const tally = listings.some(({ more }) => more) ? await askForTally(member, id, undefined) : undefined
  return tally ?? countsOf(listings)
}

function countsOf(listings: readonly Pick<Listing, 'entries'>[]): QueueCounts {
  const counts = noJobs()
  for (const { entries } of listings) for (const { key } of entries) countRow(counts, key)
  return counts
}

export const queueTable = tableById(registryPrefix)

/** Returns a function that tells, by a queue's id, whether the member has any code that may take the queue's jobs. */
export async function queuesServedBy(engine: Engine, member: Address): Promise<(id: string) => boolean> {
  const { modules = [], limits = {} } = (await readWorkerRow(engine, member)) ?? {}
  return (id) => modules.some((module) => limits[module]?.queues?.includes(id) !== false)
}
