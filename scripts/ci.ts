/**
 * Runs parts of the checks, for `.ci/run` and `.ci/full`: `node scripts/ci.ts [PART...]`. Without a name it runs all of `ci-parts.ts`.
 *
 * Every stage runs, whatever failed before it. A test file that fails runs once more, to tell an unstable test from a broken one; either fails
 * the whole. The end lists each stage's time, the slowest files and all failures.
 */
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { existsSync, mkdtempDisposableSync, readFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { delimiter, join } from 'node:path'
import process from 'node:process'
import { createInterface } from 'node:readline'
import { parts, type Stage, stagesOf } from './ci-parts.ts'
import { testFiles } from './source-files.ts'
import type { TestSummary } from './test-reporter.ts'
import { root } from './tools.ts'

export interface Ending {
  readonly isPassed: boolean
  readonly durationMs: number
  /** The lines of its output that begin with "✖", each with its indented lines. */
  readonly failures: readonly string[]
  readonly tests?: TestSummary
}

interface Result extends Ending {
  readonly name: string
}

const slowestFiles = 10
const failuresOfStageMax = 40
const linesOfFailureMax = 4
/** A stage that hangs must not keep the others from running. */
const stageMsMax = 60 * 60_000

if (import.meta.main) {
  const names = process.argv.length > 2 ? process.argv.slice(2) : Object.keys(parts)
  const unknown = names.find((name) => !Object.hasOwn(parts, name))
  if (unknown === undefined) {
    const files = testFiles(root)
    const stages = names.flatMap((name) => stagesOf(name, files))
    const { report, isPassed } = await runStages(stages, runStage)
    console.log(report)
    process.exitCode = isPassed ? 0 : 1
  } else {
    const isHelp = unknown === '--help'
    const list = Object.entries(parts).map(([name, { about }]) => `  ${name.padEnd(17)}${about}`)
    console.log([isHelp ? '.ci/full [PART...]' : `There is no part "${unknown}". These exist:`, ...list].join('\n'))
    process.exitCode = isHelp ? 0 : 2
  }
}

export async function runStages(
  stages: readonly Stage[],
  run: (stage: Stage) => Promise<Ending>,
): Promise<{ readonly report: string; readonly isPassed: boolean }> {
  const results: Result[] = []
  for (const stage of stages) {
    const ending = await run(stage)
    const files = ending.tests?.failedFiles ?? []
    const again = files.length === 0 ? undefined : await run({ ...stage, name: `${stage.name}, again`, files })
    const labels = files.map((path) => {
      const hasPassed = again?.tests?.failedFiles.includes(path) === false
      return `${path} ${hasPassed ? 'is unstable: it passed when it ran again' : 'failed again'}`
    })
    const gaps = ending.isPassed && ending.tests !== undefined ? gapsOf(stage, ending.tests) : []
    const failures = [...ending.failures, ...labels, ...gaps]
    results.push({ ...ending, name: stage.name, isPassed: ending.isPassed && gaps.length === 0, failures })
  }
  return { report: reportOf(results), isPassed: results.every(({ isPassed }) => isPassed) }
}

/** Node succeeds if a pattern of names matches no test, as after a renaming. */
function gapsOf({ names = [] }: Stage, { passed, passedNames }: TestSummary): readonly string[] {
  if (passed === 0) return ['No test has run.']
  return names
    .filter((start) => !passedNames.some((name) => name.startsWith(start)))
    .map((start) => `No test has run whose name begins with "${start}".`)
}

async function runStage({ name, npm, files = [], names = [], programs, env }: Stage): Promise<Ending> {
  console.log(`\n=== ${name}`)
  const startMs = performance.now()
  using folder = mkdtempDisposableSync(join(tmpdir(), 'cardumen-ci-'))
  const summary = join(folder.path, 'summary.json')
  const own = programs && {
    PATH: join(root, programs) + delimiter + process.env['PATH'],
    POSTGRES_BIN: join(root, programs),
  }
  const patterns = names.map((start) => `--test-name-pattern=^${RegExp.escape(start)}`)
  const child = spawn('npm', ['--silent', ...npm, ...patterns, ...files], {
    ...{ cwd: root, timeout: stageMsMax, stdio: ['ignore', 'pipe', 'inherit'] },
    env: { ...process.env, ...own, ...env, TEST_SUMMARY: summary, CHECKS_STARTED_MS: String(performance.timeOrigin) },
  })
  const failures: string[][] = []
  let open: string[] | undefined
  createInterface({ input: child.stdout }).on('line', (line) => {
    console.log(line)
    if (line.startsWith('✖')) failures.push((open = [line]))
    else if (line.startsWith(' ')) open?.push(line)
    else open = undefined
  })
  const [code] = (await once(child, 'close')) as [number | null]
  // The report of the tests names each failure twice, the first time with its cause.
  const firsts = failures.filter(([title], index) => failures.findIndex(([other]) => other === title) === index)
  return {
    isPassed: code === 0,
    durationMs: performance.now() - startMs,
    failures: code === 0 ? [] : firsts.map((lines) => lines.slice(0, linesOfFailureMax).join('\n')),
    ...(existsSync(summary) && { tests: JSON.parse(readFileSync(summary, 'utf8')) as TestSummary }),
  }
}

function reportOf(results: readonly Result[]): string {
  const sumOf = (count: (result: Result) => number): number => results.reduce((sum, each) => sum + count(each), 0)
  const row = (durationMs: number, text: string): string => `${(durationMs / 1_000).toFixed(0).padStart(6)} s  ${text}`
  const durations = results.flatMap(({ tests }) => Object.entries(tests?.durationsMs ?? {}))
  const slowest = durations
    .toSorted(([, left], [, right]) => right - left)
    .filter(([path], index, all) => all.findIndex(([other]) => other === path) === index)
    .slice(0, slowestFiles)
  const failed = results.filter(({ isPassed }) => !isPassed)
  // A stage without tests counts as one.
  const passed = sumOf(({ tests, isPassed }) => tests?.passed ?? Number(isPassed))
  const failures = sumOf(({ tests, isPassed }) => Math.max(tests?.failed ?? 0, Number(!isPassed)))
  return [
    '\n=== Stages',
    ...results.map(({ name, isPassed, durationMs }) => row(durationMs, `${isPassed ? '✔' : '✖'} ${name}`)),
    row(
      sumOf(({ durationMs }) => durationMs),
      'in all',
    ),
    ...(slowest.length > 0 ? ['\n=== Slowest files'] : []),
    ...slowest.map(([path, durationMs]) => row(durationMs, path)),
    ...failed.flatMap(({ name, failures: lines }) => [
      `\n=== Failures of ${name}`,
      ...(lines.length > 0 ? lines.slice(-failuresOfStageMax) : ['Its output is above.']),
    ]),
    `\n${passed} passed, ${failures} failed, ${sumOf(({ tests }) => tests?.skipped ?? 0)} skipped`,
  ].join('\n')
}
