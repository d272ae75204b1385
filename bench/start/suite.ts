/**
 * Suite `start`: from `up` with four members to the first answered call, `join`, and what an idle member costs.
 *
 * The command and the calling program are new processes, so the clock includes loading every module. Each round makes a new
 * system. The compile cache of commands and daemons is filled; the program that uses the package has none, as by default.
 */
import { execFile } from 'node:child_process'
import { mkdtemp } from 'node:fs/promises'
import { join } from 'node:path'
import { setTimeout as delay } from 'node:timers/promises'
import { fileURLToPath, pathToFileURL } from 'node:url'
import { promisify } from 'node:util'
import { stageCode } from '../../scripts/package.ts'
import { figure, ratio } from '../harness/figure.ts'
import { canObserve, cpuMs, residentMb, startIdleNode, stop } from '../harness/processes.ts'
import { interleave } from '../harness/rounds.ts'
import { type Context, inParts, type Row, type Suite, type SuiteResult } from '../harness/suite.ts'

const MEMBERS = 4
/** Time to become idle: a member ends the thread of the first call after 10 s without work. */
const SETTLE_MS = 13_000
const QUICK_ROUNDS_MAX = 7
const START_MS_BOUND = { atMost: 4_000, goal: 900 }
const JOIN_MS_BOUND = { atMost: 350, goal: 90 }
const CLIENT_IMPORT_MS_MAX = 40
const RESIDENT_MB_BOUND = { atMost: 120, goal: 90 }
const IDLE_CPU_PERCENT_BOUND = { atMost: 0.8, goal: 0.5 }

const BARE = 'bare Node with a thread for SQLite'
const PACKAGE = 'package'
const SOURCES = 'sources'

interface Installation {
  readonly command: string
  readonly library: string
  readonly env: NodeJS.ProcessEnv
}

interface Sample {
  readonly startMs: number
  readonly importMs: number
  readonly joinMs: number
  readonly pids: readonly number[]
}

const runFile = promisify(execFile)
const sources: Installation = {
  command: pathOf('../../src/cli/main.ts'),
  library: pathOf('../../src/cardumen.ts'),
  env: process.env,
}

export const startSuite: Suite = inParts(
  'start',
  'four members up to the first answered call; what an idle member costs',
  { up: measureUp, client: measureClient, idle: measureIdle },
)

async function measureUp({ effort, progress, diskFolder }: Context): Promise<SuiteResult> {
  const installations = new Map([[PACKAGE, await install(diskFolder)]])
  if (!effort.isQuick) installations.set(SOURCES, sources)
  const sample = async (name: string): Promise<Sample> => {
    const installation = installations.get(name)
    return installation === undefined ? await startBare() : await withMembers(installation, diskFolder, (one) => one)
  }
  for (const name of installations.keys()) await sample(name)
  const count = effort.isQuick ? Math.min(effort.rounds, QUICK_ROUNDS_MAX) : effort.rounds
  const rounds = await interleave([BARE, ...installations.keys()], count, progress, sample)
  const up = {
    what: `\`up\` with ${MEMBERS} members, to a new program's first answer`,
    unit: 'ms',
    value: (one: Sample) => one.startMs,
    floor: BARE,
  }
  const rows = [
    figure(rounds, PACKAGE, { ...up, bound: START_MS_BOUND }),
    ...(effort.isQuick ? [] : [figure(rounds, SOURCES, { ...up, what: `${up.what}, in a checkout` })]),
    figure(rounds, PACKAGE, { what: 'importing the package', unit: 'ms', value: (one) => one.importMs }),
    figure(rounds, PACKAGE, {
      what: '`join()`',
      unit: 'ms',
      value: (one) => one.joinMs,
      floor: BARE,
      bound: JOIN_MS_BOUND,
    }),
  ]
  return { rows, skipped: [], raw: Object.fromEntries(rounds) }
}

async function measureClient({ effort, progress, diskFolder }: Context): Promise<SuiteResult> {
  const { library, env } = await install(diskFolder)
  const args = [pathOf('./import-process.mjs'), new URL('client.js', pathToFileURL(library)).href]
  const rounds = await interleave([PACKAGE], effort.rounds, progress, () => sampleOf(args, performance.now(), env))
  const row = figure(rounds, PACKAGE, {
    what: 'importing `cardumen/client`',
    unit: 'ms',
    value: (one) => one.importMs,
    bound: { atMost: CLIENT_IMPORT_MS_MAX },
  })
  return { rows: [row], skipped: [], raw: Object.fromEntries(rounds) }
}

/** One round is enough, since it has several members, and the bare process idles at the same time. */
async function measureIdle({ effort, progress, diskFolder }: Context): Promise<SuiteResult> {
  if (effort.isQuick) return { rows: [], skipped: [], raw: {} }
  if (!canObserve) return { rows: [], skipped: ['memory and CPU time of processes: only Linux reports them'], raw: {} }
  progress.say('idle members')
  const installation = await install(diskFolder)
  await withMembers(installation, diskFolder, () => undefined)
  await using stack = new AsyncDisposableStack()
  const bare = stack.adopt(await startIdleNode(), stop)
  return await withMembers(installation, diskFolder, async ({ pids }) => {
    await delay(SETTLE_MS)
    const before = pids.map(cpuMs)
    await delay(effort.idleMs)
    const percents = pids.map((pid, at) => ((cpuMs(pid) - (before[at] ?? 0)) / effort.idleMs) * 100)
    const sizes = pids.map(residentMb)
    const largest = Math.max(...sizes)
    const floor = ratio('bare Node', [largest], [residentMb(bare.pid as number)])
    const rows: Row[] = [
      {
        what: 'memory of the largest idle member',
        unit: 'MB',
        value: largest,
        floor,
        bound: RESIDENT_MB_BOUND,
      },
      {
        what: 'CPU of the busiest idle member',
        unit: '% of a core',
        value: Math.max(...percents),
        bound: IDLE_CPU_PERCENT_BOUND,
      },
    ]
    return { rows, skipped: [], raw: { sizes, percents } }
  })
}

/** The folder is inside the checkout, so the package finds its dependencies. */
async function install(diskFolder: string): Promise<Installation> {
  const folder = join(diskFolder, 'package')
  await stageCode(folder)
  const env = { ...process.env, NODE_COMPILE_CACHE: undefined, XDG_CACHE_HOME: join(diskFolder, 'cache') }
  return { command: join(folder, 'bin', 'cardumen.js'), library: join(folder, 'dist', 'cardumen.js'), env }
}

async function withMembers<Result>(
  installation: Installation,
  folder: string,
  use: (sample: Sample) => Result | Promise<Result>,
): Promise<Result> {
  const { command, library } = installation
  const env = { ...installation.env, CARDUMEN_HOME: await mkdtemp(join(folder, 'home-')) }
  const modules = [library, pathOf('../tasks/null-task.ts')].map((path) => pathToFileURL(path).href)
  const sinceMs = performance.now()
  try {
    await runFile(process.execPath, [command, 'up', '--members', String(MEMBERS)], { env })
    const sample = await sampleOf([pathOf('./first-call-process.mjs'), ...modules], sinceMs, env)
    if (sample.pids.length !== MEMBERS) throw new Error(`${sample.pids.length} members are up, not ${MEMBERS}`)
    return await use(sample)
  } finally {
    await runFile(process.execPath, [command, 'down'], { env })
  }
}

/** As many processes as we need, in the same order: the command, the members, the program. */
async function startBare(): Promise<Sample> {
  const sinceMs = performance.now()
  const start = (): Promise<Sample> => sampleOf([pathOf('./bare-process.mjs')], sinceMs)
  await start()
  await Promise.all(Array.from({ length: MEMBERS }, start))
  return await start()
}

/** The clock stops when the program prints its figures. */
async function sampleOf(args: readonly string[], sinceMs: number, env = process.env): Promise<Sample> {
  const running = runFile(process.execPath, args, { env })
  let startMs = Number.NaN
  running.child.stdout?.once('data', () => (startMs = performance.now() - sinceMs))
  const printed = JSON.parse((await running).stdout) as Pick<Sample, 'joinMs'>
  return { importMs: 0, pids: [], ...printed, startMs }
}

function pathOf(relative: string): string {
  return fileURLToPath(new URL(relative, import.meta.url))
}
