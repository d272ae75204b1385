/** How long a job holds the lines' lock at a steady pace, beside 0.4.0. When that lock is always held, starts begin to queue. */
import { mkdtempSync } from 'node:fs'
import { join } from 'node:path'
import { isCommit } from '../../scripts/test-imports.ts'
import { root } from '../../scripts/tools.ts'
import type { TestPostgres } from '../../test/support/postgres.ts'
import { commitOf, extractSources } from '../../test/support/releases.ts'
import { figure } from '../harness/figure.ts'
import { treeCpuMs } from '../harness/processes.ts'
import { Remote } from '../harness/remote.ts'
import { interleave } from '../harness/rounds.ts'
import type { Context, SuiteResult } from '../harness/suite.ts'
import type { LockMethods } from './lock-process.ts'
import { skipped, startServer } from './server.ts'

const EARLIER = '0.4.0'
const WORKERS = 4
const JOBS_PER_SECOND = 400
/** At this pace, even a slow machine leaves the lock free at times. */
const CALM_JOBS_PER_SECOND = 100
/** The first key of the advisory lock, which releases share. */
const LINES_LOCK = 1_128_354_378
/** A run's mark plus this is the stored mark of its end. */
const END_OFFSET = 1

/** It samples inside the server, so that the moments do not depend on a client. */
const SAMPLER_SQL = `
  create function held_share(duration_ms int) returns float8 language plpgsql as $$
  declare
    held int := 0;
    samples int := 0;
  begin
    while clock_timestamp() < statement_timestamp() + duration_ms * interval '1 ms' loop
      held := held + (select count(*) from pg_locks where granted and classid = ${LINES_LOCK});
      samples := samples + 1;
      perform pg_sleep(0.002 + random() * 0.006);
    end loop;
    return held::float8 / samples;
  end $$`

/** The mean time from a job's start to the commit that has the mark of its end. */
const outcomeSql = (jobs: number): string => `
  select avg(1000 * date_part('epoch', at) - started_at_ms) as ms
  from (select mark, started_at_ms from cardumen.ended_runs order by started_at_ms desc limit ${Math.ceil(jobs)}) runs
  join (select unnest(marks) - ${END_OFFSET} as mark, at from cardumen.run_commits) commits using (mark)`

/** All figures are for one job. */
interface Sample {
  readonly heldMs: number
  readonly cpuMs: number
  readonly startMs: number
  readonly outcomeMs: number
}

type Sampler = (durationMs: number, jobsPerSecond: number) => Promise<Sample>

export async function measureLock(context: Context): Promise<SuiteResult> {
  const { effort, progress, folder } = context
  if (!isCommit(commitOf(EARLIER))) return { rows: [], skipped: [`${EARLIER}: it needs a whole clone`], raw: {} }
  await using stack = new AsyncDisposableStack()
  const samplers = new Map<string, Sampler>()
  for (const [name, tree] of Object.entries({ Cardumen: root, [EARLIER]: extractSources(commitOf(EARLIER), folder) })) {
    progress.say(`warming up ${name}`)
    const server = stack.use(await startServer(context))
    if (server === undefined) return skipped
    const sample = await startFleet(stack, server, tree, folder)
    await sample(12 * effort.warmUpMs, JOBS_PER_SECOND)
    samplers.set(name, sample)
  }
  const rounds = await interleave([...samplers.keys()], effort.rounds, progress, async (name) => {
    const sample = samplers.get(name) as Sampler
    const calm = await sample(4 * effort.throughputMs, CALM_JOBS_PER_SECOND)
    return { ...(await sample(4 * effort.throughputMs, JOBS_PER_SECOND)), calmHeldMs: calm.heldMs }
  })
  const rows = [
    figure(rounds, 'Cardumen', {
      what: `the lock's hold for a job, at ${JOBS_PER_SECOND} jobs a second`,
      unit: 'ms',
      value: ({ heldMs }) => heldMs,
      peers: [[EARLIER, { atMost: 0.75, goal: 0.5 }]],
    }),
    figure(rounds, 'Cardumen', {
      what: "the server's CPU time for a job",
      unit: 'ms',
      value: ({ cpuMs }) => cpuMs,
      peers: [EARLIER],
    }),
    figure(rounds, 'Cardumen', {
      what: 'a start, median',
      unit: 'ms',
      value: ({ startMs }) => startMs,
      peers: [EARLIER],
    }),
    figure(rounds, 'Cardumen', {
      what: 'from the start of a 50 ms job to its stored outcome, mean',
      unit: 'ms',
      value: ({ outcomeMs }) => outcomeMs,
      peers: [EARLIER],
    }),
    figure(rounds, 'Cardumen', {
      what: `the lock's hold for a job, at ${CALM_JOBS_PER_SECOND} jobs a second`,
      unit: 'ms',
      value: ({ calmHeldMs }) => calmHeldMs,
      peers: [EARLIER],
    }),
  ]
  return { rows, skipped: [], raw: Object.fromEntries(rounds) }
}

/** @param tree - the folder that has the contender's `src`. */
async function startFleet(
  stack: AsyncDisposableStack,
  server: TestPostgres,
  tree: string,
  folder: string,
): Promise<Sampler> {
  const argument = { tree, engine: `${server.url}?sslmode=disable` }
  const spawn = (): Remote<LockMethods> =>
    stack.use(new Remote<LockMethods>(new URL('./lock-process.ts', import.meta.url), argument))
  for (let count = 0; count < WORKERS; count++) await spawn().request('serve', mkdtempSync(join(folder, 'm')))
  const clients = spawn()
  await clients.request('connect', null)
  await server.sql(SAMPLER_SQL)
  return async (durationMs, jobsPerSecond) => {
    const jobs = (jobsPerSecond * durationMs) / 1_000
    const startCpuMs = treeCpuMs(server.pid as number)
    const [[sampled], startMs] = await Promise.all([
      server.sql<{ share: number }>(`select held_share(${durationMs}) as share`),
      clients.request('submit', { jobs, durationMs }),
    ])
    const cpuMs = treeCpuMs(server.pid as number) - startCpuMs
    const [outcome] = await server.sql<{ ms: number }>(outcomeSql(jobs))
    const heldMs = ((sampled?.share ?? NaN) * durationMs) / jobs
    return { heldMs, cpuMs: cpuMs / jobs, startMs, outcomeMs: outcome?.ms ?? NaN }
  }
}
