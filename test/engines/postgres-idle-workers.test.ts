/** What the jobs of other workers cost an idle worker on PostgreSQL, and which runs it still learns of. */
import assert from 'node:assert/strict'
import { after, before, describe, it, type TestContext } from 'node:test'
import { defineWork, join, step } from '../../src/cardumen.ts'
import { RunWaits } from '../../src/engines/postgres/runs/postgres-run-waits.ts'
import { StoredSystem } from '../../src/engines/postgres/system/stored-system.ts'
import type { RunFacts } from '../../src/platform/run-store.ts'
import { changeOf, done, hourMs } from '../conformance/run-store-bed.ts'
import { needsPostgres, TestPostgres } from '../support/postgres.ts'
import { PostgresRunBed } from '../support/postgres-run-bed.ts'
import { temporaryFolder } from '../support/temporary-folder.ts'
import { until } from '../support/until.ts'

type Prepare = (bed: PostgresRunBed) => Promise<unknown>

const inHours = (hours: number): Partial<RunFacts> => ({ state: 'waiting', dueMs: Date.now() + hours * hourMs })
const nothing: Prepare = async () => undefined
const delayed: Prepare = (bed) => bed.start({ delayed: inHours(2) })

async function runJob(bed: PostgresRunBed, facts: Partial<RunFacts> = {}): Promise<void> {
  await bed.start({ job: facts })
  const [run] = (await bed.store.claim(bed.offer({ worker: 'busy', runsMax: 1 }))).runs
  assert(run !== undefined)
  await bed.write(changeOf(run, done))
}

/** Starts a run, and parks its lane as the claim of a worker that then dies would. */
async function startParked(bed: PostgresRunBed, facts: Partial<RunFacts>): Promise<void> {
  await bed.start({ parked: facts })
  await bed.engine.database.query('update @.lanes set wake_ms = $1', [facts.dueMs])
}

describe('an idle worker on PostgreSQL', needsPostgres, () => {
  let server: TestPostgres
  before(async () => {
    server = await TestPostgres.start({
      settings: { shared_preload_libraries: 'pg_stat_statements', autovacuum: 'off' },
    })
    await server.sql('create extension pg_stat_statements')
  })
  after(() => server.close())

  /** The workers of `bed.other` listen, but each notification is lost. */
  async function listenInVain(t: TestContext, bed: PostgresRunBed): Promise<void> {
    t.mock.method(RunWaits.prototype, 'onNotified', () => undefined)
    const { mock } = t.mock.method(RunWaits.prototype, 'setListening')
    await bed.other.grantLease({ ttlMs: 60_000 })
    await until(() => mock.calls.some((call) => call.arguments[0]))
  }

  const cases: Record<string, readonly [prepare: Prepare, change: Prepare, claims: boolean]> = {
    'a job that another worker has taken': [nothing, runJob, false],
    "a group's job that another worker has taken": [nothing, (bed) => runJob(bed, { group: 'ann' }), false],
    'such a job beside a delay that it knows': [delayed, runJob, false],
    'a later delay': [delayed, (bed) => bed.start({ a: inHours(3) }), false],
    'a run that is left': [nothing, (bed) => bed.start({ a: {} }), true],
    "a group's run that is left": [nothing, (bed) => bed.start({ a: { group: 'ann' } }), true],
    'an earlier delay': [delayed, (bed) => bed.start({ a: inHours(1) }), true],
    'an earlier delay in a parked lane': [delayed, (bed) => startParked(bed, inHours(1)), true],
  }
  for (const [name, [prepare, change, claims]] of Object.entries(cases))
    it(`${claims ? 'claims' : 'does not claim'} when its poll finds ${name}`, async (t) => {
      await using bed = await PostgresRunBed.on(server)
      await listenInVain(t, bed)
      await prepare(bed)
      const offer = bed.offer()
      await bed.other.runs.claim(offer)
      await change(bed)
      const reads = t.mock.method(StoredSystem.prototype, 'readRuns').mock
      let isWoken = false
      void bed.other.runs.until({ kind: 'work', offer }, bed.signal).then(() => (isWoken = true))
      const poll = () => reads.calls.find((call) => call.arguments[1].includes('marks_since'))
      await until(() => poll() !== undefined)
      await poll()?.result
      await new Promise((resolve) => setImmediate(resolve))
      assert.equal(isWoken, claims)
    })

  for (const hasMoreRoom of [true, false])
    it(`is ${hasMoreRoom ? 'not ' : ''}notified when a worker ${hasMoreRoom ? 'with' : 'without'} more room takes a lone run`, async (t) => {
      await using bed = await PostgresRunBed.on(server)
      const notified = t.mock.method(RunWaits.prototype, 'onNotified').mock
      const listening = t.mock.method(RunWaits.prototype, 'setListening').mock
      await Promise.all([bed.engine, bed.other].map((engine) => engine.grantLease({ ttlMs: 60_000 })))
      await until(() => listening.calls.filter((call) => call.arguments[0]).length >= 2)
      const offer = bed.offer({ worker: 'taker', runsMax: 1, hasMoreRoom })
      await Promise.all([bed.store.claim(offer), bed.other.runs.claim(bed.offer())])
      await bed.start({ lone: {} })
      await bed.store.claim(offer)
      // Notifications arrive in order. Those of an unordered request have no version.
      const last = await bed.write(bed.creation('a', { queue: 'a' }), bed.creation('b', { queue: 'b' }))
      const versions = () => notified.calls.map((call) => Number(call.arguments[0].split(',')[0]))
      await until(() => versions().some((version) => version >= last && version < Infinity))
      assert.equal(versions().includes(Infinity), !hasMoreRoom)
    })

  it('claims no second time after a lone run', async (t) => {
    const engine = server.newSystem()
    const work = defineWork('lone', { run: () => step('only', () => undefined) })
    using folder = temporaryFolder()
    await using stack = new AsyncDisposableStack()
    const joinAs = async (name: string) => stack.use(await join({ engine, home: `${folder.path}/${name}` }))
    const [caller, ...workers] = await Promise.all([joinAs('caller'), joinAs('a'), joinAs('b')])
    const claims = workers.map(({ internals }) => t.mock.method(internals.member.engine.runs, 'claim').mock)
    await Promise.all(workers.map((worker) => worker.serve(work)))
    const hasSeenPeer = ({ calls }: (typeof claims)[number]) => calls.at(-1)?.arguments[0].runsMax === 1
    await until(() => claims.every(hasSeenPeer))
    for (const each of claims) each.resetCalls()
    for (let count = 0; count < 5; count++) await caller.open(work).run()
    // The claim after a full one asks for one run more. A poll may cause further claims for one.
    const sizes = claims.flatMap(({ calls }) => calls.map((call) => call.arguments[0].runsMax))
    assert.deepEqual(new Set(sizes), new Set([1]))
  })

  it('adds only the read of its own row to the start of a run', async (t) => {
    await using bed = await PostgresRunBed.on(server)
    await listenInVain(t, bed)
    const starts = 10
    const blocksPerStart = async (workers: number): Promise<number> => {
      for (let index = 0; index < workers; index++) await bed.other.runs.claim(bed.offer({ worker: `worker-${index}` }))
      // The first starts also plan their statements.
      for (const round of ['cold', 'warm']) {
        await server.sql('select pg_stat_statements_reset()')
        for (let index = 0; index < starts; index++)
          await bed.write(bed.creation(`${round}-${workers}-${index}`, inHours(1)))
      }
      const [row] = await server.sql<{ blocks: string }>(
        "select sum(shared_blks_hit + shared_blks_read) as blocks from pg_stat_statements where query like '%write_runs%'",
      )
      return Number(row?.blocks) / starts
    }
    const [few, many] = [await blocksPerStart(2), await blocksPerStart(42)]
    t.diagnostic(`${few} blocks beside 2 idle workers, and ${many} beside 42`)
    // Each row may be in another block than the one before. A look-up of its key would take two more.
    assert(few > 0 && many - few < 1.5 * 40)
  })
})
