/** What a run and a branch have in common: each is cancelled once, and has a signal that says so. */
import { type Signal, type SignalSource, signalSource } from '../../../base/signal.ts'

export interface Cancellable {
  /** Set once the run or branch has been cancelled. */
  cancellation?: Error
  /** Its latest step has succeeded despite the cancellation, so its code may still pass a point of no return. */
  hasLateSuccess?: boolean
  /** Whether its latest cancelled or refused step has thrown. Unset until such a step has settled. */
  wasTold?: boolean
  /** Created when its code reads `step.signal`. */
  source?: SignalSource
}

/** Returns whether this has aborted a signal, to which code may react. */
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
