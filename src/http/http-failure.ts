/** What an HTTP client learns of an error: a status, and the fields of a `CardumenError`, but never a stack. */
import { type Executed, isCardumenError } from '../base/cardumen-error.ts'
import { type ErrorCode, errorCodes } from '../base/error-codes.ts'
import { redacted } from '../base/safe-text.ts'
import { fieldOf, isError, messageOf } from '../base/thrown.ts'

export interface Failure {
  readonly code: string
  readonly message: string
  readonly executed: Executed
  readonly hint?: string | undefined
}

/** A request that is refused before anything runs. */
export class Refusal extends Error {
  readonly status: number
  readonly code: string

  constructor(status: number, code: string, message: string) {
    super(message)
    this.status = status
    this.code = code
  }
}

const codesByStatus: Readonly<Record<number, readonly ErrorCode[]>> = {
  400: ['cannot-travel', 'name-invalid', 'option-invalid'],
  401: ['capability-invalid', 'capability-refused', 'capability-expired', 'capability-revoked'],
  403: ['right-missing', 'access-refused'],
  404: ['object-unknown', 'not-a-directory'],
  409: ['state-refused', 'wrong-kind', 'name-exists', 'name-clash', 'directory-not-empty'],
  413: ['too-large', 'value-too-large', 'transaction-too-large'],
  422: ['input-refused', 'key-reused'],
  429: ['throttled'],
  501: ['operation-unknown', 'operation-unsupported'],
  502: ['member-died', 'reply-lost', 'output-refused', 'unreachable', 'no-majority'],
  503: ['try-again', 'name-unknown', 'address-unknown', 'closed', 'cancelled', 'lease-lost', 'engine-failed'],
  504: ['timed-out'],
  507: ['disk-full', 'directory-full'],
}

/** `name-unknown` is 503, as for a service without a server. A caller that looks up a client's path makes it 404. */
export function statusOf(error: unknown): number {
  if (error instanceof Refusal) return error.status
  if (!isCardumenError(error)) return 500
  const [status = 500] = Object.entries(codesByStatus).find(([, codes]) => codes.includes(error.code)) ?? []
  // These are about the result, which is not the client's fault.
  const isOfResult = error.executed !== 'no' && (error.code === 'too-large' || error.code === 'cannot-travel')
  return isOfResult ? 500 : Number(status)
}

export function failureOf(error: unknown): Failure {
  const message = redacted(messageOf(error))
  if (isCardumenError(error))
    return { code: error.code, message, executed: error.executed, hint: error.hint && redacted(error.hint) }
  if (error instanceof Refusal) return { code: error.code, message, executed: 'no' }
  return { code: 'internal', message, executed: 'unknown' }
}

/**
 * What a client may learn who is not an operator. From status 500 on, the fault is not the client's, and the error's own
 * text may name a database, a member or another user's data.
 */
export function publicFailureOf(error: unknown, status: number): Failure {
  const failure = failureOf(error)
  if (status < 500 || error instanceof Refusal) return failure
  return { code: failure.code, message: exposedMessageOf(error) ?? fixedMessageOf(error), executed: failure.executed }
}

/** Whether the error's text is kept from the client, and its code alone does not tell an operator what to fix. */
export function needsLogging(error: unknown, status: number): boolean {
  if (error instanceof Refusal || exposedMessageOf(error) !== undefined) return false
  return status === 500 || isCardumenError(error, 'output-refused')
}

/** A handler marks an error for its clients with `expose`, as in Koa and the package http-errors. */
function exposedMessageOf(error: unknown): string | undefined {
  const thrown = isCardumenError(error, 'handler-failed') ? error.cause : undefined
  return isError(thrown) && fieldOf(thrown, 'expose') === true ? redacted(messageOf(thrown)) : undefined
}

function fixedMessageOf(error: unknown): string {
  if (!isCardumenError(error)) return 'The server failed.'
  return error.code === 'handler-failed' ? 'The handler failed.' : errorCodes[error.code]
}
