/**
 * `NonRetryableError` and `RetryAfterError`, which a step or a job throws to say whether and when it should be tried
 * again.
 *
 * A daemon and the module that it runs may use different copies of the package, so they are recognised by a global symbol.
 */
import { literalOf } from '../../../base/cardumen-error.ts'
import { checkFlag, looksLikeDate, warnOnce } from '../../../base/option-checks.ts'
import { attempt, fieldOf } from '../../../base/thrown.ts'
import { type Duration, epochMsOf, millisecondsOf, type PointInTime } from '../../../base/temporal.ts'

const kindKey = Symbol.for('cardumen.retry.error')
const causesMax = 8
/** A hundred years, like every other delay. */
const pauseMsMax = 3_155_760_000_000
/** The pause for a postponement whose time is not valid. It uses no attempt, so there is no backoff to fall back on. */
const postponementMsDefault = 1_000

interface Pause {
  readonly pauseMs: number
  readonly isPostponed?: true
}

/** Fails a step or a job at once, however many attempts it has left. It also counts as the `cause` of another error. */
export class NonRetryableError extends Error {
  /** Also true for an instance from another copy of the package. */
  static override [Symbol.hasInstance](value: unknown): boolean {
    return isInstanceOf(this, value)
  }
}

/** Sets the pause before the next attempt of a step or a job, in place of its backoff. By default it uses up an attempt. */
export class RetryAfterError extends Error {
  /** Milliseconds from the failure, or a point in time. The backoff applies if it is neither, such as NaN. */
  readonly retryAfter: number | Date
  /** If false, the step or job is only postponed: it is called again under the same number, even in its last attempt. */
  declare readonly usesAttempt?: boolean

  constructor(message: string, after: Duration | PointInTime, options?: { cause?: unknown; usesAttempt?: boolean }) {
    super(message, options)
    const retryAfter = withoutTemporal(after)
    // A header may give the time at which a limit ends.
    // oxlint-disable-next-line no-restricted-globals -- nothing here reads a clock
    this.retryAfter = typeof retryAfter === 'number' && looksLikeDate(retryAfter) ? new Date(retryAfter) : retryAfter
    checkFlag('usesAttempt', options?.usesAttempt)
    if (options?.usesAttempt === false) this.usesAttempt = false
    // The value often comes from a header of a reply. Refusing it would hide the failure that this error reports.
    if (!Number.isFinite(retryAfter) && Object(retryAfter) !== retryAfter)
      warnOnce(
        'CARDUMEN_DOUBTFUL_OPTION',
        `retryAfter is ${literalOf(retryAfter)},`,
        () => 'so the backoff applies. Give a number of milliseconds or a Date.',
      )
  }

  /** Also true for an instance from another copy of the package. */
  static override [Symbol.hasInstance](value: unknown): boolean {
    return isInstanceOf(this, value)
  }
}

/** @throws CardumenError `option-invalid` for a duration without a fixed length. */
function withoutTemporal(after: Duration | PointInTime): number | Date {
  const atMs = epochMsOf(after)
  if (atMs === undefined) return millisecondsOf('retryAfter', after as Duration)
  // oxlint-disable-next-line no-restricted-globals -- nothing here reads a clock
  return 'getTime' in Object(after) ? (after as Date) : new Date(atMs)
}

/** Keyed by the names that error records use for them. These names cannot clash with the exports of a module. */
export const retryErrorClasses = new Map<string, { readonly prototype: object }>([
  ['cardumen.NonRetryableError', NonRetryableError],
  ['cardumen.RetryAfterError', RetryAfterError],
])
for (const [name, { prototype }] of retryErrorClasses) Object.defineProperty(prototype, kindKey, { value: name })

/** The stored name of a retry error class from any copy of the package. Undefined for a subclass. */
export function retryErrorNameOf(target: unknown): string | undefined {
  return attempt(
    () => Object.getOwnPropertyDescriptor(fieldOf(target as object, 'prototype'), kindKey)?.value as string | undefined,
  )
}

/**
 * What the outermost retry error in the chain of causes asks for: a pause, or no further attempt.
 * @param boundary - a cause at which the search stops.
 */
export function retryAdviceOf(thrown: unknown, nowMs: number, boundary?: unknown): Pause | 'never' | undefined {
  let mayPostpone = true
  let error = thrown
  for (let depth = 0; depth < causesMax && Object(error) === error && error !== boundary; depth++) {
    if (isInstanceOf(NonRetryableError, error)) return 'never'
    if (isInstanceOf(RetryAfterError, error)) {
      const after = fieldOf(error as object, 'retryAfter')
      const pauseMs =
        typeof after === 'number' ? after : (attempt(() => (after as Date).getTime()) ?? Number.NaN) - nowMs
      const pause = Number.isFinite(pauseMs) ? { pauseMs: Math.min(pauseMsMax, Math.max(0, pauseMs)) } : undefined
      if (!mayPostpone || fieldOf(error as object, 'usesAttempt') !== false) return pause
      return { pauseMs: pause?.pauseMs ?? postponementMsDefault, isPostponed: true }
    }
    // The stored failure of another run never changes, so it would postpone this one without end.
    if (fieldOf(error as object, 'code') === 'handler-failed') mayPostpone = false
    error = fieldOf(error as object, 'cause')
  }
  return undefined
}

function isInstanceOf(target: { readonly prototype: object }, value: unknown): boolean {
  if (Object(value) !== value) return false
  const name = retryErrorNameOf(target)
  if (name !== undefined) return fieldOf(value as object, kindKey) === name
  return Error[Symbol.hasInstance].call(target, value)
}
