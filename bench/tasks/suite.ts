/**
 * Suite `tasks`: a null task on a pool of two, 64 in flight, beside piscina with its defaults and tuned.
 *
 * Tuned is the best of piscina's documented modes on this machine, found in the same rounds. Ours runs the task on
 * the program's own threads, as piscina does, and on two other processes.
 */
import { mkdir } from 'node:fs/promises'
import { join } from 'node:path'
import { figure } from '../harness/figure.ts'
import { Remote } from '../harness/remote.ts'
import { interleave, pick, type Rounds } from '../harness/rounds.ts'
import { median } from '../harness/statistics.ts'
import type { Bound, Context, Row, Suite, SuiteResult } from '../harness/suite.ts'
import type { PoolArgument, PoolMethods } from './pool-process.ts'

const IN_FLIGHT = 64
/**
 * Much of our code runs once for a message of 32 tasks, so V8 needs many tasks to optimise it. Each pool warms up for
 * this many times the usual duration; with less, the first rounds measure the compiler.
 */
const WARM_UP_FACTOR = { piscina: 1, threads: 3, processes: 6 }
const DEFAULT_RATIO_BOUND = { atLeast: 2.5, goal: 4 }

const piscina = { module: new URL('./piscina.ts', import.meta.url), warmUpFactor: WARM_UP_FACTOR.piscina }
const DEFAULT = { ...piscina, name: 'default piscina', option: 'default' }
const MODES = ['sync', 'async', 'disabled'].map((option) => ({
  ...piscina,
  name: `piscina, atomics ${option}`,
  option,
}))
const TUNED = 'tuned piscina'
const cardumen = new URL('../cardumen/tasks.ts', import.meta.url)
const OURS = [
  {
    name: 'on two own threads',
    module: cardumen,
    option: 'threads',
    warmUpFactor: WARM_UP_FACTOR.threads,
    tunedBound: { atLeast: 2, goal: 3 },
  },
  {
    name: 'on two other processes',
    module: cardumen,
    option: 'processes',
    warmUpFactor: WARM_UP_FACTOR.processes,
    tunedBound: { atLeast: 1.3, goal: 2 },
  },
]

interface Sample {
  readonly medianUs: number
  readonly tasksPerSecond: number
}

interface Entrant {
  readonly name: string
  readonly module: URL
  readonly option: string
  readonly warmUpFactor: number
}

export const tasksSuite: Suite = {
  name: 'tasks',
  about: 'a null task on a pool of two, 64 in flight, beside piscina',
  run,
}

async function run(context: Context): Promise<SuiteResult> {
  const { isQuick } = context.effort
  const modes = isQuick ? MODES.slice(0, 1) : MODES
  const rounds = await measure([...(isQuick ? [] : [DEFAULT]), ...modes, ...OURS], context)
  const speedOf = ({ name }: Entrant): number => median(pick(rounds, name, (sample) => sample.tasksPerSecond))
  const fastest = modes.reduce((best, mode) => (speedOf(mode) > speedOf(best) ? mode : best))
  const withTuned = new Map(rounds).set(TUNED, rounds.get(fastest.name) ?? [])
  const rows = OURS.flatMap(({ name, tunedBound }) => figures(withTuned, name, tunedBound))
  return { rows, skipped: [], raw: Object.fromEntries(rounds) }
}

async function measure(entrants: readonly Entrant[], context: Context): Promise<Rounds<Sample>> {
  const { effort, progress } = context
  const pools = new Map<string, Remote<PoolMethods>>()
  try {
    for (const { name, module, option, warmUpFactor } of entrants) {
      progress.say(`warming up ${name}`)
      const folder = join(context.folder, String(pools.size))
      await mkdir(folder)
      const argument: PoolArgument = { module: module.href, folder, option }
      const pool = new Remote<PoolMethods>(new URL('./pool-process.ts', import.meta.url), argument)
      pools.set(name, pool)
      await sample(pool, effort.latencyMs, warmUpFactor * effort.warmUpMs)
    }
    return await interleave([...pools.keys()], effort.rounds, progress, (name) =>
      sample(pools.get(name) as Remote<PoolMethods>, effort.latencyMs, effort.throughputMs),
    )
  } finally {
    await Promise.all([...pools.values()].map((pool) => pool.close()))
  }
}

async function sample(pool: Remote<PoolMethods>, latencyMs: number, throughputMs: number): Promise<Sample> {
  const latency = await pool.request('latency', { durationMs: latencyMs })
  const throughput = await pool.request('throughput', { durationMs: throughputMs, inFlight: IN_FLIGHT })
  return { medianUs: latency.medianUs, tasksPerSecond: throughput.callsPerSecond }
}

function figures(rounds: Rounds<Sample>, name: string, tunedBound: Bound): Row[] {
  return [
    figure(rounds, name, {
      what: `null tasks ${name}, ${IN_FLIGHT} in flight`,
      unit: 'tasks/s',
      value: (sample) => sample.tasksPerSecond,
      peers: [
        [TUNED, tunedBound],
        [DEFAULT.name, DEFAULT_RATIO_BOUND],
      ],
    }),
    figure(rounds, name, {
      what: `null tasks ${name}, one at a time, median`,
      unit: 'us',
      value: (sample) => sample.medianUs,
      peers: [TUNED, DEFAULT.name],
    }),
  ]
}
