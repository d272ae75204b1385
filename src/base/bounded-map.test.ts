/** The eviction of the oldest entries. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { isThorough } from '../../test/support/effort.ts'
import { fc } from '../../test/support/seeded-properties.ts'
import { BoundedMap, evictOldest } from './bounded-map.ts'

test('a full map evicts only its oldest entry, and none for a key that it has', () => {
  const map = new BoundedMap<string, number>(2).set('a', 1).set('b', 2).set('a', 3)
  assert.deepEqual(Object.fromEntries(map), { a: 3, b: 2 })
  assert.deepEqual(Object.fromEntries(map.set('c', 4)), { b: 2, c: 4 })
})

test('a map keeps its bound when a lookup inserts', () => {
  const map = new BoundedMap<string, number>(2).set('a', 1).set('b', 2)
  assert.deepEqual([map.getOrInsert('a', 9), map.getOrInsert('c', 3), map.getOrInsertComputed('d', () => 4)], [1, 3, 4])
  assert.deepEqual(Object.fromEntries(map), { c: 3, d: 4 })
})

test('a bounded map and evictOldest keep the same entries, whatever is set, deleted and cleared', async () => {
  const step = fc.tuple(fc.nat(9), fc.nat(12))
  await fc.assert(
    fc.property(fc.nat(5), fc.array(step, { size: 'large' }), (sizeMax, steps) => {
      const [bounded, plain] = [new BoundedMap<number, number>(sizeMax), new Map<number, number>()]
      for (const [action, key] of steps) {
        for (const map of [bounded, plain])
          if (action === 0) map.clear()
          else if (action < 3) map.delete(key)
          else map.set(key, action)
        evictOldest(plain, sizeMax)
        assert.deepEqual([...bounded], [...plain])
      }
    }),
    { numRuns: isThorough ? 100 : 30 },
  )
})
