/** `system.workOff` in real processes. Their leases outlast the test, so a frozen one would keep whatever it held. */
import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import { defineWork, type WorkedOff } from '../../src/cardumen.ts'
import { needsEtcd } from '../engines/fixtures/etcd.ts'
import { furtherVariant } from '../support/effort.ts'
import { needsPostgres } from '../support/postgres.ts'
import { longTimeout, Shop } from './fixtures/shop.ts'
import type { Functions } from './fixtures/short-worker.ts'

for (const [engine, options] of [
  ['PostgreSQL', needsPostgres],
  ['SQLite', furtherVariant],
  ['etcd', { skip: furtherVariant.skip || needsEtcd.skip }],
] as const)
  describe(`workers on demand on ${engine}`, options, () => {
    it('continue a run one after another, while the earlier ones are frozen', async () => {
      await using shop = await Shop.on(engine)
      const workOff = async (): Promise<{ readonly pid: number; readonly answer: WorkedOff }> => {
        const { pid, lines } = await shop.addMember({ program: 'short-worker.ts' })
        return { pid, answer: JSON.parse(lines.join().slice('ready '.length)) as WorkedOff }
      }
      assert.deepEqual((await workOff()).answer, { isIdle: true })
      const system = await shop.join()
      assert.equal(system.members().length, 1)
      const run = await system.open(defineWork<Functions>('shop')).order.with({ queue: '/queues/orders' }).start()

      const first = await workOff()
      const { state, problem, wakeAtMs = 0 } = await run.describe()
      assert.deepEqual([first.answer.isIdle, state, problem], [true, 'waiting', undefined])
      assert.ok(Math.abs((first.answer.nextAtMs ?? 0) - wakeAtMs) < 60_000)

      await run.send('approval', true)
      const second = await workOff()
      assert.deepEqual(second.answer, { isIdle: true })
      assert.deepEqual(await run.result(longTimeout), [first.pid, second.pid])
    })
  })
