/** The PostgreSQL engine under the faults of a real server, of its connections and of its clients. */
import assert from 'node:assert/strict'
import { renameSync, writeFileSync } from 'node:fs'
import { rm } from 'node:fs/promises'
import { join } from 'node:path'
import { after, before, describe, it } from 'node:test'
import { setTimeout as delay } from 'node:timers/promises'
import { inspect } from 'node:util'
import type { CardumenError } from '../../src/base/cardumen-error.ts'
import { revision } from '../../src/base/identifiers.ts'
import { openPostgresEngine, type PostgresEngine } from '../../src/engines/postgres/postgres-engine.ts'
import { createAuthority, issueLeaf } from '../../src/core/node/hosts/certificates.ts'
import type { Engine } from '../../src/platform/engine.ts'
import { bytes, failsWith, textOf, WatchReader, within } from '../conformance/engine-assertions.ts'
import { needsPooler, needsPostgres, TestPostgres } from '../support/postgres.ts'
import { PostgresProxy } from '../support/postgres-proxy.ts'
import { ShiftedClock } from '../support/shifted-clock.ts'
import { temporaryFolder } from '../support/temporary-folder.ts'
import { until } from '../support/until.ts'
import { canMount, smallDisk } from './small-disk.ts'

const open = (address: string, timeoutMs?: number): Promise<PostgresEngine> =>
  openPostgresEngine({ address, timeoutMs })
const isWrite = (request: Buffer): boolean => request.includes('.write_')

/** Two engines of one new system. The first goes through a proxy. */
async function pairOn(server: TestPostgres) {
  const stack = new AsyncDisposableStack()
  const proxy = stack.use(await PostgresProxy.start(server.port))
  const direct = server.newSystem()
  const other = stack.use(await open(direct))
  const engine = stack.use(await open(`${direct.replace(`:${server.port}/`, `:${proxy.port}/`)}&sslmode=disable`))
  return { proxy, engine, other, [Symbol.asyncDispose]: () => stack.disposeAsync() }
}

/** A lease with a key under it. */
async function hold(engine: Engine, key: string, ttlMs: number) {
  const lease = await engine.grantLease({ ttlMs })
  await engine.put(key, bytes('held'), { lease: lease.id })
  return lease
}

async function createOnce(engine: Engine, key: string): Promise<void> {
  const {
    succeeded,
    revision: at,
    reads,
  } = await engine.transact({
    conditions: [{ kind: 'absent', key }],
    then: [
      { kind: 'put', key, value: bytes(key) },
      { kind: 'get', key },
    ],
  })
  assert.deepEqual([succeeded, reads[0]?.createdRevision], [true, at])
}

async function refuses(opening: Promise<Engine>, code: string, says: RegExp): Promise<void> {
  await assert.rejects(opening, (error: CardumenError) => {
    assert.equal(error.code, code)
    assert.match(`${error.message} ${error.hint}`, says)
    assert.doesNotMatch(inspect(error, { depth: 9 }), /hunter2/)
    return true
  })
}

describe('PostgreSQL', { ...needsPostgres, concurrency: 6 }, () => {
  let shared: TestPostgres
  before(async () => (shared = await TestPostgres.start()))
  after(() => shared.close())

  it('a pause of 30 s fails requests with an unknown outcome, ends no lease, and loses no change', async () => {
    await using server = await TestPostgres.start()
    await using pair = await pairOn(server)
    const { engine, other } = pair
    const leases = [await hold(engine, 'held/1', 10_000), await hold(other, 'held/2', 10_000)]
    const watch = new WatchReader(other.watch('k/', { from: revision(1) }))
    server.signal('SIGSTOP')
    const pause = delay(30_000)
    await failsWith(engine.put('k/a', bytes('first')), 'engine-failed', 'unknown')
    assert.ok(leases.every((lease) => !lease.isLive()))
    await pause
    server.signal('SIGCONT')
    await engine.put('k/a', bytes('second'))
    await until(() => leases.every((lease) => lease.isLive()))
    await engine.put('k/b', bytes('last'))
    for (let key; key !== 'k/b';) [key] = await watch.takeKeys(1)
    assert.deepEqual([await textOf(other, 'k/a'), (await other.list('held/')).entries.length], ['second', 2])
  })

  it('restarts and crashes under load run each write once, and leases and watches go on', async () => {
    await using server = await TestPostgres.start()
    await using pair = await pairOn(server)
    const { engine, other } = pair
    const lease = await hold(engine, 'held', 10_000)
    await hold(other, 'judge', 10_000)
    const watch = new WatchReader(other.watch('k/', { from: revision(1) }))
    let [count, isLoaded] = [0, true]
    const load = (async () => {
      for (; isLoaded; count++) await createOnce(engine, `k/${count}`)
    })()
    for (const mode of ['fast', 'immediate'] as const) {
      await server.stop(mode)
      await server.resume()
      const before = count
      await Promise.race([load, until(() => count > before + 5)])
    }
    isLoaded = false
    await load
    assert.deepEqual(
      await watch.takeKeys(count),
      Array.from({ length: count }, (_, index) => `k/${index}`),
    )
    await until(() => lease.isLive())
    assert.equal(await textOf(other, 'held'), 'held')
  })

  it('a failover that loses commits repeats no revision, and ends every engine that has seen one of them', async () => {
    await using server = await TestPostgres.start()
    const address = server.newSystem()
    await using writer = await open(address)
    await using innocent = await open(address)
    const lease = await hold(writer, 'held', 10_000)
    await innocent.get('held')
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
    await using reader = await open(address)
    let lost = revision(0)
    for (let count = 0; count < 50; count++) lost = await writer.put('token', bytes('x'))
    await reader.get('token')
    await server.stop('immediate')
    await rm(server.data, { recursive: true })
    renameSync(copy, server.data)
    await server.resume()
    assert.ok((await innocent.put('token', bytes('y'))) > lost)
    // The writer asks nothing itself: its renewal finds out.
    await within(lease.ended, 'the end of the lease')
    assert.match(writer.failure?.message ?? '', /was lost in a failover/)
    await failsWith(reader.get('token'), 'state-damaged')
    await failsWith(reader.put('token', bytes('z')), 'state-damaged')
  })

  it("jumps of the server's clock end no lease early, and keep none", async () => {
    using clock = new ShiftedClock()
    await using server = await TestPostgres.start({ environment: clock.variables })
    await using pair = await pairOn(server)
    const { proxy, engine, other } = pair
    await hold(other, 'judge', 5_000)
    for (const jump of ['+86400', '-86400']) {
      const lease = await hold(engine, 'held', 5_000)
      proxy.isAsleep = true
      proxy.silence()
      clock.shift(jump)
      const [row] = await server.sql<{ now: Date }>('select now()')
      assert.equal(Math.round((Number(row?.now) - Date.now()) / 86_400_000), Math.sign(Number(jump)))
      await until(async () => (await other.get('held')) === undefined)
      assert.equal(lease.isLive(), false)
      proxy.isAsleep = false
      proxy.breakAll()
      await within(lease.ended, 'the end of the lease')
    }
  })

  it('a full disk refuses writes as not executed, and they succeed again when there is room', {
    skip: !canMount() && 'needs root, to mount a tmpfs',
  }, async () => {
    using disk = smallDisk(8)
    await using server = await TestPostgres.start()
    await server.sql(`create tablespace small location '${disk.path}'`)
    await server.sql('grant create on tablespace small to app; alter role app set default_tablespace = small')
    await using engine = await open(server.newSystem())
    const lease = await hold(engine, 'held', 10_000)
    disk.fill()
    const value = crypto.getRandomValues(new Uint8Array(60_000))
    await failsWith(engine.put('large', value), 'disk-full')
    assert.deepEqual([await engine.get('large'), await textOf(engine, 'held')], [undefined, 'held'])
    disk.free()
    await engine.put('large', value)
    await until(() => lease.isLive())
  })

  it('silent connections are replaced, and a broken one proves no death', async () => {
    await using pair = await pairOn(shared)
    const { proxy, engine, other } = pair
    const lease = await hold(engine, 'held', 20_000)
    await hold(other, 'judge', 5_000)
    const watch = new WatchReader(engine.watch('k/', { from: revision(1) }))
    for (const fault of ['silence', 'breakAll'] as const) {
      proxy[fault]()
      other.suspect()
      await Promise.all([createOnce(engine, `own/${fault}`), engine.get('held'), other.put(`k/${fault}`, bytes('x'))])
      assert.deepEqual(await watch.takeKeys(1), [`k/${fault}`])
    }
    await until(() => lease.isLive())
    assert.equal(await textOf(other, 'held'), 'held')
  })

  it('a write whose answer is lost runs once, and tells its result', async () => {
    await using pair = await pairOn(shared)
    for (let count = 0; count < 10; count++) {
      let losses = 1 + (count % 2)
      pair.proxy.fateOf = (request) => (isWrite(request) && losses-- > 0 ? 'lose' : undefined)
      await createOnce(pair.engine, `k/${count}`)
      assert.equal(losses, -1)
    }
  })

  it('a client that stops in the middle of a commit holds up no other', async () => {
    await using pair = await pairOn(shared)
    const { proxy, engine, other } = pair
    const keys = Array.from({ length: 20 }, (_, index) => `large/${index}`)
    await Promise.all(keys.map((key) => other.put(key, new Uint8Array(1_000_000))))
    proxy.fateOf = (request) => (isWrite(request) ? 'withhold' : undefined)
    const stopped = engine.transact({
      then: [{ kind: 'put', key: 'begun', value: bytes('x') }, ...keys.map((key) => ({ kind: 'get', key }) as const)],
    })
    await until(async () => (await other.get('begun')) !== undefined)
    await other.put('other', bytes('x'))
    const sending = `select from pg_stat_activity where wait_event = 'ClientWrite' and query like '%${other.database.address.schema}%'`
    await until(async () => (await shared.sql(sending)).length > 0)
    proxy.fateOf = undefined
    proxy.breakAll()
    assert.equal((await stopped).reads.length, keys.length)
  })

  it('a lease whose holder has vanished is ended also by members that live only briefly', async () => {
    await using pair = await pairOn(shared)
    const address = shared.newSystem().replace(/schema=\w+/, `schema=${pair.other.database.address.schema}`)
    await hold(pair.engine, 'held', 1_000)
    pair.proxy.isAsleep = true
    pair.proxy.silence()
    await until(async () => {
      await using brief = await open(address)
      await brief.grantLease({ ttlMs: 60_000 })
      return (await brief.get('held')) === undefined
    })
    pair.proxy.isAsleep = false
    pair.proxy.breakAll()
  })

  for (const mode of ['session', 'transaction'] as const)
    it(
      `behind a pooler in ${mode} mode, watches ${mode === 'session' ? 'are notified' : 'poll'}`,
      needsPooler,
      async () => {
        using proxy = await PostgresProxy.start(await shared.pooler(mode))
        const requests: string[] = []
        proxy.fateOf = (request) => void requests.push(request.toString('latin1'))
        const count = (text: string): number => requests.filter((request) => request.includes(text)).length
        await using engine = await open(`${shared.newSystem(proxy.port)}&sslmode=disable`)
        const watch = new WatchReader(engine.watch('k/', { from: revision(1) }))
        const keys = watch.takeKeys(1)
        await hold(engine, 'held', 10_000)
        await until(() => (mode === 'session' ? count('; listen ') > 0 : count('.poll_') > 30))
        await using other = await open(`${shared.url}?schema=${engine.database.address.schema}`)
        await other.put('k/1', bytes('x'))
        assert.deepEqual([await keys, count('; listen ')], [['k/1'], mode === 'session' ? 1 : 0])
      },
    )

  it('a process that watches one key and one folder is not woken by the other keys of their topics', async () => {
    await using pair = await pairOn(shared)
    const { proxy, engine, other } = pair
    const requests: string[] = []
    proxy.fateOf = (request) => void requests.push(request.toString('latin1'))
    const count = (text: string): number => requests.filter((request) => request.includes(text)).length
    await engine.grantLease({ ttlMs: 60_000 })
    await until(() => count('; listen ') > 0)
    const from = revision((await other.put('start', bytes('x'))) + 1)
    const watches = [engine.watch('a/b/k', { from, isExact: true }), engine.watch('a/c/own/', { from })]
    const taken = Promise.all(watches.map((watch) => new WatchReader(watch).takeKeys(1)))
    for (let index = 0; index < 50; index++)
      for (const prefix of ['a/b/k', 'a/c/other/']) await other.put(`${prefix}${index}`, bytes('x'))
    for (const key of ['a/b/k', 'a/c/own/k']) await other.put(key, bytes('x'))
    assert.deepEqual(await taken, [['a/b/k'], ['a/c/own/k']])
    // Its looks every few seconds count too.
    assert(count('.changes_') < 20, `it has read the log ${count('.changes_')} times`)
  })

  it('too many connections are named, and waited out', async () => {
    await shared.sql("create role few login password 'hunter2' connection limit 0; grant create on database app to few")
    const address = `postgres://few:hunter2@127.0.0.1:${shared.port}/app?schema=few`
    await refuses(open(address, 6_000), 'engine-failed', /has no free connection.*use a pooler/)
    const opening = open(address)
    await shared.sql('alter role few connection limit 3')
    await using engine = await opening
    await hold(engine, 'held', 10_000)
    await Promise.all(Array.from({ length: 8 }, () => engine.database.query('select pg_sleep(0.05)')))
  })

  it('too many connections are named even if the time runs out during a later login', async () => {
    await shared.sql("create role crowded login password 'hunter2' connection limit 0")
    using proxy = await PostgresProxy.start(shared.port)
    // Only the connections after the first are silent.
    proxy.fateOf = () => void (proxy.isAsleep = true)
    const address = `postgres://crowded:hunter2@127.0.0.1:${proxy.port}/app?sslmode=disable`
    await refuses(open(address), 'engine-failed', /has no free connection/)
  })

  it('a database that takes seconds to wake is waited for', async () => {
    using proxy = await PostgresProxy.start(shared.port)
    proxy.isAsleep = true
    const address = `${shared.newSystem(proxy.port)}&sslmode=disable`
    await refuses(open(address, 600), 'engine-failed', /is unreachable/)
    await failsWith(openPostgresEngine({ address, signal: AbortSignal.timeout(100) }), 'cancelled')
    const opening = open(address)
    await delay(3_000)
    proxy.isAsleep = false
    await using engine = await opening
    await createOnce(engine, 'key')
  })

  it('a wrong password or database is refused at once', async () => {
    await refuses(open(shared.url.replace('hunter2', 'hunter2x')), 'engine-refused', /password authentication failed/)
    await refuses(open(shared.url.replace(/:hunter2[^@]*/, '')), 'engine-refused', /refused the login/)
    await refuses(open(`${shared.url}x`), 'engine-refused', /database "appx" does not exist/)
  })

  it('a role that may not create a schema is told the statement, and then uses that schema', async () => {
    await shared.sql("create role poor login password 'hunter2'")
    const address = `postgres://poor:hunter2@127.0.0.1:${shared.port}/app?schema=user`
    await refuses(open(address), 'engine-refused', /create schema "user" authorization "poor"/)
    await shared.sql('create schema "user" authorization poor')
    await using engine = await open(address)
    await hold(engine, 'held', 10_000)
  })

  it('concurrent first joins make one system, which is left once it is removed, newer or not ours', async () => {
    const address = shared.newSystem()
    await using stack = new AsyncDisposableStack()
    const engines = await Promise.all(Array.from({ length: 8 }, async () => stack.use(await open(address))))
    assert.equal(new Set(engines.map(({ systemId }) => systemId)).size, 1)
    const [first, second] = engines as [PostgresEngine, PostgresEngine]
    const { schema } = first.database.address
    await shared.sql(`update ${schema}.system set format = format + 1`)
    await refuses(open(address), 'state-newer', /newer version/)
    await shared.sql(
      `drop schema ${schema} cascade; create schema ${schema} authorization app; create table ${schema}.users ()`,
    )
    await failsWith(first.put('key', bytes('x')), 'state-damaged')
    await refuses(open(address), 'state-damaged', /has tables/)
    await shared.sql(`drop table ${schema}.users`)
    stack.use(await open(address))
    await failsWith(second.get('key'), 'state-damaged')
  })

  it('the log trims itself, and the tables stop growing under steady load', async () => {
    await using engine = await open(shared.newSystem())
    const { schema } = engine.database.address
    const watch = new WatchReader(engine.watch('news/', { from: revision(1) }))
    const news = watch.takeKeys(1)
    const sizes: number[] = []
    for (let round = 0; round < 4; round++) {
      await Promise.all(
        Array.from({ length: 6_000 }, (_, index) => engine.put(`k/${index % 4}`, bytes(`${round} ${index}`))),
      )
      const { revision: head } = await engine.list('none')
      await shared.sql(`update ${schema}.commits set at = at - interval '1 hour'`)
      await until(
        async () => (await shared.sql(`select from ${schema}.log where revision < ${head - 1_100}`)).length === 0,
      )
      // What autovacuum does once a minute.
      await shared.sql(`vacuum ${schema}.kv, ${schema}.log`)
      const [row] = await shared.sql<{ size: string }>(
        `select pg_table_size('${schema}.kv') + pg_table_size('${schema}.log') size`,
      )
      sizes.push(Number(row?.size))
    }
    assert.ok((sizes[3] ?? NaN) < 1.5 * (sizes[1] ?? NaN), String(sizes))
    await engine.put('news/1', bytes('x'))
    assert.deepEqual(await news, ['news/1'])
  })

  it('each sslmode means what it does for libpq', async () => {
    using folder = temporaryFolder()
    const file = (name: string, text: string): string => (
      writeFileSync(join(folder.path, name), text, { mode: 0o600 }), join(folder.path, name)
    )
    const authority = createAuthority({ name: 'provider' })
    const leaf = issueLeaf(authority, { name: 'db', addresses: ['localhost'] })
    const [right, wrong] = [
      file('ca', authority.certificate),
      file('other', createAuthority({ name: 'other' }).certificate),
    ]
    await using server = await TestPostgres.start({
      settings: { ssl: 'on', ssl_cert_file: file('cert', leaf.certificate), ssl_key_file: file('key', leaf.key) },
    })
    const outcomeOf = async (url: string): Promise<unknown> => {
      await using engine = await open(url)
      await hold(engine, 'held', 10_000)
      return (await engine.database.query('select ssl from pg_stat_ssl where pid = pg_backend_pid()')).rows[0]?.['ssl']
    }
    const byName = server.url.replace('127.0.0.1', 'localhost')
    for (const url of [
      server.url,
      `${server.url}?sslmode=require`,
      `${server.url}?sslmode=verify-ca&sslrootcert=${right}`,
      `${byName}?sslmode=verify-full&sslrootcert=${right}`,
    ])
      assert.equal(await outcomeOf(url), true, url)
    assert.equal(await outcomeOf(`${server.url}?sslmode=disable`), false)
    for (const query of [
      `sslmode=require&sslrootcert=${wrong}`,
      `sslmode=verify-full&sslrootcert=${right}`,
      'sslrootcert=system',
    ])
      await refuses(open(`${server.url}?${query}`), 'engine-refused', /cannot be used with sslmode/)
    await refuses(open(`${shared.url}?sslmode=require`), 'engine-refused', /Turn on TLS/)
  })
})
