/** The keys that patterns give, for generated patterns and values. */
import assert from 'node:assert/strict'
import { it } from 'node:test'
import { fc } from '../../../test/support/seeded-properties.ts'
import { invalidOption } from '../../base/cardumen-error.ts'
import { checkPatterns, filledPattern } from './argument-paths.ts'
import { keyOfText } from './run-keys.ts'

const pieces = ['-', '%', '%2D', '%25', '2', 'D', '/', '$&', '→', '😀', '\ud83d', '\ude00']
const texts = fc.array(fc.constantFrom(...pieces), { maxLength: 3 }).map((some) => some.join(''))
const gaps = fc.tuple(texts, fc.constantFrom('-', '/', '→', '😀'), texts).map((some) => some.join('').toWellFormed())

function keyOf(pattern: string, ...args: readonly unknown[]): string {
  return keyOfText(filledPattern('key', pattern, args, invalidOption))
}

it('different values never give one key', async () => {
  await fc.assert(
    fc.property(gaps, gaps, texts, (first, second, other) => {
      const pattern = `k{0}${first}{1}${second}{2}${other}`
      // Values that contain the pattern's own text, or its encoding, are the likeliest to collide.
      const parts = ['a', first, second, other, '-', '%2D']
      const values = new Set([...parts, `a${first}a`, `a${second}a`].filter((value) => value !== ''))
      const keys = new Set<string>()
      for (const a of values) for (const b of values) for (const c of values) keys.add(keyOf(pattern, a, b, c))
      assert.equal(keys.size, values.size ** 3)
    }),
    { numRuns: 60 },
  )
})

it('a pattern with one path has its value as it is', async () => {
  await fc.assert(
    fc.property(texts, texts, texts, (before, value, after) => {
      assert.equal(keyOf(`${before}{0.id}${after}`, { id: `x${value}` }), keyOfText(`${before}x${value}${after}`))
    }),
  )
})

it('the keys of several paths keep their form', () => {
  assert.equal(keyOf('invoice-{0}-{1}', 'acme', 7), 'invoice-acme-7')
  assert.equal(keyOf('invoice-{0}-{1}', 'acme-eu 5%', '7-%'), 'invoice-acme%2Deu 5%25-7-%')
  assert.equal(keyOf('{0}to→{1}:{0}', 't→:', -1n), 't%E2%86%92:to→-1:t→:')
})

it('paths without a separator, stray braces and a missing value are refused', () => {
  for (const key of ['{0}{1}', '{0}x{1}', '{0}%{1}', '{0}-{1}2{2}'])
    assert.throws(() => checkPatterns({ key }, false, invalidOption), /separator/)
  for (const key of ['{0}-{id}', '{0}-{', '{{0}}', '{0}-{}', ''])
    assert.throws(() => checkPatterns({ key }, false, invalidOption), /paths in braces/)
  assert.throws(() => keyOf('{0}-{1.id}', 'a', {}), /\{1\.id\}.*missing/)
})
