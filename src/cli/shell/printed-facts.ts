/** How the commands of `cardumen work` show stored values, times and names. */
import { hiddenFields } from '../../admin/hiding.ts'
import { isCardumenError } from '../../base/cardumen-error.ts'
import { oneLine, redacted } from '../../base/safe-text.ts'
import { errorLineOf } from '../../base/error-details.ts'
import { abridged } from '../../base/text.ts'
import { plain } from '../../core/node/local/plain-value.ts'
import { type Column, tableOf } from './table.ts'
import { note, print } from './terminal.ts'

const valueCharactersMax = 200
/** A key such as `refresh-token:ana` only looks like a secret, and its reader needs it for the next command. */
const identifiers: ReadonlySet<string> = new Set(['key', 'parent', 'fork of', 'old key', 'tags', 'group'])

/** Prints a line for each fact that has a text. */
export function printFacts(facts: readonly (readonly [title: string, text: string | undefined])[]): void {
  for (const [title, text] of facts)
    if (text) print(`${title.padEnd(10)}${oneLine(identifiers.has(title) ? text : hiddenFields().inText(text))}`)
}

/** Prints the rows in the order of their paths, as a table or as a line of JSON each. */
export function printByPath<Row extends { readonly path: string }>(
  columns: readonly Column<Row>[],
  rows: readonly Row[],
  { json, ifEmpty }: { readonly json: boolean | undefined; readonly ifEmpty: string },
): void {
  const sorted = rows.toSorted(byPath)
  if (json === true) for (const row of sorted) print(JSON.stringify(row))
  else if (sorted.length === 0) note(ifEmpty)
  else print(tableOf(columns, sorted))
}

export function byPath(left: { readonly path: string }, right: { readonly path: string }): number {
  return left.path.localeCompare(right.path, 'en', { numeric: true })
}

export function countColumn<Name extends string>(name: Name): Column<Readonly<Record<Name, number>>> {
  return { title: name.toUpperCase(), align: 'right', cell: (row) => String(row[name]) }
}

export function valueText(given: unknown): string {
  const value = hiddenFields().inValue(given)
  if (value === undefined) return ''
  if (isCardumenError(value)) return errorLineOf(value)
  const text = redacted(value instanceof Error ? errorLineOf(value) : JSON.stringify(plain(value, false)))
  return abridged(text, valueCharactersMax)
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
