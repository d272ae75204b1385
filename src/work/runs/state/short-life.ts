/**
 * The times of one call of `workOff`, by the member's own clock, and what still fits into them.
 *
 * Whatever is claimed *early* in the call has had all the time that a call can give. Later, a run may lack the time that
 * it needs. It is then ready for the next call, under a route that names that time. So a late call does not claim it again,
 * and uses up none of its queue's rate, while the store keeps its place in the order.
 */
import { closeTimeoutMsDefault } from '../../../kernel/closing-time.ts'
import type { Clock } from '../../../platform/clock.ts'
import type { TimeLeft } from '../../model/journal.ts'

/** The end of the time is kept for handing runs back and leaving: this much, or a quarter of a short time. */
const leavingMsMax = 2_000
/** The answer comes this long before the end at the latest, or a twentieth of a short time. */
const answeringMsMax = 100
const earlyShare = 0.1
/** A timer may fire a little before its time. */
const timerSlackMs = 5
/** Needs are rounded up to these times, so that an offer can list their routes. */
const roundedNeedsMs = [...Array.from({ length: 20 }, (_, power) => 2 ** (power + 7)), Infinity]
/** A call ends once it has left so many runs to the next, or it would claim and return a whole backlog. */
const deferredMax = 256
const needPrefix = 'needs '
/** The route of a run that has not fitted a whole call. A priority counts only within a queue, and queues take turns. */
export const lastTurnRoute = 'last turn'

export class ShortLife {
  /** No run or step begins from this time on. */
  stopAtMs = Infinity
  /** The running steps are aborted at this time. */
  cutOffAtMs = Infinity
  answerAtMs = Infinity
  readonly #clock: Clock
  readonly #beganAtMs: number
  #readyAtMs: number
  #forMs = Infinity
  #deferredCount = 0

  constructor(clock: Clock) {
    this.#clock = clock
    this.#beganAtMs = clock.now()
    this.#readyAtMs = this.#beganAtMs
  }

  /** Makes it end within this time from now, unless it ends sooner anyway. */
  limit(forMs: number): void {
    const endMs = this.#clock.now() + forMs
    this.#forMs = Math.min(this.#forMs, Math.round(endMs - this.#beganAtMs))
    this.stopAtMs = Math.min(this.stopAtMs, endMs - Math.min(closeTimeoutMsDefault, forMs / 2))
    this.cutOffAtMs = Math.min(this.cutOffAtMs, endMs - Math.min(leavingMsMax, forMs / 4))
    this.answerAtMs = Math.min(this.answerAtMs, endMs - Math.min(answeringMsMax, forMs / 20))
  }

  /** No call can give a run the time that it needs itself to offer the code, so that does not count. */
  onFirstOffer(): void {
    this.#readyAtMs = this.#clock.now()
  }

  get #earlyUntilMs(): number {
    return this.#readyAtMs + earlyShare * this.#forMs
  }

  isEarly(atMs: number = this.#clock.now()): boolean {
    return atMs <= this.#earlyUntilMs
  }

  /** False if the program closes the system sooner. */
  get isTimeUp(): boolean {
    return this.#clock.now() >= this.cutOffAtMs - timerSlackMs
  }

  onDeferred(): void {
    this.#deferredCount++
  }

  get hasDeferredTooMany(): boolean {
    return this.#deferredCount >= deferredMax
  }

  /** The routes of the runs that need more time than is left. */
  get unfitRoutes(): string[] {
    if (this.isEarly()) return []
    const leftMs = this.cutOffAtMs - this.#clock.now()
    return roundedNeedsMs.filter((ms) => ms > leftMs).map(routeOfNeed)
  }

  /** @param turnAtMs - when the run was claimed, or has last made progress. */
  timeLeftFor(turnAtMs: number): TimeLeft {
    const offsetMs = this.#clock.wallMs() - this.#clock.now()
    return {
      forMs: this.#forMs,
      earlyUntilMs: this.#earlyUntilMs + offsetMs,
      cutOffAtMs: this.cutOffAtMs + offsetMs,
      isEarly: this.isEarly(turnAtMs),
    }
  }
}

export function routeOfNeed(needsMs: number): string {
  return needPrefix + roundedNeedsMs.find((ms) => ms >= needsMs)
}

export function isRouteOfNeed(route: string): boolean {
  return route.startsWith(needPrefix)
}
