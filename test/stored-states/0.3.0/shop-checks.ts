/** The checks of the shop's runs, files and programs. The states of 0.3.0 and 0.4.0 both have them, in different tables. */
import assert from 'node:assert/strict'
import { createHash } from 'node:crypto'
import type { System } from 'cardumen'
import { until } from '../../support/until.ts'
import { century, ran } from '../application.ts'
import { assertHas } from '../assert-has.ts'
import { type StoredState } from '../stored-state.ts'
import { journal, measurement, names, newMeasurement, payload, token, tokensCount } from './shop.ts'
import { runsOf } from './shop-runs.ts'

/**
 * Call this before any worker has started. Resolves to the keys of the busy jobs that were done at the kill.
 * @param isOfShop - tells the keys of the shop from those of another application in the same state.
 */
export async function checkRestingShop(
  { check }: StoredState,
  system: System,
  isOfShop: (key: string) => boolean = () => true,
): Promise<ReadonlySet<string>> {
  const { run, queue, found } = runsOf(system)
  await check('runs are found and described before any worker has started', async () => {
    assert.deepEqual(await found({ tag: 'busy' }), names('busy', 600).sort())
    assert.deepEqual(await found({ queue: '/queues/ranked', state: 'ready' }), names('rank', 256).sort())
    assert.deepEqual((await found({ state: 'failed' })).filter(isOfShop), [
      'dead',
      'family',
      'family/one',
      'family/two',
      'forked',
      'the-fork',
      'undo-fails',
      'undone',
      'unstorable',
    ])
    assert.deepEqual(
      [await found({ functionName: 'postponed' }), await found({ text: 'claimed claimed' })],
      [['postponed'], ['claimed-head']],
    )
    assert.deepEqual(await found({ queue: '/queues/later', error: 'provider is down' }), ['jitter'])
    for (const key of ['busy-0', 'busy-400', 'busy-599'])
      assertHas(await run(key).describe(), { input: [payload(key)], tags: ['busy'] })
    assertHas(await queue('ranked').describe(), { isPaused: true, ready: 256 })
  })
  return new Set(await found({ prefix: 'busy-', state: 'done' }))
}

/**
 * Call this when the system serves the shop. It leaves a daemon running.
 * @param upOptions - those of `cardumen up` for that daemon.
 */
export async function checkWorkingShop(
  state: StoredState,
  system: System,
  doneBefore: ReadonlySet<string>,
  upOptions: readonly string[] = [],
): Promise<void> {
  const { cardumen, check, checkMounted, folder } = state
  const { files } = system
  const { work, run, queue, resultOf, resultsOf, ranOf, found, answer, hurry, lastIn } = runsOf(system)
  measurement.current = newMeasurement()
  await check('claimed and ready jobs run once, with their arguments, and finished ones do not', async () => {
    assert.ok(doneBefore.size > 300 && !doneBefore.has('busy-400'))
    for (const key of names('busy', 600)) {
      assert.equal(await resultOf(key), payload(key))
      const count = ran.filter((each) => each === key || each === `${key}/first`).length
      assert.ok(
        doneBefore.has(key) ? count === 0 : key.endsWith('5') ? count <= 1 : count === 1,
        `${key} ran ${count} times`,
      )
    }
    await until(async () => (await queue('busy').describe({ countDone: true })).done === 600, 'the count')
    assert.equal(await queue('busy').clean(), 600)
  })

  for (const name of ['claimed', 'interrupted'])
    await check(`a job that is ${name} keeps its place and its attempt`, async () => {
      await queue(name).resume()
      await resultsOf(names(name, 3))
      assert.deepEqual(
        [await resultOf(`${name}-head`), ranOf(name)],
        [
          [1, payload(name)],
          [`${name}-head`, ...names(name, 3)],
        ],
      )
    })

  await check('crashes stay counted', async () => {
    for (const key of ['crashes-1', 'crashes-2']) {
      await assert.rejects(resultOf(key), { code: 'run-stopped' })
      assert.deepEqual([ranOf(key), await run(key).retry(), await resultOf(key)], [[], true, [1, '']])
    }
  })

  await check('256 priorities keep their order, also against a new job', async () => {
    await work.job.with({ queue: queue('ranked'), priority: 99 }).start('rank-new')
    await queue('ranked').resume()
    await resultsOf(names('rank', 256))
    assert.deepEqual(ranOf('rank'), names('rank', 256).toSpliced(100, 0, 'rank-new'))
  })

  await check('groups take turns, and each keeps its order', async () => {
    await queue('turns').resume()
    await until(() => ranOf('turn ').length === 12, '12 jobs')
    assert.equal(
      ranOf('turn ')
        .map((key) => key.at(-1))
        .join(''),
      '000111222333',
    )
  })

  await check('a group keeps its own concurrency', async () => {
    const { most, release } = measurement.current
    await queue('plans').resume()
    await until(() => (most['large'] ?? 0) >= 3 && most['small'] !== undefined, 'four jobs')
    await lastIn('plans')
    release.resolve()
    await resultsOf([...names('large', 6), ...names('small', 6)])
    assert.deepEqual(most, { large: 3, small: 1 })
  })

  await check('the rate of a queue remembers what was used', async () => {
    await queue('rated').resume()
    await resultOf('rated-0')
    // If the queue had forgotten its use, three jobs would have begun together, before this one.
    await lastIn('unlimited')
    assert.deepEqual(ranOf('rated'), ['rated-0'])
    await system.queue('/queues/rated', { concurrency: 4, rate: null }).describe()
    await resultsOf(names('rated', 4))
  })

  await check('the rates of groups remember what was used', async () => {
    await queue('quotas').resume()
    await resultsOf(names('paid', 2))
    await lastIn('quotas')
    assert.deepEqual([ranOf('free'), ranOf('paid').sort()], [[], names('paid', 2)])
    for (const group of ['free', 'paid'])
      await queue('quotas').setGroupLimits(group, { rate: { calls: 100, perMs: 1_000 } })
    await resultsOf([...names('free', 4), ...names('paid', 4)])
  })

  await check('a waiting job keeps its slot', async () => {
    await lastIn('kept')
    assert.deepEqual(
      [ranOf('slot-'), await answer('slot-holder'), await resultOf('slot-waiter')],
      [[], 'go', 'slot-waiter'],
    )
  })

  await check('what came due meanwhile happens', async () => {
    assert.deepEqual([await resultOf('overdue'), await resultOf('naps')], ['overdue', 'naps/after'])
    await assert.rejects(resultOf('deadline'), { code: 'timed-out' })
    assert.deepEqual(['overdue', 'naps', 'deadline'].flatMap(ranOf), [
      'overdue',
      'naps/after',
      'deadline/b undone',
      'deadline/a undone',
    ])
  })

  await check('dates, delays and backoffs last until they are ended', async () => {
    assert.deepEqual(['dated', 'delayed', 'heavy', 'jitter'].flatMap(ranOf), [])
    assert.deepEqual(await Array.fromAsync(['dated', 'delayed', 'heavy', 'jitter'], hurry), [
      'dated',
      'delayed',
      payload('heavy', 200_000),
      [2, 3],
    ])
    assertHas(await answer('sleeps'), { name: 'word' })
  })

  await check('a postponed job or step has used no attempt', async () => {
    assert.deepEqual([ranOf('postponed'), await hurry('postponed')], [[], 1])
    assert.deepEqual([ranOf('polls'), await hurry('polls'), ranOf('polls')], [[], ['polls/first', 1], ['polls/check']])
  })

  await check('a stored start is repeated, defended and replaced', async () => {
    const job = work.job.with({ key: 'replaced' })
    assert.equal((await job.start('replaced')).isNew, false)
    await assert.rejects(job.start('other'), { code: 'run-exists' })
    assert.deepEqual(
      [await (await job.with({ replace: 'pending' }).start('other')).result(), ranOf('replaced')],
      ['other', []],
    )
  })

  await check('a debounce, a throttle and a schedule go on', async () => {
    const [pending = ''] = await found({ tag: 'digest' })
    assertHas(await run(pending).describe(), { input: ['digest 2'] })
    assert.equal(
      (await work.job.with({ queue: queue('later'), debounce: { key: 'digest', periodMs: century } }).start('digest 3'))
        .key,
      pending,
    )
    assert.deepEqual([await hurry(pending), ranOf('digest')], ['digest 3', ['digest 3']])
    assertHas(
      await (await work.job.with({ throttle: { key: 'sync', periodMs: century } }).start('sync 2')).describe(),
      { state: 'waiting' },
    )
    assert.equal(await (await system.schedules.get('/schedules/yearly').runNow()).result(), 'yearly')
  })

  await check('a saga that was cut off in an undo finishes its undos', async () => {
    await assert.rejects(resultOf('cut-off'), { code: 'handler-failed' })
    assert.deepEqual(ranOf('cut-off'), ['cut-off/b undone', 'cut-off/a undone'])
  })

  await check('a branch that was cut off in an undo finishes it', async () => {
    await assert.rejects(resultOf('branches'), { code: 'handler-failed' })
    assert.deepEqual(ranOf('branches'), ['branches/trip.hotel.book undone'])
  })

  await check('a retry repeats undone steps under new keys, and not after a failed undo', async () => {
    assert.equal(await run('undone').retry(), true)
    await resultOf('undone')
    assert.deepEqual([ranOf('undone').length, ranOf('undone').filter((key) => /^undone\/[abc]$/.test(key))], [4, []])
    assert.ok((await run('undo-fails').describe()).problem)
    assert.deepEqual([await run('undo-fails').retry(), ranOf('undo-fails')], [false, []])
  })

  await check('a cancellation undoes stored steps, and one that was under way goes on', async () => {
    await run('booked').cancel()
    for (const key of ['booked', 'cleans', 'lateSuccess']) await assert.rejects(resultOf(key), { code: 'cancelled' })
    assert.deepEqual(['booked', 'cleans', 'lateSuccess'].flatMap(ranOf), [
      'booked/b undone',
      'booked/a undone',
      'cleans/lock',
      'cleans/a undone',
      'lateSuccess/pay undone',
    ])
  })

  await check('a queued child wakes its parent, which shows its events', async () => {
    assert.deepEqual([await answer('parent/child'), await resultOf('parent'), ranOf('parent')], ['go', 'go', []])
    assertHas(await Array.fromAsync(run('parent').events({ children: true })), [
      { value: 'from the child', child: 'parent/child' },
    ])
  })

  await check('one retry reaches all failed children', async () => {
    assert.deepEqual(
      [await run('family').retry(), await resultOf('family')],
      [true, ['family/one/load', 'family/two/load']],
    )
  })

  await check('messages keep their order and their keys, and a continued run its arguments', async () => {
    for (const key of ['read', 'unread', 'last']) await run('inbox').send('item', key, { key })
    assert.deepEqual(await answer('inbox'), ['read', 'unread', payload('large', 100_000), 'last'])
    await run('ledger').send('word', 'two')
    assert.deepEqual(await answer('ledger'), ['one', 'two', 'go'])
  })

  await check('trimmed events say what is missing, and go on', async () => {
    const read = (options: { tail?: number; fromStep?: string; after?: number }) =>
      Array.fromAsync(run('chat').events({ follow: false, ...options }))
    const kept = await read({})
    const missed = tokensCount - kept.length
    assert.ok(missed > 0 && kept.length > 80)
    assertHas(kept[0], { missed })
    assert.ok(kept.every((event, index) => event.kind !== 'drop' && event.value === token(missed + index)))
    assertHas([await read({ tail: 1 }), (await read({ fromStep: 'turn 50' })).length], [[{ step: 'turn 109' }], 60])
    await assert.rejects(read({ after: 1 }), { code: 'compacted' })
    assertHas(await run('chat').describe(), { progress: { turns: tokensCount } })
    await answer('chat')
    assertHas(await read({ after: kept.at(-1)!.offset }), [{ value: 'bye' }])
  })

  await check('registered classes, toJSON and the brand of an error come back', async () => {
    assert.deepEqual([await answer('classes'), ranOf('classes')], [['19.90', 12, 'as text', true], []])
  })

  await check('a step whose result could not be stored does not run again', async () => {
    assert.deepEqual(
      [await run('unstorable').retry(), await resultOf('unstorable'), ranOf('unstorable')],
      [true, [1, 2], []],
    )
  })

  await check('a fork is remembered', async () => {
    await queue('dead').retryFailed({ unless: ['forked'] })
    assert.deepEqual([await resultOf('dead'), (await run('forked').describe()).state], ['dead/load', 'failed'])
  })

  await check('a run is deleted with its child, and a deleted one stays so', async () => {
    assert.equal(await resultOf('customer-7'), payload('seven', 100_000))
    assertHas(await system.runs.delete({ tag: 'customer:7' }), { deleted: 2, kept: [] })
    assert.deepEqual(await found({ prefix: 'customer' }), [])
  })

  await check('files that share bytes keep them, with their holes and modes', async () => {
    const patched = `${journal(0).slice(0, 100)}PATCH${journal(0).slice(105, 250_000)}`.padEnd(1_000_000, '\0') + 'end'
    assert.ok((await files.text('/logs/copy')) === journal(10))
    assertHas(
      [await files.stat('/logs'), await files.stat('/logs/journal')],
      [{ mode: 0o750 }, { mode: 0o640, digest: createHash('sha256').update(journal(30)).digest('hex') }],
    )
    await using file = await files.open('/logs/journal', { mode: 'write' })
    await file.append('line-30\n')
    await system.standard('/logs/copy').destroy()
    await files.remove('/logs/copy')
    for (const command of ['collect', 'verify']) await cardumen(command)
    assert.ok((await files.text('/logs/journal')) === journal(31) && (await files.text('/logs/patched')) === patched)
  })

  await check('detached programs resume from their checkpoints, and a frozen one only when asked', async () => {
    await state.up(...upOptions)
    await resultOf('detached')
    await assert.rejects(files.text('/frozen/result'))
    await cardumen('freeze', 'frozen', '--undo')
    await resultOf('frozen')
    for (const name of ['detached', 'frozen']) {
      assert.equal(await files.text(`/${name}/result`), '41 green tea\n')
      assert.match(await cardumen('logs', name), /begun[^]*resumed/)
    }
  })

  if (state.wasPostgres)
    await check('starts that were committed in a transaction keep their options', async () => {
      await until(async () => (await found({ prefix: 'staged' })).length === 2, 'the staged starts')
      assertHas(await run('staged').describe(), { state: 'waiting', priority: 255, group: 'acme' })
      assert.deepEqual(
        [await resultOf('staged-now'), await hurry('staged'), ranOf('staged')],
        ['staged-now', 'staged', ['staged-now', 'staged']],
      )
    })
  else
    await checkMounted('the next mount stores what a killed one had in its spool', async () => {
      const unmount = await state.mount(`${folder}/mount`)
      await until(async () => (await files.text('/spooled')) !== 'stored\n', 'the append')
      await unmount()
      assert.equal(await files.text('/spooled'), 'stored\nspooled\n')
    })
}
