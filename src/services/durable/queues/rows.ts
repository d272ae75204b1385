/**
 * The rows of a queue itself, and how the keys of `../runs/state/queue-rows.ts` are read.
 *
 *     queues/ID           its path; tells the members that the queue needs an owner
 *     queue-owner/ID      the owner's address, under its lease
 *     queue/ID/limits     its `QueueOptions`
 *     queue/ID/paused     present while it is paused; empty, or with the time at which the owner deletes it
 *     queue/ID/starts     the recent starts, if it has a rate
 *     queue/ID/count      a question for the numbers of its jobs, or the owner's answer (`tally.ts`)
 *     queue/ID/kept/"GROUP"/KEY   empty; with `keepSlot`, the owner writes it with a job's first batch, and deletes it after its end
 */
import type { Revision } from '../../../base/identifiers.ts'
import { attempt } from '../../../base/thrown.ts'
import { decodeRow, type Row } from '../../../store/rows.ts'
import { sortableDigits } from '../../../base/sortable-number.ts'
import { beyond, entriesAt, entriesBelow, entriesOf } from '../../../kernel/engine-rows.ts'
import type { Engine, Entry, Listing } from '../../../platform/engine.ts'
import {
  functionNameIn,
  isUnpackedFrom,
  jobCountAt,
  jobKeyOf,
  positionOf,
  queuePrefixOf,
  runOfJobKey,
} from '../runs/state/queue-rows.ts'
import {
  drawnKeysOf,
  keysOfJobs,
  readableRunOf,
  readRun,
  repairIndexRows,
  runKeyOf,
  segmentJobsMax,
  type StoredRun,
  unlessUnreadable,
  unpack,
} from '../runs/client.ts'

export { ownerKeyOf, quotedAt, runOfJobKey, settingKeyOf } from '../runs/state/queue-rows.ts'

/** Members look for queues once this is marked as in use (`inUseMark`). */
export const queuesFeature = 'queues'
export const registryPrefix = 'queues/'
export const unfinishedStates = ['waiting', 'ready', 'running'] as const
const pageRowsPerQueue = 32
const pageRowsMax = 512

/** The index row of a ready job. */
export interface ReadyJob extends Pick<Entry, 'key' | 'revision'> {
  /** Earlier releases leave it empty. */
  readonly functionName?: string | undefined
}

export function readyJobOf({ key, value }: Pick<Entry, 'key' | 'value'>, revision: Revision): ReadyJob {
  return { key, revision, functionName: functionNameIn(value) }
}

export function pauseOf(row: Row): { readonly untilMs: number; readonly value: Uint8Array } {
  return { untilMs: attempt(() => (decodeRow(row) as { untilMs?: number }).untilMs) ?? Infinity, value: row.value }
}

/** @param group - with its quotes. */
export function keptKeyOf(id: string, group: string, run: string): string {
  return `${queuePrefixOf(id, 'kept')}${group}/${run}`
}

/** Since when the job of a ready index row has waited to start. */
export function readySinceMs(jobKey: string): number {
  const start = jobKey.lastIndexOf('/', jobKey.length - runOfJobKey(jobKey).length - 2) + 1
  return Number(jobKey.slice(start, start + sortableDigits))
}

/** Those of the index rows that still exist, or have taken the place of a segment. */
export async function readyRowsAt(engine: Engine, jobKeys: readonly string[]): Promise<readonly ReadyJob[]> {
  const rows = await entriesAt(engine, jobKeys)
  for (const segment of jobKeys.filter((each) => jobCountAt(each) > 1 && !rows.some(({ key }) => key === each)))
    rows.push(...(await unpackedRowsOf(engine, segment)))
  return rows.map((row) => readyJobOf(row, row.revision))
}

/** The index rows of the jobs that are still ready, of a ready segment that has been unpacked. */
async function unpackedRowsOf(engine: Engine, segment: string): Promise<Entry[]> {
  const { prefix, after } = positionOf(segment)
  // Other members may have added jobs in the same millisecond.
  const { entries } = await engine.list(prefix, { after, entriesMax: 4 * jobCountAt(segment) })
  return entries.filter(({ key }) => jobCountAt(key) === 1 && isUnpackedFrom(segment, key))
}

export function countOfJobs(rows: readonly Pick<Entry, 'key'>[]): number {
  return rows.reduce((sum, { key }) => sum + jobCountAt(key), 0)
}

/** The keys of the runs that an index row stands for. Its segment may have been unpacked since the row was read. */
export async function runsOfJobKey(engine: Engine, jobKey: string): Promise<readonly string[]> {
  const key = runOfJobKey(jobKey)
  if (jobCountAt(jobKey) === 1) return [key]
  const drawn = drawnKeysOf(key)
  if (drawn !== undefined) return drawn
  const segment = await readRun(engine, key).catch(unlessUnreadable)
  if (segment !== undefined) return keysOfJobs(segment)
  // Waiting jobs have no positions, so these are all that are due in the same millisecond.
  const isReady = jobKey.split('/', 3)[2] === 'ready'
  const rows = await (isReady ? unpackedRowsOf(engine, jobKey) : entriesBelow(engine, jobKey.slice(0, -key.length)))
  return rows.flatMap((row) => (jobCountAt(row.key) === 1 ? runOfJobKey(row.key) : []))
}

/** The keys of the jobs in an index. Its pages overlap, since a merge can move a job before the end of the last one. */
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
 * Yields the rows of all queues by their ids, with one read for each page. It skips the remaining rows of the queue in which a
 * page ends, `cutId`. So small queues share a read, and a large one takes at most one.
 * @param ids - it reads the queues after the first of these, up to the last; `count` is about their number.
 */
export async function* pagesOfQueues(
  engine: Engine,
  ids: { readonly after?: string | undefined; readonly last?: string | undefined; readonly count: number },
): AsyncGenerator<{ readonly byId: ReadonlyMap<string, readonly Entry[]>; readonly cutId: string | undefined }> {
  const after = ids.after === undefined ? '' : beyond(queuePrefixOf(ids.after))
  for (let range = { after, entriesMax: Math.min(pageRowsMax, 2 * ids.count) }; ; ) {
    const { entries, more } = await engine.list('queue/', range)
    const byId = Map.groupBy(entries, ({ key }) => key.split('/', 2)[1] ?? '')
    const cutId = more ? [...byId.keys()].at(-1) : undefined
    yield { byId, cutId }
    if (cutId === undefined || (ids.last !== undefined && cutId >= ids.last)) return
    range = { after: beyond(queuePrefixOf(cutId)), entriesMax: Math.min(pageRowsMax, pageRowsPerQueue * byId.size) }
  }
}

/** The keys of those index rows that stand for segments. */
export function segmentsAmong(rows: readonly Pick<Entry, 'key'>[]): string[] {
  return rows.flatMap(({ key }) => (jobCountAt(key) > 1 ? key : []))
}

/** Unpacks the segments of these index rows. Resolves to the revision of its last write, or to 0. */
export async function unpackRows(engine: Engine, jobKeys: readonly string[]): Promise<number> {
  const revisions = jobKeys.map(async (jobKey) => {
    const result = await unpack(engine, runOfJobKey(jobKey)).catch(unlessUnreadable)
    if (result?.succeeded === true) return result.revision
    await repairJobRows(engine, [jobKey])
    return 0
  })
  return Math.max(0, ...(await Promise.all(revisions)))
}

/** Takes those of a queue's index rows out that lead to no job. A spurious call is harmless. */
export function repairJobRows(engine: Engine, jobKeys: readonly string[]): Promise<number> {
  return repairIndexRows(engine, jobKeys.map(runOfJobKey), jobKeys)
}

/** The index row of a run, if it is ready in this queue. */
export async function readyRowOf(engine: Engine, id: string, run: StoredRun | undefined): Promise<ReadyJob[]> {
  const key = run && jobKeyOf(run.key, run.row)
  const job = key?.startsWith(queuePrefixOf(id, 'ready')) === true ? await engine.get(key) : undefined
  return job === undefined ? [] : [job]
}

export async function readyDescendants(engine: Engine, id: string, run: string): Promise<readonly ReadyJob[]> {
  const jobs: ReadyJob[] = []
  for await (const entry of entriesOf(engine, runKeyOf(`${run}/`)))
    jobs.push(...(await readyRowOf(engine, id, readableRunOf(entry))))
  return jobs
}
