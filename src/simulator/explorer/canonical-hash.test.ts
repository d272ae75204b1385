/** The hash of plain data tells apart exactly what its canonical text does. */
import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import { isThorough, notQuick } from '../../../test/support/effort.ts'
import { fc } from '../../../test/support/seeded-properties.ts'
import { CanonicalHash } from './canonical-hash.ts'
import { canonicalText, Unordered } from './canonical-text.ts'

// There are few atoms, so that many values are equal or nearly so.
const name = fc.constantFrom('m1', 'm2', 'm1#2')
const { data } = fc.letrec((tie) => {
  const items = fc.array(tie('data'), { maxLength: 2 })
  const pairs = fc.array(fc.tuple(name, tie('data')), { maxLength: 2 })
  return {
    data: fc.oneof(
      { maxDepth: 3 },
      fc.oneof(name, fc.constantFrom(0, -0, 1, 0.5, 1n, '1', true, null, undefined, Uint8Array.of(1))),
      items,
      items.map((all) => new Set(all)),
      items.map((all) => new Unordered(all)),
      pairs.map((all) => new Map(all)),
      pairs.map((all) => Object.fromEntries(all)),
    ),
  }
})

describe('the canonical hash', () => {
  for (const isSorted of [true, false])
    it(
      `is equal exactly where the text is, with collections ${isSorted ? 'sorted' : 'as inserted'}`,
      notQuick,
      async () => {
        const swapped = new Map(Object.entries({ m1: 'm2', m2: 'm1' }))
        const values = await fc.sample(data, { seed: 1, numRuns: isThorough ? 5_000 : 1_500 })
        const forms = [undefined, swapped].flatMap((renamed) => {
          const hash = new CanonicalHash({ renamed, isSorted })
          return values.map((value) => [canonicalText(value, { renamed, isSorted }), JSON.stringify(hash.of(value))])
        })
        const distinct = new Set(forms.map(String)).size
        assert.equal(new Set(forms.map(([text]) => text)).size, distinct)
        assert.equal(new Set(forms.map(([, hash]) => hash)).size, distinct)
      },
    )
})
