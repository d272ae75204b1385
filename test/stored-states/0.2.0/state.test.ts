/** What 0.2.0 stored is whole, and its work goes on when the application starts. */
import assert from 'node:assert/strict'
import { until } from '../../support/until.ts'
import { century, ran } from '../application.ts'
import { assertHas } from '../assert-has.ts'
import { itOpens, timeoutMs } from '../stored-state.ts'
import { Account, large, names, Orders, serveShop, shop, Task } from './shop.ts'

itOpens('0.2.0', ['sqlite', 'postgres'], async (state) => {
  const { check, engine } = state
  const system = await state.join({ release: '1' })
  await serveShop(system)
  const work = system.open(shop)
  const run = (key: string) => system.runs.get(key)
  const resultOf = (key: string) => run(key).result({ timeoutMs })

  await check('a step that was cut off runs again, and no other', async () => {
    assert.equal(await resultOf('cutOff'), 'continued')
    assert.deepEqual(
      ran.filter((key) => key.startsWith('cutOff/')),
      ['cutOff/second'],
    )
  })

  await check('a run replays its records, a patch, a map and an error class', async () => {
    await run('order').send('packed', 'cleo')
    assert.deepEqual(await resultOf('order'), {
      receipt: 'receipt 42',
      way: 'by air',
      labels: ['label ana', 'label ben'],
      declined: true,
      packer: 'cleo',
    })
    assert.deepEqual(
      ran.filter((key) => key.startsWith('order/')),
      [],
    )
    assert.deepEqual(
      (await Array.fromAsync(system.runs.list({ tag: 'tenant:acme' }))).map(({ key }) => key),
      ['order'],
    )
  })

  await check('a parent gets the result of its child', async () => {
    const [child] = await Array.fromAsync(system.runs.list({ prefix: 'parent', functionName: 'child' }))
    await run(child?.key ?? '').send('word', 'hola')
    assert.equal(await resultOf('parent'), 'child said hola')
  })

  await check('a sleeper sleeps on', async () => {
    assertHas(await run('sleeper').describe(), { state: 'waiting' })
  })

  await check('a token from the stored progress completes its run', async () => {
    const { token } = (await run('webhook').describe()).progress as { token: string }
    await system.runs.completeToken(token, 'paid')
    assert.equal(await resultOf('webhook'), 'paid')
  })

  await check('a run keeps its events, logs and large result', async () => {
    assertHas(await Array.fromAsync(run('chat').events()), [{ value: 'ho' }, { value: 'la' }])
    assertHas(await Array.fromAsync(run('chat').logs()), [{ text: 'asking the model' }])
    assert.equal(await resultOf('chat'), large('answer'))
  })

  await check('a failed run can be retried', async () => {
    await assert.rejects(resultOf('flaky'), { code: 'handler-failed' })
    await run('flaky').retry()
    assert.equal(await resultOf('flaky'), 'accepted')
  })

  await check('a pinned function finishes in its release', async () => {
    await run('trial').send('ended', 'over')
    assert.equal(await resultOf('trial'), 'pinned, over')
  })

  await check('a pinned module finishes from its bundle', async () => {
    await system.offerRun()
    await run('bundled').send('ended', true)
    assert.equal(await resultOf('bundled'), 'first offer for ana')
  })

  await check('finished jobs keep their keys and results', async () => {
    assert.equal(await resultOf('done-63'), 'sent to done-63')
    assertHas(await work.mail.with({ queue: '/queues/done' }).startMany(names('done'), (to) => ({ key: to })), {
      started: 0,
      existing: 100,
    })
  })

  await check('waiting jobs run once each, but for the cancelled one', async () => {
    const mails = (): string[] => ran.filter((name) => /^mail (plain|keyed|grouped|done)-/.test(name)).sort()
    assert.deepEqual(mails(), [])
    await system.queue('/queues/paused').resume()
    await until(() => mails().length >= 299, '299 jobs')
    assert.equal(await resultOf('keyed-99'), 'sent to keyed-99')
    assert.deepEqual(
      mails(),
      ['plain', 'keyed', 'grouped']
        .flatMap(names)
        .filter((to) => to !== 'keyed-7')
        .map((to) => `mail ${to}`)
        .sort(),
    )
  })

  await check('a kept slot is still kept', async () => {
    assert.ok(!ran.includes('mail waiter'))
    await run('slot-holder').send('word', 'go')
    assert.equal(await resultOf('slot-waiter'), 'sent to waiter')
  })

  await check('a debounced start joins the stored run', async () => {
    const [pending] = await Array.fromAsync(system.runs.list({ tag: 'digest' }))
    assert.equal(
      (await work.mail.with({ debounce: { key: 'digest', periodMs: century } }).start('second')).key,
      pending?.key,
    )
  })

  await check('a schedule keeps its function and arguments', async () => {
    assert.equal(
      await (await system.schedules.get('/schedules/yearly').runNow()).result({ timeoutMs }),
      'sent to yearly',
    )
  })

  await check('an object keeps its state and its answered key', async () => {
    const ana = system.open(Account, '/accounts/ana')
    assert.deepEqual([await ana.pay(100, { key: 'payment' }), await ana.pay(1)], [100, 101])
  })

  await check('a topic keeps its messages and their ids', async () => {
    for (const id of [2, 3]) await system.publish(Orders, { id }, { id: `order-${id}` })
    const ids = []
    for await (const { id } of system.subscribe(Orders, { as: 'billing' })) if (ids.push(id) === 3) break
    assert.deepEqual(
      ids.toSorted((left, right) => left - right),
      [1, 2, 3],
    )
  })

  await check('tuples are there, also the one that was taken', async () => {
    const space = system.tuples('/spaces/tasks', Task)
    for (const id of [1, 2]) assert.deepEqual(await space.rd({ id }, { timeoutMs }), { kind: 'task', id })
  })

  await check('a segment of memory keeps its bytes', async () => {
    await system.segments.restore('/memory/prices')
    await using region = await system.map('/memory/prices')
    assert.deepEqual([...(await region.read(4_999_999, 5))], [0, 1, 2, 3, 0])
  })

  await check('a large file keeps its bytes', async () => {
    assert.equal(await (await system.files.open('/large.txt')).text(), large('file'))
  })

  if (engine !== undefined)
    await check('a start that was committed in a transaction', async () => {
      await until(() => ran.includes('mail staged'), 'the staged start')
      assert.equal(await resultOf('staged'), 'sent to staged')
    })
})
