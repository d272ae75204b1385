/** The rule for refusals: they quote only the start of their input, since callers log them and send them on. */
import { redacted } from './safe-text.ts'
import { abridged } from './text.ts'
import { textOf } from './thrown.ts'

/** It also holds for the refusals of SQL. */
export const excerptCharactersMax = 200
/** A password in a URL is recognised by the "@" after it, so the search for secrets reads beyond the excerpt. */
const lookAheadCharacters = 2_048

/** The start of any value as text. */
export function excerptOf(value: unknown, charactersMax: number = excerptCharactersMax): string {
  const text = textOf(value)
  if (text.length <= charactersMax) return text
  const start = redacted(text.slice(0, charactersMax + lookAheadCharacters))
  return abridged(start, charactersMax)
}

/** Like `excerptOf`, with the quotes and escapes of JSON. */
export function quoted(text: string): string {
  return JSON.stringify(excerptOf(text))
}
