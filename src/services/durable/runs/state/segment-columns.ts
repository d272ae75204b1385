/** What differs between the jobs of a segment, and how that is stored. */
import type { TraceContext } from '../../../../platform/tracer.ts'
import { drawnKeysOf, jobCountOf } from './segment-keys.ts'
import { concatBytes } from '../../../../base/bytes.ts'

/** Each column has an item for each job. */
export interface SegmentJobs {
  readonly inputs: readonly Uint8Array[]
  /** The keys of the jobs are left out if they were drawn for the segment. */
  readonly keys?: readonly string[]
  readonly startIds?: readonly (string | undefined)[]
  readonly instances?: readonly (number | undefined)[]
  readonly traceContexts?: readonly (TraceContext | undefined)[]
  readonly startTimes?: readonly (number | undefined)[]
  readonly results?: readonly Uint8Array[]
}

/** Encoding many byte arrays costs several times as much as encoding one. */
type Joined = readonly [lengths: readonly number[], bytes: Uint8Array]

type StoredJobs = Omit<SegmentJobs, 'inputs' | 'results'> & { readonly inputs: Joined; readonly results?: Joined }

/** A segment's inputs are written again with each change of its state. */
const joinedForms = new WeakMap<readonly Uint8Array[], Joined>()

export function storedJobsOf({ inputs, results, ...others }: SegmentJobs): StoredJobs {
  return { ...others, inputs: joined(inputs), ...(results && { results: joined(results) }) }
}

/** Undefined if the columns are malformed, or do not fit the segment's key. */
export function segmentJobsOf(key: string, stored: unknown): SegmentJobs | undefined {
  const { inputs: storedInputs, results: storedResults, ...others } = Object(stored) as Partial<StoredJobs>
  const [inputs, results] = [split(storedInputs), split(storedResults)]
  const columns = [inputs, others.keys ?? drawnKeysOf(key), storedResults === undefined ? inputs : results]
  const isWhole = columns.every((column) => Array.isArray(column) && column.length === jobCountOf(key))
  return isWhole && inputs !== undefined ? { ...others, inputs, ...(results && { results }) } : undefined
}

function joined(parts: readonly Uint8Array[]): Joined {
  return joinedForms.get(parts) ?? [parts.map(({ length }) => length), concatBytes(parts)]
}

function split(column: unknown): Uint8Array[] | undefined {
  const [lengths, bytes] = Array.isArray(column) ? (column as unknown[]) : []
  if (!Array.isArray(lengths) || !(bytes instanceof Uint8Array)) return undefined
  let end = 0
  const parts = (lengths as number[]).map((length) => bytes.subarray(end, (end += length)))
  joinedForms.set(parts, [lengths as number[], bytes])
  return end === bytes.length ? parts : undefined
}
