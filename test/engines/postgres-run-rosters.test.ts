/** A roster never changes which runs a claim takes. `postgres-run-shapes.test.ts` shows what it saves. */
import assert from 'node:assert/strict'
import process from 'node:process'
import { after, before, describe, it } from 'node:test'
import { listedLanesMax, rosterBytesMax, rosterEntriesMax } from '../../src/engines/postgres/runs/rosters-sql.ts'
import { Comparison } from '../conformance/run-store-against-model.ts'
import { hourMs, scopeOf } from '../conformance/run-store-bed.ts'
import { makeLinesBusyAtTimes } from '../support/busy-lines.ts'
import { isThorough } from '../support/effort.ts'
import { needsPostgres, TestPostgres } from '../support/postgres.ts'
import { PostgresRunBed } from '../support/postgres-run-bed.ts'
import { jobsOf } from './fixtures/job-shapes.ts'
import { forcedRosters, holdSnapshot } from './fixtures/old-snapshot.ts'
import { type Edit, editRoutine } from './fixtures/routines.ts'

const seeds = Number(process.env['SEEDS'] ?? (isThorough ? 12 : 3))
const seedsPerBugMax = 40
const steps = 150
const rostersSql = "@.tallies where queue > decode('ff', 'hex')"
const beganSql = '(select last_value from @.rosters_began)'
const unlistedRunsSql = `@.live_runs, @.tallies roster
  where roster.queue = decode('ff', 'hex') || int8send(${beganSql})
    and roster.group_id = 'runs' || sha256(module) and state = 'running' and key <> all(turns)`

const bugs: readonly (readonly [effect: string, ...Edit])[] = [
  ['a new run does not enrol its lane', 'enrol_puts', /lane is not null/, 'false'],
  ['a run that is put as running is not enrolled', 'enrol_puts', /state = 'running'/, 'false'],
  ['a claimed run is not enrolled', 'take_runs', /perform \S+enrol_runs.*/, 'null;'],
  ['a freed place enrols no lane', 'enrol_woken', /begin/, 'begin return;'],
  ['a lane is deferred for too long', 'defer_lanes', /begin/, 'begin until_ms := until_ms + 5;'],
  ["another route's lane is deferred", 'defer_lanes', /queue = of_queue and/, 'queue = of_queue or false and'],
]

/** The model's time is a minute ago, and no lane is deferred until a time that the server has reached. */
const clockBehindModel: readonly Edit[] = [
  ['claim', /begin/, 'begin clock_ms := clock_ms - 80000;'],
  ['keep_rosters', /clock_timestamp\(\)/, "($& - interval '80 s')"],
]

describe('the rosters', needsPostgres, () => {
  let server: TestPostgres
  before(async () => {
    makeLinesBusyAtTimes()
    server = await TestPostgres.start({ settings: { autovacuum: 'off' } })
  })
  after(() => server.close())

  async function forcedBed(...edits: readonly Edit[]): Promise<PostgresRunBed> {
    const bed = await PostgresRunBed.on(server)
    for (const edit of [...forcedRosters, ...edits]) await editRoutine(server, bed.engine, ...edit)
    return bed
  }

  it('give the results of the model', async () => {
    await using bed = await forcedBed(...clockBehindModel)
    await compare(bed, seeds)
  })

  for (const [effect, ...edit] of isThorough ? bugs : [])
    it(`differ from it if ${effect}`, async () => {
      await using bed = await forcedBed(...clockBehindModel, edit)
      await assert.rejects(
        compare(bed, seedsPerBugMax),
        (error: Error) => (error.cause ?? error) instanceof assert.AssertionError,
      )
    })

  it('begin only beside an old snapshot, and end after it', async () => {
    await using bed = await PostgresRunBed.on(server)
    const runJobs = await jobsOf({ queues: 40 }, bed, {
      write: (...runs) => bed.write(...runs),
      claim: (offer) => bed.store.claim(offer),
      changeQueue: (id, change) => bed.store.changeQueue(id, change),
    })
    const areKept = async (): Promise<boolean> => (await bed.countOf(`@.system where ${beganSql} > 0`)) > 0
    await runJobs(70)
    assert.equal(await areKept(), false)
    {
      await using _snapshot = await holdSnapshot(server)
      await runJobs(70)
    }
    assert.equal(await areKept(), true)
    await editRoutine(server, bed.engine, 'lane_roster', /begin/, 'begin clock_ms := clock_ms + 120000;')
    await runJobs(2)
    assert.equal(await areKept(), false)
    await bed.other.database.query(`call @.tidy_runs(${hourMs})`)
    assert.equal(await bed.countOf(rostersSql), 0)
  })

  it('call a worker back for a run that is due after their end', async () => {
    await using bed = await forcedBed()
    const dueMs = bed.nowMs() + hourMs
    await bed.start({ late: { state: 'waiting', dueMs } })
    await bed.claim()
    const { retryInMs = Infinity } = await bed.store.claim(bed.offer())
    assert(retryInMs < hourMs)
    assert.deepEqual(await bed.claim({ nowMs: dueMs }), ['late'])
  })

  it('end if the clock was set back since a lane was deferred', async () => {
    await using bed = await forcedBed(['claim', /begin/, 'begin clock_ms := clock_ms + 60000;'])
    await bed.limit({ rate: { calls: 1, perMs: hourMs } })
    await bed.start({ first: {}, second: {} })
    assert.deepEqual([await bed.claim(), await bed.claim()], [['first'], []])
    await editRoutine(server, bed.engine, 'claim', /\+ 60000/, '')
    // The starts move back, and no commit records that.
    await bed.other.database.query(
      "update @.tallies set starts_ms = '{0}' where starts_ms is not null; update @.lanes set wake_ms = null",
    )
    assert.deepEqual(await bed.claim(), ['second'])
  })

  for (const count of [rosterEntriesMax, rosterEntriesMax + 1]) {
    it(`lose none of ${count} queues`, async () => {
      await using bed = await forcedBed()
      await bed.claim()
      await bed.fill(count, (index) => ({ queue: `${index}` }))
      assert.equal(await bed.countOf(`${rostersSql} and turns is null`), count - rosterEntriesMax)
      await claimRuns(bed, count)
    })

    it(`count all of ${count} running runs`, async () => {
      await using bed = await forcedBed()
      const claimBeside = (slots: number) => bed.claim({ others: [{ ...scopeOf('video'), slots }] })
      await bed.limit({ concurrency: 2 })
      await bed.start({ running: { module: 'video', state: 'running' }, earlier: { module: 'video' }, own: {} })
      assert.deepEqual(await claimBeside(2), [])
      await bed.fill(count - 1, () => ({ module: 'video', state: 'running', queue: '' }))
      assert.equal(await bed.countOf(`${rostersSql} and turns is null`), count - rosterEntriesMax)
      assert.deepEqual(await claimBeside(count + 1), [])
      assert.deepEqual(await claimBeside(count), ['own'])
    })
  }

  for (const excess of [0, 1]) {
    const side = excess === 0 ? 'within' : 'beyond'

    it(`lose no queue just ${side} their limit of bytes`, async () => {
      const nameBytes = 900
      const count = Math.floor(rosterBytesMax / nameBytes) + excess
      await using bed = await forcedBed()
      await bed.claim()
      await bed.fill(count, (index) => ({ queue: `${index}`.padEnd(nameBytes, '-') }))
      assert.equal(await bed.countOf(`${rostersSql} and turns is null`), excess)
      await claimRuns(bed, count)
    })

    it(`lose no queue just ${side} their limit of lanes`, async () => {
      const priorities = 16
      const count = listedLanesMax - 1 + excess
      await using bed = await forcedBed()
      await bed.fill(count, (index) => ({ queue: `${Math.floor(index / priorities)}`, priority: index % priorities }))
      await claimRuns(bed, 100)
      assert.equal(await bed.countOf(`${rostersSql} and turns is null`), excess)
      await claimRuns(bed, count - 100)
    })
  }
})

async function claimRuns(bed: PostgresRunBed, count: number): Promise<void> {
  for (let left = count; left > 0; left -= 100)
    assert.equal((await bed.claim({ runsMax: 100 })).length, Math.min(left, 100))
}

async function compare(bed: PostgresRunBed, seedCount: number): Promise<void> {
  for (let seed = 1; seed <= seedCount; seed++) {
    const comparison = new Comparison(seed, bed)
    await comparison.limitQueues()
    for (let step = 0; step < steps; step++) {
      // New rosters must find what is there already.
      if (step % 100 === 0) await bed.other.database.query(`delete from ${rostersSql}`)
      await comparison.step()
      assert.equal(await bed.countOf(unlistedRunsSql), 0)
    }
    await bed.clear()
  }
}
