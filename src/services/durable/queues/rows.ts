/** The run store has the jobs and settings of a queue. The engine's key `queues/ID` has its path. */
import type { RunCount } from '../../../platform/run-store.ts'
import type { QueueCounts } from '../types.ts'

export const registryPrefix = 'queues/'
export const unfinishedStates = ['waiting', 'ready', 'running'] as const

/** A stopped job counts as failed. One that cleans up is outside the queue's order and limits, and counts as waiting. */
export function countedStateOf({ state, isExempt }: RunCount): keyof QueueCounts {
  if (state === 'failed' || state === 'stopped') return 'failed'
  return isExempt ? 'waiting' : (state as keyof QueueCounts)
}
