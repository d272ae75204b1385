/** Writes of runs: fences, parts, sizes, and transactions that also have keys. */
import assert from 'node:assert/strict'
import { createHash } from 'node:crypto'
import { describe, it } from 'node:test'
import { KeyedRunStore } from '../../src/run-store/keyed-runs/keyed-run-store.ts'
import { revision } from '../../src/base/identifiers.ts'
import { operationsPerTransactionMax, type Transaction } from '../../src/platform/engine.ts'
import { operationsOf, type RunWrite } from '../../src/platform/run-store.ts'
import { bytes, described, failsWith, textOf, WatchReader } from './engine-assertions.ts'
import { assertSame, changeOf, done, keysOf, type RunBed, workerKey } from './run-store-bed.ts'

const value = bytes('value')
const allParts = { prefix: '', partsMax: 1_000 }

export function describeWrites(bed: RunBed): void {
  describe('writes', () => {
    it('a run is created once, and keeps its input until another is given', async () => {
      const put = { facts: bed.facts(), details: bytes('first'), input: value }
      const first = await bed.write({ key: 'a', ifVersion: 0, put })
      assert.equal(await bed.isAccepted(bed.creation('a')), false)
      const step = { facts: put.facts, details: bytes('second') }
      const second = await bed.write({ key: 'a', ifVersion: first, put: step })
      assert.equal(await bed.isAccepted({ key: 'a', ifVersion: first, put }), false)
      assertSame(await bed.read('a'), { key: 'a', version: second, ...step, input: value })
      await bed.write({ key: 'a', ifVersion: second, put: { ...step, input: bytes('') } })
      assertSame((await bed.read('a')).input, bytes(''))
    })

    it('versions grow across a removal and a reopening, and the latest version divides them', async () => {
      const first = await bed.write({ ...bed.creation('a'), parts: [{ name: 'bell', value }] })
      await bed.write({ key: 'a', ifVersion: first, removes: true })
      await bed.reopen()
      const before = await bed.other.runs.latestVersion()
      const second = await bed.write(bed.creation('a'))
      const between = await bed.store.latestVersion()
      await bed.claim()
      assert(first <= before && before < second && second <= between && between < (await bed.read('a')).version)
      assert.deepEqual(await bed.store.parts('a', allParts), [])
    })

    it('a part has its own version, and needs a run', async () => {
      const ring: RunWrite = { key: 'a', parts: [{ name: 'bell', value: bytes('') }] }
      assert.equal(await bed.isAccepted(ring), false)
      await bed.write({ key: 'a', parts: [{ name: 'bell' }] })
      const ifVersion = await bed.write(bed.creation('a'))
      const [first, second] = await Promise.all([bed.write(ring), bed.write(ring)])
      for (const version of [0, first])
        assert.equal(await bed.isAccepted({ key: 'a', ifParts: [{ name: 'bell', version }] }), false)
      await bed.write({ key: 'a', ifVersion, ifParts: [{ name: 'bell', version: second }], parts: [{ name: 'bell' }] })
      assert.deepEqual(await bed.store.parts('a', allParts), [])
    })

    it('of starts that are sent together, only those fail that require an absent key', async () => {
      await Promise.all(['p', 'q'].map((key) => bed.engine.put(key, value)))
      const start = async (keys: string): Promise<boolean> => {
        const conditions = Array.from(keys, (key) => ({ kind: 'present', key }) as const)
        return (await bed.engine.transact({ conditions, then: [], runs: [bed.creation(`run-${keys}`)] })).succeeded
      }
      assert.deepEqual(await Promise.all(['p', 'q', 'pq'].map(start)), [true, true, true])
      assert.deepEqual(await Promise.all(['qp', 'px', '', 'x'].map(start)), [true, false, true, false])
      assert.deepEqual(await Promise.all(['xq', 'qq'].map(start)), [false, true])
      assert.equal((await bed.store.find({}, { by: 'key', runsMax: 10 })).length, 6)
    })

    it('runs and keys commit together, or not at all', async () => {
      const transaction = (name: string, run: string, required: string): Transaction => ({
        conditions: [{ kind: 'present', key: required }],
        then: [{ kind: 'put', key: 'then', value: bytes(name) }],
        otherwise: [
          { kind: 'put', key: 'otherwise', value: bytes(name) },
          { kind: 'get', key: 'then' },
        ],
        runs: [bed.creation(name), bed.creation(run)],
      })
      assert((await bed.engine.transact(transaction('first', 'a', workerKey))).succeeded)
      for (const [name, run, required] of [
        ['run exists', 'a', workerKey],
        ['key is absent', 'b', 'absent'],
      ] as const) {
        const { succeeded, reads } = await bed.engine.transact(transaction(name, run, required))
        assertSame([succeeded, reads[0]?.value, await textOf(bed.other, 'otherwise')], [false, bytes('first'), name])
      }
      assert.deepEqual(keysOf(await bed.store.find({}, { by: 'key', runsMax: 10 })), ['a', 'first'])
    })

    it('a put under an ended lease fails the runs of its transaction too', async () => {
      const lease = await bed.engine.grantLease({ ttlMs: 60_000 })
      await lease.revoke()
      const then = [{ kind: 'put', key: 'leased', value, lease: lease.id }] as const
      await Promise.all([
        failsWith(bed.engine.transact({ then, runs: [bed.creation('a')] }), 'lease-lost'),
        bed.start({ b: {} }),
      ])
      assert.deepEqual(keysOf(await bed.store.read(['a', 'b'])), ['b'])
    })

    it('writes of keys, writes of runs and claims are executed in the order of the calls', async () => {
      const offer = bed.offer({ whilePresent: 'gate' })
      const conditions = [{ kind: 'present', key: 'gate' }] as const
      const start = async (key: string): Promise<boolean> =>
        (await bed.engine.transact({ conditions, then: [], runs: [bed.creation(key)] })).succeeded
      const claim = async (): Promise<string[]> => keysOf((await bed.store.claim(offer)).runs)
      const first = Promise.all([
        start('early'),
        bed.engine.put('gate', value).then(() => 'opened'),
        start('a'),
        start('a'),
        claim(),
      ])
      // On ordered keys, a later write may overtake a claim.
      if (bed.store instanceof KeyedRunStore) await first
      const second = Promise.all([
        bed.isAccepted({ key: 'a', ifOwner: offer.worker, parts: [{ name: 'bell', value }] }),
        start('b'),
        bed.engine.delete('gate').then(() => 'closed'),
        claim(),
        start('late'),
      ])
      const results = [...(await first), ...(await second)]
      assert.deepEqual(results, [false, 'opened', true, false, ['a'], true, true, 'closed', [], false])
    })

    it('an end frees its place for the claim that is sent with it', async () => {
      await bed.limit({ concurrency: 1 })
      await bed.start({ a: {}, b: {} })
      await bed.claim()
      const end = changeOf(await bed.read('a'), done)
      const [, { runs }] = await Promise.all([bed.write(end), bed.store.claim(bed.offer())])
      assert.deepEqual(keysOf(runs), ['b'])
    })

    it('a watch reports the keys of a transaction with runs', async () => {
      const from = revision((await bed.engine.list('watched/')).revision + 1)
      const watch = new WatchReader(bed.other.watch('watched/', { from, signal: bed.signal }))
      await bed.start({ a: {} })
      await bed.claim()
      const then = [{ kind: 'put', key: 'watched/a', value }] as const
      const result = await bed.engine.transact({ then, runs: [bed.creation('b')] })
      const batches = await watch.take(1)
      assert.deepEqual([described(batches), batches[0]?.revision], [[['put watched/a=value']], result.revision])
    })

    it('a transaction may have as many operations as the limit, and no more', async () => {
      const count = operationsPerTransactionMax / operationsOf(bed.creation('a'))
      const runs = Array.from({ length: Math.floor(count) + 1 }, (_, index) =>
        bed.creation(`run-${index}`, { group: `group-${index}` }),
      )
      await failsWith(bed.write(...runs), 'transaction-too-large')
      await bed.write(...runs.slice(1))
      assert.deepEqual(await bed.claim({ runsMax: 128 }), keysOf(runs.slice(1)))
    })

    it('large values of any bytes are stored unchanged', async () => {
      const large = noise(131_072)
      const put = { facts: bed.facts(), input: large, details: large.subarray(1, 70_000) }
      const version = await bed.write({ key: 'a', ifVersion: 0, put, parts: [{ name: 'sent/', value: large }] })
      assertSame(await bed.read('a'), { key: 'a', version, ...put })
      assertSame(await bed.store.parts('a', allParts), [{ name: 'sent/', value: large, version }])
    })

    const long = `\0'"\\%${Buffer.from(noise(2_600)).toString('base64url')}`
    const texts = ['', '\0', '\u0001', 'B', 'a', '\uffff', '😀'].map((end) => long + end)

    it('long keys and names of parts keep their order, also with NUL', async () => {
      await bed.write(...texts.toReversed().map((key) => bed.creation(key, { order: 0 })))
      const page = { by: 'key', after: { key: long }, runsMax: 3 } as const
      assert.deepEqual(keysOf(await bed.store.find({ prefix: long }, page)), texts.slice(1, 4))
      assert.deepEqual(keysOf(await bed.store.find({}, { by: 'atMs', runsMax: 10 })), texts)
      assert.deepEqual(new Set(await bed.claim()), new Set(texts))
      const parts = texts.map((text) => ({ name: `sent/${text}`, value }))
      const version = await bed.write({ ...bed.creation('a'), parts: parts.toReversed() })
      assertSame(
        await bed.store.parts('a', { prefix: `sent/${long}`, after: `sent/${long}`, partsMax: 3 }),
        parts.slice(1, 4).map((part) => ({ ...part, version })),
      )
    })

    it('long modules, groups and tags that differ only at their ends are told apart', async () => {
      const [one, another] = [`${long}1`, `${long}2`]
      await bed.limit({ perGroup: 1 })
      await bed.start({ a: { module: one }, b: { module: another }, c: { tags: [one] }, d: { tags: [another] } })
      await bed.start({ e: { group: one }, f: { group: one }, g: { group: another } })
      const filters = [{ module: another }, { tag: another }, { group: another }]
      const found = await Promise.all(filters.map((filter) => bed.store.find(filter, { by: 'key', runsMax: 10 })))
      assert.deepEqual(found.map(keysOf), [['b'], ['d'], ['g']])
      assert.deepEqual(await bed.claim(), ['c', 'e', 'g', 'd'])
      assert.deepEqual(await bed.claim({ module: one }), ['a'])
    })
  })
}

/** Bytes that no database can compress. */
function noise(outputLength: number): Uint8Array {
  return new Uint8Array(createHash('shake128', { outputLength }).digest())
}
