/**
 * Collects the steps that have failed in one call of a durable function, and the steps that came after them.
 *
 * If the function throws, the *judge* (`../../journal/journal-judge.ts`) uses these to decide which steps another
 * attempt must repeat, and whether that is safe. It may not be, if the function has reacted to a failure with a step
 * that undid earlier work.
 *
 * A failure is *collateral* if the step was cancelled, or was a *straggler*, one that was still running when its
 * `Promise.all` rejected. `tracked` says whether a step has lost a `Promise.race`. `askedCount` is how many steps the
 * function had asked for at the time.
 */
import type { StepIdentity } from '../../model/journal.ts'
import type { AskedStep, EndedStep, FailedStep, Failure } from '../../journal/dependencies.ts'
import { hasEffect } from '../../journal/entries.ts'
import { isOnce, type PendingStep } from '../live-steps.ts'
import { hasLost, mayHaveLost, type TrackedStep } from '../waiting/races.ts'

interface TrackedFailure extends Omit<FailedStep, 'isOpen'> {
  readonly tracked: TrackedStep
  /** The function had already returned, or a `step.all` or `step.race` has discarded the error. */
  isDropped: boolean
  /** The function has reacted to it with another step. */
  isAnswered: boolean
}

interface Circumstances {
  readonly isAfterReturn: boolean
  readonly isStraggler: boolean
  /** Its body has succeeded after an abort. Another attempt gets that result. */
  readonly hasResult: boolean
  /** For a call: its child has succeeded, was never started, or can continue where it was cancelled. */
  readonly isResumable: boolean
}

export class FailedSteps {
  readonly #failures: TrackedFailure[] = []
  /** The steps that have succeeded since the first failure. */
  readonly #successes: EndedStep[] = []
  #hasEarlierEffect = false
  /** The latest outcome before the function's end, if that was a failure. */
  #latest: TrackedFailure | undefined

  get isEmpty(): boolean {
    return this.#failures.length === 0
  }

  get latest(): StepIdentity | undefined {
    return this.#latest?.identity
  }

  /** The failures that the function has never looked at, or could not. */
  get unnoticed(): StepIdentity[] {
    return this.#failures
      .filter(({ tracked, isDropped }) => !tracked.input.isUsed || (isDropped && !mayHaveLost(tracked)))
      .filter(({ isCollateral }) => !isCollateral)
      .map(({ identity }) => identity)
  }

  onAsked(): void {
    if (this.#latest !== undefined) this.#latest.isAnswered = true
  }

  onDone(step: PendingStep, askedCount: number, isAfterReturn: boolean): void {
    if (!isAfterReturn) this.#latest = undefined
    if (this.isEmpty) this.#hasEarlierEffect ||= hasEffect(step.identity)
    else this.#successes.push({ ...askedStepOf(step), askedCount })
  }

  /**
   * Notes a step that has thrown. The cancelled loser of a `step.race` is not a failure. A step that threw although its
   * body succeeded counts both as a success and as a failure.
   */
  onFailed(
    step: PendingStep,
    askedCount: number,
    { isAfterReturn, isStraggler, hasResult, isResumable }: Circumstances,
  ): void {
    const { tracked, cancellation } = step
    if (!isAfterReturn) this.#latest = undefined
    if (cancellation?.isLoser === true) return
    if (hasResult) this.onDone(step, askedCount, isAfterReturn)
    const failure: TrackedFailure = {
      ...askedStepOf(step),
      askedCount,
      isOnce: isOnce(step) && !hasResult,
      tracked,
      isCollateral: cancellation !== undefined || isStraggler,
      isResumable,
      isDropped: isAfterReturn,
      isAnswered: false,
    }
    this.#failures.push(failure)
    if (!isAfterReturn) this.#latest = failure
  }

  onDropped(step: StepIdentity | undefined): void {
    const failure = this.#failures.findLast(({ identity }) => identity === step)
    if (failure !== undefined) failure.isDropped = true
  }

  /**
   * The failures for which it is unclear whether the later steps were reactions, or belong to concurrent branches. Only
   * a replay without these outcomes can tell. Empty if the order of events is enough.
   */
  inDoubt(cause: StepIdentity | undefined, askedCount: number): StepIdentity[] {
    const own = this.#failures.find(({ identity }) => identity === cause)
    if (own !== undefined && (own.isAnswered || own.askedCount === askedCount)) return []
    const open = this.#failures.filter((failure) => failure === own || isOpen(failure))
    return open.some((failure) => failure.askedCount < askedCount) ? open.map(({ identity }) => identity) : []
  }

  get outcomes(): Pick<Failure, 'failures' | 'successes' | 'hasEarlierEffect'> {
    const failures = this.#failures.map((failure) => ({ ...failure, isOpen: isOpen(failure) }))
    return { failures, successes: this.#successes, hasEarlierEffect: this.#hasEarlierEffect }
  }
}

/** What the judge needs of a step. Unlike the step itself, this keeps no body or result alive. */
export function askedStepOf(step: PendingStep): AskedStep {
  const { id, identity, number, branch, cleanupDepth } = step
  return { id, identity, number, branch, isOnce: isOnce(step), isCleanup: cleanupDepth !== undefined }
}

/**
 * Whether the failure may still be the cause of the run's: the function has not dealt with it, and it has lost no race.
 */
function isOpen({ isAnswered, isCollateral, tracked }: TrackedFailure): boolean {
  return (isCollateral || !isAnswered) && !hasLost(tracked)
}
