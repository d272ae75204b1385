/**
 * Decides which *carried* value a child run gets. That is the value which a work's `middleware.carry` stores with a run
 * at its start, such as a tenant.
 *
 * `step.call` and `step.start` call the child's `carry`, as any other start from that place would. If there is none, or
 * it returns nothing, the request usually gets no value, and the run's owner then gives the child the value of its
 * parent.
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
  // A `carry` may read the current HTTP request, which a run does not have. If the parent uses the same `carry`, its
  // value still suits the child.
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
