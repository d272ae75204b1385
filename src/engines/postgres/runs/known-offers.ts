/** What an engine object remembers about the offers of each worker and scope. */
import { randomInt } from 'node:crypto'
import { BoundedMap } from '../../../base/bounded-map.ts'
import type { Offer } from '../../../platform/run-store.ts'
import { workHashOf } from './run-wake-hashes.ts'
import type { MergedClaim } from './merged-claims.ts'

const offersMax = 4_096
/** Ids are above all wake hashes, so that a notification can list both. */
export const offerIdMin: number = 2 ** 32

export interface KnownOffer {
  readonly id: number
  readonly wakeHash: number
  claimedVersion: number
  wokenVersion: number
  /** The time at which its latest answer has told it to claim again. */
  retryMs: number
  /** Its latest answer has left slots free, and no limit has held a run back. */
  isOutOfWork: boolean
  /** One of its recent claims has needed an order, so this many more are ordered without a survey. */
  orderedClaimsLeft: number
  /** The most runs that it has asked for. It stays 1 for a worker that takes fewer than it could, so that a burst spreads. */
  slots: number
  isSpreading: boolean
  /** Set until it is answered. */
  latestClaim: MergedClaim | undefined
}

export class KnownOffers {
  readonly byId: Map<number, KnownOffer> = new BoundedMap(offersMax)
  readonly #byName = new BoundedMap<string, KnownOffer>(offersMax)
  #latest: { readonly offer: Offer; readonly known: KnownOffer } | undefined

  ofWork(wakeHash: number): KnownOffer[] {
    return [...this.byId.values().filter((known) => known.wakeHash === wakeHash)]
  }

  of(offer: Offer): KnownOffer {
    if (this.#latest !== undefined && isSame(this.#latest.offer, offer)) return this.#latest.known
    const { worker, whilePresent, module, queues, routes } = offer
    const name = JSON.stringify([worker, whilePresent, module, queues, routes])
    const known = this.#byName.get(name) ?? {
      id: randomInt(offerIdMin, 2 ** 48),
      wakeHash: workHashOf(module),
      claimedVersion: 0,
      wokenVersion: 0,
      retryMs: Infinity,
      isOutOfWork: false,
      orderedClaimsLeft: 0,
      slots: 1,
      isSpreading: false,
      latestClaim: undefined,
    }
    this.#byName.set(name, known)
    this.byId.set(known.id, known)
    this.#latest = { offer, known }
    return known
  }
}

function isSame(left: Offer, right: Offer): boolean {
  return (
    left.queues === right.queues &&
    left.routes === right.routes &&
    left.module === right.module &&
    left.worker === right.worker &&
    left.whilePresent === right.whilePresent
  )
}
