/** The table of pending calls, compared with a Map. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { fc } from '../../../test/support/seeded-properties.ts'
import { ringSlots, TokenTable } from './token-table.ts'

const step = fc.record({ gap: fc.constantFrom(1, ringSlots - 1, ringSlots, 2 ** 32), leaving: fc.nat(20) })

test('a table holds what a Map holds, in its order, also when tokens meet in one slot', async () => {
  await fc.assert(
    fc.property(fc.array(step, { minLength: 20 }), (steps) => {
      const table = new TokenTable<{ token: number }>()
      const map = new Map<number, { token: number }>()
      const tokens: number[] = []
      for (const { gap, leaving } of steps) {
        const entry = { token: (tokens[0] ?? 0) + gap }
        tokens.unshift(entry.token)
        table.add(entry)
        map.set(entry.token, entry)
        assert.equal(table.delete(tokens[leaving] ?? 0), map.delete(tokens[leaving] ?? 0))
      }
      for (const token of tokens) assert.equal(table.get(token), map.get(token))
      assert.deepEqual([table.size, table.all()], [map.size, [...map.values()]])
    }),
  )
})
