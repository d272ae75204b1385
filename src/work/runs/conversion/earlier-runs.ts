/**
 * Reads the runs that a system without a run store keeps as rows of the engine. No other code knows these formats.
 *
 *     durable/run/KEY          format 1: a run, with the end of its journal
 *     durable/run/ID-COUNT/    format 2: a *segment*, whose jobs have the keys ID-COUNT.INDEX
 *     durable/run/ID+COUNT/    format 2: a segment that lists the keys of its jobs
 *     durable/run/KEY          format 2: a *pointer* to such a segment, which reserves the key of a job
 */
import { decode } from '../../../base/codec/codec.ts'
import { attempt } from '../../../base/thrown.ts'
import { rowFormat } from '../../../kernel/engine-rows.ts'
import type { StoredPriority } from '../../model/job-options.ts'
import { rowNameOf, runStates } from '../../../platform/run-store.ts'
import type { Row } from '../../../core/store/row-formats.ts'
import { generationOf, isJournalPart, isUntouched, type RunRow, type StoredRun } from '../state/rows.ts'

export const runPrefix = rowNameOf('')
const segmentFormat = 2
const segmentKey = /^[\da-z]+-[\da-z]+[-+][\da-z]{2}\/$/

export type EarlierRun = Pick<StoredRun, 'key' | 'row'>

export type EarlierRow =
  | { readonly kind: 'run'; readonly run: EarlierRun }
  | { readonly kind: 'segment'; readonly jobs: readonly EarlierRun[] }
  | { readonly kind: 'pointer'; readonly segment: string }
  | { readonly kind: 'unreadable' }

type PackedRun = readonly [
  module: string,
  functionName: string,
  input: RunRow['input'],
  startedAtMs: number,
  retentionMs: number,
  state: RunRow['state'],
  versions: RunRow['versions'],
  pages: number,
  tail: RunRow['tail'],
  received: number,
  losses: number,
  job: readonly [queue: string, group: string, priority: StoredPriority, order: number] | undefined,
  others?: Partial<RunRow> & { readonly callDeadlineAtMs?: number; readonly jobs?: SegmentColumns },
]

/** What differs between the jobs of a segment. Each column has an item for each job. */
interface SegmentColumns {
  readonly inputs: JoinedBytes
  readonly results?: JoinedBytes
  readonly keys?: readonly string[]
  readonly startIds?: readonly RunRow['startId'][]
  readonly instances?: readonly RunRow['instance'][]
  readonly traceContexts?: readonly RunRow['traceContext'][]
  readonly startTimes?: readonly (number | undefined)[]
}

type JoinedBytes = readonly [lengths: readonly number[], bytes: Uint8Array]

export function earlierRowOf({ key, value }: Row): EarlierRow {
  return attempt(() => decoded(key.slice(runPrefix.length), value)) ?? { kind: 'unreadable' }
}

/** A damaged row gives undefined, or throws. */
function decoded(key: string, value: Uint8Array): EarlierRow | undefined {
  const [format, content] = decode(value) as unknown[]
  if (segmentKey.test(key)) {
    const jobs = format === segmentFormat && isPackedRun(content) ? jobsOf(key, content) : undefined
    return jobs && { kind: 'segment', jobs }
  }
  if (format === segmentFormat && typeof content === 'string' && segmentKey.test(content))
    return { kind: 'pointer', segment: content }
  return format === rowFormat && isPackedRun(content) ? { kind: 'run', run: { key, row: rowOf(content) } } : undefined
}

function isPackedRun(content: unknown): content is PackedRun {
  if (!Array.isArray(content) || typeof content[0] !== 'string' || typeof content[7] !== 'number') return false
  const { kind } = content[5] as RunRow['state']
  return runStates.includes(kind) && Array.isArray(content[6]) && isJournalPart(content[8])
}

function rowOf(packed: PackedRun): RunRow {
  const [module, functionName, input, startedAtMs, retentionMs, state, versions, pages, tail, received, losses, job] =
    packed
  // The deadline of an awaited child has another name.
  const { jobs: _, callDeadlineAtMs, ...others } = packed[12] ?? {}
  const row: RunRow = {
    module,
    functionName,
    input,
    startedAtMs,
    retentionMs,
    state,
    versions,
    pages,
    tail,
    received,
    losses,
    job: job && { queue: job[0], group: job[1], priority: job[2], order: job[3] },
    ...others,
    deadlineAtMs: callDeadlineAtMs ?? others.deadlineAtMs,
  }
  // A run that has begun under its instance may be stored as if it had continued.
  if (row.continuation !== undefined)
    return row.continuation.generation === row.instance ? { ...row, continuation: undefined } : row
  const hasBegun = !isUntouched(row) || row.hasOutput === true
  return hasBegun && generationOf(row) > 0 ? { ...row, hasShortKeys: true } : row
}

function jobsOf(segment: string, packed: PackedRun): EarlierRun[] | undefined {
  const columns = packed[12]?.jobs
  if (columns === undefined) return undefined
  const count = Number.parseInt(segment.slice(-3, -1), 36)
  const keys = columns.keys ?? drawnKeysOf(segment, count)
  const inputs = split(columns.inputs)
  const results = columns.results && split(columns.results)
  if ([keys, inputs, results ?? inputs].some(({ length }) => length !== count)) return undefined
  const shared = rowOf(packed)
  return keys.map((key, index) => {
    const result = results?.[index]
    const row = {
      ...shared,
      input: inputs[index] as Uint8Array,
      startedAtMs: columns.startTimes?.[index] ?? shared.startedAtMs,
      state: result === undefined ? shared.state : { ...shared.state, value: result },
      job: shared.job && { ...shared.job, order: shared.job.order + index },
      startId: columns.startIds?.[index] ?? shared.startId,
      traceContext: columns.traceContexts?.[index] ?? shared.traceContext,
      instance: columns.instances?.[index] ?? shared.instance,
    }
    return { key, row }
  })
}

function drawnKeysOf(segment: string, count: number): string[] {
  if (segment.at(-4) !== '-') return []
  return Array.from({ length: count }, (_, index) => `${segment.slice(0, -1)}.${index.toString(36).padStart(2, '0')}`)
}

/** Empty if the lengths do not fit the bytes. */
function split([lengths, bytes]: JoinedBytes): Uint8Array[] {
  let end = 0
  const items = lengths.map((length) => {
    end += length
    return bytes.subarray(end - length, end)
  })
  return end === bytes.length ? items : []
}
