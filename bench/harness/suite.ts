/**
 * What a suite is, and what it reports.
 *
 * A row is one figure; with a `bound` it is also a check for a regression. What could not be
 * measured is listed under `skipped`, with the reason, and never replaced by a guess. `raw` holds the
 * rounds themselves for the JSON file.
 */
import type { Machine } from './machine.ts'
import type { Progress } from './rounds.ts'

/**
 * A figure beyond its bound is a regression, and fails the run. The bound leaves the recorded figure room for noise.
 * `goal` is a stricter value that we aim for; it is shown, and never fails a run.
 */
export type Bound = ({ readonly atMost: number } | { readonly atLeast: number }) & { readonly goal?: number }

export interface Bounded {
  readonly value: number
  readonly bound?: Bound | undefined
}

export interface Row extends Bounded {
  readonly what: string
  /** The unit as it is printed: 'x' for a factor, and a rate ends in '/s'. */
  readonly unit: string
  /** The floor does the same work without the layer or the disturbance whose cost the row shows. */
  readonly floor?: Ratio
  readonly peers?: readonly Ratio[]
}

/** Our figure divided by that of the contender `name` within each round; `value` is the median. */
export interface Ratio extends Bounded {
  readonly name: string
  readonly quartiles: readonly [number, number]
  /** The contender's own median, in the row's unit. */
  readonly theirs: number
}

export interface SuiteResult {
  readonly rows: readonly Row[]
  readonly skipped: readonly string[]
  readonly raw: unknown
}

/** What `--json` writes and `--compare` reads. */
export interface Run {
  readonly machine: Machine
  readonly effort: Effort
  readonly suites: readonly (SuiteResult & { readonly name: string })[]
}

/** How long and how often to measure. */
export interface Effort {
  readonly rounds: number
  readonly warmUpMs: number
  readonly latencyMs: number
  readonly throughputMs: number
  readonly idleMs: number
  /** The share of its runs, its files or its duration that `files/home` or a part of `scale` or `features` uses. */
  readonly fraction: number
  /** True: a suite leaves out long waits, and all contenders but one to compare with. */
  readonly isQuick: boolean
  /** The rows and contenders to measure, in the parts that offer a choice. */
  readonly only?: readonly string[]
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

/** Runs on its own, with folders of its own: a suite without parts, or a part, which is named `suite/part`. */
export interface Part {
  readonly name: string
  readonly run: (context: Context) => Promise<SuiteResult>
}

export type Suite = {
  readonly about: string
  /** It runs only if it is named. */
  readonly isLong?: boolean
} & (Part | { readonly name: string; readonly parts: readonly Part[] })

export function inParts(name: string, about: string, measures: Readonly<Record<string, Part['run']>>): Suite {
  return { name, about, parts: Object.entries(measures).map(([part, run]) => ({ name: `${name}/${part}`, run })) }
}

export function partsOf(suite: Suite): readonly Part[] {
  return 'parts' in suite ? suite.parts : [suite]
}

export type Verdict = 'pass' | 'goal missed' | 'BROKEN' | ''

export function verdict({ value, bound }: Bounded): Verdict {
  if (bound === undefined) return ''
  const meets = (limit: number): boolean => ('atMost' in bound ? value <= limit : value >= limit)
  if (!meets('atMost' in bound ? bound.atMost : bound.atLeast)) return 'BROKEN'
  return bound.goal === undefined || meets(bound.goal) ? 'pass' : 'goal missed'
}

export function ratiosOf({ floor, peers = [] }: Row): readonly Ratio[] {
  return floor === undefined ? peers : [floor, ...peers]
}
