/**
 * Encrypts one value with AES-256-GCM. A stored value has this layout, in bytes:
 *
 *     4 start | 1 flag | 4 key's id | 12 salt | 4 length | 12 nonce | ciphertext | 16 tag | readable end
 *
 * Random nonces are safe for only 2^32 values under one key. So the key of a value is derived from the `SecretKey` and the
 * salt, and each process draws its own salts. The tag also covers everything before the ciphertext. The readable end is
 * for the SQL views, and no reader returns it.
 */
import {
  createCipheriv,
  createDecipheriv,
  createHmac,
  createSecretKey,
  type KeyObject,
  randomFillSync,
} from 'node:crypto'
import { BoundedMap } from '../../../base/bounded-map.ts'
import { plainView } from '../../../base/bytes.ts'
import { encryptedStart, isEncrypted } from '../../../platform/encryption.ts'

const algorithm = 'aes-256-gcm'
const flagAt = encryptedStart.length
const idAt = flagAt + 1
const saltAt = idAt + 4
const lengthAt = saltAt + 12
const nonceAt = lengthAt + 4
const headBytes = nonceAt + 12
const tagBytes = 16
const valuesPerSalt = 2 ** 24
const derivedKeysMax = 4_096
const nothing = new Uint8Array(0)

export interface EncryptOptions {
  /** See `mentioningStart`. */
  readonly mayMention?: boolean
  readonly readableEnd?: Uint8Array | undefined
  /** The SHA-256 of the value. The salt and the nonce then follow from it, so equal values give equal bytes. */
  readonly digest?: Uint8Array
}

/** The id of the key that has encrypted the bytes. Undefined if they are not encrypted. */
export function keyIdOf(bytes: Uint8Array): number | undefined {
  if (!isEncrypted(bytes) || bytes.length < headBytes + tagBytes) return undefined
  return bufferOf(bytes).readUInt32BE(idAt)
}

/** A user's key, or a data key of the system. */
export class SecretKey {
  readonly id: number
  readonly #secret: Uint8Array
  /** By salt. */
  readonly #derived = new BoundedMap<string, KeyObject>(derivedKeysMax)
  #own: { readonly salt: Uint8Array; readonly key: KeyObject; uses: number } | undefined

  constructor(secret: Uint8Array) {
    this.#secret = secret
    this.id = this.#derive('id', nothing).readUInt32BE()
  }

  encrypt(bytes: Uint8Array, { mayMention = false, readableEnd = nothing, digest }: EncryptOptions = {}): Uint8Array {
    const tagAt = headBytes + bytes.length
    const result = Buffer.allocUnsafe(tagAt + tagBytes + readableEnd.length)
    result.set(encryptedStart)
    result[flagAt] = Number(mayMention)
    result.writeUInt32BE(this.id, idAt)
    result.writeUInt32BE(bytes.length, lengthAt)
    const key = digest === undefined ? this.#drawNonce(result) : this.#deriveNonce(result, digest)
    const cipher = createCipheriv(algorithm, key, result.subarray(nonceAt, headBytes))
    result.set(cipher.setAAD(result.subarray(0, headBytes)).update(bytes), headBytes)
    cipher.final()
    result.set(cipher.getAuthTag(), tagAt)
    result.set(readableEnd, tagAt + tagBytes)
    return plainView(result)
  }

  /** Takes bytes that have this key's id. Undefined if they are damaged. */
  decrypt(bytes: Uint8Array): Uint8Array | undefined {
    const stored = bufferOf(bytes)
    const tagAt = headBytes + stored.readUInt32BE(lengthAt)
    if (tagAt + tagBytes > stored.length) return undefined
    const decipher = createDecipheriv(algorithm, this.#keyOf(stored), stored.subarray(nonceAt, headBytes))
    decipher.setAuthTag(stored.subarray(tagAt, tagAt + tagBytes)).setAAD(stored.subarray(0, headBytes))
    const clear = decipher.update(stored.subarray(headBytes, tagAt))
    try {
      decipher.final()
      return plainView(clear)
    } catch {
      return undefined
    }
  }

  /**
   * Writes the salt and the nonce, and returns their key. The nonce is no counter, since a platform may resume one
   * snapshot of a process many times.
   */
  #drawNonce(head: Buffer): KeyObject {
    if (this.#own === undefined || this.#own.uses >= valuesPerSalt) {
      const salt = randomFillSync(new Uint8Array(lengthAt - saltAt))
      this.#own = { salt, key: this.#keyFor(salt), uses: 0 }
    }
    this.#own.uses++
    head.set(this.#own.salt, saltAt)
    randomFillSync(head, nonceAt, headBytes - nonceAt)
    return this.#own.key
  }

  #deriveNonce(head: Buffer, digest: Uint8Array): KeyObject {
    const derived = this.#derive('nonce', digest)
    const salt = derived.subarray(0, lengthAt - saltAt)
    head.set(salt, saltAt)
    head.set(derived.subarray(nonceAt - headBytes), nonceAt)
    return this.#keyFor(salt)
  }

  #keyOf(stored: Buffer): KeyObject {
    const name = stored.toString('latin1', saltAt, lengthAt)
    let key = this.#derived.get(name)
    if (key === undefined) {
      key = this.#keyFor(stored.subarray(saltAt, lengthAt))
      this.#derived.set(name, key)
    }
    return key
  }

  #keyFor(salt: Uint8Array): KeyObject {
    return createSecretKey(this.#derive('key', salt))
  }

  #derive(purpose: 'id' | 'key' | 'nonce', input: Uint8Array): Buffer {
    return createHmac('sha256', this.#secret).update(`cardumen ${purpose}\0`).update(input).digest()
  }
}

function bufferOf({ buffer, byteOffset, length }: Uint8Array): Buffer {
  return Buffer.from(buffer, byteOffset, length)
}
