/**
 * How long to wait and what ends a wait early; checked here for all primitives.
 */
import { CardumenError, type Executed } from '../../base/cardumen-error.ts'
import { checkDuration, checkOptionNames } from '../../base/option-checks.ts'

/** Limits a blocking wait. */
export interface WaitOptions {
  /**
   * Milliseconds; Infinity, the default, waits without limit. 0 tries once. After the timeout the wait fails with
   * `timed-out`.
   */
  readonly timeoutMs?: number
}

/** Limits an awaited wait. */
export interface AsyncWaitOptions extends WaitOptions {
  /** Aborting the signal ends the wait with `cancelled`. */
  readonly signal?: AbortSignal
}

/** For an operation executed on behalf of a thread in another process: how that thread waits there. */
export interface ServedWaitOptions extends AsyncWaitOptions {
  readonly elsewhere?: 'blocks' | 'awaits'
}

/** The deadline, on the clock of `performance.now()`. @throws CardumenError `option-invalid` */
export function deadlineOf(options: WaitOptions | undefined): number {
  const timeoutMs = options?.timeoutMs
  if (timeoutMs === undefined) return Infinity
  checkDuration('timeoutMs', timeoutMs)
  return performance.now() + timeoutMs
}

const waitOptionNames = ['timeoutMs', 'signal'] as const

/** Call this first: a misspelt option must not go unnoticed until the day when the caller has to wait. */
export function checkWaitOptions(options: AsyncWaitOptions | undefined): void {
  if (options !== undefined) checkOptionNames('A wait', options, waitOptionNames)
}

/** For several waits under one timeout: returns a function that gives the options with the time that is left. */
export function countdown(options: AsyncWaitOptions | undefined): () => AsyncWaitOptions | undefined {
  const deadline = deadlineOf(options)
  if (deadline === Infinity) return () => options
  return () => ({ ...options, timeoutMs: Math.max(0, deadline - performance.now()) })
}

/** Reads the clock only if there is a deadline. */
export function isPast(deadline: number): boolean {
  return deadline !== Infinity && performance.now() >= deadline
}

/** A function, because the compiler does not know that the value can change during an await. */
export function isAborted(signal: AbortSignal | undefined): boolean {
  return signal?.aborted === true
}

export function timedOut(what: string, options: WaitOptions | undefined, executed: Executed = 'no'): CardumenError {
  return new CardumenError('timed-out', `Timed out after ${options?.timeoutMs} ms waiting for ${what}.`, { executed })
}

export function cancelled(what: string, signal: AbortSignal | undefined, executed: Executed = 'no'): CardumenError {
  return new CardumenError('cancelled', `The wait for ${what} was cancelled.`, { cause: signal?.reason, executed })
}
