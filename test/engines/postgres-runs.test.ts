/** The run store on PostgreSQL under faults, and what it writes and sends. */
import assert from 'node:assert/strict'
import { renameSync, rmSync } from 'node:fs'
import { join } from 'node:path'
import { after, before, describe, it, type TestContext } from 'node:test'
import pg from 'pg'
import { linesLock, runsLock } from '../../src/engines/postgres/system/commit-order-sql.ts'
import { Database, expanded, type Values } from '../../src/engines/postgres/connection/database.ts'
import { openPostgresEngine } from '../../src/engines/postgres/postgres-engine.ts'
import { Contention } from '../../src/engines/postgres/runs/contention.ts'
import type { Commanding } from '../../src/engines/postgres/runs/run-rounds.ts'
import { RunWaits } from '../../src/engines/postgres/runs/postgres-run-waits.ts'
import { writeRunsSql } from '../../src/engines/postgres/keys/write-queue.ts'
import { CardumenError } from '../../src/base/cardumen-error.ts'
import { bytes, failsWith, within } from '../conformance/engine-assertions.ts'
import { changeOf, done, hourMs, keysOf, scopeOf, workerKey } from '../conformance/run-store-bed.ts'
import { needsPostgres, TestPostgres } from '../support/postgres.ts'
import { PostgresRunBed } from '../support/postgres-run-bed.ts'
import { requireStandbys, waitingCommits } from '../support/postgres-standbys.ts'
import { until } from '../support/until.ts'
import { listen } from './fixtures/listening.ts'
import { countFlushes, editRoutine } from './fixtures/routines.ts'

const isWrite = (request: Buffer): boolean => request.includes('.write_')
const doneAfterLong = { ...done, startedAtMs: 0, atMs: hourMs } as const
const whilePresent = [{ kind: 'present', key: workerKey }] as const

/** Makes writers find the lock saturated, and prolongs each pause until a write ends it. */
function saturate(t: TestContext): void {
  const contention = new Contention()
  const onAdded = contention.onAdded.bind(contention)
  const onAnswered = contention.onAnswered.bind(contention)
  const pauseMs = contention.pauseMs.bind(contention)
  const outcome = { then: [], runs: [{ put: { facts: doneAfterLong } }] } as unknown as Commanding
  for (let count = 0; count < 100; count++) {
    onAdded(outcome, 0)
    onAnswered(5, 0, 0)
  }
  const { prototype } = Contention
  t.mock.method(prototype, 'onAdded', (transaction: Commanding) => onAdded(transaction, 0))
  t.mock.method(prototype, 'onAnswered', (_queuedMs: unknown, claimedCount: number) => onAnswered(5, claimedCount, 0))
  t.mock.method(prototype, 'pauseMs', (transaction: Commanding) => (pauseMs(transaction, 0) > 0 ? hourMs : 0))
}

describe('runs on PostgreSQL', needsPostgres, () => {
  let shared: TestPostgres
  before(async () => (shared = await TestPostgres.start()))
  after(() => shared.close())

  /** Holds the locks of the statement until it is disposed. */
  async function holding(server: TestPostgres, bed: PostgresRunBed, sql: string): Promise<AsyncDisposable> {
    const client = new pg.Client(server.url)
    await client.connect()
    await client.query(expanded(`begin; ${sql}`, bed.engine.database.address.schema))
    return { [Symbol.asyncDispose]: () => client.end() }
  }

  const untilBlocked = (server: TestPostgres, count: number): Promise<unknown> =>
    until(async () => (await server.sql('select from pg_locks where not granted')).length === count)

  /** A write that waits for no pause is sent meanwhile. */
  const roundTrip = (): Promise<unknown> => shared.sql('select')

  for (const group of ['', 'ann'])
    it(`a run${group && ' of a group'} loses the slot that its older row has for its key`, async () => {
      await using bed = await PostgresRunBed.on(shared)
      await bed.limit({ concurrency: 1, keepSlot: true })
      await bed.start({ a: { state: 'waiting', keepsSlot: true } })
      await bed.start({ 'a/1': { group, lender: 'a' }, 'a/2': { group, lender: 'a' }, child: { group, lender: 'a' } })
      const forget = `update @.live_runs set flag = null where key <> 'child'`
      await shared.sql(expanded(forget, bed.engine.database.address.schema))
      assert.deepEqual(await bed.claim(), ['child'])
      await bed.change('child', done)
      assert.deepEqual(await bed.claim(), [])
      await bed.change('a', done)
      assert.deepEqual(await bed.claim(), ['a/1'])
    })

  it('a step, an end and a claim share one request and commit, and use no revision', async () => {
    await using bed = await PostgresRunBed.on(shared)
    const counts = () => Promise.all(['@.kv', '@.log', '@.commits'].map((table) => bed.countOf(table)))
    const atFirst = await counts()
    await bed.start({ a: { state: 'running' }, b: { state: 'running' }, c: {} })
    const writes = [changeOf(await bed.read('a'), {}), changeOf(await bed.read('b'), done)]
    const { statements } = bed.proxy
    await Promise.all([
      ...writes.map((write) => bed.engine.transact({ conditions: whilePresent, then: [], runs: [write] })),
      bed.store.claim(bed.offer()),
    ])
    assert.equal(bed.proxy.statements, statements + 1)
    assert.equal(
      await bed.countOf('(select xmin::text from @.live_runs union select xmin::text from @.ended_runs) x'),
      1,
    )
    assert.deepEqual(await counts(), atFirst)
  })

  it('unsent claims of one scope become one, which follows the writes between them', async () => {
    await using bed = await PostgresRunBed.on(shared)
    await bed.start({ a: {}, b: {} })
    const offer = bed.offer({ runsMax: 2 })
    const [first, , second, relabelled] = await Promise.all([
      bed.store.claim(offer),
      bed.engine.transact({ then: [], runs: [bed.creation('c'), bed.creation('d')] }),
      bed.store.claim({ ...offer, runsMax: 1 }),
      bed.store.claim({ ...offer, label: 'next' }),
    ])
    assert.deepEqual(
      [first, second, relabelled].map(({ runs }) => keysOf(runs)),
      [['a', 'b'], ['c'], ['d']],
    )
    assert.equal(first.runs[0]?.version, second.runs[0]?.version)
    assert.equal(second.runs[0]?.claim?.label, offer.label)
  })

  it('during a pause, an outcome and the claim of an idle worker wait for the next step', async (t) => {
    await using bed = await PostgresRunBed.on(shared)
    await bed.start({ a: { state: 'running' }, b: { state: 'running' } })
    const [outcome, step] = [changeOf(await bed.read('a'), doneAfterLong), changeOf(await bed.read('b'), {})]
    await bed.store.claim(bed.offer())
    await bed.start({ c: {} })
    saturate(t)
    const { statements } = bed.proxy
    const sent = []
    for (const send of [() => bed.write(outcome), () => bed.store.claim(bed.offer()), () => bed.write(step)]) {
      sent.push(send())
      await roundTrip()
    }
    await within(Promise.all(sent), 'the request')
    assert.equal(bed.proxy.statements, statements + 1)
    assert.deepEqual([(await bed.read('a')).facts.state, (await bed.read('c')).facts.state], ['done', 'running'])
  })

  it('under a saturated lock, the runs of one claim end in one request', async (t) => {
    await using bed = await PostgresRunBed.on(shared)
    await bed.start({ a: {}, b: {}, c: {}, d: {} })
    saturate(t)
    const offer = bed.offer({ runsMax: 1 })
    const { runs } = await bed.store.claim({ ...offer, runsMax: 2 })
    const { statements } = bed.proxy
    const sent = []
    for (const run of runs) {
      sent.push(bed.write(changeOf(run, doneAfterLong)), bed.store.claim(offer))
      await roundTrip()
    }
    await within(Promise.all(sent), 'the request')
    assert.equal(bed.proxy.statements, statements + 1)
    assert.equal((await bed.read('d')).facts.state, 'running')
  })

  it('closing the engine ends a pause, and stores the outcome', async (t) => {
    await using bed = await PostgresRunBed.on(shared)
    await bed.start({ a: { state: 'running' } })
    const outcome = changeOf(await bed.read('a'), doneAfterLong)
    t.mock.method(Contention.prototype, 'pauseMs', () => hourMs)
    const ending = bed.write(outcome)
    await roundTrip()
    await within(Promise.all([bed.engine.close(), ending]), 'the outcome')
    assert.equal((await bed.read('a')).facts.state, 'done')
  })

  it('a pause ends by itself, also under fake timers', async (t) => {
    await using bed = await PostgresRunBed.on(shared)
    await bed.start({ a: { state: 'running' } })
    t.mock.method(Contention.prototype, 'pauseMs', () => 5)
    const reset = () => t.mock.timers.reset()
    const ending = within(bed.change('a', doneAfterLong).finally(reset), 'the outcome')
    t.mock.timers.enable({ apis: ['setTimeout'] })
    await ending.finally(reset)
    assert.equal((await bed.read('a')).facts.state, 'done')
  })

  for (const [what, limits, runsMax] of [
    ["the worker's slots", {}, 1],
    ["its queue's limit", { concurrency: 1 }, 8],
  ] as const)
    it(`no pause holds up a backlog of which one run fills ${what}`, async (t) => {
      await using bed = await PostgresRunBed.on(shared)
      saturate(t)
      await bed.limit(limits)
      await bed.start({ a: {}, b: {}, c: {} })
      const claim = () => within(bed.store.claim(bed.offer({ runsMax })), 'the claim')
      let { runs } = await claim()
      for (const next of ['b', 'c']) {
        const ending = bed.write(...runs.map((run) => changeOf(run, doneAfterLong)))
        runs = (await claim()).runs
        await ending
        assert.deepEqual(keysOf(runs), [next])
      }
    })

  /** Loses the answers to so many requests. */
  async function losing<Result>(bed: PostgresRunBed, losses: number, action: () => Promise<Result>): Promise<Result> {
    bed.proxy.fateOf = (request) => (isWrite(request) && losses-- > 0 ? 'lose' : undefined)
    const result = await action()
    assert.equal(losses, -1)
    return result
  }

  it('a start and a claim whose answers are lost run once, and hold up no later write', async () => {
    await using bed = await PostgresRunBed.on(shared)
    const inDoubt = (losses: number, action: () => Promise<unknown>) =>
      losing(bed, losses, () => failsWith(action(), 'engine-failed', 'unknown'))
    await inDoubt(1, () => bed.write(bed.creation('a'), bed.creation('b')))
    await inDoubt(2, () => bed.store.claim(bed.offer({ runsMax: 1 })))
    assert.deepEqual([(await bed.read('a')).facts.state, await bed.claim()], ['running', ['b']])
  })

  it('a write of runs and keys whose answer is lost tells its result, and stores no key of a run', async () => {
    await using bed = await PostgresRunBed.on(shared)
    await bed.start({ 'secret-a': {} })
    const conditions = [{ kind: 'absent', key: 'k' }] as const
    for (const then of [[], [{ kind: 'put', key: 'k', value: bytes('') }]] as const) {
      const runs = [changeOf(await bed.read('secret-a'), {})]
      const { version } = await losing(bed, 1, () => bed.engine.transact({ conditions, then, runs }))
      assert.equal((await bed.read('secret-a')).version, version)
    }
    const beside = (): Promise<unknown> =>
      Promise.all([bed.engine.put('k', bytes('')), failsWith(bed.store.claim(bed.offer()), 'engine-failed', 'unknown')])
    await losing(bed, 1, beside)
    assert.equal(await bed.countOf("@.commits where position('secret' in answer) > 0"), 0)
  })

  it('a plain job waits for no other start or claim, and adds nothing to the log', async () => {
    await using bed = await PostgresRunBed.on(shared)
    // The first claim of an engine is ordered.
    await bed.claim()
    await bed.start({ first: {} })
    await bed.read('first')
    const recorded = await bed.countOf('@.run_commits')
    await using _claimInProgress = await holding(
      shared,
      bed,
      `select pg_advisory_xact_lock_shared(${runsLock}), pg_advisory_xact_lock_shared(${linesLock}) from @.live_runs for update`,
    )
    await bed.start({ second: {} })
    assert.deepEqual(await bed.claim(), ['second'])
    await bed.change('second', done)
    assert.equal(await bed.countOf('@.run_commits'), recorded)
  })

  it('a start that must open its lane begins again if others share the lines', async () => {
    await using bed = await PostgresRunBed.on(shared)
    await bed.start({ a: {} })
    await using obstacle = await holding(shared, bed, `select pg_advisory_xact_lock_shared(${linesLock})`)
    const starting = bed.start({ b: { priority: 1 } })
    await untilBlocked(shared, 1)
    await obstacle[Symbol.asyncDispose]()
    await starting
    assert.deepEqual(await bed.claim(), ['a', 'b'])
  })

  it('an abandoned claim cannot commit after a later request', async (t) => {
    await using bed = await PostgresRunBed.on(shared)
    await bed.start({ a: {} })
    let delayed: Values = []
    const abandon = (_sql: string, values: Values): Promise<never> => {
      delayed = values
      return Promise.reject(new CardumenError('engine-failed', 'no answer', { executed: 'unknown' }))
    }
    t.mock.method(Database.prototype, 'query', abandon, { times: 1 })
    await failsWith(bed.store.claim(bed.offer()), 'engine-failed', 'unknown')
    await bed.store.claim(bed.offer({ runsMax: 0 }))
    await assert.rejects(bed.other.database.query(writeRunsSql, delayed), /overtaken/)
    assert.deepEqual(await bed.claim(), ['a'])
  })

  it('a worker that stops reading its claim holds up no other', async () => {
    await using bed = await PostgresRunBed.on(shared)
    await bed.limit({ concurrency: 100 })
    const put = { facts: bed.facts(), details: bytes(''), input: new Uint8Array(1_000_000) }
    for (let index = 0; index < 20; index++) await bed.write({ key: `large-${index}`, ifVersion: 0, put })
    await bed.start({ last: {} })
    bed.proxy.fateOf = (request) => (isWrite(request) ? 'withhold' : undefined)
    const stopped = bed.store.claim(bed.offer({ runsMax: 20 }))
    await until(
      async () => (await shared.sql("select from pg_stat_activity where wait_event = 'ClientWrite'")).length > 0,
    )
    assert.deepEqual(await bed.claim(), ['last'])
    bed.proxy.fateOf = undefined
    bed.proxy.breakAll()
    await failsWith(stopped, 'engine-failed', 'unknown')
    assert.equal(await bed.countOf("@.live_runs where state = 'running'"), 21)
  })

  it("a claim in progress holds up the deletion of its worker's key, but no other key", async () => {
    await using bed = await PostgresRunBed.on(shared)
    await bed.start({ a: {} })
    await using obstacle = await holding(shared, bed, `select pg_advisory_xact_lock(${linesLock})`)
    const claiming = bed.store.claim(bed.offer())
    await untilBlocked(shared, 1)
    await bed.other.put('beside', bytes(''))
    const deleting = bed.other.delete(workerKey)
    await untilBlocked(shared, 2)
    await obstacle[Symbol.asyncDispose]()
    await deleting
    assert.deepEqual(keysOf((await claiming).runs), ['a'])
  })

  it('writers of runs, of keys and of both never deadlock, and lose no update', async () => {
    // The engine would repeat a request that the server has ended.
    await using server = await TestPostgres.start({ settings: { deadlock_timeout: '1h' } })
    await using bed = await PostgresRunBed.on(server)
    await bed.start({ counter: { order: 0, state: 'running' } })
    let count = 0
    const work = async (first: number): Promise<void> => {
      const engine = (await bed.engines.open()) as typeof bed.engine
      for (let step = first; step < first + 60; step++) {
        const run = await bed.read('counter')
        const then = step % 6 < 4 ? [] : [{ kind: 'put', key: workerKey, value: bytes('') } as const]
        const runs = step % 6 === 4 ? [] : [changeOf(run, { order: run.facts.order + 1 })]
        if ((await engine.transact({ conditions: whilePresent, then, runs })).succeeded) count += runs.length
        if (step % 10 === 0) await engine.database.query('call @.tidy_runs(0)')
        if (step % 30 === 0) await (await engine.grantLease({ ttlMs: 60_000 })).revoke()
      }
    }
    await Promise.all([0, 1, 2, 3, 4].map(work))
    assert.equal((await bed.read('counter')).facts.order, count)
  })

  it('an end is written while another request has the lines, and keeps its run to itself', async () => {
    await using bed = await PostgresRunBed.on(shared)
    await bed.start({ a: { state: 'running' }, b: {} })
    const run = await bed.read('a')
    await using obstacle = await holding(shared, bed, `select pg_advisory_xact_lock(${linesLock})`)
    const exchange = Promise.all([bed.write(changeOf(run, done)), bed.store.claim(bed.offer())])
    await untilBlocked(shared, 1)
    assert.equal(await bed.countOf("@.live_runs where xmax <> '0'"), 1)
    const rival = bed.other.transact({ then: [], runs: [changeOf(run, {})] })
    await untilBlocked(shared, 2)
    await obstacle[Symbol.asyncDispose]()
    const [version, { runs }] = await exchange
    assert.deepEqual([(await bed.read('a')).version, keysOf(runs), (await rival).succeeded], [version, ['b'], false])
  })

  for (const [what, sql] of [
    ['raised the floor of', "update @.lanes set floor = decode('ff', 'hex')"],
    ['parked', "update @.lanes set wake_ms = 'Infinity'"],
    ['deleted', 'delete from @.lanes'],
  ] as const)
    it(`a start is written before it has the lines, and is found if their holder has ${what} its lane`, async () => {
      await using bed = await PostgresRunBed.on(shared)
      await bed.start({ a: {}, b: { group: 'g' } })
      await bed.claim({ runsMax: 2 })
      await using obstacle = await holding(shared, bed, `select pg_advisory_xact_lock(${linesLock})`)
      const starting = bed.start({ c: {}, d: { group: 'g' } })
      await untilBlocked(shared, 1)
      assert.equal(
        await bed.countOf("pg_locks where relation = '@.run_inputs'::regclass and mode = 'RowExclusiveLock'"),
        1,
      )
      await bed.other.database.query(sql)
      await obstacle[Symbol.asyncDispose]()
      await starting
      assert.deepEqual((await bed.claim()).sort(), ['c', 'd'])
    })

  for (const [what, flags] of [
    ['with', []],
    ['without', ['--exclude-table-data=*.run_ids']],
  ] as const)
    it(`new runs get unused ids after a restore ${what} their sequence, also from a role with few rights`, async () => {
      await using bed = await PostgresRunBed.on(shared)
      await bed.start({ a: {} })
      const { schema } = bed.engine.database.address
      await shared.sql(`create role ${schema} login password 'x'; grant usage on schema ${schema} to ${schema};
        grant select, insert, update, delete on all tables in schema ${schema} to ${schema}`)
      const urlOf = (login: string, database: string): string =>
        `postgres://${login}@127.0.0.1:${shared.port}/${database}`
      const dump = join(shared.folder, schema)
      await shared.run('pg_dump', '-Fc', '-n', schema, '-f', dump, ...flags, urlOf(`${schema}:x`, 'app'))
      await shared.sql(`create database ${schema}`)
      await shared.run('pg_restore', '-d', urlOf('admin', schema), dump)
      await using restored = await openPostgresEngine({ address: `${urlOf(`${schema}:x`, schema)}?schema=${schema}` })
      await restored.transact({ then: [], runs: [bed.creation('b')] })
      assert.deepEqual(keysOf((await restored.runs.claim(bed.offer())).runs), ['a', 'b'])
      await assert.rejects(restored.database.query(`select setval('@.run_ids', ${2n ** 62n})`), /permission denied/)
    })

  it('new runs get unused ids although nothing but their sequence shows a restore', async () => {
    await using bed = await PostgresRunBed.on(shared)
    await bed.start({ a: {}, b: {} })
    await bed.engine.database.query('alter sequence @.run_ids restart')
    await bed.start({ c: {}, d: {} })
    assert.deepEqual((await bed.claim()).sort(), ['a', 'b', 'c', 'd'])
  })

  it('a limit that is set during an end does not count its run', async () => {
    await using bed = await PostgresRunBed.on(shared)
    await bed.start({ a: { state: 'running' }, b: {} })
    await using obstacle = await holding(shared, bed, 'select from @.live_runs for update')
    const ending = bed.change('a', done)
    await untilBlocked(shared, 1)
    const limiting = bed.other.runs.changeQueue(bed.queue, { kind: 'limit', limits: { concurrency: 1 } })
    await untilBlocked(shared, 2)
    await obstacle[Symbol.asyncDispose]()
    await Promise.all([ending, limiting])
    assert.deepEqual(await bed.claim(), ['b'])
  })

  it('a wait that begins after a writer has looked for waits is checked after its commit', async (t) => {
    await using bed = await PostgresRunBed.on(shared)
    await listen(t, bed.other)
    const version = await bed.write(bed.creation('a'))
    await editRoutine(shared, bed.engine, 'take_ticket', /begin/, '$& perform pg_advisory_xact_lock(7);')
    await using obstacle = await holding(shared, bed, 'select pg_advisory_xact_lock(7)')
    const ending = bed.change('a', done)
    await untilBlocked(shared, 1)
    const waiting = bed.other.runs.until({ kind: 'end', key: 'a', version }, bed.signal)
    await untilBlocked(shared, 2)
    await obstacle[Symbol.asyncDispose]()
    await within(Promise.all([ending, waiting]), 'the wait')
  })

  it('a crash loses no acknowledged commit that has met another', async () => {
    await using server = await TestPostgres.start({ settings: { wal_writer_delay: '10s' } })
    await using bed = await PostgresRunBed.on(server)
    await using obstacle = await holding(server, bed, `select pg_advisory_xact_lock(${linesLock})`)
    const starting = bed.start({ a: {} })
    await untilBlocked(server, 1)
    await obstacle[Symbol.asyncDispose]()
    await starting
    assert.equal(await bed.countOf('@.run_commits where is_async'), 1)
    await server.stop('immediate')
    await server.resume()
    assert.deepEqual(await bed.claim(), ['a'])
  })

  it('a crash loses no acknowledged commit of a writer that has found the lines busy', async () => {
    await using server = await TestPostgres.start({ settings: { wal_writer_delay: '10s' } })
    await using bed = await PostgresRunBed.on(server)
    await bed.start({ a: {} })
    for (let count = 0; count < 6; count++) {
      await using obstacle = await holding(server, bed, `select pg_advisory_xact_lock(${runsLock})`)
      const claiming = bed.store.claim(bed.offer({ module: 'other' }))
      await untilBlocked(server, 1)
      await obstacle[Symbol.asyncDispose]()
      await claiming
    }
    assert.equal(await bed.countOf('@.run_commits where is_async'), 0)
    await bed.start({ b: {} })
    assert.equal(await bed.countOf('@.run_commits where is_async'), 1)
    await server.stop('immediate')
    await server.resume()
    await bed.start({ c: {} })
    assert.deepEqual(await bed.claim(), ['a', 'b', 'c'])
  })

  it('a reader and a refused writer flush an asynchronous commit that they have not seen', async () => {
    await using bed = await PostgresRunBed.on(shared)
    await bed.start({ a: {} })
    const flushes = await countFlushes(shared, bed.engine)
    const learners = [
      () => bed.store.read(['a']),
      () => bed.store.count({}, []),
      () => bed.isAccepted(bed.creation('a')),
    ]
    for (const [index, learn] of learners.entries()) {
      await bed.other.database.query(
        "insert into @.run_commits (version, is_async) values (nextval('@.run_versions'), true)",
      )
      await learn()
      await learn()
      assert.equal(await flushes(), index + 1)
    }
  })

  it('no writer or reader learns of a run that the standby lacks, even if the waits are cancelled', async () => {
    await using bed = await PostgresRunBed.on(shared)
    const [finder, starter] = [await bed.engines.open(), await bed.engines.open()]
    await using standbys = await requireStandbys(shared, 'absent')
    const starting = failsWith(bed.write(bed.creation('a')), 'engine-failed', 'unknown')
    await until(async () => (await shared.endWaits('pg_cancel_backend')) === 1)
    await until(async () => (await bed.countOf('@.live_runs')) === 1)
    const calls = [
      starting,
      bed.other.runs.read(['a']).then(keysOf),
      finder.runs.find({}, { by: 'key', runsMax: 1 }).then(keysOf),
      failsWith(starter.transact({ then: [], runs: [bed.creation('a')] }), 'engine-failed', 'unknown'),
    ]
    for (let round = 0; round < 3; round++) {
      const waiting = until(async () => (await waitingCommits(shared)).length >= 3)
      assert.equal(await Promise.race([...calls, waiting.then(() => 'waiting')]), 'waiting')
      await shared.endWaits('pg_cancel_backend')
    }
    await standbys[Symbol.asyncDispose]()
    assert.deepEqual(await Promise.all(calls), [undefined, ['a'], ['a'], undefined])
  })

  it('runs survive a failover to the synchronous standby, and can be read while the next standby is away', async () => {
    await using server = await TestPostgres.start()
    await server.addStandby()
    await using bed = await PostgresRunBed.on(server)
    await bed.start({ a: { state: 'running' } })
    const run = await bed.read('a')
    const standby = await server.failOver()
    const version = await bed.write(changeOf(run, done), bed.creation('b'))
    await until(async () => (await bed.countOf(`@.settled_version where last_value >= ${version}`)) === 1)
    await standby.stop()
    assert.equal((await bed.read('a')).version, version)
  })

  it('a failover that loses commits repeats no version, and ends every engine that has seen one of them', async () => {
    await using server = await TestPostgres.start()
    await using bed = await PostgresRunBed.on(server)
    const innocent = await bed.engines.open()
    await bed.start({ a: {} })
    const copy = join(server.folder, 'copy')
    await server.run(
      'pg_basebackup',
      '-h',
      '127.0.0.1',
      '-p',
      String(server.port),
      '-U',
      'admin',
      '-D',
      copy,
      '-c',
      'fast',
      '-N',
    )
    await bed.store.claim(bed.offer())
    const lost = await bed.read('a')
    await server.stop('immediate')
    rmSync(server.data, { recursive: true })
    renameSync(copy, server.data)
    await server.resume()
    await failsWith(bed.other.runs.read(['a']), 'state-damaged')
    const [again] = (await innocent.runs.claim(bed.offer())).runs
    assert(again !== undefined && again.version > lost.version)
    await failsWith(bed.write(changeOf(lost, done)), 'state-damaged')
  })

  it('each new run wakes one idle worker, in turn, and none that is full or gone', async (t) => {
    await using bed = await PostgresRunBed.on(shared)
    await listen(t, bed.other)
    const { mock } = t.mock.method(RunWaits.prototype, 'onNotified')
    await bed.engine.put('gone', bytes(''))
    for (const worker of ['w1', 'w2', 'w3', 'full']) await bed.claim({ worker })
    await bed.claim({ worker: 'gone', whilePresent: 'gone' })
    await bed.engine.delete('gone')
    await bed.start({ first: {} })
    await bed.claim({ worker: 'full', runsMax: 1 })
    for (let index = 0; index < 6; index++) await bed.start({ [`run-${index}`]: {} })
    await until(() => mock.callCount() === 7)
    const woken = mock.calls.slice(1).flatMap((call) => call.arguments[0].split(',').slice(1))
    assert.deepEqual(
      [...Map.groupBy(woken, String).values()].map(({ length }) => length),
      [2, 2, 2],
    )
  })

  it('a worker is no longer woken for a scope that it has given up, and keeps its others', async (t) => {
    await using bed = await PostgresRunBed.on(shared)
    await listen(t, bed.other)
    await bed.claim({ queues: { only: ['other'] } })
    for (const routes of [{ except: [] }, { only: ['old'] }, { except: ['new'] }, { except: [] }, { only: ['old'] }]) {
      await bed.claim({ queues: { except: ['other'] }, routes })
      assert.equal(await bed.countOf('@.idle_offers where is_idle'), 2)
    }
    assert.equal(await bed.countOf('@.idle_offers where (scope).has_only_routes'), 1)
  })

  it('a claim is unlimited only if notifications arrive and its queues have no limits', async (t) => {
    await using bed = await PostgresRunBed.on(shared)
    await listen(t, bed.other)
    await bed.start({ a: {} })
    assert.equal((await bed.other.runs.claim(bed.offer())).isUnlimited, true)
    assert.equal((await bed.store.claim(bed.offer())).isUnlimited, undefined)
    await bed.limit({ concurrency: 1 })
    await bed.start({ b: {} })
    assert.deepEqual(await bed.other.runs.claim(bed.offer()), { runs: [], retryInMs: undefined })
  })

  it('only the end of an awaited run is notified', async (t) => {
    await using bed = await PostgresRunBed.on(shared)
    await listen(t, bed.other)
    const { mock } = t.mock.method(RunWaits.prototype, 'onNotified')
    const version = await bed.write(bed.creation('a'), bed.creation('b'))
    const waiting = bed.other.runs.until({ kind: 'end', key: 'a', version }, bed.signal)
    await until(async () => (await bed.countOf('@.run_waits')) === 1)
    await bed.change('b', done)
    await bed.change('a', { state: 'running', owner: 'w1' })
    const ended = await bed.change('a', done)
    await within(waiting, 'the wait')
    await until(() => mock.callCount() > 0)
    assert(Number(mock.calls[0]?.arguments[0].split(',')[0]) > ended)
  })

  it('parked queues give their runs when those are due, and when a new one comes', async () => {
    await using bed = await PostgresRunBed.on(shared)
    const dueMs = bed.nowMs() + hourMs
    const ids = Array.from({ length: 300 }, (_, index) => `q${100 + index}`)
    await bed.start(Object.fromEntries(ids.map((queue) => [queue, { queue, state: 'waiting', dueMs }])))
    await bed.start({ last: { queue: 'z' } })
    assert.deepEqual(await bed.claim({ runsMax: 1 }), ['last'])
    await bed.start({ sooner: { queue: 'q200', state: 'waiting', dueMs: bed.pastMs } })
    assert.deepEqual(await bed.claim(), ['sooner'])
    assert.equal((await bed.store.claim(bed.offer({ nowMs: dueMs - 5, queues: { only: ['q300'] } }))).retryInMs, 5)
    assert.deepEqual(await bed.claim({ nowMs: dueMs, afterQueue: 'q397', runsMax: 3 }), ['q398', 'q399', 'q100'])
  })

  it('groups that are parked behind another work are freed when its workers leave', async () => {
    await using bed = await PostgresRunBed.on(shared)
    await bed.limit({ perGroup: 1 })
    const groups = Array.from({ length: 600 }, (_, index) => String(index))
    for (const module of ['video', 'mail'])
      await bed.start(Object.fromEntries(groups.map((group) => [module + group, { module, group }])))
    await bed.start({ last: { group: 'free' } })
    assert.deepEqual(await bed.claim({ others: [{ ...scopeOf('video'), slots: 1 }] }), ['last'])
    assert.deepEqual(await bed.claim({ runsMax: 2 }), ['mail0', 'mail1'])
  })

  it('tidying forgets old endings and idle groups, and keeps what limits need', async () => {
    await using bed = await PostgresRunBed.on(shared)
    await bed.limit({ perGroup: 1 })
    await bed.store.changeQueue(bed.queue, {
      kind: 'limit-group',
      group: 'slow',
      limits: { rate: { calls: 1, perMs: 9 * hourMs } },
    })
    const { cursor } = await bed.store.endings(bed.queue)
    await bed.start({ a: { group: 'idle' }, b: { group: 'slow' }, c: { group: 'busy' }, d: { group: 'back' } })
    await bed.claim()
    for (const key of ['a', 'b', 'd']) await bed.change(key, done)
    await bed.start({ e: { group: 'back' } })
    await bed.other.database.query('call @.tidy_runs(0)')
    assert.equal((await bed.store.endings(bed.queue, cursor)).endings.length, 3)
    await bed.other.database.query(`call @.tidy_runs(${hourMs})`)
    for (const rows of ["@.tallies where group_id = 'idle'", "@.heads where group_id = 'idle'", '@.endings'])
      assert.equal(await bed.countOf(rows), 0, rows)
    await failsWith(bed.store.endings(bed.queue, cursor), 'compacted')
    await bed.start({ f: { group: 'slow' }, g: { group: 'busy' }, h: { group: 'idle' } })
    assert.deepEqual((await bed.claim()).sort(), ['e', 'h'])
  })
})
