/**
 * The phases that a durable function passes through in one execution, and the transitions between them. The phase tells
 * the replayer which steps may still begin once the function has returned, has thrown or was cancelled. A *cleanup* is
 * a step inside `step.cleanup`, and an *undo* is a callback that reverses an earlier step.
 *
 * | phase      | what may begin                                  | next, besides the end |
 * |------------|-------------------------------------------------|-----------------------|
 * | running    | any step                                        | any below             |
 * | returning  | the steps that the function has not awaited     | cancelling            |
 * | failing    | cleanups, and interrupted bodies with an undo   | cancelling, undoing   |
 * | cancelling | cleanups; any step if they are not declared     | abandoning, undoing   |
 * | abandoning | nothing                                         | undoing               |
 * | undoing    | undos                                           |                       |
 * | settling   | the undos that an operator has asked for        |                       |
 *
 * An execution for an operator replays as far as it can, and enters `settling` from wherever that is. No phase is stored:
 * a replay passes through them again.
 */
import type { Cleanup } from './cancellation/cleanup.ts'
import type { Situation } from './execution-ending.ts'
import type { RequestedUndos } from './cancellation/requested-undos.ts'

export type Phase =
  | { readonly kind: 'running' }
  | { readonly kind: 'returning' }
  /** The function has thrown before any cancellation. */
  | { readonly kind: 'failing' }
  /** The function has got its cancellation. Whether it then returns or throws, it stays in this phase. */
  | { readonly kind: 'cancelling'; readonly cleanup: Cleanup }
  /** The cancelled function does not end, and is given up once its bodies have stopped. The run's error gets `remark`. */
  | { readonly kind: 'abandoning'; readonly cleanup: Cleanup; readonly remark: string | undefined }
  /** The function gets no more steps or outcomes. `cleanup` is unset if it has failed. */
  | { readonly kind: 'undoing'; readonly cleanup: Cleanup | undefined; readonly remark: string | undefined }
  | Settling

export interface Settling {
  readonly kind: 'settling'
  readonly requested: RequestedUndos
  /** The state of the replay before these undos. */
  readonly before: Situation
}

/** What moves the phase. `abandoned` decides to give the function up, and `left` says that this has now happened. */
export type PhaseEvent =
  | { readonly kind: 'returned' | 'threw' | 'left' }
  | { readonly kind: 'cancelled'; readonly cleanup: Cleanup }
  | { readonly kind: 'abandoned'; readonly cleanup: Cleanup; readonly remark: string | undefined }
  | Settling

export function nextPhase(phase: Phase, event: PhaseEvent): Phase {
  if (phase.kind === 'settling') return phase
  switch (event.kind) {
    case 'returned':
      return phase.kind === 'running' ? { kind: 'returning' } : phase
    case 'threw':
      return phase.kind === 'running' ? { kind: 'failing' } : phase
    case 'cancelled':
      // Changed code may throw, and begin its undos, before the replay reaches the recorded cancellation.
      if (phase.kind === 'undoing') return { kind: 'undoing', cleanup: event.cleanup, remark: undefined }
      return { kind: 'cancelling', cleanup: event.cleanup }
    case 'abandoned':
      return phase.kind === 'undoing' ? phase : { kind: 'abandoning', cleanup: event.cleanup, remark: event.remark }
    case 'left':
      return { kind: 'undoing', cleanup: cleanupOf(phase), remark: remarkOf(phase) }
    case 'settling':
      return event
  }
}

/** Defined once the function has been cancelled. */
export function cleanupOf(phase: Phase): Cleanup | undefined {
  return 'cleanup' in phase ? phase.cleanup : undefined
}

/** Why the function was abandoned. */
export function remarkOf(phase: Phase): string | undefined {
  return 'remark' in phase ? phase.remark : undefined
}

/** Whether the function has thrown before any cancellation. */
export function hasFailed(phase: Phase): boolean {
  return phase.kind === 'failing' || (phase.kind === 'undoing' && phase.cleanup === undefined)
}
