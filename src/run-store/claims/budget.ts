/**
 * Enforces the concurrency limit and the rate limit of one queue, or of one group within a queue, while the store
 * chooses the runs for a worker's claim (`queue-choice.ts`).
 *
 * A budget begins with the stored counts, and adds each run that the claim chooses, so that one claim of many runs
 * cannot exceed a limit. It lasts only for that claim.
 *
 * Some runs already *have a slot* under the concurrency limit, such as one whose worker died. Such a run has to wait
 * only for the running runs. Any other run also has to leave those slots free.
 */
import type { Rate, RecentStarts, RunFacts, RunState } from '../../platform/run-store.ts'
import type { Candidate } from './lines.ts'
import { nextStartAtMs } from './rate.ts'
import { type Holders, never, type QueueSource, type Wake, wholeQueue } from './source.ts'

export class Budget {
  readonly rate: Rate | undefined
  readonly concurrency: number
  readonly #keepsSlots: boolean
  readonly #holders: Holders
  readonly #starts: RecentStarts
  readonly #clockMs: number
  #taken = 0

  constructor(queue: QueueSource<Candidate>, group: string, clockMs: number) {
    const { limits } = queue.state
    const own = group !== wholeQueue && queue.hasGroupLimits ? queue.limitsOf(group) : undefined
    this.rate = group === wholeQueue ? limits.rate : (own?.rate ?? limits.ratePerGroup)
    this.concurrency = (group === wholeQueue ? limits.concurrency : (own?.concurrency ?? limits.perGroup)) ?? Infinity
    this.#keepsSlots = limits.keepSlot === true
    this.#holders =
      this.concurrency < Infinity
        ? { ...queue.holdersOf(group) }
        : { running: 0, interrupted: 0, backingOff: 0, kept: 0 }
    this.#starts = this.rate === undefined ? [] : queue.startsOf(group)
    this.#clockMs = clockMs
  }

  get isLimited(): boolean {
    return this.rate !== undefined || this.concurrency < Infinity
  }

  /**
   * Undefined if another run may begin now. Otherwise the time when the rate allows one, or `never` if a slot must
   * become free first.
   */
  blockedUntil(hasSlot: boolean): Wake | undefined {
    if (this.#slotsUsed(hasSlot) >= this.concurrency) return never
    const rateMs = this.rate && nextStartAtMs(this.#starts, this.rate, this.#clockMs, this.#taken)
    return rateMs === undefined ? undefined : { dueMs: Infinity, rateMs }
  }

  /** @param keepsSlot - whether the run keeps a slot once it is claimed. */
  take(facts: RunFacts, keepsSlot: boolean): void {
    this.#taken++
    this.#holders.running++
    if (facts.isInterrupted) this.removeInterrupted(facts.state, 1)
    this.#holders.kept += Number(keepsSlot) - Number(facts.keepsSlot === true)
  }

  removeInterrupted(state: RunState, count: number): void {
    this.#holders[state === 'waiting' ? 'backingOff' : 'interrupted'] -= count
  }

  #slotsUsed(hasSlot: boolean): number {
    const { running, interrupted, backingOff, kept } = this.#holders
    if (hasSlot) return running
    if (this.#keepsSlots) return Math.max(running, kept)
    return running + interrupted + (this.concurrency === 1 ? backingOff : 0)
  }
}
