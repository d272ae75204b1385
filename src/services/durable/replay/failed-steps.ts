/**
 * Decides what another attempt of a failed run has to repeat, and whether it would be sound.
 *
 * It repeats the step whose error was thrown, and every other failure on which no later step depends. Steps that do depend
 * on the failure, as in a `catch` or `finally` block, may have undone the steps before it. If there are such earlier steps,
 * the attempt is refused. If there are none, it begins afresh, and the cleanup may run again under new keys.
 *
 * If the work declares its cleanups, only the steps of `step.cleanup` count as such. Other successes are kept.
 */
import type { RetryObstacle, StepIdentity } from '../../../platform/journal.ts'
import { isOnce, type PendingStep } from './live-steps.ts'
import { hasLost, mayHaveLost, type TrackedStep } from './races.ts'
import { hasEffect } from './step-requests.ts'

interface Ended {
  readonly identity: StepIdentity
  readonly isOnce: boolean
  readonly isMarkedCleanup: boolean
  /** How many steps the function had asked for before this step. */
  readonly number: number
  /** How many steps the function had asked for before it got this step's outcome. */
  readonly askedCount: number
}

interface Failure extends Ended {
  readonly tracked: TrackedStep
  /** The step was cancelled, or left as a straggler, because a concurrent step had failed. */
  readonly isCollateral: boolean
  readonly isResumable: boolean
  /** The function had returned, or a scope has dropped the error. */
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

export interface NextAttempt {
  /**
   * `manual`: only `retry` may start the attempt, since it would repeat a `once` step or retry a child regardless of
   * why the child failed.
   */
  readonly kind: 'sound' | 'manual' | 'unsound'
  /** Set if it is unsound. */
  readonly obstacle?: RetryObstacle
  /** The step whose error was thrown comes last. */
  readonly repeated: readonly StepIdentity[]
  /** How many steps the function had asked for before the failure. */
  readonly from: number
}

export class FailedSteps {
  readonly #failures: Failure[] = []
  /** The steps that have succeeded since the first failure. */
  readonly #successes: Ended[] = []
  #hasEarlierEffect = false
  /** The latest outcome before the function's end, if that was a failure. */
  #latest: Failure | undefined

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
    else this.#successes.push(endedOf(step, askedCount))
  }

  onFailed(
    step: PendingStep,
    askedCount: number,
    { isAfterReturn, isStraggler, hasResult, isResumable }: Circumstances,
  ): void {
    const { tracked, cancellation } = step
    if (!isAfterReturn) this.#latest = undefined
    if (cancellation?.isLoser === true) return
    if (hasResult) this.onDone(step, askedCount, isAfterReturn)
    const failure: Failure = {
      ...endedOf(step, askedCount),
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
   * The failures that concurrent branches may have outlived. Only a replay without their outcomes can tell whether the later
   * steps depend on them. Empty if the order of events is enough.
   */
  inDoubt(cause: StepIdentity | undefined, askedCount: number): StepIdentity[] {
    const own = this.#failures.find(({ identity }) => identity === cause)
    if (own !== undefined && (own.isAnswered || own.askedCount === askedCount)) return []
    const open = this.#failures.filter((failure) => failure === own || isOpen(failure))
    return open.some((failure) => failure.askedCount < askedCount) ? open.map(({ identity }) => identity) : []
  }

  /**
   * @param askedCount - how many steps the function has asked for in all.
   * @param isIndependent - no step depends on the failures that were in doubt.
   */
  nextAttempt(
    cause: StepIdentity | undefined,
    askedCount: number,
    isIndependent: boolean,
    areCleanupsDeclared: boolean,
  ): NextAttempt {
    const own = this.#failures.find(({ identity }) => identity === cause)
    const from = isIndependent ? askedCount : (own?.askedCount ?? askedCount)
    const isTogether = (failure: Failure): boolean => failure.number < from && failure.askedCount >= from
    const together = this.#failures.filter(
      (each) =>
        each !== own &&
        isOpen(each) &&
        (isIndependent || isTogether(each) || (areCleanupsDeclared && each.number >= from)),
    )
    const later = [...this.#successes, ...this.#failures].filter(({ number }) => number >= from)
    const cleanup = later.filter(({ isMarkedCleanup }) => isMarkedCleanup || !areCleanupsDeclared)
    // A wait that was under way at the failure belongs to another branch, whose later steps are not a cleanup.
    const hasEarlier =
      this.#hasEarlierEffect ||
      this.#successes.some((step) => step.number < from && (hasEffect(step.identity) || step.askedCount >= from))
    const others = [...(hasEarlier ? [] : cleanup), ...together].filter((step) => !step.isOnce)
    const repeated = [...others, ...(own ? [own] : [])].map(({ identity }) => identity)
    const cleaner = cleanup.find(({ identity }) => hasEffect(identity))
    const hasCleanedUp = cleaner !== undefined
    if (hasEarlier && hasCleanedUp)
      return { kind: 'unsound', obstacle: { reason: 'cleanup', step: cleaner.identity.name }, repeated, from }
    // The parent's own cleanup may have undone what a cancelled child had done so far.
    const mayResume = (step: Failure): boolean => step.isCollateral && step.isResumable && !hasCleanedUp
    const hasCall = [...together, own].some((step) => step?.identity.type === 'call' && !mayResume(step))
    const hasOnce = own?.isOnce === true || together.some((step) => step.isOnce && step.isCollateral)
    return { kind: hasCall || hasOnce ? 'manual' : 'sound', repeated, from }
  }
}

function endedOf(step: PendingStep, askedCount: number): Ended {
  const { identity, number, cleanupDepth } = step
  return { identity, isOnce: isOnce(step), isMarkedCleanup: cleanupDepth !== undefined, number, askedCount }
}

function isOpen({ isAnswered, isCollateral, tracked }: Failure): boolean {
  return (isCollateral || !isAnswered) && !hasLost(tracked)
}
