/**
 * Secrets, hashes and signatures of one life, all derived from the world's seed.
 *
 * Hashes are real SHA-256, since they are sent and compared. Signatures do not use Ed25519: the world keeps the secret
 * of every key made in it, a signature is two hashes over secret and message, and verification looks up the secret. A
 * member without the signer therefore cannot forge a signature, and a change of one bit in key, message or signature is
 * detected. The members' protocols rely on nothing else.
 */
import { sha256 } from '@noble/hashes/sha2.js'
import { BoundedMap } from '../../base/bounded-map.ts'
import type { Crypto, Signer } from '../../platform/crypto.ts'
import { concatBytes, equalBytes } from '../../base/bytes.ts'
import type { Random } from '../../base/random.ts'

/** The number of keys kept by one world. Beyond it the oldest is forgotten, and its signatures no longer verify. */
const keysMax = 65_536
const keyBytes = 32

/** The secrets of all keys of one world. */
export class VirtualKeys {
  readonly #secrets = new BoundedMap<string, Uint8Array>(keysMax)

  add(publicKey: Uint8Array, secret: Uint8Array): void {
    this.#secrets.set(publicKey.toHex(), secret)
  }

  secretOf(publicKey: Uint8Array): Uint8Array | undefined {
    return this.#secrets.get(publicKey.toHex())
  }
}

export class VirtualCrypto implements Crypto {
  readonly #random: Random
  readonly #keys: VirtualKeys

  /** @param random - a stream that only this life uses. */
  constructor(random: Random, keys: VirtualKeys) {
    this.#random = random
    this.#keys = keys
  }

  randomBytes(sizeBytes: number): Uint8Array {
    const bytes = new Uint8Array(sizeBytes)
    for (let index = 0; index < sizeBytes; index++) bytes[index] = this.#random.below(256)
    return bytes
  }

  sha256(bytes: Uint8Array): Uint8Array {
    return sha256(bytes)
  }

  newSigner(): Signer {
    return this.signerOf(this.randomBytes(keyBytes))
  }

  signerOf(seed: Uint8Array): Signer {
    const secret = seed.slice()
    const publicKey = half(0, secret, new Uint8Array(0))
    this.#keys.add(publicKey, secret)
    return { publicKey, sign: (message) => signature(secret, message) }
  }

  verify(publicKey: Uint8Array, message: Uint8Array, given: Uint8Array): boolean {
    const secret = this.#keys.secretOf(publicKey)
    return secret !== undefined && equalBytes(given, signature(secret, message))
  }
}

function signature(secret: Uint8Array, message: Uint8Array): Uint8Array {
  return concatBytes([half(1, secret, message), half(2, secret, message)])
}

function half(which: number, secret: Uint8Array, message: Uint8Array): Uint8Array {
  return sha256(concatBytes([Uint8Array.of(which), secret, message]))
}
