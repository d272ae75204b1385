/**
 * The project that 0.1.1 stored is whole: as the kill left it, from its backups, and after a migration to etcd.
 *
 * First everything is read while nothing can execute. Then a daemon starts, and all work must go on by itself. No run is started or
 * retried before that, because that would make the project's files the current version of its modules.
 */
import assert from 'node:assert/strict'
import { copyFileSync, existsSync, readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { pathToFileURL } from 'node:url'
import { Capability } from 'cardumen'
import { connectGateway, listGrants, serveGateway } from 'cardumen/gateway'
import { serveDav } from 'cardumen/http'
import { eventually } from '../../support/eventually.ts'
import { until } from '../../support/until.ts'
import { century } from '../application.ts'
import { assertHas } from '../assert-has.ts'
import { itOpens, type StoredState, timeoutMs } from '../stored-state.ts'
import { restoreProject, ways } from './project.ts'
import * as shop from './shop.ts'
import { Account, largeText, Orders, Prices, Thumbs } from './shop.ts'

itOpens('0.1.1', ways, checkProject, restoreProject)

async function checkProject(state: StoredState): Promise<void> {
  const { cardumen, check, folder } = state
  const kept = JSON.parse(readFileSync('kept.json', 'utf8')) as shop.Kept
  // The stored modules put the text of this file into their results, which so tell when they were made. The writer's was "then".
  writeFileSync('phase', 'now')
  shop.woken.clear()
  const system = await state.join()
  const { files, runs } = system
  const bounded = { timeoutMs }
  const given = (name: keyof typeof kept.capabilities) => Capability.parse(kept.capabilities[name])
  const describe = (key: string) => runs.get(key).describe(bounded)
  const resultOf = (key: string) => runs.get(key).result(bounded)
  const linesOf = (file: string) => (existsSync(file) ? readFileSync(file, 'utf8').trim().split('\n') : [])
  const account = (name: string) => system.open(Account, `/accounts/${name}`)
  const mails = system.queue('/queues/mails')

  // Nothing executes yet.
  await check('every run is there, with its times', async () => {
    const listed = (await Array.fromAsync(runs.list(bounded))).filter(({ functionName }) => functionName !== 'tick')
    assert.deepEqual(
      listed.map(({ key }) => key),
      Object.keys(kept.runs),
    )
    assertHas(listed, Object.values(kept.runs))
    const keysOf = (state: string) => listed.filter((run) => run.state === state).map(({ key }) => key)
    assert.deepEqual(keysOf('done'), ['finished', 'finished-large', 'mail-sent', 'parent/first', 'renamed'])
    assert.deepEqual(
      [keysOf('failed'), keysOf('cancelled'), keysOf('stopped')],
      [['failed', 'mail-dead-1', 'mail-dead-2'], ['cancelled'], ['stopped']],
    )
    assert.equal((await Array.fromAsync(runs.list({ state: 'waiting', prefix: 'parent' }))).length, 3)
  })

  await check('ended runs keep their results and errors', async () => {
    assert.deepEqual(await resultOf('finished'), shop.values)
    assert.equal(await resultOf('finished-large'), largeText('result'))
    await assert.rejects(resultOf('failed'), (error) => {
      assertHas(error, { code: 'handler-failed', cause: { name: 'TypeError', message: 'out of stock' } })
      return true
    })
    await assert.rejects(resultOf('cancelled'), { code: 'cancelled' })
    await assert.rejects(resultOf('stopped'), { code: 'run-stopped' })
    await assert.rejects(runs.get('finished').send('go'), { code: 'run-ended' })
  })

  await check('runs keep their steps, messages and children', async () => {
    assertHas(await describe('finished'), {
      functionName: 'echo',
      input: [shop.values],
      steps: [{ name: 'echo', state: 'done', result: shop.values }],
    })
    assertHas(await describe('failed'), {
      steps: [{ result: 'then' }, { name: 'fragile', state: 'failed', attempt: 2 }],
    })
    assertHas(await describe('waiting'), {
      messages: [
        { name: 'note', value: 'one' },
        { name: 'note', value: 'two' },
      ],
    })
    assert.ok(((await describe('waiting')).deadlineAtMs ?? 0) > kept.writtenAtMs + century / 2)
    assertHas(await describe('parent'), {
      steps: [
        { child: 'parent/first', state: 'done' },
        { child: 'parent/free' },
        { child: 'parent/second', state: 'pending' },
      ],
    })
    assertHas(await describe('parent/second'), { parent: 'parent' })
    assertHas(
      [await describe('ready'), await describe('cancelling')],
      [
        { state: 'ready', messages: [{ value: 'then' }] },
        { state: 'ready', isCancelling: true },
      ],
    )
    assert.equal((await describe('long')).steps.length, 401)
  })

  await check('queues keep their limits and jobs', async () => {
    const limits = { concurrency: 1, perGroup: 1, rate: { calls: 1_000, perMs: 1_000 } }
    assertHas(await mails.describe(bounded), {
      ...limits,
      path: '/queues/mails',
      isPaused: true,
      ready: 7,
      waiting: 2,
      running: 0,
      failed: 2,
    })
    assert.deepEqual(
      (await Array.fromAsync(mails.failed(bounded))).map(({ key }) => key),
      ['mail-dead-1', 'mail-dead-2'],
    )
    assertHas(await Promise.all(['mail-urgent', 'mail-b2', 'mail-dead-backoff'].map(describe)), [
      { priority: 0 },
      { group: 'b' },
      { state: 'waiting', attempt: 2 },
    ])
  })

  await check('schedules are declared', async () => {
    const described = await Promise.all(
      ['nightly', 'paused', 'yearly'].map((name) => system.schedules.get(`/schedules/${name}`).describe(bounded)),
    )
    assertHas(described, [
      { pattern: '0 2 * * *', timeZone: 'Europe/Madrid', missed: 'none', functionName: 'tick', isPaused: false },
      { isPaused: true },
      { missed: 'all' },
    ])
    assertHas(await resultOf(kept.lastTick), { label: 'often', phase: 'then' })
  })

  await check('files and folders keep their names and bytes', async () => {
    const walked = (await Array.fromAsync(files.walk('/docs'))).map(({ path, kind }) => `${kind} ${path}`)
    const names = [shop.oddName, 'copy.txt', 'deep/large.bin', 'empty', 'link.txt', 'plan.txt']
    assert.deepEqual(walked.sort(), [...names.map((name) => `file ${name}`), 'folder deep', 'folder hollow'])
    assertHas(await files.stat('/docs/plan.txt'), {
      sizeBytes: 11,
      modifiedMs: 1e12,
      copies: 3,
      digest: shop.sha256('second plan'),
    })
    const texts = ['copy.txt', 'link.txt', 'empty', shop.oddName].map((name) => files.text(`/docs/${name}`))
    assert.deepEqual(await Promise.all(texts), ['second plan', 'second plan', '', 'odd'])
    assert.equal(shop.sha256(await files.read('/docs/deep/large.bin')), shop.sha256(shop.largeBytes()))
    assert.deepEqual([...(await files.read('/docs/deep/large.bin', { offset: 2 ** 20 - 1, sizeBytes: 2 }))], [63, 64])
    assert.equal(await files.text(given('replaced')), 'first plan')
  })

  await check('deleted files come back, also after a collection', async () => {
    assertHas(JSON.parse((await cardumen('collect', '--json')).trim().split('\n').at(-1) ?? ''), {
      graceMs: 3_650 * 86_400_000,
    })
    assert.equal(await files.text(given('nameless')), 'named only by an object')
    const deleted = (await Array.fromAsync(files.deleted('/docs'))).map(({ path, how }) => `${how} ${path}`)
    assert.deepEqual(deleted.sort(), ['removed /docs/gone.txt', 'removed /docs/old', 'replaced /docs/plan.txt'])
    for (const name of ['gone.txt', 'old']) await files.undelete(`/docs/${name}`)
    await files.undelete('/docs/plan.txt', { as: 'plan.old' })
    assert.deepEqual(
      await Promise.all(['gone.txt', 'old/inner.txt', 'plan.old'].map((name) => files.text(`/docs/${name}`))),
      ['gone', 'inner', 'first plan'],
    )
  })

  await check('a WebDAV password, a property and an ETag stay valid', async () => {
    await using dav = await serveDav(system, { acceptCapabilities: true })
    const headers = { authorization: `Bearer ${kept.password}`, depth: '0' }
    assert.match(await (await fetch(`${dav.url}plan.txt`, { method: 'PROPFIND', headers })).text(), /colour[^>]*>blue</)
    assert.equal(
      (await fetch(`${dav.url}plan.txt`, { headers: { ...headers, 'if-none-match': kept.etag } })).status,
      304,
    )
  })

  await check('tokens go on growing, and the dead hold nothing', async () => {
    using lock = await system.lock('/locks/invoices').holdAsync(bounded)
    using units = await system.semaphore('/limits/warehouse', 3).holdAsync({ count: 3, ...bounded })
    const leader = await system.lead('/leaders/reports', {}, ({ token }) => token)
    assert.deepEqual(
      [lock.token > kept.tokens.lock, units.token > kept.tokens.semaphore, (leader ?? 0) > kept.tokens.leader],
      [true, true, true],
    )
    await using board = await system.group('/groups/board').join(bounded)
    await until(() => board.view.members.length === 1, 'the group has lost its dead member')
  })

  await check('subscriptions go on where they stood', async () => {
    const described = await Promise.all(
      ['billing', 'paused', 'done', 'picky'].map((name) => system.subscription(Orders, name).describe(bounded)),
    )
    assertHas(described, [
      { waiting: 4, expired: 0 },
      { waiting: 5, isPaused: true },
      { waiting: 0 },
      { waiting: 5, failed: 1 },
    ])
    assertHas(await Array.fromAsync(system.subscription(Orders, 'picky').failed()), [
      { key: 'ana', value: { id: 1 }, attempts: 1 },
    ])
    await system.publish(Orders, { id: 3 }, { key: 'ana', id: 'order-3' })
    await system.publish(Orders, { id: 7 }, { key: 'ana' })
    await system.subscription(Orders, 'paused').resume()
    const read = async (as: string) => {
      const stop = new AbortController()
      const seen = []
      for await (const { id, note } of system.subscribe(Orders, { as, signal: stop.signal })) {
        assert.equal(note, id === 6 ? largeText('order') : undefined)
        seen.push(id)
        if (id === 7) stop.abort()
      }
      return seen.join('')
    }
    assert.deepEqual(await Promise.all(['billing', 'paused', 'done', 'killed', 'new'].map(read)), [
      '34567',
      '234567',
      '7',
      '1234567',
      '1234567',
    ])
    assert.equal(await system.subscription(Orders, 'picky').retry('all'), 1)
  })

  await check('objects have their state and their answered keys', async () => {
    await shop.serveAccounts(system)
    assert.deepEqual(await account('ana').get(undefined, bounded), { balance: 90, rung: 0, notes: shop.values })
    assert.equal((await account('large').get()).notes, largeText('state'))
    assert.ok(given('nameless').equals((await account('holder').get()).notes as Capability))
    assert.equal(await account('ana').pay(100, { key: 'payment-1' }), 100)
    await assert.rejects(account('ana').pay(5, { key: 'payment-1' }), { code: 'key-reused' })
    assert.deepEqual(
      await system.transaction(async (tx) => [await tx.open(Account, '/accounts/ben').pay(1)], { key: 'transfer-1' }),
      [90, 30],
    )
    assert.deepEqual([await account('ana').pay(1), await account('ben').pay(1)], [91, 31])
    assert.equal(await (await shop.serveMeter(system)).add(1, bounded), 71)
  })

  await check('capabilities of objects keep their rights and revocations', async () => {
    assert.equal((await system.open(Account, given('reader')).get()).rung, 0)
    await assert.rejects(system.open(Account, given('reader')).pay(1), { code: 'right-missing' })
    await assert.rejects(system.open(Account, given('revoked')).get(), { code: 'capability-revoked' })
  })

  await check('the alarm that is due wakes its object, and the other stays set', async () => {
    await until(() => shop.woken.has('/accounts/soon'), 'the alarm, without any call')
    await until(async () => (await account('soon').get(undefined, bounded)).rung === 1, 'the alarm')
    assert.equal((await account('far').get()).rung, 0)
    assert.match(await cardumen('work', 'objects', '/accounts/far', '--json'), /"ring"/)
  })

  await check('an invitation opens the gateway', async () => {
    assertHas(await listGrants(system), [{ partner: 'acme', path: '/prices', quota: { calls: 100 } }])
    await system.serve(Prices, { of: (item) => item.length, set: () => undefined }, { identity: 'prices' })
    await using gateway = await serveGateway(system, { port: 0 })
    await using partner = await state.join({ home: join(folder, 'partner'), create: true })
    await using _ = await connectGateway(partner, kept.invitation, '/prices', { address: gateway.address })
    assert.equal(await partner.open(Prices, '/prices').of('nail', bounded), 4)
    await assert.rejects(partner.open(Prices, '/prices').set(), { code: 'right-missing' })
    await assert.rejects(connectGateway(partner, kept.revokedInvitation, '/former', { address: gateway.address }), {
      code: /^capability-/,
    })
  })

  // A daemon starts, and nothing else is done for the stored work.
  const upAtMs = Date.now()
  await state.up('--members', '1', '--threads', '2')
  await check('a step that was cut off runs again, and no recorded one', async () => {
    const loop = ['half-done/loop then', 'half-done/loop#2 then']
    assert.deepEqual(await resultOf('half-done'), {
      loop,
      caught: 'RangeError E_STOCK then',
      winner: 'then',
      cut: 'half-done/cut now',
    })
    assert.equal(await resultOf('once'), 'step-interrupted unknown')
  })

  await check('ready runs are taken, and a stored cancellation takes effect', async () => {
    assert.deepEqual(await resultOf('ready'), ['then', 'then'])
    await assert.rejects(resultOf('cancelling'), { code: 'cancelled' })
    for (const key of ['ready', 'cancelling'])
      assertHas((await describe(key)).steps.at(-1), { name: 'after', result: 'now' })
  })

  await check('what has fallen due happens', async () => {
    assert.deepEqual(await resultOf('due'), ['then', 'now'])
    await assert.rejects(resultOf('overdue'), { code: 'timed-out' })
    assert.deepEqual(await Promise.all(['busy-cut', 'busy-next', 'busy-due'].map(resultOf)), [
      'now',
      'next now',
      'due now',
    ])
    assert.deepEqual(linesOf('busy.now').sort(), ['due', 'next'])
  })

  await check('waiting runs get their unread messages', async () => {
    await runs.get('waiting').send('note', 'again', { key: 'note-1' })
    await runs.get('waiting').send('note', 'three')
    for (const key of ['waiting', 'long', 'large', 'parent/free', 'parent/second', 'slow-steps'])
      await runs.get(key).send('go', 'now')
    assert.deepEqual(await resultOf('waiting'), { before: 'then', go: 'now', notes: ['one', 'two', 'three'] })
    assert.deepEqual(
      await resultOf('long'),
      Array.from({ length: 400 }, (_, index) => `${index} then`),
    )
    assert.deepEqual(await resultOf('large'), {
      input: largeText('input'),
      made: `then ${largeText('input')}`,
      sent: largeText('message'),
    })
    assert.deepEqual(await resultOf('parent'), { first: 'first', free: 'parent/free', second: 'second then now' })
    assert.deepEqual(
      [await resultOf('parent/free'), await resultOf('slow-steps')],
      ['free then now', 'queued then now'],
    )
  })

  await check('the paused queue stays paused, then keeps its order', async () => {
    assert.deepEqual(linesOf('mails.now'), [])
    await mails.resume(bounded)
    assert.equal(await resultOf('mail-low'), 'low now')
    // Which of two groups begins is not promised.
    assert.match(linesOf('mails.now').join(' '), /^urgent (a1 b1 a2 b2|b1 a1 b2 a2) a3 low$/)
  })

  await check('schedules fire', async () => {
    const ticksOf = async (name: string) => {
      const { runPrefix: prefix } = await system.schedules.get(`/schedules/${name}`).describe(bounded)
      return (await Array.fromAsync(runs.list({ prefix }))).filter(({ startedAtMs }) => startedAtMs >= upAtMs)
    }
    const { key } = await eventually(async () => (await ticksOf('often'))[0] ?? assert.fail('No tick has started.'))
    assertHas(await resultOf(key), { label: 'often', phase: 'now' })
    const years = new Date(upAtMs).getUTCFullYear() - new Date(kept.writtenAtMs).getUTCFullYear()
    await until(async () => (await ticksOf('yearly')).length === years, 'a run for each missed year')
    assert.deepEqual(await ticksOf('paused'), [])
  })

  await check('the kept service runs from its stored bundle', async () => {
    assertHas(await system.services.whenRunning('/services/thumbs', bounded), {
      copiesWanted: 1,
      copiesReady: 1,
      version: 1,
      digest: kept.digest,
    })
    assert.equal(await system.open(Thumbs, given('thumbs')).make('cat', bounded), 'small blue cat')
    assertHas(await system.services.describe('/services/elsewhere'), {
      state: 'waiting',
      copiesWanted: 2,
      after: ['/services/thumbs'],
      hosts: ['nowhere'],
    })
  })

  await check('what is not due sleeps on, and can be cancelled', async () => {
    for (const key of ['sleeping', 'mail-delayed', 'mail-dead-backoff'])
      assertHas(await describe(key), { state: 'waiting', wakeAtMs: kept.runs[key]?.wakeAtMs })
    await runs.get('sleeping').cancel()
    await assert.rejects(resultOf('sleeping'), { code: 'cancelled' })
    assertHas(await describe('sleeping'), {
      steps: [{ result: 'then' }, { name: 'rest' }, { name: 'clean up', result: 'now' }],
    })
  })

  // From here on, runs are retried and started.
  await check('failed, dead and stopped work can be retried', async () => {
    assert.equal(await runs.get('failed').retry(), true)
    assert.deepEqual(await resultOf('failed'), ['then', 'now'])
    assert.equal(await mails.retryFailed(bounded), 2)
    assert.equal(await resultOf('mail-dead-2'), 'dead-2 now')
    copyFileSync(join(import.meta.dirname, 'moved.ts.txt'), 'moved.ts')
    await runs.get('stopped').retry()
    assert.deepEqual(await resultOf('stopped'), ['then', 'then'])
  })

  await check('stored keys still name their runs, and new work starts', async () => {
    const work = system.import<shop.Work>(pathToFileURL(join(folder, 'work.ts')))
    assert.deepEqual(await (await work.echo.with({ key: 'finished' }).start(shop.values)).result(), shop.values)
    assert.equal(
      await (await work.echo.with({ key: 'finished-large' }).start(largeText('result'))).result(),
      largeText('result'),
    )
    await assert.rejects(work.echo.with({ key: 'finished' }).start('other'), { code: 'run-exists' })
    assert.equal(
      await (await work.job.with({ key: 'mail-sent', queue: mails }).start('mails', 'sent')).result(),
      'sent then',
    )
    assert.equal(await (await work.job.with({ queue: mails }).start('mails', 'new')).result(bounded), 'new now')
    for (const label of ['nightly', 'paused'])
      assertHas(await (await system.schedules.get(`/schedules/${label}`).runNow()).result(bounded), {
        label,
        phase: 'now',
      })
    assert.equal((await account('soon').get()).rung, 1)
  })

  await check('every stored byte verifies, and all can be backed up again', async () => {
    await cardumen('verify')
    await cardumen('backup', 'again.db')
  })
}
