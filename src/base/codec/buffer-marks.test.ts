/** A Buffer keeps its class, and without its marks has the bytes of a Uint8Array. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { fc } from '../../../test/support/seeded-properties.ts'
import { unmarked } from './buffer-marks.ts'
import { decode, encode } from './codec.ts'

const large = new Uint8Array(65_536).fill(0xc6)
const shapes: Record<string, (bytes: Uint8Array) => unknown> = {
  alone: (bytes) => bytes,
  'as arguments': (bytes) => [1, bytes, bytes, Uint8Array.of(1)],
  'between large plain fields': (bytes) => ({ a: large, ['b'.repeat(40)]: bytes, c: large, ['d'.repeat(300)]: bytes }),
  'in a long list': (bytes) => [...Array<number>(20).fill(0.5), new Date(-1), new Date(1), 2n ** 40n, undefined, bytes],
  'in the tagged form': (bytes) => new Map([['a', new Set([new Int8Array(large), bytes])]]),
}

for (const [where, shape] of Object.entries(shapes))
  test(`bytes keep their class ${where}, and differ only by their marks`, () => {
    for (const size of [0, 255, 256, 2_000, 65_535, 65_536]) {
      const [plain, buffer] = [shape(large.slice(0, size)), shape(Buffer.alloc(size, 0xc6))]
      assert.deepEqual(decode(encode(buffer)), buffer)
      assert.deepEqual(decode(encode(plain)), plain)
      assert.deepEqual(unmarked(encode(buffer)), encode(plain))
    }
  })

test('a mark is found after any value', async () => {
  const values = fc.anything({ key: fc.constantFrom('a', 'ñ'), withBigInt: true, withDate: true, withSet: true })
  const property = fc.property(values, (value) => {
    const bytes = encode([value, Buffer.of(1), Buffer.from(large)])
    assert.ok((decode(bytes) as unknown[]).slice(1).every((each) => Buffer.isBuffer(each)))
    assert.deepEqual(unmarked(bytes), encode([value, Uint8Array.of(1), large]))
  })
  await fc.assert(property)
})

test('the stored forms stay, and a Buffer needs nothing but MessagePack', () => {
  const headOf = (value: unknown): string => Buffer.from(encode(value)).toString('hex', 0, 10)
  assert.equal(headOf(Buffer.of(7)), 'c60000000107')
  assert.equal(headOf([Buffer.from(large)]), 'dd00000001c600010000')
  assert.equal(headOf(new URL('a:b')), 'c1920aa3613a62')
  assert.equal(headOf(/a/g), 'c1930ba161a167')
})

test('large neighbours are Buffers if one of them is', () => {
  assert.deepEqual(decode(encode([Buffer.from(large), large])), [Buffer.from(large), Buffer.from(large)])
})

test('an error carries a Buffer, and no tag for a URL or a RegExp', () => {
  const error = Object.assign(new Error('failed'), { output: Buffer.of(1), url: new URL('a:b'), pattern: /a/ })
  assert.deepEqual(Object.entries(decode(encode(error)) as Error), [['output', Buffer.of(1)]])
})
