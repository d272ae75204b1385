/** The parts `durable/queue` and `postgres/queue`: jobs that a web process adds singly, for workers with a concurrency. */
import { mkdtempSync } from 'node:fs'
import { join } from 'node:path'
import type { TestPostgres } from '../../test/support/postgres.ts'
import { postgresMissing } from '../durable/postgres.ts'
import { redisMissing, startRedis } from '../durable/redis.ts'
import { ratio } from '../harness/figure.ts'
import { interleave, type Rounds } from '../harness/rounds.ts'
import { median } from '../harness/statistics.ts'
import type { Bound, Context, Row, SuiteResult } from '../harness/suite.ts'
import { skipped as withoutServer, startServer } from '../postgres/server.ts'
import type { Setup } from './contender.ts'
import type { ContenderName } from './contender-process.ts'
import { type Costs, Deployment, type Sample } from './deployment.ts'

const CONTENDERS = {
  cardumen: 'Cardumen',
  graphile: 'Graphile Worker',
  'graphile-batching': 'Graphile Worker with batching',
  'pg-boss': 'pg-boss',
  'bullmq-postgres': 'BullMQ on PostgreSQL',
  'bullmq-redis': 'BullMQ on Redis',
} as const
const PEERS = Object.values(CONTENDERS).slice(1)
const BULLMQ = PEERS.filter((name) => name.startsWith('BullMQ'))
const concurrency = 10

/** `peers` are those that offer the feature. */
const CASES = {
  plain: { concurrency, peers: PEERS },
  wide: { concurrency: 100, peers: PEERS },
  limit: { concurrency, feature: 'limit', peers: BULLMQ },
  rate: { concurrency, feature: 'rate', peers: BULLMQ },
  failures: { concurrency, feature: 'failures', peers: PEERS },
  print: { concurrency, feature: 'print', peers: BULLMQ },
  step: { concurrency, feature: 'step', peers: [] },
  workers: { concurrency, feature: 'workers', peers: PEERS },
  serial: { concurrency, feature: 'serial', peers: [] },
  steady: { concurrency, peers: PEERS },
} satisfies Record<string, Setup & { peers: ContenderName[] }>
type Case = keyof typeof CASES
/** The commits that a case cannot do without, made with no queue and no worker. */
const FLOORS: Partial<Record<Case, Record<'inFlight' | 'rows' | 'jobs', number>>> = {
  plain: { inFlight: 1, rows: 1, jobs: 32 },
  failures: { inFlight: 32, rows: 52, jobs: 32 },
  print: { inFlight: 32, rows: 99, jobs: 32 },
  step: { inFlight: concurrency, rows: 1, jobs: 0 },
  serial: { inFlight: 512, rows: 3, jobs: 1 },
}

/** These hand out hundreds of jobs at a time, so a short sample would mostly measure its first and last batch. */
const FASTEST: readonly ContenderName[] = ['Cardumen', 'Graphile Worker with batching']
/** A round has over forty samples, so each of the others gets only this share of the usual time. */
const SAMPLE_SHARE = 0.3
/** With fewer jobs, these would be measured while V8 still compiles. */
const FASTEST_JOBS_MIN = 12_000
const STEADY_JOBS_PER_MS = 0.15
const WARM_UP_DRAINS = 3
const SETTINGS = { max_connections: 400, max_wal_size: '8GB', shared_preload_libraries: 'pg_stat_statements' }

export async function measureQueue(context: Context, engine: 'sqlite' | 'postgres'): Promise<SuiteResult> {
  const { effort, progress, folder, diskFolder } = context
  const { cases, names } = select(effort.only ?? [])
  const steadyJobs = Math.ceil(effort.throughputMs * STEADY_JOBS_PER_MS)
  const isOnPostgres = (name: ContenderName): boolean =>
    name === 'Cardumen' ? engine === 'postgres' : name !== 'BullMQ on Redis'
  await using postgres = names.some(isOnPostgres) ? await startServer(context, SETTINGS) : undefined
  if (engine === 'postgres' && postgres === undefined) return withoutServer
  await postgres?.sql('create extension pg_stat_statements')
  await using redis = names.includes('BullMQ on Redis') ? await startRedis(context) : undefined
  await using stack = new AsyncDisposableStack()

  const deploy = async (name: ContenderName, database: string): Promise<Deployment> => {
    if (!isOnPostgres(name)) {
      const address = { home: join(diskFolder, database), url: name === 'Cardumen' ? undefined : redis?.url }
      return stack.use(new Deployment(name, () => address))
    }
    await postgres?.sql(`create database ${database}`)
    const url = `postgres://admin@127.0.0.1:${postgres?.port}/${database}?sslmode=disable`
    return stack.use(new Deployment(name, () => ({ url, home: mkdtempSync(join(folder, 'm')) })))
  }

  const deployments = new Map<string, Deployment>()
  const samplers = new Map<string, () => Promise<Sample>>()
  const missing = names.filter((name) => name !== 'Cardumen' && (isOnPostgres(name) ? postgres : redis) === undefined)
  for (const key of cases) {
    const setup = CASES[key]
    for (const name of ['Cardumen' as const, ...setup.peers]) {
      if (!names.includes(name) || missing.includes(name)) continue
      const durationMs = effort.throughputMs * (FASTEST.includes(name) ? 1 : SAMPLE_SHARE)
      // Idle members still follow the engine, so our four workers have a system of their own.
      const database = name === 'Cardumen' && key === 'workers' ? 'four' : `queue${names.indexOf(name)}`
      const isCold = !deployments.has(database) || key === 'workers'
      const deployment = deployments.get(database) ?? (await deploy(name, database))
      deployments.set(database, deployment)
      progress.say(`warming up ${key}: ${name}`)
      // The first drain of each setup also finds the size of its backlog.
      const drains = isCold ? WARM_UP_DRAINS : key === 'steady' || key === 'serial' ? 0 : 1
      const jobsMin =
        FASTEST.includes(name) && key !== 'step' ? FASTEST_JOBS_MIN * (key === 'workers' ? 2 : 1) : undefined
      const addingMs = key === 'plain' ? durationMs : 0
      for (let done = 0; done < drains; done++)
        await deployment.drain(setup, durationMs, done === 0 ? addingMs : 0, jobsMin)
      const hasCosts = engine === 'postgres' && postgres !== undefined && isOnPostgres(name)
      samplers.set(`${key}: ${name}`, () =>
        key === 'steady'
          ? deployment.steady(setup, steadyJobs, hasCosts ? () => readCosts(postgres, database) : undefined)
          : deployment.drain(setup, durationMs, addingMs, jobsMin),
      )
      if (name !== 'Cardumen') continue
      const { web } = deployment
      if (key === 'steady') samplers.set('steady: floor', () => web.request('commitTimes', steadyJobs))
      const floor = FLOORS[key]
      if (floor !== undefined)
        samplers.set(`${key}: floor`, async () => {
          const { callsPerSecond } = await web.request('commitFor', { durationMs, ...floor })
          const perSecond = callsPerSecond * Math.max(1, floor.jobs)
          return { perSecond, addedPerSecond: perSecond }
        })
    }
  }
  const rounds = await interleave([...samplers.keys()], effort.rounds, progress, (name) =>
    (samplers.get(name) as () => Promise<Sample>)(),
  )
  const skipped = missing.map((name) => `${name}: ${isOnPostgres(name) ? postgresMissing : redisMissing}`)
  return { rows: rowsOf(rounds), skipped, raw: Object.fromEntries(rounds) }
}

/** Applies `--only`. Cardumen always runs. */
function select(words: readonly string[]): { cases: Case[]; names: ContenderName[] } {
  const known = Object.keys({ ...CASES, ...CONTENDERS })
  const unknown = words.find((word) => !known.includes(word))
  if (unknown !== undefined) throw new TypeError(`--only takes ${known.join(', ')}, not "${unknown}"`)
  const chosen = <K extends string>(table: Record<K, unknown>): K[] => {
    const all = Object.keys(table) as K[]
    const named = all.filter((key) => words.includes(key))
    return named.length === 0 ? all : named
  }
  return { cases: chosen(CASES), names: ['Cardumen', ...chosen(CONTENDERS).map((key) => CONTENDERS[key])] }
}

/** Only a transaction that writes gets an identifier, so the next identifier counts the commits that write. */
async function readCosts(server: TestPostgres, database: string): Promise<Costs> {
  const [costs] = await server.sql<Costs>(`
    select sum(calls)::float8 as statements,
      pg_snapshot_xmax(pg_current_snapshot())::text::float8 as commits,
      (pg_current_wal_insert_lsn() - '0/0')::float8 / 1000 as "logKb"
    from pg_stat_statements(false) join pg_database on oid = dbid where datname = '${database}'`)
  return costs as Costs
}

function rowsOf(rounds: Rounds<Sample>): Row[] {
  /** Leaves out the row, the floor or a peer if it was not measured. */
  const row = (
    what: string,
    unit: string,
    sampler: `${Case}: ${'Cardumen' | 'floor'}`,
    field: keyof Sample,
    beside: { bound?: Bound; peers?: [Case, Bound?]; floor?: [name: string, sampler: string, Bound?] },
  ): Row[] => {
    const values = (name: string): number[] => (rounds.get(name) ?? []).flatMap((sample) => sample[field] ?? [])
    const ours = values(sampler)
    if (ours.length === 0) return []
    const against = (name: string, other: string, bound?: Bound) =>
      values(other).length === 0 ? undefined : ratio(name, ours, values(other), bound)
    const floor = beside.floor && against(...beside.floor)
    const [key, bound] = beside.peers ?? []
    const peers = key === undefined ? [] : PEERS.flatMap((peer) => against(peer, `${key}: ${peer}`, bound) ?? [])
    return [{ what, unit, value: median(ours), bound: beside.bound, peers, ...(floor && { floor }) }]
  }
  const first = { atLeast: 1 }
  const variant = (what: string, key: Case, peersKey = key): Row[] =>
    row(`concurrency 10, ${what}`, '/s', `${key}: Cardumen`, 'perSecond', {
      floor: ['the plain row', 'plain: Cardumen', { atLeast: 0.5 }],
      peers: [peersKey, first],
    })
  const floorOf = (what: string, key: Case): Row[] =>
    row(`its floor: ${what}`, '/s', `${key}: floor`, 'perSecond', { floor: ['the plain row', 'plain: Cardumen'] })
  const cost = (what: string, unit: string, field: keyof Costs, bound?: Bound): Row[] =>
    row(`${what} for a job, at 100 a second`, unit, 'steady: Cardumen', field, {
      ...(bound && { bound }),
      peers: ['steady'],
    })
  return [
    row('ordinary jobs, concurrency 10', '/s', 'plain: Cardumen', 'perSecond', { peers: ['plain', first] }),
    row('ordinary jobs, concurrency 100', '/s', 'wide: Cardumen', 'perSecond', { peers: ['wide', first] }),
    row('from a start to the first line at 100 jobs a second, median', 'ms', 'steady: Cardumen', 'medianMs', {
      floor: ['one commit', 'steady: floor'],
      peers: ['steady', { atMost: 1 }],
    }),
    row('the same, p99', 'ms', 'steady: Cardumen', 'p99Ms', {
      floor: ['one commit', 'steady: floor'],
      peers: ['steady', { atMost: 1.5 }],
    }),
    row('adding singly, 32 in flight', '/s', 'plain: Cardumen', 'addedPerSecond', {
      floor: ['32 arguments in each commit', 'plain: floor'],
      peers: ['plain', first],
    }),
    variant('a limit of 10 on the queue', 'limit'),
    variant('a rate that is not reached', 'rate'),
    variant('5 % of the jobs fail once', 'failures'),
    floorOf('writing its rows, with no job executed', 'failures'),
    variant('one printed line', 'print'),
    floorOf('writing three rows for each job', 'print'),
    variant('one step', 'step'),
    floorOf('10 slots that each wait for one commit', 'step'),
    variant('four such workers', 'workers'),
    variant('added strictly one at a time', 'serial', 'plain'),
    floorOf('writing four rows for each job', 'serial'),
    cost('statements', '', 'statements', { atMost: 3 }),
    cost('commits', '', 'commits'),
    cost('write-ahead log', 'KB', 'logKb', { atMost: 4 }),
  ].flat()
}
