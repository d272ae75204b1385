/** What programs see of leadership. It has no server: candidates queue in the engine, as for a lock. */
import type { Signal } from '../../base/signal.ts'

/** The options of `system.lead`. */
export interface LeadOptions {
  /** Withdraws the candidate, whether it waits or leads. */
  readonly signal?: Signal | undefined
  /** The candidate with the greatest number leads; among equals, the one that came first. Default 0. */
  readonly priority?: number | undefined
}

/** One member's time as the leader. */
export interface Term {
  /** Greater than the token of every earlier term. Send it with each write, so that the store can refuse a former leader. */
  readonly token: number
  /** Aborts when the work must stop; `reason` says why. */
  readonly signal: Signal
}

/** The current leader of a path. */
export interface Leader {
  /** The name of the member. */
  readonly member: string
  readonly token: number
  readonly priority: number
}
