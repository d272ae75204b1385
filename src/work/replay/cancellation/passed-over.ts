/**
 * Handles a step that a new release has added to a function, when the function's run is cancelled.
 *
 * The cancelled run must replay all its records, or it would miss the undos and cleanups that belong to them. But it
 * must not begin new work, such as an added step that comes before those records. So it *passes over* that step, and
 * the function gets a placeholder instead of a result, which throws this error when it is used.
 */
import { CardumenError } from '../../../base/cardumen-error.ts'
import type { StepIdentity } from '../../model/journal.ts'
import { labelOf } from '../step-requests.ts'

export function passedOverError(step: StepIdentity): CardumenError {
  const message = `The ${labelOf(step)} was added to the code of a run that was then cancelled, so it did not begin and has no result.`
  return new CardumenError('cancelled', message, { executed: 'no' })
}

/**
 * The placeholder. Any field can be read, but converting, listing or calling it throws, so no cleanup can send it
 * anywhere.
 */
export function absentResultOf(step: StepIdentity): unknown {
  const refuse = (): never => {
    throw passedOverError(step)
  }
  const proxy: unknown = new Proxy(() => undefined, {
    get: (_, key) => (key === 'then' ? undefined : proxy),
    apply: refuse,
    has: refuse,
    ownKeys: refuse,
  })
  return proxy
}
