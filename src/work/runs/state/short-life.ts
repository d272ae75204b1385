/**
 * Tracks the time that is left in one call of `system.workOff`. With that call, a short-lived process such as a
 * serverless function executes runs for a limited time, and then leaves. The worker asks this class whether a run still
 * fits, and when to stop. All times are by the member's own clock.
 *
 * A run that is claimed *early*, in the first tenth of the time, gets all the time that any call could give it. Later,
 * a run may need more than is left. It is then *deferred*: it becomes ready for the next call.
 *
 * A deferred run gets a *route*, a label by which claims select runs, that names the time it needs. A worker with less
 * time leaves that route out of its claims. So it neither claims the run again nor uses up the queue's rate limit, and
 * the run keeps its position in the queue.
 */
import { closeTimeoutMsDefault } from '../../../kernel/closing-time.ts'
import type { Clock } from '../../../platform/clock.ts'
import type { TimeLeft } from '../../model/journal.ts'

/**
 * The time that is reserved at the end for handing runs back and leaving. A short call reserves a quarter of its time.
 */
const leavingMsMax = 2_000
/** `workOff` returns at least this long before its time is up. A short call leaves a twentieth of its time. */
const answeringMsMax = 100
const earlyShare = 0.1
/** A timer may fire a little before its time. */
const timerSlackMs = 5
/** The time that a run needs is rounded up to one of these, so that there are few enough routes for a claim to list. */
const roundedNeedsMs = [...Array.from({ length: 20 }, (_, power) => 2 ** (power + 7)), Infinity]
/** A call ends once it has deferred this many runs. Otherwise it would claim and give back a whole backlog. */
const deferredMax = 256
const needPrefix = 'needs '
/**
 * The route of a run that was too long for a whole call, and now goes after all other work. A low priority alone would
 * not do that, since priorities count only within a queue.
 */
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

  /**
   * Call this when the worker first asks for runs. The early period counts from then, since every call needs some time
   * to get ready.
   */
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
