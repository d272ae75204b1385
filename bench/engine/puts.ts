/**
 * One process that writes: beside bare SQLite, beside the watches of another process, and among many rows.
 *
 * The log of changes is filled first, since the commits of a system in use must trim it.
 */
import { mkdtemp } from 'node:fs/promises'
import { join } from 'node:path'
import { figure } from '../harness/figure.ts'
import { afterLeadIn, type Latency } from '../harness/load.ts'
import { Remote } from '../harness/remote.ts'
import { interleave, type Rounds } from '../harness/rounds.ts'
import type { Context, Row, SuiteResult } from '../harness/suite.ts'
import { type Keys, REWRITTEN_KEYS } from './bench-engine.ts'
import type { DiskMethods } from './disk-process.ts'
import type { EngineArgument, EngineMethods, Puts } from './engine-process.ts'

const IN_FLIGHT = 256
/** Long enough for a p99.9 of the main thread's timers. */
const LATENESS_MS_MIN = 1_500
/** None of these keys is a prefix of another. */
const WATCHED_KEYS: Keys = { first: 1_000, count: 1_000 }
/** How many changes the engine keeps. */
const LOG_LENGTH = 100_000
const MANY_ROWS = 500_000

const OURS = 'cardumen'
const BARE = 'bare SQLite'
export const OURS_MODULE: URL = new URL('../cardumen/engine.ts', import.meta.url)

type Process = Remote<EngineMethods>
type Sample = Puts & { readonly reads: Latency }

const putRate = { unit: 'puts/s', value: (one: Sample) => one.putsPerSecond }
const readTime = { unit: 'us', value: (one: Sample) => one.reads.medianUs }

export async function measurePuts(context: Context): Promise<SuiteResult> {
  const { effort, diskFolder: folder } = context
  await using disk = new Remote<DiskMethods>(new URL('./disk-process.ts', import.meta.url), { folder })
  const { medianMs } = await disk.request('watch', { durationMs: effort.latencyMs, pauseMs: 0 })
  await using bare = open(await newFolder(context), 0, new URL('./bare-sqlite.ts', import.meta.url))
  await using ours = open(await newFolder(context))
  const writeMs = Math.max(effort.throughputMs, effort.isQuick ? 0 : LATENESS_MS_MIN)
  const rounds = await compare(context, { [BARE]: bare, [OURS]: ours }, writeMs)
  const headline = figure(rounds, OURS, {
    what: `durable puts, ${IN_FLIGHT} in flight`,
    ...putRate,
    bound: { atLeast: 20_000 },
    floor: [BARE, { atLeast: 0.25, goal: 0.45 }],
  })
  if (effort.isQuick) return resultOf(rounds, [headline])
  return resultOf(rounds, [
    headline,
    figure(rounds, OURS, { what: 'put, median', unit: 'ms', value: (one) => one.p50Us / 1000, floor: BARE }),
    figure(rounds, OURS, { what: 'put, p99', unit: 'ms', value: (one) => one.p99Us / 1000, floor: BARE }),
    figure(rounds, OURS, {
      what: "main thread's delay while it writes, p99.9",
      unit: 'ms',
      value: (one) => one.lateP999Ms,
      floor: [BARE, { atMost: 1 }],
    }),
    figure(rounds, OURS, {
      what: 'read while idle, median',
      ...readTime,
      bound: { atMost: 25, goal: 15 },
      floor: BARE,
    }),
    { what: 'the disk alone: 4 KiB durable, median', value: medianMs, unit: 'ms' },
  ])
}

export async function measureRows(context: Context): Promise<SuiteResult> {
  const folder = await newFolder(context)
  await using few = open(await newFolder(context))
  await using many = open(folder)
  const [fewName, manyName] = [`${counted(REWRITTEN_KEYS.count)} rows`, `${counted(MANY_ROWS)} rows`]
  context.progress.say(`writing ${manyName}`)
  {
    await using other = open(folder, 1)
    const count = MANY_ROWS - REWRITTEN_KEYS.count
    await other.request('fill', { puts: count, keys: { first: 0, count } })
  }
  const rounds = await compare(context, { [fewName]: few, [manyName]: many }, context.effort.throughputMs)
  return resultOf(rounds, [
    figure(rounds, manyName, {
      what: `durable puts of the same keys among ${manyName}`,
      ...putRate,
      floor: [fewName, { atLeast: 0.7 }],
    }),
    figure(rounds, manyName, {
      what: `read among ${manyName}, median`,
      ...readTime,
      floor: [fewName, { atMost: 1.5 }],
    }),
  ])
}

/** The figure is the CPU time of the watching process for each put of the other. */
export async function measureWatches(context: Context): Promise<SuiteResult> {
  const folder = await newFolder(context)
  await using writer = open(folder)
  await using watcher = open(folder, 1)
  await writer.request('fill', { puts: LOG_LENGTH, keys: WATCHED_KEYS })
  const numbered = (prefix: string, length: number): string[] =>
    Array.from({ length }, (_, index) => `${prefix}${WATCHED_KEYS.first + index}`)
  const cases: Readonly<Record<string, readonly string[]>> = {
    'one watch': ['idle/'],
    '1,000 watches': numbered('idle/', 1_000),
    '10,000 watches': numbered('idle/', 10_000),
    'one watch that gets all puts': ['bench/0/'],
    '1,000 watches, of which each put wakes one': numbered('bench/0/', WATCHED_KEYS.count),
  }
  const rounds = await interleave(Object.keys(cases), context.effort.rounds, context.progress, async (name) => {
    await watcher.request('follow', { prefixes: cases[name] ?? [] })
    return afterLeadIn(context.effort.throughputMs, async (durationMs) => {
      const beforeUs = await watcher.request('cpuUs', null)
      const { puts } = await write(writer, durationMs, WATCHED_KEYS)
      return ((await watcher.request('cpuUs', null)) - beforeUs) / puts
    })
  })
  const row = (name: string, floor: string): Row =>
    figure(rounds, name, {
      what: `CPU for another process's put, beside ${name}`,
      unit: 'us',
      value: (cpuUs) => cpuUs,
      bound: { atMost: 20, goal: 10 },
      floor,
    })
  return resultOf(rounds, [
    row('1,000 watches', 'one watch'),
    row('10,000 watches', 'one watch'),
    row('1,000 watches, of which each put wakes one', 'one watch that gets all puts'),
  ])
}

async function compare(
  { effort, progress }: Context,
  writers: Readonly<Record<string, Process>>,
  writeMs: number,
): Promise<Rounds<Sample>> {
  progress.say('filling the log')
  for (const writer of Object.values(writers)) await writer.request('fill', { puts: LOG_LENGTH, keys: REWRITTEN_KEYS })
  return interleave(Object.keys(writers), effort.rounds, progress, async (name) => {
    const writer = writers[name] as Process
    const puts = await afterLeadIn(writeMs, (durationMs) => write(writer, durationMs, REWRITTEN_KEYS))
    return { ...puts, reads: await writer.request('reads', { durationMs: effort.latencyMs }) }
  })
}

function newFolder({ diskFolder }: Context): Promise<string> {
  return mkdtemp(join(diskFolder, 'state-'))
}

function open(folder: string, writer = 0, module = OURS_MODULE): Process {
  const argument: EngineArgument = { module: module.href, folder, writer }
  return new Remote(new URL('./engine-process.ts', import.meta.url), argument)
}

function write(writer: Process, durationMs: number, keys: Keys): Promise<Puts> {
  return writer.request('puts', { inFlight: IN_FLIGHT, durationMs, startAtMs: 0, keys })
}

function counted(count: number): string {
  return count.toLocaleString('en-US')
}

function resultOf(rounds: Rounds<unknown>, rows: readonly Row[]): SuiteResult {
  return { rows, skipped: [], raw: Object.fromEntries(rounds) }
}
