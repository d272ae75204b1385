/**
 * Proofs that a member serves a port: the server's secret get-port, and the put-port derived from it, which everyone
 * knows.
 *
 * In Amoeba a put-port is F(get-port), and the network hardware was meant to apply F, so that knowing a put-port is
 * enough to send to it but not to listen on it (Tanenbaum, Mullender and van Renesse, 1986). Here the get-port is the
 * seed of an Ed25519 key pair, and F is the first 16 bytes of SHA-256 over its public key. A server proves itself with
 * that public key and a signature over its own address, which every caller can check and only the holder of the
 * get-port can make. An address belongs to one life of a member, so a proof is worthless in a later one. The signature
 * also covers the key that the member at this address proves when a link is made, so rewriting the row of a live member
 * is not enough to impersonate its servers.
 *
 *     | public half of the get-port 32 | public key of the member 32 | signature 64 |
 */
import type { Crypto, Signer } from '../../platform/crypto.ts'
import { concatBytes, equalBytes } from '../../base/bytes.ts'
import { type Address, type Port, port } from '../../base/identifiers.ts'
import { toUtf8 } from '../../base/text.ts'
import { portBytes } from '../capabilities/capability.ts'

export const getPortBytes = 32
const publicKeyBytes = 32
const signatureBytes = 64
const keysBytes = 2 * publicKeyBytes
export const portProofBytes = keysBytes + signatureBytes

/** The function F: computes the put-port from the public key of a get-port. */
export function putPortOf(crypto: Pick<Crypto, 'sha256'>, publicKey: Uint8Array): Port {
  const image = crypto.sha256(concatBytes([toUtf8('cardumen put-port\n'), publicKey]))
  return port(image.subarray(0, portBytes).toHex())
}

/** The claimed address of a port. */
export interface PortLocation {
  readonly systemId: string
  readonly port: Port
  readonly address: Address
}

/**
 * Makes the proof that the holder of the get-port serves it at this address.
 * @param memberKey - the key that the member there proves with each link.
 */
export function provePort(signer: Signer, location: PortLocation, memberKey: Uint8Array): Uint8Array {
  return concatBytes([signer.publicKey, memberKey, signer.sign(statement(location, memberKey))])
}

/** Returns the key of the member that the proof names; undefined if the proof is invalid. */
export function provenMemberKey(crypto: Crypto, location: PortLocation, proof: Uint8Array): Uint8Array | undefined {
  if (proof.length !== portProofBytes) return undefined
  const publicKey = proof.subarray(0, publicKeyBytes)
  if (putPortOf(crypto, publicKey) !== location.port) return undefined
  const memberKey = proof.subarray(publicKeyBytes, keysBytes)
  return crypto.verify(publicKey, statement(location, memberKey), proof.subarray(keysBytes)) ? memberKey : undefined
}

/** @param memberKey - the key that the member at this address has proved, or must prove when a link is made. */
export function isPortProof(crypto: Crypto, location: PortLocation, memberKey: Uint8Array, proof: Uint8Array): boolean {
  const proven = provenMemberKey(crypto, location, proof)
  return proven !== undefined && equalBytes(proven, memberKey)
}

function statement({ systemId, port: ofPort, address }: PortLocation, memberKey: Uint8Array): Uint8Array {
  return toUtf8(JSON.stringify(['cardumen port', systemId, ofPort, address, memberKey.toHex()]))
}
