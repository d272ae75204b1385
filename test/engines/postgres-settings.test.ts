/** The PostgreSQL engine in databases and programs that others have set up: their settings, roles, dumps and publications. */
import assert from 'node:assert/strict'
import { chmodSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { after, before, describe, it } from 'node:test'
import pg from 'pg'
import { revision } from '../../src/base/identifiers.ts'
import { connect } from '../../src/system/node/client/connect.ts'
import { openPostgresEngine, type PostgresEngine } from '../../src/engines/postgres/postgres-engine.ts'
import { trimLog } from '../../src/engines/postgres/keys/postgres-watches.ts'
import { bytes, failsWith, WatchReader } from '../conformance/engine-assertions.ts'
import { needsPooler, needsPostgres, TestPostgres } from '../support/postgres.ts'

const open = (address: string): Promise<PostgresEngine> => openPostgresEngine({ address })
/** Every byte, alone and after a backslash. */
const value = Uint8Array.from({ length: 768 }, (_, index) => (index % 3 === 1 ? 0x5c : Math.floor(index / 3)))

async function works(address: string): Promise<void> {
  await using engine = await open(address)
  const from = revision((await engine.put('start', value)) + 1)
  const lease = await engine.grantLease({ ttlMs: 10_000 })
  const watch = new WatchReader(engine.watch('k/', { from }))
  await engine.put('k/魚', value, { lease: lease.id })
  assert.deepEqual((await engine.get('k/魚'))?.value, value)
  await lease.revoke()
  assert.deepEqual(await watch.takeKeys(2), ['k/魚', 'k/魚'])
  await engine.objectStore.put('object', value)
  assert.deepEqual(await engine.objectStore.read('object', 0, value.length), value)
  await trimLog(engine.database, 0, 1)
}

describe('PostgreSQL as others have set it up', needsPostgres, () => {
  let server: TestPostgres
  const urlOf = (login: string, rest: string): string => `postgres://${login}@127.0.0.1:${server.port}/${rest}`
  before(async () => (server = await TestPostgres.start()))
  after(() => server.close())

  it('the encoding and the defaults of the database change nothing', async () => {
    await server.sql("create database old owner app encoding 'LATIN1' template template0")
    const settings = ['standard_conforming_strings = off', 'bytea_output = escape', "search_path = ''"]
    const more = ['default_transaction_isolation = serializable', 'idle_session_timeout = 500', 'array_nulls = off']
    await server.sql([...settings, ...more].map((setting) => `alter database old set ${setting};`).join(''))
    await works(server.url.replace(/app$/, 'old'))
    const escaping =
      "select proname from pg_proc where pronamespace = 'cardumen'::regnamespace and strpos(prosrc, chr(92)) > 0"
    assert.deepEqual(await server.sql(escaping, 'old'), [])
  })

  it("the program's parsers and defaults of pg change nothing", async () => {
    using stack = new DisposableStack()
    for (const type of [pg.types.builtins.BYTEA, pg.types.builtins.TEXT, pg.types.builtins.INT4]) {
      const parser = pg.types.getTypeParser(type) as (text: string) => unknown
      stack.defer(() => pg.types.setTypeParser(type, parser))
      pg.types.setTypeParser(type, () => 'changed')
    }
    stack.defer(() => void Object.assign(pg.defaults, { binary: false }))
    Object.assign(pg.defaults, { binary: true })
    await works(server.newSystem())
  })

  it('every table has a primary key, as a publication of all tables needs', async () => {
    await server.sql('create publication everything for all tables')
    await works(`${server.url}?schema=published`)
    const keyless = await server.sql(`select relname from pg_class where relnamespace = 'published'::regnamespace
      and relkind = 'r' and not exists (select from pg_index where indrelid = pg_class.oid and indisprimary)`)
    assert.deepEqual(keyless, [])
  })

  it('a dump that is restored on the same server repeats no revision, and ends the engines that have seen later ones', async () => {
    const [address, file] = [`${server.url}?schema=dumped`, join(server.folder, 'dump')]
    const login = ['-h', '127.0.0.1', '-p', String(server.port), '-U', 'admin', '-d', 'app']
    await using earlier = await open(address)
    await earlier.put('kept', value)
    await server.run('pg_dump', ...login, '-n', 'dumped', '-Fc', '-f', file)
    const lost = await earlier.put('token', bytes('x'))
    await server.run('pg_restore', ...login, '--clean', '--single-transaction', file)
    await using later = await open(address)
    assert.ok((await later.put('token', bytes('y'))) > lost)
    assert.deepEqual((await later.get('kept'))?.value, value)
    await failsWith(earlier.get('token'), 'state-damaged')
  })

  it('a dump that is loaded over a new system stops its engines, and does not open', async () => {
    const address = `${server.url}?schema=mixed`
    const file = join(server.folder, 'mixed.sql')
    await (await open(address)).close()
    await server.run('pg_dump', '-n', 'mixed', '-f', file, server.url)
    await server.sql('drop schema mixed cascade')
    await using client = connect({ engine: address, create: false })
    await failsWith(client.runs.get('order').describe(), 'system-absent')
    await using restarted = await open(address)
    await server.run('psql', '-f', file, server.url)
    await assert.rejects(restarted.put('accepted', value), /A dump was loaded over another system/)
    await assert.rejects(open(address), { code: 'state-damaged', hint: /empty database/ })
  })

  it('a dump opens only when all of it is loaded', async () => {
    const address = `${server.url}?schema=loading`
    const file = join(server.folder, 'loading')
    await (await open(address)).close()
    await server.run('pg_dump', '-n', 'loading', '-Fc', '-f', file, server.url)
    await server.sql('drop schema loading cascade')
    for (const section of ['pre-data', 'data']) {
      await server.run('pg_restore', '--section', section, '-d', server.url, file)
      await failsWith(open(address), 'state-damaged')
    }
    await server.run('pg_restore', '--section', 'post-data', '-d', server.url, file)
    await works(address)
  })

  it("all members of the schema's owner can use the system, whichever has created it", async () => {
    await server.sql(`create schema rotated authorization app; create role stranger login password 'pw';
      create role first login password 'pw' in role app; create role second login password 'pw' in role app`)
    await (await open(urlOf('first:pw', 'app?schema=rotated'))).close()
    await server.sql('drop role first')
    await works(urlOf('second:pw', 'app?schema=rotated'))
    await assert.rejects(open(urlOf('stranger:pw', 'app?schema=rotated')), { hint: /grant OWNER to "stranger"/ })
  })

  it('a role that may only create tables in the schema of another creates the system as itself', async () => {
    await server.sql("create schema lent; create role guest login password 'pw'; grant all on schema lent to guest")
    await works(urlOf('guest:pw', 'app?schema=lent'))
  })

  it('each connection reads the password file, unless it is open to others', async () => {
    const file = join(server.folder, 'pgpass')
    const address = urlOf('filed', `app?schema=filed&passfile=${file}`)
    const write = (password: string): void =>
      writeFileSync(file, `# note\n*:*:*:app:no\n127.0.0.1:*:app:filed:${password}\r\n*:*:*:*:no\n`, { mode: 0o600 })
    await server.sql("create role filed login password 'a:b\\c' in role app")
    write('a\\:b\\\\c')
    await using engine = await open(address)
    await server.sql("alter role filed password 'next'")
    write('next')
    await engine.put('key', value)
    await engine.grantLease({ ttlMs: 10_000 })
    chmodSync(file, 0o644)
    await assert.rejects(open(address), { code: 'engine-refused', message: /no password was given/ })
  })

  it('options that a pooler does not pass on are refused at once', needsPooler, async () => {
    const address = `${server.newSystem(await server.pooler())}&options=-c%20work_mem%3D8MB`
    await assert.rejects(open(address), { code: 'engine-refused', hint: /Remove it from "options"/ })
  })
})
