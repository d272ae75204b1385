/** Lenient decoding gives the same text with Node's decoder as with the standard one. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { anyCharacter, fc } from '../../test/support/seeded-properties.ts'
import { concatBytes } from './bytes.ts'
import { fromUtf8Lenient, toUtf8 } from './text.ts'

const part = fc.oneof(
  fc.constant(toUtf8('\ufeff')),
  fc.string({ unit: anyCharacter }).map(toUtf8),
  fc.uint8Array().map((bytes) => bytes.filter((byte) => byte !== 0xed)),
)

test('any range of bytes without surrogates is decoded as TextDecoder decodes it', async () => {
  const standard = new TextDecoder('utf-8', { ignoreBOM: true })
  await fc.assert(
    fc.property(fc.array(part), fc.nat(3), fc.nat(3), (parts, start, after) => {
      const bytes = concatBytes([toUtf8('ab'), ...parts, toUtf8('éüß')]).subarray(1)
      const end = bytes.length - after
      assert.equal(fromUtf8Lenient(bytes, start, end), standard.decode(bytes.subarray(start, end)))
    }),
  )
})
