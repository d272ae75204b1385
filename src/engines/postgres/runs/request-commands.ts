/** Offers and the changes of queues, as commands of a request. */
import type { Among, Offer, QueueChange } from '../../../platform/run-store.ts'
import { packBytes, type Packer } from '../connection/packer.ts'
import { indexed } from '../system/binary-values.ts'
import { workHashOf } from './run-wake-hashes.ts'
import { indexedName, jsonBytes, jsonIfCut, jsonNumber } from './run-parameters.ts'

/** A change of a queue or a removal of expired runs, which travels as JSON. */
export interface Command {
  readonly kind: string
  readonly [column: string]: unknown
}

export interface Claim {
  readonly offer: Offer
  /** All offers of one worker and scope have the same id. */
  readonly id: number
  /** Unset if the worker gets no notifications. */
  readonly listener: number | undefined
  /** The system's time as this process knows it. The server compares it with its clock. */
  readonly sentAtMs: number
  /** See `KnownOffer.slots`. */
  readonly slots?: number
  /** It is ordered without a survey. */
  readonly expectsOrder?: boolean
  /** It looks after the lanes, and is ordered if they need that. */
  readonly isReview?: boolean
  /** See `KnownOffer.isOutOfWork`. The server does not get it. */
  readonly wasOutOfWork?: boolean
}

export const offerFieldCount = 14
const scopeFieldCount = 7
const packedOthers = new WeakMap<Offer['others'], Buffer>()

/** Packs the fields of the type `offer`. */
export function packOffer(packer: Packer, claim: Claim): void {
  const { offer, id, listener, sentAtMs } = claim
  packer.bigint(listener)
  packer.float(offer.nowMs)
  packer.composed(offer.nowMs, packTurnTime)
  // The stored type has no field for it, so the sign says whether the worker has more room.
  packer.int(offer.hasMoreRoom === true ? -offer.runsMax : offer.runsMax)
  packer.bytes(offer.afterQueue)
  packer.bytes(offer.label)
  packer.array(offer.marked, packBytes)
  // Other workers matter only under limits, so a claim ahead is told by their absence.
  packer.bytes(offer.isAhead === true ? null : othersOf(offer))
  packer.bigint(id)
  packer.record(scopeFieldCount, claim, packScope)
  packer.int(workHashOf(offer.module))
  packer.bytes(offer.worker)
  packer.bytes(indexed(offer.whilePresent))
  packer.float(sentAtMs)
}

function packTurnTime(packer: Packer, nowMs: number): void {
  packer.rawOrdered(nowMs)
  packer.rawByte(0xff)
}

function packScope(packer: Packer, { offer: { module, queues, routes }, slots = 1 }: Claim): void {
  packer.bytes(module)
  packer.bool('only' in queues)
  packer.array(namesOf(queues), packBytes)
  packer.bool('only' in routes)
  packer.array(namesOf(routes), packBytes)
  packer.float(slots)
  // Only the scopes of others have workers.
  packer.null()
}

function othersOf({ others }: Offer): Buffer {
  const known = packedOthers.get(others)
  if (known !== undefined) return known
  const scopes = others.map(({ module, queues, routes, slots, workers }) => ({
    module: jsonBytes(module),
    has_only_queues: 'only' in queues,
    queues: namesOf(queues).map(jsonBytes),
    has_only_routes: 'only' in routes,
    routes: namesOf(routes).map(jsonBytes),
    slots: jsonNumber(slots),
    workers: workers?.map(jsonBytes),
  }))
  const packed = Buffer.from(JSON.stringify(scopes))
  packedOthers.set(others, packed)
  return packed
}

function namesOf(among: Among): readonly string[] {
  return 'only' in among ? among.only : among.except
}

export function queueCommand(id: string, change: QueueChange): Command {
  return { kind: change.kind, id: jsonBytes(id), ...columnsOf(change) }
}

function columnsOf(change: QueueChange): object {
  switch (change.kind) {
    case 'limit':
      return {
        concurrency: jsonNumber(change.limits.concurrency),
        rate_calls: jsonNumber(change.limits.rate?.calls),
        rate_ms: jsonNumber(change.limits.rate?.perMs),
        group_concurrency: jsonNumber(change.limits.perGroup),
        group_rate_calls: jsonNumber(change.limits.ratePerGroup?.calls),
        group_rate_ms: jsonNumber(change.limits.ratePerGroup?.perMs),
        keep_slot: change.limits.keepSlot,
        only: change.only,
      }
    case 'limit-group':
      return {
        group_id: jsonBytes(indexedName(change.group)),
        long_group: jsonIfCut(change.group, indexedName(change.group)),
        concurrency: jsonNumber(change.limits.concurrency),
        rate_calls: jsonNumber(change.limits.rate?.calls),
        rate_ms: jsonNumber(change.limits.rate?.perMs),
      }
    case 'pause':
      return { paused_until_ms: jsonNumber(change.untilMs) }
    case 'hold':
      return { held_until_ms: jsonNumber(change.untilMs) }
    case 'restore-starts':
      return {
        group_id: jsonBytes(indexedName(change.group ?? '')),
        starts_ms: change.starts.map(([atMs]) => atMs),
        start_counts: change.starts.map(([, count]) => count),
      }
    case 'forget-runs':
      return { keys: change.keys.map(jsonBytes), groups: change.groups.map((group) => jsonBytes(indexedName(group))) }
    case 'resume':
    case 'forget':
      return {}
  }
}
