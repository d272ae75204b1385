/** How the commands of `cardumen work` show stored values, times and names. */
import { isCardumenError } from '../base/cardumen-error.ts'
import { headlineOf } from '../base/thrown.ts'
import { plain } from './plain-value.ts'
import { print } from './terminal.ts'

const valueCharactersMax = 200

/** Prints a line for each fact that has a text. */
export function printFacts(facts: readonly (readonly [title: string, text: string | undefined])[]): void {
  for (const [title, text] of facts) if (text) print(`${title.padEnd(10)}${oneLine(text)}`)
}

export function valueText(value: unknown): string {
  if (value === undefined) return ''
  if (isCardumenError(value)) return `${value.code}: ${value.message}`
  const text = value instanceof Error ? headlineOf(value) : JSON.stringify(plain(value, false))
  return text.length > valueCharactersMax ? `${text.slice(0, valueCharactersMax)}…` : text
}

export function errorFacts({ name, message, stack, cause, ...fields }: Error): object {
  return { name, message, ...fields, stack, cause }
}

/** A sleep may end later than any date. */
export function timeText(ms: number | undefined): string {
  if (ms === undefined) return ''
  const date = new Date(ms)
  return Number.isNaN(date.getTime()) ? 'never' : date.toISOString().replace(/\.\d+/, '')
}

/** Names and errors may contain a customer's input, which must not control the terminal. */
export function oneLine(text: string): string {
  return text.replaceAll(/[\p{Cc}\p{Bidi_Control}]+/gu, ' ')
}
