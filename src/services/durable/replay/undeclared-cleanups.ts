/**
 * The default mode of cleanups, for a work without `cleanups: 'declared'`.
 *
 * Any step after a cancellation may belong to a `catch` or `finally`, so it runs. Cancelled code must therefore get an
 * error before its next step, even from a body that has succeeded (`abort` in `live-steps.ts`). Code that does not throw
 * that error on may have done ordinary work, and is reported.
 */
import { isCardumenError } from '../../../base/cardumen-error.ts'
import type { StepIdentity } from '../../../platform/journal.ts'
import { hasEffect } from '../journal/entries.ts'
import type { Cancellable } from './cancellable.ts'
import type { Branch } from './live-steps.ts'
import { subjectOf } from './plain-awaits.ts'
import type { StepErrors } from './step-errors.ts'
import { labelOf } from './step-requests.ts'

const cure = "put its cleanup in step.cleanup, and give its work the option cleanups: 'declared'."

export class UndeclaredCleanups {
  /** The code has caught the run's cancellation and gone on, so its later steps may be ordinary work. */
  hasSwallowed = false
  readonly #root: Cancellable
  readonly #errors: StepErrors
  readonly #remarks: string[]

  constructor(root: Cancellable, errors: StepErrors, remarks: string[]) {
    this.#root = root
    this.#errors = errors
    this.#remarks = remarks
  }

  /** Whether this step of cancelled code has to throw the cancellation, because no earlier step has. */
  refuses(name: string, branch: Branch | undefined): boolean {
    if (branch?.isUnaware === true && branch.state === 'running') {
      branch.isUnaware = false
      branch.cancelled?.add(name)
      this.#remarks.push(`${subjectOf(branch)} was cancelled between steps, so "${name}" did not run: ${cure}`)
      return true
    }
    const late = branch?.lineage.find(({ hasLateResult }) => hasLateResult)
    if (late === undefined) return false
    late.cancelled?.add(name)
    // Steps that are asked for together are all refused.
    void Promise.resolve().then(() => (late.hasLateResult = false))
    return true
  }

  /** @param cancelled - the cancelled branches and run around the step. */
  onAsked(step: StepIdentity, cancelled: readonly Cancellable[]): void {
    if (hasEffect(step)) for (const each of cancelled) each.wentOnWith ??= step
  }

  /** A branch or the function has ended, or was left. If it has thrown its cancellation, its later steps were a cleanup. */
  onEnded(branch: Branch | undefined, thrown: unknown): void {
    if (this.#isCancellation(thrown)) return
    const { wentOnWith } = branch ?? this.#root
    if (this.#root.cancellation !== undefined) this.hasSwallowed ||= branch === undefined || wentOnWith !== undefined
    if (wentOnWith !== undefined)
      this.#remarks.push(
        `${subjectOf(branch)} caught its cancellation and went on with ${labelOf(wentOnWith)}: ${cure}`,
      )
  }

  /** The timeout of a step has the same code as the deadline of its run. */
  #isCancellation(error: unknown): boolean {
    if (isCardumenError(error, 'cancelled')) return true
    return isCardumenError(error, 'timed-out') && this.#errors.stepThatCaused(error) === undefined
  }
}
