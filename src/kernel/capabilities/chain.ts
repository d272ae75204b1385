/**
 * The chain of one-way steps that makes a capability unforgeable and lets any holder narrow it.
 *
 *     object key = HMAC(server's key, header)          only the server can make it
 *     t0         = HMAC(object key, system, header)
 *     ti         = HMAC(t(i-1), caveat i)              any holder of t(i-1) can make it; the reverse is impossible
 *
 * These are macaroons (Birgisson, Politz, Erlingsson, Taly, Vrable and Lentczner, 2014) over HMAC-SHA-256 (RFC 2104).
 * Each use of the function has its own domain prefix, so that no step can stand in for another. The functions are pure
 * and synchronous, because a holder narrows a capability without sending a message.
 */
import { toUtf8 } from '../../base/text.ts'
import { keyedHash, keyedHashBytes, keyedHashOf } from './keyed-hash.ts'

export const tailBytes = keyedHashBytes
const branchBytes = 16
const domains = {
  objectKey: toUtf8('cardumen object key\n'),
  first: toUtf8('cardumen capability\n'),
  caveat: toUtf8('cardumen caveat\n'),
  branch: toUtf8('cardumen branch\n'),
}

/** Returns the function that derives a server's object key from a header. */
export function objectKeysOf(serverKey: Uint8Array): (header: Uint8Array) => Uint8Array {
  const hash = keyedHashOf(serverKey)
  return (header) => hash([domains.objectKey, header])
}

/** The system's identifier with its length in front, as the first link contains it. */
export function systemBytes(systemId: string): Uint8Array {
  const text = toUtf8(systemId)
  return Uint8Array.of(text.length, ...text)
}

/** @param system - the result of `systemBytes`. */
export function firstTail(objectKey: Uint8Array, system: Uint8Array, header: Uint8Array): Uint8Array {
  return keyedHash(objectKey, [domains.first, system, header])
}

export function nextTail(tail: Uint8Array, caveat: Uint8Array): Uint8Array {
  return keyedHash(tail, [domains.caveat, caveat])
}

/**
 * Identifies the capability with this tail, and all that were narrowed from it, for revocation lists, logs and audits.
 * It grants no access.
 */
export function branchOf(tail: Uint8Array): string {
  return keyedHash(tail, [domains.branch]).subarray(0, branchBytes).toHex()
}
