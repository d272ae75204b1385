/**
 * The calls of `until` for work, in a store that can try a choice without claiming it.
 *
 * Every waiting worker sees a new run. It leaves the run for a moment to the workers that have waited longer, so that
 * about one of them claims. This only spreads the work and saves commits: the claim decides who gets the run.
 */
import { evictOldest } from '../../base/bounded-map.ts'
import { type Signal, whenAborted } from '../../base/signal.ts'
import type { Cancel, Clock } from '../../platform/clock.ts'
import type { Offer, Scope } from '../../platform/run-store.ts'
import { retryInMsOf } from '../claims/choice.ts'
import { type Candidate, isInScope } from '../claims/lines.ts'
import type { Chosen } from '../claims/queue-choice.ts'
import type { Wake } from '../claims/source.ts'

/** How long a run is left to each worker that has waited longer. */
const graceMs = 50
const graceMsMax = 500
/** The wait of an offer about which nothing is known, for example because its worker's key is absent. */
const blindWaitMs = 1_000
const absentRivalsMax = 1_024

/** A worker that waits for runs. Its id changes whenever it goes to the back. */
export interface Rival extends Scope {
  readonly id: string
}

export interface Prospects {
  /** What a claim would get now. Undefined if only a claim can tell. */
  preview(
    offer: Offer,
    runsMax: number,
  ): { readonly runs: readonly Chosen<Candidate>[]; readonly wake: Wake } | undefined
  /** The workers of the module that have waited longer. */
  rivalsOf(offer: Offer): readonly Rival[]
}

/** How a claim has ended. `clockMs` is its time by the clock of the rates. */
export interface LastClaim {
  readonly retryInMs: number | undefined
  readonly clockMs: number
}

interface Wait {
  readonly offer: Offer
  readonly end: () => void
  /** The run that is left to others until the timer fires. */
  leftKey?: string | undefined
  cancelTimer?: Cancel
}

export class WorkWaits {
  readonly #clock: Pick<Clock, 'after'>
  readonly #prospects: Prospects
  readonly #claims = new WeakMap<Offer, LastClaim>()
  readonly #waits = new Set<Wait>()
  /** The rivals that have not claimed a run which was left to them. */
  readonly #absentRivals = new Set<string>()

  constructor(clock: Pick<Clock, 'after'>, prospects: Prospects) {
    this.#clock = clock
    this.#prospects = prospects
  }

  onClaimed(offer: Offer, claim: LastClaim | undefined): void {
    if (claim === undefined) this.#claims.delete(offer)
    else this.#claims.set(offer, claim)
  }

  until(offer: Offer, signal: Signal): Promise<void> {
    return new Promise((resolve) => {
      const end = (): void => {
        wait.cancelTimer?.()
        this.#waits.delete(wait)
        signal.removeEventListener('abort', end)
        resolve()
      }
      const wait: Wait = { offer, end }
      this.#waits.add(wait)
      whenAborted(signal, end)
      if (!signal.aborted) this.#check(wait)
    })
  }

  /** Call it when runs or queues may have changed. */
  onChanged(): void {
    for (const wait of this.#waits) this.#check(wait)
  }

  endAll(): void {
    for (const wait of this.#waits) wait.end()
  }

  #check(wait: Wait): void {
    const { offer } = wait
    const last = this.#claims.get(offer)
    if (last === undefined) {
      wait.cancelTimer ??= this.#clock.after(blindWaitMs, wait.end, { background: true })
      return
    }
    const preview = this.#prospects.preview(offer, 1)
    if (preview === undefined) return wait.end()
    const [first] = preview.runs
    if (first?.run.key !== wait.leftKey) {
      wait.cancelTimer?.()
      wait.leftKey = undefined
    }
    if (first !== undefined) this.#onRunFound(wait, first)
    else if ((retryInMsOf(preview.wake, offer, last.clockMs) ?? Infinity) < (last.retryInMs ?? Infinity)) wait.end()
  }

  #onRunFound(wait: Wait, { run, line }: Chosen<Candidate>): void {
    const rivals = this.#prospects
      .rivalsOf(wait.offer)
      .filter((rival) => isInScope(rival, line) && !this.#absentRivals.has(rival.id))
    if (rivals.length === 0) return wait.end()
    const preview = this.#prospects.preview(wait.offer, rivals.length + 1)
    if (preview === undefined || preview.runs.length > rivals.length) return wait.end()
    if (wait.leftKey !== undefined) return
    const onUnclaimed = (): void => {
      for (const { id } of rivals) evictOldest(this.#absentRivals.add(id), absentRivalsMax)
      wait.end()
    }
    wait.leftKey = run.key
    wait.cancelTimer = this.#clock.after(Math.min(graceMsMax, graceMs * rivals.length), onUnclaimed, {
      background: true,
    })
  }
}
