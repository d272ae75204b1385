/** What 0.5.0 added to the state is whole, and its work goes on when the application's next release starts. */
import assert from 'node:assert/strict'
import { defineWork } from 'cardumen'
import { until } from '../../support/until.ts'
import { names, serveShop } from '../0.3.0/shop.ts'
import { ran } from '../application.ts'
import { assertHas } from '../assert-has.ts'
import { runIn } from '../shell-script.ts'
import { itOpens, timeoutMs } from '../stored-state.ts'
import { Account, annex, deskOf, flows, keyOf, loopOf, serveAccounts } from './desk.ts'
import { build, change, inSystem, onDisk } from './tree.ts'

itOpens('0.5.0', ['sqlite', 'postgres', 'backup'], async (state) => {
  const { cardumen, check, checkMounted, folder, way } = state
  const system = await state.join({ release: '2' })
  const { files } = system
  const run = (name: string) => system.runs.get(keyOf(name))
  const queue = (name: string) => system.queue(`/queues/${name}`)
  const ranOf = (prefix: string): string[] =>
    ran.filter((line) => line.startsWith(prefix)).map((line) => line.slice(prefix.length))
  const listed = (name: string) => Array.fromAsync(system.runs.list({ prefix: keyOf(name) }))
  const desk = system.open(defineWork<ReturnType<typeof deskOf>>('desk'))
  // On a server, the killed writer owns the directory until its lease has expired.
  await system.directory.lookup('/tree', { timeoutMs: 2 * timeoutMs })

  await check('before any worker has started, a start by name gets the stored declaration', async () => {
    assertHas(await (await desk.ship.start({ id: 4, tenant: 'zeta' })).describe(), {
      key: keyOf('ship-4'),
      queue: '/queues/desk',
      group: 'zeta',
      tags: ['tenant:zeta'],
      attempts: 4,
    })
    assert.equal((await desk.ship.start({ id: 3, tenant: 'acme' })).isNew, false)
    assertHas(await queue('desk').describe(), { concurrency: 2, ready: 3 })
  })
  await system.serve(deskOf(2))
  await system.serve(loopOf(2))
  await system.serve(annex)
  await system.serve(flows)
  for (const name of ['desk', 'handlers', 'quotes']) await queue(name).resume()

  await check('a queue remembers its limits from before the declared ones', () =>
    until(async () => (await queue('desk').describe()).concurrency === 7, 'those limits'),
  )

  await check('runs keep their settings, and a generated key leads to the declared one', async () => {
    // The first generated key had ended, and is kept for only seven days.
    const keys = [
      (JSON.parse(await files.text('/generated.json')) as string[])[1]!,
      ...[1, 2, 3, 4].map((id) => keyOf(`ship-${id}`)),
    ]
    assert.deepEqual(
      [await Array.fromAsync(keys, (key) => system.runs.get(key).result()), ranOf('ship ').sort()],
      [
        [1, 3, 1, 4, 4],
        ['2', '3', '4'],
      ],
    )
  })

  await check('a schedule keeps what it was given, and takes the rest from the new release', async () => {
    const fired = await system.schedules.get('/schedules/desk').runNow()
    assertHas([await fired.result(), await fired.describe()], [5, { queue: '/queues/reports-2', tags: ['given'] }])
  })

  for (const name of ['cut', 'queued', 'coming', 'missed'])
    await check(`the failure handler of "${name}" runs once, with its arguments`, async () => {
      await until(async () => (await listed(`${name}/`))[0]?.state === 'done', 'its end')
      assert.deepEqual(ranOf(`handled ${keyOf(name)} `), [
        ...(name === 'cut' ? [] : ['first']),
        `${name === 'missed' ? 'timed-out' : 'handler-failed'} load(${name}.csv) acme`,
      ])
    })

  await check('a cancellation with descendants still reaches what its cleanup starts', async () => {
    for (const name of ['sealed', 'sealed/started']) await assert.rejects(run(name).result(), { code: 'cancelled' })
    assert.deepEqual(ranOf(keyOf('sealed/')), ['sweep', 'called'])
  })

  await check('descendants are found at any depth, and below removed runs', async () => {
    assertHas(await system.runs.cancel(keyOf(`deep${'/n'.repeat(9)}`), { descendants: true }), {
      cancelled: [keyOf(`deep${'/n'.repeat(20)}`)],
    })
    assertHas(await system.runs.cancel({ tag: 'orphan' }, { descendants: true }), { cancelled: [keyOf('orphan/n/n')] })
  })

  await check('a run that has moved aside is retried with its messages, or deleted with its former key', async () => {
    const moved = system.runs.get(
      (await listed('batch')).find(({ movedFrom, keepsMessages }) => keepsMessages && movedFrom === keyOf('batch'))!
        .key,
    )
    assert.deepEqual(
      [await moved.retry(), await moved.result(), (await run('batch').describe()).state],
      [true, [keyOf('batch'), 'read', 'unread'], 'waiting'],
    )
    await run('erased').cancel({ force: true })
    assertHas([await system.runs.delete(keyOf('erased')), await listed('erased')], [{ deleted: 2 }, []])
  })

  await check('only a repeatable step is retried after an undo, under a new key', async () => {
    assert.deepEqual(
      [await run('never').retry(), await run('always').retry(), await run('later').retry()],
      [false, true, true],
    )
    for (const name of ['always', 'later', 'retried']) {
      await run(name).result()
      assert.deepEqual(
        [name, ranOf(keyOf(`${name}/`)).map((key) => key === 'charge' || key === 'quote')],
        [name, [false, false]],
      )
    }
  })

  await check('a skipped refund, a discarded result and a doubtful fork stay named', async () => {
    assert.match((await run('skips').describe()).problem ?? '', /"refund"/)
    assert.match((await run('rents').describe()).problem ?? '', /"rent"/)
    assert.match((await run('warned').describe()).warning ?? '', /give back/)
  })

  await check('a loop whose body was edited goes on', async () => {
    for (const word of ['go', 'on']) await run('edited').send('word', word)
    assert.deepEqual(await run('edited').result(), ['zero', 'one', 'two'])
  })

  await check('a job that an earlier kill has interrupted keeps its place', async () => {
    await serveShop(system)
    await queue('interrupted').resume()
    for (const key of names('interrupted', 3)) await system.runs.get(key).result()
    assert.deepEqual(ranOf('interrupted-'), ['head', '0', '1', '2'])
  })

  await check('moved objects keep their state to themselves', async () => {
    await serveAccounts(system)
    for (const path of ['/accounts/ana', '/branch/ben'])
      await assert.rejects(system.open(Account, path).pay(1), { code: 'name-clash' })
    // Its name was removed, so the state waits for the upgrade step of the changelog.
    await assert.rejects(system.open(Account, '/accounts/eva').pay(1), { code: 'name-clash' })
    await cardumen('enter', '--restore', '/accounts/eva')
    for (const path of ['/accounts/anna', '/closed/ben', '/accounts/eva'])
      assert.equal(await system.open(Account, path).pay(1), 6)
  })

  const model = `${folder}/model`
  async function assertLikeModel(lines: string[]): Promise<void> {
    const wanted = await onDisk(model)
    assert.deepEqual([[...new Set(lines).symmetricDifference(new Set(wanted))], lines.length], [[], wanted.length])
  }
  await runIn(model, build)
  await check('a tree that a mount wrote has its names, bytes, links, modes and times', async () =>
    assertLikeModel(await inSystem(files, '/tree')),
  )

  await check('a conflict keeps both versions, and stays listed', async () => {
    const name = (await Array.fromAsync(files.list('/drafts'), ({ name }) => name)).find((name) =>
      name.startsWith('notes.conflict-'),
    )!
    assert.deepEqual(
      [await files.text('/drafts/notes'), await files.text(`/drafts/${name}`)],
      ['won   was\n', 'lost  was\n'],
    )
    // On a busy machine, status leaves parts unchecked.
    await until(async () => (await state.command('status', '--json')).stdout.includes(name), 'its problem')
  })

  await checkMounted('a mount shows that tree, and changes it as a disk would', async () => {
    const unmount = await state.mount(`${folder}/whole`)
    await assertLikeModel(await onDisk(`${folder}/whole/tree`))
    for (const tree of [model, `${folder}/whole/tree`]) await runIn(tree, change)
    await assertLikeModel(await onDisk(`${folder}/whole/tree`))
    await unmount()
  })

  if (way === 'sqlite')
    await checkMounted('the next mount stores the new, edited and rewritten files of a killed one', async () => {
      const unmount = await state.mount(`${folder}/drafts`, '--root', '/drafts')
      await until(async () => (await files.text('/drafts/new')) !== '', 'the spool')
      await unmount()
      assertHas(
        [
          await Array.fromAsync(['new', 'edited', 'rewritten'], (name) => files.text(`/drafts/${name}`)),
          await files.stat('/drafts/new'),
        ],
        [['spool', 'spool was\n', 'spool'], { mode: 0o600 }],
      )
    })

  await check('the tree is whole after a collection, for a member that has cached nothing', async () => {
    for (const command of ['collect', 'verify']) await cardumen(command)
    await using other = await state.join()
    await assertLikeModel(await inSystem(other.files, '/tree'))
  })

  const outputs = (...names: string[]) =>
    Array.fromAsync(names, (name) => files.text(`/study/out/${name}`).catch(() => 'none'))
  await check('a sweep keeps its output files and its count of failures', async () => {
    await state.up('--members', '1', '--cores', '4', '--resource', 'gpu=2')
    assert.equal((await state.command('wait', 'pool-study')).code, 9)
    assert.deepEqual(await outputs('1.txt', '2.txt.err', '3.txt.~1~', '3.txt', '4.txt.err', '12.txt'), [
      'result 1\n',
      'broken 2\n',
      'half\n',
      'result 3\n',
      'broken 4\n',
      'none',
    ])
    await files.put('/study/mended', '')
    await cardumen('retry', 'pool-study', '--wait')
    // The item 1 may be repeated, since its run has expired before the sweep could record its success.
    assert.deepEqual(await outputs('3.txt.~2~', '2.txt', '4.txt', '12.txt'), [
      'none',
      'result 2\n',
      'result 4\n',
      'result 12\n',
    ])
  })

  await check('by now, no failure has got a second handler, and none from before the declaration a first', async () => {
    assert.deepEqual(
      await Array.fromAsync(
        ['early', 'done', 'cut', 'queued', 'coming', 'missed'],
        async (name) => (await listed(`${name}/`)).length,
      ),
      [0, 1, 1, 1, 1, 1],
    )
  })
})
