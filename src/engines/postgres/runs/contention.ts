/**
 * How busy the lines' lock is, as one writer finds it.
 *
 * Each request costs the lock a fixed time, however little it carries. While the lock is busy, a worker therefore
 * *pauses* after an answer, so that its next writes share a request. They would otherwise queue in the server, where
 * nothing can join them.
 */
import type { RunWrite } from '../../../platform/run-store.ts'
import type { Commanding } from './run-rounds.ts'

/** Each average covers about this many requests or outcomes. */
const samplesAveraged = 16
/** The lock is busy if a larger share of the requests has to queue for it. */
const queuedShareMax = 0.25
/** Above this share it is *saturated*: while one writer pauses, the others keep it in use. */
const saturatedShare = 0.8
/** A pause lasts at most this many times as long as a request queues. So it shrinks as it relieves the lock. */
const pauseFactor = 12
export const pauseMsMax = 12
/**
 * Callers that await one short run after another would be slowed by a pause, and would start nothing that could join
 * it. So the pause grows from zero to its limit between these times from a run's start to its end. After
 * one short run, it must grow again.
 */
export const shortRunMs = 20
const longRunMs = 60
/** If a worker's outcomes are further apart, too few writes would join a pause to make up for it. */
const gapMsMax = 15

export class Contention {
  #queuedShare = 0
  #queuedMs = 0
  #runMs = 0
  #gapMs = gapMsMax
  #outcomeAtMs = -Infinity
  #answeredAtMs = -Infinity
  /** The runs that the latest answer has brought, less the outcomes since. */
  #expectedOutcomes = 0

  get isBusy(): boolean {
    return this.#queuedShare > queuedShareMax
  }

  onAdded({ runs }: Commanding, nowMs: number): void {
    const runMs = runs?.[0] && outcomeAgeMs(runs[0])
    if (runMs === undefined) return
    this.#expectedOutcomes--
    this.#gapMs = averaged(this.#gapMs, nowMs - this.#outcomeAtMs, 4 * gapMsMax)
    this.#outcomeAtMs = nowMs
    this.#runMs = runMs < shortRunMs ? 0 : averaged(this.#runMs, runMs, 2 * longRunMs)
  }

  /** @param queuedMs - unset if the request has found the lock free. */
  onAnswered(queuedMs: number | undefined, claimedCount: number, nowMs: number): void {
    this.#queuedShare = averaged(this.#queuedShare, queuedMs === undefined ? 0 : 1, 1)
    this.#queuedMs = averaged(this.#queuedMs, queuedMs ?? 0, pauseMsMax)
    this.#answeredAtMs = nowMs
    this.#expectedOutcomes = claimedCount
  }

  /** How much longer a transaction may wait. A pause counts from the latest answer. */
  pauseMs(transaction: Commanding, nowMs: number): number {
    if (!this.isBusy || !isOutcomeOrClaim(transaction)) return 0
    const wholeMs = Math.max(isUnhurried(transaction) ? this.#unhurriedPauseMs() : 0, this.#backlogPauseMs())
    return Math.max(0, wholeMs - (nowMs - this.#answeredAtMs))
  }

  #unhurriedPauseMs(): number {
    if (this.#gapMs > gapMsMax) return 0
    const bearableMs = (pauseMsMax * (this.#runMs - shortRunMs)) / (longRunMs - shortRunMs)
    return Math.min(pauseFactor * this.#queuedMs, bearableMs, pauseMsMax)
  }

  /**
   * Short runs end while their worker's next request queues, so its slots would split into two halves that take turns.
   * It waits for the other half, though no longer than that would queue.
   */
  #backlogPauseMs(): number {
    return this.#queuedShare > saturatedShare && this.#expectedOutcomes > 0 ? this.#queuedMs : 0
  }
}

export function isOutcomeOrClaim({ then, otherwise, runs, claim }: Commanding): boolean {
  if (then.length > 0 || otherwise !== undefined) return false
  if (runs === undefined) return claim !== undefined
  return runs.length > 0 && runs.every((write) => outcomeAgeMs(write) !== undefined)
}

/** Each outcome of a backlog comes with a claim that is in a hurry, and so goes with that. */
function isUnhurried({ runs, claim }: Commanding): boolean {
  return runs?.every((write) => (outcomeAgeMs(write) ?? 0) >= shortRunMs) ?? claim?.wasOutOfWork === true
}

/** Unset unless the write stores a worker's outcome. A cancellation is none, since its caller waits for it. */
export function outcomeAgeMs({ put }: RunWrite): number | undefined {
  if (put?.facts.state !== 'done' && put?.facts.state !== 'failed') return undefined
  return put.facts.atMs - put.facts.startedAtMs
}

/** The sample is bounded, so that one outlier or a step of a clock is soon forgotten. */
export function averaged(average: number, sample: number, sampleMax: number): number {
  const bounded = sample > 0 ? Math.min(sample, sampleMax) : 0
  return average + (bounded - average) / samplesAveraged
}
