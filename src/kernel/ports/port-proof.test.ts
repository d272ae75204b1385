/** Get-port and put-port: what a proof shows, and that nothing else passes for one. */
import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import { fc } from '../../../test/support/seeded-properties.ts'
import { hostCrypto } from '../../core/node/platform/host-crypto.ts'
import type { Address } from '../../base/identifiers.ts'
import { testMemberKey, testSystemId } from '../fixtures/named-server.ts'
import { getPortBytes, isPortProof, portProofBytes, provePort, putPortOf } from './port-proof.ts'

const signer = hostCrypto.signerOf(new Uint8Array(getPortBytes).fill(3))
const its = putPortOf(hostCrypto, signer.publicKey)
const at = 'server#4' as Address
const location = { systemId: testSystemId, port: its, address: at }
const proof = provePort(signer, location, testMemberKey)

describe('a put-port', () => {
  it('follows from the get-port, and is another for each', () => {
    const again = hostCrypto.signerOf(new Uint8Array(getPortBytes).fill(3))
    assert.equal(putPortOf(hostCrypto, again.publicKey), its)
    assert.notEqual(putPortOf(hostCrypto, hostCrypto.newSigner().publicKey), its)
    assert.match(its, /^[0-9a-f]{32}$/)
  })
})

describe('the proof of a port', () => {
  it('holds for its system, port, address and key of the member, and for no other', () => {
    const other = putPortOf(hostCrypto, hostCrypto.newSigner().publicKey)
    assert.deepEqual(
      [
        isPortProof(hostCrypto, location, testMemberKey, proof),
        isPortProof(hostCrypto, { ...location, systemId: 'other' }, testMemberKey, proof),
        isPortProof(hostCrypto, { ...location, port: other }, testMemberKey, proof),
        isPortProof(hostCrypto, { ...location, address: 'server#5' as Address }, testMemberKey, proof),
        isPortProof(hostCrypto, location, new Uint8Array(32).fill(6), proof),
      ],
      [true, false, false, false, false],
    )
  })

  it('does not hold with any bit of it changed', () => {
    for (let bit = 0; bit < portProofBytes * 8; bit += 3) {
      const changed = proof.slice()
      changed[bit >> 3] = (changed[bit >> 3] ?? 0) ^ (1 << (bit & 7))
      assert.equal(isPortProof(hostCrypto, location, testMemberKey, changed), false, `bit ${bit}`)
    }
  })

  it('cannot be made of arbitrary bytes, of any length', async () => {
    await fc.assert(
      fc.property(fc.uint8Array({ maxLength: 200 }), (bytes) =>
        assert.equal(isPortProof(hostCrypto, location, testMemberKey, bytes), false),
      ),
    )
  })

  it('cannot be made with the key of another', () => {
    const impostor = hostCrypto.newSigner()
    const made = provePort(impostor, location, testMemberKey)
    assert.equal(isPortProof(hostCrypto, location, testMemberKey, made), false)
  })
})
