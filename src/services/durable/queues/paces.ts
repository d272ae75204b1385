/**
 * How quickly the jobs of each function have come back. Slow jobs are dealt out one by one, each to a free slot. Quick ones
 * go to one worker together, and wait there for its slots, since each would take less time than its hand-out.
 */
import { BoundedMap } from '../../../base/bounded-map.ts'
import type { BatchPace } from '../runs/state/interface.ts'

/** A worker gets about this much work before the next has its turn. */
const turnMs = 100
const turnJobsMax = 1_024
/** A slot has about this much work waiting for it. */
const aheadMs = 100
const aheadJobsMax = 1_440
/** Jobs are quick if they take less than this, plus the time of the jobs with which they share their thread. */
const quickMs = 10
const quickMsPerSlot = 0.5
/** A job with steps is taken to wait this long in its slot for its claim. */
const claimMs = 3
const functionsMax = 256

export interface Pace {
  readonly jobsPerTurn: number
  /** Most jobs of its latest batch were claimed: they had steps, or took long. */
  readonly isSlow: boolean
  /** The time for which a job has its slot. */
  readonly jobMs: number
  /** The number of jobs on which that time rests. */
  readonly sampleCount: number
}

const unknown: Pace = { jobsPerTurn: 1, isSlow: false, jobMs: Infinity, sampleCount: 0 }

/** How many jobs may be handed out for so many slots, whether or not these are free. */
export function jobsAheadOf({ sampleCount, jobMs }: Pace, slots: number): number {
  if (slots <= 0 || jobMs > Math.min(turnMs, quickMs + slots * quickMsPerSlot)) return 0
  return Math.min(aheadJobsMax, 4 * sampleCount, Math.floor(slots * (1 + aheadMs / jobMs)))
}

/** Counts the quick jobs with steps like those without. */
export function withSteppedAsReturned(pace: BatchPace): BatchPace {
  const { claimed, returned, busyMs, isGivingBack, stepped } = pace
  if (stepped === undefined || isGivingBack) return pace
  return {
    claimed: claimed - stepped.count,
    returned: returned + stepped.count,
    busyMs: busyMs + stepped.busyMs + stepped.count * claimMs,
    isGivingBack,
  }
}

export class Paces {
  readonly #paces = new BoundedMap<string, Pace>(functionsMax)

  of(functionName = ''): Pace {
    return this.#paces.get(functionName) ?? unknown
  }

  /** A small batch mostly measures the engine, so only a late one lowers the pace. Each quick job raises it by at most three. */
  onBatch(
    functionNames: Iterable<string>,
    { claimed, returned, busyMs, isGivingBack }: BatchPace,
    elapsedMs: number,
  ): void {
    const jobs = claimed + returned
    if (jobs === 0) return
    const isSlow = claimed > returned
    const measured = isSlow ? 1 : Math.floor((turnMs * jobs) / Math.max(1, elapsedMs))
    const latestMs = isSlow || (isGivingBack && claimed > 0) ? Infinity : busyMs / returned
    for (const name of functionNames) {
      const { jobsPerTurn, jobMs, sampleCount } = this.of(name)
      const kept = Math.ceil(jobsPerTurn / (isSlow || elapsedMs > turnMs ? 4 : 1))
      const raised = Math.min(turnJobsMax, measured, jobsPerTurn + 3 * jobs)
      const meanMs = jobMs === Infinity ? latestMs : (3 * jobMs + latestMs) / 4
      this.#paces.set(name, {
        jobsPerTurn: Math.max(kept, raised),
        isSlow,
        jobMs: meanMs,
        sampleCount: meanMs === Infinity ? 0 : sampleCount + returned,
      })
    }
  }
}
