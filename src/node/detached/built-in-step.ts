/**
 * A step of a detached program that is attempted until it succeeds. Its entries have no hash of the body, whose minified text differs
 * between releases.
 */
import { type StepContext, type StepOptions, type UndoOption, unhashedKey } from '../../services/durable/replay/step.ts'
import { step } from '../jobs/step.ts'

export function builtInStep<Result>(
  name: string,
  body: (context: StepContext) => Promise<Result>,
  options?: StepOptions & UndoOption<Result>,
): Promise<Result> {
  return step(name, Object.assign(body, { [unhashedKey]: true }), { attempts: Infinity, ...options })
}
