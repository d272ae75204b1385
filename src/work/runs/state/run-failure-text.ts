/**
 * Sums up a run's error in one line without secrets, for listings, logs and the SQL views. The line leaves out the
 * run's key, so that runs which fail in the same way have the same text and can be grouped.
 */
import { CardumenError, isCardumenError } from '../../../base/cardumen-error.ts'
import { decode } from '../../../base/codec/codec.ts'
import { codesOf, innerMessagesOf, missingMessageOf } from '../../../base/error-details.ts'
import { withoutSecrets } from '../../../base/redaction.ts'
import { oneLine, redacted } from '../../../base/safe-text.ts'
import { attempt, messageOf } from '../../../base/thrown.ts'
import { abridged } from '../../../base/text.ts'
import type { StoredValue } from '../../../core/contents/interface.ts'

const charactersMax = 300
const causesMax = 2
const causeCharactersMax = 110
/**
 * These patterns match `The run "KEY"` in an error's message. It can occur several times, since the message of a parent
 * contains that of its child. The key is a JSON string, except in older rows. There it has no escapes, and only the
 * words after it show where it ends.
 */
const quotedKey = String.raw`"(?:[^"\\]|\\.)*"`
const knownVerb = '(?=failed(?:: | at step)|was cancelled|has missed its deadline)'
const runSubject = new RegExp(
  `The run (?:${quotedKey} ${knownVerb}|"(?:(?!The run ").){1,256}?" ${knownVerb}|${quotedKey} )(failed(?:: | (?=at )))?`,
  'g',
)

/** @param value - the encoded error of the run. */
export function failureTextOf(value: StoredValue): string {
  if (!(value instanceof Uint8Array)) return `an error of ${value.sizeBytes} bytes`
  const error = attempt(() => decode(value)) ?? 'an error that cannot be read'
  const code = isCardumenError(error) && error.code !== 'handler-failed' ? `${error.code}: ` : ''
  const message = messageOf(error).replace(runSubject, (_, failed?: string) => (failed === undefined ? 'The run ' : ''))
  const text = code + message + missingMessageOf(error)
  const causes = causesOf(error, text)
  const said = text.slice(0, charactersMax / 2) + causes
  const ending = causes + redacted(codesOf(error, said)).slice(0, charactersMax / 2 - causes.length)
  return shortLine(text, charactersMax - ending.length) + ending
}

/**
 * The messages of the error's causes that the line would otherwise lack. That includes those which `text` has, but
 * after so long a message, such as a query, that they would be cut off.
 */
function causesOf(error: unknown, text: string): string {
  const kept = text.length > charactersMax ? text.slice(0, charactersMax / 2) : text
  const lacking = innerMessagesOf(error, kept).filter((each) => !kept.includes(each.slice(0, causeCharactersMax)))
  // The innermost causes are the most informative.
  const shown = lacking.slice(-causesMax)
  const lines = shown.map((each) => shortLine(each, Math.floor(causeCharactersMax / shown.length)))
  return lines.length === 0 ? '' : ` (${lines.join('; ')})`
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
