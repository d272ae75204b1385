/** What a store keeps of a queue beside its runs, and how a `QueueChange` changes it. */
import type { GroupLimits, QueueChange, QueueLimits, QueueSettings } from '../run-store.ts'

export interface QueueState {
  readonly limits: QueueLimits
  readonly pausedUntilMs: number
  readonly heldUntilMs: number
}

export type StateChange = Extract<QueueChange, { readonly kind: 'limit' | 'pause' | 'resume' | 'hold' }>

export const unchangedQueue: QueueState = { limits: {}, pausedUntilMs: 0, heldUntilMs: 0 }

export function changedQueue(state: QueueState, change: StateChange): QueueState {
  switch (change.kind) {
    case 'limit':
      return { ...state, limits: change.limits }
    case 'pause':
      return { ...state, pausedUntilMs: Math.max(state.pausedUntilMs, change.untilMs) }
    case 'resume':
      return { ...state, pausedUntilMs: 0 }
    case 'hold':
      return { ...state, heldUntilMs: change.untilMs }
  }
}

/** The changes that give a new queue this state. */
export function changesOf({ limits, pausedUntilMs, heldUntilMs }: QueueState): QueueChange[] {
  const changes: QueueChange[] = [{ kind: 'limit', limits }]
  if (pausedUntilMs > 0) changes.push({ kind: 'pause', untilMs: pausedUntilMs })
  if (heldUntilMs > 0) changes.push({ kind: 'hold', untilMs: heldUntilMs })
  return changes
}

export function settingsOf(state: QueueState, groupLimits: QueueSettings['groupLimits'], nowMs: number): QueueSettings {
  const { limits, pausedUntilMs } = state
  return { limits, groupLimits, pausedUntilMs: pausedUntilMs > nowMs ? pausedUntilMs : undefined }
}

export function isUnset({ concurrency, rate }: GroupLimits): boolean {
  return concurrency === undefined && rate === undefined
}
