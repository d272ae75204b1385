/**
 * The times of the test files in `test-times.json`, and the gate's budget.
 *
 * They are part of the tree, so every machine makes the same shards, and finds the same sum. All are seconds of the reference machine
 * (`machine-speed.ts`), so recording them on a faster one makes no room.
 */
import { readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { type Effort, isPass, type KeptResult } from './kept-results.ts'

type Table = Readonly<Record<string, number>>

/** The elapsed seconds of each file, by effort. `cpu` has the CPU seconds of all its processes with `--slow`. */
export type Times = Partial<Record<Effort | 'cpu', Table>>

/** The budget of the gate's tests. A new test pays for itself by moving another to its part of `.ci/full`. */
export const gateCpuSecondsMax = 3_100

const timesFile = join(import.meta.dirname, 'test-times.json')
/** A quicker file has no elapsed time. */
const storedSecondsMin = 3
/** Smaller differences from the stored CPU time are noise. */
const growth = { factorMin: 1.5, secondsMin: 5 }

export function storedTimes(): Times {
  return JSON.parse(readFileSync(timesFile, 'utf8')) as Times
}

export function storeTimes(times: Times): void {
  writeFileSync(timesFile, `${JSON.stringify(times, undefined, 2)}\n`)
}

/**
 * Enters the latest pass of each file that has run whole. Other files keep their times, if they still exist.
 * @param results - oldest first.
 */
export function withResults(stored: Times, results: readonly KeptResult[], files: readonly string[]): Times {
  const existing = new Set(files)
  const whole = results.filter((result) => isPass(result) && result.variation === undefined)
  const renewed = (name: keyof Times, effort: Effort, secondsOf: (result: KeptResult) => number | undefined): Table => {
    const seconds = new Map(Object.entries(stored[name] ?? {}))
    for (const result of whole) {
      const measured = result.effort === effort ? secondsOf(result) : undefined
      if (measured !== undefined) seconds.set(result.path, measured)
    }
    const kept = [...seconds].filter(
      ([path, time]) => existing.has(path) && (name === 'cpu' || time >= storedSecondsMin),
    )
    return Object.fromEntries(kept.toSorted(([left], [right]) => (left < right ? -1 : 1)))
  }
  return {
    plain: renewed('plain', 'plain', elapsedSecondsOf),
    slow: renewed('slow', 'slow', elapsedSecondsOf),
    thorough: renewed('thorough', 'thorough', elapsedSecondsOf),
    cpu: renewed('cpu', 'slow', cpuSecondsOf),
  }
}

export function sumOf(table: Table | undefined, files: readonly string[]): number {
  return Math.round(files.reduce((sum, path) => sum + (table?.[path] ?? 0), 0))
}

/** A file without a stored time is refused, because it would be free. */
export function budgetComplaints(gateFiles: readonly string[], { cpu = {} }: Times): readonly string[] {
  const unrecorded = gateFiles.filter((path) => cpu[path] === undefined).join(' ')
  const excess = sumOf(cpu, gateFiles) - gateCpuSecondsMax
  const complaints: string[] = []
  if (unrecorded !== '')
    complaints.push(
      `Some files have no stored CPU time. Run on Linux: npm test -- --slow ${unrecorded} && ${recordCommand(unrecorded)}`,
    )
  if (excess > 0)
    complaints.push(
      `The gate is ${excess} s over its budget of ${gateCpuSecondsMax} CPU seconds. Mark tests as "furtherVariant" and record their files again, or list files in "outsideGate".`,
    )
  return complaints
}

/** Compares a run with what is stored. It fails nothing, since a measured time depends on more than the tree. */
export function budgetLines(results: readonly KeptResult[], { cpu = {} }: Times): readonly string[] {
  const measured: Record<string, number> = {}
  for (const result of results) {
    const seconds = result.effort === 'slow' ? cpuSecondsOf(result) : undefined
    if (seconds !== undefined) measured[result.path] = seconds
  }
  const files = Object.keys(measured)
  if (files.length === 0) return []
  const grown = Object.entries(measured)
    .filter(([path, seconds]) => seconds > (cpu[path] ?? 0) * growth.factorMin + growth.secondsMin)
    .map(([path]) => path)
  return [
    `\nThe gate's files took ${sumOf(measured, files)} CPU seconds of the reference machine; ${sumOf(cpu, files)} are stored, and the budget is ${gateCpuSecondsMax}.`,
    ...(grown.length > 0 ? [`Some took much more than is stored. Run: ${recordCommand(grown.join(' '))}`] : []),
  ]
}

function recordCommand(paths: string): string {
  return `npm run results -- record-times ${paths}`
}

function elapsedSecondsOf({ durationMs, speed }: KeptResult): number | undefined {
  return speed === undefined ? undefined : Math.round((durationMs * speed) / 1_000)
}

/** Rounded to tenths, since most files take less than a second. */
function cpuSecondsOf({ cpuMs, speed }: KeptResult): number | undefined {
  return cpuMs === undefined || speed === undefined ? undefined : Math.round((cpuMs * speed) / 100) / 10
}
