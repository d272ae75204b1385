/** Why a run has failed, in one line. It leaves out the run's key, so that runs which fail alike have the same text. */
import { isCardumenError } from '../../../../base/cardumen-error.ts'
import { decode } from '../../../../base/codec/codec.ts'
import { oneLine, redacted } from '../../../../base/safe-text.ts'
import { attempt, messageOf } from '../../../../base/thrown.ts'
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
  const text = oneLine(redacted(code + message))
  return (text.length > charactersMax ? `${text.slice(0, charactersMax)}…` : text).toWellFormed()
}
