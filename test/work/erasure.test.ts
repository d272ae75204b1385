/** Erases a customer on real engines, and at once searches every byte of the state folder and of a dump, logs included. */
import assert from 'node:assert/strict'
import { spawnSync } from 'node:child_process'
import { globSync, rmSync } from 'node:fs'
import { DatabaseSync } from 'node:sqlite'
import { after, before, describe, it } from 'node:test'
import pg from 'pg'
import { defineWork, type IncompleteErasure, join, step, type System } from '../../src/cardumen.ts'
import { connect } from '../../src/client.ts'
import { rewrittenInMemoryBytesMax } from '../../src/engines/sqlite/sqlite-bounds.ts'
import { valueBytesMax } from '../../src/platform/engine.ts'
import { Sandbox } from '../cli/fixtures/sandbox.ts'
import { textOf } from '../secrets/fixtures/planted-text.ts'
import { folderBytes, postgresBytes, type StoredBytes, textsIn } from '../secrets/stored-bytes.ts'
import { slow } from '../support/effort.ts'
import { needsPostgres, TestPostgres } from '../support/postgres.ts'
import { until } from '../support/until.ts'

const [ana, ben] = [textOf('ana'), textOf('ben')]
const logger = { warn: () => undefined, error: () => undefined }
let pool: pg.Pool

const functions = {
  echo: (text: string): string => text,
  async wait(this: void, text: string): Promise<void> {
    await step('remember', () => text)
    await step.sleep('long', 3_600_000)
  },
  book: (text: string): Promise<string> => step.transaction('book', pool, () => text),
}
const shop = defineWork('shop', functions, { cleanups: 'declared' })

/** The text is the customer's tag and group, and is in the keys and values. The rows of both customers share their pages. */
async function plant(system: System): Promise<void> {
  const { echo } = system.open(shop)
  const queue = system.queue('/queues/q', { ratePerGroup: { calls: 100, perMs: 3_600_000 } })
  await system.serve(shop)
  const { runs } = system.internals.member.engine
  await runs.endings(await system.internals.work.queues.idOf(queue, {}))
  for (const text of [ana, ben]) {
    const options = { tags: [text], queue, group: text }
    await Promise.all(
      [1, 100, 1_000, 10_000].map((count) => echo.with({ ...options, key: `${text}-${count}` })(text.repeat(count))),
    )
    await echo.with({ ...options, key: `${text}-1`, replace: 'ended' })(text)
  }
}

function partsWith(stored: readonly StoredBytes[], text: string): string[] {
  return [...new Set(stored.filter(({ bytes }) => textsIn(bytes).has(text)).map(({ part }) => part))]
}

function assertOnlyBen(stored: readonly StoredBytes[]): void {
  assert.notDeepEqual(partsWith(stored, ben), [])
  assert.deepEqual(partsWith(stored, ana), [])
}

async function leftBy(erasure: Promise<unknown>): Promise<string[]> {
  const { left } = (await erasure.then(assert.fail as never, (error: unknown) => error)) as IncompleteErasure
  return left.map(({ kind, name }) => `${kind} ${name}`)
}

describe('an erasure on SQLite', () => {
  it('names the state that a restore has kept, until that is removed', slow, async () => {
    await using sandbox = new Sandbox()
    await (await join({ home: sandbox.home })).close()
    for (const command of ['backup', 'restore']) assert.equal((await sandbox.run([command, 'backup.db'])).code, 0)
    await using system = await join({ home: sandbox.home })
    const [path = ''] = globSync(`${sandbox.home}/main/state-replaced-*`)
    assert.deepEqual(await leftBy(system.runs.erase({ tag: ana })), [`backup ${path}`])
    rmSync(path)
    await system.runs.erase({ tag: ana })
  })

  it('leaves no byte in the state folder, while another member works on', async () => {
    await using box = new Sandbox()
    await using system = await join({ home: box.home })
    await using other = await join({ home: box.home })
    await plant(system)
    assert.equal((await other.runs.erase({ tag: ana })).runs, 4)
    assertOnlyBen(await folderBytes(box.home))
    assert.equal(await other.open(shop).echo('later'), 'later')
  })

  it('leaves none in the log of the file if a reader keeps that from being emptied', slow, async () => {
    await using box = new Sandbox()
    await using system = await join({ home: box.home })
    await plant(system)
    using reader = new DatabaseSync(`${box.home}/main/state.db`, { readOnly: true })
    reader.exec('BEGIN; SELECT count(*) FROM runs')
    await system.runs.erase({ tag: ana })
    assertOnlyBen(await folderBytes(box.home))
    assert.equal(await system.runs.get(`${ben}-1`).result(), ben)
  })

  it('continues in a copy of a large file', slow, async () => {
    await using box = new Sandbox()
    await using system = await join({ home: box.home })
    await plant(system)
    const { engine } = system.internals.member
    const filler = new Uint8Array(valueBytesMax)
    for (let size = 0; size <= rewrittenInMemoryBytesMax; size += filler.length)
      await engine.put(`filler/${size}`, filler)
    const { address } = system.internals.member
    await system.runs.erase({ tag: ana })
    const filesWith = (text: string): string => spawnSync('grep', ['-rl', text, box.home], { encoding: 'utf8' }).stdout
    assert.match(filesWith(ben), /state\.1-\w+\.db/)
    assert.deepEqual([filesWith(ana), system.internals.member.address], ['', address])
  })

  it('is a command that asks, fails while a run cannot clean up, and then follows its own advice', slow, async () => {
    await using box = new Sandbox()
    await using system = await join({ home: box.home, logger })
    const worker = await system.serve(shop)
    const run = await system
      .open(shop)
      .wait.with({ key: 'stuck', tags: [ana] })
      .start(ana)
    await until(async () => (await run.describe()).state === 'waiting')
    await worker.close()
    const erase = (...words: string[]) => box.run(['work', 'erase', '--tag', ana, ...words])
    assert.match((await erase()).stderr, /Erase 1 run for good\?.*Nothing was changed/)
    const failed = await erase('--yes', '--timeout', '100ms', '--json')
    assert.equal(failed.code, 1)
    assert.partialDeepStrictEqual(JSON.parse(failed.stdout), {
      isComplete: false,
      left: [{ kind: 'not-ended', name: 'stuck' }],
    })
    const { code, stdout } = await erase('--yes', '--force')
    assert.equal(code, 0)
    assert.match(stdout, /^Erased 1 run\. Nothing is left\./)
    assert.deepEqual(partsWith(await folderBytes(box.home), ana), [])
  })
})

describe('an erasure with PostgreSQL', needsPostgres, () => {
  let server: TestPostgres
  before(async () => {
    server = await TestPostgres.start()
    pool = new pg.Pool({ connectionString: server.url })
  })
  after(async () => {
    await pool.end()
    await server.close()
  })
  const receipts = async (): Promise<number> =>
    (await pool.query('select from cardumen_steps.receipts where result is not null')).rowCount ?? 0

  it('by a client leaves nothing in a dump, also of receipts and of staged and refused calls', async () => {
    await using box = new Sandbox()
    const engine = server.newSystem()
    await using system = await join({ home: box.home, engine, logger })
    await using client = connect({ engine })
    await plant(system)
    const { book, echo } = system.open(shop)
    using connection = Object.assign(await pool.connect(), { [Symbol.dispose]: () => connection.release() })
    for (const text of [ana, ben]) {
      await book.with({ tags: [text] })(text)
      await connection.query('begin')
      const late = echo.with({ key: 'taken', tags: [text], transaction: connection })
      await late.start(text.repeat(10_000))
      await echo.with({ key: 'taken' })('first')
      await connection.query('commit')
      await system.internals.work.runs.committed.apply()
      await system.runs.delete('taken')
    }
    assert.partialDeepStrictEqual(await client.runs.erase({ tag: ana }), { runs: 5, calls: 1 })
    assertOnlyBen(await postgresBytes(server, server.url))
    assert.equal(await receipts(), 1)
    assert.equal(await client.open(shop).echo('later'), 'later')
    await pool.query('delete from cardumen_steps.receipts')
  })

  it("names the program's database until it is given", async () => {
    await using box = new Sandbox()
    await using system = await join({ home: box.home })
    await system.serve(shop)
    await system.open(shop).book.with({ tags: [ana] })(ana)
    assert.deepEqual(await leftBy(system.runs.erase({ tag: ana })), ['receipts app'])
    assert.equal(await receipts(), 1)
    assert.equal((await box.run(['work', 'erase', '--tag', ana, '--yes', '--database', server.url])).code, 0)
    assert.equal(await receipts(), 0)
  })
})
