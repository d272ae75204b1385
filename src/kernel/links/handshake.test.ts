/** The messages of both sides of a handshake, and which of them are refused. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { fc } from '../../../test/support/seeded-properties.ts'
import type { Address } from '../../base/identifiers.ts'
import { toUtf8 } from '../../base/text.ts'
import {
  decodeHello,
  decodeRefusal,
  encodeHello,
  encodeRefusal,
  handshakeBytesMax,
  type Hello,
  proofMessage,
  protocolVersions,
  refusalOf,
} from './handshake.ts'

const ana = 'ana#3' as Address
const bruno = 'bruno#4' as Address
const hello: Hello = {
  versions: protocolVersions,
  systemId: 'sys',
  from: ana,
  to: bruno,
  publicKey: new Uint8Array(32).fill(1),
  nonce: new Uint8Array(32).fill(2),
}

test('a HELLO arrives as it was sent, and later versions may add to its end', () => {
  assert.deepEqual(decodeHello(encodeHello(hello)), hello)
  const later = { ...hello, versions: { oldest: 1, newest: 300 } }
  assert.deepEqual(decodeHello(Uint8Array.of(...encodeHello(later), 1, 2, 3)), later)
})

test('a HELLO that is truncated or has another magic number is invalid', () => {
  const bytes = encodeHello(hello)
  for (let end = 0; end < bytes.length; end++) assert.equal(decodeHello(bytes.subarray(0, end)), undefined)
  bytes[0] = 0
  assert.equal(decodeHello(bytes), undefined)
  assert.equal(decodeHello(new Uint8Array(handshakeBytesMax + 1)), undefined)
})

test('bytes of any kind behind the magic are a HELLO or none', async () => {
  await fc.assert(
    fc.property(fc.uint8Array({ maxLength: 300 }), (bytes) => {
      decodeHello(Uint8Array.of(...toUtf8('cardumen'), 0, protocolVersions.oldest, ...bytes))
      decodeRefusal(bytes)
    }),
  )
})

const expected = { versions: protocolVersions, systemId: 'sys', self: bruno, peer: ana }
const cases: readonly (readonly [string, Hello, RegExp | undefined])[] = [
  ['one that fits', hello, undefined],
  ['another version', { ...hello, versions: { oldest: 9, newest: 9 } }, /protocol version 9/],
  ['another system', { ...hello, systemId: 'other' }, /another system/],
  [
    'one for an earlier life of this member',
    { ...hello, to: 'bruno#2' as Address },
    /looking for "bruno#2", but this is bruno#4/,
  ],
  [
    'another member than was dialled',
    { ...hello, from: 'carla#9' as Address },
    /"carla#9" answered, but ana#3 was expected/,
  ],
]

for (const [what, said, refusal] of cases) {
  test(`a HELLO is judged: ${what}`, () => {
    const found = refusalOf(said, expected)
    if (refusal === undefined) assert.equal(found, undefined)
    else assert.match(found ?? '', refusal)
  })
}

test('only the version is read from a HELLO of another version', () => {
  const bytes = encodeHello(hello)
  bytes[9] = 77
  assert.equal(decodeHello(bytes.subarray(0, 12))?.versions.oldest, 77)
})

test('a proof cannot serve for the other role, other nonces or another peer', () => {
  const theirs: Hello = { ...hello, from: bruno, to: ana, nonce: new Uint8Array(32).fill(3) }
  const messages = [
    proofMessage('dialler', hello, theirs),
    proofMessage('acceptor', hello, theirs),
    proofMessage('dialler', theirs, hello),
    proofMessage('dialler', { ...hello, nonce: new Uint8Array(32) }, theirs),
    proofMessage('dialler', hello, { ...theirs, from: 'carla#9' as Address }),
    proofMessage('dialler', { ...hello, systemId: 'other' }, theirs),
  ]
  assert.equal(new Set(messages.map((message) => Buffer.from(message).toString('hex'))).size, messages.length)
})

test('a refusal arrives with its code and its reason, cut to size', () => {
  assert.deepEqual(decodeRefusal(encodeRefusal('handshake-refused', 'because')), {
    code: 'handshake-refused',
    reason: 'because',
  })
  assert.equal(decodeRefusal(encodeRefusal('x', 'r'.repeat(999))).reason.length, 255)
})
