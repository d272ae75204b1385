/**
 * Lets an idle worker on SQLite sleep until it is worth asking for jobs again. It implements `RunStore.until` for the
 * subject `work`.
 *
 * A worker asks for jobs with a *claim*, whose *offer* says which runs it can take and how many. If slots stay free, it
 * waits here. A process that commits a new job picks a waiting worker and rings its *bell*, a small file that the
 * worker watches (`waiting-workers.ts`). That ends the wait without any query.
 *
 * A ring may be lost, or go to a worker that then does not claim. So from time to time, each wait also checks in the
 * database whether another claim could get more. Such a check is called a *look*.
 */
import type { Signal } from '../../../base/signal.ts'
import type { Wake } from '../../../run-store/claims/source.ts'
import type { Offer } from '../../../platform/run-store.ts'
import { listenToNamedBell } from '../commit-doorbell.ts'
import type { Queries } from './run-queries.ts'
import { readLatestVersion } from './run-rows.ts'
import { mayGetMore } from './table-choice.ts'
import { bellOf, isWaiting } from './waiting-workers.ts'

/** How long to wait if the claim has left no `ClaimEnd` to compare with, as when the worker's own row was missing. */
const blindWaitMs = 1_000

/** The state of the store at the end of a claim. Later checks compare with it to see whether anything is new. */
export interface ClaimEnd {
  readonly version: number
  readonly wake: Wake
}

interface Bell {
  rings: number
  readonly stopListening: () => void
}

interface Claim {
  readonly offer: Offer
  readonly bell: Bell
  readonly ringsBefore: number
  readonly looksBefore: number
  end: ClaimEnd | undefined
}

/** Returns undefined if the file cannot be read. */
type Read = (read: (queries: Queries) => boolean) => boolean | undefined

export class WorkerWaits {
  readonly #folder: string
  readonly #read: Read
  readonly #bells = new Map<string, Bell>()
  readonly #claims = new WeakMap<Offer, Claim>()
  /** The claim of each wait, by the function that ends the wait. */
  readonly #waits = new Map<() => void, Claim | undefined>()
  #looks = 0

  constructor(bellFolder: string, read: Read) {
    this.#folder = bellFolder
    this.#read = read
  }

  /** Call it before the claim is sent, so that no ring is missed. Set `end` when it is answered. */
  onClaiming(offer: Offer): Pick<Claim, 'end'> {
    const name = bellOf(offer)
    const bell = this.#bells.get(name) ?? this.#listenTo(name)
    const claim: Claim = { offer, bell, ringsBefore: bell.rings, looksBefore: this.#looks, end: undefined }
    this.#claims.set(offer, claim)
    return claim
  }

  until(offer: Offer, signal: Signal): Promise<void> {
    const claim = this.#claims.get(offer)
    if (claim !== undefined && claim.bell.rings > claim.ringsBefore) return Promise.resolve()
    if (claim !== undefined && this.#looks > claim.looksBefore && this.#isWorthRepeating(claim))
      return Promise.resolve()
    return new Promise((resolve) => {
      const end = (): void => {
        clearTimeout(timer)
        this.#waits.delete(end)
        signal.removeEventListener('abort', end)
        resolve()
      }
      const timer = claim?.end === undefined ? setTimeout(end, blindWaitMs).unref() : undefined
      this.#waits.set(end, claim)
      signal.addEventListener('abort', end)
    })
  }

  /** Ends the waits for which another claim is worthwhile. It must be called within a second of any commit. */
  look(): void {
    this.#looks++
    for (const [end, claim] of this.#waits) if (claim !== undefined && this.#isWorthRepeating(claim)) end()
  }

  endAll(): void {
    for (const end of this.#waits.keys()) end()
  }

  stopListening(): void {
    for (const bell of this.#bells.values()) bell.stopListening()
  }

  #isWorthRepeating({ offer, end }: Claim): boolean | undefined {
    if (end === undefined) return false
    return this.#read(
      (queries) =>
        readLatestVersion(queries) > end.version &&
        (!isWaiting(queries, offer) || mayGetMore(queries, offer, end.wake)),
    )
  }

  #listenTo(name: string): Bell {
    const onRing = (): void => {
      bell.rings++
      for (const [end, claim] of this.#waits) if (claim?.bell === bell) end()
    }
    const onPoll = (): void => {
      for (const [end, claim] of this.#waits) if (claim?.bell === bell && this.#isWorthRepeating(claim)) end()
    }
    const bell: Bell = { rings: 0, stopListening: listenToNamedBell(this.#folder, name, onRing, onPoll) }
    this.#bells.set(name, bell)
    return bell
  }
}
