/**
 * Decides how long a worker's outcomes and claims may wait for each other. A request costs the server and the worker
 * several times as much as one job in it, so fewer requests leave more of the machine to the jobs.
 *
 * | pause              | applies                                                      | lasts at most                    |
 * |--------------------|--------------------------------------------------------------|----------------------------------|
 * | of a lone outcome  | while jobs end often, and nothing waits for their ends       | 20 ms, or as long as its run has |
 * | in a *stream*      | while claims bring several runs, and those have hardly waited | 12 ms, or two requests           |
 * | beside a busy lock | see `contention.ts`                                          | 12 ms                            |
 *
 * Any other write ends a pause, and takes the waiting ones along. A backlog is not a stream, since there each pause would
 * leave slots idle.
 */
import { averaged, Contention, isOutcomeOrClaim, outcomeAgeMs, pauseMsMax } from './contention.ts'
import type { Commanding } from './run-rounds.ts'

export const outcomePauseMsMax = 20
/** If outcomes are further apart, a pause would rarely save a request. */
const gapMsMax = 100
/** After a run was awaited, only a busy lock causes pauses for this long. */
const restMs = 1_000
/** In a stream, requests bring at least this many runs on average. */
const streamRunsMin = 3
/** A worker whose runs have waited longer for their claim has fallen behind. */
export const streamWaitMsMax = 50
const requestsPerPause = 2

/** What a writer has learned from the answer to a request. */
export interface Pace {
  readonly tookMs: number
  /** Unset if the request has found its locks free. */
  readonly queuedMs: number | undefined
  readonly claimedCount: number
  /** How long one of the claimed runs was due. */
  readonly waitedMs: number
  /** Some process has waited for one of its runs. */
  readonly isAwaited: boolean
  /** One of its queues has limits, or a reader of its endings. */
  readonly hasSettings: boolean
}

export class Pacing {
  readonly #contention = new Contention()
  #outcomeAtMs = -Infinity
  #awaitedAtMs = -Infinity
  /** When an end has last mattered to a caller or a queue. */
  #neededAtMs = -Infinity
  #requestMs = 0
  #runsPerRequest = 0
  #isBehind = false
  #streamPauseEndMs = -Infinity

  get isLockBusy(): boolean {
    return this.#contention.isBusy
  }

  /** Returns until when the transaction may wait even without a further reason. */
  onAdded(transaction: Commanding, nowMs: number): number {
    const { then, otherwise, runs } = transaction
    this.#contention.onAdded(transaction, nowMs)
    const ageMs = runs?.length === 1 && runs[0] !== undefined ? outcomeAgeMs(runs[0]) : undefined
    if (ageMs === undefined || then.length > 0 || otherwise !== undefined) return nowMs
    const gapMs = nowMs - this.#outcomeAtMs
    this.#outcomeAtMs = nowMs
    if (gapMs > gapMsMax || nowMs - this.#neededAtMs <= restMs) return nowMs
    // A crash repeats a job until its outcome is stored. So a pause at most doubles the time from the run's start to that.
    return nowMs + Math.min(outcomePauseMsMax, ageMs)
  }

  onAnswered({ tookMs, queuedMs, claimedCount, waitedMs, isAwaited, hasSettings }: Pace, nowMs: number): void {
    this.#contention.onAnswered(queuedMs, claimedCount, nowMs)
    if (isAwaited) this.#awaitedAtMs = nowMs
    if (isAwaited || hasSettings) this.#neededAtMs = nowMs
    if (claimedCount > 0) this.#isBehind = waitedMs > streamWaitMsMax
    this.#requestMs = averaged(this.#requestMs, tookMs, pauseMsMax / requestsPerPause)
    this.#runsPerRequest = averaged(this.#runsPerRequest, claimedCount, 4 * streamRunsMin)
    const isStream = this.#runsPerRequest >= streamRunsMin && !this.#isBehind && nowMs - this.#awaitedAtMs > restMs
    this.#streamPauseEndMs = isStream ? nowMs + requestsPerPause * this.#requestMs : -Infinity
  }

  /** How much longer the transaction may wait. @param dueAtMs - what `onAdded` has returned for it. */
  pauseMs(transaction: Commanding, dueAtMs: number, nowMs: number): number {
    const streamMs = mayGrow(transaction) ? this.#streamPauseEndMs - nowMs : 0
    return Math.max(dueAtMs - nowMs, streamMs, this.#contention.pauseMs(transaction, nowMs))
  }
}

/** Nothing can join a claim for all of a worker's slots. */
function mayGrow(transaction: Commanding): boolean {
  const { claim } = transaction
  return isOutcomeOrClaim(transaction) && (claim === undefined || claim.offer.runsMax < (claim.slots ?? 1))
}
