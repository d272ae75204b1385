/**
 * The state of cancellation that a run and a branch of `step.all` or `step.race` have in common. Each is cancelled at
 * most once, and its code learns of that from its steps or from `step.signal`.
 */
import { type Signal, type SignalSource, signalSource } from '../../../base/signal.ts'

export interface Cancellable {
  /** Set once the run or branch has been cancelled. */
  cancellation?: Error
  /** Its latest step has succeeded despite the cancellation, so its code may still call `step.pointOfNoReturn`. */
  hasLateSuccess?: boolean
  /** Whether its latest cancelled or refused step has thrown. Unset until such a step has settled. */
  wasTold?: boolean
  /** Created when its code reads `step.signal`. */
  source?: SignalSource
}

/** Cancels the run or branch. Returns whether that has aborted a signal, to which its code may react. */
export function markCancelled(cancellable: Cancellable, error: Error): boolean {
  if (cancellable.cancellation !== undefined) return false
  cancellable.cancellation = error
  cancellable.source?.abort(error)
  return cancellable.source !== undefined
}

/** @param cancellation - the error that has cancelled `cancellable` or the code around it, if any. */
export function signalOf(cancellable: Cancellable, cancellation: Error | undefined): Signal {
  cancellable.source ??= signalSource()
  if (cancellation !== undefined) cancellable.source.abort(cancellation)
  return cancellable.source.signal
}
