/**
 * The CPU time of members whose calls a console watches, beside members that no console watches.
 *
 * Two processes with the same code differ by more than watching costs, and so does one process from second to second. So
 * two systems take turns in short windows while one of them is watched, and exchange roles for the next phase. A round
 * is the geometric mean of two consecutive phases, in which the difference between the systems cancels out.
 */
import { join } from 'node:path'
import { setTimeout as delay } from 'node:timers/promises'
import type { ClientMethods } from '../calls/client-process.ts'
import type { Pairing } from '../calls/pairing.ts'
import { aboveFloor } from '../harness/figure.ts'
import { canObserve, cpuMs } from '../harness/processes.ts'
import { Remote } from '../harness/remote.ts'
import type { Context, Row, SuiteResult } from '../harness/suite.ts'
import { type BenchConsole, RECORDING_MS, startConsole } from './bench-console.ts'
import { STEADY_PER_SECOND, startSteadyCalls } from './steady-calls.ts'
import { whileWatching } from './watch.ts'

const CPU_RATIO_BOUND = { atMost: 1.15, goal: 1.03 }
const ROUNDS_MAX = 5
const WINDOW_MS = 50
const WINDOWS = 20
const IN_FLIGHT = [64, 1] as const
const STEADY_WARM_UP_MS = 3_000

interface Pair {
  readonly client: Remote<ClientMethods>
  readonly watcher: BenchConsole
}

/** CPU microseconds per call without watching, and the factor by which the watched pair needed more. */
interface Phase {
  readonly unwatchedUs: number
  readonly factor: number
}

export async function measureWatching(context: Context): Promise<SuiteResult> {
  const phases = await measurePhases(context)
  const rows = IN_FLIGHT.map((inFlight, load) => {
    const own = phases.flatMap((phase) => phase[load] ?? [])
    const rounds = own.slice(1).map((phase, index) => {
      const before = own[index] ?? phase
      return { factor: Math.sqrt(phase.factor * before.factor), us: Math.sqrt(phase.unwatchedUs * before.unwatchedUs) }
    })
    const what = `CPU per call of watched members, ${inFlight === 1 ? 'one at a time' : `${inFlight} in flight`}`
    const floor = { name: 'unwatched', values: rounds.map(({ us }) => us), bound: CPU_RATIO_BOUND }
    return aboveFloor(
      what,
      'us',
      rounds.map(({ us, factor }) => us * factor),
      floor,
    )
  })
  if (!canObserve) return { rows, skipped: ['a quiet server: CPU time is read on Linux only'], raw: phases }
  return { rows: [...rows, await measureSteady(context)], skipped: [], raw: phases }
}

async function measurePhases({
  effort,
  progress,
  folder,
  pinnedCore,
}: Context): Promise<readonly (readonly Phase[])[]> {
  await using stack = new AsyncDisposableStack()
  const start = async (name: string): Promise<Pair> => {
    const module = new URL('../cardumen/calls.ts', import.meta.url).href
    const pairing: Pairing = { module, setting: { transport: 'unix', folder: join(folder, name) } }
    const script = new URL('../calls/client-process.ts', import.meta.url)
    const client = stack.use(new Remote<ClientMethods>(script, pairing, { core: pinnedCore }))
    await client.request('ready', null)
    return { client, watcher: stack.use(await startConsole(pairing.setting.folder)) }
  }
  let [watched, other] = [await start('a'), await start('b')]
  const rounds = Math.min(effort.rounds, ROUNDS_MAX)
  const phases: (readonly Phase[])[] = []
  progress.say('warming up')
  // V8 compiles the code of a call again when it is first watched.
  await whileWatching(other.watcher, () => keepBusy([other, watched], 2 * effort.warmUpMs))
  for (let phase = 0; phase <= rounds; phase++) {
    progress.say(`phase ${phase + 1}/${rounds + 1}`)
    const pairs = [watched, other] as const
    phases.push(await whileWatching(watched.watcher, () => measurePhase(...pairs)))
    ;[watched, other] = [other, watched]
  }
  return phases
}

async function measurePhase(watched: Pair, other: Pair): Promise<readonly Phase[]> {
  await keepBusy([watched, other], RECORDING_MS)
  const results: Phase[] = []
  for (const inFlight of IN_FLIGHT) {
    const [ours, theirs]: [number[], number[]] = [[], []]
    for (let window = 0; window < WINDOWS; window++) {
      ours.push(await cpuUsPerCall(watched, inFlight))
      theirs.push(await cpuUsPerCall(other, inFlight))
    }
    results.push({ unwatchedUs: sum(theirs) / WINDOWS, factor: sum(ours) / sum(theirs) })
  }
  return results
}

async function keepBusy(pairs: readonly Pair[], durationMs: number): Promise<void> {
  for (const end = performance.now() + durationMs; performance.now() < end; )
    for (const inFlight of IN_FLIGHT) for (const pair of pairs) await cpuUsPerCall(pair, inFlight)
}

async function cpuUsPerCall({ client }: Pair, inFlight: number): Promise<number> {
  return (await client.request('throughput', { durationMs: WINDOW_MS, inFlight })).cpuUsPerCall
}

/** Without thinning, and with few calls to share the cost of the console's questions. */
async function measureSteady({ effort, progress, folder }: Context): Promise<Row> {
  progress.say('a quiet server')
  await using stack = new AsyncDisposableStack()
  const pids = [
    ...(await startSteadyCalls(stack, join(folder, 'c'), 1)),
    ...(await startSteadyCalls(stack, join(folder, 'd'), 1)),
  ]
  const percents: number[][] = [[], []]
  await whileWatching(stack.use(await startConsole(join(folder, 'c'))), async () => {
    await delay(STEADY_WARM_UP_MS)
    for (let round = 0; round < effort.rounds; round++) {
      const [before, startMs] = [pids.map(cpuMs), performance.now()]
      await delay(effort.throughputMs)
      for (const [index, pid] of pids.entries())
        percents[index]?.push((100 * (cpuMs(pid) - (before[index] ?? 0))) / (performance.now() - startMs))
    }
  })
  const [ours = [], values = []] = percents
  return aboveFloor(`a watched server with ${STEADY_PER_SECOND} calls a second`, '% of a core', ours, {
    name: 'unwatched',
    values,
  })
}

function sum(values: readonly number[]): number {
  return values.reduce((total, value) => total + value, 0)
}
