/** What 0.4.0 stored in the run store of each engine is whole, and its work goes on. The test reads the views, but no table. */
import assert from 'node:assert/strict'
import { Capability } from 'cardumen'
import { connectGateway, serveGateway } from 'cardumen/gateway'
import pg from 'pg'
import { until } from '../../support/until.ts'
import { names, serveShop } from '../0.3.0/shop.ts'
import { checkRestingShop, checkWorkingShop } from '../0.3.0/shop-checks.ts'
import { runsOf } from '../0.3.0/shop-runs.ts'
import { assertHas } from '../assert-has.ts'
import { itOpens, timeoutMs } from '../stored-state.ts'
import { Carts, serveCarts } from './carts.ts'
import { factsOf, type Kept, ledger, mailWith, oddKeys, trips } from './trips.ts'
import { selectAsSupport } from './views.ts'

itOpens('0.4.0', ['sqlite', 'postgres', 'etcd', 'backup'], async (state) => {
  const { cardumen, check, engine, way } = state
  ledger.pool = engine === undefined ? undefined : new pg.Pool({ connectionString: engine })
  await using _ = { [Symbol.asyncDispose]: async () => await ledger.pool?.end() }
  const system = await state.join({ release: '2' })
  const { files } = system
  const { run, queue, resultOf, resultsOf, ranOf, found, answer, hurry } = runsOf(system)

  const doneBefore = await checkRestingShop(state, system, (key) => !/^(trip|pool)/.test(key))
  // On a server, the killed writer owns the directory until its lease has expired.
  await system.directory.lookup('/kept.json', { timeoutMs: 2 * timeoutMs })
  const kept = JSON.parse(await files.text('/kept.json')) as Kept
  await check('resting runs keep their states, times, settings, steps and debts', async () => {
    assert.ok(kept.runs.length >= 60)
    for (const facts of kept.runs) assertHas(await factsOf(system, facts.key), facts)
    assert.deepEqual(
      await found({ owesUndos: true, state: 'failed', prefix: 'trip' }),
      kept.runs.flatMap(({ key, state, owed }) => (state === 'failed' && owed.length > 0 ? key : [])).sort(),
    )
  })

  await check('a kept cursor continues its search', async () => {
    const pages = await Array.fromAsync(system.runs.search({ tag: 'found', cursor: kept.search.cursor }))
    assert.deepEqual(
      [kept.search.rest.length, pages.flatMap(({ runs }) => runs.map(({ key }) => key))],
      [6, kept.search.rest],
    )
  })
  const rows = (query: string) => selectAsSupport(state, query)
  if (way !== 'etcd')
    await check('the views show what is stored, without being created or granted again', async () => {
      const states = new Map(
        (await rows("select key, state from work_runs where key like 'trip%'")) as [string, string][],
      )
      for (const { key, state } of kept.runs) assert.equal(states.get(key), state, key)
      assert.deepEqual(
        await rows(
          "select work, function_name, queue, group_name, attempt from work_runs where indexed_key = 'jitter' and error like '%provider is down%'",
        ),
        [['shop', 'flaky', '/queues/later', 'acme', 2]],
      )
      assert.deepEqual(
        (
          await rows(
            "select name || ' ' || state from work_steps where indexed_key = 'trip-owes' and state <> 'began' order by position",
          )
        ).flat(),
        ['a done', 'b done', 'ship failed', 'b.undo failed', 'a.undo done'],
      )
      assert.deepEqual(
        (
          await rows("select occurrence from work_steps where key = 'trip-long' and name = 'count' order by position")
        ).flat(),
        Array.from({ length: 600 }, (_, index) => index + 1),
      )
      assert.deepEqual(
        await rows(
          "select concurrency, ready, running, waiting from work_queues where queue = '/queues/ranked' and is_paused",
        ),
        [[1, 256, 0, 0]],
      )
    })
  await run('trip-cutOff').cancel()
  await serveShop(system)
  await system.serve(trips)
  await system.serve(mailWith(5))

  // A state folder remembers what its host offers.
  await checkWorkingShop(state, system, doneBefore, state.wasPostgres ? ['--cores', '4', '--resource', 'gpu=2'] : [])

  // What 0.4.0 added.
  const trip = (name: string) => run(`trip-${name}`)
  /** Every body and undo of that run in this process. An undo that has its carried value is shown as "-STEP". */
  const effectsOf = (name: string): string[] =>
    ranOf(`trip-${name}/`).map((key) => key.slice(key.lastIndexOf('/') + 1).replace(/^(.*) undone for acme$/, '-$1'))
  const owedBy = async (name: string) => (await factsOf(system, `trip-${name}`)).owed
  const ends = (name: string) =>
    until(async () => (await trip(name).describe()).endedAtMs !== undefined, `the end of ${name}`)
  const cancel = async (name: string) => {
    await trip(name).cancel()
    return assert.rejects(resultOf(`trip-${name}`), { code: 'cancelled' })
  }

  const moved = kept.runs.find(({ movedFrom }) => movedFrom === 'trip-replaced')!.key.slice('trip-'.length)
  for (const [name, owed, effect, origin = name] of [
    ['owes', 'b failed', '-b'],
    ['expired', 'b failed', '-b'],
    [moved, 'b failed', '-b', 'replaced'],
    ['owingChild/child', 'b failed', '-b'],
    ['forced', 'charge not-run', '-charge'],
    ['unknown', 'book unknown', '-book'],
    ['child', 'hotel child', '-room'],
  ] as const)
    await check(`the owed undo of "${origin}" is kept, and runs once when asked, in its context`, async () => {
      assert.deepEqual([await owedBy(name), effectsOf(origin), await trip(name).retryUndos()], [[owed], [], true])
      await until(
        async () => effectsOf(origin).length > 0 && !(await found({ owesUndos: true })).includes(`trip-${name}`),
        'the undo',
      )
      assert.deepEqual(effectsOf(origin), [effect])
    })

  await check('a waiver and a void message are remembered', async () => {
    assert.deepEqual(
      [await trip('waived').retryUndos(), await trip('waived').retry(), effectsOf('waived')],
      [false, false, []],
    )
    assert.deepEqual([await trip('paid').retry(), await trip('paid').retry({ force: true })], [false, true])
    await resultOf('trip-paid')
  })

  await check('undos that were cut off or back off go on, and a body that was cut off is undone', async () => {
    assert.deepEqual([effectsOf('patient'), await trip('patient').runNow()], [[], true])
    for (const [name, effects] of Object.entries({
      repeating: ['-b'],
      asks: ['-book'],
      patient: ['-a'],
      cutOff: ['book', '-book'],
    })) {
      await ends(name)
      assert.deepEqual([name, effectsOf(name), await owedBy(name)], [name, effects, []])
    }
  })

  await check('a cancellation knows of calls, of a point of no return and of continueAs', async () => {
    for (const [name, wanted] of Object.entries({
      call: [['-room'], []],
      open: [[], ['hotel child']],
      delivered: [['-b'], []],
      continues: [[], ['a continued']],
    })) {
      await cancel(name)
      assert.deepEqual([name, effectsOf(name), await owedBy(name)], [name, ...wanted])
    }
  })

  await check('a step that forks share is undone by the last, and not after a success', async () => {
    for (const name of ['shared', 'won']) await cancel(name)
    assert.deepEqual(['shared', 'left', 'won'].map(effectsOf), [[], [], []])
    for (const name of ['fork-shared', 'fork-left']) await cancel(name)
    assert.deepEqual(['shared', 'left', 'won'].map(effectsOf), [['-charge'], ['-charge'], []])
  })

  await check('the clock of a run and a long journal are replayed', async () => {
    const [began, woke = NaN, now = NaN] = (await answer('trip-clock')) as number[]
    assert.deepEqual([began, woke, now > woke], [...kept.times, true])
    assert.deepEqual(
      [await answer('trip-long'), effectsOf('long')],
      [Array.from({ length: 600 }, (_, index) => index), []],
    )
  })

  await check('a pin holds until it is released', async () => {
    assert.ok((await trip('trial').describe()).pinnedTo)
    assert.deepEqual([await trip('trial').unpin(), await answer('trip-trial')], [true, 'go'])
  })

  await check('a run keeps its defaults, or gets those of its first worker', async () => {
    assert.deepEqual(await resultsOf(['trip-defaults', 'trip-no-defaults']), [3, 5])
  })

  await check('jobs keep odd keys and tags, and jobs and schedules their carried values', async () => {
    assert.equal((await found({ tag: oddKeys[0]!, queue: '/queues/año' })).length, 3)
    assert.deepEqual(
      await Array.fromAsync(oddKeys, hurry),
      oddKeys.map((key) => `${key} for odd`),
    )
    assert.equal(await (await system.schedules.get('/schedules/carried').runNow()).result(), 'report for cron')
  })

  await check('a group keeps its order across works', async () => {
    await queue('mixed').resume()
    await resultsOf(names('trip-mixed', 12))
    assert.deepEqual(ranOf('mixed'), names('mixed', 12))
  })

  await check('a round of turns goes on where it was, except after a restore', async () => {
    assert.deepEqual(ranOf('round'), [])
    await system.queue('/queues/round', { concurrency: 1, rate: null }).describe()
    await until(() => ranOf('round').length === 4, 'four jobs')
    if (way !== 'backup')
      assert.deepEqual(
        ranOf('round'),
        ['b1', 'c1', 'a2', 'b2'].map((name) => `round ${name}`),
      )
  })
  const written = (...list: string[]) => Array.fromAsync(list, (name) => files.text(`/pool/${name}`).catch(() => ''))
  await check('a sweep goes on, and remembers which items are done or have failed', async () => {
    const [items, line] = [names('item', 6).slice(1), 'green 1 tea\n']
    assert.deepEqual(
      [(await state.command('wait', 'pool-sweep')).code, await written(...items)],
      [9, ['', '', line, line, line]],
    )
    await cardumen('retry', 'pool-sweep', '--wait')
    assert.deepEqual(await written(...items), ['', line, line, line, line])
  })

  await check('a gang starts again, and a waiting request gets its room', async () => {
    await cardumen('wait', 'pool-gang', 'pool-waiter')
    assert.deepEqual(await written('rank-0', 'rank-1', 'waiter'), ['black 21 tea\n', 'black 21 tea\n', 'white 2 tea\n'])
  })

  if (way !== 'etcd')
    await check('the views follow new work, and so does a view of the user', async () => {
      await assert.rejects(system.open(trips).owes.with({ key: 'new' })())
      assert.deepEqual(await rows("select state from work_runs where key in ('new', 'trip-long') order by key"), [
        ['failed'],
        ['done'],
      ])
      if (engine !== undefined)
        assert.deepEqual(await state.sql("select function_name from public.failures where key = 'new'"), [
          { function_name: 'owes' },
        ])
    })

  if (engine !== undefined)
    await check('a stored transaction is undone once', async () => {
      await cancel('debit')
      assert.deepEqual(await state.sql('select amount from entries order by 1'), [{ amount: -5 }, { amount: 5 }])
    })

  if (way === 'sqlite')
    await check('an object that a partner has kept still crosses the gateway', async () => {
      await serveCarts(system)
      await using gateway = await serveGateway(system, { port: 0 })
      await using partner = await state.join({ system: 'partner' })
      await using _ = await connectGateway(partner, kept.gateway!.invitation, '/shop', { address: gateway.address })
      const cart = Capability.parse(kept.gateway!.cart)
      assert.deepEqual(
        [await partner.open(Carts, cart).number(), await partner.open(Carts, '/shop').checkOut(cart)],
        [7, 7],
      )
      await assert.rejects(partner.open(Carts, cart).drop(), { code: 'right-missing' })
    })
})
