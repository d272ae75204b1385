/** Which encoded arguments are the same, on generated values in both forms of the codec. */
import assert from 'node:assert/strict'
import { it } from 'node:test'
import { isDeepStrictEqual } from 'node:util'
import { fc } from '../../../test/support/seeded-properties.ts'
import { decode, encode } from './codec.ts'
import { areSameArguments, comparableForm } from './comparable-form.ts'

const names = fc.constantFrom('a', 'b', 'ab', '', '1', 'é', 'n'.repeat(40), `${'n'.repeat(300)}\ud83d`)
const leaves = fc.constantFrom(9, '9', 1.5, -200, 2n ** 70n, null, undefined, 'x'.repeat(300), new Date(1e15), /a/g)
const { values } = fc.letrec<{ values: unknown }>((tie) => ({
  values: fc.oneof(
    { maxDepth: 4 },
    leaves,
    fc.uint8Array({ maxLength: 2 }),
    fc.array(tie('values'), { maxLength: 5 }),
    fc.dictionary(names, tie('values'), { noNullPrototype: true }),
    fc.dictionary(names, tie('values'), { noNullPrototype: true, maxKeys: 2 }).map((value) => new Map([[1, value]])),
  ),
}))

function reordered(value: unknown): unknown {
  if (value instanceof Uint8Array) return Buffer.from(value)
  if (Array.isArray(value)) return value.map(reordered)
  if (value instanceof Map) return new Map(Array.from(value, ([key, item]) => [key, reordered(item)]))
  if (value?.constructor !== Object) return value
  return Object.fromEntries(
    Object.entries(value)
      .map(([name, item]) => [name, reordered(item)])
      .reverse(),
  )
}

it('the order of fields does not count, at any depth', async () => {
  await fc.assert(fc.property(values, (value) => areSameArguments(encode([value]), encode([reordered(value)]))))
  const wide = Object.fromEntries(Array.from({ length: 300 }, (_, index) => [`f${index}`, index]))
  assert.ok(areSameArguments(encode([wide]), encode([reordered(wide)])))
})

it('the comparable form has the whole value, so different values stay different', async () => {
  await fc.assert(fc.property(values, (value) => isDeepStrictEqual(decode(comparableForm(encode([value]))), [value])))
})

it('the order of a list, a Map and a Set counts', () => {
  const pairs = [[9, 'a', 1, 'b', 2] as const, [9, 'b', 2, 'a', 1] as const]
  const forms = [
    (items: readonly unknown[]) => items,
    (items: readonly unknown[]) => [items, new Set()],
    (items: readonly unknown[]) => new Set(items),
    (items: readonly unknown[]) => new Map(items.map((item) => [item, 0])),
  ]
  for (const form of forms) assert.ok(!areSameArguments(encode(form(pairs[0] ?? [])), encode(form(pairs[1] ?? []))))
})

it('damaged bytes have a form too', async () => {
  await fc.assert(fc.property(fc.uint8Array(), (bytes) => void comparableForm(bytes)))
})
