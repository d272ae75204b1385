/** Starting and listing runs beside ten million finished ones, and beside a hundred. The rows are copies of one real run's, made in SQL. */
import type { TestPostgres } from '../../test/support/postgres.ts'
import { figure } from '../harness/figure.ts'
import { interleave } from '../harness/rounds.ts'
import type { Context, SuiteResult } from '../harness/suite.ts'
import { skipped, startContainers, startServer } from './server.ts'

const RUNS_A_STATEMENT = 500_000
const WARM_UP_MS = 5_000

export async function measureStored(context: Context): Promise<SuiteResult> {
  const { effort, progress } = context
  const count = effort.isQuick ? RUNS_A_STATEMENT : 10_000_000
  await using server = await startServer(context, { wal_level: 'minimal', max_wal_senders: 0, max_wal_size: '4GB' })
  if (server === undefined) return skipped
  await using stack = new AsyncDisposableStack()
  const start = async (schema: string) =>
    (await startContainers(stack, context, `${server.url}?schema=${schema}`, 1))[0]
  const members = new Map([
    ['large', await start('large')],
    ['a new system', await start('small')],
  ])
  for (const member of members.values()) await member?.request('throughput', { durationMs: WARM_UP_MS, inFlight: 4 })
  for (let done = 0; done < count; done += RUNS_A_STATEMENT) {
    progress.say(`storing runs: ${done.toLocaleString('en')} of ${count.toLocaleString('en')}`)
    await copyRuns(server, done)
  }
  progress.say('vacuuming')
  await server.sql('vacuum analyze large.ended_runs, large.run_inputs')
  await server.sql('checkpoint')
  const rounds = await interleave([...members.keys()], effort.rounds, progress, async (name) => {
    const member = members.get(name)
    const alone = await member?.request('latency', { durationMs: effort.latencyMs })
    return { runMs: (alone?.medianUs ?? NaN) / 1_000, listMs: (await member?.request('listMs', null)) ?? NaN }
  })
  const [size] = await server.sql<{ bytes: string }>(
    "select pg_total_relation_size('large.ended_runs') + pg_total_relation_size('large.run_inputs') bytes",
  )
  const stored = `${count.toLocaleString('en')} finished runs`
  const floor = ['a new system', { atMost: 1.25 }] as const
  return {
    rows: [
      figure(rounds, 'large', {
        what: `${stored}: from a start to the result`,
        unit: 'ms',
        value: ({ runMs }) => runMs,
        floor,
      }),
      figure(rounds, 'large', { what: `${stored}: listing 100`, unit: 'ms', value: ({ listMs }) => listMs, floor }),
      { what: `${stored}: their tables and indexes`, value: Number(size?.bytes) / 1e6, unit: 'MB' },
    ],
    skipped: [],
    raw: Object.fromEntries(rounds),
  }
}

/** The copies have negative ids, which no real run gets, and no journals. */
async function copyRuns(server: TestPostgres, first: number): Promise<void> {
  const latestOf = (table: string, column: string): string =>
    `(select t as one from large.${table} t order by ${column} desc limit 1) latest`
  const numbers = `generate_series(${first + 1}, ${first + RUNS_A_STATEMENT}) n`
  const changes = `jsonb_build_object('id', -n, 'key', '0-' || lpad(n::text, 17, '0'), 'at_ms', (one).at_ms - n)`
  await server.sql(
    `insert into large.ended_runs select copy.* from ${latestOf('ended_runs', 'key')}, ${numbers}, jsonb_populate_record(one, ${changes}) copy`,
  )
  await server.sql(
    `insert into large.run_inputs select -n, (one).version, (one).input from ${latestOf('run_inputs', 'run')}, ${numbers}`,
  )
}
