/** The procedures in PostgreSQL have versions, and those of earlier releases refuse once the format is raised. */
import assert from 'node:assert/strict'
import { execFileSync } from 'node:child_process'
import { join } from 'node:path'
import process from 'node:process'
import { after, before, describe, it } from 'node:test'
import pg from 'pg'
import { isCommit } from '../../scripts/test-imports.ts'
import { root } from '../../scripts/tools.ts'
import type { CardumenError } from '../../src/base/cardumen-error.ts'
import { routinesVersion } from '../../src/engines/postgres/connection/database.ts'
import { openPostgresEngine, type PostgresEngine } from '../../src/engines/postgres/postgres-engine.ts'
import { routinesSql, upgradeScript } from '../../src/engines/postgres/postgres-schema.ts'
import { PostgresTransfer } from '../../src/engines/postgres/postgres-transfer.ts'
import { bytes, textOf } from '../conformance/engine-assertions.ts'
import { onlyIf, sample } from '../support/effort.ts'
import { assertGolden } from '../support/golden.ts'
import { needsPostgres, TestPostgres } from '../support/postgres.ts'
import { commitOf, previousCommit } from '../support/releases.ts'
import { temporaryFolder } from '../support/temporary-folder.ts'
import { until } from '../support/until.ts'
import { earlierOpener } from './fixtures/earlier-engine.ts'
import { indentedSql } from './fixtures/indented-sql.ts'
import { offerOfAll, readyJob } from './fixtures/ready-job.ts'

const release = previousCommit()
/** A commit with each version of the procedures, the latest first. The second version was never released. */
const versions = sample(
  [...['0.7.0', '0.6.0', '0.5.0', '0.4.0', '0.3.0', '0.2.1'].map(commitOf), 'd81225af', commitOf('0.2.0')].map(
    (commit, index, all) => ({ commit, version: all.length - index }),
  ),
  3,
)

/** A staged row for an earlier release, which calls its partition a lane. */
const rowOf = (id: string) => ({ id, partition: '', lane: '', value: bytes('x') })

it('routines.sql shows the procedures whole, and their version changes with their text', () => {
  const head = `-- The routines of version ${routinesVersion}, assembled from the files *-sql.ts. "@" stands for the schema.
-- This copy is only for reading. To write it again: UPDATE=1 node --test test/engines/postgres-upgrade.test.ts
-- If a statement changes, raise routinesVersion, unless that version is not released yet.`
  const text = indentedSql(routinesSql)
  assert.equal(text.replaceAll(/\s+/g, ' ').trim(), routinesSql.replaceAll(/\s+/g, ' ').trim())
  assertGolden(join(root, 'src/engines/postgres/routines.sql'), `${head}\n\n${text}`)
})

describe(
  'a schema of an earlier version',
  needsPostgres.skip === false ? onlyIf(isCommit(release), 'in a whole clone') : needsPostgres,
  () => {
    const stack = new AsyncDisposableStack()
    let server: TestPostgres
    let openOld: typeof openPostgresEngine
    const openers = new Map<string, typeof openPostgresEngine>()
    const openerOf = (commit: string): typeof openPostgresEngine => openers.get(commit) ?? assert.fail()
    before(async () => {
      const { path } = stack.use(temporaryFolder())
      for (const { commit } of versions) openers.set(commit, await earlierOpener(commit, path))
      openOld = openerOf(release)
      server = stack.use(await TestPostgres.start())
      // Every upgrade fires this trigger, which needs the path of the login.
      await server.sql(`
        create function note_ddl() returns int return 0;
        create function on_ddl() returns event_trigger language plpgsql as 'begin perform note_ddl(); end';
        create event trigger on_ddl on ddl_command_end execute function on_ddl()`)
      await server.addStandby()
    })
    after(() => stack.disposeAsync())

    /** Writes a key, a run and a staged row, and claims the run. */
    async function assertWorks(engine: PostgresEngine, above: number): Promise<void> {
      const lease = await engine.grantLease({ ttlMs: 60_000 })
      await engine.put('worker', bytes('x'), { lease: lease.id })
      await engine.staging.add({ id: 'new', partition: '', value: bytes('x') })
      await engine.runs.changeQueue('q', { kind: 'limit', limits: { concurrency: 1 } })
      const { version = 0 } = await engine.transact({ then: [], runs: [{ key: 'run', ifVersion: 0, put: readyJob }] })
      assert.ok(version > above)
      assert.equal((await engine.runs.claim(offerOfAll('worker'))).runs.length, 1)
    }

    for (const { commit, version } of versions)
      it(`refuses every request of version ${version}, and keeps a start whose transaction was open`, async () => {
        const address = server.newSystem()
        await using stack = new AsyncDisposableStack()
        const open = async (): Promise<PostgresEngine> => stack.use(await openerOf(commit)({ address }))
        const [reader, writer, stager] = [await open(), await open(), await open()]
        const written = await writer.put('k', bytes('x'))
        await assert.rejects(openPostgresEngine({ address }), { code: 'state-older' })
        const client = new pg.Client(server.url)
        await client.connect()
        stack.defer(() => client.end())
        await client.query('begin')
        await stager.staging.addIn(client, rowOf('accepted'))
        await server.sql(upgradeScript(writer.database.address.schema))
        await client.query('commit; begin')
        const refusal = /converted for a newer release/
        await assert.rejects(stager.staging.addIn(client, rowOf('in a transaction')), refusal)
        await assert.rejects(stager.staging.add(rowOf('alone')), refusal)
        await assert.rejects(reader.get('k'), refusal)
        await assert.rejects(writer.put('k', bytes('y')), refusal)
        await assert.rejects(open(), { code: 'state-newer' })
        await using engine = await openPostgresEngine({ address })
        assert.deepEqual(
          (await engine.staging.read()).map(({ id }) => id),
          ['accepted'],
        )
        await assertWorks(engine, written)
      })

    for (const { commit, version } of versions)
      it(`refuses a write of version ${version} that waits for the upgrade to commit`, async () => {
        const address = server.newSystem()
        await using old = await openerOf(commit)({ address })
        await old.put('k', bytes('before'))
        await using stack = new AsyncDisposableStack()
        const client = new pg.Client(server.url)
        await client.connect()
        stack.defer(() => client.end())
        await client.query(upgradeScript(old.database.address.schema).replace(/commit;$/, ''))
        const refused = assert.rejects(old.put('k', bytes('after')))
        await until(async () => (await server.sql('select from pg_locks where not granted')).length > 0)
        await client.query('commit')
        await refused
        await using engine = await openPostgresEngine({ address })
        assert.equal(await textOf(engine, 'k'), 'before')
      })

    it('refuses every request of runs, also one that waits for the upgrade to commit', async () => {
      const address = server.newSystem()
      await using stack = new AsyncDisposableStack()
      const open = async (): Promise<PostgresEngine> => stack.use(await openOld({ address }))
      const [starter, claimer, limiter] = [await open(), await open(), await open()]
      const start = (key: string) => starter.transact({ then: [], runs: [{ key, ifVersion: 0, put: readyJob }] })
      await start('before')
      await claimer.put('worker', bytes('x'))
      const client = stack.adopt(new pg.Client(server.url), (each) => each.end())
      await client.connect()
      await client.query(upgradeScript(starter.database.address.schema).replace(/commit;$/, ''))
      const requests = [
        start('after'),
        claimer.runs.claim(offerOfAll('worker')),
        limiter.runs.changeQueue('q', { kind: 'pause', untilMs: Number.MAX_SAFE_INTEGER }),
      ]
      const refusals = requests.map((each) => assert.rejects(each, /converted for a newer release/))
      const waiting = async () => (await server.sql('select from pg_locks where not granted')).length
      await until(async () => (await waiting()) === requests.length)
      await client.query('commit')
      await Promise.all(refusals)
      await using engine = await openPostgresEngine({ address })
      const { runs } = await engine.runs.claim(offerOfAll('worker'))
      assert.deepEqual(
        runs.map(({ key }) => key),
        ['before'],
      )
    })

    it('calls from SQL succeed before, during and after an upgrade, which waits for none of their transactions', async () => {
      const address = server.newSystem()
      await using old = await openOld({ address })
      const { schema } = old.database.address
      await old.put('durable/declaration/"work:shop"/row', bytes('x'))
      await using stack = new AsyncDisposableStack()
      const connect = async (): Promise<pg.Client> => {
        const client = stack.adopt(new pg.Client(server.url), (each) => each.end())
        await client.connect()
        return client
      }
      const [long, busy, administrator] = [await connect(), await connect(), await connect()]
      let count = 0
      const call = async (client: pg.Client): Promise<void> => {
        await client.query(`select ${schema}.start('shop', 'order'), ${schema}.send('key', 'name')`)
        count += 2
      }
      await long.query('begin')
      await call(long)
      await administrator.query(upgradeScript(schema).replace(/commit;$/, ''))
      await Promise.all([call(long), call(busy)])
      await administrator.query('commit')
      await call(long)
      // A call that has entered the earlier body of "start" goes on to the routines of its version.
      await busy.query(`select ${schema}.check_json_8('x', '1'), ${schema}.check_options_8('{}'),
        ${schema}.stage_call_8('${schema}.send(text, text, jsonb)', 'send-json', 'x', '{}')`)
      count++
      await long.query('commit')
      await call(busy)
      await using engine = await openPostgresEngine({ address })
      assert.equal(await engine.staging.count(), count)
    })

    it('the SQL of an upgrade fails beside a member, and changes nothing', async () => {
      await using old = await openOld({ address: server.newSystem() })
      await old.grantLease({ ttlMs: 60_000 })
      await assert.rejects(server.sql(upgradeScript(old.database.address.schema)), /Members of an earlier release/)
      await old.put('k', bytes('x'))
    })

    for (const { commit, version } of versions)
      it(`the SQL of an upgrade from version ${version} changes nothing when it runs again`, async () => {
        const address = server.newSystem()
        await using old = await openerOf(commit)({ address })
        const upgrade = async (): Promise<readonly { proname: string }[]> => {
          await server.sql(upgradeScript(old.database.address.schema))
          const sql = `select proname::text, xmin::text from pg_proc where pronamespace = to_regnamespace('@') order by oid`
          return (await old.database.query<{ proname: string }>(sql, [], { isRead: true })).rows
        }
        const routines = await upgrade()
        assert.ok(routines.some(({ proname }) => proname === `turn_${routinesVersion}`))
        assert.deepEqual(await upgrade(), routines)
        await using engine = await openPostgresEngine({ address })
        await assertWorks(engine, 0)
      })

    it('the SQL of an upgrade succeeds in several sessions at once', async () => {
      await using old = await openOld({ address: server.newSystem() })
      const script = upgradeScript(old.database.address.schema)
      await Promise.all([script, script, script].map((sql) => server.sql(sql)))
    })

    it('a role that may not install them is told the command whose SQL does, and then works', async () => {
      const address = server.newSystem()
      await using old = await openOld({ address })
      const { schema } = old.database.address
      await server.sql(`create role worker login password 'x'; grant usage on schema ${schema} to worker;
      grant select, insert, update, delete on all tables in schema ${schema} to worker`)
      const restricted = address.replace(/app:[^@]*/, 'worker:x')
      await using transfer = await PostgresTransfer.begin(restricted)
      await assert.rejects(transfer.raiseFormat(), (error: CardumenError) => {
        assert.equal(error.code, 'engine-refused')
        return /cardumen doctor --upgrade-sql.*grant "app" to "worker"/.test(error.hint ?? '')
      })
      const command = [join(root, 'src/cli/main.ts'), 'doctor', '--upgrade-sql']
      await server.sql(
        execFileSync(process.execPath, command, {
          env: { ...process.env, CARDUMEN_ENGINE: restricted },
          encoding: 'utf8',
        }),
      )
      await using engine = await openPostgresEngine({ address: restricted })
      await assertWorks(engine, 0)
    })
  },
)
