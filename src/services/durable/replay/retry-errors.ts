/**
 * The errors by which a step's body or a job says whether and when to try again.
 *
 * A daemon and the module that it runs may use different copies of the package, so they are recognised by a global symbol.
 */
import { warnOfNumber } from '../../../base/options.ts'
import { attempt, fieldOf } from '../../../base/thrown.ts'

const kindKey = Symbol.for('cardumen.retry.error')
const causesMax = 8
/** A hundred years, like every other delay. */
const pauseMsMax = 3_155_760_000_000

/** Fails a step or a job at once, however many attempts it has left. It also counts as the `cause` of another error. */
export class NonRetryableError extends Error {
  /** Also true for an instance from another copy of the package. */
  static override [Symbol.hasInstance](value: unknown): boolean {
    return isInstanceOf(this, value)
  }
}

/** Sets the pause before the next attempt of a step or a job, in place of its backoff. It uses up an attempt. */
export class RetryAfterError extends Error {
  /** Milliseconds from the failure, or a point in time. The backoff applies if it is neither, such as NaN. */
  readonly retryAfter: number | Date

  constructor(message: string, retryAfter: number | Date, options?: { cause?: unknown }) {
    super(message, options)
    this.retryAfter = retryAfter
    if (typeof retryAfter !== 'object' || retryAfter === null)
      warnOfNumber('retryAfter', retryAfter, { kind: 'duration', least: -Infinity })
  }

  /** Also true for an instance from another copy of the package. */
  static override [Symbol.hasInstance](value: unknown): boolean {
    return isInstanceOf(this, value)
  }
}

/** By the names under which records of errors refer to them. No export of a module has such a name. */
export const retryErrorClasses = new Map<string, { readonly prototype: object }>([
  ['cardumen.NonRetryableError', NonRetryableError],
  ['cardumen.RetryAfterError', RetryAfterError],
])
for (const [name, { prototype }] of retryErrorClasses) Object.defineProperty(prototype, kindKey, { value: name })

/** The name of one of the two classes, from whichever copy. Undefined for a subclass. */
export function retryErrorNameOf(target: unknown): string | undefined {
  return attempt(
    () => Object.getOwnPropertyDescriptor(fieldOf(target as object, 'prototype'), kindKey)?.value as string | undefined,
  )
}

/** What the outermost such error among the causes asks for: a pause, or no other attempt. Undefined if there is none. */
export function retryAdviceOf(thrown: unknown, nowMs: number): number | 'never' | undefined {
  for (let depth = 0, error = thrown; depth < causesMax && Object(error) === error; depth++) {
    if (isInstanceOf(NonRetryableError, error)) return 'never'
    if (isInstanceOf(RetryAfterError, error)) {
      const after = fieldOf(error as object, 'retryAfter')
      const pauseMs =
        typeof after === 'number' ? after : (attempt(() => (after as Date).getTime()) ?? Number.NaN) - nowMs
      return Number.isFinite(pauseMs) ? Math.min(pauseMsMax, Math.max(0, pauseMs)) : undefined
    }
    error = fieldOf(error as object, 'cause')
  }
  return undefined
}

function isInstanceOf(target: { readonly prototype: object }, value: unknown): boolean {
  if (Object(value) !== value) return false
  const name = retryErrorNameOf(target)
  if (name !== undefined) return fieldOf(value as object, kindKey) === name
  return Object.prototype.isPrototypeOf.call(target.prototype, value as object)
}
