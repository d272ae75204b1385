/**
 * Four processes that write at once, compared with one process that has all their puts in flight.
 *
 * Beside them runs a probe that makes 4 KiB durable by itself: its longest time is taken off the writers' longest wait.
 * A share is a writer's puts over a quarter of all four's. Bounds on every writer and every wait are checked against the
 * worst round, the rest against the median.
 */
import { mkdtemp } from 'node:fs/promises'
import { join } from 'node:path'
import { figure } from '../harness/figure.ts'
import { Remote } from '../harness/remote.ts'
import { interleave, pick, type Rounds } from '../harness/rounds.ts'
import type { Bound, Context, Row, SuiteResult } from '../harness/suite.ts'
import type { DiskMethods, DiskTimes } from './disk-process.ts'
import type { EngineArgument, EngineMethods, Puts } from './engine-process.ts'

const IN_FLIGHT = 256
const WRITERS = 4
/** A system in use has a full log of changes, which its commits must trim. */
const FULL_LOG_PUTS = 100_000
/** Between "start at" and the start: every writer has its request by then. */
const START_AHEAD_MS = 20
const PROBE_PAUSE_MS = 10

const RATIO_TO_ONE_BOUND = { atLeast: 0.35, goal: 0.5 }
const SHARE_MIN = 0.8
const WAIT_BEYOND_DISK_MS_MAX = 100

const OURS = 'cardumen'
const ONE = 'one process'
const BARE = 'bare SQLite'

type Writers = readonly Remote<EngineMethods>[]

interface Load {
  readonly writers: readonly Puts[]
  readonly disk: DiskTimes
}

export async function measureWriters({ effort, progress, diskFolder }: Context): Promise<SuiteResult> {
  await using remotes = new AsyncDisposableStack()
  const disk = remotes.use(
    new Remote<DiskMethods>(new URL('./disk-process.ts', import.meta.url), { folder: diskFolder }),
  )
  const start = async (module: URL): Promise<Writers> => {
    const writers = await open(remotes, module, await mkdtemp(join(diskFolder, 'writers-')))
    for (let puts = 0; puts < FULL_LOG_PUTS;)
      puts += total(await write(writers, IN_FLIGHT, disk, effort.warmUpMs), 'puts')
    return writers
  }
  const measure = (contenders: Record<string, Writers>, inFlight: number, durationMs: number): Promise<Rounds<Load>> =>
    interleave(Object.keys(contenders), effort.rounds, progress, (name) =>
      write(contenders[name] as Writers, inFlight, disk, durationMs),
    )

  progress.say(`warming up ${WRITERS} writers`)
  const four = await start(new URL('../cardumen/engine.ts', import.meta.url))
  const ours = { [ONE]: four.slice(0, 1), [OURS]: four }
  const peers = effort.isQuick ? {} : { [BARE]: await start(new URL('./bare-sqlite.ts', import.meta.url)) }
  const busy = await measure({ ...ours, ...peers }, IN_FLIGHT, effort.throughputMs)
  const headline = rateRow(busy, IN_FLIGHT, RATIO_TO_ONE_BOUND)
  if (effort.isQuick) return { rows: [headline], skipped: [], raw: { busy: Object.fromEntries(busy) } }
  const single = await measure(ours, WRITERS, effort.latencyMs)
  return {
    rows: [headline, rateRow(single, WRITERS), ...fairnessRows(busy)],
    skipped: [],
    raw: { busy: Object.fromEntries(busy), single: Object.fromEntries(single) },
  }
}

async function open(remotes: AsyncDisposableStack, module: URL, folder: string): Promise<Writers> {
  const writers: Remote<EngineMethods>[] = []
  for (let writer = 0; writer < WRITERS; writer++) {
    const argument: EngineArgument = { module: module.href, folder, writer }
    const remote = remotes.use(new Remote<EngineMethods>(new URL('./engine-process.ts', import.meta.url), argument))
    await remote.request('ready', null)
    writers.push(remote)
  }
  return writers
}

async function write(
  remotes: Writers,
  inFlight: number,
  probe: Remote<DiskMethods>,
  durationMs: number,
): Promise<Load> {
  const argument = { inFlight: inFlight / remotes.length, durationMs, startAtMs: Date.now() + START_AHEAD_MS }
  const [disk, ...writers] = await Promise.all([
    probe.request('watch', { durationMs: START_AHEAD_MS + durationMs, pauseMs: PROBE_PAUSE_MS }),
    ...remotes.map((remote) => remote.request('puts', argument)),
  ])
  return { writers, disk }
}

function rateRow(rounds: Rounds<Load>, inFlight: number, bound?: Bound): Row {
  return figure(rounds, OURS, {
    what: `${WRITERS} writing processes: durable puts, ${inFlight} in flight in all`,
    unit: 'puts/s',
    value: (load) => total(load, 'putsPerSecond'),
    floor: [ONE, bound],
    peers: [BARE],
  })
}

function fairnessRows(rounds: Rounds<Load>): Row[] {
  const who = `${WRITERS} writing processes`
  return [
    {
      what: `${who}: smallest share of any round`,
      unit: 'of a share',
      value: Math.min(...pick(rounds, OURS, smallestShare)),
      bound: { atLeast: SHARE_MIN },
    },
    figure(rounds, OURS, { what: `${who}: longest wait`, unit: 'ms', value: longestWaitMs, floor: ONE, peers: [BARE] }),
    {
      what: `${who}: longest wait beyond the disk's, any round`,
      unit: 'ms',
      value: Math.max(...pick(rounds, OURS, (load) => longestWaitMs(load) - load.disk.maxMs)),
      bound: { atMost: WAIT_BEYOND_DISK_MS_MAX },
    },
  ]
}

function smallestShare(load: Load): number {
  return Math.min(...load.writers.map(({ puts }) => puts)) / (total(load, 'puts') / WRITERS)
}

function longestWaitMs({ writers }: Load): number {
  return Math.max(...writers.map(({ maxMs }) => maxMs))
}

function total({ writers }: Load, field: keyof Puts): number {
  return writers.reduce((sum, writer) => sum + writer[field], 0)
}
