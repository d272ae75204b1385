/**
 * The time of a test. It stands still while code runs, and jumps to the next timer when nothing does. Code that outlasts a
 * time limit in real time makes it jump too.
 *
 * A test runner may fake the global timers, so the real ones are taken when this module loads.
 */
import timers from 'node:timers'
import { instant } from '../../base/identifiers.ts'
import { unobserved } from '../node/run-activities.ts'
import type { Cancel, Clock } from '../../platform/clock.ts'
import { outsideSteps } from '../replay/step.ts'

const { setImmediate, setTimeout, clearTimeout } = timers

const realDelayMsMax = 2 ** 31 - 1

/** As on a worker, the turn does not belong to the function that has caused it. */
function soon(run: () => void): void {
  outsideSteps(() => unobserved(() => setImmediate(run)))
}

/** A real timer, which does not hold the time of a test. */
export function afterRealTime(delayMs: number, run: () => void): Cancel {
  const timer = unobserved(() => setTimeout(run, delayMs))
  return () => clearTimeout(timer)
}

interface Timer {
  readonly atMs: number
  readonly run: () => void
}

export class TestTime {
  readonly clock: Clock
  /** Real timers, during which the test's time stands still. */
  readonly activityClock: Pick<Clock, 'after'> = {
    after: (delayMs, run) => {
      const release = this.hold()
      const onDue = (): void => {
        run()
        release()
      }
      const timer = unobserved(() => setTimeout(onDue, delayMs))
      return () => {
        clearTimeout(timer)
        release()
      }
    },
  }
  nowMs: number
  readonly #timers = new Set<Timer>()
  readonly #onIdle: (() => void)[] = []
  #busyCount = 0

  constructor(nowMs: number) {
    this.nowMs = nowMs
    this.clock = {
      now: () => instant(this.nowMs),
      wallMs: () => this.nowMs,
      after: (delayMs, run) => {
        const timer = { atMs: this.nowMs + Math.max(0, delayMs), run }
        this.#timers.add(timer)
        return () => void this.#timers.delete(timer)
      },
      soon: (run) => {
        const release = this.hold()
        soon(() => {
          run()
          release()
        })
      },
    }
  }

  /** Time stands still until the returned function is called. Calling that twice is harmless. */
  hold(): () => void {
    let isHeld = true
    this.#busyCount++
    return () => {
      if (!isHeld) return
      isHeld = false
      // The code that held the time may have resolved promises, whose reactions hold it again.
      if (--this.#busyCount === 0) soon(() => this.#tellIfIdle())
    }
  }

  /** Unless it is cancelled, lets the time until `atMs` pass once that has passed in reality. */
  passInRealTime(atMs: number): Cancel {
    const delayMs = Math.max(0, atMs - this.nowMs)
    if (delayMs > realDelayMsMax) return () => undefined
    const onDue = (): void => {
      let hasFired = true
      while (hasFired) hasFired = this.fireNext(atMs)
    }
    return afterRealTime(delayMs, onDue)
  }

  /** Resolves when no code runs. */
  idle(): Promise<void> {
    return new Promise((resolve) => {
      this.#onIdle.push(resolve)
      soon(() => this.#tellIfIdle())
    })
  }

  /** Jumps to the next timer and fires it. If none is due by `untilMs`, returns false and leaves the time unchanged. */
  fireNext(untilMs = Infinity): boolean {
    let next: Timer | undefined
    for (const timer of this.#timers) if (timer.atMs <= untilMs && timer.atMs < (next?.atMs ?? Infinity)) next = timer
    if (next === undefined) return false
    this.#timers.delete(next)
    this.nowMs = Math.max(this.nowMs, next.atMs)
    next.run()
    return true
  }

  #tellIfIdle(): void {
    if (this.#busyCount === 0) for (const resolve of this.#onIdle.splice(0)) resolve()
  }
}
