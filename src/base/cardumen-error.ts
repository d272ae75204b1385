/**
 * The only error class that the public functions throw.
 *
 * `code` is stable and documented in `docs/reference/errors.md`. `executed` says whether the operation ran: `no` (it did not and
 * will not), `yes` (it did; returning its result failed), `unknown` (it may have). Tell errors apart by `code`, never by
 * their text. Protocol machines do not throw: they report codes as data, and the kernel converts them to this class.
 */
import type { ErrorCode } from './error-codes.ts'
import { excerptOf, quoted } from './excerpt.ts'
import { fieldOf } from './thrown.ts'

/**
 * The symbol is global, because a bundler may give an application's routes and its system different copies of the
 * package.
 */
const brandKey = Symbol.for('cardumen.error')

/** A refusal quotes its input with `excerptOf`. This is the bound for one that quotes another error, or many inputs. */
const refusalCharactersMax = 8_192

/** Whether the operation that failed has run. */
export type Executed = 'no' | 'yes' | 'unknown'

/** The fields of a `CardumenError` beside its code and message. */
export interface ErrorDetails {
  readonly executed?: Executed
  readonly cause?: unknown
  /** What to do next, in one sentence; the command line prints it. */
  readonly hint?: string | undefined
}

/** Every error of Cardumen. `code` tells errors apart, and `executed` says whether the operation ran. */
export class CardumenError extends Error {
  override readonly name = 'CardumenError'
  readonly code: ErrorCode
  readonly executed: Executed
  /** Only declared, not initialised, so that `console.log` shows no empty field on errors without a hint. */
  declare readonly hint: string | undefined

  constructor(code: ErrorCode, message: string, details: ErrorDetails = {}) {
    const { executed = 'no', hint } = details
    super(
      executed === 'no' ? bounded(message) : message,
      details.cause === undefined ? undefined : { cause: details.cause },
    )
    this.code = code
    this.executed = executed
    if (hint !== undefined) this.hint = bounded(hint)
  }
}

function bounded(text: string): string {
  return typeof text === 'string' ? excerptOf(text, refusalCharactersMax) : text
}

Object.defineProperty(CardumenError.prototype, brandKey, { value: true })

/**
 * Whether a value is a `CardumenError`, with this code if one is given. Unlike `instanceof`, it also recognises errors
 * from other copies of the package.
 */
export function isCardumenError(error: unknown, code?: ErrorCode): error is CardumenError {
  if (typeof error !== 'object' || error === null || fieldOf(error, brandKey) !== true) return false
  return code === undefined || (error as CardumenError).code === code
}

/** A copy of the error with another message, or other details. */
export function restated(error: CardumenError, changes: ErrorDetails & { readonly message?: string }): CardumenError {
  const { code, message, executed, cause, hint } = error
  return new CardumenError(code, changes.message ?? message, { executed, cause, hint, ...changes })
}

/** Gives a timeout the last error as its cause. Other errors, and a timeout that has a cause, stay as they are. */
export function withLastError(error: CardumenError, last: CardumenError | undefined): CardumenError {
  if (last === undefined || error.code !== 'timed-out' || error.cause !== undefined) return error
  const message = `${error.message} The last error was: ${last.message}`
  return restated(error, { message, cause: last, hint: error.hint ?? last.hint })
}

/** @param expected - completes "it must be …". */
export function invalidOption(name: string, value: unknown, expected: string): CardumenError {
  // Other strings are not quoted, because callers also pass a description, such as the name of a type.
  const isMistakable =
    expectsNumber.test(expected) || (typeof value === 'string' && readsAsOtherType.test(excerptOf(value)))
  return new CardumenError(
    'option-invalid',
    `${name} is ${isMistakable ? literalOf(value) : excerptOf(value)}; it must be ${expected}.`,
  )
}

const expectsNumber = /\bnumber|seconds|^(from |at least |at most |above |more than )?-?\d+\b/
const readsAsOtherType = /^\s*(-?[\d.]+\w*|true|false|Infinity|NaN)?\s*$/

/** A value for a message, in which the text "5" and the bigint 5n must not look like the number 5. */
export function literalOf(value: unknown): string {
  if (typeof value === 'string') return quoted(value)
  return typeof value === 'bigint' ? `${excerptOf(value)}n` : excerptOf(value)
}

/** For `catch`: gives `fallback` in place of a CardumenError that has one of the codes. */
export function recoverWith<Value>(fallback: Value, ...codes: readonly ErrorCode[]): (error: unknown) => Value {
  return (error) => {
    if (isCardumenError(error) && codes.includes(error.code)) return fallback
    throw error
  }
}
