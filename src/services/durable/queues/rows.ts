/**
 * The rows of a queue itself, and how the keys of `../runs/state/queue-rows.ts` are read.
 *
 *     queues/ID           its path
 *     queue-owner/ID      keeps earlier releases out (`gate.ts`)
 *     queue/ID/limits     its `QueueOptions`
 *     queue/ID/groups     present if single groups may have limits (`group-limits.ts`)
 *     queue/ID/paused     present while it is paused; empty, or with the time at which a worker deletes it
 *     queue/ID/emptying   present while a member empties it, under that member's lease
 *     queue/ID/starts     the recent starts; every claim writes it if the queue has limits (`limits.ts`)
 *     queue/ID/count      a question for the numbers of its jobs, or a worker's answer (`tally.ts`)
 */
import { crc32 } from '../../../base/crc32.ts'
import { attempt } from '../../../base/thrown.ts'
import { decodeRow, type Row } from '../../../store/rows.ts'
import { sortableDigits } from '../../../base/sortable-number.ts'
import { toUtf8 } from '../../../base/text.ts'
import { beyond, entriesBelow } from '../../../kernel/engine-rows.ts'
import type { Engine, Entry, Listing } from '../../../platform/engine.ts'
import { priorityOf } from '../../../platform/job-options.ts'
import { parseTimedKey } from '../../../store/due-index.ts'
import {
  isUnpackedFrom,
  jobCountAt,
  positionOf,
  queuePrefixOf,
  quotedAt,
  runOfJobKey,
  ungrouped,
} from '../runs/state/queue-rows.ts'
import {
  drawnKeysOf,
  keysOfJobs,
  readRun,
  readyPrefix,
  repairIndexRows,
  segmentJobsMax,
  unlessUnreadable,
  unpack,
} from '../runs/client.ts'

export { ownerKeyOf, runOfJobKey, settingKeyOf } from '../runs/state/queue-rows.ts'

/** Members look for queues once this is marked as in use (`inUseMark`). */
export const queuesFeature = 'queues'
export const registryPrefix = 'queues/'
export const unfinishedStates = ['waiting', 'ready', 'running'] as const
const pageRowsPerQueue = 32
const pageRowsMax = 512

/** The parts of the index key of a ready run, with or without a queue. */
export interface ReadyKey {
  readonly indexKey: string
  /** The index key up to its priority, and up to its group. */
  readonly lanePrefix: string
  readonly groupPrefix: string
  readonly module: string
  readonly priority: number
  /** The group as a JSON string, with its quotes. */
  readonly group: string
  /** The run's own key. */
  readonly key: string
  /** Selects the run's preferred worker (`choice.ts`). Jobs that are added together have consecutive numbers. */
  readonly number: number
}

export function parseReadyKey(indexKey: string): ReadyKey {
  const moduleAt = indexKey.indexOf('"')
  const quoted = quotedAt(indexKey, moduleAt)
  const module = attempt(() => JSON.parse(quoted) as string) ?? ''
  const restAt = moduleAt + quoted.length + 1
  if (indexKey.startsWith(readyPrefix)) {
    const lanePrefix = indexKey.slice(0, restAt)
    const { key } = parseTimedKey(lanePrefix, indexKey)
    return {
      indexKey,
      lanePrefix,
      groupPrefix: lanePrefix,
      module,
      priority: 0,
      group: ungrouped,
      key,
      number: crc32(toUtf8(key)),
    }
  }
  const groupAt = indexKey.indexOf('/', restAt) + 1
  const group = quotedAt(indexKey, groupAt)
  const timeAt = groupAt + group.length + 1
  const orderAt = timeAt + sortableDigits + '.0'.length
  const keyAt = indexKey.indexOf('/', timeAt) + 1
  const second = Math.floor(Number(indexKey.slice(timeAt, timeAt + sortableDigits)) / 1_000)
  return {
    indexKey,
    lanePrefix: indexKey.slice(0, groupAt),
    groupPrefix: indexKey.slice(0, timeAt),
    module,
    priority: priorityOf(indexKey.slice(restAt, groupAt - 1)),
    group,
    key: indexKey.slice(keyAt),
    number: second + Number.parseInt(indexKey.slice(orderAt, keyAt - 1), 36) || 0,
  }
}

export function pauseOf(row: Row): { readonly untilMs: number; readonly value: Uint8Array } {
  return { untilMs: attempt(() => (decodeRow(row) as { untilMs?: number }).untilMs) ?? Infinity, value: row.value }
}

/** The time at which the job of a ready index row became ready. */
export function readySinceMs(jobKey: string): number {
  const start = jobKey.lastIndexOf('/', jobKey.length - runOfJobKey(jobKey).length - 2) + 1
  return Number(jobKey.slice(start, start + sortableDigits))
}

/** Given the index key of an unpacked ready segment, finds the index rows of its jobs that are still ready. */
async function unpackedRowsOf(engine: Engine, segment: string): Promise<Entry[]> {
  const { prefix, after } = positionOf(segment)
  // Other members may have added jobs in the same millisecond.
  const { entries } = await engine.list(prefix, { after, entriesMax: 4 * jobCountAt(segment) })
  return entries.filter(({ key }) => jobCountAt(key) === 1 && isUnpackedFrom(segment, key))
}

/** The keys of the runs that an index row stands for. Its segment may have been unpacked since the row was read. */
export async function runsOfJobKey(engine: Engine, jobKey: string): Promise<readonly string[]> {
  const key = runOfJobKey(jobKey)
  if (jobCountAt(jobKey) === 1) return [key]
  const drawn = drawnKeysOf(key)
  if (drawn !== undefined) return drawn
  const segment = await readRun(engine, key).catch(unlessUnreadable)
  if (segment !== undefined) return keysOfJobs(segment)
  // Waiting jobs have no positions, so a waiting segment yields all jobs that are due in the same millisecond.
  const isReady = jobKey.split('/', 3)[2] === 'ready'
  const rows = await (isReady ? unpackedRowsOf(engine, jobKey) : entriesBelow(engine, jobKey.slice(0, -key.length)))
  return rows.flatMap((row) => (jobCountAt(row.key) === 1 ? runOfJobKey(row.key) : []))
}

/** The keys of the jobs in an index. Pages overlap, since a merge by 0.2.1 can move a job back into the previous page. */
export async function* runsUnder(engine: Engine, prefix: string, entriesMax = 1_000): AsyncGenerator<string> {
  let seen = new Set<string>()
  for (let after: string | undefined = prefix; after !== undefined; ) {
    const { entries, more }: Listing = await engine.list(prefix, { after, entriesMax })
    const keys = (await Promise.all(entries.map(({ key }) => runsOfJobKey(engine, key)))).flat()
    yield* keys.filter((key) => !seen.has(key))
    seen = new Set(keys)
    after = more ? entries.at(-1 - segmentJobsMax)?.key : undefined
  }
}

/**
 * Yields the rows of all queues, grouped by id, with one read per page. `cutId` is the queue in which a page ends; its
 * remaining rows are skipped. So small queues share a read, and a large queue takes at most one.
 * @param ids - the range of queues, from `after` (exclusive) to `last`. `count` estimates how many queues it has.
 */
export async function* pagesOfQueues(
  engine: Engine,
  ids: { readonly after?: string | undefined; readonly last?: string | undefined; readonly count: number },
): AsyncGenerator<{ readonly byId: ReadonlyMap<string, readonly Entry[]>; readonly cutId: string | undefined }> {
  const after = ids.after === undefined ? '' : beyond(queuePrefixOf(ids.after))
  let range = { after, entriesMax: Math.min(pageRowsMax, 2 * ids.count) }
  for (;;) {
    const { entries, more } = await engine.list('queue/', range)
    const byId = Map.groupBy(entries, ({ key }) => key.split('/', 2)[1] ?? '')
    const cutId = more ? [...byId.keys()].at(-1) : undefined
    yield { byId, cutId }
    if (cutId === undefined || (ids.last !== undefined && cutId >= ids.last)) return
    range = { after: beyond(queuePrefixOf(cutId)), entriesMax: Math.min(pageRowsMax, pageRowsPerQueue * byId.size) }
  }
}

/** Gives the jobs of a segment rows of their own, in the same place of the queue. */
export async function unpackRow(engine: Engine, jobKey: string): Promise<void> {
  const result = await unpack(engine, runOfJobKey(jobKey)).catch(unlessUnreadable)
  if (result?.succeeded !== true) await repairJobRows(engine, [jobKey])
}

/** Removes the given index rows if they lead to no job. A spurious call is harmless. */
export function repairJobRows(engine: Engine, jobKeys: readonly string[]): Promise<number> {
  return repairIndexRows(engine, jobKeys.map(runOfJobKey), jobKeys)
}
