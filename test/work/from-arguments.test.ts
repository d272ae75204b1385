/** What `fromArguments` refuses, and how a key from the arguments holds. `defaults.test.ts` compares the routes. */
import assert from 'node:assert/strict'
import { it } from 'node:test'
import { z } from 'zod'
import { CardumenError, declaresSteps, defineWork, step, type WorkOptions } from '../../src/cardumen.ts'
import { testRun } from '../../src/testing.ts'
import { slow } from '../support/effort.ts'
import { simulated } from './fixtures/start-routes.ts'

interface Order {
  readonly id: number
  readonly tenant: string
  readonly note?: string
  readonly waits?: true
}

const first: Order = { id: 1, tenant: 'acme' }

function newShop(key: 'order-{0.id}' | 'of-{0.tenant}' = 'order-{0.id}') {
  const charged: string[] = []
  const functions = {
    async order({ waits }: Order): Promise<string> {
      await step('charge', (context) => void charged.push(context.key))
      return waits ? (await step.receive('word', z.string())) + (await step.receive('word', z.string())) : step.run.key
    },
  }
  const work = defineWork('shop', functions, {
    defaults: {
      queue: '/shop',
      functions: { order: { fromArguments: { key, group: '{0.tenant}', tags: ['tenant:{0.tenant}'] } } },
    },
  })
  return { work, functions, charged, named: defineWork<typeof functions>('shop') }
}

it('a missing or unfit value is refused at the start, at the first claim and in a test', slow, () =>
  simulated(async (system) => {
    const { work, named, charged } = newShop()
    const refusal = { code: 'option-invalid', message: /group|tags/ }
    const orders = [undefined, null, '', Number.NaN, true, {}, 'x'.repeat(201)].map(
      (tenant) => ({ id: 1, tenant }) as Order,
    )
    const early = await Promise.all(orders.map((order) => system.open(named).order.start(order)))
    await system.serve(work)
    for (const run of early) await assert.rejects(run.result(), refusal)
    for (const order of orders) {
      for (const each of [work, named]) await assert.rejects(system.open(each).order.start(order), refusal)
      assert.throws(() => testRun(work.order, [order]), refusal)
    }
    assert.deepEqual(charged, [])
  }),
)

it('a function with declared steps takes its key at its first claim too', slow, () =>
  simulated(async (system) => {
    const order = declaresSteps((_: Order) => step('only', () => step.run.key))
    const run = await system.open(defineWork<{ order: typeof order }>('shop')).order.start(first)
    await system.serve(
      defineWork('shop', { order }, { defaults: { functions: { order: { fromArguments: { key: 'order-{0.id}' } } } } }),
    )
    assert.equal(await run.result(), 'order-1')
  }),
)

it('a test takes the key from the arguments, also for a child', async () => {
  const { work } = newShop()
  assert.equal(await testRun(work.order, [first]).result(), 'order-1')
  assert.equal(await testRun(work.order, [first], { key: 'mine' }).result(), 'mine')
  assert.equal(await testRun(() => step.call('child', work.order, first)).result(), 'order-1')
})

it('starts before any serve share one run, which their handles reach', slow, () =>
  simulated(async (system) => {
    const { work, named, charged } = newShop()
    const { order } = system.open(named)
    const large = { ...first, note: 'x'.repeat(100_000) }
    const twins = [await order.start(large), await order.start(large)]
    const other = await order.with({ delayMs: 5_000 }).start(first)
    const talking = await order.start({ ...first, id: 2, waits: true })
    const unwanted = await order.start({ ...first, id: 3, waits: true })
    await talking.send('word', 'early ')
    await assert.rejects(order.with({ replace: 'ended' }).start(first), /needs the option "key"/)
    await system.serve(work)
    for (const twin of twins) assert.equal(await twin.result(), 'order-1')
    await assert.rejects(other.result(), { code: 'run-exists' })
    await talking.send('word', 'late')
    assert.equal(await talking.result(), 'early late')
    await unwanted.cancel()
    await assert.rejects(system.runs.get('order-3').result(), { code: 'cancelled' })
    assert.partialDeepStrictEqual(await order.start(large), { key: 'order-1', isNew: false })
    assert.deepEqual(charged.toSorted(), ['order-1/charge', 'order-2/charge', 'order-3/charge'])
  }),
)

it('replace, onConflict and message use the key of the current declaration', slow, () =>
  simulated(async (system) => {
    const { work, named } = newShop()
    const { order } = system.open(named)
    const earlier = await system.serve(newShop('of-{0.tenant}').work)
    assert.equal(await order(first), 'of-acme')
    await earlier.close()
    await system.serve(work)
    for (const isNew of [true, false]) {
      const run = await order.with({ onConflict: 'use-existing' }).start({ ...first, note: String(isNew) })
      assert.deepEqual([run.isNew, await run.result()], [isNew, 'order-1'])
    }
    assert.partialDeepStrictEqual(await order.with({ replace: 'ended' }).start(first), { key: 'order-1', isNew: true })
    const say = (value: string) => order.with({ message: { name: 'word', value } })({ ...first, id: 2, waits: true })
    assert.deepEqual(await Promise.all([say('a'), say('b')]), ['ab', 'ab'])
  }),
)

it('a start whose reply is lost while the key is declared differently creates one run', slow, () =>
  simulated(async (system) => {
    const { work, named } = newShop()
    const earlier = await system.serve(newShop('of-{0.tenant}').work)
    const { engine } = system.internals.member
    const transact = engine.transact.bind(engine)
    engine.transact = async (transaction) => {
      const result = await transact(transaction)
      if (transaction.runs?.[0]?.key !== 'of-acme') return result
      engine.transact = transact
      await earlier.close()
      await system.serve(work)
      throw new CardumenError('unreachable', 'The reply was lost.', { executed: 'unknown' })
    }
    const run = await system.open(named).order.with({ delayMs: 60_000 }).start(first)
    assert.partialDeepStrictEqual(run, { key: 'of-acme', isNew: true })
    assert.equal((await Array.fromAsync(system.runs.list())).length, 1)
  }),
)

it('children of a work that is only named share the key, and an awaited one must be given it', slow, () =>
  simulated(async (system) => {
    const { work, named, charged } = newShop()
    const parents = defineWork('parents', {
      begin: () => step.start('child', named.order, first),
      wait: () => step.call('child', named.order, first),
    })
    await Promise.all([system.serve(work), system.serve(parents)])
    const { begin, wait } = system.open(parents)
    for (const key of await Promise.all([begin(), begin()]))
      assert.equal(await system.runs.get(key).result(), 'order-1')
    await assert.rejects(wait(), /step\.with\(\{ key \}\)/)
    assert.deepEqual(charged, ['order-1/charge'])
  }),
)

it('a debounced run has the group and the tags of its last arguments', slow, () =>
  simulated(async (system) => {
    const { work, named } = newShop()
    await system.serve(work)
    for (const each of [work, named]) {
      const order = system.open(each).order.with({ debounce: { key: 'all', periodMs: 1_000 } })
      await order.start(first)
      const run = await order.start({ id: 2, tenant: 'bodega' })
      await run.result()
      assert.partialDeepStrictEqual(await run.describe(), { group: 'bodega', tags: ['tenant:bodega'] })
    }
  }),
)

it('a malformed pattern is refused where the work is defined', () => {
  const { functions } = newShop()
  const define = <Functions extends object>(own: Functions, options: WorkOptions<keyof Functions>) =>
    defineWork('shop', own, options)
  const mistakes = [
    3,
    { kye: '{0}' },
    { key: 'id' },
    { key: '{id}' },
    { key: '{0}{1}' },
    { key: () => 1 },
    { tags: '{0}' },
    { group: '{0}' },
  ]
  for (const fromArguments of mistakes as never[])
    assert.throws(() => define(functions, { defaults: { functions: { order: { fromArguments } } } }), {
      code: 'option-invalid',
    })
  assert.throws(() => define(functions, { defaults: { fromArguments: {} as never } }), /one of its "functions"/)
})
