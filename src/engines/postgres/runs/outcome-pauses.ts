/**
 * Lets a worker's outcome wait for the worker's next request, while jobs come often and no process waits for them.
 *
 * A request costs the server several times as much as the outcome in it. A worker with free slots would send one for each
 * outcome, and another for each claim. A worker without free slots sends its outcomes with its claims anyway.
 */
import { outcomeAgeMs } from './contention.ts'
import type { Commanding } from './run-rounds.ts'

export const outcomePauseMsMax = 20
/** If outcomes are further apart, a pause would rarely save a request. */
const gapMsMax = 100
/** After a run was awaited, no outcome waits for this long. */
const restMs = 1_000

export class OutcomePauses {
  #outcomeAtMs = -Infinity
  #awaitedAtMs = -Infinity

  /** Until when the transaction may wait. Call it once, when the transaction is added. */
  dueAtMs({ then, otherwise, runs }: Commanding, nowMs: number): number {
    const ageMs = runs?.length === 1 && runs[0] !== undefined ? outcomeAgeMs(runs[0]) : undefined
    if (ageMs === undefined || then.length > 0 || otherwise !== undefined) return nowMs
    const gapMs = nowMs - this.#outcomeAtMs
    this.#outcomeAtMs = nowMs
    if (gapMs > gapMsMax || nowMs - this.#awaitedAtMs <= restMs) return nowMs
    // A crash repeats a job until its outcome is stored. So a pause at most doubles the time from the run's start to that.
    return nowMs + Math.min(outcomePauseMsMax, ageMs)
  }

  /** Some process has waited for one of this writer's runs, or its queue has limits or a reader of its endings. */
  onAwaited(nowMs: number): void {
    this.#awaitedAtMs = nowMs
  }
}
