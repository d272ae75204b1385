/**
 * A cancelled run must reach its records, or it would miss the undos and cleanups that belong to them. But it must not begin a
 * step that changed code has added before those records. So it passes over such a step, and the function gets this result.
 */
import { CardumenError } from '../../../base/cardumen-error.ts'
import type { StepIdentity } from '../../model/journal.ts'
import { labelOf } from '../step-requests.ts'

export function passedOverError(step: StepIdentity): CardumenError {
  const message = `The ${labelOf(step)} was added to the code of a run that was then cancelled, so it did not begin and has no result.`
  return new CardumenError('cancelled', message, { executed: 'no' })
}

/** Has every field, and throws when it is converted, listed or called. So no cleanup sends an invented value to another system. */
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
