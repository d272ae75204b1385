/** Mistakes of callers and of functions, on real threads. Each must leave the member able to execute the next run. */
import assert from 'node:assert/strict'
import { after, afterEach, before, describe, it } from 'node:test'
import type { DurableModule, System } from '../../src/cardumen.ts'
import { slow } from '../support/effort.ts'
import { type Orders, ordersUrl, longTimeout, Shop, untilState } from './fixtures/shop.ts'

describe('a mistake around a run', () => {
  let shop: Shop
  let system: System
  let orders: DurableModule<Orders>
  before(async () => {
    shop = new Shop()
    system = await shop.join()
    await system.offerRun({ threads: 1 })
    orders = system.import<Orders>(ordersUrl)
  })
  afterEach(async () => assert.equal((await (await orders.order.start(shop.folder)).result(longTimeout)).length, 3))
  after(() => shop[Symbol.asyncDispose]())

  it('a plain call fails at its first step, and the error names start', slow, () =>
    assert.rejects(orders.order(shop.folder), /\bstart\b/),
  )

  it('a key of 64 KiB names a run, in a short message if that is unknown', async () => {
    const key = 'k'.repeat(65_536)
    await assert.rejects(system.runs.get(key).result(), { code: 'run-unknown', message: /^.{1,500}$/ })
    await orders.order.with({ key }).start(shop.folder)
    await system.runs.get(key).result(longTimeout)
  })

  it('an endless loop uses up one attempt of a job that has a time limit', slow, async () => {
    const job = await orders.blockFirstAttempt.with({ queue: '/queues/q', attempts: 2, attemptTimeoutMs: 200 }).start()
    assert.equal(await job.result(longTimeout), 2)
  })

  it('a result that cannot be sent fails the run', async () => {
    for (const where of ['step', 'run'] as const) {
      const run = await orders.unsendable.start(where)
      await assert.rejects(run.result(longTimeout), where === 'step' ? /quote.*callback/ : /callback/)
      assert.equal((await run.describe()).state, 'failed')
    }
  })

  it('a message that no run awaits is shown, or refused if the run is unknown or has ended', async () => {
    await assert.rejects(system.runs.get('nothing').send('approved', true), { code: 'run-unknown' })
    const run = await orders.approval.start()
    await untilState(run, 'waiting')
    await run.send('aproved', true)
    const { state, messages } = await run.describe()
    assert.deepEqual([state, messages.map(({ name }) => name)], ['waiting', ['aproved']])
    await run.send('approved', false)
    assert.equal(await run.result(longTimeout), false)
    await assert.rejects(run.send('approved', true), { code: 'run-ended' })
  })

  it('a step that ignores its signal gets it, and is left behind by the cancellation', slow, async () => {
    const unblock = shop.block('pack', process)
    const run = await orders.order.with({ key: 'stuck' }).start(shop.folder)
    await shop.untilNoted('stuck/pack')
    await run.cancel()
    await assert.rejects(run.result(longTimeout), { code: 'cancelled' })
    assert.deepEqual(shop.pidsOf('aborted stuck/pack'), [process.pid])
    unblock()
  })

  for (const how of ['waits', 'computes'] as const)
    it(`a step that ${how} without end fails at its time limit or the deadline`, slow, async () => {
      const limited = await orders.endless.start(how, 50)
      await untilState(limited, 'failed')
      await assert.rejects(limited.result(), /stuck/)
      const late = await orders.endless.with({ deadlineMs: how === 'waits' ? 100 : 2_000 }).start(how)
      await untilState(late, 'failed')
      await assert.rejects(late.result(), { code: 'timed-out' })
    })
})
