/** Starts, messages and steps in a transaction of the program, with pg. `test/package/sql-libraries.test.ts` has the other libraries. */
import assert from 'node:assert/strict'
import { execFile, spawn } from 'node:child_process'
import { once } from 'node:events'
import process from 'node:process'
import { after, before, describe, it, type TestContext } from 'node:test'
import { fileURLToPath } from 'node:url'
import { promisify } from 'node:util'
import pg from 'pg'
import { defineWork, join, step, type System } from '../../src/cardumen.ts'
import { connect } from '../../src/client.ts'
import { refusedWrites } from '../../src/core/store/staged-rows.ts'
import { checkCrashes, testRun } from '../../src/testing.ts'
import { needsPostgres, TestPostgres } from '../support/postgres.ts'
import { temporaryFolder } from '../support/temporary-folder.ts'
import { until } from '../support/until.ts'
import type * as bookings from './fixtures/bookings.ts'
import { Orders, Shop } from './fixtures/bookings.ts'
import { VirtualRun } from './replay/virtual-run.ts'

const module = new URL('./fixtures/bookings.ts', import.meta.url)
const shopProcess = fileURLToPath(new URL('./fixtures/shop-process.ts', import.meta.url))
const command = fileURLToPath(new URL('../../src/cli/main.ts', import.meta.url))
/** More than a row of the engine holds. */
const large = 'x'.repeat(1_100_000)

function throwCause(error: Error): never {
  throw error.cause
}

describe('with PostgreSQL', needsPostgres, () => {
  let server: TestPostgres
  let pool: pg.Pool
  let engine: string
  let system: System
  const warnings: string[] = []

  before(async () => {
    server = await TestPostgres.start()
    process.env['SHOP_URL'] = server.url
    pool = new pg.Pool({ connectionString: server.url }).on('error', () => undefined)
    await pool.query('create table bookings (seat int)')
    engine = server.newSystem()
    system = await join({ engine, home: temporaryFolder().path })
    system.internals.member.notices.add((text) => warnings.push(text))
    await system.serve(Shop)
  })
  after(async () => {
    await system.close()
    await pool.end()
    await server.close()
  })

  async function begin(test: TestContext, mode = '', connectionString = server.url): Promise<pg.Client> {
    const client = new pg.Client({ connectionString }).on('error', () => undefined)
    test.after(() => client.end())
    await client.connect()
    await client.query(`begin ${mode}`)
    return client
  }

  async function published(of: System, count: number, topic = Orders): Promise<string[]> {
    const values: string[] = []
    for await (const { value } of of.readTopic(topic, { after: 0 })) if (values.push(value) === count) break
    return values
  }

  const seats = async (from: number, to = from): Promise<number[]> =>
    (
      await pool.query<{ seat: number }>('select seat from bookings where seat between $1 and $2 order by 1', [
        from,
        to,
      ])
    ).rows.map(({ seat }) => seat)

  it('the writes of undoTransaction happen once, whatever crashes', async () => {
    const saga = async (): Promise<void> => {
      await step.transaction('book', pool, () => 9_001, {
        undoTransaction: (transaction, seat) => transaction.query('insert into bookings values ($1)', [seat]),
      })
      throw new Error('No.')
    }
    const run = new VirtualRun(saga)
    const origin = { systemId: 'undos', startedAtMs: 1, startId: 'a', fence: 1 }
    for (let executions = 0; executions < 2; executions++) {
      run.journal = run.journal.filter((entry) => !('undoes' in entry))
      await run.executeFor(0, { origin })
      await until(async () => (await run.pass(1)) !== undefined)
      assert.ok(run.journal.some((entry) => entry.kind === 'done' && entry.name === 'book.undo'))
      assert.doesNotMatch(JSON.stringify(run.end), /written twice/)
    }
    assert.deepEqual(await seats(9_001), [9_001])
  })

  it('a plain undo of a transaction is reported if a crash has repeated it', async () => {
    const run = new VirtualRun(() =>
      step.transaction('book', pool, () => 1, { undo: () => 0 }).then(() => assert.fail()),
    )
    const origin = { systemId: 'undos', startedAtMs: 2, startId: 'a', fence: 1 }
    for (const isRepeated of [false, true]) {
      run.journal = run.journal.filter((entry) => !('undoes' in entry))
      await run.executeFor(0, { origin })
      await until(async () => (await run.pass(1)) !== undefined)
      assert.equal(JSON.stringify(run.end).includes('may have written twice'), isRepeated)
    }
  })

  it("a plain undo of a transaction is reported if an operator's retry of it was interrupted", async () => {
    const seen: string[] = []
    const options = { engine: server.newSystem(), logger: { warn: () => undefined, error: () => undefined } }
    const work = defineWork('refunds', {
      async saga() {
        await step.transaction('book', pool, () => 1, {
          async undo(_, { key }) {
            assert.ok(seen.push(key) > 1)
            if (seen.length === 2) await new Promise(() => undefined)
          },
        })
        throw new Error('No.')
      },
    })
    await using own = await join({ ...options, home: temporaryFolder().path })
    await own.serve(work)
    await assert.rejects(own.open(work).saga.with({ key: 'k' })(), /No/)
    const run = own.runs.get('k')
    await run.retryUndos()
    await until(() => seen.length === 2)
    await run.cancel({ force: true })
    await until(() => run.retryUndos())
    await assert.rejects(run.result(), /No/)
    assert.match((await run.describe()).problem ?? '', /may have written twice/)
  })

  it('an operator repeats a failed undoTransaction, also after its run has moved', async () => {
    let isDown = true
    const work = defineWork('refunds', {
      other: () => 0,
      async saga(seat: number) {
        await step.transaction('book', pool, () => seat, {
          async undoTransaction(transaction) {
            await transaction.query('insert into bookings values ($1)', [seat])
            assert.ok(!isDown)
          },
        })
        throw new Error('No.')
      },
    })
    const logger = { warn: () => undefined, error: () => undefined }
    await using own = await join({ engine: server.newSystem(), home: temporaryFolder().path, logger })
    await own.serve(work)
    const { saga, other } = own.open(work)
    for (const seat of [9_002, 9_003]) await assert.rejects(saga.with({ key: `k${seat}` })(seat), /No/)
    await other.with({ key: 'k9003', replace: 'ended' })()
    const owing = () => Array.fromAsync(own.runs.list({ owesUndos: true }), ({ key }) => own.runs.get(key))
    for (isDown of [true, false])
      for (const run of await owing()) {
        assert.ok(await run.retryUndos())
        await assert.rejects(run.result(), /No/)
      }
    assert.deepEqual([await seats(9_002, 9_003), await owing()], [[9_002, 9_003], []])
  })

  describe('a transaction of the program', () => {
    it('starts, sends and publishes in order if it is committed, and does nothing if it is rolled back', async (test) => {
      const topic = Orders.at('/topics/both')
      for (const end of ['rollback', 'commit']) {
        const transaction = await begin(test)
        const [run] = await Promise.all([
          system.open(Shop).collect.with({ key: end, transaction }).start(2),
          ...['a', 'b'].map((line) => system.runs.get(end).send('line', line, { transaction })),
          ...['a', 'b'].map((line) => system.publish(topic, `${end} ${line}`, { transaction })),
        ])
        const outcome = Promise.allSettled([run.result(), Array.fromAsync(run.events(), ({ value }) => value)])
        await assert.rejects(run.describe(), { code: 'run-unknown' })
        await transaction.query(end)
        const lines = { status: 'fulfilled', value: ['a', 'b'] }
        if (end === 'commit') assert.deepEqual(await outcome, [lines, lines])
        else await assert.rejects(run.result(), { code: 'run-unknown', message: /rolled back/ })
      }
      assert.deepEqual(await published(system, 2, topic), ['commit a', 'commit b'])
    })

    it('takes modules, queues, delays, first messages and large values', async (test) => {
      const transaction = await begin(test, 'isolation level serializable')
      const { echo, collect } = system.import<typeof bookings>(module)
      const queued = await echo.with({ transaction, queue: '/queues/mail', tags: ['big'] }).start(large)
      const delayed = await echo.with({ transaction, key: "it's \\ ñ", delayMs: 3_600_000 }).start('later')
      const runAt = new Date(Date.now() + 3_600_000)
      const dated = await echo.with({ transaction, runAt, queue: '/queues/mail', priority: 200 }).start('dated')
      const message = { name: 'line', value: large.slice(-100_000) }
      const greeted = await collect.with({ transaction, key: 'greeted', message }).start(1)
      await transaction.query('commit')
      const { state, wakeAtMs, startedAtMs } = await delayed.describe()
      assert.deepEqual([state, wakeAtMs], ['waiting', startedAtMs + 3_600_000])
      assert.partialDeepStrictEqual(await dated.describe(), { wakeAtMs: runAt.getTime(), priority: 200 })
      assert.ok((await queued.result()) === large)
      assert.ok((await greeted.result())[0] === message.value)
    })

    it('holds up no other while it is open, and has no lock of the engine', async (test) => {
      const [slow, quick] = [await begin(test, 'isolation level repeatable read'), await begin(test)]
      const { echo } = system.open(Shop)
      const first = await echo.with({ transaction: slow }).start('slow')
      const second = await echo.with({ transaction: quick }).start('quick')
      await quick.query('commit')
      assert.deepEqual([await second.result(), await echo('plain')], ['quick', 'plain'])
      const { rows } = await slow.query(
        `select distinct coalesce(relname, locktype) as name from pg_locks left join pg_class on oid = relation
         where pid = pg_backend_pid() and mode <> 'AccessShareLock' and locktype in ('relation', 'advisory', 'tuple') order by 1`,
      )
      assert.deepEqual(rows, [{ name: 'staged' }, { name: 'staged_position_seq' }])
      await assert.rejects(first.result({ timeoutMs: 1 }), { code: 'timed-out' })
      await slow.query('commit')
      assert.equal(await first.result(), 'slow')
    })

    it('undoes a start with its savepoint', async (test) => {
      const transaction = await begin(test)
      await transaction.query('savepoint one')
      const run = await system.open(Shop).echo.with({ transaction }).start('undone')
      await transaction.query('rollback to one; commit')
      await assert.rejects(run.result(), { code: 'run-unknown' })
    })

    it('is refused unless it is open in the database of the system, and stays usable', async (test) => {
      await server.sql("create role guest login password 'guest'")
      const start = (transaction: unknown, of = system): Promise<unknown> =>
        of
          .open(Shop)
          .echo.with({ key: 'refused', transaction: transaction as object })
          .start(1)
      const ended = await begin(test)
      await ended.query('commit')
      const other = await begin(test, '', server.url.replace(/app$/, 'postgres'))
      const guest = await begin(test, '', `postgres://guest:guest@127.0.0.1:${server.port}/app`)
      for (const [transaction, message] of [
        [pool, /is not open/],
        [ended, /is not open/],
        [{}, /not one of pg/],
        [null, /not one of pg/],
        [other, /another database/],
        [guest, /role "guest"/],
        [await begin(test, 'read only'), /read-only/],
      ] as const)
        await assert.rejects(start(transaction), { code: 'transaction-refused', message })
      await other.query('select 1')
      await using onSqlite = await join({ home: temporaryFolder().path })
      await assert.rejects(start(guest, onSqlite), { code: 'transaction-refused', message: /PostgreSQL/ })
      await assert.rejects(onSqlite.publish(Orders, 'a', { transaction: guest }), { code: 'transaction-refused' })
      await assert.rejects(system.runs.get('refused').describe(), { code: 'run-unknown' })

      const { echo } = system.open(Shop)
      const invalid = { code: 'option-invalid', message: /transaction/ }
      await assert.rejects(echo.with({ transaction: guest })(1), invalid)
      await assert.rejects(system.import<typeof bookings>(module).echo.with({ transaction: guest })(1), invalid)
      await assert.rejects(echo.with({ transaction: guest, debounce: { key: 'a', periodMs: 1 } }).start(1), invalid)

      await pool.query(`grant usage on schema ${new URL(engine).searchParams.get('schema')} to guest`)
      const granted = await begin(test, '', `postgres://guest:guest@127.0.0.1:${server.port}/app`)
      await start(granted)
      await granted.query('commit')
      assert.equal(await system.runs.get('refused').result(), 1)
    })

    it('yields to the run of its key, also from a thin client and if that run comes before the commit', async (test) => {
      await using client = connect({ engine })
      const echo = client.open(Shop).echo.with({ onConflict: 'use-existing', retentionMs: { failed: 0 } })
      await echo.with({ key: '/before/' })('early')
      const transaction = await begin(test)
      const runs = []
      for (const key of ['/before/', '/during/', '/never/'])
        runs.push(await echo.with({ key, transaction }).start('late'))
      await echo.with({ key: '/during/' })('early')
      await transaction.query('commit')
      assert.deepEqual(await Promise.all(runs.map((run) => run.result())), ['early', 'early', 'late'])
      assert.equal(client.runs.get('/never/').key, runs[2]?.key)
    })

    it('learns of a clash or a missing run at once if it can, and otherwise that is reported', async (test) => {
      const { echo, collect } = system.open(Shop)
      await echo.with({ key: 'taken' })(large)
      const waiting = await collect.with({ key: 'ends' }).start(1)
      const transaction = await begin(test)
      assert.equal((await echo.with({ key: 'taken', transaction }).start(large)).isNew, false)
      await assert.rejects(
        echo.with({ key: 'quick', transaction }).start(() => 1),
        { code: 'cannot-travel' },
      )
      await assert.rejects(echo.with({ key: 'ends', transaction }).start(1), { code: 'run-exists' })
      await assert.rejects(system.runs.get('none').send('line', 'a', { transaction }), { code: 'run-unknown' })
      await assert.rejects(system.publish(Orders, 1 as never, { transaction }), { code: 'input-refused' })

      const late = await echo.with({ key: 'raced', transaction }).start('late')
      await waiting.send('line', 'lost', { transaction })
      await echo.with({ key: 'raced' })('early')
      await waiting.cancel({ force: true })
      await transaction.query('commit')
      await assert.rejects(late.result(), { code: 'run-exists', message: /after its commit/ })
      await until(() => warnings.filter((text) => text.includes('was refused')).length === 2)
      const command = [fileURLToPath(new URL('../../src/cli/main.ts', import.meta.url)), 'work', 'staged', '--json']
      const env = { ...process.env, CARDUMEN_ENGINE: engine, CARDUMEN_HOME: temporaryFolder().path }
      const lines = (await promisify(execFile)(process.execPath, command, { env })).stdout.trim().split('\n')
      const listed = lines.map((line) => JSON.parse(line) as Record<string, unknown>)
      assert.deepEqual(
        listed
          .map(({ subject, code, value }) => [subject, code, value])
          .toSorted(([left], [right]) => String(left).localeCompare(String(right))),
        [
          ['send "line" to run "ends"', 'run-ended', 'lost'],
          ['start run "raced"', 'run-exists', ['late']],
        ],
      )
    })

    it('takes effect although its process dies right after the commit', async () => {
      const child = spawn(process.execPath, [shopProcess, 'dies after its commit', engine], { stdio: 'inherit' })
      assert.equal((await once(child, 'exit'))[1], 'SIGKILL')
      assert.deepEqual(await published(system, 1), ['orphan'])
      assert.equal(await system.runs.get('orphan').result(), 'kept')
    })

    it('takes effect once and in order while several members take it in, past a damaged row', async (test) => {
      const url = server.newSystem()
      await using members = new AsyncDisposableStack()
      const all = await Promise.all(
        [1, 2, 3].map(async () => members.use(await join({ engine: url, home: temporaryFolder().path }))),
      )
      const [first] = all as [System]
      const { engine: shared } = first.internals.member
      const lines = Array.from({ length: 300 }, (_, index) => String(index))
      const transaction = await begin(test)
      const run = await first.open(Shop).collect.with({ transaction }).start(40)
      await shared.staging?.addIn(transaction, {
        id: 'bad',
        partition: 'topic /topics/orders',
        value: Uint8Array.of(0xc1),
      })
      for (const line of lines) await first.publish(Orders, line, { transaction })
      for (const line of lines.slice(0, 40)) await run.send('line', line, { transaction })
      await transaction.query('commit')
      await Promise.all(all.map(async (each) => (await each.internals.staged()).catchUpEverything()))
      await first.publish(Orders, 'last')
      assert.deepEqual(await published(first, 301), [...lines, 'last'])
      await first.serve(Shop)
      assert.deepEqual(await run.result(), lines.slice(0, 40))
      assert.deepEqual((await run.describe()).messages, [])
      assert.deepEqual(await Array.fromAsync(refusedWrites(shared), ({ id }) => id), ['bad'])
      assert.equal(await shared.staging?.count(), 0)

      const env = { ...process.env, CARDUMEN_ENGINE: url, CARDUMEN_HOME: temporaryFolder().path }
      const cardumen = async (...given: string[]): Promise<string> =>
        (
          await promisify(execFile)(process.execPath, [command, ...given], { env }).catch(
            (error: { stdout: string }) => error,
          )
        ).stdout
      assert.match(await cardumen('doctor'), /Refused after the commit: 1 start or message.*row bad/s)
      assert.match(await cardumen('work', 'staged'), /^bad .*state-damaged/m)
      await cardumen('work', 'staged', 'bad', '--remove')
      assert.deepEqual(await Array.fromAsync(refusedWrites(shared)), [])
    })
  })

  describe('step.transaction', () => {
    const insert = (client: pg.PoolClient, seat: number): Promise<unknown> =>
      client.query('insert into bookings values ($1)', [seat])

    it('gives 50 rows for 50 bookings under SIGKILL, also with another engine', async (test) => {
      const home = temporaryFolder().path
      const numbers = Array.from({ length: 50 }, (_, index) => index + 1)
      {
        await using starter = await join({ home })
        const { book } = starter.import<typeof bookings>(module)
        await starter.queue('/queues/seats').pause()
        await Promise.all(numbers.map((seat) => book.with({ key: `seat-${seat}`, queue: '/queues/seats' }).start(seat)))
      }
      await using observer = await join({ home })
      await observer.queue('/queues/seats', { concurrency: 8 }).resume()
      const booker = (DIE_AFTER: string): ReturnType<typeof spawn> => {
        const env = { ...process.env, DIE_AFTER }
        const child = spawn(process.execPath, [shopProcess, 'booker', '', home], {
          env,
          stdio: ['ignore', 'ignore', 'inherit'],
        })
        test.after(() => child.kill('SIGKILL'))
        return child
      }
      assert.equal((await once(booker('15'), 'exit'))[1], 'SIGKILL')
      const recorded = await Promise.all(
        numbers.map(async (seat) => (await observer.runs.get(`seat-${seat}`).describe()).steps),
      )
      assert.ok((await seats(1, 50)).length > recorded.flat().length, 'a commit is missing in the journal')
      booker('')
      assert.deepEqual(await Promise.all(numbers.map((seat) => observer.runs.get(`seat-${seat}`).result())), numbers)
      assert.deepEqual(await seats(1, 50), numbers)
    })

    it('writes again for a reused key, a fork and a continuation, and after a retry of its failure', async () => {
      let isFailing = true
      const functions = {
        async rounds(this: void, left: number): Promise<void> {
          await step.transaction('book', pool, (client) => insert(client, 100).then(() => undefined))
          if (left > 1) await step.continueAs(functions.rounds, left - 1)
        },
        flaky: (): Promise<number> =>
          step.transaction(
            'book',
            pool,
            async (client, { attempt }) => {
              await insert(client, 101)
              if (isFailing || attempt === 1) throw new RangeError('sold out')
              return attempt
            },
            { attempts: 2, isolation: 'serializable' },
          ),
      }
      const work = defineWork('again', functions)
      await using _ = await system.serve(work)
      const { rounds, flaky } = system.open(work)
      await rounds.with({ key: 'again' })(2)
      await rounds.with({ key: 'again', replace: 'ended' })(1)
      await (await system.runs.get('again').fork('book')).result()
      assert.equal((await seats(100)).length, 4)

      const run = await flaky.start()
      await assert.rejects(run.result(), /sold out/)
      assert.deepEqual(await seats(101), [])
      isFailing = false
      await run.retry()
      assert.equal(await run.result(), 2)
      assert.deepEqual(await seats(101), [101])
    })

    it('keeps out a former owner that comes after the step has failed', async () => {
      const [reached, resumed, ended] = [1, 2, 3].map(() => Promise.withResolvers<void>())
      let bodies = 0
      const stalling = {
        totalCount: 0,
        query: pool.query.bind(pool),
        async connect(): Promise<pg.PoolClient> {
          reached?.resolve()
          await resumed?.promise
          const client = await pool.connect()
          pool.once('release', () => ended?.resolve())
          return client
        },
      } as unknown as pg.Pool
      const workOn = (database: pg.Pool) =>
        defineWork('fenced', {
          book: () =>
            step.transaction('book', database, async (client) => {
              bodies++
              await insert(client, 102)
              if (database === pool) throw new Error('sold out')
            }),
        })
      const former = await system.serve(workOn(stalling))
      const run = await system.open(workOn(pool)).book.start()
      await reached?.promise
      await former.close({ timeoutMs: 0 })
      await using _ = await system.serve(workOn(pool))
      await assert.rejects(run.result(), /sold out/)
      resumed?.resolve()
      await ended?.promise
      assert.deepEqual([bodies, await seats(102)], [1, []])
    })

    it('succeeds if only the answer to its commit is lost, and says so if the database cannot tell', async () => {
      const lossy = new pg.Pool({ connectionString: server.url })
      let isLost = true
      lossy.on('connect', (client) => {
        const query = client.query.bind(client) as (...args: unknown[]) => Promise<unknown>
        const lose = (): never => {
          isLost = false
          throw new Error('connection lost')
        }
        client.query = ((...args: unknown[]) =>
          args[0] === 'commit' && isLost ? query(...args).then(lose) : query(...args)) as never
      })
      const book = (): Promise<string> =>
        step.transaction('book', lossy, (client) => insert(client, 103).then(() => 'booked'))
      assert.equal(await testRun(book).result(), 'booked')
      await lossy.end()
      await assert.rejects(testRun(book).result().catch(throwCause), { code: 'database-failed', executed: 'unknown' })
      assert.deepEqual(await seats(103), [103])
    })

    it('rolls back what it cannot record, and refuses what is not a database', async (test) => {
      const outcome = (
        ...args: [name: string, database: pg.Pool, body: (client: pg.PoolClient) => unknown, options?: object]
      ): Promise<unknown> =>
        testRun(() => step.transaction(...args))
          .result()
          .catch(throwCause)
      await assert.rejects(
        outcome('a', pool, (client) => insert(client, 104).then(() => Symbol())),
        { code: 'cannot-travel' },
      )
      const swallowing = (client: pg.PoolClient) =>
        insert(client, 104).then(() => client.query('select 1/0').catch(() => 1))
      await assert.rejects(outcome('a', pool, swallowing), /aborted/)
      await assert.rejects(
        outcome('a', pool, async (client) => void (await client.query('rollback'))),
        { code: 'transaction-refused' },
      )
      for (const database of [await begin(test), {}, undefined])
        await assert.rejects(
          outcome('a', database as never, () => 1),
          { code: 'option-invalid' },
        )
      for (const options of [{ once: true }, { isolation: 'none' }])
        await assert.rejects(
          outcome('a', pool, () => 1, options as never),
          { code: 'option-invalid' },
        )
      assert.deepEqual(await seats(104), [])
    })

    it('survives every crash of checkCrashes, and needs no database when it is replaced', async () => {
      const book = (database: pg.Pool) => () =>
        step.transaction('book', database, (client) => insert(client, 105).then(() => 7))
      const report = await checkCrashes(book(pool), [], {
        beforeEach: () => pool.query('delete from bookings where seat = 105'),
        observe: () => seats(105),
      })
      assert.deepEqual([report.crashes, report.expected.observed], [4, [105]])
      const unused = new pg.Pool({ host: '127.0.0.1', port: server.port, database: 'none' })
      assert.equal(await testRun(book(unused), [], { steps: { book: () => 8 } }).result(), 8)
    })

    it('removes old receipts, unless their run may still ask for them', async () => {
      const fresh = new pg.Pool({ connectionString: server.url, allowExitOnIdle: true })
      const work = defineWork('swept', {
        async book(end: 'returns' | 'throws' | 'owes' | 'sweeps'): Promise<void> {
          await step.transaction('book', end === 'sweeps' ? fresh : pool, () => undefined)
          if (end === 'owes') await step('charge', () => 1, { undo: () => Promise.reject(new Error('503')) })
          if (end === 'throws' || end === 'owes') throw new Error('later')
        },
      })
      await using _ = await system.serve(work)
      const { book } = system.open(work)
      await book.with({ key: 'swept-done' })('returns')
      for (const key of ['swept-failed', 'swept-replaced']) await assert.rejects(book.with({ key })('throws'))
      await assert.rejects(book.with({ key: 'swept-owing' })('owes'))
      for (const key of ['swept-replaced', 'swept-owing'])
        await system.open(Shop).echo.with({ key, replace: 'ended', delayMs: 3_600_000 }).start(1)
      await pool.query(`update cardumen_steps.receipts set checked_at = now() - interval '2 days'`)
      await book('sweeps')
      const { rows } = await pool.query(
        `select run::json->>0 as key from cardumen_steps.receipts where run like '%swept-%' order by 1`,
      )
      assert.deepEqual(rows, [{ key: 'swept-failed' }, { key: 'swept-owing' }])
      await fresh.end()
    })
  })

  describe('a thin client', () => {
    it('starts, sends, reads, describes and cancels, without being a member', async () => {
      await using client = connect({ engine })
      const members = system.members().length
      const { collect, echo } = client.open(Shop)
      const run = await collect.with({ key: 'thin' }).start(2)
      assert.deepEqual([run.isNew, (await collect.with({ key: 'thin' }).start(2)).isNew], [true, false])
      await assert.rejects(collect.with({ key: 'thin' }).start(3), { code: 'run-exists' })
      const handle = client.runs.get('thin')
      await Promise.all(['a', 'b'].map((line) => handle.send('line', line)))
      assert.deepEqual(await Array.fromAsync(handle.events(), ({ value }) => value), ['a', 'b'])
      assert.deepEqual([await handle.result(), (await handle.describe()).state], [['a', 'b'], 'done'])
      assert.ok((await echo(large)) === large)
      assert.equal(await client.import<typeof bookings>(module).echo('module'), 'module')
      for (const force of [false, true]) {
        const open = await collect.start(1)
        assert.equal(await open.cancel({ force }), true)
        await assert.rejects(open.result(), { code: 'cancelled' })
      }
      await assert.rejects(client.runs.get('none').result(), { code: 'run-unknown' })
      assert.equal(system.members().length, members)
      await client.close()
      await assert.rejects(handle.describe(), { code: 'closed' })
    })

    it('adds to queues and topics before any member has run, through a pooler', async (test) => {
      const port = await server.pooler()
      const url = server.newSystem(port)
      await using client = connect({ engine: url })
      const queue = '/queues/new/mail'
      const run = await client.open(Shop).echo.with({ queue }).start('queued')
      assert.match((await run.describe()).problem ?? '', /none serves the work shop/)
      await Promise.all(['a', 'b'].map((line) => client.publish(Orders, line)))
      await assert.rejects(client.publish(Orders, 1 as never), { code: 'input-refused' })
      const transaction = await begin(test, '', server.urlAt(port))
      const staged = await client.open(Shop).echo.with({ queue, transaction }).start('staged')
      await client.publish(Orders, 'c', { transaction })
      await transaction.query('commit')
      assert.equal((await staged.describe()).state, 'ready')

      await using member = await join({ engine: url, home: temporaryFolder().path })
      assert.equal((await member.queue(queue).describe()).ready, 2)
      await member.serve(Shop, { queues: [queue] })
      assert.deepEqual([await run.result(), await staged.result()], ['queued', 'staged'])
      assert.deepEqual(await published(member, 3), ['a', 'b', 'c'])
      await using later = connect({ engine: url })
      assert.equal(await later.open(Shop).echo.with({ queue })('found'), 'found')
      await assert.rejects(later.open(Shop).echo.with({ queue: '/topics/orders' }).start(1), { code: 'wrong-kind' })
    })

    it('opens the system again after it was replaced', async () => {
      const url = server.newSystem()
      await using client = connect({ engine: url })
      const { echo } = client.open(Shop)
      await echo.start(1)
      const schema = new URL(url).searchParams.get('schema')
      await pool.query(`update ${schema}.system set id = md5(id)`)
      await assert.rejects(echo.start(2), { code: 'state-damaged' })
      assert.equal((await echo.start(3)).isNew, true)
    })

    it('runs the example', async () => {
      const example = fileURLToPath(new URL('../../examples/outbox/main.ts', import.meta.url))
      const env = { ...process.env, DATABASE_URL: server.url, CARDUMEN_HOME: temporaryFolder().path }
      assert.deepEqual((await promisify(execFile)(process.execPath, [example], { env })).stdout.split('\n'), [
        'ana@example.com: welcome, with a credit of 10',
        'bot@spam.invalid: the address is blocked, so there is no user and no run',
        '',
      ])
    })

    it('goes on after it was frozen and lost its connections, and lets its process exit', async (test) => {
      const [{ since } = {}] = await server.sql<{ since: string }>('select now()::text as since')
      const child = spawn(process.execPath, [shopProcess, 'handler', engine], { stdio: ['pipe', 'pipe', 'inherit'] })
      test.after(() => child.kill('SIGKILL'))
      let output = ''
      child.stdout.on('data', (chunk: Buffer) => (output += chunk.toString()))
      await until(() => output === 'first\n')
      child.kill('SIGSTOP')
      await server.sql(`select pg_terminate_backend(pid, 5000) from pg_stat_activity
        where application_name like 'cardumen%' and backend_start > '${since}'`)
      child.stdin.write('\n')
      child.kill('SIGCONT')
      assert.equal((await once(child, 'close'))[0], 0)
      assert.equal(output, 'first\nsecond 0\n')
    })
  })
})

it('a thin client refuses what is not the URL of a database, without repeating it', async () => {
  for (const engine of ['etcd://user:hunter2@127.0.0.1/shop', 7 as never])
    assert.throws(
      () => connect({ engine }),
      (error: Error) => /postgres:/.test(error.message) && !/hunter2/.test(error.message),
    )
  assert.throws(() => connect({ url: '' } as never), { code: 'option-invalid' })
  await assert.rejects(connect().runs.get('a').result(), { code: 'option-invalid' })
})
