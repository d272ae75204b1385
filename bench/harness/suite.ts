/**
 * What a suite is, and what it reports.
 *
 * A row is one figure; with a `bound` it is also a promise, which the figure keeps or misses. What could not be
 * measured is listed under `skipped`, with the reason, and never replaced by a guess. `raw` holds the
 * rounds themselves for the JSON file.
 */
import type { Progress } from './rounds.ts'

export type Bound = { readonly atMost: number } | { readonly atLeast: number }

export interface Row {
  readonly what: string
  readonly value: number
  /** 'x' for a ratio, else the unit as it is printed. */
  readonly unit: string
  readonly bound?: Bound
}

export interface SuiteResult {
  readonly rows: readonly Row[]
  readonly skipped: readonly string[]
  readonly raw: unknown
}

/** How long and how often to measure. */
export interface Effort {
  readonly rounds: number
  readonly warmUpMs: number
  readonly latencyMs: number
  readonly throughputMs: number
  readonly idleMs: number
}

export interface Context {
  readonly effort: Effort
  readonly progress: Progress
  /** The core to pin to; undefined where the machine has no `taskset`. */
  readonly pinnedCore: number | undefined
  /** An empty folder for this suite, removed afterwards; short enough for a Unix socket's path. */
  readonly folder: string
  /** An empty folder on the disk of the checkout, for what must be durable; removed afterwards. */
  readonly diskFolder: string
}

export interface Suite {
  readonly name: string
  readonly about: string
  /** Suites of their own, named `suite/part`. */
  readonly parts?: readonly Suite[]
  run(context: Context): Promise<SuiteResult>
}

export function inParts(name: string, about: string, measures: Readonly<Record<string, Suite['run']>>): Suite {
  return {
    name,
    about,
    parts: Object.entries(measures).map(([part, run]) => ({ name: `${name}/${part}`, about, run })),
    async run(context) {
      const results = new Map<string, SuiteResult>()
      for (const [part, measure] of Object.entries(measures)) results.set(part, await measure(context))
      return {
        rows: [...results.values()].flatMap(({ rows }) => rows),
        skipped: [...results.values()].flatMap(({ skipped }) => skipped),
        raw: Object.fromEntries(Array.from(results, ([part, { raw }]) => [part, raw])),
      }
    },
  }
}

export type Verdict = 'pass' | 'MISS' | ''

export function verdict(row: Row): Verdict {
  if (row.bound === undefined) return ''
  const kept = 'atMost' in row.bound ? row.value <= row.bound.atMost : row.value >= row.bound.atLeast
  return kept ? 'pass' : 'MISS'
}
