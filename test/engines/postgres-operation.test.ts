/** The PostgreSQL engine beside standbys, locks, poolers, restricted roles and other applications. */
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { type AddressInfo, connect, createServer } from 'node:net'
import { after, before, describe, it } from 'node:test'
import pg from 'pg'
import type { CardumenError } from '../../src/base/cardumen-error.ts'
import { revision } from '../../src/base/identifiers.ts'
import { routinesVersion } from '../../src/engines/postgres/connection/database.ts'
import { openPostgresEngine, type PostgresEngine } from '../../src/engines/postgres/postgres-engine.ts'
import { bytes, textOf, WatchReader } from '../conformance/engine-assertions.ts'
import { sample } from '../support/effort.ts'
import { needsPooler, TestPostgres } from '../support/postgres.ts'
import { PostgresProxy } from '../support/postgres-proxy.ts'
import { until } from '../support/until.ts'

const open = (address: string, lines?: string[]): Promise<PostgresEngine> =>
  openPostgresEngine({ address, warn: (line) => lines?.push(line) })
const rowOf = (id: string) => ({ id, partition: 'one', value: bytes(id) })

/** A session of the superuser, in an open transaction. */
async function transactionOn(server: TestPostgres, first = '') {
  const client = new pg.Client({ host: '127.0.0.1', port: server.port, user: 'admin', database: 'app' })
  await client.on('error', () => undefined).connect()
  await client.query(`begin; ${first}`)
  return Object.assign(client, { [Symbol.asyncDispose]: () => client.end() })
}

/** Cancels three waits for the standby, none of which may bring an answer. */
async function assertWaitsForStandby(server: TestPostgres, asked: Promise<unknown>): Promise<void> {
  let isAnswered = false
  asked.then(
    () => (isAnswered = true),
    () => undefined,
  )
  let waits = 0
  await until(async () => isAnswered || (waits += await server.endWaits('pg_cancel_backend')) >= 3)
  assert.equal(isAnswered, false)
}

/** Counts the requests that have a text. */
async function countingProxy(port: number) {
  const proxy = await PostgresProxy.start(port)
  const requests: string[] = []
  proxy.fateOf = (request) => void requests.push(request.toString('latin1'))
  return Object.assign(proxy, { count: (text: string) => requests.filter((each) => each.includes(text)).length })
}

describe('PostgreSQL in operation', { ...needsPooler, concurrency: 4 }, () => {
  let shared: TestPostgres
  before(async () => (shared = await TestPostgres.start()))
  after(() => shared.close())

  for (const way of sample(['statement_timeout', 'pg_cancel_backend', 'pg_terminate_backend'] as const, 2))
    it(`a commit whose wait is ended by ${way} is neither acknowledged nor shown, and a failover may lose it`, async () => {
      await using server = await TestPostgres.start({ settings: { client_min_messages: 'error' } })
      const standby = await server.addStandby()
      const address = server.newSystem()
      await (await open(address)).close()
      const own = way === 'statement_timeout' ? `${address}&options=-c%20statement_timeout%3D300` : address
      await using writer = await open(own)
      await using reader = await open(own)
      const { schema } = writer.database.address
      const watch = new WatchReader(reader.watch('k/', { from: revision(1) }))
      await writer.put('k/before', bytes('x'))
      assert.deepEqual(await watch.takeKeys(1), ['k/before'])
      await standby.stop('immediate')

      const answers: string[] = []
      const note = <Result>(name: string, asked: Promise<Result>): Promise<Result | undefined> =>
        asked.then(
          (result) => (answers.push(name), result),
          () => undefined,
        )
      const endWaitsUntil = (isSo: () => Promise<boolean>): Promise<void> =>
        until(async () => (way === 'statement_timeout' || (await server.endWaits(way)) >= 0) && (await isSo()))
      const watched = note('watch', watch.takeKeys(1))
      const written = writer.put('k/lost', bytes('x')).then(
        () => assert.fail('it was acknowledged'),
        (error: CardumenError) => error,
      )
      const staged = note('staged', writer.staging.add(rowOf('lost')))
      await endWaitsUntil(async () => (await server.sql(`select from ${schema}.kv where k = 'k/lost'`)).length > 0)
      const asked = [
        note('get', reader.get('k/lost')),
        note('list', reader.list('k/')),
        note('condition', reader.transact({ conditions: [{ kind: 'absent', key: 'k/lost' }], then: [] })),
      ]
      let isOver = false
      const all = Promise.all([written, staged, ...asked]).finally(() => (isOver = true))
      await endWaitsUntil(() => Promise.resolve(isOver))
      const [failure] = await all
      assert.deepEqual([answers, failure.executed], [[], 'unknown'])
      if (way !== 'pg_terminate_backend')
        assert.match(failure.message, /waiting for a synchronous standby|statement timeout/)

      await server.failOver()
      await writer.put('k/after', bytes('x'))
      assert.deepEqual(await watched, ['k/after'])
      assert.deepEqual([await reader.get('k/lost'), await textOf(reader, 'k/before')], [undefined, 'x'])
    })

  it('an object whose wait is cancelled is acknowledged only when the standby has it', async () => {
    await using server = await TestPostgres.start({ settings: { client_min_messages: 'error' } })
    const standby = await server.addStandby()
    await using engine = await open(server.newSystem())
    await standby.stop('immediate')
    await assertWaitsForStandby(server, engine.objectStore.put('object', bytes('x')))
  })

  it("a row of the program's transaction is not read before the standby has it", async () => {
    await using server = await TestPostgres.start()
    const standby = await server.addStandby()
    await using engine = await open(server.newSystem())
    await using transaction = await transactionOn(server)
    await standby.stop('immediate')
    assert.deepEqual(await engine.staging.read(), [])
    await engine.staging.addIn(transaction, rowOf('lost'))
    const committed = transaction.query('commit')
    await until(async () => (await server.endWaits('pg_cancel_backend')) > 0)
    await committed
    await assertWaitsForStandby(server, engine.staging.read())
  })

  it('a standby that has not replayed the system yet does not end an engine, nor does its promotion', async (test) => {
    await using server = await TestPostgres.start()
    await using standby = await server.standby()
    // A standby that pauses before it streams would never receive the system.
    await until(async () => (await server.sql("select from pg_stat_replication where state = 'streaming'")).length > 0)
    await standby.sql('select pg_wal_replay_pause()')
    let port = server.port
    await using proxy = createServer((socket) => {
      const onward = connect(port, '127.0.0.1').on('error', () => socket.destroy())
      socket
        .on('error', () => onward.destroy())
        .pipe(onward)
        .pipe(socket)
    }).listen(0, '127.0.0.1')
    await once(proxy, 'listening')
    await using engine = await open(server.newSystem((proxy.address() as AddressInfo).port))
    await engine.put('key', bytes('x'))
    port = standby.port
    await server.stop()
    await assert.rejects(engine.get('key'), { code: 'engine-failed', message: /is a standby/ })

    // The promotion comes just after the standby has failed a statement.
    const query = engine.database.query.bind(engine.database)
    let promoted: Promise<string> | undefined
    test.mock.method(engine.database, 'query', (...given: Parameters<typeof query>) =>
      query(...given).catch(async (error: unknown) => {
        promoted ??= standby.run('pg_ctl', 'promote', '-D', standby.data)
        await promoted
        throw error
      }),
    )
    assert.equal(await textOf(engine, 'key'), 'x')
  })

  it('a reader needs no commit for what a writer has confirmed', async () => {
    await using server = await TestPostgres.start()
    const standby = await server.addStandby()
    const address = server.newSystem()
    await using writer = await open(address)
    await using reader = await open(address)
    const written = await writer.put('key', bytes('x'))
    const confirmed = `select from ${writer.database.address.schema}.settled where last_value = ${written}`
    await until(async () => (await server.sql(confirmed)).length > 0)
    await standby.stop('immediate')
    assert.equal(await textOf(reader, 'key'), 'x')
  })

  for (const [obstacle, way] of sample(
    [
      ['lock', 'directly'],
      ['standby', 'directly'],
      ['standby', 'behind a pooler'],
    ] as const,
    2,
  ))
    it(`an engine that waits for a ${obstacle} ${way} keeps to its connections, tells the cause once, and then its end`, async () => {
      await using server = await TestPostgres.start()
      const standby = obstacle === 'standby' ? await server.addStandby() : undefined
      const lines: string[] = []
      await using engine = await open(server.newSystem(way === 'directly' ? server.port : await server.pooler()), lines)
      const { schema } = engine.database.address
      const lease = await engine.grantLease({ ttlMs: 2_500 })
      await using maintenance = await transactionOn(server)
      if (standby === undefined) await maintenance.query(`lock ${schema}.system, ${schema}.content_parts`)
      else await standby.stop('immediate')

      let [isOver, most] = [false, 0]
      const outcomes = Promise.allSettled([
        engine.put('key', bytes('x')),
        engine.get('key'),
        ...Array.from({ length: 10 }, (_, index) => engine.objectStore.put(`object ${index}`, bytes('x'))),
      ]).finally(() => (isOver = true))
      await until(async () => {
        most = Math.max(most, (await server.sql("select from pg_stat_activity where usename = 'app'")).length)
        return isOver
      })
      assert.ok(most <= 8, `${most} connections`)
      const [write] = await outcomes
      const cause = new RegExp(`is waiting for a (?:synchronous )?${obstacle}`)
      assert.match(String(write?.status === 'rejected' && write.reason), cause)

      await maintenance.query('rollback')
      await standby?.resume()
      await until(() => lease.isLive())
      await Promise.all([engine.put('key', bytes('y')), engine.get('key')])
      await until(() => lines.at(-1)?.includes('works again') === true)
      assert.equal(lines.filter((line) => cause.test(line)).length, 1, lines.join('\n'))
    })

  it('an engine that closes leaves no statement waiting, so that tries to join do not fill the server', async () => {
    await using server = await TestPostgres.start()
    await using engine = await open(server.newSystem())
    await using _ = await transactionOn(server, `lock ${engine.database.address.schema}.system`)
    await Promise.all([
      assert.rejects(engine.put('key', bytes('x'))),
      assert.rejects(engine.grantLease({ ttlMs: 10_000 })),
    ])
    await engine.close()
    await until(async () => (await server.sql("select from pg_stat_activity where usename = 'app'")).length === 0)
  })

  it('the server processes of silent connections are ended', async () => {
    await shared.sql("create role silent login password 'x' in role app; alter role silent set role app")
    using proxy = await PostgresProxy.start(shared.port)
    await using engine = await open(`${shared.newSystem(proxy.port).replace(/app:[^@]*/, 'silent:x')}&sslmode=disable`)
    const pids = async () =>
      (await shared.sql<{ pid: number }>("select pid from pg_stat_activity where usename = 'silent'")).map(
        ({ pid }) => pid,
      )
    const [first] = await pids()
    proxy.silence()
    await engine.get('key')
    await until(async () => !(await pids()).includes(first ?? assert.fail('no connection')))
  })

  for (const [trouble, begin, end, says] of [
    ['a refused login', 'nologin', 'login', /refused the login/],
    ['a read-only server', 'set default_transaction_read_only = on', 'reset all', /accepts no writes/],
  ] as const)
    it(`${trouble} is told once by an idle member, and again when it has passed`, async () => {
      const role = trouble.replaceAll(/\W/g, '_')
      await shared.sql(`create role ${role} login password 'x' in role app`)
      const lines: string[] = []
      await using engine = await open(shared.newSystem().replace(/app:[^@]*/, `${role}:x`), lines)
      const lease = await engine.grantLease({ ttlMs: 2_500 })
      await shared.sql(`alter role ${role} ${begin}`)
      await shared.sql(`select pg_terminate_backend(pid) from pg_stat_activity where usename = '${role}'`)
      await until(() => lines.some((line) => says.test(line)) && !lease.isLive())
      await shared.sql(`alter role ${role} ${end}`)
      await until(() => lines.at(-1)?.includes('works again') === true && lease.isLive())
      // A task that is under way when the trouble begins reports its own failure, also once.
      const told = lines.filter((line) => says.test(line))
      assert.equal(told.filter((line) => !line.startsWith('A background task')).length, 1, lines.join('\n'))
      assert.deepEqual(told, [...new Set(told)])
    })

  for (const condition of sample(['raise_exception', 'check_violation', 'insufficient_privilege']))
    it(`writes that a trigger rejects with ${condition} are all counted, and logged once`, async () => {
      const lines: string[] = []
      await using engine = await open(shared.newSystem(), lines)
      const { schema } = engine.database.address
      await shared.sql(`
        create function ${schema}.reject() returns trigger language plpgsql as $$
          begin raise ${condition} using message = 'not audited'; end $$;
        create trigger audit before insert on ${schema}.kv for each row when (new.value = 'bad')
          execute function ${schema}.reject()`)
      for (const key of ['a', 'b', 'c']) {
        await assert.rejects(engine.put(key, bytes('bad')), /not audited/)
        await engine.put(key, bytes('good'))
      }
      const reports = lines.filter((line) => /could not write to the database.*not audited/.test(line))
      assert.deepEqual([engine.background.count, reports.length], [3, 1])
    })

  it('a restart ends no lease of a holder that its pooler keeps out for longer', async () => {
    await using server = await TestPostgres.start()
    const [direct, pooler] = [server.newSystem(), await server.pooler()]
    using proxy = await countingProxy(pooler)
    await using judge = await open(direct)
    await using pooled = await open(`${direct.replace(`:${server.port}/`, `:${proxy.port}/`)}&sslmode=disable`)
    await judge.grantLease({ ttlMs: 5_000 })
    const lease = await pooled.grantLease({ ttlMs: 8_000 })
    await pooled.put('held', bytes('x'), { lease: lease.id })
    await server.stop()
    // The pooler notices only when it tries to log in.
    const renewals = proxy.count('.renew_')
    await until(() => proxy.count('.renew_') > renewals + 1 || !lease.isLive())
    await server.resume()
    await until(() => !lease.isLive() || proxy.count('.renew_') > renewals + 20)
    await Promise.race([lease.ended, until(() => lease.isLive())])
    assert.equal(await textOf(judge, 'held'), 'x')
  })

  for (const state of ['XX000', '28000', '42704', '53400', 'P0001'])
    it(`a pooler's refusal with the code ${state} is waited out`, async () => {
      let count = 0
      await using proxy = createServer((socket) => {
        socket.on('error', () => undefined)
        if (count++ > 1)
          return void socket.pipe(connect(shared.port, '127.0.0.1').on('error', () => undefined)).pipe(socket)
        const refusal = Buffer.from(`E....SFATAL\0C${state}\0Mthe database is waking up\0\0`)
        refusal.writeInt32BE(refusal.length - 1, 1)
        socket.once('data', () => socket.end(refusal))
      }).listen(0, '127.0.0.1')
      await once(proxy, 'listening')
      await using engine = await open(`${shared.newSystem((proxy.address() as AddressInfo).port)}&sslmode=disable`)
      assert.equal(await engine.get('key'), undefined)
    })

  for (const [role, grants, mayStage] of [
    ['user_of_schema', 'grant usage on schema @ to ROLE', true],
    ['member_of_owner', 'grant app to ROLE', true],
    ['reader_of_all', 'grant pg_read_all_data to ROLE', false],
    ['reader_of_tables', 'grant usage on schema @ to ROLE; grant select on all tables in schema @ to ROLE', false],
    ['reader_of_a_column', 'grant usage on schema @ to ROLE; grant select (k) on @.kv to ROLE', false],
    ['reader_with_insert', 'grant pg_read_all_data to ROLE; grant insert on @.staged to ROLE', true],
  ] as const)
    it(`the role ${role} ${mayStage ? 'may' : 'may not'} stage a row`, async () => {
      await using engine = await open(shared.newSystem())
      const { schema } = engine.database.address
      await shared.sql(`create role ${role}; ${grants.replaceAll('@', schema).replaceAll('ROLE', role)}`)
      await using transaction = await transactionOn(shared, `set local role ${role}`)
      const hint = await engine.staging.addIn(transaction, rowOf('row')).then(
        () => '',
        (error: CardumenError) => error.hint,
      )
      await transaction.query(`select ${schema}.confirm_${routinesVersion}(${2 ** 40}); commit`)
      assert.equal(await engine.staging.count(), Number(mayStage))
      assert.match(hint ?? '', mayStage ? /^$/ : /grant insert on ".+".staged to "reader_/)
      const raised = await shared.sql(`select from ${schema}.settled where last_value > 1000`)
      assert.equal(raised.length, Number(role === 'member_of_owner'))
    })

  it('usage of the schema is enough to stage a row, also where new functions are not public', async () => {
    await shared.sql(`create role clerk; create role stranger; create role careful login password 'x';
      grant create on database app to careful; alter default privileges for role careful revoke execute on functions from public`)
    await using engine = await open(
      Object.assign(new URL(shared.newSystem()), { username: 'careful', password: 'x' }).href,
    )
    const { schema } = engine.database.address
    const stageAs = async (role: string): Promise<void> => {
      await using transaction = await transactionOn(shared, `set local role ${role}`)
      await engine.staging.addIn(transaction, rowOf(role))
    }
    await shared.sql(`grant usage on schema ${schema} to clerk`)
    await stageAs('clerk')
    await assert.rejects(stageAs('stranger'), { hint: /grant usage/ })
    await assert.rejects(shared.sql(`set local role stranger; select ${schema}.stage('', '', '', '', '')`), {
      code: '42501',
    })
    await shared.sql(`revoke execute on function ${schema}.stage from public`)
    await assert.rejects(stageAs('clerk'), { hint: /grant execute on function ".+".stage to "clerk"/ })
  })

  it('readers pass over the staged rows that are gone, but not over a row of a transaction that is still open', async () => {
    await using engine = await open(shared.newSystem())
    const { schema } = engine.database.address
    const { staging } = engine
    const passRows = async (name: string): Promise<void> => {
      await shared.sql(`insert into ${schema}.staged (id, lane, value) select '${name}' || n, '', '' from generate_series(1, 100) n;
        delete from ${schema}.staged where lane = ''`)
    }
    void new WatchReader(engine.watch('k/')).takeKeys(1).catch(() => undefined)
    await passRows('a')
    await until(() => staging.floor.position === 100)
    await using late = await transactionOn(shared)
    await staging.addIn(late, rowOf('late'))
    await passRows('b')
    // Several tries to raise the floor meet the open transaction.
    const tries = `select from pg_stat_activity where query like '%pg_locks%${schema}%' and pid <> pg_backend_pid()`
    await until(async () => (await shared.sql(tries)).length > 0)
    await late.query('commit')
    assert.deepEqual(
      (await staging.read()).map(({ id }) => id),
      ['late'],
    )
    await staging.remove(['late'])
    await until(() => staging.floor.position === 201)
  })
})
