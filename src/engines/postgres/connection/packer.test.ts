/** The bytes that `Packer` writes, for generated values. */
import assert from 'node:assert/strict'
import { it } from 'node:test'
import { fc } from '../../../../test/support/seeded-properties.ts'
import { packBytes, Packer } from './packer.ts'
import { Answer } from '../system/binary-values.ts'

const packer = new Packer()

it('ordered bytes compare as their numbers do', async () => {
  const number = fc.oneof(fc.double({ noNaN: true, noDefaultInfinity: true }), fc.constantFrom(-1, -0, 0, 1))
  const bytesOf = (value: number): Buffer => packer.packed(() => packer.rawOrdered(value))
  const property = fc.property(
    number,
    number,
    (left, right) => bytesOf(left).compare(bytesOf(right)) === Math.sign(left - right),
  )
  await fc.assert(property, { numRuns: 500 })
})

it('an array has its texts whole, wherever the buffer grows', async () => {
  const text = fc
    .tuple(fc.oneof(fc.string(), fc.string({ unit: 'binary' })), fc.constantFrom(1, 7, 5_000))
    .map(([piece, count]) => piece.repeat(count))
  const property = fc.property(fc.array(text, { minLength: 1 }), (texts) => {
    const packed = new Answer(packer.packed(() => packer.array(texts, packBytes)))
    const array = new Answer(packed.bytes())
    const [, , , length = 0] = Array.from({ length: 5 }, () => array.int())
    assert.deepEqual(
      Array.from({ length }, () => array.text()),
      texts,
    )
    assert(!array.hasMore && !packed.hasMore)
  })
  await fc.assert(property, { numRuns: 40 })
})
