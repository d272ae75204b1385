/**
 * Checks progress after faults stop: every operation that was in progress when the last fault ended, or was invoked
 * later, completes within a limit. A reported failure counts as completion; silence does not.
 */
import { checkNumber } from '../../base/option-checks.ts'
import { type CertainVerdict, held, violated } from './verdict.ts'

const claim = 'progress'

/** An operation, and when it completed, for `checkProgress`. */
export interface Attempt {
  readonly operation: string
  readonly invokedMs: number
  /** Undefined if the operation had not completed when the run ended. */
  readonly completedMs?: number
}

/** The times within which `checkProgress` expects operations to complete. */
export interface ProgressBounds {
  readonly faultsEndedMs: number
  readonly withinMs: number
  /** When the run ended. Operations that were not yet due by then are not judged. */
  readonly endedMs: number
}

/** Checks that operations complete in time once the faults have ended. */
export function checkProgress(
  attempts: readonly Attempt[],
  { faultsEndedMs, withinMs, endedMs }: ProgressBounds,
): CertainVerdict {
  for (const [name, ms] of Object.entries({ faultsEndedMs, withinMs, endedMs }))
    checkNumber(name, ms, { kind: 'number', allowsInfinity: true })
  for (const { operation, invokedMs, completedMs } of attempts) {
    const dueMs = Math.max(invokedMs, faultsEndedMs) + withinMs
    if (completedMs !== undefined && completedMs <= dueMs) continue
    if (completedMs === undefined && endedMs < dueMs) continue
    const what = completedMs === undefined ? `had not completed at ${endedMs} ms` : `completed at ${completedMs} ms`
    return violated(
      claim,
      `${operation}, invoked at ${invokedMs} ms, ${what}; faults ended at ${faultsEndedMs} ms, and it was due at ${dueMs} ms.`,
    )
  }
  return held
}
