/** Rewrites `bench/baselines.json`, which has the latest figures of each part that the manual does not show. */
import { readFileSync } from 'node:fs'
import { machineLine } from './machine.ts'
import { type Bounded, ratiosOf, type Row, type Run } from './suite.ts'

const SIGNIFICANT_DIGITS = 6
const manifest = JSON.parse(readFileSync(new URL('../../package.json', import.meta.url), 'utf8')) as { version: string }
export const RELEASE = manifest.version

/** Our own figure in its `unit`, or its ratio to the floor or the peer that `dividedBy` names. */
type Baseline = Bounded & { readonly what: string } & ({ readonly unit: string } | { readonly dividedBy: string })

interface RecordedPart {
  readonly release: string
  readonly date: string
  readonly rounds: number
  readonly machine: string
  readonly figures: readonly Baseline[]
  readonly skipped?: readonly string[]
}

export function parseBaselines(text: string): Map<string, RecordedPart> {
  return new Map(Object.entries(JSON.parse(text) as Record<string, RecordedPart>))
}

/** Replaces the parts that the run has measured. `names` are all parts that belong in the file, in order. */
export function withBaselines(text: string, run: Run, names: readonly string[]): string {
  const parts = parseBaselines(text)
  for (const { name, rows, skipped } of run.suites) {
    if (rows.length === 0) continue
    parts.set(name, {
      release: RELEASE,
      date: run.machine.date,
      rounds: run.effort.rounds,
      machine: machineLine(run.machine),
      figures: rows.flatMap(baselinesOf),
      ...(skipped.length > 0 && { skipped }),
    })
  }
  const json = JSON.stringify(Object.fromEntries(names.map((name) => [name, parts.get(name)])), undefined, 2)
  // Each figure takes one line, so that a diff shows its name beside its value.
  return `${json.replace(/\n {8,}|\n {6}(?=\})/g, ' ')}\n`
}

function baselinesOf(row: Row): readonly Baseline[] {
  const { what, unit } = row
  return [
    { what, value: rounded(row.value), unit, bound: row.bound },
    ...ratiosOf(row).map(({ name, value, bound }) => ({ what, value: rounded(value), dividedBy: name, bound })),
  ]
}

function rounded(value: number): number {
  return Number(value.toPrecision(SIGNIFICANT_DIGITS))
}
