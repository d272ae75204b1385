/**
 * A worker sends a claim for each slot that becomes free. The unsent claims of one worker and scope become one, at the
 * position of the last, so that the server executes the writes between them as one set, and chooses once.
 */
import { type Claimed, hasLeftRoom, type Offer, runsPerClaimMax } from '../../../platform/run-store.ts'
import type { Commanding } from './run-rounds.ts'

export interface Caller {
  readonly offer: Offer
  readonly resolve: (claimed: Claimed) => void
  readonly reject: (error: unknown) => void
}

export interface MergedClaim {
  readonly offer: Offer
  readonly callers: readonly Caller[]
  readonly transaction: Commanding
}

/** Both offers are of one worker and scope. */
export function mayMerge(earlier: Offer, later: Offer): boolean {
  return (
    earlier.runsMax + later.runsMax <= runsPerClaimMax &&
    earlier.others === later.others &&
    earlier.label === later.label &&
    earlier.isAhead === later.isAhead &&
    earlier.hasMoreRoom !== true &&
    later.hasMoreRoom !== true &&
    earlier.marked.length === later.marked.length &&
    earlier.marked.every((name, index) => name === later.marked[index])
  )
}

/** A claim may be overtaken by other claims, and by writes that name their runs' versions, such as steps and ends. */
export function mayOvertakeClaim({ then, otherwise, runs, claim }: Commanding): boolean {
  if (then.length > 0 || otherwise !== undefined) return false
  return runs?.every(({ ifVersion }) => ifVersion !== undefined) ?? claim !== undefined
}

export function merged(earlier: Offer, later: Offer): Offer {
  return {
    ...later,
    runsMax: earlier.runsMax + later.runsMax,
    isFollowUp: earlier.isFollowUp === true && later.isFollowUp === true,
  }
}

/** Answers the callers in their order. */
export function divide(
  callers: readonly Caller[],
  all: Claimed['runs'],
  retryMs: number,
  flags: Pick<Claimed, 'isUnlimited' | 'hasMetLimits' | 'isExhausted'>,
): void {
  let first = 0
  for (const { offer, resolve } of callers) {
    const runs = all.slice(first, first + offer.runsMax)
    const isFinal = !hasLeftRoom(offer, { runs, ...flags }) || retryMs === Infinity
    const retryInMs = isFinal ? undefined : Math.max(0, retryMs - offer.nowMs)
    resolve({ runs, retryInMs, ...flags })
    first += offer.runsMax
  }
}
