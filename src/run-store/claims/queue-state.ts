/**
 * The settings that the run store keeps for a queue: its limits, and until when it is paused or held. Every claim of a
 * worker reads them to decide whether the queue may give it jobs. These functions apply a `QueueChange` to them.
 *
 * A *pause* is what a user asks for. A *hold* has the same effect, but is set internally for a short time while the
 * queue is emptied. They are separate, so that the end of one does not end the other.
 */
import { CardumenError } from '../../base/cardumen-error.ts'
import type { GroupLimits, NamedLimits, QueueChange, QueueLimits, QueueSettings } from '../../platform/run-store.ts'

export interface QueueState {
  readonly limits: QueueLimits
  readonly pausedUntilMs: number
  readonly heldUntilMs: number
  /** Why the limits cannot be read. Any claim might exceed them, so the queue stands still until they are set again. */
  readonly flaw?: 'state-damaged' | 'state-newer'
}

export type StateChange = Extract<QueueChange, { readonly kind: 'limit' | 'pause' | 'resume' | 'hold' }>

export const unchangedQueue: QueueState = { limits: {}, pausedUntilMs: 0, heldUntilMs: 0 }

export function changedQueue(state: QueueState, change: StateChange): QueueState {
  switch (change.kind) {
    case 'limit': {
      const named = change.only?.map((name) => [name, change.limits[name] ?? null] as const)
      const limits = named === undefined ? change.limits : changedLimits(state.limits, Object.fromEntries(named))
      return { limits, pausedUntilMs: state.pausedUntilMs, heldUntilMs: state.heldUntilMs }
    }
    case 'pause':
      return { ...state, pausedUntilMs: Math.max(state.pausedUntilMs, change.untilMs) }
    case 'resume':
      return { ...state, pausedUntilMs: 0 }
    case 'hold':
      return { ...state, heldUntilMs: change.untilMs }
  }
}

export function changedLimits(limits: QueueLimits, named: NamedLimits): QueueLimits {
  return Object.fromEntries(Object.entries({ ...limits, ...named }).filter(([, limit]) => limit !== null))
}

/** The changes that give a new queue this state. */
export function changesOf({ limits, pausedUntilMs, heldUntilMs, flaw }: QueueState): QueueChange[] {
  if (flaw !== undefined) return [{ kind: 'pause', untilMs: Infinity }]
  const changes: QueueChange[] = [{ kind: 'limit', limits }]
  if (pausedUntilMs > 0) changes.push({ kind: 'pause', untilMs: pausedUntilMs })
  if (heldUntilMs > 0) changes.push({ kind: 'hold', untilMs: heldUntilMs })
  return changes
}

export function stoppedUntilMsOf({ pausedUntilMs, heldUntilMs, flaw }: QueueState): number {
  return flaw === undefined ? Math.max(pausedUntilMs, heldUntilMs) : Infinity
}

/** @throws CardumenError `state-damaged`, `state-newer`. */
export function settingsOf(
  id: string,
  state: QueueState,
  groupLimits: QueueSettings['groupLimits'],
  nowMs: number,
): QueueSettings {
  const { limits, pausedUntilMs, flaw } = state
  if (flaw === 'state-newer')
    throw new CardumenError(
      flaw,
      `A newer version of cardumen wrote the limits of the queue ${id}; upgrade this program.`,
    )
  if (flaw !== undefined) throw new CardumenError(flaw, `The limits of the queue ${id} are malformed; set them again.`)
  return { limits, groupLimits, pausedUntilMs: pausedUntilMs > nowMs ? pausedUntilMs : undefined }
}

export function isUnset({ concurrency, rate }: GroupLimits): boolean {
  return concurrency === undefined && rate === undefined
}
