/** The SQL views on both engines, read with the queries of the recipe. */
import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'
import { join as joinPath } from 'node:path'
import { DatabaseSync } from 'node:sqlite'
import { after, before, describe, it } from 'node:test'
import pg from 'pg'
import { defineWork, join, type JoinOptions, step, type System } from '../../src/cardumen.ts'
import { parsePostgresAddress } from '../../src/engines/postgres/connection/postgres-address.ts'
import { createViews } from '../../src/engines/postgres/create-views.ts'
import { StagingTable } from '../../src/engines/postgres/staging/staging-table.ts'
import { readDemand } from '../../src/work/functions/inspect.ts'
import { pauseWork } from '../../src/core/members/work-pause.ts'
import { Sandbox } from '../cli/fixtures/sandbox.ts'
import { hourMs } from '../conformance/run-store-bed.ts'
import { needsPostgres, password, TestPostgres } from '../support/postgres.ts'
import { until } from '../support/until.ts'

type Query = (sql: string) => Promise<Record<string, unknown>[]>

const views = ['work_runs', 'work_steps', 'work_queues', 'work_demand']
const kedaUrl = new URL('../../deploy/postgres/keda.yaml', import.meta.url)
const secret = 'secret-marker'
const longPath = `/queues/${'long'.repeat(10)}`
const odd = 'año "\\ 🐟\0!'

const shop = defineWork('shop', {
  async order(card: string) {
    const charge = ({ attempt }: { attempt: number }): string => (attempt === 1 ? assert.fail('declined') : card)
    await step('charge', charge, { attempts: 2, backoff: { initialMs: 1 } })
    await step.sleep('cool off', 1)
    return await step('ship', () => Buffer.from(card.repeat(200)))
  },
  odd: () => step(odd, () => 1),
  mail: (_to: string) => assert.fail('no mailbox'),
})

function pageOf(path: string): string {
  return readFileSync(new URL(`../../docs/${path}`, import.meta.url), 'utf8')
}

function sqlIn(path: string): string[] {
  return pageOf(path).match(/(?<=```sql\n)[^`]+/g) ?? []
}

async function fill(system: System): Promise<void> {
  await system.serve(shop)
  const client = system.open(shop)
  const queue = system.queue('/queues/mail', { concurrency: 3, perGroup: 1 })
  const paused = system.queue(longPath)
  await paused.pause()
  for (const delayMs of [0, 1, hourMs]) await client.mail.with({ queue: paused, group: 'acme', delayMs }).start(secret)
  await client.mail
    .with({ key: 'retried', queue, attempts: 2, backoff: { initialMs: hourMs, maxMs: hourMs } })
    .start(secret)
  await assert.rejects((await client.mail.with({ key: 'failed', queue }).start(secret)).result())
  await (await client.order.with({ key: 'order-7', tags: ['customer:7'] }).start(secret)).result()
  await (await client.odd.with({ queue, group: odd }).start()).result()
  await until(async () => (await queue.describe()).waiting === 1)
}

/** A line for each row, with its first columns. */
async function linesOf(query: Query, sql: string, columns?: number): Promise<string[]> {
  const rows = (await query(sql)).map((row) => Object.values(row).slice(0, columns))
  return rows.map((row) => row.map((value) => (typeof value === 'boolean' ? Number(value) : value)).join('|'))
}

async function assertViews(query: Query, shownOdd: string): Promise<void> {
  const [queues = '', oldest = '', failures = '', retried = '', steps = '', ...others] = sqlIn('recipes/sql-queries.md')
  assert.deepEqual(others, [])
  assert.deepEqual(await linesOf(query, queues), [`${longPath}|2|0|1||1`, '/queues/mail|0|0|1|3|0'])
  assert.deepEqual(await linesOf(query, oldest, 3), [`${longPath}|acme|2`])
  assert.match((await linesOf(query, failures)).join('\n'), /^shop\|mail\|.*no mailbox.*\|1\|failed$/)
  assert.match((await linesOf(query, retried, 4)).join('\n'), /^retried\|waiting\|2\|.*no mailbox.*$/)
  assert.deepEqual(await linesOf(query, steps, 4), [
    'charge|step|failed|1',
    'charge|step|done|2',
    'cool off|sleep|began|',
    'cool off|sleep|done|',
    'ship|step|done|1',
  ])
  assert.match((await linesOf(query, steps))[0] ?? '', /declined/)
  const order = `select cast(tags as text) from work_runs where key = 'order-7' and started_at < ended_at
    and (select min(recorded_at) from work_steps where key = 'order-7') between started_at and ended_at`
  assert.deepEqual(await linesOf(query, order), ['["customer:7"]'])
  const names = "select name from work_runs join work_steps using (indexed_key) where function_name = 'odd'"
  assert.deepEqual(await linesOf(query, names), [shownOdd])
  const sections = pageOf('reference/sql-views.md').split('\n## ')
  for (const view of views) {
    const [row = {}] = await query(`select * from ${view}`)
    assert.deepEqual(Object.keys(row), sections.find((text) => text.startsWith(view))?.match(/(?<=^\| `)\w+/gm))
    assert(!(await linesOf(query, `select * from ${view}`)).join().includes(secret))
    await assert.rejects(query(`delete from ${view}`), /view/)
  }
}

/** The view and the metric agree, without any worker. */
async function assertDemand(system: System, query: Query): Promise<void> {
  const { member } = system.internals
  const expect = async (...lines: readonly (readonly [work: string, runs: number, schedules: number])[]) => {
    const rows = lines.map(([work, runs, schedules]) => [work, runs + schedules, 0, runs, schedules, 0])
    assert.deepEqual(
      await linesOf(query, 'select * from work_demand order by work'),
      rows.map((row) => row.join('|')),
    )
    const demands = (await readDemand(member, system.clock.wallMs())).map(({ work, due, running }) => [
      work,
      due,
      running,
    ])
    assert.deepEqual(
      demands.map((row) => row.join('|')).toSorted(),
      rows.map((row) => row.slice(0, 3).join('|')).toSorted(),
    )
  }
  const { mail } = system.open(shop)
  const { tick } = system.open(defineWork<{ tick(): void }>('shop-clock'))
  const paused = system.queue('/queues/paused')
  await paused.pause()
  await expect(['shop', 0, 0])
  for (const options of [{}, { delayMs: 1 }, { delayMs: hourMs }, { queue: paused }, { queue: paused, deadlineMs: 1 }])
    await mail.with(options).start(secret)
  await system.schedule('/schedules/rare', { every: hourMs * 1_000_000 }, tick)
  const { nextAtMs = 0 } = await (await system.schedule('/schedules/often', { every: 1_000 }, tick)).describe()
  await until(() => Math.min(Date.now(), system.clock.wallMs()) > nextAtMs + 50)
  await expect(['shop', 3, 0], ['shop-clock', 0, 1])
  const rate = { calls: 2, perMs: hourMs }
  for (const [at, limits] of [{ rate }, { concurrency: 1 }, { perGroup: 1 }, { ratePerGroup: rate }].entries()) {
    const queue = system.queue(`/queues/limited-${at}`, limits)
    for (const group of ['a', 'a', 'a', 'b']) await mail.with({ queue, group }).start(secret)
  }
  await expect(['shop', 3 + 2 + 1 + 2 + 3, 0], ['shop-clock', 0, 1])
  const spent = await system.internals.work.queues.servedIdOf('/queues/limited-0')
  await member.engine.runs.changeQueue(spent, { kind: 'restore-starts', starts: [[system.clock.wallMs(), 2]] })
  await expect(['shop', 3 + 1 + 2 + 3, 0], ['shop-clock', 0, 1])
  await pauseWork(member)
  await until(() => member.isMarked('paused'))
  await expect(['shop', 1, 0], ['shop-clock', 0, 0])
}

async function workOffOnce(options: JoinOptions): Promise<void> {
  const worker = await join(options)
  await worker.serve(shop)
  await worker.workOff({ forMs: 60_000 })
}

it('the demand on SQLite has what a worker would do now, in a view that "work views" adds to an earlier file', async () => {
  await using sandbox = new Sandbox()
  await workOffOnce({ home: sandbox.home })
  await using system = await join({ home: sandbox.home })
  using database = new DatabaseSync(joinPath(system.stateFolder, 'state.db'), { timeout: 10_000 })
  database.exec('drop view work_demand')
  await sandbox.json(['work', 'views'])
  await assertDemand(system, async (sql) => database.prepare(sql).all())
})

it('the views of SQLite answer the recipe, also beside a damaged page', async () => {
  await using sandbox = new Sandbox()
  await using system = await join({ home: sandbox.home })
  await fill(system)
  using database = new DatabaseSync((await sandbox.json<{ file: string }>(['work', 'views'])).file, { timeout: 10_000 })
  database.exec("insert into run_parts select id, 'journal/00000099', 1, x'c107' from runs")
  await assertViews(async (sql) => database.prepare(sql).all(), odd.replace('\0', '?'))
})

describe('the views of PostgreSQL', needsPostgres, () => {
  let server: TestPostgres
  before(async () => {
    server = await TestPostgres.start()
    await server.sql(`create role support login password '${password}'`)
  })
  after(() => server.close())

  const urlOf = (database: string): string => server.url.replace(/app$/, database)
  const asSupport =
    (database: string): Query =>
    async (sql) => {
      const client = new pg.Client(urlOf(database).replace('app', 'support'))
      await client.connect()
      await using _ = { [Symbol.asyncDispose]: () => client.end() }
      return (await client.query<Record<string, unknown>>(sql)).rows
    }
  const [grants = ''] = sqlIn('reference/sql-views.md')

  it('answer the recipe for a role that can neither read an argument nor stage a start, and survive a dump', async () => {
    await using sandbox = new Sandbox()
    await using system = await join({ home: sandbox.home, engine: server.url })
    await fill(system)
    await system.close()
    const create = async (): Promise<void> => {
      const { stdout, stderr } = await sandbox.run(['work', 'views'], { env: { CARDUMEN_ENGINE: server.url } })
      assert.match(stdout + stderr, /are in the schema cardumen_views/)
    }
    await create()
    await server.sql(grants)
    await create()
    await server.sql(
      "insert into cardumen.run_parts (run, name, version, value) select id, 'journal/00000099', 1, '\\xc107' from cardumen.ended_runs",
    )
    const dump = joinPath(server.folder, 'dump')
    await server.run('pg_dump', '-Fc', '-n', 'cardumen', '-n', 'cardumen_views', '-f', dump, server.url)
    await server.run('pg_restore', '--clean', '--exit-on-error', '-d', server.url, dump)
    const query = asSupport('app')
    await assertViews(query, odd.replace('\0', '?'))
    for (const sql of [
      'select * from cardumen.run_inputs',
      'select * from cardumen.run_parts',
      "select cardumen.stage('', '', '', '', '')",
    ])
      await assert.rejects(query(sql), /permission denied for schema cardumen/)

    await server.sql('alter role support set enable_seqscan = off; alter role support set jit = off')
    for (const [rows, column] of [
      ["work_runs where state = 'failed' order by at_ms desc limit 5", 'state'],
      ["work_runs where indexed_key = 'k'", 'key'],
      ["work_steps where indexed_key = 'k'", 'key'],
    ]) {
      const plan = (await linesOf(query, `explain select * from ${rows}`)).join('\n')
      assert.match(plan, new RegExp(`on ended_runs.*\n +Index Cond: \\(${column} =`))
    }
  })

  it('count a staged start as demand, until any serve has applied it or found it held up', async (t) => {
    for (const method of ['onFound', 'endedAmong'] as const)
      t.mock.method(StagingTable.prototype, method, async () => [])
    await server.sql('create database demand owner app')
    await using sandbox = new Sandbox()
    const options = { home: sandbox.home, engine: urlOf('demand') }
    await workOffOnce(options)
    await createViews(parsePostgresAddress(options.engine))
    await using system = await join(options)
    const transaction = new pg.Client(options.engine)
    await transaction.connect()
    await using _ = { [Symbol.asyncDispose]: () => transaction.end() }
    const query: Query = async (sql) => (await transaction.query<Record<string, unknown>>(sql)).rows
    await query('set search_path = cardumen_views')
    await assertDemand(system, query)
    await query('begin')
    await system.open(shop).odd.with({ transaction, delayMs: hourMs }).start()
    await query('commit')
    const [scaler = ''] = /(?<=query: ).*/.exec(readFileSync(kedaUrl, 'utf8')) ?? []
    assert.deepEqual(await linesOf(query, scaler), ['2'])
    await system.serve(defineWork('other', { nothing: () => undefined }))
    await until(async () => (await linesOf(query, 'select max(staged) from work_demand')).join() === '0')

    const stagedDemand = async (): Promise<string> => {
      const demands = await readDemand(system.internals.member, system.clock.wallMs())
      const metric = demands.find(({ work }) => work === 'other')?.due
      return [...(await linesOf(query, 'select max(staged) from work_demand')), metric].join()
    }
    // Only a later release can read such a row.
    const stageNewer = (id: string) =>
      query(`insert into cardumen.staged (id, lane, value) values ('${id}', '${id}', '\\x926380')`)
    await stageNewer('first')
    assert.equal(await stagedDemand(), '1,1')
    assert.equal(await system.internals.applyStaged(), false)
    assert.equal(await stagedDemand(), '0,0')
    await stageNewer('second')
    assert.equal(await stagedDemand(), '1,1')
  })

  it('are created by an administrator if the role may not, also in a database that is not UTF-8', async () => {
    await server.sql("create database latin encoding 'LATIN1' template template0")
    await server.sql('create schema cardumen authorization app', 'latin')
    await using sandbox = new Sandbox()
    await using system = await join({ home: sandbox.home, engine: urlOf('latin') })
    await fill(system)
    const env = { CARDUMEN_ENGINE: urlOf('latin') }
    assert.match((await sandbox.run(['work', 'views'], { env })).stderr, /may not create.*--sql/s)
    await server.sql((await sandbox.run(['work', 'views', '--sql'], { env })).stdout + grants, 'latin')
    assert.equal((await sandbox.run(['work', 'views'], { env })).code, 0)
    const shown = 'año "\\ ??!'
    await assertViews(asSupport('latin'), shown)
    assert.deepEqual(
      await asSupport('latin')("select group_name as shown from work_runs where function_name = 'odd'"),
      [{ shown }],
    )
  })
})
