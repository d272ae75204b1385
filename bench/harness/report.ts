/**
 * Prints a suite's rows as a table, for people and for pipes alike.
 *
 * Columns are padded with spaces, so the table reads the same on a terminal, in a log and in a document.
 * Colour marks the verdict on a terminal only.
 */
import { styleText } from 'node:util'
import { type Bounded, ratiosOf, type SuiteResult, type Verdict, verdict } from './suite.ts'

const WHAT_WIDTH = 78
const VALUE_WIDTH = 16
const BOUND_WIDTH = 26
const COLOURS = { pass: 'green', 'goal missed': 'yellow', BROKEN: 'red' } as const

export function printSuite(name: string, result: SuiteResult): void {
  console.log(`\n${styleText('bold', name)}`)
  for (const row of result.rows) {
    console.log(line(row.what, row, row.unit))
    for (const ratio of ratiosOf(row)) {
      const spread = ratio.quartiles.map(format).join(' to ')
      console.log(line(`    / ${ratio.name}: ${format(ratio.theirs)} ${row.unit}; quartiles ${spread}`, ratio, 'x'))
    }
  }
  for (const reason of result.skipped) console.log(`  skipped: ${reason}`)
}

/** Prints the summary line; returns how many bounds were broken. */
export function printSummary(results: readonly SuiteResult[]): number {
  const verdicts = results.flatMap((result) => result.rows).flatMap((row) => [row, ...ratiosOf(row)].map(verdict))
  const count = (wanted: Verdict): number => verdicts.filter((one) => one === wanted).length
  const broken = count('BROKEN')
  const missed = count('goal missed')
  const skipped = results.reduce((sum, result) => sum + result.skipped.length, 0)
  console.log(
    `\n${count('pass') + missed} bounds kept, ${broken} broken, ${missed} goals missed, ${skipped} things skipped`,
  )
  return broken
}

function line(what: string, row: Bounded, unit: string): string {
  const mark = verdict(row)
  const shown = mark === '' ? '' : styleText(COLOURS[mark], mark)
  const value = `${format(row.value)} ${unit}`
  return `  ${what.padEnd(WHAT_WIDTH)}${value.padStart(VALUE_WIDTH)}${boundText(row).padStart(BOUND_WIDTH)}  ${shown}`.trimEnd()
}

export function boundText(row: Bounded): string {
  if (row.bound === undefined) return ''
  const limit = 'atMost' in row.bound ? `≤ ${format(row.bound.atMost)}` : `≥ ${format(row.bound.atLeast)}`
  return row.bound.goal === undefined ? limit : `${limit}; goal ${format(row.bound.goal)}`
}

export function format(value: number): string {
  if (Math.abs(value) >= 1000) return Math.round(value).toLocaleString('en-US')
  if (Math.abs(value) >= 100 || Number.isInteger(value)) return value.toFixed(0)
  return value.toFixed(Math.abs(value) >= 10 ? 1 : 2)
}
