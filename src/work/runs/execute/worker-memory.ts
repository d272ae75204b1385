/**
 * What a worker remembers about runs between their executions. It only saves work, so losing it is harmless.
 *
 * When a run begins to wait, its thread may keep the suspended function in memory. The run is then called *warm*. This
 * cache notes how long the journal was at that moment. If the same worker claims the run again, it reads only the later
 * entries, and the function continues without a replay from the top (`owned-run.ts`).
 */
import { BoundedMap } from '../../../base/bounded-map.ts'
import type { OfferedCode } from '../code/code.ts'
import { journalIdOf, type RunRow } from '../state/rows.ts'

const warmRunsMax = 4_096

/** The end of a run's journal when its function was suspended and kept in a thread's memory. */
export interface WarmPosition {
  readonly executionId: number
  readonly pages: number
  readonly tailLength: number
  readonly identity: string
}

export class WorkerMemory {
  executionCount = 0
  /** The searches of `stranded-jobs.ts` that are under way. */
  readonly strandedSearches = new Set<string>()
  readonly #positions = new BoundedMap<string, WarmPosition>(warmRunsMax)

  onWarm(key: string, row: RunRow, code: OfferedCode, executionId: number): void {
    this.#positions.set(key, {
      executionId,
      pages: row.pages,
      tailLength: row.tail.length,
      identity: identityOf(row, code),
    })
  }

  /** Undefined unless all later entries are of the same run, and were written by this version of the code. */
  takePosition(key: string, row: RunRow, code: OfferedCode): WarmPosition | undefined {
    const position = this.#positions.get(key)
    if (position === undefined) return undefined
    this.#positions.delete(key)
    const hasGrown = row.pages !== position.pages || row.tail.length !== position.tailLength
    const fits = position.identity === identityOf(row, code) && (!hasGrown || row.versions.at(-1) === code.version)
    return fits ? position : undefined
  }
}

function identityOf(row: RunRow, { version }: OfferedCode): string {
  return `${journalIdOf({ row })} ${version} ${row.versions.join()}`
}
