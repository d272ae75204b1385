/** The executions of the jobs of one segment, until all have returned or the segment must be unpacked. */
import type { ExecutionEnd } from '../../../../platform/journal.ts'
import type { EarlyExecution } from './early-execution.ts'
import { keysOfJobs, type Segment } from '../state/rows.ts'
import { segmentBytesMax } from '../state/segments.ts'
import { afterExecution, type Parting } from '../state/decisions.ts'

export class SegmentExecution {
  readonly segment: Segment
  readonly keys: readonly string[]
  /** In the order of `keys`. Those that could not begin are missing at the end. */
  readonly executions: EarlyExecution[] = []
  /** Set once its commit or its unpacking is under way. */
  isClosing = false
  readonly #results: Uint8Array[]
  #resultBytes = 0
  #left: number

  constructor(segment: Segment) {
    this.segment = segment
    this.keys = keysOfJobs(segment)
    this.#left = this.keys.length
    this.#results = [...segment.row.jobs.inputs]
  }

  get isDone(): boolean {
    return this.#left === 0
  }

  /** The executions whose result it has not taken. */
  get openCount(): number {
    return this.executions.length - (this.keys.length - this.#left)
  }

  /** Returns false if the job needs a row of its own. */
  take(index: number, end: ExecutionEnd | undefined): boolean {
    if (end?.kind !== 'done' || end.entries.length > 0 || end.unfinished !== undefined) return false
    this.#resultBytes += end.value.length
    if (this.#resultBytes > segmentBytesMax || this.executions[index]?.output !== undefined) return false
    this.#results[index] = end.value
    this.#left--
    return true
  }

  /** The segment ends like one job with an empty result, and has the real results in a column. */
  outcome(version: string, atMs: number): Parting {
    const { row } = this.segment
    const { fields } = afterExecution(row, { kind: 'done', entries: [], value: new Uint8Array(0) }, false, atMs)
    return { ...fields, versions: [version], jobs: { ...row.jobs, results: this.#results } }
  }
}
