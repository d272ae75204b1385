/** Messages on their way to bytes and back, alone and in a gRPC stream. */
import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import { fc } from '../../../test/support/seeded-properties.ts'
import { MessageReader } from './grpc.ts'
import { encodeMessage, Fields, MalformedMessage } from './protobuf.ts'

describe('a message of Protocol Buffers', () => {
  it('has the standard encoding', () => {
    const bytes = encodeMessage({ 1: 150, 2: 'hi', 3: { 1: 0 }, 4: -1n, 5: undefined })
    assert.equal(bytes.toString('hex'), '089601120268691a02080020ffffffffffffffffff01')
  })

  it('is read as it was written', async () => {
    const int64 = fc.bigInt({ min: -(2n ** 63n), max: 2n ** 63n - 1n })
    const texts = fc.array(fc.string({ unit: 'grapheme-composite', maxLength: 200, size: 'max' }), { maxLength: 4 })
    await fc.assert(
      fc.property(fc.maxSafeNat(), int64, texts, (number, big, items) => {
        const read = new Fields(encodeMessage({ 1: number, 2: { 64: big }, 3: items.map((item) => ({ 1: item })) }))
        assert.deepEqual(
          [read.number(1), read.message(2).bigint(64), read.messages(3).map((item) => item.text(1))],
          [number, big, items],
        )
      }),
    )
  })

  it('may have fields of kinds that are not used here', () => {
    assert.equal(new Fields(Buffer.from('0d010203041101020304050607081807', 'hex')).number(3), 7)
  })

  it('is read or refused as malformed, whatever its bytes', async () => {
    const property = fc.property(fc.array(fc.constantFrom(0, 1, 2, 8, 10, 11, 13, 128, 255)), (bytes) => {
      try {
        for (const inner of new Fields(Buffer.from(bytes)).messages(1)) inner.bigint(1)
        new MessageReader().read(Buffer.from(bytes))
      } catch (error) {
        assert(error instanceof MalformedMessage)
      }
    })
    await fc.assert(property, { numRuns: 2_000 })
  })

  it('arrives whole, however a stream is cut into chunks', async () => {
    await fc.assert(
      fc.property(fc.array(fc.string()), fc.integer({ min: 1, max: 30 }), (texts, step) => {
        const bodies = texts.map((text) => encodeMessage({ 1: text || undefined }))
        const stream = Buffer.concat(bodies.flatMap((body) => [Buffer.of(0, 0, 0, 0, body.length), body]))
        const reader = new MessageReader()
        const read: Fields[] = []
        for (let at = 0; at < stream.length; at += step) read.push(...reader.read(stream.subarray(at, at + step)))
        assert.deepEqual(
          read.map((message) => message.text(1)),
          texts,
        )
      }),
    )
  })
})
