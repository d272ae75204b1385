/** `step.transaction` under other roles and encodings, and with a synchronous standby. */
import assert from 'node:assert/strict'
import { mkdirSync } from 'node:fs'
import { join as joinPath } from 'node:path'
import { after, before, describe, it, type TestContext } from 'node:test'
import pg from 'pg'
import { defineWork, join, step } from '../../src/cardumen.ts'
import { testRun } from '../../src/testing.ts'
import { needsPostgres, TestPostgres } from '../support/postgres.ts'
import { requireStandbys, silentStandby, waitingCommits } from '../support/postgres-standbys.ts'
import { temporaryFolder } from '../support/temporary-folder.ts'
import { until } from '../support/until.ts'

type Client = Pick<pg.PoolClient, 'query'>

/** Has the shape of the library postgres, whose transactions cannot listen to the server's notices. */
function withoutNotices(pool: pg.Pool): pg.Pool {
  const handleOf = (client: Client): object => ({
    unsafe: (sql: string, values: unknown[]) => client.query(sql, values),
    query: (sql: string, values: unknown[]) => client.query(sql, values),
  })
  const begin = async (work: (handle: object) => Promise<unknown>): Promise<unknown> => {
    const client = await pool.connect()
    try {
      await client.query('begin')
      const result = await work(handleOf(client))
      await client.query('commit')
      return result
    } finally {
      client.release(true)
    }
  }
  pool.on('connect', (client) => client.on('error', () => undefined))
  return { ...handleOf(pool), begin } as unknown as pg.Pool
}

describe('step.transaction', needsPostgres, () => {
  let server: TestPostgres
  before(async () => {
    server = await TestPostgres.start()
    await server.sql(`create table bookings (seat int); grant all on bookings to app;
      create role tenant; grant tenant to app; grant insert on bookings to tenant;
      create role watcher login password 'watcher' in role app, pg_monitor`)
  })
  after(() => server.close())

  function poolOf(test: TestContext, connectionString = server.url, options = ''): pg.Pool {
    const pool = new pg.Pool({ connectionString, options }).on('error', () => undefined)
    test.after(() => pool.end())
    return pool
  }
  const book = (database: pg.Pool, seat: number): Promise<number> =>
    testRun(() =>
      step.transaction('book', database, (client) =>
        client.query('insert into bookings values ($1)', [seat]).then(() => seat),
      ),
    ).result()
  const countOf = async (seat: number): Promise<number> =>
    (await server.sql(`select from bookings where seat = ${seat}`)).length

  it('commits after the body has changed role and search path, which its deferred triggers still see', async (test) => {
    const pool = poolOf(test)
    await pool.query(`create schema own; grant usage on schema own to tenant;
      create function own.decode(text, text) returns bytea language sql return null::bytea;
      create table own.seen (who text); create table own.orders (id int); grant insert on all tables in schema own to tenant;
      create function own.note() returns trigger language plpgsql as
        $$ begin insert into seen values (current_user); return null; end $$;
      create constraint trigger note after insert on own.orders initially deferred for each row execute function own.note()`)
    const order = (): Promise<string> =>
      step.transaction('order', pool, async (client) => {
        await client.query(
          'set local role tenant; set local search_path = own, pg_catalog; insert into orders values (1)',
        )
        return 'ordered'
      })
    assert.equal(await testRun(order).result(), 'ordered')
    assert.deepEqual(await server.sql('select who from own.seen'), [{ who: 'tenant' }])
    assert.deepEqual(await server.sql('select from cardumen_steps.receipts where result is null'), [])
    assert.deepEqual((await pool.query('select current_user::text as who')).rows, [{ who: 'app' }])

    const admin = poolOf(test, `postgres://admin@127.0.0.1:${server.port}/app`)
    const asTenant = (): Promise<void> =>
      step.transaction('book', admin, async (client) => {
        await client.query('set local session authorization tenant; insert into bookings values (1)')
      })
    await testRun(asTenant).result()
    assert.equal(await countOf(1), 1)
  })

  for (const encoding of ['LATIN1', 'SQL_ASCII'])
    it(`takes any characters in a database in ${encoding}, and keeps the receipt of a run that may be retried`, async (test) => {
      const name = encoding.toLowerCase()
      await server.sql(`create database ${name} owner app encoding '${encoding}' locale 'C' template template0`)
      const url = server.url.replace(/app$/, name)
      const [first, second] = [poolOf(test, url), poolOf(test, url)]
      const text = 'ñ 日本 🐟 \\ " \''
      const work = defineWork('any', {
        async echo(isFirst: boolean): Promise<string> {
          const result = await step.transaction(text, isFirst ? first : second, () => `${text}\0`)
          if (isFirst) throw new Error('later')
          return result
        },
      })
      await using system = await join({ engine: url, home: temporaryFolder().path })
      await system.serve(work)
      await assert.rejects(system.open(work).echo.with({ key: text })(true), /later/)
      await first.query("update cardumen_steps.receipts set checked_at = now() - interval '2 days'")
      assert.equal(await system.open(work).echo.with({ key: `${text} 2` })(false), `${text}\0`)
      const { rows } = await first.query<{ run: string }>('select run from cardumen_steps.receipts')
      assert.deepEqual(rows.map(({ run }) => (JSON.parse(run) as string[])[0] ?? '').toSorted(), [text, `${text} 2`])
    })

  const careless = '-c synchronous_commit=off -c client_min_messages=error -c statement_timeout=5000'
  const cases = [
    { library: 'passes notices on', role: 'app', isConnected: true },
    { library: 'hides notices', role: 'app', isConnected: false },
    { library: 'hides notices', role: 'watcher', isConnected: true },
  ] as const
  for (const [index, { library, role, isConnected }] of cases.entries())
    it(`waits again for ${isConnected ? 'a silent' : 'an absent'} standby, as ${role}, if the library ${library}`, async (test) => {
      const url = role === 'app' ? server.url : `postgres://watcher:watcher@127.0.0.1:${server.port}/app`
      const pool = poolOf(test, url, careless)
      const database = library === 'hides notices' ? withoutNotices(pool) : pool
      await book(database, 0)
      const seat = 10 + index
      let hasEnded = false
      let booking: Promise<number>
      {
        await using _standby = await silentStandby(server, isConnected ? 'spare' : 'other')
        await using _required = await requireStandbys(server, 'spare')
        booking = book(database, seat).finally(() => (hasEnded = true))
        let last: { pid: number; xid: string } | undefined
        for (const end of [
          'cancel',
          'cancel',
          'cancel',
          'terminate',
          'terminate',
          'terminate',
          'terminate',
          'cancel',
          '',
        ]) {
          const earlier = last?.xid
          await until(async () => {
            ;[last] = await waitingCommits(server)
            return hasEnded || (last !== undefined && last.xid !== earlier)
          })
          assert.equal(hasEnded, false)
          if (end !== '') await server.sql(`select pg_${end}_backend(${last?.pid})`)
        }
      }
      assert.deepEqual([await booking, await countOf(seat)], [seat, 1])
    })

  it('ends with every library and role if the standby confirms', async (test) => {
    const folder = joinPath(server.folder, 'received')
    mkdirSync(folder)
    const address = `host=127.0.0.1 port=${server.port} user=admin application_name=spare`
    // It ends with the server.
    server.run('pg_receivewal', '--synchronous', '--no-loop', '-D', folder, '-d', address).catch(() => undefined)
    await using _ = await requireStandbys(server, 'any 1 (spare, other)')
    const watcher = poolOf(test, `postgres://watcher:watcher@127.0.0.1:${server.port}/app`)
    for (const database of [poolOf(test), withoutNotices(poolOf(test)), withoutNotices(watcher)])
      assert.equal(await book(database, 20), 20)
    assert.equal(await countOf(20), 3)
  })
})
