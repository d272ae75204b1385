/**
 * Time for a member: a monotonic clock, timers, and a way to run code after the current turn.
 *
 * Wall-clock time is shown to people (traces, `info`) and decides only one thing: whether a capability has expired,
 * because its expiry was set in wall-clock time, possibly on another machine.
 */
import type { Instant } from '../base/identifiers.ts'

/** Time and timers: the machine's on a host, virtual ones in a simulation. */
export interface Clock {
  /** Monotonic milliseconds, with fractions. */
  now(): Instant
  /** Milliseconds since 1970: the system's time if its engine has a clock, and otherwise the machine's. Both may jump. */
  wallMs(): number
  /** Calls `run` once, after at least `delayMs`. A `background` timer does not keep the process alive. */
  after(delayMs: number, run: () => void, options?: { readonly background?: boolean }): Cancel
  /** Calls `run` after the events and promises that are pending now: the moment to send everything that they produced. */
  soon(run: () => void): void
}

/** Calling it late or twice is harmless. */
export type Cancel = () => void

const dayMs = 86_400_000

/** Like `clock.after`, also for delays beyond the 24 days that one timer can wait. */
export function afterAnyDelay(clock: Clock, delayMs: number, run: () => void): Cancel {
  if (delayMs <= dayMs) return clock.after(delayMs, run)
  let cancel = clock.after(dayMs, () => (cancel = afterAnyDelay(clock, delayMs - dayMs, run)))
  return () => cancel()
}
