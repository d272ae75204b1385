/** Runs while the disk is full, the engine is away, or the clock is wrong. */
import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import { slow } from '../support/effort.ts'
import { slowWithEtcd } from '../engines/fixtures/etcd.ts'
import { canMount, smallDisk } from '../engines/small-disk.ts'
import { needsFaketime, ShiftedClock } from '../support/shifted-clock.ts'
import { type Orders, ordersUrl, longTimeout, Shop, untilState } from './fixtures/shop.ts'

describe('runs', { ...slow, concurrency: true }, () => {
  it('wait while the disk is full, and continue without repeating a step', {
    skip: !canMount() && 'needs root',
  }, async () => {
    using disk = smallDisk(32)
    await using shop = new Shop({ home: disk.path })
    const owner = await shop.addMember()
    const caller = await shop.join()
    const orders = caller.import<Orders>(ordersUrl)
    const unblock = shop.block('pack', owner)
    await shop.start(owner, 'o')
    await shop.untilNoted('o/pack')
    disk.fill()
    // SQLite's files may have room left.
    await assert.rejects(
      async () => {
        for (let row = 0; row < 10_000; row++)
          await caller.internals.member.engine.put(`filler/${row}`, new Uint8Array(1))
      },
      { code: 'disk-full' },
    )
    unblock()
    const startNext = () => orders.order.with({ key: 'next' }).start(shop.folder)
    await assert.rejects(startNext(), { code: 'disk-full' })
    await assert.rejects(caller.runs.get('o').result({ timeoutMs: 1_000 }), { code: 'timed-out' })
    assert.deepEqual(shop.pidsOf('o/ship'), [], 'a step began before the last was recorded')
    disk.free()
    for (const run of [caller.runs.get('o'), await startNext()]) {
      await run.result(longTimeout)
      for (const step of ['charge', 'pack', 'ship']) assert.equal(shop.pidsOf(`${run.key}/${step}`).length, 1)
    }
  })

  it(
    'continue after the engine was away for a minute, and a waiting caller gets its result',
    slowWithEtcd,
    async () => {
      await using shop = await Shop.on('etcd')
      const node = await shop.etcd?.leader()
      const owner = await shop.addMember({ leaseTtlMs: 10_000 })
      const caller = await shop.join()
      const unblock = shop.block('pack', owner)
      await shop.start(owner, 'o')
      await shop.untilNoted('o/pack')
      await shop.start(owner, 'sleeper', { functionName: 'nap', args: [shop.folder, 20_000] })
      await untilState(caller.runs.get('sleeper'), 'waiting')
      const results = Promise.all(['o', 'sleeper'].map((key) => caller.runs.get(key).result({ timeoutMs: 200_000 })))
      await node?.kill()
      const late = caller.import<Orders>(ordersUrl).order.with({ key: 'late', timeoutMs: 60_000 })
      await assert.rejects(late.start(shop.folder), { code: 'timed-out' })
      unblock()
      await node?.start()
      await results
      await (await late.start(shop.folder)).result(longTimeout)
      for (const step of ['o/charge', 'o/pack', 'o/ship', 'sleeper/wake', 'late/ship'])
        assert.equal(shop.pidsOf(step).length, 1)
    },
  )

  it('continue, sleep and wake after the clock was set back a day', needsFaketime, async () => {
    using clock = new ShiftedClock()
    await using shop = new Shop()
    const owner = await shop.addMember({ env: clock.variables })
    const { runs } = await shop.join()
    const nap = (key: string, ms: number) => shop.start(owner, key, { functionName: 'nap', args: [shop.folder, ms] })
    const unblock = shop.block('pack', owner)
    await shop.start(owner, 'o')
    await nap('before', 500)
    await nap('across', 3_600_000)
    await runs.get('before').result(longTimeout)
    await untilState(runs.get('across'), 'waiting')

    clock.shift('-1d')
    unblock()
    await nap('after', 500)
    for (const key of ['o', 'after']) await runs.get(key).result(longTimeout)
    const [after, across] = [await runs.get('after').describe(), await runs.get('across').describe()]
    assert.ok(after.startedAtMs < across.startedAtMs, 'the clock was not set back')
    assert.equal(across.state, 'waiting')

    clock.shift('+2h')
    await runs.get('across').result(longTimeout)
    for (const step of ['o/pack', 'before/wake', 'across/wake', 'after/wake']) assert.equal(shop.pidsOf(step).length, 1)
  })
})
