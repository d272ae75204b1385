/**
 * The rows through which a queue and its jobs work together.
 *
 * A job is a durable run. Until it is done or cancelled it has one index row here, written with its state. A segment
 * has one for all its jobs.
 *
 *     queue/ID/ready/"MODULE"/PRIORITY/"GROUP"/TIME.ORDER/KEY
 *     queue/ID/waiting/TIME/KEY
 *     queue/ID/running/"GROUP"/KEY
 *     queue/ID/failed/TIME/KEY              also a stopped run
 *
 * The value is the function's name, or empty for a running job. Earlier releases write the name only for a ready job. A
 * row that is rewritten under the same key holds one byte instead, so that a watch can tell it from a new row.
 *
 * A job that has a slot of its queue while it is not running has one more row (`needsSlot`):
 *
 *     queue/ID/kept/"GROUP"/KEY             empty
 *
 * The rows below `batch` and `hold` exist only for earlier releases (`holds.ts`).
 */
import type { Address } from '../../../../base/identifiers.ts'
import { sortableNumber } from '../../../../base/sortable-number.ts'
import type { StoredPriority } from '../../../../platform/job-options.ts'
import type { Engine } from '../../../../platform/engine.ts'
import { jobCountOf } from './segment-keys.ts'
import { fromUtf8, toUtf8 } from '../../../../base/text.ts'
import { partsUnder } from '../../../../kernel/engine-rows.ts'
import type { Row } from '../../../../store/rows.ts'

export const noGroup = ''
/** `noGroup` as it appears in a key. */
export const ungrouped: string = JSON.stringify(noGroup)
const gateSuffix = ' claims'
const writtenAgain = 1

/** The position of a job in its queue. */
export interface JobPlacement {
  /** The id of the queue's resource. */
  readonly queue: string
  readonly group: string
  readonly priority: StoredPriority
  /** A counter of the member that added the job. It orders the jobs added in the same millisecond. */
  readonly order: number
}

/** The parts of a run's row that decide its index row. */
export interface IndexedRun {
  readonly module: string
  readonly job?: JobPlacement | undefined
  readonly formerJob?: JobPlacement | undefined
  readonly state:
    | { readonly kind: 'ready'; readonly sinceMs: number }
    | { readonly kind: 'waiting'; readonly wakeAtMs: number | undefined }
    | { readonly kind: 'running' }
    | { readonly kind: 'stopped' | 'failed' | 'done' | 'cancelled'; readonly atMs: number }
}

export interface HoldRow {
  /** The index key of a job. Undefined for all jobs of the queue. */
  readonly job: string | undefined
}

export function ownerKeyOf(id: string): string {
  return `queue-owner/${id}`
}

/** The owner value that keeps earlier releases out of a queue (`queues/gate.ts`). They write a bare address. */
export function gateValueOf(worker: Address): Uint8Array {
  return toUtf8(worker + gateSuffix)
}

export function isGate({ value }: Row): boolean {
  return fromUtf8(value)?.endsWith(gateSuffix) === true
}

/** @param group - the group as a JSON string, with its quotes. */
export function keptKeyOf(id: string, group: string, run: string): string {
  return `${queuePrefixOf(id, 'kept')}${group}/${run}`
}

export function settingKeyOf(
  id: string,
  name: 'limits' | 'groups' | 'paused' | 'emptying' | 'starts' | 'count',
): string {
  return queuePrefixOf(id) + name
}

export function queuePrefixOf(
  id: string,
  part?: 'ready' | 'waiting' | 'running' | 'failed' | 'batch' | 'kept' | 'hold',
): string {
  return part === undefined ? `queue/${id}/` : `queue/${id}/${part}/`
}

/** The key of a run's index row in its queue, if it has one. */
export function jobKeyOf(key: string, run: IndexedRun): string | undefined {
  const { module, state } = run
  const job = run.job ?? run.formerJob
  if (job === undefined || state.kind === 'done' || state.kind === 'cancelled') return undefined
  // A job that has left its queue to clean up is not claimed from it, but still counts as unfinished.
  if (run.job === undefined && state.kind !== 'failed' && state.kind !== 'stopped')
    return `${queuePrefixOf(job.queue, 'waiting')}${sortableNumber(Infinity)}/${key}`
  if (state.kind === 'ready')
    return `${readyPrefixOf(module, job)}${sortableNumber(state.sinceMs)}.${ordinal(job.order)}/${key}`
  const prefix = queuePrefixOf(job.queue, state.kind === 'stopped' ? 'failed' : state.kind)
  if (state.kind === 'running') return `${prefix}${JSON.stringify(job.group)}/${key}`
  return `${prefix}${sortableNumber(state.kind === 'waiting' ? (state.wakeAtMs ?? Infinity) : state.atMs)}/${key}`
}

/** The value of a run's index row in its queue. */
export function jobRowOf(
  { state, functionName }: IndexedRun & { readonly functionName: string },
  isAgain: boolean,
): Uint8Array {
  return isAgain ? Uint8Array.of(writtenAgain) : toUtf8(state.kind === 'running' ? '' : functionName)
}

export function isWrittenAgain(value: Uint8Array): boolean {
  return value[0] === writtenAgain
}

/** The name of the job's function, or an empty text if the row does not have it. */
export function functionNameIn(value: Uint8Array): string {
  return isWrittenAgain(value) ? '' : (fromUtf8(value) ?? '')
}

/** The values that an index row of this function's runs may have. */
export function indexValuesOf(functionName: string): Uint8Array[] {
  return [toUtf8(functionName), new Uint8Array(0), Uint8Array.of(writtenAgain)]
}

/** The JSON string that begins at `start`, with its quotes. */
export function quotedAt(key: string, start: number): string {
  let end = start + 1
  while (end < key.length && key[end] !== '"') end += key[end] === '\\' ? 2 : 1
  return key.slice(start, end + 1)
}

/** The inverse of `jobKeyOf`. */
export function runOfJobKey(jobKey: string): string {
  const stateAt = jobKey.indexOf('/', jobKey.indexOf('/') + 1) + 1
  let start = jobKey.indexOf('/', stateAt) + 1
  for (let fields = jobKey.startsWith('ready/', stateAt) ? 4 : 1; fields > 0; fields--)
    start = jobKey.indexOf('/', start + (jobKey[start] === '"' ? quotedAt(jobKey, start).length : 0)) + 1
  return jobKey.slice(start)
}

/** How many jobs an index row stands for. */
export function jobCountAt(jobKey: string): number {
  return jobKey.endsWith('/') ? jobCountOf(jobKey.slice(jobKey.lastIndexOf('/', jobKey.length - 2) + 1)) : 1
}

/** Splits a ready job's index key. `prefix` ends before the job's order, and `after` includes the order. */
export function positionOf(jobKey: string): {
  readonly prefix: string
  readonly after: string
  readonly order: number
} {
  const end = jobKey.length - runOfJobKey(jobKey).length - 1
  const start = jobKey.lastIndexOf('.', end) + 1
  return {
    prefix: jobKey.slice(0, start),
    after: jobKey.slice(0, end),
    order: Number.parseInt(jobKey.slice(start + 1, end), 36),
  }
}

/**
 * Whether a ready job's position is in the range of the segment's jobs. A job of another member may fall in that range
 * by chance. It then counts as handed out until the segment's batch ends.
 */
export function isUnpackedFrom(segmentKey: string, jobKey: string): boolean {
  const first = positionOf(segmentKey)
  const own = positionOf(jobKey)
  return own.prefix === first.prefix && own.order >= first.order && own.order < first.order + jobCountAt(segmentKey)
}

export function readyPrefixOf(module: string, { queue, priority, group }: Omit<JobPlacement, 'order'>): string {
  return `${queuePrefixOf(queue, 'ready')}${JSON.stringify(module)}/${priority}/${JSON.stringify(group)}/`
}

/** The ids of the queues that have jobs or settings. Costs one read per queue. */
export async function idsWithRows(engine: Engine): Promise<readonly string[]> {
  const idOf = (key: string): string => key.split('/', 2)[1] ?? ''
  const ids: string[] = []
  for await (const part of partsUnder(engine, 'queue/', (key) => queuePrefixOf(idOf(key)))) ids.push(idOf(part))
  return ids
}

/** @param mark - the key of a session, or the name of a batch. */
export function workerOfMark(mark: string): Address {
  return mark.split('/', 4)[3] as Address
}

/** The length comes first, so that the texts sort like the numbers. */
function ordinal(count: number): string {
  const text = count.toString(36)
  return text.length.toString(36) + text
}
