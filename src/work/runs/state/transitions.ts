/**
 * The state machine of a run. A run is `ready` for a worker, `running` on one, `waiting` for a time, a message or a
 * child, or `stopped` because it cannot continue without help. It ends as `done`, `failed` or `cancelled`.
 *
 * Code that changes a run's state builds the new one with `enter`, and names the transition that it means. At every
 * write, `writeOf` in `run-transactions.ts` checks against the table that this transition may leave the previous state.
 *
 * The diagram in the README is generated from the table (`transitions.test.ts`).
 *
 * The *owner* is the worker that has claimed the run. An *undo* is a callback that reverses a step, and a *pin* ties a
 * run to one version of the code.
 */
import { warnOfBrokenInvariant } from '../../../base/assert.ts'
import type { Address } from '../../../base/identifiers.ts'
import type { RunState } from '../../run-types.ts'
import type { EndedState, StoredState } from './rows.ts'

export const transitions = {
  start: { from: ['new'], to: ['ready', 'waiting', 'running'] },
  /**
   * A run is stored as cancelled from the start: a fork while its records are copied, or a child whose parent was
   * cancelled with its descendants (`seals.ts`).
   */
  reserve: { from: ['new'], to: ['cancelled'] },
  /** An owner claims its own run again to change the details of the state. */
  claim: { from: ['ready', 'waiting', 'running'], to: ['running'] },
  /** The owner gives the run up, or has lost it. */
  release: { from: ['running'], to: ['ready', 'waiting'] },
  stop: { from: ['running'], to: ['stopped'] },
  end: { from: ['running'], to: ['done', 'failed', 'cancelled'] },
  delay: { from: ['ready', 'waiting', 'running'], to: ['waiting'] },
  wake: { from: ['waiting'], to: ['ready'] },
  /** A live worker has code that may be compatible with the run, or the run's pin was removed. */
  resume: { from: ['waiting', 'stopped'], to: ['ready'] },
  /** The run must be claimed again: to clean up, for a new parent, or after its row was restored. */
  requeue: { from: ['ready', 'waiting', 'running', 'stopped'], to: ['ready'] },
  /**
   * A cancellation or a deadline ends the run without calling its code. A run that was only repeating its undos gets
   * its former outcome back, which may be `done`.
   */
  abort: { from: ['ready', 'waiting', 'running', 'stopped'], to: ['done', 'failed', 'cancelled'] },
  retry: { from: ['waiting', 'stopped', 'failed', 'cancelled'], to: ['ready'] },
  /** An operator repeats the undos that a run owes, or a retry has newer code judge the run again. */
  undo: { from: ['done', 'failed', 'cancelled'], to: ['ready'] },
} as const satisfies Record<string, Edges>

interface Edges {
  readonly from: readonly (RunState | 'new')[]
  readonly to: readonly RunState[]
}

type Transition = keyof typeof transitions
/** The transitions that lead to a state. */
type Into<Kind> = { [By in Transition]: Kind extends (typeof transitions)[By]['to'][number] ? By : never }[Transition]
export type Details<Kind> = Partial<Omit<Extract<StoredState, { readonly kind: Kind }>, 'kind'>>

/** The name of a transition is not stored, so it is kept beside the state. */
const builtFor = new WeakMap<StoredState, Transition>()

function built<State extends StoredState>(by: Transition, state: State): State {
  builtFor.set(state, by)
  return state
}

export const enter = {
  ready: (by: Into<'ready'>, sinceMs: number, details?: Details<'ready'>): StoredState =>
    built(by, { kind: 'ready', sinceMs, ...details }),
  running: (by: Into<'running'>, owner: Address, details?: Details<'running'>): StoredState =>
    built(by, { kind: 'running', owner, ...details }),
  /** Without details, no message ends the wait. */
  waiting: (by: Into<'waiting'>, wakeAtMs: number | undefined, details?: Details<'waiting'>): StoredState =>
    built(by, { kind: 'waiting', wakeAtMs, messages: [], children: 0, ...details }),
  stopped: (atMs: number, message: string, details?: Details<'stopped'>): StoredState =>
    built('stop', { kind: 'stopped', atMs, message, ...details }),
  ended: (by: Into<'cancelled'>, atMs: number, end: Omit<EndedState, 'atMs'>): EndedState => {
    const state: { -readonly [Field in keyof EndedState]: EndedState[Field] } = {
      kind: end.kind,
      atMs,
      value: end.value,
    }
    // Copy only the fields that are stored, since `end` may be a whole outcome. `EndedState` in `rows.ts` explains
    // them.
    if (end.mayBeUndone === true) state.mayBeUndone = true
    if (end.needsForce === true) state.needsForce = true
    if (end.retryObstacle !== undefined) state.retryObstacle = end.retryObstacle
    if (end.hasOpenUndos === true) state.hasOpenUndos = true
    if (end.keepsResults === true) state.keepsResults = true
    if (end.successor !== undefined) state.successor = end.successor
    return built(by, state)
  },
}

/** A wrong transition fails a simulation. In production it only warns, since a refused write would strand the run. */
export function checkTransition(before: StoredState | undefined, after: StoredState): void {
  const by = builtFor.get(after)
  // A state read from the engine has no transition. It is copied when a run is converted.
  if (by === undefined && (before === undefined || before.kind === after.kind)) return
  // A start may overwrite a run with the same key, unless that run has an owner.
  const from = before === undefined || (by === 'start' && before.kind !== 'running') ? 'new' : before.kind
  const edges: Edges | undefined = by && transitions[by]
  if (edges?.from.includes(from) !== true || !edges.to.includes(after.kind))
    warnOfBrokenInvariant(`a run went from ${from} to ${after.kind} by the transition ${by ?? 'without a name'}`)
}
