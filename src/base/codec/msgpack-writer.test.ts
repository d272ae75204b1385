/** Stored inputs and states are compared as bytes, so the writer must agree with msgpackr to the byte. */
import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import { Packr } from '#msgpackr'
import { anyCharacter, fc } from '../../../test/support/seeded-properties.ts'
import { writeSmallValue } from './msgpack-writer.ts'
import { kindOf } from './sendable.ts'

const packr = new Packr({ useRecords: false, mapsAsObjects: true, useToJSON: false, moreTypes: false })
const packed = (value: unknown): Uint8Array => new Uint8Array(packr.pack(value, 0))

describe('the writer of small values', () => {
  it('agrees with msgpackr at each change of format, and never overwrites a result', () => {
    const edges = [0, 5, 7, 8, 15, 16, 31, 32, 53].flatMap((bits) => [2 ** bits - 1, 2 ** bits, 2 ** bits + 1])
    const sizes = [0, 1, 7, 8, 10, 11, 15, 16, 31, 32, 63, 64, 85, 86, 127, 128, 255, 256]
    const values = [
      ...[...edges, 0.5, NaN, Infinity].flatMap((number) => [number, 0 - number]),
      ...sizes.flatMap((size) => [
        new Uint8Array(size).fill(7),
        ...['a', 'é', '€', '🐟'].map((one) => one.repeat(size)),
      ]),
      [-0, null, undefined, true, false, {}, [], { a: undefined, ñ: [1] }],
    ]
    assert.deepEqual(
      values.map((value) => writeSmallValue(value)),
      values.map(packed),
    )
  })

  it('agrees with msgpackr or gives up, for any value and however little room is left', async () => {
    const anything = fc.anything({
      stringUnit: anyCharacter,
      withTypedArray: true,
      withDate: true,
      withSparseArray: true,
    })
    await fc.assert(
      fc.property(fc.oneof(fc.constant(0), fc.integer({ min: 4_020, max: 4_100 })), anything, (size, last) => {
        const value = [new Uint8Array(size), last]
        const bytes = writeSmallValue(value)
        if (bytes !== undefined) assert.deepEqual([kindOf(value), bytes], ['plain', packed(value)])
      }),
      { numRuns: 1_000 },
    )
  })

  it('gives up at values that the codec tags or refuses', () => {
    const cycle: unknown[] = []
    cycle.push(cycle)
    for (const value of [cycle, { constructor: 1 }, new Map(), () => 1, 1n << 70n, '\ud800'.repeat(70)])
      assert.equal(writeSmallValue([value]), undefined)
  })

  it('survives the transfer of the memory of a result', () => {
    const { buffer } = writeSmallValue('first') as Uint8Array<ArrayBuffer>
    buffer.transfer()
    assert.deepEqual(writeSmallValue('next'), packed('next'))
  })

  it('survives a getter that writes or throws', () => {
    const withGetter = (get: () => unknown): object => Object.defineProperty({ a: 1 }, 'b', { get, enumerable: true })
    assert.throws(() => writeSmallValue(withGetter(() => assert.fail('broken'))), /broken/)
    assert.deepEqual(writeSmallValue(withGetter(() => writeSmallValue('inner'))), packed({ a: 1, b: undefined }))
  })
})
