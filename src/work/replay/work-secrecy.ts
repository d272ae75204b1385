/**
 * Passes two options of `defineWork` to the thread that executes its runs. `redact` is a hook that removes secrets from
 * errors and log lines before they are stored, and `logs: false` stores no lines at all.
 */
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
  // A replay calls the hook less often, so the times and random values that the hook reads must not be recorded for the
  // run.
  return { redaction: redact && new Redaction((text, context) => outsideSteps(() => redact(text, context))), logs }
}
