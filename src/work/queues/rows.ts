/**
 * Says where a queue is stored, and how its jobs are counted for `queue.describe()` and the tools.
 *
 * The run store has the queue's jobs and limits, under the queue's id. The engine's key `queues/ID` has its path, so
 * that all queues can be listed. A job counts as `held` if a worker has prefetched it (`claimAhead`) and it waits there
 * for a slot.
 */
import type { CountOrHeld } from '../runs/client.ts'
import type { QueueCounts } from '../run-types.ts'

export const registryPrefix = 'queues/'
export const unfinishedStates = ['waiting', 'ready', 'running'] as const

/** A stopped job counts as failed. One that cleans up is outside the queue's order and limits, and counts as waiting. */
export function countedStateOf({ state, isExempt }: CountOrHeld): keyof QueueCounts {
  if (state === 'failed' || state === 'stopped') return 'failed'
  return isExempt ? 'waiting' : (state as keyof QueueCounts)
}

export function queueCountsOf(found: readonly CountOrHeld[]): QueueCounts {
  const counts = { ready: 0, running: 0, waiting: 0, failed: 0, held: 0 }
  for (const each of found) counts[countedStateOf(each)] += each.count
  const { held, ...others } = counts
  return held === 0 ? others : counts
}
