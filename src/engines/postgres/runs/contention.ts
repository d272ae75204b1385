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

export class Contention {
  #queuedShare = 0
  #queuedMs = 0
  #runMs = 0
  #answeredAtMs = -Infinity

  get isBusy(): boolean {
    return this.#queuedShare > queuedShareMax
  }

  onAdded({ runs }: Commanding): void {
    const runMs = runs?.[0] && outcomeAgeMs(runs[0])
    if (runMs !== undefined) this.#runMs = runMs < shortRunMs ? 0 : averaged(this.#runMs, runMs, 2 * longRunMs)
  }

  /** @param queuedMs - unset if the request has found the lock free. */
  onAnswered(queuedMs: number | undefined, nowMs: number): void {
    this.#queuedShare = averaged(this.#queuedShare, queuedMs === undefined ? 0 : 1, 1)
    this.#queuedMs = averaged(this.#queuedMs, queuedMs ?? 0, pauseMsMax)
    this.#answeredAtMs = nowMs
  }

  /** What is left of the pause after the latest answer. */
  pauseMs(nowMs: number): number {
    if (!this.isBusy) return 0
    const bearableMs = (pauseMsMax * (this.#runMs - shortRunMs)) / (longRunMs - shortRunMs)
    const wholeMs = Math.min(pauseFactor * this.#queuedMs, bearableMs, pauseMsMax)
    return Math.max(0, wholeMs - (nowMs - this.#answeredAtMs))
  }
}

/**
 * Only outcomes, and the claims of a worker that has run out of work, wait for a pause. Any other write ends it. So a
 * backlog is not held up, since each of its outcomes comes with a claim that does not wait.
 */
export function mayWait({ then, otherwise, runs, claim }: Commanding): boolean {
  if (then.length > 0 || otherwise !== undefined) return false
  if (runs === undefined) return claim?.wasOutOfWork === true
  return runs.every((write) => (outcomeAgeMs(write) ?? 0) >= shortRunMs)
}

/** Unset unless the write stores a worker's outcome. A cancellation is none, since its caller waits for it. */
function outcomeAgeMs({ put }: RunWrite): number | undefined {
  if (put?.facts.state !== 'done' && put?.facts.state !== 'failed') return undefined
  return put.facts.atMs - put.facts.startedAtMs
}

/** The sample is bounded, so that one outlier or a step of a clock is soon forgotten. */
function averaged(average: number, sample: number, sampleMax: number): number {
  const bounded = sample > 0 ? Math.min(sample, sampleMax) : 0
  return average + (bounded - average) / samplesAveraged
}
