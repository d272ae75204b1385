/** Bytes and what they are turned into: nothing is lost on the way there and back. */
import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import { fc } from '../../test/support/seeded-properties.ts'
import { fromHex, packBytes, unpackBytes } from './bytes.ts'

describe('bytes', () => {
  it('come back from their hexadecimal digits', async () => {
    await fc.assert(fc.property(fc.uint8Array(), (bytes) => assert.deepEqual(fromHex(bytes.toHex()), bytes)))
  })

  it('have only one hexadecimal spelling', () => {
    for (const text of ['0A', 'a', '0g', '0a ', '0x0a']) assert.equal(fromHex(text), undefined, text)
  })

  it('come back as they were packed, a character for each', async () => {
    await fc.assert(
      fc.property(fc.uint8Array({ maxLength: 10_000, size: 'max' }), (bytes) => {
        const packed = packBytes(bytes)
        assert.equal(packed.length, bytes.length)
        assert.deepEqual(unpackBytes(packed), bytes)
      }),
    )
  })
})
