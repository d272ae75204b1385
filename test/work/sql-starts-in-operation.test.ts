/** Calls in SQL through migrations, failovers and rollouts, and the programs of their guide. */
import assert from 'node:assert/strict'
import { execFile } from 'node:child_process'
import { existsSync, readFileSync } from 'node:fs'
import process from 'node:process'
import { after, before, describe, it } from 'node:test'
import { promisify } from 'node:util'
import pg from 'pg'
import { isCommit } from '../../scripts/test-imports.ts'
import { root } from '../../scripts/tools.ts'
import { waitingWriteProblems } from '../../src/admin/problems/work-problems.ts'
import type * as Cardumen from '../../src/cardumen.ts'
import { Capability, defineWork, join, step } from '../../src/cardumen.ts'
import { refusedWrites } from '../../src/core/store/staged-rows.ts'
import { needing, onlyIf } from '../support/effort.ts'
import { binFolder, needsPostgres, TestPostgres } from '../support/postgres.ts'
import { commitOf, extractSources } from '../support/releases.ts'
import { temporaryFolder } from '../support/temporary-folder.ts'
import { until } from '../support/until.ts'
import { anything, desk, quiet, SqlSite } from './fixtures/sql-site.ts'

const startAndSend = `select cardumen.start('desk', 'ticket', '[{"id": 7}]'), cardumen.send('ticket-7', 'decision', '"yes"')`
const hasGuidePrograms = ['/usr/lib/python3/dist-packages/psycopg', `${binFolder}/../lib/pg_cron.so`].every((path) =>
  existsSync(path),
)

describe('a call in SQL', needsPostgres, () => {
  let server: TestPostgres
  before(async () => {
    server = await TestPostgres.start()
  })
  after(() => server.close())

  it('goes along with a migration, after which the function fails', async () => {
    await using site = await SqlSite.open(server)
    await site.system.close()
    await site.sql(startAndSend)
    await site.sql(`select cardumen.start('desk', 'echo', '[1]', '{"key": "queued", "queue": "/queues/new"}')`)
    const older = await site.session(site.role)
    await older.query('begin isolation level repeatable read; select 1')
    assert.equal((await site.command('migrate', '--to', 'sqlite')).code, undefined)
    await assert.rejects(site.sql(startAndSend), { code: '55000' })
    await assert.rejects(site.sql(startAndSend, undefined, older), { code: '23514' })
    await using system = await join({ home: site.home, logger: quiet })
    await system.serve(desk)
    await until(async () => (await Array.fromAsync(system.runs.list({ state: 'done' }))).length === 2)
    assert.equal(await system.runs.get('ticket-7').result(), 'yes')
    assert.deepEqual(await system.runs.get('queued').result(), [1])
  })

  it('is named by rekey if it holds a capability', async () => {
    await using site = await SqlSite.open(server)
    const text = Capability.toText(site.system.directory.capability)
    await site.system.close()
    await site.start('echo', [text])
    assert.match((await site.command('rekey', '--dry-run', '--json')).stdout, /staged\/run sql\//)
  })

  it('is listed while it waits for a member', async () => {
    await using site = await SqlSite.open(server)
    const earlier = await site.system.open(desk).linger.with({ key: 'held' }).start()
    await until(async () => (await earlier.describe()).state === 'waiting')
    await earlier.cancel()
    await site.start('echo', [], { key: 'held', replace: 'ended' })
    assert.match((await site.command('work', 'staged', '--waiting')).stdout, /start desk\.echo as run "held"/)
  })

  it('is overdue only after ten minutes where workers run on demand, and the next one applies it', async () => {
    await using site = await SqlSite.open(server)
    await site.system.workOff({ forMs: 30_000 })
    const options = { engine: site.engine, home: site.home, logger: quiet }
    site.system = site.stack.use(await join(options))
    site.hold()
    const beforeMs = Date.now()
    await site.sql(startAndSend)
    assert.deepEqual(await waitingWriteProblems(site.system, beforeMs + 599_000), [])
    assert.equal((await waitingWriteProblems(site.system, Date.now() + 601_000)).length, 1)
    await using worker = await join(options)
    await worker.serve(desk)
    await worker.workOff({ forMs: 60_000 })
    assert.equal((await site.system.runs.get('ticket-7').describe()).state, 'done')
  })

  it("is reported where a program's own write is not: that counts only if no member could apply it", async () => {
    await using site = await SqlSite.open(server)
    site.hold()
    const transaction = await site.session('admin')
    await transaction.query('begin')
    await site.system.open(desk).echo.with({ transaction }).start(1)
    await transaction.query('commit')
    const laterMs = Date.now() + 3_600_000
    const beside = (member: object) =>
      ({ internals: site.system.internals, members: () => [member] }) as unknown as Cardumen.System
    const alone = beside({ role: 'command' })
    assert.deepEqual(await waitingWriteProblems(site.system, laterMs), [])
    assert.deepEqual(await waitingWriteProblems(beside({ role: 'program', tags: { command: 'console' } }), laterMs), [])
    assert.deepEqual(await waitingWriteProblems(alone, laterMs, true), [])
    assert.equal((await waitingWriteProblems(alone, laterMs)).length, 1)
    await site.sql(startAndSend)
    assert.equal((await waitingWriteProblems(site.system, laterMs)).length, 1)
  })

  it('keeps its order while a new release has yet to store its declaration', async () => {
    await using site = await SqlSite.open(server)
    const { engine, home, system } = site
    await system.close()
    await using applier = await join({ engine, home, logger: quiet })
    await using worker = await join({ engine, home, logger: quiet })
    const ticket = async (_: { id: number }): Promise<unknown> => [await step.receive('decision', anything)]
    const next = defineWork(
      'desk',
      { ticket },
      { defaults: { functions: { ticket: { fromArguments: { key: 'ticket-{0.id}' } } } } },
    )
    const { engine: own } = worker.internals.member
    const [transact, gate] = [own.transact.bind(own), Promise.withResolvers<void>()]
    let isHeld = false
    own.transact = async (transaction) => {
      if (transaction.then.some(({ key }) => key.endsWith('"work:desk"/row'))) {
        isHeld = true
        await gate.promise
      }
      return await transact(transaction)
    }
    const serving = worker.serve(next)
    await until(() => isHeld)
    const { declarations } = applier.internals.work.runs.starts
    const distrust = declarations.distrust.bind(declarations)
    // The applier has seen the gap when it asks again.
    declarations.distrust = (conditions) => {
      gate.resolve()
      distrust(conditions)
    }
    await site.sql(startAndSend)
    await applier.internals.work.runs.committed.apply()
    gate.resolve()
    await serving
    assert.deepEqual(await Array.fromAsync(refusedWrites(own)), [])
    assert.deepEqual(await worker.runs.get('ticket-7').result(), ['yes'])
  })

  it(
    'takes effect after an upgrade, and so does a message behind it in its transaction',
    onlyIf(isCommit(commitOf('0.7.0')), 'in a whole clone'),
    async () => {
      using folder = temporaryFolder()
      const earlier = (await import(
        `${extractSources(commitOf('0.7.0'), folder.path)}/src/cardumen.ts`
      )) as typeof Cardumen
      const options = { engine: server.newSystem(), home: folder.path, logger: quiet }
      const schema = new URL(options.engine).searchParams.get('schema') ?? ''
      await using stack = new AsyncDisposableStack()
      const transaction = stack.adopt(new pg.Client(server.url), (client) => client.end())
      await transaction.connect()
      {
        await using old = await earlier.join(options)
        await old.serve(earlier.defineWork('desk', { ask: () => earlier.step.receive('answer', anything) }))
        await transaction.query(`begin; select ${schema}.start('desk', 'ask', '[]', '{"key": "new"}')`)
        await old.runs.get('new').send('answer', 42, { transaction })
      }
      await using current = await join(options)
      await transaction.query('commit')
      await current.serve(defineWork('desk', { ask: () => step.receive('answer', anything) }))
      assert.equal(await current.runs.get('new').result(), 42)
    },
  )

  it('waits for a synchronous standby, fails on it, and survives a failover', async () => {
    await using primary = await TestPostgres.start()
    await using site = await SqlSite.open(primary)
    await site.system.close()
    const standby = await primary.addStandby()
    await assert.rejects(standby.sql(`select ${site.schema}.send('a', 'b')`), { code: '25006' })
    await site.sql(`set synchronous_commit = off`)
    await site.sql(`begin; ${startAndSend}`)
    assert.deepEqual((await site.sql('show synchronous_commit')).rows, [{ synchronous_commit: 'on' }])
    await site.sql('commit')
    await primary.failOver()
    await using system = await join({ engine: site.engine, home: site.home, logger: quiet })
    await system.serve(desk)
    assert.equal(await system.runs.get('ticket-7').result(), 'yes')
  })

  const missing = 'The programs of the guide are missing: apt-get install postgresql-15-cron python3-psycopg'
  it('works as its guide shows it', needing(hasGuidePrograms ? undefined : missing), async () => {
    const guide = readFileSync(`${root}/docs/guides/durable/from-sql.md`, 'utf8')
    const blocksOf = (language: string): string[] =>
      Array.from(guide.matchAll(new RegExp(`^\`\`\`${language}\n(.*?)^\`\`\``, 'gms')), ([, text = '']) => text)
    const [trigger = '', grants = '', cron = ''] = blocksOf('sql')
    const settings = {
      shared_preload_libraries: 'pg_cron',
      'cron.database_name': 'app',
      'cron.use_background_workers': 'on',
    }
    await using own = await TestPostgres.start({ settings })
    using folder = temporaryFolder()
    await using system = await join({ engine: own.url, home: folder.path, logger: quiet })
    const mails = { welcome: ({ email }: { id: number; email: string }) => email, digest: () => 'sent' }
    await system.serve(
      defineWork('mails', mails, {
        defaults: { functions: { welcome: { fromArguments: { key: 'welcome-{0.id}' } } } },
      }),
    )
    await system.serve(defineWork('support', { ticket: () => step.receive('decision', anything) }))
    await own.sql(`create role shop login password 'shop'; create table users (id int, email text); grant insert on users to shop;
      create extension pg_cron; grant usage on schema cron to shop; ${trigger} ${grants}`)
    await own.sql(
      `set session authorization shop; insert into users values (1, 'ana@example.com'); ${cron.replace('0 3', '* *')}`,
    )
    const env = { ...process.env, DATABASE_URL: `postgres://shop:shop@127.0.0.1:${own.port}/app` }
    await promisify(execFile)('/usr/bin/python3', ['-c', blocksOf('python')[0] ?? ''], { env })
    assert.equal(await system.runs.get('welcome-1').result(), 'ana@example.com')
    assert.deepEqual(await system.runs.get('ticket-7').result(), { isApproved: true })
    const digests = () => Array.fromAsync(system.runs.list({ prefix: 'digest-', state: 'done' }))
    await until(async () => (await digests()).length > 0, 'pg_cron has started a run', 180_000)
  })
})
