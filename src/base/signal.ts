/**
 * Types and helpers for cancellation with the standard AbortSignal. Most of Cardumen compiles without the type
 * definitions of Node or of browsers, so this file declares what it needs of that class, under the name `Signal`.
 *
 * The empty global interface merges with the real one where that exists. So our `Signal` can be passed to `fetch`, and a
 * program's AbortSignal to us. Only the members listed here are used.
 */
declare global {
  interface AbortSignal {}
}

/** An `AbortSignal`. */
export type Signal = AbortSignal & {
  readonly aborted: boolean
  readonly reason: unknown
  addEventListener(type: 'abort', listener: () => void): void
  removeEventListener(type: 'abort', listener: () => void): void
}

/** The side that aborts the signal. */
export interface SignalSource {
  readonly signal: Signal
  abort(reason?: unknown): void
}

declare const AbortController: new () => SignalSource

export function signalSource(): SignalSource {
  return new AbortController()
}

/**
 * Returns a source that also aborts as soon as any of the given signals does. Abort or dispose of it when done, or
 * those signals keep it in memory.
 */
export function linkedSignal(...signals: readonly (Signal | undefined)[]): SignalSource & Disposable {
  const source = signalSource()
  for (const signal of signals) forwardAbort(signal, source)
  return Object.assign(source, { [Symbol.dispose]: () => source.abort() })
}

/** Passes an abort on with its reason, and stops listening once the target has aborted. */
export function forwardAbort(signal: Signal | undefined, target: SignalSource): void {
  if (signal === undefined) return
  const onAbort = (): void => target.abort(signal.reason)
  whenAborted(signal, onAbort)
  whenAborted(target.signal, () => signal.removeEventListener('abort', onAbort))
}

/** Calls the listener at once if the signal has already aborted. */
export function whenAborted(signal: Signal, listener: () => void): void {
  if (signal.aborted) listener()
  else signal.addEventListener('abort', listener)
}
