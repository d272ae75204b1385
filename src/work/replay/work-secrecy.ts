/** What the options `redact` and `logs` of a work mean for the thread that executes its runs. */
import { type Redact, Redaction } from '../../base/redaction.ts'
import { outsideSteps } from './step.ts'

/** Both are unset for the functions of a module. */
export interface Secrecy {
  readonly redaction?: Redaction | undefined
  /** If false, printed lines are not stored. */
  readonly logs?: boolean | undefined
}

export function secrecyOf(options: {
  readonly redact?: Redact | undefined
  readonly logs?: boolean | undefined
}): Secrecy {
  const { redact, logs } = options
  // A replay calls the hook less often, so the times and random values that it reads must not be those of the run.
  return { redaction: redact && new Redaction((text, context) => outsideSteps(() => redact(text, context))), logs }
}
