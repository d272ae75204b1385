/** What 0.2.1 stored is whole, and its work goes on when the application starts. */
import assert from 'node:assert/strict'
import { eventually } from '../../support/eventually.ts'
import { until } from '../../support/until.ts'
import { ran } from '../application.ts'
import { assertHas } from '../assert-has.ts'
import { itOpens, timeoutMs } from '../stored-state.ts'
import { Box, farAway, largeValues, longKey, names, serveShop, shop, Task, Uploads, values } from './shop.ts'

itOpens('0.2.1', ['sqlite', 'postgres'], async (state) => {
  const { check, engine } = state
  const system = await state.join()
  const work = system.open(shop)
  const run = (key: string) => system.runs.get(key)
  const resultOf = (key: string) => run(key).result({ timeoutMs })
  const ranOf = (prefix: string): string[] => ran.filter((key) => key.startsWith(prefix)).sort()
  const keysOf = async (runs: AsyncIterable<{ key: string }>): Promise<string[]> =>
    (await Array.fromAsync(runs, ({ key }) => key)).sort()
  const logOf = (key: string): Promise<string[]> => Array.fromAsync(run(key).logs(), ({ text }) => text)
  const doneBefore = await keysOf(system.runs.list({ prefix: 'busy-', state: 'done' }))
  await serveShop(system)

  await check('jobs that were handed out run once more, and finished ones do not', async () => {
    assert.ok(doneBefore.length > 0)
    for (const key of names('busy', 1_000)) assert.equal(await resultOf(key), key)
    assert.deepEqual([...doneBefore, ...ranOf('busy-')].sort(), names('busy', 1_000).sort())
  })

  await check('a running job without steps runs again', async () => {
    assert.deepEqual([await resultOf('slow'), ranOf('slow')], ['slow', ['slow']])
  })

  await check('a job that was cut off keeps its step and its log', async () => {
    assert.deepEqual(await resultOf('cutOff'), ['cutOff/first', 'cutOff/second'])
    assert.deepEqual([ranOf('cutOff/'), await logOf('cutOff')], [['cutOff/second'], ['printed first']])
  })

  await check('a step marked once does not run again', async () => {
    assert.deepEqual([await resultOf('atMostOnce'), ranOf('atMostOnce')], ['step-interrupted', []])
  })

  await check('finished jobs keep their results, steps and logs', async () => {
    assert.equal(await resultOf('single-9'), 'sent to single-9')
    for (const key of names('prints', 300))
      assert.deepEqual([await resultOf(key), await logOf(key)], [key, [`printed ${key}`]])
    assertHas(await run('stepped-11').describe(), {
      state: 'done',
      input: ['stepped-11'],
      steps: [{ name: 'send', result: 'stepped-11/send' }],
    })
    assert.deepEqual(await logOf('stepped-11'), ['printed stepped-11'])
    assert.deepEqual(['mail single', 'prints', 'stepped', 'mixed'].flatMap(ranOf), [])
  })

  await check('finished jobs are counted, found, retried and cleaned', async () => {
    const queue = system.queue('/queues/done')
    const failed = names('mixed', 300)
      .filter((key) => key.endsWith('7'))
      .sort()
    assertHas(await queue.describe({ countDone: true }), { done: 592, failed: 30 })
    assert.deepEqual(
      await keysOf(
        system.runs.list({ queue: '/queues/done', error: 'provider is down', sinceMs: Date.UTC(2026, 0, 1) }),
      ),
      failed,
    )
    await queue.retryFailed()
    for (const key of failed) assert.equal(await resultOf(key), key)
    assert.deepEqual(ranOf('mixed'), failed)
    assert.equal(await system.queue('/queues/busy').clean({ olderThanMs: 0 }), 1_000)
  })

  await check('a long text finds its run', async () => {
    assert.equal(await resultOf(longKey), 'sent to long')
    assert.equal((await work.mail.with({ key: longKey }).start('long')).isNew, false)
  })

  await check('a pause keeps its end, and its jobs run once each', async () => {
    const queue = system.queue('/queues/paused')
    assertHas(await queue.describe(), { pausedUntilMs: farAway })
    assert.deepEqual(ranOf('mail waiting'), [])
    await queue.resume()
    await until(() => ranOf('mail waiting').length >= 20, '20 jobs')
    assert.deepEqual(ranOf('mail waiting'), names('mail waiting', 20).sort())
  })

  await check('jobs of a segment keep their instances', async () => {
    for (const key of names('instances', 20))
      assert.equal(await resultOf(key), `${key}/@${Number((await run(key).describe()).instance) + 1}/send`)
  })

  await check('an attempt that passed its time limit is followed by the next', async () => {
    assert.deepEqual(await resultOf('limited'), [2, 5])
  })

  await check('retention depends on the outcome', async () => {
    await until(() => ran.includes('mail forgotten'), 'the job')
    await until(async () => (await work.mail.with({ key: 'forgotten' }).start('forgotten')).isNew, 'a free key')
    await assert.rejects(resultOf('remembered'), { code: 'handler-failed' })
    assert.equal((await work.refused.with({ key: 'remembered' }).start()).isNew, false)
  })

  await check('emptied jobs stay cancelled until a retry', async () => {
    await assert.rejects(resultOf('emptied-3'), { code: 'cancelled' })
    await run('emptied-3').retry()
    assert.deepEqual([await resultOf('emptied-3'), ranOf('mail emptied')], ['sent to emptied-3', ['mail emptied-3']])
  })

  await check('a delay and a backoff last until they are ended', async () => {
    assert.deepEqual(['mail delayed', 'backsOff'].flatMap(ranOf), [])
    assert.deepEqual([await run('delayed').runNow(), await run('backsOff').runNow()], [true, true])
    assert.deepEqual([await resultOf('delayed'), await resultOf('backsOff')], ['sent to delayed', 'backsOff/load'])
  })

  await check('step.all repeats only the step that was cut off', async () => {
    await run('trip').send('visa', 'granted')
    assert.deepEqual(await resultOf('trip'), {
      hotel: 'trip/trip.hotel.book',
      car: ['trip/trip.car.book', 'trip/trip.car.pay'],
      visa: 'granted',
    })
    assert.deepEqual(ranOf('trip/'), ['trip/trip.car.pay'])
  })

  await check('a race keeps its winner, and its loser has cleaned up', async () => {
    await run('raced').send('word', 'go')
    assert.deepEqual([await resultOf('raced'), ranOf('raced/')], [['paid', 'go'], []])
    await assert.rejects(resultOf('loser'), { code: 'cancelled' })
  })

  await check('a child with its own key and deadline answers its parent', async () => {
    await run('chosen').send('word', 'hola')
    assert.equal(await resultOf('parent'), 'hola')
  })

  await check('an instance keeps its step keys and offsets', async () => {
    const { instance = Number.NaN } = await run('reused').describe()
    await run('reused').send('word', 'go')
    assert.deepEqual(await resultOf('reused'), [`reused/@${instance + 1}/first`, `reused/@${instance + 1}/second`])
    assert.equal(ranOf('reused/').length, 1)
    assertHas(await Array.fromAsync(run('reused').events({ after: instance + 1 })), [{ value: 'after' }])
  })

  await check('a run that has undone its work does not go on as if it had not', async () => {
    if (await run('saga').retry())
      await resultOf('saga').then(() => assert.ok(ran.some((key) => /^saga\/.*reserve/.test(key))))
    else assert.deepEqual(ranOf('saga/'), [])
  })

  await check('a run keeps Buffers, URLs and patterns', async () => {
    assert.equal((await work.values.with({ key: 'values' }).start(values())).isNew, false)
    await run('values').send('word', 'go')
    assert.deepEqual(await resultOf('values'), {
      input: values(),
      recorded: values(),
      large: largeValues(),
      mapped: [1],
      message: values(),
    })
    assert.deepEqual(ranOf('values/'), [])
  })

  await check('an object and a topic keep Buffers, URLs and patterns', async () => {
    assert.deepEqual(await system.open(Box, '/boxes/one').swap(1), values())
    for await (const upload of system.subscribe(Uploads, { as: 'archive' })) return assert.deepEqual(upload, values())
  })

  await check('intervals go on, and ends hold', async () => {
    const schedule = (name: string) => system.schedules.get(`/schedules/${name}`)
    assertHas(await schedule('offer').describe(), { pattern: '0 9 1 1 *', endAtMs: farAway })
    assertHas(await schedule('counted').describe(), { runsLeft: 2 })
    await schedule('counted').resume()
    await until(
      async () => (await schedule('counted').describe()).hasEnded === true && ranOf('mail counted').length === 2,
      'the end',
    )
    await until(() => ranOf('mail poll').length >= 3, 'three polls')
    assert.deepEqual([(await schedule('ended').describe()).hasEnded, ranOf('mail ended')], [true, []])
  })

  await check('an executable, a link, a mapped file and a segment are as they were', async () => {
    assertHas(
      [await system.files.stat('/build.sh'), await system.files.stat('/latest')],
      [{ isExecutable: true }, { isSymbolicLink: true }],
    )
    assert.deepEqual(
      [await system.files.text('/latest'), await system.files.text('/greeting.txt')],
      ['build.sh', 'jello'],
    )
    await system.segments.restore('/memory/prices')
    await using region = await system.map('/memory/prices')
    assert.deepEqual([...(await region.read(499_999, 5))], [0, 1, 2, 3, 0])
  })

  await check('events and semaphores keep their values', async () => {
    assert.deepEqual(
      [await system.event('/signals/loaded').isSet, await system.event('/signals/cleared').isSet],
      [true, false],
    )
    assert.deepEqual(
      [
        await system.semaphore('/signals/items', 0).value,
        await system.semaphore('/signals/slots', 8, { recover: false }).value,
      ],
      [3, 6],
    )
  })

  await check('tuples keep their attempts and failures', async () => {
    const space = system.tuples('/spaces/tasks', Task)
    await (await space.in({ id: 2 }, { attempts: 2, timeoutMs })).fail(new Error('Twice.'))
    const failed = await Array.fromAsync(space.failed(), ({ attempts, reason }) => `${attempts} ${reason}`)
    assert.match(failed.sort().join(), /^1 .*Bad task.*,2 .*Twice/)
    await space.retry('all')
    assert.deepEqual(await space.rd({ id: 1 }, { timeoutMs }), { id: 1 })
  })

  await check('the audit has the actions of an operator', async () => {
    const entries = await Array.fromAsync(system.audit.read(), (entry) => JSON.stringify(entry))
    for (const words of [
      ['"sent"', 'raced'],
      ['"ran-now"', 'backsOff'],
      ['"paused"', '/queues/busy'],
    ])
      assert.ok(
        entries.some((entry) => [...words, 'root'].every((word) => entry.includes(word))),
        words.join(' '),
      )
  })

  if (engine !== undefined)
    await check('starts that were committed in a transaction keep their options', async () => {
      await eventually(() => run('staged').describe())
      assert.deepEqual([await resultOf('staged'), await resultOf('single-0')], [[2, 5], 'sent to single-0'])
    })
})
