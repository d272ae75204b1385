/**
 * Watches a durable function from the moment at which it gets its cancellation.
 *
 * The function may then still take steps to clean up, but only after the cancelled steps have stopped. This class notes
 * those further steps, from which it is later decided whether a retry is safe. It also reports two problems to the
 * run's owner: cancelled code that does not stop, and a loop that catches the cancellation and asks for the same step
 * again.
 */
import type { Cancel, Clock } from '../../../platform/clock.ts'
import type { StepIdentity } from '../../model/journal.ts'
import { hasEffect } from '../../journal/entries.ts'
import type { Located } from '../changed-code/step-locations.ts'
import { labelOf, listOf } from '../step-requests.ts'

/**
 * The *grace period*: the time that aborted code gets to end. After that, a cancelled run reports the code as a
 * problem, or ends without waiting if nothing depends on the code.
 */
export const graceMs = 5_000
const repetitionsReported = 10

export class Cleanup {
  /**
   * The first of the cancelled steps that the function has asked for again. Only older runs can (`plain-cleanups.ts`).
   */
  repeated: StepIdentity | undefined
  /** How many steps the function had asked for when it was cancelled. */
  readonly from: number
  /** The first step with an effect that it has asked for since. */
  firstEffect: StepIdentity | undefined
  /** The steps of `step.cleanup` since the cancellation. */
  readonly steps: Located[] = []
  /** `overdue`: the grace period of the cancelled code is over. `reported`: the run's owner has been told so. */
  #stopping: 'due' | 'overdue' | 'reported' | 'over' = 'due'
  #repetitions = 0
  readonly close: Cancel
  readonly #stems: ReadonlySet<string>
  readonly #report: (problem: string | undefined) => void

  /** @param names - the names of the steps that were cancelled. */
  constructor(
    names: readonly string[],
    from: number,
    clock: Clock,
    report: (problem: string | undefined) => void,
    onOverdue: () => void,
  ) {
    this.from = from
    this.#stems = new Set(names.map(stemOf))
    this.#report = report
    this.close = clock.after(graceMs, () => {
      if (this.#stopping === 'due') this.#stopping = 'overdue'
      onOverdue()
    })
  }

  get isOverdue(): boolean {
    return this.#stopping !== 'due'
  }

  /** A loop without a wait cannot be told from a cleanup of many items, so it is only reported. */
  onAsked(asked: Located, isMarked: boolean): void {
    const step = asked.identity
    if (isMarked) this.steps.push(asked)
    if (hasEffect(step)) this.firstEffect ??= step
    if (isMarked || !this.#stems.has(stemOf(step.name))) return
    this.repeated ??= step
    if (++this.#repetitions !== repetitionsReported) return
    this.#report(
      `The run was cancelled, but asks for ${labelOf(step)} again and again: rethrow the error, or cancel the run with force.`,
    )
  }

  /** Whether cancelled code or children have yet to end. It tells the owner if that code takes long. */
  isStopping(code: readonly string[], hasChildren: boolean): boolean {
    if (this.#stopping === 'over') return false
    if (code.length > 0 && this.#stopping === 'overdue') {
      this.#stopping = 'reported'
      this.#report(
        `The run was cancelled, but ${listOf(code)} has not ended: pass the signal to what it awaits, or cancel the run with force.`,
      )
    }
    if (code.length > 0) return true
    if (this.#stopping === 'reported') this.#report(undefined)
    this.#stopping = hasChildren ? 'due' : 'over'
    return hasChildren
  }
}

/** Masks the numbers in a name, since the step names in a loop often differ only in a number. */
function stemOf(name: string): string {
  return name.replace(/\d+/g, '0')
}
