/**
 * The interface through which `choice.ts` reads a run store when it chooses the runs for a worker's claim. Stores
 * implement it on their own tables, and so share one algorithm. All answers must come from one snapshot, and the choice
 * changes nothing.
 *
 * `lines.ts` defines *lanes* and *lines*, the sets in which runs wait. A run *has a slot* if it already counts against
 * its queue's concurrency limit without running. That is so if it was *interrupted*, for example by the death of its
 * worker, or if it keeps or borrows a slot under `keepSlot`.
 */
import type { GroupLimits, RecentStarts } from '../../platform/run-store.ts'
import type { Candidate, Lane, Line } from './lines.ts'
import type { QueueState } from './queue-state.ts'

/** In place of a group, this stands for the whole queue. The runs without a group have no limits of their own. */
export const wholeQueue = ''

/** A store, as one offer sees it. Iterators are read only as far as needed. */
export interface ClaimSource<Run extends Candidate> {
  /** The current time by the store's own clock, which rate limits use. */
  readonly clockMs: number
  /** Greater than in all earlier claims. */
  readonly version: number
  /** The queues that may have a run for the offer. They begin with the first after `afterQueue`, and wrap around. */
  queues(): Iterable<QueueSource<Run>>
  runningOf(module: string): readonly LaneCount[]
}

export interface QueueSource<Run extends Candidate> {
  readonly id: string
  readonly state: QueueState
  readonly hasGroupLimits: boolean
  limitsOf(group: string): GroupLimits | undefined
  startsOf(group: string): RecentStarts
  holdersOf(group: string): Holders
  interrupted(): readonly (LaneCount & Pick<Line, 'state'>)[]
  keepsSlot(key: string): boolean
  /**
   * The due runs that have a slot, in the order of `compareRuns`. Of those not yet due, at least each lane's first.
   * It may include runs whose older rows have a slot only for their keys.
   */
  runsWithSlot(): Iterable<Run>
  /** The waiting or ready runs of the queue that may borrow the slot of the run with this key. */
  borrowersOf(key: string): readonly Run[]
  /**
   * Each iterator has lines of one wanted lane, in the order of `compareLines`. It may leave out lines that are known
   * to be blocked (`QueueChoice.blockedLines`).
   */
  lines(isWanted: (lane: Lane) => boolean): readonly Iterator<Line, void>[]
  linesOf(group: string): Iterable<Line>
  runsOf(line: Line): Iterator<Run, void>
}

export interface LaneCount extends Lane {
  /** Running runs are also counted by their owners. */
  readonly owner?: string | undefined
  readonly count: number
}

/**
 * The runs that count against a concurrency limit. A run that is exempt from its queue's limits counts only as `kept`.
 */
export interface Holders {
  running: number
  /** The interrupted runs that are ready. */
  interrupted: number
  /** The interrupted runs that are waiting. */
  backingOff: number
  kept: number
}

/** When time alone may let a run begin: by the offer's clock, and by that of the rates. Each may be Infinity. */
export interface Wake {
  readonly dueMs: number
  readonly rateMs: number
}

export const never: Wake = { dueMs: Infinity, rateMs: Infinity }

export function earlierOf(left: Wake, right: Wake): Wake {
  return { dueMs: Math.min(left.dueMs, right.dueMs), rateMs: Math.min(left.rateMs, right.rateMs) }
}
