/** Erases one customer, and searches backups and dumps for a marker. */
import assert from 'node:assert/strict'
import { execFile } from 'node:child_process'
import { readFileSync } from 'node:fs'
import { join as joinPath } from 'node:path'
import { describe, it } from 'node:test'
import { promisify } from 'node:util'
import { z } from 'zod'
import { defineWork, join, type RunFilter, step, type System } from '../../src/cardumen.ts'
import { openPostgresEngine } from '../../src/engines/postgres/postgres-engine.ts'
import { trimLog } from '../../src/engines/postgres/keys/postgres-watches.ts'
import { backUpState } from '../../src/engines/sqlite/state-backup.ts'
import { backUpWithContents } from '../../src/system/node/operations/backup-contents.ts'
import { Sandbox } from '../cli/fixtures/sandbox.ts'
import { slow } from '../support/effort.ts'
import { withJobs } from '../support/job-bed.ts'
import { needsPostgres, TestPostgres } from '../support/postgres.ts'
import { temporaryFolder } from '../support/temporary-folder.ts'

const mail = defineWork('mail', { send: (to: string) => to, wait: () => step.receive('never', z.string()) })
const billing = defineWork('billing', { bill: (to: string) => step.call('receipt', mail.send, to) })
const shop = defineWork('shop', { order, leave })

async function order(to: string, isFirst: boolean): Promise<void> {
  step.log(to)
  await step.call('bill', billing.bill, to)
  if (isFirst) await step.continueAs(order, to, false)
  await step('large', () => to.repeat(10_000))
  await step.with({ key: `chosen-${to}` }).call('confirm', mail.send, to)
  await step.receive('paid', z.string())
}

async function leave(): Promise<void> {
  await step.start('wait', mail.wait)
  await step.with({ key: 'common' }).start('common', mail.send, 'all')
}

async function eraseOneOfTwo(system: System): Promise<void> {
  await system.serve(mail)
  await system.serve(billing)
  await system.serve(shop)
  for (const name of ['erased-marker', 'other-marker']) {
    const run = await system
      .open(shop)
      .order.with({ key: name, tags: [name] })
      .start(name, true)
    await run.send('unread', name.repeat(11_000))
    await run.send('paid', name.repeat(12_000))
    await run.result()
  }
  assert.deepEqual(await system.runs.delete({ tag: 'erased-marker' }), { deleted: 6, kept: [] })
  assert.equal((await Array.fromAsync(system.runs.list())).length, 6)
}

async function backupOf(home: string): Promise<string> {
  const file = joinPath(home, 'backup.db')
  await backUpWithContents({ home }, {}, (options) => backUpState(joinPath(home, 'main'), file, options))
  return readFileSync(file, 'latin1')
}

const debts = defineWork('debts', { owe, delegate }, { cleanups: 'declared' })

async function owe(secret: string): Promise<void> {
  await step('begin', () => secret)
  await step('charge', () => secret.repeat(10_000), { undo: () => Promise.reject(new Error(secret)) })
  throw new Error(secret)
}

async function delegate(secret: string): Promise<void> {
  await step.call('owe', owe, secret)
}

/** Leaves five runs, of which four owe: the child of a run that has moved aside, a replaced run, its fork and its successor. */
async function leaveDebts(system: System, id: number, secret: string): Promise<void> {
  const options = { key: `order-${id}`, tags: [`customer:${id}`], message: { name: 'note', value: secret } }
  await assert.rejects(system.open(debts).delegate.with(options)(secret))
  await assert.rejects(system.open(debts).owe.with(options)(secret))
  await assert.rejects((await system.runs.get(options.key).fork('charge', { key: `fork-${id}` })).result())
  await assert.rejects(system.open(debts).owe.with({ ...options, replace: 'ended' })(secret))
}

describe('runs.delete', () => {
  it('erases runs that owe undos with the program of the page "Personal data"', slow, async () => {
    using home = temporaryFolder()
    await using system = await join({ home: home.path })
    await system.serve(debts)
    await leaveDebts(system, 7, 'erased-marker')
    await leaveDebts(system, 8, 'other-marker')
    const page = readFileSync(new URL('../../docs/guides/operations/personal-data.md', import.meta.url), 'utf8')
    const [erasing = '', deleting = ''] = Array.from(page.matchAll(/```ts\n(.*?)```/gs), ([, program]) => program)
    const outputOf = async (program: string): Promise<string> => {
      const env = { ...process.env, CARDUMEN_HOME: home.path }
      return (await promisify(execFile)(process.execPath, ['--input-type=module', '-e', program], { env })).stdout
    }
    assert.match(await outputOf(deleting), /^Deleted 5 runs\.\n(Not undone in \S+: charge\n){4}$/)
    assert.equal((await Array.fromAsync(system.audit.read())).filter(({ what }) => what === 'undo-waived').length, 4)
    const text = await backupOf(home.path)
    assert.deepEqual([text.includes('erased-marker'), text.includes('other-marker')], [false, true])
    assert.match(
      await outputOf(erasing.replace(':7', ':8')),
      /^Erased 5 runs as \w+\.\n(Not undone in \S+: charge\n){4}$/,
    )
  })

  it('takes the runs that have moved from a key, and waives only when asked', async () => {
    using home = temporaryFolder()
    await using system = await join({ home: home.path })
    await system.serve(debts)
    await leaveDebts(system, 7, 'x')
    await assert.rejects(system.runs.delete('order-7', { waiveUndos: 'no' as never }), { code: 'option-invalid' })
    const { deleted, kept, waived } = await system.runs.delete('order-7', { waiveUndos: true })
    assert.deepEqual([deleted, waived?.length, kept], [4, 3, [{ key: 'fork-7', reason: 'fork' }]])
    assert.deepEqual(await system.runs.delete('fork-7'), {
      deleted: 0,
      kept: [{ key: 'fork-7', reason: 'owes-undos' }],
    })
  })

  it('leaves nothing of a run and its descendants in a backup', async () => {
    using home = temporaryFolder()
    await using system = await join({ home: home.path })
    await eraseOneOfTwo(system)
    const text = await backupOf(home.path)
    assert.ok(text.includes('other-marker'))
    const at = text.indexOf('erased-marker')
    assert.equal(at, -1, `The marker follows: ${text.slice(Math.max(0, at - 80), Math.max(0, at))}`)
  })

  it('leaves nothing in a pg_dump, once the log has expired and contents are collected', needsPostgres, async () => {
    using home = temporaryFolder()
    await using server = await TestPostgres.start()
    const address = server.newSystem()
    await using system = await join({ home: home.path, engine: address })
    await eraseOneOfTwo(system)
    await system.internals.contents.upkeep()
    await using engine = await openPostgresEngine({ address })
    await trimLog(engine.database, 0, 0)
    const file = joinPath(server.folder, 'dump.sql')
    await server.run('pg_dump', '-f', file, server.url)
    const dump = readFileSync(file, 'latin1')
    const tablesWith = (marker: string): string[] =>
      dump
        .split('\nCOPY ')
        .filter((table) => table.includes(marker) || table.includes(Buffer.from(marker).toString('hex')))
        .map((table) => table.slice(0, table.indexOf(' ')))
    assert.notDeepEqual(tablesWith('other-marker'), [])
    assert.deepEqual(tablesWith('erased-marker'), [])
    assert.equal(await (await system.open(mail).send.start('later')).result(), 'later')
  })

  for (const key of ['pedido-ñ 7', 'o'.repeat(255)])
    it(`finds the descendants that no journal names, under the key ${key.slice(0, 10)}`, async () => {
      using home = temporaryFolder()
      await using system = await join({ home: home.path })
      await Promise.all([system.serve(mail), system.serve(billing), system.serve(shop)])
      const run = await system.open(shop).order.with({ key }).start('a', true)
      await run.send('paid', 'yes')
      await run.result()
      const stranger = `${key.slice(0, 250)}/bill`
      await system.open(mail).send.with({ key: stranger })('b')
      assert.deepEqual(await system.runs.delete(key), { deleted: 6, kept: [] })
      assert.deepEqual(await Array.fromAsync(system.runs.list(), (each) => each.key), [stranger])
    })

  it('counts children in a dry run, and reports a fork', async () => {
    await using box = new Sandbox()
    await using system = await join({ home: box.home })
    await system.serve(mail)
    await system.serve(billing)
    const run = await system.open(billing).bill.with({ key: 'source' }).start('all')
    await run.result()
    await (await run.fork('receipt', { key: 'copy' })).result()
    const { stderr } = await box.run(['work', 'runs', 'source', '--purge', '--dry-run'])
    assert.match(stderr, /would purge 2 runs, including 1 child run\./)
    assert.deepEqual(await system.runs.delete('source'), { deleted: 2, kept: [{ key: 'copy', reason: 'fork' }] })
  })

  it('names the independent children that a purge takes, or spares them', slow, async () => {
    await using box = new Sandbox()
    await using system = await join({ home: box.home })
    const signUp = defineWork('sign-up', {
      main: (to: string) => step.with({ key: `welcome-${to}` }).start('welcome', mail.send, to),
    })
    await system.serve(mail)
    await system.serve(signUp)
    for (const key of ['ana', 'eva', 'ida']) {
      await system.open(signUp).main.with({ key, tags: [key] })(key)
      await system.runs.get(`welcome-${key}`).result()
    }
    const purge = async (...words: string[]) => (await box.run(['work', 'runs', '--purge', ...words])).stderr
    assert.match(await purge('ana', '--dry-run'), /would also purge the independent child welcome-ana/)
    assert.match(await purge('ana'), /Purged the independent child welcome-ana/)
    await purge('eva', '--keep-children')
    await purge('--tag', 'ida', '--keep-children', '--yes')
    assert.deepEqual(await Array.fromAsync(system.runs.list(), ({ key }) => key), ['welcome-eva', 'welcome-ida'])
  })

  it('says what it has kept, and refuses a filter that would select everything', () =>
    withJobs(async ({ system }) => {
      await system.serve(mail)
      await system.serve(shop)
      await (await system.open(mail).send.with({ key: 'common' }).start('all')).result()
      await (await system.open(shop).leave.with({ key: 'parent' }).start()).result()
      for (const filter of [
        undefined,
        [],
        {},
        { tag: undefined },
        { tags: 'a' },
        { prefix: '' },
        { prefix: [] },
        { timeoutMs: 9_000 },
      ])
        await assert.rejects(system.runs.delete(filter as RunFilter), { code: 'option-invalid' })
      const kept = [
        { key: 'common', reason: 'shared' },
        { key: 'parent/wait', reason: 'not-ended' },
      ]
      assert.deepEqual(await system.runs.delete('parent'), { deleted: 1, kept })
      assert.deepEqual(await system.runs.delete('parent'), { deleted: 0, kept: [] })
    }))
})
