/** The layout of an encrypted value is a stored format, and no changed value may be read. */
import assert from 'node:assert/strict'
import { hash } from 'node:crypto'
import { it } from 'node:test'
import { fc } from '../../../../test/support/seeded-properties.ts'
import { toUtf8 } from '../../../base/text.ts'
import { beginsWith, isEncrypted, mentioningStart } from '../../../platform/encryption.ts'
import { keyIdOf, SecretKey } from './cipher.ts'

const secret = new Uint8Array(32).fill(7)
const digestOf = (bytes: Uint8Array): Uint8Array => hash('sha256', bytes, 'buffer')
const read = (key: SecretKey, bytes: Uint8Array) => (keyIdOf(bytes) === key.id ? key.decrypt(bytes) : undefined)

it('another process with the key reads every value, without its readable end', async () => {
  const [writer, reader] = [new SecretKey(secret), new SecretKey(secret)]
  const options = fc.record({ mayMention: fc.boolean(), readableEnd: fc.uint8Array() })
  await fc.assert(
    fc.property(fc.uint8Array({ size: 'large' }), options, (value, given) => {
      const stored = writer.encrypt(value, given)
      assert.ok(isEncrypted(stored))
      assert.equal(beginsWith(stored, mentioningStart), given.mayMention)
      assert.deepEqual(stored.subarray(stored.length - given.readableEnd.length), given.readableEnd)
      assert.deepEqual(read(reader, stored), value)
    }),
  )
})

it('a value with any bit changed, or cut anywhere, is not read', () => {
  const key = new SecretKey(secret)
  const stored = key.encrypt(toUtf8('ana@example.com'))
  for (const [at, byte] of stored.entries()) {
    assert.equal(read(key, stored.subarray(0, at)), undefined)
    for (let bit = 0; bit < 8; bit++) assert.equal(read(key, stored.with(at, byte ^ (1 << bit))), undefined)
  }
})

it('equal values give equal bytes only with their digest, and only under one key', () => {
  const [key, other] = [new SecretKey(secret), new SecretKey(secret.with(0, 8))]
  const value = toUtf8('the same')
  const digest = digestOf(value)
  assert.notDeepEqual(key.encrypt(value), key.encrypt(value))
  assert.deepEqual(key.encrypt(value, { digest }), new SecretKey(secret).encrypt(value, { digest }))
  assert.equal(other.decrypt(key.encrypt(value, { digest })), undefined)
})

it('the stored format stays as it is', () => {
  const value = toUtf8('stored')
  const stored =
    'c1454e0100ca35af4da473432df92510b207d0123e00000006bcf87d8896f32cca407b5d44fced7658642b6e970ee1f1530694fbb4fcc9f2b90ede'
  assert.equal(new SecretKey(secret).encrypt(value, { digest: digestOf(value) }).toHex(), stored)
  assert.deepEqual(read(new SecretKey(secret), Uint8Array.fromHex(stored)), value)
})
