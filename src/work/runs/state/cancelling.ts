/**
 * Lets a start or a message deal with a run that is in the middle of being cancelled.
 *
 * A cancellation does not end a run at once if it has begun: the run may first clean up, for example by undoing its
 * steps. Meanwhile it keeps its key, but does no new work. A start or a message for that key therefore fails with
 * `run-cancelling`. A caller that can wait tries again until the cleanup has ended.
 */
import { CardumenError, isCardumenError } from '../../../base/cardumen-error.ts'
import { sleep } from '../../../kernel/sleep.ts'
import type { Clock } from '../../../platform/clock.ts'
import type { Engine } from '../../../platform/engine.ts'
import type { WriteGuard } from '../../../core/store/engine-request.ts'
import { isCancelAsked } from './run-parts.ts'
import { hasEnded, type RunRow, type StoredRun } from './rows.ts'

const pauseMsMin = 20
const pauseMsMax = 1_000

export function isOverdue({ deadlineAtMs = Infinity }: RunRow, nowMs: number): boolean {
  return deadlineAtMs <= nowMs
}

/** Whether the run was cancelled, has missed its deadline or only repeats undos, and has not ended. */
export async function isBeingCancelled(engine: Engine, { key, row }: StoredRun, nowMs: number): Promise<boolean> {
  if (row.endedAs !== undefined) return true
  return !hasEnded(row.state) && (isOverdue(row, nowMs) || (await isCancelAsked(engine, key)))
}

export function cancellingRun(key: string): CardumenError {
  return new CardumenError(
    'run-cancelling',
    `The run ${JSON.stringify(key)} is still cleaning up: try again later, or cancel it with force.`,
  )
}

/** Repeats `attempt` while it fails with `run-cancelling`, until the caller gives up. */
export async function retryWhileCancelling<Answer>(
  clock: Clock,
  guard: WriteGuard,
  attempt: () => Promise<Answer>,
): Promise<Answer> {
  const sinceMs = clock.now()
  for (;;) {
    try {
      return await attempt()
    } catch (error) {
      if (!isCardumenError(error, 'run-cancelling')) throw error
      guard.obstacle = error.message
    }
    await sleep(clock, Math.min(pauseMsMin + (clock.now() - sinceMs) / 10, pauseMsMax), guard.signal)
  }
}
