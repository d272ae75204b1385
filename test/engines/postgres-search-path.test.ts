/** No statement depends on `search_path`. The conformance suite shows that for keys and runs, and this for the other routes. */
import assert from 'node:assert/strict'
import { after, before, describe, it } from 'node:test'
import pg from 'pg'
import { defineWork, join, step } from '../../src/cardumen.ts'
import { connect } from '../../src/client.ts'
import { lastingRoutines } from '../../src/engines/postgres/system/engine-sql.ts'
import { PostgresInspector } from '../../src/engines/postgres/postgres-inspector.ts'
import { openPostgresEngine } from '../../src/engines/postgres/postgres-engine.ts'
import { viewsScript } from '../../src/engines/postgres/runs/views-sql.ts'
import { routinesSql, upgradeScript } from '../../src/engines/postgres/postgres-schema.ts'
import { PostgresTransfer } from '../../src/engines/postgres/postgres-transfer.ts'
import { isReplicated, ownQueryOf } from '../../src/work/replay/transactions/replicated-commit.ts'
import { bytes, textOf } from '../conformance/engine-assertions.ts'
import { needsPooler, needsPostgres, TestPostgres } from '../support/postgres.ts'
import { overloadCatalog, shadowCatalog } from '../support/shadow-catalog.ts'
import { temporaryFolder } from '../support/temporary-folder.ts'

it('every procedure but write_runs sets its path at its beginning and in each further transaction', () => {
  const sql = routinesSql.replaceAll(/--.*/g, '').replace(/create procedure @\.write_runs\(.*?\$\$;/s, '')
  assert.equal(
    sql.match(/\$\$\nbegin set local search_path/g)?.length,
    sql.match(/create (?:or replace )?procedure/g)?.length,
  )
  assert.doesNotMatch(sql, /\b(?:commit|rollback)(?: and chain)?;(?! set local search_path)/)
})

describe('in a database that hides the built-in names', needsPooler, () => {
  let server: TestPostgres
  let pool: pg.Pool
  const ownPath = [{ search_path: 'shadow, pg_catalog, public' }]
  before(async () => {
    server = await TestPostgres.start()
    pool = new pg.Pool({ connectionString: server.url }).on('error', () => undefined)
    await shadowCatalog(server)
  })
  after(() => pool.end().then(() => server.close()))

  it('an ordinary statement fails', async () => {
    for (const sql of ['select 1 = 1', 'select now()', "select 'a'::text", 'select from pg_class'])
      await assert.rejects(pool.query(sql), sql)
  })

  it("thin clients, the program's transactions, listings and views work, and leave its path alone", async () => {
    using home = temporaryFolder()
    const paths = defineWork('paths', {
      show: () =>
        step.transaction('show', pool, async (client) => (await client.query<object>('show search_path')).rows),
    })
    await using system = await join({ engine: server.url, home: home.path })
    await using client = connect({ engine: server.url })
    await system.serve(paths)
    assert.deepEqual(await client.open(paths).show.with({ tags: ['thin'], queue: '/queues/paths' })(), ownPath)
    assert.equal((await Array.fromAsync(system.runs.list({ tag: 'thin' }))).length, 1)

    const transaction = await pool.connect()
    using _ = { [Symbol.dispose]: () => transaction.release() }
    await transaction.query('begin')
    const run = await system.open(paths).show.with({ transaction }).start()
    await transaction.query(viewsScript('cardumen'))
    assert.deepEqual((await transaction.query('show search_path')).rows, ownPath)
    await transaction.query('commit')
    assert.deepEqual(await run.result(), ownPath)

    for (const view of ['work_runs', 'work_steps', 'work_queues'])
      assert.notEqual((await pool.query(`select * from cardumen_views.${view}`)).rowCount, 0, view)
    const { rows } = await pool.query('select cardumen_views.text_of($1)', [Buffer.from('a\0b')])
    assert.deepEqual(rows, [{ text_of: 'a?b' }])
    assert.equal(await isReplicated(ownQueryOf(pool), { lsn: '0/0' }, 'true'), true)
    await pool.query(upgradeScript('cardumen'))
  })

  it('objects, tidying, a copy and the checks work through a pooler, whose sessions keep their path', async () => {
    const port = await server.pooler()
    const [address, copied] = [server.newSystem(port), server.newSystem(port)]
    await using engine = await openPostgresEngine({ address })
    await engine.put('key', bytes('x'))
    await engine.objectStore.put('object', bytes('x'))
    assert.deepEqual(await engine.objectStore.read('object', 0, 1), bytes('x'))
    await engine.database.query('call @.tidy_runs(0)')
    await using inspector = new PostgresInspector(address)
    assert.equal((await inspector.inspect()).isReadable, true)
    await inspector.checkRoom()
    assert.equal((await engine.database.query('select from @.kv')).rowCount, 1)
    assert.equal(typeof (await inspector.measure()), 'object')

    await using source = await PostgresTransfer.begin(address)
    await using target = await PostgresTransfer.begin(copied)
    assert.deepEqual(await source.freeze('It moves.', []), [])
    await target.fill(await source.snapshot(() => false), 'It is filled.', [], {})
    await target.open()
    await using copy = await openPostgresEngine({ address: copied })
    assert.equal(await textOf(copy, 'key'), 'x')

    const neighbour = new pg.Client(server.urlAt(port))
    await neighbour.connect()
    await using _ = { [Symbol.asyncDispose]: () => neighbour.end() }
    assert.deepEqual((await neighbour.query('show search_path')).rows, ownPath)
  })
})

it("the database's event triggers keep their path, whose overloads enter no definition", needsPostgres, async () => {
  await using server = await TestPostgres.start()
  const definitions = lastingRoutines + upgradeScript('any') + viewsScript('any')
  // The names in these bodies are resolved only when they run.
  await overloadCatalog(server, definitions.replaceAll(/plpgsql[^$]*\$\$.*?\$\$/gs, ''))
  await server.sql(`
    create table public.audit (tag text, schema text);
    grant insert on public.audit to public;
    create function public.audit_ddl() returns event_trigger language plpgsql as $$
      begin insert into audit values (tg_tag, current_schema()); end $$;
    create event trigger audit_ddl on ddl_command_end execute function public.audit_ddl()`)
  const assertAudited = async (tag: string): Promise<void> => {
    const rows = await server.sql<{ tag: string; schema: string }>('delete from public.audit returning *')
    assert(rows.some((row) => row.tag === tag) && rows.every((row) => row.schema === 'public'), tag)
  }

  const address = server.newSystem()
  await using engine = await openPostgresEngine({ address })
  const { schema } = engine.database.address
  await assertAudited('CREATE TABLE')
  await engine.database.query(viewsScript(schema))
  await assertAudited('CREATE VIEW')

  await using transfer = await PostgresTransfer.begin(address)
  assert.deepEqual(await transfer.freeze('It moves.', []), [])
  await assertAudited('ALTER TABLE')
  await transfer.open()
  await assertAudited('ALTER TABLE')

  const captured = await server.sql(`
    select own.identity, used.identity as overload
    from pg_depend, pg_identify_object(classid, objid, 0) own, pg_identify_object(refclassid, refobjid, 0) used
    where used.schema = 'public' and used.type in ('function', 'operator') and own.type not in ('operator', 'event trigger')`)
  assert.deepEqual(captured, [])
})
