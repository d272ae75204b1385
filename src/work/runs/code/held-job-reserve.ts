/**
 * Implements the option `claimAhead`, with which a worker prefetches jobs. It claims more runs than it has free slots,
 * so that one request to the store serves many short jobs. The extra runs are *held* in this *reserve*, of which each
 * `serve` call has its own. The store shows them as running, but they have not begun.
 *
 * A held run gets the next free slot. It is given back if it has waited too long, or if it is *recalled*, as when a
 * caller cancels it or pauses its queue.
 *
 * Prefetching is used only while there is a backlog of short runs. It pauses for a second after any sign that it may be
 * keeping a run from another worker, getting around a limit, or delaying a caller.
 */
import type { Cancel, Clock } from '../../../platform/clock.ts'
import { type Claimed, runsPerClaimMax } from '../../../platform/run-store.ts'
import type { Slots } from './work-slots.ts'

/**
 * The longest that a run is held, counted from the sending of the claim. It must stay below `claimFreshMs`, since a
 * caller that recalls a run waits no longer than that (`../state/fresh-claims.ts`).
 */
export const heldMsMax = 500
/** The reserve is as large as the number of short runs that have ended in this period and the one before. */
const periodMs = 100
const shortMsMax = 2 * periodMs
const restMs = 1_000
/** An outcome waits at most this long for the next claim. */
const outcomeDelayMsMax = 20

export interface HeldRun {
  readonly sentAtMs: number
  /** Called once. With true, the run must take a slot at once. With false, it must be given back. */
  leave(hasSlot: boolean): void
}

export class Reserve {
  readonly #slots: Slots
  readonly #runsPerSlot: number
  readonly #clock: Clock
  readonly #held: HeldRun[] = []
  /** How many runs the unanswered claims ahead may bring. */
  #promised = 0
  /** The latest claim was full. */
  #hasBacklog = false
  #ends = { period: 0, current: 0, previous: 0 }
  #restsUntilMs = -Infinity
  #isClosed = false
  #hasTimer = false
  #outcomes: (PromiseWithResolvers<void> & { readonly cancel: Cancel }) | undefined

  constructor(slots: Slots, runsPerSlot: number, clock: Clock) {
    this.#slots = slots
    this.#runsPerSlot = runsPerSlot
    this.#clock = clock
  }

  /**
   * How many runs a claim ahead may take. It is 0 until half of the reserve is used, so that claims are large.
   * Undefined if the next claim must be an ordinary one.
   */
  get room(): number | undefined {
    if (!this.#hasBacklog || this.#clock.now() < this.#restsUntilMs) return undefined
    const { current, previous } = this.#recentEnds()
    const size = Math.min(this.#slots.count * this.#runsPerSlot, current + previous)
    if (size === 0) return undefined
    const room = size + this.#slots.free - this.#held.length - this.#promised
    return room >= Math.min(size / 2, runsPerClaimMax) ? room : 0
  }

  /** Accounts for a claim ahead while it is unanswered. */
  take(count: number): void {
    this.#promised += count
  }

  release(count: number): void {
    this.#promised -= count
  }

  /** Call this after every claim, once its runs are held. */
  onClaimed({ runs, hasMetLimits }: Claimed, runsMax: number): void {
    this.#hasBacklog = runs.length === runsMax
    if (hasMetLimits === true || this.#isClosed) this.recallAll()
  }

  hold(run: HeldRun): void {
    this.#held.push(run)
  }

  /** Gives the free slots to held runs. Call it whenever there may be more of either. */
  fillSlots(): void {
    // Timers are late after a pause of the process.
    if (this.#msUntilExpiry() <= 0) this.recallAll()
    while (this.#slots.free > 0 && this.#held.length > 0) this.#held.shift()?.leave(true)
    if (this.#held.length === 0) this.#sendOutcomes()
    else if (!this.#hasTimer) this.#setTimer()
  }

  onRunEnded(tookMs: number): void {
    if (tookMs <= shortMsMax) this.#recentEnds().current++
  }

  /** Resolves when the next claim is due, so that an outcome can share its commit. Undefined if that is now. */
  untilNextClaim(): Promise<void> | undefined {
    if (this.#held.length === 0 || this.room !== 0) this.#sendOutcomes()
    else
      this.#outcomes ??= {
        ...Promise.withResolvers<void>(),
        cancel: this.#clock.after(outcomeDelayMsMax, () => this.#sendOutcomes()),
      }
    return this.#outcomes?.promise
  }

  /**
   * Gives a held run back. Prefetching then pauses, so that this member does not take the run again before the caller
   * that wants it has acted.
   */
  recall(run: HeldRun): void {
    const index = this.#held.indexOf(run)
    if (index < 0) return
    this.#restsUntilMs = this.#clock.now() + restMs
    this.#held.splice(index, 1)
    run.leave(false)
  }

  recallAll(): void {
    this.#restsUntilMs = this.#clock.now() + restMs
    for (const run of this.#held.splice(0)) run.leave(false)
    this.#sendOutcomes()
  }

  close(): void {
    this.#isClosed = true
    this.recallAll()
  }

  #msUntilExpiry(): number {
    const [first] = this.#held
    return first === undefined ? Infinity : first.sentAtMs + heldMsMax - this.#clock.now()
  }

  #setTimer(): void {
    const onTimer = (): void => {
      this.#hasTimer = false
      this.fillSlots()
    }
    this.#hasTimer = true
    this.#clock.after(this.#msUntilExpiry(), onTimer, { background: true })
  }

  #recentEnds(): { current: number; readonly previous: number } {
    const period = Math.floor(this.#clock.now() / periodMs)
    const { period: latest, current } = this.#ends
    if (period !== latest) this.#ends = { period, current: 0, previous: period === latest + 1 ? current : 0 }
    return this.#ends
  }

  #sendOutcomes(): void {
    this.#outcomes?.cancel()
    this.#outcomes?.resolve()
    this.#outcomes = undefined
  }
}
