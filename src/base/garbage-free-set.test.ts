/** Compares a roster with a `Set`. */
import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import { fc } from '../../test/support/seeded-properties.ts'
import { GarbageFreeSet } from './garbage-free-set.ts'

describe('a garbage-free set', () => {
  it('iterates as a set does while items come and go', async () => {
    const action = fc.oneof(fc.constantFrom('add' as const, 'next' as const), fc.nat(8))
    await fc.assert(
      fc.property(fc.array(action, { minLength: 40, maxLength: 60 }), (actions) => {
        const tested = new GarbageFreeSet<object>()
        const set = new Set<object>()
        const removals: (() => void)[] = []
        const add = (item: object): void => {
          const remove = tested.add(item)
          set.add(item)
          removals.push(() => {
            remove()
            set.delete(item)
          })
        }
        for (let count = 0; count < 5; count++) add({})
        const ours = tested[Symbol.iterator]()
        const theirs = set.values()
        for (const each of actions) {
          if (each === 'add') add({})
          else if (each === 'next') assert.equal(ours.next().value, theirs.next().value)
          else removals[each]?.()
          assert.equal(tested.size, set.size)
        }
      }),
    )
  })
})
