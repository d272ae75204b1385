/** The process that executes a run is killed or stopped. */
import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import { slow } from '../support/effort.ts'
import { slowWithEtcd } from '../engines/fixtures/etcd.ts'
import { needsPostgres } from '../support/postgres.ts'
import { until } from '../support/until.ts'
import { type Orders, ordersUrl, longTimeout, Shop } from './fixtures/shop.ts'

for (const [engine, options] of [
  ['SQLite', {}],
  ['etcd', slowWithEtcd],
  ['PostgreSQL', needsPostgres],
] as const)
  describe(`a run on ${engine}`, options, () => {
    it('stays with its owner when a member joins, and continues there at its step after kill -9', async () => {
      await using shop = await Shop.on(engine)
      // On PostgreSQL only the end of its lease tells that a member has died.
      const owner = await shop.addMember(engine === 'PostgreSQL' ? { leaseTtlMs: 12_000 } : {})
      shop.block('pack', owner)
      await shop.start(owner, 'o')
      await shop.untilNoted('o/pack')
      const heir = await shop.join()
      await heir.offerRun({ threads: 1 })
      const other = await heir.import<Orders>(ordersUrl).nap.start(shop.folder, 1)
      await other.result(longTimeout)
      assert.deepEqual(shop.pidsOf('o/pack'), [owner.pid])
      await owner.kill()
      assert.deepEqual(await heir.runs.get('o').result(longTimeout), [owner.pid, process.pid, process.pid])
      assert.deepEqual(shop.pidsOf('o/charge'), [owner.pid])
      assert.deepEqual(shop.pidsOf('o/pack'), [owner.pid, process.pid])
    })

    it('gets a new owner while its own is stopped, whose pending change is refused', slow, async () => {
      await using shop = await Shop.on(engine)
      const owner = await shop.addMember({ leaseTtlMs: 4_000 })
      const unblock = shop.block('pack', owner)
      await shop.start(owner, 'o')
      await shop.untilNoted('o/pack')
      const heir = await shop.join()
      await heir.offerRun({ threads: 1 })
      owner.signal('SIGSTOP')
      const run = heir.runs.get('o')
      assert.deepEqual(await run.result(longTimeout), [owner.pid, process.pid, process.pid])
      const before = await run.describe()
      unblock()
      owner.signal('SIGCONT')
      await until(() => owner.lines.lastIndexOf('ready') > 0, 'the next life of the former owner')
      assert.deepEqual(await run.describe(), before)
      assert.deepEqual(shop.pidsOf('o/ship'), [process.pid])
    })
  })
