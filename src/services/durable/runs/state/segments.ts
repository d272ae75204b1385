/**
 * Segments: queued jobs that share one run row and one index row. The jobs have the same function, queue, group,
 * priority and options, and none has begun; or all are done, or all cancelled.
 *
 * A segment changes state like a run, as a whole. Readers see each of its jobs as a run (`readRun`). Whatever concerns one
 * job alone, such as a step, a failure or a cancellation, first unpacks the segment: one transaction replaces it with the
 * ordinary rows of all its jobs. So a job is always in one place, and no other code writes to a job in a segment.
 *
 * The run row of a job whose key was not drawn for the segment is a pointer to it, which keeps the key taken.
 */
import type { Engine, Operation, TransactionResult } from '../../../../platform/engine.ts'
import { type RunChange, unchanged, writesOf } from './changes.ts'
import {
  encodePointer,
  existingRun,
  indexKeysOf,
  jobsOf,
  keysOfJobs,
  packedFields,
  readableRunsAt,
  readRun,
  runKeyOf,
  type RunRow,
  type StoredRun,
} from './rows.ts'
import { type JobSettings } from '../../../../platform/job-options.ts'
import { haveSameRetention } from '../../../../platform/run-retention.ts'
import { jobKeyOf } from './queue-rows.ts'
import { isSegmentKey, segmentJobsMax, segmentKeyOf } from './segment-keys.ts'
import type { SegmentJobs } from './segment-columns.ts'

/** Fewer jobs would save less than it costs to unpack them. */
export const segmentJobsMin = 8
/** A segment has this many bytes of inputs at most, and as many of results. */
export const segmentBytesMax = 65_536

const empty = new Uint8Array(0)
const plainFields = new Set([
  ...packedFields,
  'startId',
  'instance',
  'traceContext',
  'delayMs',
  'retries',
  'attemptTimeoutMs',
  'retentionByOutcome',
])
/** The unpackings under way, by segment. Callers that cancel all jobs of one share a transaction. */
const unpackings = new WeakMap<Engine, Map<string, Promise<TransactionResult | undefined>>>()

/** The fields that may differ between the jobs of a segment. */
export interface SegmentJob extends Pick<RunRow, 'startId' | 'instance' | 'traceContext'> {
  readonly key: string
  readonly input: Uint8Array
  readonly startedAtMs?: number
  readonly result?: Uint8Array
}

export function haveSameAttempts(left: JobSettings<unknown>, right: JobSettings<unknown>): boolean {
  if (left.delayMs !== right.delayMs || left.attemptTimeoutMs !== right.attemptTimeoutMs) return false
  const [one, other] = [left.retries, right.retries]
  if (one === undefined || other === undefined) return one === other
  return (['attempts', 'initialMs', 'factor', 'maxMs'] as const).every((field) => one[field] === other[field])
}

/** The writes of a new segment. Its state, place and options are those of `first`. */
export function packingOf(key: string, first: RunRow, jobs: readonly SegmentJob[], hasDrawnKeys: boolean): Operation[] {
  const columns: SegmentJobs = {
    inputs: jobs.map(({ input }) => input),
    ...(!hasDrawnKeys && { keys: jobs.map((job) => job.key) }),
    ...(jobs.some(({ startId }) => startId !== undefined) && { startIds: jobs.map(({ startId }) => startId) }),
    ...(jobs.some(({ instance }) => instance !== undefined) && { instances: jobs.map(({ instance }) => instance) }),
    ...(jobs.some((job) => job.traceContext !== undefined) && { traceContexts: jobs.map((job) => job.traceContext) }),
    ...(jobs[0]?.startedAtMs !== undefined && { startTimes: jobs.map(({ startedAtMs }) => startedAtMs) }),
    ...(jobs[0]?.result !== undefined && { results: jobs.map(({ result = empty }) => result) }),
  }
  const { startId: _, instance: __, traceContext: ___, ...shared } = first
  const writes = writesOf(key, undefined, { ...shared, input: empty, jobs: columns })
  const value = encodePointer(key)
  for (const job of columns.keys ?? []) writes.push({ kind: 'put', key: runKeyOf(job), value })
  return writes
}

/**
 * The changes that put ready jobs with rows of their own into segments, each with one condition for each job.
 * @param keys - consecutive in the index of a queue.
 */
export async function mergingOf(engine: Engine, keys: readonly string[], drawKey: () => string): Promise<RunChange[]> {
  const singles = keys.filter((key) => !isSegmentKey(key))
  const runs = new Map((await readableRunsAt(engine, singles)).map((run) => [run.key, run]))
  const series: PlainJob[][] = [[]]
  let sizeBytes = 0
  for (const key of keys) {
    const run = runs.get(key)
    const job = run !== undefined && isPlainJob(run) ? run : undefined
    const last = series.at(-1) as PlainJob[]
    sizeBytes += job?.row.input.length ?? 0
    if (job !== undefined && last.length < segmentJobsMax && sizeBytes <= segmentBytesMax && areAlike(last[0], job))
      last.push(job)
    else {
      series.push(job === undefined ? [] : [job])
      sizeBytes = job?.row.input.length ?? 0
    }
  }
  return series
    .filter((jobs) => jobs.length >= segmentJobsMin)
    .map((jobs) => {
      const packed = jobs.map(({ key, row }) => ({ ...row, key }))
      const writes = packingOf(segmentKeyOf(drawKey(), jobs.length, false), (jobs[0] as PlainJob).row, packed, false)
      for (const { key, row } of jobs) writes.push({ kind: 'delete', key: jobKeyOf(key, row) as string })
      return { conditions: jobs.map(unchanged), then: writes }
    })
}

type PlainJob = StoredRun & { readonly row: { readonly input: Uint8Array } }

/** A field that a later release adds keeps a job out of segments too. */
function isPlainJob(run: StoredRun): run is PlainJob {
  const { row } = run
  for (const field in row) if (!plainFields.has(field) && row[field as keyof RunRow] !== undefined) return false
  const isNew = row.versions.length + row.pages + row.tail.length + row.received + row.losses === 0
  return isNew && row.state.kind === 'ready' && row.job !== undefined && row.input instanceof Uint8Array
}

function areAlike(first: StoredRun | undefined, { row }: StoredRun): boolean {
  return (
    first?.row.module === row.module &&
    first.row.functionName === row.functionName &&
    haveSameRetention(first.row, row) &&
    first.row.job?.group === row.job?.group &&
    first.row.job?.priority === row.job?.priority &&
    first.row.job?.queue === row.job?.queue &&
    haveSameAttempts(first.row, row)
  )
}

export function removalOf({ key, row }: StoredRun): Operation[] {
  return [runKeyOf(key), ...indexKeysOf(key, row)].map((each) => ({ kind: 'delete', key: each }))
}

/** Fails if the segment has changed since it was read. */
export function unpackingOf(segment: StoredRun): RunChange {
  const writes = jobsOf(segment).flatMap((job) => writesOf(job.key, undefined, job.row, true))
  return { conditions: [unchanged(segment)], then: [...writes, ...removalOf(segment)] }
}

/** Unpacks a ready segment, unless another process has. Resolves to those of its jobs that nothing else has happened to. */
export async function unpackedJobsOf(engine: Engine, segment: StoredRun): Promise<readonly StoredRun[]> {
  const { succeeded, revision } = await engine.transact(unpackingOf(segment))
  if (succeeded) return jobsOf(segment).map(({ key, row }) => ({ key, row, revision }))
  // A process of an earlier release that unpacks the segment drops the instances.
  const placeOf = ({ key, row }: StoredRun): string => `${jobKeyOf(key, row)} ${row.instance}`
  const places = new Set(jobsOf(segment).map(placeOf))
  const runs = await readableRunsAt(engine, keysOfJobs(segment))
  return runs.filter(
    (run) => places.has(placeOf(run)) && run.row.tail.length === 0 && run.row.losses === segment.row.losses,
  )
}

/** Tries once. The caller reads again to see what it has achieved. */
export function unpack(engine: Engine, key: string): Promise<TransactionResult | undefined> {
  const open = unpackings.get(engine) ?? new Map<string, Promise<TransactionResult | undefined>>()
  const unpacking =
    open.get(key) ??
    readRun(engine, key)
      .then((segment) => segment && engine.transact(unpackingOf(segment)))
      .finally(() => open.delete(key))
  unpackings.set(engine, open.set(key, unpacking))
  return unpacking
}

/** Reads a run in order to change it. @throws CardumenError `run-unknown`. */
export async function unpackedRun(
  engine: Engine,
  key: string,
  isNeeded: (run: StoredRun) => boolean = () => true,
): Promise<StoredRun> {
  for (;;) {
    const run = await existingRun(engine, key)
    if (run.segment === undefined || !isNeeded(run)) return run
    await unpack(engine, run.segment)
  }
}
