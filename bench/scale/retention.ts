/**
 * Half an hour of steady work with a short retention. During the second third a transaction holds an old snapshot, as
 * `pg_dump` does, so that vacuum can free nothing. Graphile Worker gets the same at the same time, on its own server.
 */
import { join } from 'node:path'
import { setTimeout as delay } from 'node:timers/promises'
import { pathToFileURL } from 'node:url'
import { stageForTests } from '../../scripts/test-staging.ts'
import { Deployment } from '../day/deployment.ts'
import { drawJobs } from '../day/job.ts'
import { STEADY } from '../day/plans.ts'
import { halvesOfCores, pinWithChildren } from '../harness/cores.ts'
import { ratio } from '../harness/figure.ts'
import { format } from '../harness/report.ts'
import { percentile, sorted } from '../harness/statistics.ts'
import type { Bound, Context, Row, SuiteResult } from '../harness/suite.ts'
import { skipped, startServer } from '../postgres/server.ts'
import { type Reading, SteadyWork } from './steady-work.ts'

const PEER = 'Graphile Worker'
const PHASES = ['before the snapshot', 'with the snapshot', 'after the snapshot'] as const
const PHASE_SECONDS = 600
const JOBS_PER_SECOND = 100
/** The retention, and PostgreSQL's default pause between two vacuums. Both shrink with `--fraction`. */
const UPKEEP_SECONDS = 60
/** It does not divide the 10 s between two sweeps, so readings fall on every moment of that period. */
const READING_SECONDS = 3
const READINGS_PER_REPORT = 10

interface Phase {
  readonly readings: readonly Reading[]
  /** The most rows that all tables had together. */
  readonly rowCount: number
}

export async function measureRetention(context: Context): Promise<SuiteResult> {
  const upkeepSeconds = Math.ceil(UPKEEP_SECONDS * context.effort.fraction)
  const library = pathToFileURL(join(await stageForTests([]), 'dist/cardumen.js')).href
  const setup = {
    library,
    home: join(context.folder, 'state'),
    hasSecondQueue: true,
    retentionMs: 1_000 * upkeepSeconds,
  }
  await using stack = new AsyncDisposableStack()
  const halves = halvesOfCores()
  if (halves.length === 0) return { rows: [], skipped: ['retention: it needs Linux, taskset and two cores'], raw: null }
  const works: SteadyWork[] = []
  for (const name of ['PostgreSQL', PEER] as const) {
    const server = stack.use(await startServer(context, { jit: 'off', autovacuum_naptime: upkeepSeconds }))
    if (server === undefined) return skipped
    const url = `${server.url}?sslmode=disable`
    const deployment = await Deployment.start(stack, name, { url, pid: server.pid }, { ...setup, url })
    context.progress.say(`warming up ${name}`)
    await deployment.sample(drawJobs('warm-up', STEADY.jobs, STEADY.durationsMs), 'full-speed')
    for (const pid of deployment.pids) pinWithChildren(pid, halves[works.length] ?? [])
    works.push(await SteadyWork.start(stack, name, url, deployment))
  }
  const [ours = [], theirs = []] = await Promise.all(works.map((work) => runPhases(context, work)))
  const lost: Row = {
    what: 'jobs that were refused, or did not run exactly once',
    unit: '',
    value: (await works[0]?.countWrongJobs()) ?? NaN,
    bound: { atMost: 0 },
  }
  return { rows: [...rowsOf(ours, theirs), lost], skipped: [], raw: { ours, theirs } }
}

/** The clock sets the pace, so a contender that falls behind gets no fewer jobs. */
async function runPhases({ effort, progress }: Context, work: SteadyWork): Promise<Phase[]> {
  const readingsPerPhase = Math.ceil((PHASE_SECONDS * effort.fraction) / READING_SECONDS)
  const startMs = performance.now()
  const phases: Phase[] = []
  let seconds = 0
  for (const phase of PHASES) {
    await using _snapshot = phase === 'with the snapshot' ? await work.holdSnapshot() : undefined
    const readings: Reading[] = []
    let rowCount = 0
    while (readings.length < readingsPerPhase) {
      work.send(drawJobs(`second-${seconds}`, JOBS_PER_SECOND * READING_SECONDS, STEADY.durationsMs))
      seconds += READING_SECONDS
      await delay(Math.max(0, startMs + 1_000 * seconds - performance.now()))
      const reading = await work.read()
      if (readings.length % READINGS_PER_REPORT === 0) {
        rowCount = Math.max(rowCount, await work.countRows())
        const figures = `wait ${format(waitMsOf([reading], 0.5))} ms, backlog ${reading.backlog}, ${format(reading.sizeMb)} MB`
        progress.say(`${seconds} s, ${phase}, ${work.name}: ${figures}`)
      }
      readings.push(reading)
    }
    phases.push({ readings, rowCount })
  }
  return phases
}

function rowsOf(ours: readonly Phase[], theirs: readonly Phase[]): Row[] {
  const rowOf = (index: number, what: string, unit: string, valueOf: (phase: Phase) => number, bound?: Bound): Row => {
    const value = valueOf(ours[index] as Phase)
    const peer = valueOf(theirs[index] as Phase)
    const peers = peer > 0 ? [ratio(PEER, [value], [peer])] : []
    return { what: `${PHASES[index]}: ${what}`, unit, value, bound, peers }
  }
  const largest =
    (field: 'backlog' | 'expired' | 'sizeMb') =>
    (phase: Phase): number =>
      Math.max(...phase.readings.map((reading) => reading[field]))
  // Files do not shrink. Tables are bounded if they reuse the room that the snapshot has cost.
  const lateGrowth = ({ readings }: Phase): number =>
    (readings.at(-1)?.sizeMb ?? NaN) / (readings[readings.length >> 1]?.sizeMb ?? NaN)
  return [
    ...PHASES.flatMap((_, index) => [
      rowOf(index, 'the wait, median', 'ms', ({ readings }) => waitMsOf(readings, 0.5), { atMost: 50 }),
      rowOf(index, 'the wait, p99', 'ms', ({ readings }) => waitMsOf(readings, 0.99), { atMost: 1_000 }),
      rowOf(index, 'most unfinished jobs', '', largest('backlog'), { atMost: 3 * JOBS_PER_SECOND }),
      // A run stays 10 s beyond its retention, and then until the next sweep.
      rowOf(index, 'most expired runs not yet removed', '', largest('expired'), { atMost: 30 * JOBS_PER_SECOND }),
      rowOf(index, 'tables and indexes at their largest', 'MB', largest('sizeMb')),
    ]),
    rowOf(PHASES.length - 1, 'their growth in the second half', 'x', lateGrowth, { atMost: 1.05 }),
    {
      what: 'most rows in all tables, after the snapshot against before',
      unit: 'x',
      value: (ours.at(-1)?.rowCount ?? NaN) / (ours[0]?.rowCount ?? NaN),
      bound: { atMost: 1.5 },
    },
  ]
}

function waitMsOf(readings: readonly Reading[], share: number): number {
  const waitsMs = readings.flatMap((reading) => reading.waitsMs)
  return waitsMs.length === 0 ? Infinity : percentile(sorted(waitsMs), share)
}
