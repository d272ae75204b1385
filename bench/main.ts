/**
 * `npm run bench`: runs the suites, prints every figure with its bound beside it, and fails if one is broken. A missed goal is only shown.
 *
 * Each suite gets two folders, removed afterwards: one with a short path under the system's temporary folder, which may
 * be memory, and one on the checkout's disk. Progress goes to stderr, the tables to stdout, so that
 * `npm run bench > figures.txt` holds figures only.
 */
import { mkdtemp, readFile, rm, writeFile } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { bulkSuite } from './bulk/suite.ts'
import { callsSuite } from './calls/suite.ts'
import { daySuite } from './day/suite.ts'
import { durableSuite } from './durable/suite.ts'
import { engineSuite } from './engine/suite.ts'
import { featuresSuite } from './features/suite.ts'
import { filesSuite } from './files/suite.ts'
import { floodsSuite } from './floods/suite.ts'
import { gangsSuite } from './gangs/suite.ts'
import { gradeSuite } from './grade/suite.ts'
import { compare } from './harness/losses.ts'
import { coreToPin, machineLine, thisMachine } from './harness/machine.ts'
import { helpText, type Options, parseOptions } from './harness/options.ts'
import { type Pages, recordFigures } from './harness/record.ts'
import { printSuite, printSummary } from './harness/report.ts'
import type { Progress } from './harness/rounds.ts'
import { type Bounded, type Part, partsOf, type Run, type Suite, type SuiteResult, verdict } from './harness/suite.ts'
import { hostsSuite } from './hosts/suite.ts'
import { jobSuite } from './job/suite.ts'
import { poolsSuite } from './pools/suite.ts'
import { postgresSuite } from './postgres/suite.ts'
import { processesSuite } from './processes/suite.ts'
import { locksSuite } from './locks/suite.ts'
import { memorySuite } from './memory/suite.ts'
import { scaleSuite } from './scale/suite.ts'
import { servicesSuite } from './services/suite.ts'
import { simSuite } from './sim/suite.ts'
import { startSuite } from './start/suite.ts'
import { sweepsSuite } from './sweeps/suite.ts'
import { tasksSuite } from './tasks/suite.ts'

const SUITES: readonly Suite[] = [
  daySuite,
  scaleSuite,
  callsSuite,
  bulkSuite,
  tasksSuite,
  engineSuite,
  startSuite,
  jobSuite,
  hostsSuite,
  durableSuite,
  simSuite,
  floodsSuite,
  locksSuite,
  poolsSuite,
  processesSuite,
  sweepsSuite,
  servicesSuite,
  filesSuite,
  memorySuite,
  postgresSuite,
  featuresSuite,
  gangsSuite,
  gradeSuite,
]

const PARTS = SUITES.flatMap(partsOf)
const LONG_PARTS = new Set(SUITES.filter(({ isLong }) => isLong).flatMap(partsOf))
const PAGES: Pages = {
  manual: fileURLToPath(new URL('../docs/reference/benchmarks.md', import.meta.url)),
  baselines: fileURLToPath(new URL('baselines.json', import.meta.url)),
  readme: fileURLToPath(new URL('../README.md', import.meta.url)),
}

/** In a folder that no tool looks into and git ignores. */
const DISK_FOLDER_PREFIX = fileURLToPath(new URL('../node_modules/.bench-', import.meta.url))

process.exitCode = await main()

async function main(): Promise<number> {
  let options: Options
  let chosen: readonly Part[]
  let earlier: Run | undefined
  try {
    options = parseOptions(process.argv.slice(2))
    chosen = chooseSuites(options.suites)
    earlier = await readEarlier(options)
  } catch (error) {
    console.error(`${error instanceof Error ? error.message : String(error)}\nSee: npm run bench -- --help`)
    return 2
  }
  if (options.help) {
    console.log(helpText(SUITES))
    return 0
  }
  return runSuites(chosen, options, earlier)
}

function chooseSuites(names: readonly string[]): readonly Part[] {
  if (names.length === 0) return PARTS.filter((part) => !LONG_PARTS.has(part))
  return names.flatMap((name) => {
    const named = PARTS.filter((part) => part.name === name || part.name.startsWith(`${name}/`))
    if (named.length === 0) throw new TypeError(`there is no suite "${name}"`)
    return named
  })
}

async function readEarlier({ earlierFile, effort }: Options): Promise<Run | undefined> {
  if (earlierFile === undefined) return undefined
  const text = await readFile(earlierFile, 'utf8')
  const run = (text.startsWith('{') ? JSON.parse(text) : {}) as Partial<Run>
  if (!Array.isArray(run.suites) || run.effort?.isQuick !== effort.isQuick)
    throw new TypeError(`"${earlierFile}" was not written by --json ${effort.isQuick ? 'with' : 'without'} --quick`)
  return run as Run
}

async function runSuites(parts: readonly Part[], options: Options, earlier: Run | undefined): Promise<number> {
  const machine = thisMachine()
  console.log(`${machineLine(machine)}, ${machine.date}`)
  const suites: Run['suites'][number][] = []
  let aborted = 0
  let worse = 0
  for (const part of parts) {
    try {
      const startMs = performance.now()
      const result = await runSuite(part, options)
      if (result.rows.length + result.skipped.length === 0) continue
      printSuite(`${part.name} (${Math.round((performance.now() - startMs) / 1000)} s)`, result)
      suites.push({ name: part.name, ...result })
      // After each part, so that an interrupted run keeps what it has measured.
      await save({ machine, effort: options.effort, suites }, options)
      if (earlier === undefined) continue
      const known = earlier.suites.find(({ name }) => name === part.name)?.rows ?? []
      const { compared, losses } = await compare(known, result.rows, async () => (await runSuite(part, options)).rows)
      console.log(`  ratios compared with the earlier run: ${compared}`)
      for (const [what, change] of losses) console.log(`  WORSE: ${what}: ${change}`)
      worse += losses.size
    } catch (error) {
      aborted++
      console.error(`\n${part.name} broke off:`, error)
    }
  }
  const brokenBounds = printSummary(suites)
  if (earlier !== undefined) console.log(`ratios that got worse: ${worse}`)
  return aborted > 0 || worse > 0 || (brokenBounds > 0 && options.failOnBound) ? 1 : 0
}

async function runSuite(suite: Part, options: Options): Promise<SuiteResult> {
  const folder = await mkdtemp(join(tmpdir(), 'bench-'))
  const diskFolder = await mkdtemp(DISK_FOLDER_PREFIX)
  const progress = LONG_PARTS.has(suite) ? loggedProgressOf(suite.name) : progressOf(suite.name)
  try {
    return await suite.run({ effort: options.effort, progress, pinnedCore: coreToPin(), folder, diskFolder })
  } finally {
    progress.end()
    for (const path of [folder, diskFolder]) await rm(path, { recursive: true, force: true })
  }
}

async function save(run: Run, { jsonFile, record }: Options): Promise<void> {
  if (jsonFile !== undefined) await writeFile(jsonFile, `${JSON.stringify(run, withVerdict, 2)}\n`)
  const names = PARTS.map(({ name }) => name)
  if (record) await recordFigures(PAGES, run, names)
}

function withVerdict(_key: string, value: unknown): unknown {
  return value instanceof Object && 'bound' in value
    ? { ...(value as Bounded), verdict: verdict(value as Bounded) }
    : value
}

/** A line on stderr for each report, also in a pipe. */
function loggedProgressOf(suite: string): Progress & { end(): void } {
  const say = (what: string): void => console.error(`${new Date().toTimeString().slice(0, 8)} ${suite}: ${what}`)
  return { say, end: () => say('removing its files') }
}

/** One line on stderr that rewrites itself on a terminal, and nothing in a pipe. */
function progressOf(suite: string): Progress & { end(): void } {
  const show = (text: string): void => {
    if (process.stderr.isTTY) process.stderr.write(`\r\x1b[2K${text}`)
  }
  return { say: (what) => show(`${suite}: ${what}`), end: () => show('') }
}
