/** The process that owns a queue is killed, or its event loop is busy for longer than its lease. */
import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import { slow } from '../support/effort.ts'
import { slowWithEtcd } from '../engines/fixtures/etcd.ts'
import { until } from '../support/until.ts'
import { type Orders, ordersUrl, longTimeout, Shop } from './fixtures/shop.ts'
import { eventually } from '../support/eventually.ts'

for (const engine of ['SQLite', 'etcd'] as const)
  describe(`a queue on ${engine}`, engine === 'etcd' ? slowWithEtcd : slow, () => {
    it('repeats nothing when a member joins, and only the jobs of its owner after kill -9', async () => {
      await using shop = await Shop.on(engine)
      const first = await shop.addMember()
      const system = await shop.join()
      const queue = system.queue('/queues/parcels', { perGroup: 1 })
      const { noted } = system.import<Orders>(ordersUrl)
      const add = (key: string, name = 'pack') =>
        noted.with({ queue, key, group: key.split('-')[0] }).start(shop.folder, name)
      const unblockFirst = shop.block('pack', first)
      await add('early')
      await shop.untilNoted('early/pack')
      const second = await shop.addMember()
      const unblockSecond = shop.block('pack', second)
      let late = 0
      await until(async () => {
        await add(String(++late))
        await shop.untilNoted(`${late}/pack`)
        return shop.pidsOf(`${late}/pack`)[0] === second.pid
      }, 'a job on the new member')
      assert.deepEqual(shop.pidsOf('early/pack'), [first.pid])

      // Either member may own the queue by now. Each is inside one job.
      const sides = [
        { member: first, key: 'early', unblock: unblockFirst },
        { member: second, key: String(late), unblock: unblockSecond },
      ]
      const [owner, heir] = await eventually(async () => {
        const { owner: name } = await queue.describe()
        const [one, other] = name === first.name ? sides : sides.toReversed()
        assert.ok(one && other && one.member.name === name)
        return [one, other] as const
      })
      const behind = await add(`${heir.key}-behind`, 'ship')
      await owner.member.kill()
      await (await add('later', 'ship')).result(longTimeout)
      assert.equal((await behind.describe()).state, 'ready')
      heir.unblock()
      await Promise.all([system.runs.get(owner.key).result(longTimeout), behind.result(longTimeout)])
      assert.deepEqual(shop.pidsOf(`${owner.key}/pack`), [owner.member.pid, heir.member.pid])
      assert.deepEqual(shop.pidsOf(`${heir.key}/pack`), [heir.member.pid])
    })

    it('leaves a job with a member whose event loop is blocked for longer than its lease', async () => {
      await using shop = await Shop.on(engine)
      const leaseTtlMs = 4_000
      const system = await shop.join({ leaseTtlMs })
      await system.offerRun({ threads: 1 })
      const unblock = shop.block('pack', process)
      const job = await system
        .import<Orders>(ordersUrl)
        .noted.with({ queue: '/queues/parcels', key: 'k' })
        .start(shop.folder, 'pack')
      await shop.untilNoted('k/pack')
      await shop.addMember()
      Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 1.5 * leaseTtlMs)
      unblock()
      await job.result(longTimeout)
      assert.deepEqual(shop.pidsOf('k/pack'), [process.pid])
    })
  })
