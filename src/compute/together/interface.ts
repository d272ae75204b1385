/** The arguments of `system.runTogether`. */
import type { Signal } from '../../base/signal.ts'
import type { ProgramOptions } from '../programs/remote-program.ts'

/** One program of `system.runTogether`: its module, and the options of `system.run`. */
export interface TogetherProgram extends Omit<ProgramOptions, 'signal' | 'detached'> {
  readonly module: string | { readonly href: string }
}

/** The options of `system.runTogether`. */
export interface TogetherOptions {
  /** How long to wait until every program has a member. Default 30,000; may be Infinity. */
  readonly timeoutMs?: number
  /** Ends the wait when it aborts, or kills all programs if they have started. */
  readonly signal?: Signal
}
