/**
 * The latency of a call between two members of 2, and of 16.
 *
 * Each round grows a system from two members to sixteen. "Does not grow" is held to a quarter above
 * the latency with two, since the control (the floor among idle Node processes) itself varies by about that much.
 */
import { mkdir } from 'node:fs/promises'
import { join } from 'node:path'
import { FLOORS } from '../calls/entrants.ts'
import { withPairs } from '../calls/pairs.ts'
import { loadAdapter } from '../harness/adapter.ts'
import { ratio } from '../harness/figure.ts'
import { measureLatency } from '../harness/load.ts'
import { median } from '../harness/statistics.ts'
import type { Bound, Context, Row, SuiteResult } from '../harness/suite.ts'
import type { GrowthAdapter } from './growth-adapter.ts'
import { IdleNeighbours } from './idle-neighbours.ts'

const SIZES = [2, 16] as const
const LATENCY_RATIO_BOUND = { atMost: 1.6, goal: 1.25 }
/** A round starts fifteen processes. */
const ROUNDS_MAX = 3

/** One round: at each size, the median latency. */
type Sample = readonly { readonly size: number; readonly medianUs: number }[]

export async function measureCalls(context: Context): Promise<SuiteResult> {
  const adapter = await loadAdapter<GrowthAdapter>(new URL('../cardumen/growth.ts', import.meta.url))
  const control: Sample[] = []
  const ours: Sample[] = []
  for (let round = 0; round < Math.min(ROUNDS_MAX, context.effort.rounds); round++) {
    context.progress.say(`round ${round + 1}: control`)
    control.push(await growControl(context, round))
    context.progress.say(`round ${round + 1}: cardumen`)
    ours.push(await growOurs(context, adapter, round))
  }
  const rows = [
    latencyRow('call among 16 members, median', ours, LATENCY_RATIO_BOUND),
    latencyRow('bare call among 16 idle Node processes, median', control),
  ]
  return { rows, skipped: [], raw: { control, ours } }
}

async function growControl(context: Context, round: number): Promise<Sample> {
  const folder = join(context.folder, `r${round}`)
  await mkdir(folder)
  return withPairs(FLOORS.slice(0, 1), { ...context, folder }, undefined, async (client) => {
    const pair = client(FLOORS[0]?.name ?? '')
    await pair.request('latency', { durationMs: context.effort.warmUpMs })
    await using neighbours = new IdleNeighbours(pair)
    return await growing(
      2,
      () => neighbours.grow(),
      () => neighbours.medianUs(context.effort.latencyMs),
    )
  })
}

async function growOurs(context: Context, adapter: GrowthAdapter, round: number): Promise<Sample> {
  const folder = join(context.diskFolder, `g${round}`)
  await mkdir(folder)
  const system = await adapter.begin(folder)
  const latency = (durationMs: number) =>
    measureLatency(
      () => system.call(),
      durationMs,
      async () => 0,
    )
  try {
    await system.grow()
    await latency(context.effort.warmUpMs)
    return await growing(
      2,
      () => system.grow(),
      async () => (await latency(context.effort.latencyMs)).medianUs,
    )
  } finally {
    await system.close()
  }
}

/** Grows from `size` on, and measures at each of the sizes. */
async function growing(size: number, grow: () => Promise<void>, medianUs: () => Promise<number>): Promise<Sample> {
  const sample: { size: number; medianUs: number }[] = []
  let now = size
  for (const target of SIZES) {
    for (; now < target; now++) await grow()
    sample.push({ size: target, medianUs: await medianUs() })
  }
  return sample
}

function latencyRow(what: string, samples: readonly Sample[], bound?: Bound): Row {
  const many = at(samples, 16)
  return { what, value: median(many), unit: 'us', floor: ratio('among 2', many, at(samples, 2), bound) }
}

function at(samples: readonly Sample[], size: number): number[] {
  return samples.map((sample) => sample.find((one) => one.size === size)?.medianUs ?? Number.NaN)
}
