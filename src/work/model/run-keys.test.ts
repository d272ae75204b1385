/** The keys that stand for any text, with generated texts. */
import assert from 'node:assert/strict'
import { it } from 'node:test'
import { isThorough } from '../../../test/support/effort.ts'
import { anyCharacter, fc } from '../../../test/support/seeded-properties.ts'
import { stepKey } from '../replay/step-requests.ts'
import { keyOfText, triggerKeyOfText } from './run-keys.ts'

const pieces = [
  '/',
  '/@',
  '0',
  '2',
  '_',
  'a',
  '\n',
  '\0',
  '\ud800',
  '\udc00',
  '\ufffd',
  '🐟',
  'x'.repeat(99),
  'x'.repeat(254),
]
const texts = fc.oneof(
  fc.array(fc.constantFrom(...pieces), { minLength: 1, maxLength: 5 }).map((parts) => parts.join('')),
  fc.string({ unit: anyCharacter, minLength: 1 }),
)
const isStorable = (key: string): boolean => key.length <= 255 && key.isWellFormed() && !/\p{Cc}|^\/|\/$/u.test(key)
const isPlain = (key: string): boolean => isStorable(key) && !/\/@\d+$/.test(key)

it('a plain text is its own key, and any other gets one that no plain text or step has', () =>
  fc.assert(
    fc.property(texts, fc.nat(2), (text, generation) => {
      const key = keyOfText(text)
      assert.ok(isPlain(text) ? key === text : isStorable(key) && !isPlain(key))
      assert.equal(keyOfText(key), key)
      assert.ok(isPlain(stepKey(key, { type: 'call', name: '@0', occurrence: 0 }, generation)))
    }),
    { numRuns: isThorough ? 1_000 : 300 },
  ))

it('different texts get different keys', async () => {
  const all = [...new Set(await fc.sample(texts, { numRuns: 2_000 }))]
  for (const keyOf of [keyOfText, (text: string) => triggerKeyOfText('key', text)])
    assert.equal(new Set(all.map(keyOf)).size, all.length)
})

it('a derived key keeps its stored form', () => {
  assert.equal(keyOfText('/a\n'), '_a_/@00348607222364720007052205625613631837914827034274')
})
