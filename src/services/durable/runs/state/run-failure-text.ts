/** Why a run has failed, in one line. It leaves out the run's key, so that runs which fail alike have the same text. */
import { CardumenError, isCardumenError } from '../../../../base/cardumen-error.ts'
import { decode } from '../../../../base/codec/codec.ts'
import { codesOf, missingMessageOf } from '../../../../base/error-details.ts'
import { withoutSecrets } from '../../../../base/redaction.ts'
import { oneLine, redacted } from '../../../../base/safe-text.ts'
import { attempt, fieldOf, isError, messageOf } from '../../../../base/thrown.ts'
import { abridged } from '../../../../base/text.ts'
import type { StoredValue } from '../../../contents/interface.ts'

const charactersMax = 300
/** The subject of the replayer's messages. The message of a parent contains that of its child. */
const runSubject = /The run "(?:[^"]|"(?! ))*" (failed(?:: | (?=at )))?/g

/** @param value - the encoded error of the run. */
export function failureTextOf(value: StoredValue): string {
  if (!(value instanceof Uint8Array)) return `an error of ${value.sizeBytes} bytes`
  const error = attempt(() => decode(value)) ?? 'an error that cannot be read'
  const code = isCardumenError(error) && error.code !== 'handler-failed' ? `${error.code}: ` : ''
  const message = messageOf(error).replace(runSubject, (_, failed?: string) => (failed === undefined ? 'The run ' : ''))
  const text = code + message + missingMessageOf(error)
  const codes = redacted(codesOf(error, text.slice(0, charactersMax / 2))).slice(0, charactersMax / 2)
  return shortLine(text, charactersMax - codes.length) + codes
}

/**
 * Adds the innermost message, which Node's network errors hide behind "fetch failed" or an AggregateError without one.
 * @param error - was decoded, so its causes have no cycle.
 */
export function withRootCause(text: string, error: Error): string {
  let root = error
  for (let inner = innerOf(root); isError(inner); inner = innerOf(root)) root = inner
  const message = messageOf(root)
  const isKnown = root === error.cause || error.message.includes(message) || text.includes(message)
  return isKnown ? text : `${text.trimEnd()} (${shortLine(message)})`.trimStart()
}

function innerOf(error: Error): unknown {
  const errors = fieldOf(error, 'errors')
  return error.cause ?? (Array.isArray(errors) ? errors[0] : undefined)
}

export function shortLine(message: string, lengthMax = charactersMax): string {
  const text = oneLine(withoutSecrets(message))
  return abridged(text, lengthMax).toWellFormed()
}

/** The error that hooks and handlers get. A value that was not loaded gives only its text. */
export function errorOfFailure(value: StoredValue, form: 'whole' | 'text' = 'whole'): CardumenError {
  const error = form === 'whole' && value instanceof Uint8Array ? attempt(() => decode(value.slice())) : undefined
  return isCardumenError(error) ? error : new CardumenError('handler-failed', failureTextOf(value), { cause: error })
}
