/**
 * Null jobs beside BullMQ, pg-boss and Graphile Worker, and the cost of a million. Each contender has one Node process,
 * and the peers also have their server. All sync their commits.
 */
import { join } from 'node:path'
import { setTimeout as delay } from 'node:timers/promises'
import { canObserve, peakResidentMb, residentMb } from '../harness/processes.ts'
import { type Figure, figure, withBoundOnWorst } from '../harness/figure.ts'
import { Remote } from '../harness/remote.ts'
import { interleave, type Rounds } from '../harness/rounds.ts'
import type { Bound, Context, Row, SuiteResult } from '../harness/suite.ts'
import type { Backlog, JobMethods } from './job-contender.ts'
import { postgresMissing, type Server, startPostgres } from './postgres.ts'
import type { QueuePeer } from './queue-peer-process.ts'
import type { QueueMethods } from './queue-process.ts'
import { redisMissing, startRedis } from './redis.ts'

type Contender = Pick<Remote<JobMethods>, 'request'>

interface Rates {
  readonly added: number
  readonly worked: number
}

type Round = Readonly<Record<'plain' | 'keyed' | 'byName', Rates>> & { readonly firstLineMs: number }

const JOBS_PER_BACKLOG = 10_000
const JOBS_TO_WARM_UP = 3_000
const MILLION = 1_000_000
const WAITING_PER_REPORT = 100_000
/** MessagePack takes five bytes for each number from this one on. */
const FIRST_ARGUMENT = 65_536
const ARGUMENT_BYTES = 5
/** Only flags keep V8 from growing the heap of the main thread far beyond what is alive. */
const SMALL_HEAP = '--max-semi-space-size=4 --max-old-space-size=64'
const TIMEOUT_MS = 600_000
const PEERS: readonly QueuePeer[] = ['BullMQ', 'pg-boss', 'Graphile Worker']
const ourProcess = new URL('./queue-process.ts', import.meta.url)
const peerProcess = new URL('./queue-peer-process.ts', import.meta.url)

export async function measureJobs(context: Context): Promise<SuiteResult> {
  await using postgres = await startPostgres(context)
  return await compareQueues(context, postgres)
}

/** @param newEngine - gives the address of a new system; by default Cardumen uses SQLite. */
export async function compareQueues(
  context: Context,
  postgres: Server | undefined,
  newEngine?: () => string,
): Promise<SuiteResult> {
  const { effort, progress, folder, diskFolder } = context
  await using stack = new AsyncDisposableStack()
  const home = join(newEngine === undefined ? diskFolder : folder, 'jobs')
  const ours = stack.use(new Remote<QueueMethods>(ourProcess, { home, engine: newEngine?.() }))
  const byName = stack.use(
    new Remote<QueueMethods>(ourProcess, { home: `${home}-by-name`, engine: newEngine?.(), isByName: true }),
  )
  const contenders = new Map<string, () => Promise<Round>>([['Cardumen', () => ourRound(ours, byName)]])
  const skipped: string[] = []
  const redis = stack.use(await startRedis(context))
  for (const peer of PEERS) {
    const server = peer === 'BullMQ' ? (redis ?? redisMissing) : (postgres ?? postgresMissing)
    if (typeof server === 'string') {
      skipped.push(`${peer}: ${server}`)
      continue
    }
    const remote = stack.use(new Remote<JobMethods>(peerProcess, { peer, url: server.url }))
    contenders.set(peer, () => peerRound(remote))
    progress.say(`warming up ${peer}`)
    await rates(remote, 'plain')
  }
  // This also fills the engine's log, so that the rounds pay for trimming it.
  progress.say('warming up Cardumen')
  for (const member of [ours, byName]) await rates(member, 'plain')
  const rounds = await interleave([...contenders.keys()], effort.rounds, progress, (name) =>
    (contenders.get(name) as () => Promise<Round>)(),
  )
  return { rows: rowsOf(rounds), skipped, raw: Object.fromEntries(rounds) }
}

function rowsOf(rounds: Rounds<Round>): Row[] {
  const compared = (what: string, unit: '/s' | 'ms', value: Figure<Round>['value'], bound?: Bound): Row =>
    withBoundOnWorst(figure(rounds, 'Cardumen', { what, unit, value, peers: PEERS }), PEERS, bound)
  return [
    compared('null jobs that were added in batches', '/s', ({ plain }) => plain.worked, { atLeast: 1.7, goal: 3 }),
    compared('the same by name, on the main thread as the peers run theirs', '/s', ({ byName }) => byName.worked, {
      atLeast: 3,
    }),
    compared('null jobs with a key each', '/s', ({ keyed }) => keyed.worked, { atLeast: 1.1, goal: 2 }),
    compared('adding jobs in batches', '/s', ({ plain }) => plain.added, { atLeast: 1.1, goal: 2 }),
    compared('adding jobs with a key each', '/s', ({ keyed }) => keyed.added),
    compared("from a start to the job's first line when idle, median", 'ms', (each) => each.firstLineMs, {
      atMost: 4.5,
      goal: 1,
    }),
  ]
}

async function ourRound(member: Contender, byName: Contender): Promise<Round> {
  await rates(byName, 'plain', JOBS_TO_WARM_UP)
  return {
    byName: await rates(byName, 'plain'),
    ...(await commonRound(member)),
  }
}

/** A peer always runs its jobs on the main thread, so its plain rate also stands for `byName`. */
async function peerRound(peer: Contender): Promise<Round> {
  const round = await commonRound(peer)
  return { ...round, byName: round.plain }
}

async function commonRound(contender: Contender): Promise<Omit<Round, 'byName'>> {
  // Idle threads and connections may have ended while the others were measured.
  await rates(contender, 'plain', JOBS_TO_WARM_UP)
  return {
    firstLineMs: await contender.request('firstLineMs', null),
    plain: await rates(contender, 'plain'),
    keyed: await rates(contender, 'keyed'),
  }
}

async function rates(contender: Contender, backlog: Backlog, count = JOBS_PER_BACKLOG): Promise<Rates> {
  const added = await contender.request('add', { count, backlog }, TIMEOUT_MS)
  return { added, worked: await contender.request('work', count, TIMEOUT_MS) }
}

export async function measureMillionJobs({ progress, diskFolder }: Context): Promise<SuiteResult> {
  if (!canObserve) return { rows: [], skipped: ['a million jobs: memory is read on Linux only'], raw: null }
  await using member = new Remote<QueueMethods>(ourProcess, { home: join(diskFolder, 'million-jobs') })
  const beforeBytes = await member.request('storedBytes', null)
  const idleMb = residentMb(member.pid)
  progress.say('adding jobs')
  await member.request('addMany', { first: FIRST_ARGUMENT, count: MILLION }, TIMEOUT_MS)
  const addedMb = peakResidentMb(member.pid)
  progress.say('working')
  const perSecond = await member.request('work', MILLION, TIMEOUT_MS)
  const workedMb = peakResidentMb(member.pid)
  progress.say('reading all rows')
  const jobBytes = ((await member.request('storedBytes', null, TIMEOUT_MS)) - beforeBytes) / MILLION - ARGUMENT_BYTES
  progress.say('again, with a small heap')
  const home = join(diskFolder, 'million-jobs-again')
  await using small = new Remote<QueueMethods>(ourProcess, { home }, { environment: { NODE_OPTIONS: SMALL_HEAP } })
  await small.request('addMany', { first: FIRST_ARGUMENT, count: MILLION }, TIMEOUT_MS)
  const smallPerSecond = await small.request('work', MILLION, TIMEOUT_MS)
  const rows: Row[] = [
    { what: '1,000,000 jobs: memory of the member before them', value: idleMb, unit: 'MB' },
    { what: '1,000,000 jobs: peak memory of a member that adds them', value: addedMb, unit: 'MB' },
    {
      what: '1,000,000 jobs: its peak after it has run them too',
      value: workedMb,
      unit: 'MB',
      bound: { atMost: 600, goal: 250 },
    },
    { what: '1,000,000 jobs: its rate', value: perSecond, unit: '/s' },
    { what: `1,000,000 jobs: that peak with ${SMALL_HEAP}`, value: peakResidentMb(small.pid), unit: 'MB' },
    { what: `1,000,000 jobs: that rate with ${SMALL_HEAP}`, value: smallPerSecond, unit: '/s' },
    { what: 'stored for a finished job, beyond its argument', value: jobBytes, unit: 'bytes', bound: { atMost: 100 } },
  ]
  return { rows, skipped: [], raw: null }
}

export async function measureWaitingJobs({ effort, progress, diskFolder }: Context): Promise<SuiteResult> {
  if (!canObserve) return { rows: [], skipped: ['waiting jobs: memory is read on Linux only'], raw: null }
  const argument = { home: join(diskFolder, 'waiting-jobs') }
  const rows: Row[] = []
  const note = (what: string, value: number, unit: 'MB' | 'ms', atMost?: number): void =>
    void rows.push({
      what: `1,000,000 waiting jobs: ${what}`,
      value,
      unit,
      ...(atMost !== undefined && { bound: { atMost } }),
    })
  {
    await using adder = new Remote<QueueMethods>(ourProcess, argument)
    for (let added = 0; added < MILLION; added += WAITING_PER_REPORT) {
      progress.say(`adding jobs: ${added} of ${MILLION}`)
      await adder.request('add', { count: WAITING_PER_REPORT, backlog: 'grouped' }, TIMEOUT_MS)
    }
    note('the member that has just added them', residentMb(adder.pid), 'MB')
  }
  const startMs = performance.now()
  await using member = new Remote<QueueMethods>(ourProcess, argument)
  await member.request('joined', null)
  note('a process starts and joins', performance.now() - startMs, 'ms', 1_000)
  await delay(effort.idleMs)
  note('their owner, paused', residentMb(member.pid), 'MB', 200)
  const resumedMs = performance.now()
  await member.request('firstJob', null)
  note('from resume to the first result', performance.now() - resumedMs, 'ms')
  await delay(effort.idleMs)
  note('their owner, running them at full speed', residentMb(member.pid), 'MB')
  return { rows, skipped: [], raw: null }
}
