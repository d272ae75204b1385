/**
 * How quickly the jobs of each function have come back. Slow jobs are dealt out one by one, so that all runners share them.
 * Quick ones go to one runner together, since a batch costs three transactions whatever its size.
 */
import { BoundedMap } from '../../../base/bounded-map.ts'

/** A runner gets about this much work before the next has its turn. */
const turnMs = 100
const turnJobsMax = 1_024
const functionsMax = 256

interface Pace {
  readonly jobsPerTurn: number
  /** Most jobs of its latest batch were claimed: they had steps, or took long. */
  readonly isSlow: boolean
}

const unknown: Pace = { jobsPerTurn: 1, isSlow: false }

export class Paces {
  readonly #paces = new BoundedMap<string, Pace>(functionsMax)

  of(functionName: string): Pace {
    return this.#paces.get(functionName) ?? unknown
  }

  /** A small batch mostly measures the engine, so only a late one lowers the pace. Each quick job raises it by at most one. */
  onBatchEnded(functionNames: Iterable<string>, jobs: number, claimed: number, elapsedMs: number): void {
    const isSlow = claimed > jobs / 2
    const measured = isSlow ? 1 : Math.floor((turnMs * jobs) / Math.max(1, elapsedMs))
    for (const name of functionNames) {
      const { jobsPerTurn } = this.of(name)
      const kept = Math.ceil(jobsPerTurn / (isSlow || elapsedMs > turnMs ? 4 : 1))
      const raised = Math.min(turnJobsMax, measured, jobsPerTurn + jobs)
      this.#paces.set(name, { jobsPerTurn: Math.max(kept, raised), isSlow })
    }
  }
}
