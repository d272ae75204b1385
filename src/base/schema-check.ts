/** Checks a value against a Standard Schema, and only creates a promise if the schema is asynchronous. */
import type { StandardSchemaV1 } from '@standard-schema/spec'
import { CardumenError, type Executed } from './cardumen-error.ts'
import { excerptOf } from './excerpt.ts'
import { fieldOf } from './thrown.ts'

/** The message of an issue may quote the value, or list all of its unknown keys. */
const issueCharactersMax = 1_000

export interface Refusal {
  readonly code: 'input-refused' | 'output-refused' | 'state-refused'
  readonly executed: Executed
  /** Operation and service, as shown in the message. */
  readonly subject: string
}

/**
 * Passes the checked value to `next`, at once or when an asynchronous schema has finished.
 * @throws CardumenError with the refusal's code, also if the schema itself fails. With an asynchronous schema, the
 * promise rejects with it instead. Errors of `next` pass through unchanged.
 */
export function checked<Result>(
  schema: StandardSchemaV1 | undefined,
  value: unknown,
  refusal: Refusal,
  next: (value: unknown) => Result,
): Result | Promise<Awaited<Result>> {
  if (schema === undefined) return next(value)
  const result = validated(schema, value, refusal)
  if (!(result instanceof Promise)) return next(accepted(result, refusal))
  const settled = result.catch((cause: unknown) => {
    throw refused(refusal, 'its schema failed', cause)
  })
  return settled.then((each) => next(accepted(each, refusal))) as Promise<Awaited<Result>>
}

export function isSchema(value: unknown): value is StandardSchemaV1 {
  return typeof fieldOf(fieldOf(Object(value) as object, '~standard') ?? {}, 'validate') === 'function'
}

export function refused({ code, executed, subject }: Refusal, why: string, cause?: unknown): CardumenError {
  const side = { 'input-refused': 'argument', 'output-refused': 'result', 'state-refused': 'state' }[code]
  return new CardumenError(code, `The ${side} of ${subject} was refused: ${why}.`, { executed, cause })
}

function validated(
  schema: StandardSchemaV1,
  value: unknown,
  refusal: Refusal,
): ReturnType<StandardSchemaV1['~standard']['validate']> {
  try {
    return schema['~standard'].validate(value)
  } catch (cause) {
    throw refused(refusal, 'its schema failed', cause)
  }
}

function accepted(result: StandardSchemaV1.Result<unknown>, refusal: Refusal): unknown {
  if (!result.issues) return result.value
  const issues = result.issues
    .slice(0, 5)
    .map((issue) => `${pathOf(issue)}${excerptOf(issue.message, issueCharactersMax)}`)
  throw refused(refusal, `it does not match its schema: ${issues.join('; ')}`)
}

function pathOf(issue: StandardSchemaV1.Issue): string {
  if (issue.path === undefined || issue.path.length === 0) return ''
  return `${issue.path.map((step) => excerptOf(typeof step === 'object' ? step.key : step)).join('.')}: `
}
