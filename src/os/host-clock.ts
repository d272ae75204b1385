/**
 * Implements the interface `Clock` with the machine's real time and Node's timers. Cardumen's services read the time
 * and set timers through a `Clock`, so that the simulator can give them a virtual one instead.
 *
 * `now` is monotonic and measures durations, while `wallMs` is the time since 1970. Callbacks run in an empty
 * AsyncLocalStorage context, so they do not inherit that of the request which set the timer.
 */
import { performance } from 'node:perf_hooks'
import type { Cancel, Clock } from '../platform/clock.ts'
import { type Instant, instant } from '../base/identifiers.ts'
import { outsideRequests } from './async-scope.ts'
import { realDateMs } from './own-reading.ts'

/**
 * `now` is rounded down to this fraction of a millisecond. It is a power of two, so that adding whole milliseconds is
 * exact in floating point. A rounding error would lengthen a deadline that is sent to a peer by 1 ms.
 */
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
