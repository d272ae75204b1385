/** The etcd engine when single requests are lost, late or refused, and when streams break. */
import assert from 'node:assert/strict'
import { after, before, describe, it, type TestContext } from 'node:test'
import { revision } from '../../src/base/identifiers.ts'
import { seededRandom } from '../../src/base/random.ts'
import type { EtcdOptions } from '../../src/engines/etcd/etcd-engine.ts'
import { type Engine, valueBytesMax } from '../../src/platform/engine.ts'
import { assertLikeModel } from '../conformance/engine-against-model.ts'
import {
  bytes,
  described,
  failsWith,
  keysUnder,
  textOf,
  WatchReader,
  within,
} from '../conformance/engine-assertions.ts'
import { isThorough, slow } from '../support/effort.ts'
import { until } from '../support/until.ts'
import { EtcdRelay } from './fixtures/etcd-relay.ts'
import { EtcdSystem } from './fixtures/etcd-system.ts'
import { type Etcd, needsEtcd, startEtcd } from './fixtures/etcd.ts'

const x = bytes('x')

describe('the etcd engine', needsEtcd, () => {
  let etcd: Etcd
  before(async () => (etcd = await startEtcd()))
  after(() => etcd.close())

  async function relayed(
    context: TestContext,
    options: Partial<EtcdOptions> = {},
  ): Promise<{ system: EtcdSystem; relay: EtcdRelay; engine: Engine }> {
    const owned = new AsyncDisposableStack()
    context.after(() => owned.disposeAsync())
    const relay = owned.use(await EtcdRelay.to(etcd))
    const system = owned.use(new EtcdSystem(etcd))
    return { system, relay, engine: await system.open({ ...system.at(relay.endpoint), ...options }) }
  }

  it(
    'gives the results of the model although requests and answers are lost, and old copies arrive late',
    slow,
    async (context) => {
      const { relay, engine } = await relayed(context)
      const random = seededRandom(1)
      const late: (() => Promise<unknown>)[] = []
      relay.onRequest = async (request) => {
        if (request.method !== 'KV/Txn') return request.pass()
        if (random.below(2) === 0) await late.shift()?.()
        const fate = random.below(4)
        if (fate < 2) return request.pass()
        if (fate === 2) await request.run()
        else late.push(() => request.run())
        request.break()
      }
      await assertLikeModel(engine, isThorough ? 15 : 1)
    },
  )

  it('sends the writes that wait in one request', async (context) => {
    const { engine } = await relayed(context)
    for (const length of [127, 128, 512]) {
      const revisions = await Promise.all(Array.from({ length }, (_, index) => engine.put(`key/${index}`, x)))
      assert.equal(new Set(revisions).size, 1)
    }
  })

  describe('after a lost answer', slow, () => {
    /** Lets the next request of this method run, and loses its answer after `meanwhile`. */
    async function lose(relay: EtcdRelay, method: string, meanwhile?: () => Promise<unknown>): Promise<void> {
      const request = await relay.next(method)
      await request.run()
      await meanwhile?.()
      request.break()
    }

    it('knows that a delete found its key, and does not delete its successor', async (context) => {
      const { system, relay, engine } = await relayed(context)
      const written = await engine.put('a', x)
      const lost = lose(relay, 'KV/Txn', () => system.rawPut(`${system.layout.rows}a`, 'successor'))
      const [deleted = 0] = await Promise.all([engine.delete('a'), lost])
      assert(deleted > written)
      assert.equal(await textOf(engine, 'a'), 'successor')
    })

    it('says "unknown" only if it needs history that was compacted', async (context) => {
      const { system, relay, engine } = await relayed(context)
      const lost = lose(relay, 'KV/Txn', () => system.compact())
      const [written] = await Promise.all([
        engine.put('a', x),
        failsWith(engine.delete('b'), 'engine-failed', 'unknown'),
        lost,
      ])
      assert.equal((await engine.get('a'))?.revision, written)
    })

    it('does not repeat a write whose mark has expired meanwhile', async (context) => {
      const { system, relay, engine } = await relayed(context)
      for (const key of ['the first write', 'a later one']) {
        await Promise.all([
          lose(relay, 'KV/Txn', () => expireMark(system)),
          failsWith(engine.put(key, x), 'engine-failed', 'unknown'),
        ])
        const entry = await engine.get(key)
        assert(entry !== undefined && entry.revision === entry.createdRevision)
        await engine.put('next', x)
      }
    })

    it('grants and revokes a lease', async (context) => {
      const { system, relay, engine } = await relayed(context)
      const [lease] = await Promise.all([engine.grantLease({ ttlMs: 60_000 }), lose(relay, 'Lease/LeaseGrant')])
      assert.equal(lease.isLive(), true)
      await Promise.all([lease.revoke(), lose(relay, 'Lease/LeaseRevoke', async () => assert(!lease.isLive()))])
      assert.deepEqual(await system.rawList(system.layout.holders), [])
    })

    it('never lets a write that it gave up overtake a later one', async (context) => {
      const { relay, engine } = await relayed(context, { requestTimeoutMs: 1_000 })
      for (const isLate of [true, false]) {
        let run: (() => Promise<unknown>) | undefined
        relay.onRequest = (request) => {
          if (request.method !== 'KV/Txn') return request.pass()
          run = () => request.run()
          request.break()
        }
        const sent = failsWith(engine.put('a', bytes('old')), 'engine-failed', 'unknown')
        await Promise.all([sent, failsWith(engine.put('a', bytes('unsent')), 'engine-failed', 'no')])
        relay.heal()
        if (!isLate) await run?.()
        await engine.put('a', bytes('new'))
        await run?.()
        assert.equal(await textOf(engine, 'a'), 'new')
      }
    })
  })

  it(
    'writes on after its mark has expired, and leaves only rows and the record when it closes',
    slow,
    async (context) => {
      const { system, engine } = await relayed(context)
      await engine.grantLease({ ttlMs: 60_000 })
      await engine.put('a', x)
      await expireMark(system)
      await engine.put('a', x)
      await engine.close()
      const left = await system.rawList(system.client.address.dataPrefix)
      assert.deepEqual(
        left.map(({ key }) => key),
        [`${system.layout.rows}a`, system.layout.system],
      )
    },
  )

  it('works with an etcd that is slower than its first timeout', slow, async (context) => {
    const { relay, engine } = await relayed(context)
    await engine.put('a', x)
    relay.onRequest = (request) => setTimeout(() => request.pass(), 2_000)
    await engine.put('b', x)
    relay.heal()
    assert.deepEqual(await keysUnder(engine, ''), ['a', 'b'])
  })

  it('closes while etcd is silent, and fails what waits', slow, async (context) => {
    const { relay, engine } = await relayed(context)
    const lease = await engine.grantLease({ ttlMs: 60_000 })
    relay.onRequest = () => undefined
    const waiting = [engine.get('a'), engine.put('a', x), engine.put('a', x), lease.revoke()]
    const failed = waiting.map((request) => assert.rejects(request, { code: 'closed' }))
    await within(Promise.all([engine.close(), lease.ended, ...failed]), 'closing')
  })

  it('names the flag of etcd that a very large transaction needs', slow, async (context) => {
    const { engine } = await relayed(context)
    const code = 'transaction-too-large'
    await failsWith(engine.put('a', new Uint8Array(valueBytesMax + 1)), 'value-too-large')
    for (const sizeBytes of [900_000, valueBytesMax]) {
      const then = ['a', 'b'].map((key) => ({ kind: 'put', key, value: new Uint8Array(sizeBytes) }) as const)
      await assert.rejects(engine.transact({ then }), { code, executed: 'no', hint: /--max-request-bytes/ })
    }
    const conditions = Array.from({ length: 126 }, (_, index) => ({ kind: 'absent', key: `${index}` }) as const)
    const put = { kind: 'put', key: 'c', value: x } as const
    await assert.rejects(engine.transact({ conditions, then: [put] }), { code, executed: 'no', hint: /--max-txn-ops/ })
    await failsWith(engine.transact({ then: [put, { kind: 'get', key: 'c' }, put] }), 'option-invalid')
    await engine.transact({ conditions: conditions.slice(1), then: [put] })
    assert.deepEqual(await keysUnder(engine, ''), ['c'])
  })

  describe('has watches that', slow, () => {
    it('give up their stream while they are not read, and still deliver large transactions whole', async (context) => {
      const { relay, engine } = await relayed(context)
      const watch = new WatchReader(engine.watch(''))
      await Promise.all([watch.next(), engine.put('first', x)])
      // The other watch is that of the engine's thread.
      await until(() => relay.watches === 2, 'both streams')
      const then = ['a', 'b', 'c'].map((key) => ({ kind: 'put', key, value: new Uint8Array(400_000) }) as const)
      const written = await Promise.all(Array.from({ length: 12 }, () => engine.transact({ then })))
      await until(() => relay.watches === 1, 'the end of the stream')
      for (const [index, result] of written.entries()) {
        const [batch] = await watch.take(1)
        assert.deepEqual([batch?.revision, batch?.changes.length], [result.revision, 3])
        if (index % 3 === 0) relay.cut()
      }
    })

    it('outlast a compaction, but report one that took a deletion during a cut', async (context) => {
      const { system, relay, engine } = await relayed(context)
      const watch = new WatchReader(engine.watch('', { from: revision(0) }))
      for (const key of ['a', 'b']) {
        await engine.put(key, x)
        assert.deepEqual(described(await watch.take(1)), [[`put ${key}=x`]])
        await system.compact()
      }
      relay.onRequest = (request) => request.break()
      relay.cut()
      await system.client.call('KV/DeleteRange', { 1: `${system.layout.rows}a` })
      await system.compact()
      relay.heal()
      await failsWith(watch.next(), 'compacted')
    })
  })

  it('does not count a renewal that no quorum confirms, and counts the next that one does', slow, async (context) => {
    const { relay, engine } = await relayed(context)
    const lease = await engine.grantLease({ ttlMs: 4_000 })
    relay.onRequest = (request) => (request.method === 'KV/Range' ? request.break() : request.pass())
    await until(() => !lease.isLive(), 'doubt')
    relay.heal()
    await until(() => lease.isLive(), 'a confirmed renewal')
  })

  it('stops holding a lease before others see it end, if it is cut off', slow, async (context) => {
    const { system, relay, engine } = await relayed(context)
    const other = await system.open()
    const lease = await engine.grantLease({ ttlMs: 3_000 })
    const from = await engine.put('a', x, { lease: lease.id })
    relay.onRequest = () => undefined
    relay.cut()
    assert.deepEqual(described(await new WatchReader(other.watch('', { from })).take(2)), [['put a=x'], ['delete a']])
    assert.equal(lease.isLive(), false)
    relay.heal()
    await within(lease.ended, 'the end of the lease')
  })

  it('counts the time of a suspension, in which only the wall clock advances', async (context) => {
    const { engine } = await relayed(context)
    const lease = await engine.grantLease({ ttlMs: 60_000 })
    assert.equal(lease.isLive(), true)
    const wokenMs = Date.now() + 3_600_000
    context.mock.method(Date, 'now', () => wokenMs)
    assert.equal(lease.isLive(), false)
  })
})

async function expireMark(system: EtcdSystem): Promise<void> {
  const [mark] = await system.rawList(system.layout.writers)
  await system.client.call('Lease/LeaseRevoke', { 1: mark?.lease })
}
