/** What the table's cells do not show of a restore: work that may begin only once, and the attempts of messages. */
import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import { existingRun } from '../../src/work/runs/state/rows.ts'
import { firstRelease } from './controls.ts'
import { Orders, shop, subscriber } from './fixtures/application.ts'
import { simulated } from './simulated-site.ts'
import type { Site } from './site.ts'

const deadlineMs = 3_600_000

async function restoreNow(site: Site): Promise<void> {
  await site.backUp()
  await site.stopWorkers(firstRelease, 'close')
  await site.restore()
  await site.startWorkers(firstRelease, deadlineMs)
  await site.settle()
}

describe('after a restore', () => {
  it('a run with "crashes: 1" that was running is stopped, and says why', () =>
    simulated(async (site) => {
      const id = 'once'
      await site.startWorkers(firstRelease, deadlineMs)
      await site.on((system) => system.open(shop).block.with({ key: id, crashes: 1 }).start(id))
      await site.until(() => site.ledger.begun(id) > 0, 'it runs')
      await restoreNow(site)
      const result = site.on((system) => system.runs.get(id).result())
      await assert.rejects(result, { code: 'run-stopped', message: /restored from a backup/ })
      assert.equal(site.ledger.begun(id), 1)
    }))

  it('a crash from before the backup still counts', () =>
    simulated(async (site) => {
      const id = 'crashed'
      await site.startWorkers(firstRelease, deadlineMs)
      await site.on((system) => system.open(shop).block.with({ key: id }).start(id))
      await site.until(() => site.ledger.begun(id) > 0, 'it runs')
      await site.stopWorkers(firstRelease, 'kill')
      await site.until(() => site.on((system) => Promise.resolve(system.members().length === 1)), 'its lease has ended')
      await site.backUp()
      await site.restore()
      await site.startWorkers(firstRelease, deadlineMs)
      await site.until(() => site.ledger.begun(id) > 1, 'it runs again')
      assert.equal((await site.on(({ internals }) => existingRun(internals.member.engine, id))).row.losses, 1)
    }))

  it('a message that a consumer held has lost no attempt', () =>
    simulated(async (site) => {
      const id = 'message'
      await site.startWorkers(firstRelease, deadlineMs)
      await site.on((system) => system.publish(Orders, id))
      await site.until(() => site.ledger.begun(id) > 0, 'the consumer has it')
      for (let restores = 0; restores < 4; restores++) await restoreNow(site)
      const { running, failed } = await site.on((system) => system.subscription(Orders, subscriber).describe())
      assert.deepEqual({ running, failed }, { running: 1, failed: 0 })
    }))
})
