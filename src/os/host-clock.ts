/**
 * The real clock and timers.
 */
import { performance } from 'node:perf_hooks'
import type { Cancel, Clock } from '../platform/clock.ts'
import { type Instant, instant } from '../base/identifiers.ts'
import { outsideRequests } from './async-scope.ts'
import { realDateMs } from './own-reading.ts'

/** A power of two, so that adding whole milliseconds is exact. A rounding error would lengthen a deadline on the wire by 1 ms. */
const ticksPerMs = 4_096

export const hostClock: Clock = {
  now(): Instant {
    return instant(Math.floor(performance.now() * ticksPerMs) / ticksPerMs)
  },

  wallMs(): number {
    return realDateMs()
  },

  after(delayMs: number, run: () => void, options?: { readonly background?: boolean }): Cancel {
    const timer = outsideRequests(() => setTimeout(run, delayMs))
    if (options?.background === true) timer.unref()
    return () => clearTimeout(timer)
  },

  soon(run: () => void): void {
    outsideRequests(() => setImmediate(run))
  },
}
