/** Offers and the changes of queues, as commands of a request. */
import type { Among, Offer, QueueChange, Scope } from '../../../platform/run-store.ts'
import { indexed } from '../wire.ts'
import { workMarkOf } from './marks.ts'
import { indexedName, jsonBytes, jsonIfCut, jsonNumber } from './records.ts'
import type { Command } from './run-rounds.ts'

/** @param listener - unset if the worker gets no notifications. */
export function claimCommand(offer: Offer, id: number, listener: number | undefined): Command {
  return {
    kind: 'claim',
    id,
    listener,
    scope: packedScope(offer),
    work_mark: workMarkOf(offer.module),
    worker: jsonBytes(offer.worker),
    present_key: jsonBytes(indexed(offer.whilePresent)),
    now_ms: offer.nowMs,
    runs_max: offer.runsMax,
    after_queue: jsonBytes(offer.afterQueue),
    others: offer.others.map((other) => ({
      ...packedScope(other, other.slots),
      workers: other.workers?.map(jsonBytes),
    })),
    label: jsonBytes(offer.label),
    marked: offer.marked.map(jsonBytes),
  }
}

export function queueCommand(id: string, change: QueueChange): Command {
  return { kind: change.kind, id: jsonBytes(id), ...columnsOf(change) }
}

function packedScope({ module, queues, routes }: Scope, slots?: number): object {
  const namesOf = (among: Among): string[] => ('only' in among ? among.only : among.except).map(jsonBytes)
  return {
    module: jsonBytes(module),
    has_only_queues: 'only' in queues,
    queues: namesOf(queues),
    has_only_routes: 'only' in routes,
    routes: namesOf(routes),
    slots: jsonNumber(slots),
  }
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
    case 'resume':
    case 'forget':
      return {}
  }
}
