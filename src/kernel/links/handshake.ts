/**
 * The handshake by which two members authenticate each other before they exchange anything else.
 *
 *   dialler                                    acceptor
 *     | HELLO from, to, key, nonce ------------> |   identify `from`, compare the key
 *     | <------------ HELLO + PROOF of acceptor  |
 *     | PROOF of dialler, then messages -------> |   established
 *
 * A proof signs both nonces, both addresses and the role, so neither half can be replayed elsewhere or mirrored. Between
 * hosts the handshake runs inside TLS, and a proof also signs that connection's binding, so it cannot be relayed. A side
 * that refuses sends a REFUSAL with the reason before it closes. This file is pure; `link-opening.ts` drives it.
 */
import { equalBytes } from '../../base/bytes.ts'
import type { Address } from '../../base/identifiers.ts'
import { fromUtf8, toUtf8 } from '../../base/text.ts'
import { quoted } from '../../base/excerpt.ts'

/** The protocol versions that a member speaks. A link uses the newest that both of its members do. */
export interface Versions {
  readonly oldest: number
  readonly newest: number
}

/** Releases that work together must have a version in common: see "Releases" in `docs/reference/protocols/link.md`. */
export const protocolVersions: Versions = { oldest: 2, newest: 2 }
export const handshakeTimeoutMs = 5_000
/** Maximum size of a HELLO, a PROOF or a REFUSAL. */
export const handshakeBytesMax = 1_024
export const nonceBytes = 32
const keyBytes = 32
const signatureBytes = 64
const textBytesMax = 255
const magic = toUtf8('cardumen')

export interface Hello {
  readonly versions: Versions
  readonly systemId: string
  readonly from: Address
  readonly to: Address
  readonly publicKey: Uint8Array
  readonly nonce: Uint8Array
}

/**
 * `| "cardumen" | oldest version u16 | key | nonce | system | from | to | newest version u16 | room for later versions |`.
 * Texts have a length byte. The newest version is left out if it is also the oldest.
 */
export function encodeHello(hello: Hello): Uint8Array {
  const { oldest, newest } = hello.versions
  const texts = [hello.systemId, hello.from, hello.to].map(toUtf8)
  const bytes = new Uint8Array(handshakeBytesMax)
  let at = 0
  const put = (part: Uint8Array): void => {
    bytes.set(part, at)
    at += part.length
  }
  put(magic)
  put(Uint8Array.of(oldest >>> 8, oldest & 0xff))
  put(hello.publicKey)
  put(hello.nonce)
  for (const text of texts) {
    put(Uint8Array.of(text.length))
    put(text)
  }
  if (newest > oldest) put(Uint8Array.of(newest >>> 8, newest & 0xff))
  return bytes.slice(0, at)
}

/**
 * Undefined if the bytes are not a valid HELLO. Versions newer than `ours` may have a different layout after the
 * version number, so all other fields are empty for them.
 */
export function decodeHello(bytes: Uint8Array, ours = protocolVersions): Hello | undefined {
  if (bytes.length > handshakeBytesMax || !equalBytes(bytes.subarray(0, magic.length), magic)) return undefined
  let at = magic.length
  const take = (count: number): Uint8Array => bytes.slice(at, (at += count))
  const takeVersion = (): number | undefined => {
    const [high, low] = take(2)
    return high === undefined || low === undefined ? undefined : high * 0x100 + low
  }
  const oldest = takeVersion()
  if (oldest === undefined) return undefined
  if (oldest > ours.newest) return unknownHello({ oldest, newest: oldest })
  const publicKey = take(keyBytes)
  const nonce = take(nonceBytes)
  const texts = [0, 1, 2].map(() => fromUtf8(take(take(1)[0] ?? textBytesMax + 1)))
  const [systemId, from, to] = texts
  if (at > bytes.length || systemId === undefined || from === undefined || to === undefined) return undefined
  const versions = { oldest, newest: Math.max(oldest, takeVersion() ?? oldest) }
  return { versions, systemId, from: from as Address, to: to as Address, publicKey, nonce }
}

function unknownHello(versions: Versions): Hello {
  const unknown = '' as Address
  return { versions, systemId: '', from: unknown, to: unknown, publicKey: new Uint8Array(0), nonce: new Uint8Array(0) }
}

export interface Expected {
  readonly versions: Versions
  readonly systemId: string
  readonly self: Address
  /** The member that was dialled; undefined for the acceptor. */
  readonly peer: Address | undefined
}

/** The reason to refuse the peer, judged by its HELLO alone; undefined if there is none. */
export function refusalOf(hello: Hello, expected: Expected): string | undefined {
  const [theirs, ours] = [hello.versions, expected.versions]
  if (theirs.oldest > ours.newest || theirs.newest < ours.oldest)
    return `protocol version ${rangeOf(theirs)}, but this member speaks ${rangeOf(ours)}; upgrade one release at a time`
  if (hello.systemId !== expected.systemId) return 'a member of another system'
  if (hello.to !== expected.self) return `looking for ${shown(hello.to)}, but this is ${expected.self}`
  if (expected.peer !== undefined && hello.from !== expected.peer)
    return `${shown(hello.from)} answered, but ${expected.peer} was expected`
  return undefined
}

function rangeOf({ oldest, newest }: Versions): string {
  return oldest === newest ? `${oldest}` : `${oldest} to ${newest}`
}

function shown(address: Address): string {
  return quoted(address)
}

export type Role = 'dialler' | 'acceptor'

/** The message that the member in `role` signs. @param binding - of an encrypted connection. */
export function proofMessage(role: Role, diallers: Hello, acceptors: Hello, binding?: Uint8Array): Uint8Array {
  return toUtf8(
    JSON.stringify([
      'cardumen link',
      Math.min(diallers.versions.newest, acceptors.versions.newest),
      role,
      diallers.systemId,
      diallers.from,
      acceptors.from,
      [...diallers.nonce],
      [...acceptors.nonce],
      ...(binding ?? []),
    ]),
  )
}

export function isProof(bytes: Uint8Array): boolean {
  return bytes.length === signatureBytes
}

/** `| code length u8 | code | reason |` */
export function encodeRefusal(code: string, reason: string): Uint8Array {
  const codeBytes = toUtf8(code)
  const reasonBytes = toUtf8(reason).subarray(0, textBytesMax)
  const bytes = new Uint8Array(1 + codeBytes.length + reasonBytes.length)
  bytes[0] = codeBytes.length
  bytes.set(codeBytes, 1)
  bytes.set(reasonBytes, 1 + codeBytes.length)
  return bytes
}

export interface Refusal {
  readonly code: string
  readonly reason: string
}

/** Decodes a refusal for the error's code and message. A malformed one still counts as a refusal. */
export function decodeRefusal(bytes: Uint8Array): Refusal {
  const codeLength = bytes[0] ?? 0
  const code = fromUtf8(bytes.slice(1, 1 + codeLength)) ?? ''
  const reason = fromUtf8(bytes.slice(1 + codeLength, 1 + codeLength + textBytesMax)) ?? ''
  return { code, reason }
}
