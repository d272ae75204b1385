/** A late job reads about as many blocks as an early one, in every shape of work, with and without an old snapshot. */
import assert from 'node:assert/strict'
import { after, before, describe, it } from 'node:test'
import { RunWaits } from '../../src/engines/postgres/runs/postgres-run-waits.ts'
import type { Offer, QueueLimits, RunFacts } from '../../src/platform/run-store.ts'
import { changeOf, done, hourMs, scopeOf } from '../conformance/run-store-bed.ts'
import { makeLinesBusyAtTimes } from '../support/busy-lines.ts'
import { isThorough, sample } from '../support/effort.ts'
import { needsPostgres, TestPostgres } from '../support/postgres.ts'
import { PostgresRunBed } from '../support/postgres-run-bed.ts'
import { jobsOf, shapes } from './fixtures/job-shapes.ts'
import { listen } from './fixtures/listening.ts'
import { forcedRosters, holdSnapshot } from './fixtures/old-snapshot.ts'
import { editRoutine } from './fixtures/routines.ts'

const measuredJobs = 48
/** Indexes get deeper, and a lane is still written now and then. */
const growthMax = 1.4
/** A claim also passes the earlier rows of the other works' lanes. */
const sharedGrowthMax = 1.7
/** Against the first jobs of an empty system, however many queues it has. */
const snapshotCostMax = 3
const later = { state: 'waiting', dueMs: Date.now() + hourMs } as const

describe('a job on PostgreSQL', needsPostgres, () => {
  let server: TestPostgres
  before(async () => {
    makeLinesBusyAtTimes()
    server = await TestPostgres.start({
      settings: { shared_preload_libraries: 'pg_stat_statements', autovacuum: 'off' },
    })
    await server.sql('create extension pg_stat_statements')
  })
  after(() => server.close())

  async function blocksPerJob(runJobs: (count: number) => Promise<void>, count = measuredJobs): Promise<number> {
    await server.sql('select pg_stat_statements_reset()')
    await runJobs(count)
    const [row] = await server.sql<{ blocks: string }>(
      "select sum(shared_blks_hit + shared_blks_read) as blocks from pg_stat_statements where query like '%write_runs%'",
    )
    return Math.round(Number(row?.blocks) / count)
  }

  for (const shape of shapes)
    for (const hasSnapshot of isThorough ? [true, false] : [true])
      it(`passes no earlier jobs ${hasSnapshot ? 'beside' : 'without'} an old snapshot in ${JSON.stringify(shape)}`, async (t) => {
        await using bed = await PostgresRunBed.on(server)
        await listen(t, bed.engine)
        const { queues = 1, works = 1, priorities = 1 } = shape
        const runJobs = await jobsOf(shape, bed, {
          write: (...runs) => bed.write(...runs),
          claim: (offer) => bed.store.claim(offer),
          changeQueue: (id, change) => bed.store.changeQueue(id, change),
        })
        await runJobs(measuredJobs)
        const calm = await blocksPerJob(runJobs)
        await using _snapshot = hasSnapshot ? await holdSnapshot(server) : undefined
        await runJobs(Math.max(100, 8 * Math.min(queues, 40) * works * priorities))
        const early = await blocksPerJob(runJobs)
        await runJobs(300)
        const late = await blocksPerJob(runJobs)
        t.diagnostic(`${calm} blocks before, ${early} at first, and ${late} later`)
        assert(late < snapshotCostMax * calm, `${calm} blocks before the snapshot became ${late}`)
        assert(late < (works > 1 ? sharedGrowthMax : growthMax) * early, `${early} blocks became ${late}`)
      })

  it('wakes each idle worker in turn, among the dead rows of their offers', async (t) => {
    await using bed = await PostgresRunBed.on(server)
    await listen(t, bed.engine)
    await using _snapshot = await holdSnapshot(server)
    for (const edit of forcedRosters) await editRoutine(server, bed.engine, ...edit)
    const workers = ['w1', 'w2', 'w3']
    for (const worker of workers) {
      const claim = () => bed.store.claim(bed.offer({ worker, runsMax: 1 }))
      await claim()
      await bed.write(bed.creation(`first-${worker}`))
      await claim()
      await claim()
    }
    const { mock } = t.mock.method(RunWaits.prototype, 'onWritten')
    for (const worker of workers) await bed.write(bed.creation(`second-${worker}`))
    assert.equal(new Set(mock.calls.flatMap((call) => call.arguments[1])).size, workers.length)
  })

  const briefly: QueueLimits = { ratePerGroup: { calls: 1, perMs: 1 } }
  for (const limits of isThorough ? [briefly, {}, { perGroup: 1 }, { concurrency: 4 }] : [briefly])
    it(`of a backlog passes no earlier jobs under the limits ${JSON.stringify(limits)}`, async (t) => {
      await using bed = await PostgresRunBed.on(server)
      await bed.limit(limits)
      await bed.fill(1_600, (index) => ({ group: `group-${index % 64}` }))
      await using _snapshot = await holdSnapshot(server)
      const drainBy = (runsMax: number) => async (count: number) => {
        for (let left = count; left > 0;) {
          const { runs } = await bed.store.claim(bed.offer({ runsMax }))
          if (runs.length > 0) await bed.write(...runs.map((run) => changeOf(run, done)))
          left -= runs.length
        }
      }
      await drainBy(8)(160)
      const early = await blocksPerJob(drainBy(1))
      await drainBy(8)(1_200)
      const late = await blocksPerJob(drainBy(1))
      t.diagnostic(`${early} blocks at first, and ${late} later`)
      assert(late < 1.2 * early, `${early} blocks became ${late}`)
    })

  for (const state of isThorough ? (['ready', 'waiting'] as const) : (['ready'] as const))
    it(`that is ${state} passes no earlier turns of a group with a delayed job`, async (t) => {
      await using bed = await PostgresRunBed.on(server)
      const groups = Array.from({ length: 8 }, (_, index) => `${index}`.padEnd(900, '.'))
      await bed.write(...groups.map((group, index) => bed.creation(`late-${index}`, { ...later, group })))
      await using _snapshot = await holdSnapshot(server)
      let next = 0
      // The long names make each round fill a block with heads.
      const runRounds = async (count: number): Promise<void> => {
        for (const end = next + count; next < end; next++) {
          await bed.write(
            ...groups.map((group, index) => bed.creation(`job-${index}-${next}`, { group, state, dueMs: bed.nowMs() })),
          )
          assert.equal((await bed.store.claim(bed.offer())).runs.length, groups.length)
        }
      }
      const claimNothing = async (): Promise<void> => assert.deepEqual(await bed.claim(), [])
      // The blocks rise until a claim raises the floor.
      const peakOf = async (rounds: number): Promise<number> => {
        let peak = 0
        for (let round = 0; round < rounds; round++) {
          await runRounds(1)
          await claimNothing()
          peak = Math.max(peak, await blocksPerJob(claimNothing, 1))
        }
        return peak
      }
      const [early, late] = [await peakOf(20), await peakOf(60)]
      t.diagnostic(`${early} blocks at first, and ${late} later`)
      assert(late < growthMax * early, `${early} blocks became ${late}`)
    })

  for (const concurrency of sample([4, 1]))
    it(`of two works that share a concurrency of ${concurrency} passes no earlier jobs`, async (t) => {
      await using bed = await PostgresRunBed.on(server)
      await bed.limit({ concurrency })
      await bed.fill(4_000, () => ({ state: 'ready', queue: 'other', module: 'video' }), 'earlier')
      await bed.fill(100, (index) => ({ module: `work-${index % 2}`, dueMs: index }))
      await using _snapshot = await holdSnapshot(server)
      const scopes = [0, 1].map((index) => ({ ...scopeOf(`work-${index}`), slots: 10 }))
      const work = async (offer: Partial<Offer>): Promise<number> => {
        const { runs } = await bed.store.claim(bed.offer(offer))
        if (runs.length > 0) await bed.write(...runs.map((run) => changeOf(run, done)))
        return runs.length
      }
      const runJobs = async (count: number): Promise<void> => {
        for (let left = count; left > 0;)
          for (const { module } of scopes.flatMap((scope) => [scope, scope]))
            left -= await work({ module, others: scopes.filter((scope) => scope.module !== module) })
      }
      const blocksAfter = async (earlierJobs: number): Promise<number> => {
        for (let left = earlierJobs; left > 0;) left -= await work({ module: 'video', runsMax: 20 })
        // The first claim that passes them begins a roster.
        await runJobs(8)
        return await blocksPerJob(runJobs, 24)
      }
      const [early, late] = [await blocksAfter(1_000), await blocksAfter(3_000)]
      t.diagnostic(`${early} blocks at first, and ${late} later`)
      assert(late < growthMax * early, `${early} blocks became ${late}`)
    })

  it('is not parked below the floor of the parked groups after the clock was set back', async () => {
    await using bed = await PostgresRunBed.on(server)
    await bed.limit({ ratePerGroup: { calls: 1, perMs: hourMs } })
    await bed.start({ first: { group: 'ann' } })
    assert.deepEqual(await bed.claim(), ['first'])
    await bed.other.database.query(`update @.heads set wake_ms = wake_ms + ${2 * hourMs} where group_id = ''`)
    const floors = "@.heads where group_id = '' and wake_ms is not null"
    assert.equal(await bed.countOf(floors), 1)
    await bed.start({ second: { group: 'ann' } })
    assert.equal(await bed.countOf(floors), 0)
  })

  const crowds: readonly (readonly [string, Partial<Offer>, (index: number) => Partial<RunFacts>])[] = [
    [
      'groups that are almost due',
      { nowMs: later.dueMs - 1 },
      (index) => ({ ...later, queue: 'own', group: `${index}` }),
    ],
    ['queues of other workers', { queues: { only: ['', 'own'] } }, (index) => ({ queue: `${index % 20}-${index}` })],
    ['jobs of other works', {}, (index) => ({ queue: 'own', module: `work-${index % 25}` })],
  ]
  for (const [name, offer, factsOf] of crowds)
    it(`passes no ${name}`, async (t) => {
      await using bed = await PostgresRunBed.on(server)
      let next = 0
      const runJobs = async (count: number): Promise<void> => {
        for (const end = next + count; next < end; next++) {
          await bed.write(bed.creation(`job-${next}`, { queue: 'own' }))
          assert.equal((await bed.store.claim(bed.offer(offer))).runs.length, 1)
        }
      }
      await bed.fill(400, () => ({ module: 'video' }), 'padding')
      await runJobs(4)
      const alone = await blocksPerJob(runJobs, 8)
      await bed.fill(400, factsOf)
      const beside = await blocksPerJob(runJobs, 8)
      t.diagnostic(`${alone} blocks alone, and ${beside} beside them`)
      // Beside so many lanes or groups, the claim is ordered.
      assert(beside < 2.4 * alone, `${alone} blocks became ${beside}`)
    })
})
