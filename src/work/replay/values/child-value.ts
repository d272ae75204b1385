/**
 * The value that a child carries: what a start from the same place would carry. Where the child's `carry` has nothing to say,
 * the request gets no value, and the owner gives the child that of its parent.
 */
import { invalidOption } from '../../../base/cardumen-error.ts'
import { isSameCarriedValue } from '../../../base/codec/comparable-form.ts'
import { carrying } from '../../model/job-options.ts'
import { type WorkTarget, workTargetOf } from '../../model/work-targets.ts'
import type { ChildRequest } from '../step-requests.ts'

const noValue = new Uint8Array(0)

/** Call this in the context of `step.call` or `step.start`. It does not throw, since a replay may find the child started. */
export function withCarriedValue(
  request: ChildRequest,
  parent: WorkTarget | undefined,
  inherited: Uint8Array | undefined,
): ChildRequest {
  const { module = parent?.module, settings = {} } = request
  const middleware = (module === parent?.module ? parent : workTargetOf(request.target))?.middleware
  if (middleware?.carry === undefined || settings.carried !== undefined) return request
  // A `carry` may read a request, which no run has. The parent's value is then still one of its own.
  const mayInherit = inherited === undefined || middleware.carry === parent?.middleware?.carry
  let value: unknown
  try {
    value = middleware.carry()
    // An async `carry` is refused below, and its rejection must not end the process.
    if (value instanceof Promise) value.catch(() => undefined)
    if (value === undefined && mayInherit) return request
    const { carried = noValue } = carrying({}, value, invalidOption)
    return isSameCarriedValue(carried, inherited) ? request : { ...request, settings: { ...settings, carried } }
  } catch (error) {
    return value === undefined && mayInherit ? request : { ...request, refusal: { error } }
  }
}
