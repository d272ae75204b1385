/** JSON with whole numbers of any size, read and written back. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { fc } from '../../test/support/seeded-properties.ts'
import { decode, encode } from './codec/codec.ts'
import { exactJsonOf, parseExactJson } from './exact-json.ts'

test('whole numbers keep all their digits, and those that JavaScript wrote stay numbers', () => {
  const text =
    '{"id":1152921504606846977,"less":-9007199254740993,"written":1152921504606847000,"list":[1,9007199254740991,0.1,1e300]}'
  const value = parseExactJson(text)
  assert.deepEqual(value, {
    id: 1_152_921_504_606_846_977n,
    less: -9_007_199_254_740_993n,
    written: 2 ** 60,
    list: [1, Number.MAX_SAFE_INTEGER, 0.1, 1e300],
  })
  assert.equal(exactJsonOf(value), text.replace('1e300', '1e+300'))
})

test('digits inside a text stay text', () => {
  assert.equal(parseExactJson('"1152921504606846977"'), '1152921504606846977')
})

test('a number that is too large for any number is refused by name', () => {
  assert.throws(() => parseExactJson('[1e999]'), { name: 'SyntaxError', message: 'The number 1e999 is too large' })
})

test('every whole number comes back with the digits that it had', async () => {
  await fc.assert(
    fc.property(fc.bigInt(), (whole) => assert.equal(BigInt(parseExactJson(String(whole)) as bigint), whole)),
  )
})

test('any other JSON is read as usual', async () => {
  await fc.assert(fc.property(fc.json(), (text) => assert.deepEqual(parseExactJson(text), JSON.parse(text))))
})

test('the longest whole number can be sent, and a longer one is refused with the limit', () => {
  const digits = `-${'9'.repeat(19_727)}`
  assert.equal(decode(encode(parseExactJson(digits))), BigInt(digits))
  assert.throws(() => parseExactJson(`${digits}9`), { code: 'too-large', message: /the limit is 19727/ })
})
