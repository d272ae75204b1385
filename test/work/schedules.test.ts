/** The processes that fire a schedule are killed. */
import assert from 'node:assert/strict'
import { it } from 'node:test'
import { slow } from '../support/effort.ts'
import { slowWithEtcd } from '../engines/fixtures/etcd.ts'
import { until } from '../support/until.ts'
import { longTimeout, Shop } from './fixtures/shop.ts'

type Ticks = typeof import('./fixtures/ticks.ts')

for (const engine of ['SQLite', 'etcd'] as const)
  it(
    `every second has one run on ${engine}, after kill -9 of one member and of all`,
    engine === 'etcd' ? slowWithEtcd : slow,
    async () => {
      await using shop = await Shop.on(engine)
      const members = [await shop.addMember(), await shop.addMember()]
      const declarer = await shop.join()
      const { tick } = declarer.import<Ticks>(import.meta.resolve('./fixtures/ticks.ts'))
      await declarer.schedule('/ticks', '* * * * * *', tick, { missed: 'all' })
      await declarer.close()
      const { schedules, runs } = await shop.join()
      const schedule = schedules.get('/ticks')
      const untilFired = (afterMs: number) =>
        until(async () => ((await schedule.describe()).lastAtMs ?? 0) > afterMs, 'a later instant')
      for (const member of members) {
        await untilFired(Date.now())
        await member.kill()
      }
      await until(async () => ((await schedule.describe()).nextAtMs ?? 0) < Date.now() - 1_000, 'two missed instants')
      await shop.addMember()
      await untilFired(Date.now())
      await schedule.pause()

      const { runPrefix: prefix, lastAtMs = 0 } = await schedule.describe()
      const instants = await Array.fromAsync(runs.list({ prefix }), ({ key }) => runs.get(key).result(longTimeout))
      assert.ok(instants.length >= 5)
      assert.deepEqual(instants, instants.map((_, index) => lastAtMs - 1_000 * index).reverse())
    },
  )
