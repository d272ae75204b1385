/**
 * `transact`, `put` and `delete`: conditions, revisions, order, atomicity and limits.
 *
 * What several openers do at once is compared by its outcome here, and by its history in `engine-against-model.ts`.
 */
import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import {
  keyBytesMax,
  operationsPerTransactionMax,
  valueBytesMax,
  type Condition,
  type Engine,
  type Operation,
} from '../../src/platform/engine.ts'
import { revision } from '../../src/base/identifiers.ts'
import { fromUtf8 } from '../../src/base/text.ts'
import { isThorough } from '../support/effort.ts'
import { assertRevision, bytes, failsWith, keysUnder, textOf } from './engine-assertions.ts'
import type { MakeEngines } from './engine.ts'

export function describeTransactions(makeEngines: MakeEngines): void {
  describe('transactions', () => {
    it('stores a large value whole, however it differs from the one before', async () => {
      await using engines = await makeEngines()
      const [engine, other] = [await engines.open(), await engines.open()]
      const large = Array.from({ length: 2_000 }, (_, index) => index).join()
      const replace = (equals: number, text: string) =>
        engine.transact({
          conditions: [{ kind: 'revision', key: 'k', equals: revision(equals) }],
          then: [{ kind: 'put', key: 'k', value: bytes(text) }],
          otherwise: [{ kind: 'put', key: 'k', value: bytes(`${text} otherwise`) }],
        })
      let at = await engine.put('k', bytes(large))
      for (const text of [large, `${large} end`, `start ${large} later`, `s${large}`, large + large, large]) {
        at = (await replace(at, text)).revision
        assert.equal(await textOf(other, 'k'), text)
      }
      await other.delete('k')
      await replace(at, large)
      assert.equal(await textOf(other, 'k'), `${large} otherwise`)
      await replace(await other.put('k', bytes('x'.repeat(9_000))), large)
      assert.equal(await textOf(other, 'k'), large)
    })

    it('runs "then" if all conditions hold, and the other branch if not', async () => {
      await using engines = await makeEngines()
      const engine = await engines.open()
      const written = await engine.put('here', bytes('1'))
      const table: readonly [Condition, boolean][] = [
        [{ kind: 'absent', key: 'nowhere' }, true],
        [{ kind: 'absent', key: 'here' }, false],
        [{ kind: 'present', key: 'here' }, true],
        [{ kind: 'present', key: 'nowhere' }, false],
        [{ kind: 'revision', key: 'here', equals: written }, true],
        [{ kind: 'revision', key: 'here', equals: revision(written + 1) }, false],
        [{ kind: 'revision', key: 'nowhere', equals: written }, false],
        [{ kind: 'revision', key: 'nowhere', equals: revision(0) }, false],
        [{ kind: 'value', key: 'here', equals: bytes('1') }, true],
        [{ kind: 'value', key: 'here', equals: bytes('2') }, false],
        [{ kind: 'value', key: 'nowhere', equals: new Uint8Array(0) }, false],
      ]
      for (const [condition, holds] of table) {
        const result = await engine.transact({
          conditions: [{ kind: 'present', key: 'here' }, condition],
          then: [put('then')],
          otherwise: [put('otherwise')],
        })
        assert.equal(result.succeeded, holds, JSON.stringify(condition))
        assert.deepEqual(await keysUnder(engine, 'then'), holds ? ['then'] : [])
        assert.deepEqual(await keysUnder(engine, 'otherwise'), holds ? [] : ['otherwise'])
        await engine.transact({
          then: [
            { kind: 'delete', key: 'then' },
            { kind: 'delete', key: 'otherwise' },
          ],
        })
      }
    })

    it('a transaction without conditions succeeds; one that fails without otherwise does nothing', async () => {
      await using engines = await makeEngines()
      const engine = await engines.open()
      const first = await engine.transact({ then: [put('a')] })
      assert.equal(first.succeeded, true)
      const second = await engine.transact({ conditions: [{ kind: 'absent', key: 'a' }], then: [put('b')] })
      assert.deepEqual([second.succeeded, second.reads], [false, []])
      assertRevision(engines, second.revision, first.revision)
      assert.equal(await engine.get('b'), undefined)
    })

    it('all writes of a transaction have one revision, a later one', async () => {
      await using engines = await makeEngines()
      const engine = await engines.open()
      const before = await engine.put('before', bytes('x'))
      const result = await engine.transact({ then: [put('a'), put('b'), { kind: 'delete', key: 'before' }] })
      assertRevision(engines, result.revision, before + 1)
      assert.deepEqual(
        (await engine.list('')).entries.map((entry) => entry.revision),
        [result.revision, result.revision],
      )
    })

    it('what writes nothing tells a revision that includes the last write', async () => {
      await using engines = await makeEngines()
      const engine = await engines.open()
      const last = await engine.put('a', bytes('x'))
      assertRevision(
        engines,
        (
          await engine.transact({
            then: [
              { kind: 'get', key: 'a' },
              { kind: 'delete', key: 'absent' },
            ],
          })
        ).revision,
        last,
      )
      assertRevision(engines, await engine.put('b', bytes('x')), last + 1)
    })

    it('reads come in order, one per get of the branch that was taken, and see the writes before them', async () => {
      await using engines = await makeEngines()
      const engine = await engines.open()
      await engine.put('a', bytes('old'))
      const get = (key: string): Operation => ({ kind: 'get', key })
      const { reads } = await engine.transact({
        then: [get('b'), get('a'), put('a', 'new'), get('a')],
        otherwise: [get('other')],
      })
      assert.deepEqual(
        reads.map((entry) => entry && fromUtf8(entry.value)),
        [undefined, 'old', 'new'],
      )
    })

    it('a delete returns its revision, or undefined if the key was absent', async () => {
      await using engines = await makeEngines()
      const engine = await engines.open()
      const written = await engine.put('a', bytes('x'))
      assertRevision(engines, await engine.delete('a'), written + 1)
      assert.equal(await engine.delete('a'), undefined)
    })

    it('transactions of one opener are executed in the order of the calls', async () => {
      await using engines = await makeEngines()
      const engine = await engines.open()
      await engine.put('epoch', bytes('0'))
      const results = await Promise.all(
        Array.from({ length: 200 }, (_, index) =>
          engine.transact({
            conditions: [{ kind: 'value', key: 'epoch', equals: bytes(String(index)) }],
            then: [put('epoch', String(index + 1))],
          }),
        ),
      )
      assert(results.every((result) => result.succeeded))
      const revisions = results.map((result) => result.revision)
      assert.deepEqual(
        revisions,
        [...revisions].sort((left, right) => left - right),
      )
      assert.equal(new Set(revisions).size, 200)
    })

    it('compare-and-set by several openers at once loses no increment', async () => {
      await using engines = await makeEngines()
      const openers = await Promise.all([engines.open(), engines.open(), engines.open()])
      await openers[0]?.put('counter', bytes('0'))
      const increments = isThorough ? 40 : 12
      await Promise.all(openers.map((engine) => incrementOften(engine, 'counter', increments)))
      assert.equal(await textOf(openers[0] as Engine, 'counter'), String(openers.length * increments))
    })

    it('no revision is given to two openers, nor to two writes of one key', async () => {
      await using engines = await makeEngines()
      const openers = await Promise.all([engines.open(), engines.open(), engines.open()])
      const writes = await Promise.all(
        openers.flatMap((engine, opener) =>
          Array.from({ length: 100 }, async (_, index) => {
            const key = `key/${index % 7}`
            return { opener, key, at: await engine.put(key, bytes('x')) }
          }),
        ),
      )
      for (const sharing of Map.groupBy(writes, ({ at }) => at).values()) {
        assert.equal(new Set(sharing.map(({ opener }) => opener)).size, 1)
        assert.equal(new Set(sharing.map(({ key }) => key)).size, sharing.length)
        if (engines.isConsecutive) assert.equal(sharing.length, 1)
      }
    })

    it('of several writes of one key in a transaction, the last counts', async () => {
      await using engines = await makeEngines()
      const engine = await engines.open()
      const remove = (key: string): Operation => ({ kind: 'delete', key })
      await engine.transact({ then: [put('a', '1'), remove('a'), put('a', '2'), put('b'), remove('b')] })
      assert.deepEqual([await textOf(engine, 'a'), await textOf(engine, 'b')], ['2', undefined])
    })

    it('hundreds of wide transactions that wait together each get their own result', async () => {
      await using engines = await makeEngines()
      const engine = await engines.open()
      const ask = async (_: unknown, index: number): Promise<void> => {
        const keys = Array.from({ length: index % 50 === 0 ? 64 : 1 }, (_, at) => `${index}/${at}`)
        const { succeeded, reads } = await engine.transact({
          conditions: keys
            .slice(0, index === 0 ? 64 : 32)
            .map((key) => ({ kind: index % 7 === 1 ? 'present' : 'absent', key })),
          then: keys.flatMap((key) => [put(key), { kind: 'get', key }]),
        })
        assert.deepEqual([succeeded, reads.map((entry) => entry?.key)], index % 7 === 1 ? [false, []] : [true, keys])
      }
      await Promise.all(Array.from({ length: 573 }, ask))
    })

    it('a caller may change its bytes after the call', async () => {
      await using engines = await makeEngines()
      const engine = await engines.open()
      const value = bytes('before')
      const written = engine.put('key', value)
      value.fill(0)
      await written
      assert.equal(await textOf(engine, 'key'), 'before')
    })

    it('the limits can be reached', async () => {
      await using engines = await makeEngines()
      const engine = await engines.open()
      const many = Array.from({ length: operationsPerTransactionMax }, (_, index) => put(`many/${index}`))
      await engine.transact({ then: many, otherwise: many })
      assert.equal((await keysUnder(engine, 'many/')).length, operationsPerTransactionMax)
      const large = new Uint8Array(valueBytesMax).fill(7)
      const longKey = 'é'.repeat(keyBytesMax / 2)
      await engine.put(longKey, large)
      assert.deepEqual((await engine.get(longKey))?.value, large)
    })

    it('beyond the limits a transaction is refused, and the ones beside it are not', async () => {
      await using engines = await makeEngines()
      const engine = await engines.open()
      const tooMany = Array.from({ length: operationsPerTransactionMax + 1 }, (_, index) => put(`many/${index}`))
      const beside = engine.put('beside', bytes('x'))
      await failsWith(engine.transact({ then: tooMany }), 'transaction-too-large')
      await failsWith(engine.transact({ then: [], otherwise: tooMany }), 'transaction-too-large')
      await failsWith(engine.put('large', new Uint8Array(valueBytesMax + 1)), 'value-too-large')
      await failsWith(engine.put('é'.repeat(keyBytesMax / 2 + 1), bytes('x')), 'value-too-large')
      await failsWith(
        engine.transact({
          then: [put('small'), { kind: 'put', key: 'large', value: new Uint8Array(valueBytesMax + 1) }],
        }),
        'value-too-large',
      )
      await beside
      assert.deepEqual(await keysUnder(engine, ''), ['beside'])
    })
  })
}

function put(key: string, value = 'x'): Operation {
  return { kind: 'put', key, value: bytes(value) }
}

async function incrementOften(engine: Engine, key: string, times: number): Promise<void> {
  for (let done = 0; done < times;) {
    const entry = await engine.get(key)
    assert(entry !== undefined)
    const next = String(Number(fromUtf8(entry.value)) + 1)
    const result = await engine.transact({
      conditions: [{ kind: 'revision', key, equals: entry.revision }],
      then: [put(key, next)],
    })
    if (result.succeeded) done++
  }
}
