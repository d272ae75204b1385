/** An object whose prototypes add nothing is encoded as its plain copy, and one that would lose something is refused. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { runInNewContext } from 'node:vm'
import { fc } from '../../../test/support/seeded-properties.ts'
import { encode } from './codec.ts'

class Dto {
  declare readonly id: number
}
class SpecialDto extends Dto {}
class List extends Array {}

const objectPrototypes = [
  Object.prototype,
  Object.create(null),
  Dto.prototype,
  SpecialDto.prototype,
  { constructor: Dto },
  runInNewContext('Object.prototype'),
] as object[]
const arrayPrototypes = [Array.prototype, List.prototype, runInNewContext('Array.prototype')] as object[]

test('data has the same bytes under every prototype that adds nothing', async () => {
  const data = fc.json().filter((text) => !/__proto__|constructor/.test(text))
  const neighbours = fc.constantFrom<unknown>(1, Buffer.from('a'), new Date(0), new Set([1]))
  await fc.assert(
    fc.property(data, neighbours, fc.nat(), (text, neighbour, first) => {
      let choice = first
      const instances: unknown = JSON.parse(text, (_, part: unknown) => {
        const prototypes = Array.isArray(part) ? arrayPrototypes : objectPrototypes
        if (part instanceof Object) Reflect.setPrototypeOf(part, prototypes[choice++ % prototypes.length] ?? null)
        return part
      })
      const expected = encode({ data: JSON.parse(text) as unknown, neighbour })
      assert.deepEqual(encode(Object.assign(new Dto(), { data: instances, neighbour })), expected)
    }),
  )
})

test('an instance that would lose something is refused, with the path of that part', () => {
  const lossy: unknown[] = [
    Object.create({ inherited: 1 }),
    Object.create(Object.create({ method() {} }) as object),
    Object.create(Object.defineProperty({}, 'getter', { get: () => 1 })),
    Object.defineProperty(new Dto(), 'hidden', { value: 1 }),
    Object.assign(new Dto(), { [Symbol('state')]: 1 }),
    Object.assign(new List(), { count: 1 }),
    new WeakMap(),
    () => 1,
  ]
  for (const part of lossy)
    assert.throws(() => encode(Object.assign(new Dto(), { parts: List.of(part) })), {
      code: 'cannot-travel',
      message: /^\$\.parts\[0\] cannot travel/,
    })
})
