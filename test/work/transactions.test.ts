/** Processes that own objects and run transactions over them are killed. */
import assert from 'node:assert/strict'
import { it } from 'node:test'
import { defineService } from '../../src/cardumen.ts'
import {
  purseHandlers,
  purseOperations,
  purseState,
  SharedPurse,
  transfer,
} from '../../src/work/objects/fixtures/purses.ts'
import { slow } from '../support/effort.ts'
import { slowWithEtcd } from '../engines/fixtures/etcd.ts'
import { longTimeout, Shop } from './fixtures/shop.ts'

const paths = [0, 1, 2, 3].map((index) => `/purses/${index}`)

for (const engine of ['SQLite', 'etcd'] as const)
  it(
    `each transaction takes effect once and whole on ${engine}, after kill -9 of callers and owners`,
    engine === 'etcd' ? slowWithEtcd : slow,
    async () => {
      await using shop = await Shop.on(engine)
      const members = await Promise.all([1, 2, 3].map(() => shop.addMember({ program: 'purse-member.ts' })))
      const system = await shop.join()
      const histories = () =>
        system.transaction(
          ({ open }) => Promise.all(paths.map((path) => open(SharedPurse, path).history())),
          longTimeout,
        )
      await histories()
      await system.serve(SharedPurse, purseHandlers(system))
      const replica = system.open(SharedPurse, '/purses/0')
      // All members use the same keys.
      for (const member of members) member.tell('go')
      while ((await replica.history()).length === 0);
      let rounds = 0
      for (const member of members) {
        await member.line(`moved ${rounds + 10}.`)
        await member.kill()
        const sums = (await histories()).flat()
        rounds = sums.filter((sum) => sum > 0).length
        assert.equal(sums.length, 2 * rounds)
      }
      assert.equal((await system.internals.member.engine.list('object/transaction/key/')).entries.length, rounds)
      assert.deepEqual(await replica.history(), (await histories())[0])
      await system.transaction(() => assert.fail('It ran again.'), { key: `round-${rounds - 1}` })
    },
  )

it('etcd with its default limits takes a transaction over 50 objects', slowWithEtcd, async () => {
  await using shop = await Shop.on('etcd')
  const system = await shop.join()
  await system.serve(SharedPurse, purseHandlers(system))
  const many = await Promise.all(
    Array.from({ length: 50 }, (_, index) => system.createObject(SharedPurse, `/purses/${index}`, longTimeout)),
  )
  await system.transaction(({ open }) => Promise.all(many.map((each) => open(SharedPurse, each).add(1))), {
    key: 'all',
    ...longTimeout,
  })
  for (const each of many) assert.equal(await system.open(SharedPurse, each).balance(), 101)
})

it('etcd with its default limits takes the runs and the removal of a busy object', slowWithEtcd, async () => {
  await using shop = await Shop.on('etcd')
  const system = await shop.join()
  const { tick } = system.import<{ tick(this: void, when: object): number }>(import.meta.resolve('./fixtures/ticks.ts'))
  await system.serve(SharedPurse, {
    ...purseHandlers(system),
    pad: (plannedAtMs, { start }) => void start(tick.with({ delayMs: 3_600_000 }), { plannedAtMs }),
  })
  const purse = system.open(SharedPurse, '/a')
  await Promise.all(Array.from({ length: 200 }, (_, index) => purse.pad(index, longTimeout)))
  await Promise.all(Array.from({ length: 200 }, (_, index) => purse.add(1, { key: `k${index}`, ...longTimeout })))
  await system.standard('/a').destroy()
  assert.deepEqual((await system.internals.member.engine.list('object/')).entries, [])
})

it('a transaction starts the runs of its objects only if it commits', slow, async () => {
  await using shop = await Shop.on('SQLite')
  const system = await shop.join()
  const { tick } = system.import<{ tick(this: void, when: object): number }>(import.meta.resolve('./fixtures/ticks.ts'))
  const Ticking = defineService('ticking', purseOperations, { state: purseState })
  await system.serve(Ticking, {
    ...purseHandlers(system),
    add: (sum, { state, start }) => {
      start(tick.with({ key: `sum${sum}` }), { plannedAtMs: sum })
      return (state.balance += sum)
    },
  })
  await assert.rejects(system.transaction(transfer('/a', '/b', 101, Ticking)), { code: 'state-refused' })
  await assert.rejects(system.transaction(transfer('/a', '/b', 0, Ticking)), { code: 'run-exists' })
  await system.transaction(transfer('/a', '/b', 5, Ticking))
  const results = await Array.fromAsync(system.runs.list(), ({ key }) => system.runs.get(key).result(longTimeout))
  assert.deepEqual(new Set(results), new Set([5, -5]))
})
