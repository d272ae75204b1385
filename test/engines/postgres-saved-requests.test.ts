/** The requests that workers on PostgreSQL do without, and that no run waits because of that. */
import assert from 'node:assert/strict'
import { after, before, describe, it } from 'node:test'
import { setImmediate as nextTurn } from 'node:timers/promises'
import { Pacing } from '../../src/engines/postgres/runs/pacing.ts'
import { RunWaits } from '../../src/engines/postgres/runs/postgres-run-waits.ts'
import { linesLock } from '../../src/engines/postgres/system/commit-order-sql.ts'
import { expanded } from '../../src/engines/postgres/connection/database.ts'
import pg from 'pg'
import { within } from '../conformance/engine-assertions.ts'
import { changeOf, done, hourMs, keysOf } from '../conformance/run-store-bed.ts'
import { needsPostgres, TestPostgres } from '../support/postgres.ts'
import { PostgresRunBed } from '../support/postgres-run-bed.ts'
import { until } from '../support/until.ts'
import { listen } from './fixtures/listening.ts'
import { holdSnapshot } from './fixtures/old-snapshot.ts'
import { editRoutine } from './fixtures/routines.ts'

describe('on PostgreSQL', needsPostgres, () => {
  let server: TestPostgres
  before(async () => (server = await TestPostgres.start()))
  after(() => server.close())

  for (const [offer, runCount, wokenCount] of [
    [{ runsMax: 20 }, 1, 1],
    [{ runsMax: 20 }, 15, 2],
    [{ runsMax: 6 }, 15, 3],
    [{ runsMax: 1, hasMoreRoom: true }, 3, 3],
  ] as const)
    it(`${runCount} new runs wake ${wokenCount} of four workers that offer ${JSON.stringify(offer)}`, async (t) => {
      await using bed = await PostgresRunBed.on(server)
      await listen(t, bed.engine)
      for (const worker of ['w1', 'w2', 'w3', 'w4']) await bed.store.claim(bed.offer({ worker, ...offer }))
      const { mock } = t.mock.method(RunWaits.prototype, 'onWritten')
      await bed.fill(runCount, () => ({}))
      assert.equal(mock.calls.flatMap((call) => call.arguments[1]).length, wokenCount)
    })

  /** Sends a follow-up while a claim for two runs waits in the server. Resolves to the keys of both, and the number of claims sent. */
  async function followUp(bed: PostgresRunBed, meanwhile?: () => void): Promise<[string[], string[], number]> {
    const offer = bed.offer({ runsMax: 2 })
    const client = new pg.Client(server.url)
    await client.connect()
    await client.query(
      expanded(`begin; select pg_advisory_xact_lock(${linesLock})`, bed.engine.database.address.schema),
    )
    let claimCount = 0
    bed.proxy.fateOf = (request) => {
      if (request.includes(offer.label)) claimCount++
      return undefined
    }
    const first = bed.store.claim(offer)
    await until(async () => (await server.sql('select from pg_locks where not granted')).length === 1)
    const second = bed.store.claim({ ...offer, isFollowUp: true })
    meanwhile?.()
    await client.end()
    return [keysOf((await first).runs), keysOf((await second).runs), claimCount]
  }

  it('a follow-up is not sent if the claim before it has left room', async (t) => {
    await using bed = await PostgresRunBed.on(server)
    await listen(t, bed.engine)
    await bed.start({ a: {} })
    assert.deepEqual(await followUp(bed), [['a'], [], 1])
    await within(bed.engine.close(), 'the closing')
  })

  it('a follow-up is sent if that claim was full', async (t) => {
    await using bed = await PostgresRunBed.on(server)
    await listen(t, bed.engine)
    await bed.start({ a: {}, b: {}, c: {} })
    assert.deepEqual(await followUp(bed), [['a', 'b'], ['c'], 2])
  })

  it('a follow-up is sent if its worker was woken meanwhile', async (t) => {
    await using bed = await PostgresRunBed.on(server)
    await listen(t, bed.engine)
    const { mock } = t.mock.method(RunWaits.prototype, 'onWritten')
    await bed.start({ a: {} })
    const waits = mock.calls[0]?.this as RunWaits
    assert.deepEqual(await followUp(bed, () => waits.wakeWorkers()), [['a'], [], 2])
  })

  it('a follow-up is sent by a worker without notifications', async () => {
    await using bed = await PostgresRunBed.on(server)
    await bed.start({ a: {} })
    assert.deepEqual(await followUp(bed), [['a'], [], 2])
  })

  it('an outcome that may wait goes with the next claim, in one commit', async (t) => {
    await using bed = await PostgresRunBed.on(server)
    await bed.start({ a: { state: 'running' }, b: {} })
    const outcome = changeOf(await bed.read('a'), done)
    t.mock.method(Pacing.prototype, 'onAdded', (_: unknown, nowMs: number) => nowMs + hourMs, { times: 1 })
    const ending = bed.write(outcome)
    assert.equal((await bed.read('a')).facts.state, 'running')
    await within(Promise.all([ending, bed.store.claim(bed.offer())]), 'the request')
    assert.equal(
      await bed.countOf('(select xmin::text from @.live_runs union select xmin::text from @.ended_runs) x'),
      1,
    )
  })

  for (const waiter of ['engine', 'other'] as const)
    it(`outcomes stop waiting when ${waiter === 'engine' ? 'their own' : 'another'} process has awaited one`, async (t) => {
      await using bed = await PostgresRunBed.on(server)
      const version = await bed.write(bed.creation('a', { state: 'running' }), bed.creation('b', { state: 'running' }))
      const waiting = bed[waiter].runs.until({ kind: 'end', key: 'b', version }, bed.signal)
      await until(async () => (await bed.countOf('@.run_waits')) === 1)
      const { mock } = t.mock.method(Pacing.prototype, 'onAnswered')
      await bed.change('a', done)
      await Promise.all([bed.change('b', done), waiting])
      assert.deepEqual(
        mock.calls.map((call) => call.arguments[0].isAwaited),
        [false, true],
      )
    })

  it('a worker learns how long the runs of its claim have waited', async (t) => {
    await using bed = await PostgresRunBed.on(server)
    await bed.start({ a: {}, b: {} })
    const { mock } = t.mock.method(Pacing.prototype, 'onAnswered')
    await bed.claim({ nowMs: bed.pastMs + 70 })
    assert.partialDeepStrictEqual(mock.calls[0]?.arguments[0], { claimedCount: 2, waitedMs: 70 })
  })

  it('a job that has finished while the jobs of a claim began shares the next request', async (t) => {
    await using bed = await PostgresRunBed.on(server)
    await bed.start({ a: {}, b: {} })
    const ends = (await bed.store.claim(bed.offer())).runs.map((run) => () => bed.write(changeOf(run, done)))
    const [first, second] = ends as [() => Promise<number>, () => Promise<number>]
    const { mock } = t.mock.method(Pacing.prototype, 'onAnswered')
    // A job is concluded in the turn after the one in which its function has returned.
    await Promise.all([first(), nextTurn().then(nextTurn).then(second)])
    assert.equal(mock.callCount(), 1)
  })

  for (const hasSnapshot of [false, true])
    it(`a review of a plain backlog is ordered ${hasSnapshot ? 'beside' : 'only beside'} an old snapshot`, async (t) => {
      await using bed = await PostgresRunBed.on(server)
      await listen(t, bed.engine)
      await bed.fill(1_000, () => ({}))
      await bed.claim({ runsMax: 1 })
      await using _snapshot = hasSnapshot ? await holdSnapshot(server) : undefined
      const recordCount = await bed.countOf('@.run_commits')
      for (let claims = 0; claims < 99; claims++) await bed.claim({ runsMax: 10 })
      assert.equal((await bed.countOf('@.run_commits')) > recordCount, hasSnapshot)
    })

  it('a worker without notifications learns of a plain start although it cannot register', async (t) => {
    await using bed = await PostgresRunBed.on(server)
    t.mock.method(bed.other.background, 'report', () => undefined)
    await editRoutine(server, bed.engine, 'change_waits', /begin/, '$& raise insufficient_privilege;')
    await bed.start({ first: {} })
    await bed.claim()
    const offer = bed.offer()
    await bed.other.runs.claim(offer)
    const waiting = bed.other.runs.until({ kind: 'work', offer }, bed.signal)
    await bed.start({ second: {} })
    await within(waiting, 'the wake-up')
  })

  it('a full claim leaves its groups unparked, and the claim that meets one parks it until its run ends', async () => {
    await using bed = await PostgresRunBed.on(server)
    const parked = () => bed.countOf('@.heads where wake_ms is not null')
    await bed.limit({ perGroup: 1 })
    await bed.start({ a1: { group: 'a' }, a2: { group: 'a' }, b1: { group: 'b' }, b2: { group: 'b' } })
    assert.deepEqual([await bed.claim({ runsMax: 2 }), await parked()], [['a1', 'b1'], 0])
    assert.deepEqual([await bed.claim(), await parked()], [[], 2])
    await bed.change('b1', done)
    assert.deepEqual(await bed.claim(), ['b2'])
  })
})
