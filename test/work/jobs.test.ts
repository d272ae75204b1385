/** A process is killed in the middle of a batch of jobs that have no steps. */
import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import { slow } from '../support/effort.ts'
import { slowWithEtcd } from '../engines/fixtures/etcd.ts'
import { type Orders, ordersUrl, longTimeout, Shop } from './fixtures/shop.ts'

for (const engine of ['SQLite', 'etcd'] as const)
  describe(`jobs on ${engine}`, engine === 'etcd' ? slowWithEtcd : slow, () => {
    it('all finish after kill -9, and none whose outcome was stored runs again', async () => {
      await using shop = await Shop.on(engine)
      const victim = await shop.addMember({ env: { DIE_AT: 'job-300' } })
      const system = await shop.join()
      const queue = system.queue('/queues/parcels', { concurrency: 150 })
      const { withoutSteps } = system.import<Orders>(ordersUrl)
      const keys = Array.from({ length: 400 }, (_, index) => `job-${index}`)
      const runTogether = async (some: string[]): Promise<number[]> => {
        await queue.pause()
        const jobs = await Promise.all(some.map((key) => withoutSteps.with({ queue, key }).start(shop.folder, key)))
        await queue.resume()
        return await Promise.all(jobs.map((job) => job.result(longTimeout)))
      }
      const pids = [...(await runTogether(keys.slice(0, 150))), ...(await runTogether(keys.slice(150)))]
      assert.deepEqual(
        pids,
        keys.map((key) => shop.pidsOf(key).at(-1)),
      )
      assert.deepEqual(shop.pidsOf('job-300'), [victim.pid, process.pid])
      assert.ok(pids.filter((pid) => pid === victim.pid).length >= 150)
    })
  })
