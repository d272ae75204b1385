/** Encrypts the secrets that rest in the engine, with AES-256-GCM: `| nonce | tag | ciphertext |`, as base64url. */
import { createCipheriv, createDecipheriv, randomBytes } from 'node:crypto'

const nonceBytes = 12
const authTagLength = 16

export function seal(key: Uint8Array, text: string): string {
  const nonce = randomBytes(nonceBytes)
  const cipher = createCipheriv('aes-256-gcm', key, nonce)
  const encrypted = [cipher.update(text), cipher.final()]
  return Buffer.concat([nonce, cipher.getAuthTag(), ...encrypted]).toString('base64url')
}

/** Undefined if the key is wrong or the text was changed. */
export function unseal(key: Uint8Array, sealed: string): string | undefined {
  const bytes = Buffer.from(sealed, 'base64url')
  try {
    const decipher = createDecipheriv('aes-256-gcm', key, bytes.subarray(0, nonceBytes), { authTagLength })
    decipher.setAuthTag(bytes.subarray(nonceBytes, nonceBytes + authTagLength))
    return Buffer.concat([decipher.update(bytes.subarray(nonceBytes + authTagLength)), decipher.final()]).toString()
  } catch {
    return undefined
  }
}
