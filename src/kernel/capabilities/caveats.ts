/**
 * Caveats: the restrictions in a capability's chain, as values and as bytes.
 *
 *     rights      mask u32                         only these rights remain
 *     expiry      unix time in ms, u48             refused from that moment on, by the server's clock
 *     holder      Ed25519 public key, 32 bytes     only for the member that proved this key when its link was made
 *     operations  names, each with a length byte   only these
 *     ticket      up to 255 bytes                  only the object of another system that this names (`gateway/gateway-tickets.ts`)
 *     home        names, each with a length byte   the folder of homes shows only the home at this path (`directory/home-view.ts`)
 *
 * Each is `| kind u8 | length u8 | payload |`. Each value has exactly one encoding, so that a chain cannot be written
 * in two ways. An unknown kind makes the whole capability invalid, because ignoring a restriction would grant too much.
 */
import { fromUtf8, toUtf8 } from '../../base/text.ts'

export const holderBytes = 32
export const payloadBytesMax = 255
/** The largest 48-bit number: the year 10889. */
export const expiryMsMax = 2 ** 48 - 1
const kinds = { rights: 1, expiry: 2, holder: 3, operations: 4, ticket: 5, home: 6 } as const

/** One restriction that was added to a capability. */
export type Caveat =
  | { readonly kind: 'rights'; readonly mask: number }
  | { readonly kind: 'expiry'; readonly atMs: number }
  | { readonly kind: 'holder'; readonly publicKey: Uint8Array }
  /** Sorted, without duplicates, at least one. */
  | { readonly kind: 'operations'; readonly names: readonly string[] }
  /** Only a gateway reads it. */
  | { readonly kind: 'ticket'; readonly bytes: Uint8Array }
  /** A path of at least one name. Only a directory reads it. */
  | { readonly kind: 'home'; readonly names: readonly string[] }

/** Returns undefined if the caveat is too long, which only a list of names can be. */
export function encodeCaveat(caveat: Caveat): Uint8Array | undefined {
  const payload = payloadOf(caveat)
  if (payload.length > payloadBytesMax) return undefined
  const bytes = new Uint8Array(2 + payload.length)
  bytes[0] = kinds[caveat.kind]
  bytes[1] = payload.length
  bytes.set(payload, 2)
  return bytes
}

/** The end of the caveat that begins at `at`; undefined if it does not end by `end`. */
export function caveatEnd(bytes: Uint8Array, at: number, end: number): number | undefined {
  if (at + 2 > end) return undefined
  const next = at + 2 + (bytes[at + 1] ?? 0)
  return next <= end ? next : undefined
}

/** @param bytes - one caveat, from its kind to its end. Returns undefined if it is malformed or of an unknown kind. */
export function decodeCaveat(bytes: Uint8Array): Caveat | undefined {
  const payload = bytes.subarray(2)
  const view = new DataView(payload.buffer, payload.byteOffset, payload.length)
  switch (bytes[0]) {
    case kinds.rights:
      return payload.length === 4 ? { kind: 'rights', mask: view.getUint32(0) } : undefined
    case kinds.expiry:
      if (payload.length !== 6) return undefined
      return { kind: 'expiry', atMs: view.getUint16(0) * 2 ** 32 + view.getUint32(2) }
    case kinds.holder:
      return payload.length === holderBytes ? { kind: 'holder', publicKey: payload.slice() } : undefined
    case kinds.operations: {
      const names = decodeNames(payload)
      const isSorted = names?.every((name, at) => at === 0 || name > (names[at - 1] as string))
      return names && isSorted ? { kind: 'operations', names } : undefined
    }
    case kinds.home: {
      const names = decodeNames(payload)
      return names && { kind: 'home', names }
    }
    case kinds.ticket:
      return payload.length === 0 ? undefined : { kind: 'ticket', bytes: payload.slice() }
    default:
      return undefined
  }
}

function payloadOf(caveat: Caveat): Uint8Array {
  switch (caveat.kind) {
    case 'rights': {
      const payload = new Uint8Array(4)
      new DataView(payload.buffer).setUint32(0, caveat.mask)
      return payload
    }
    case 'expiry': {
      const payload = new Uint8Array(6)
      const view = new DataView(payload.buffer)
      view.setUint16(0, Math.floor(caveat.atMs / 2 ** 32))
      view.setUint32(2, caveat.atMs % 2 ** 32)
      return payload
    }
    case 'ticket':
      return caveat.bytes
    case 'holder':
      return caveat.publicKey
    case 'operations':
    case 'home':
      return encodeNames(caveat.names)
  }
}

function encodeNames(names: readonly string[]): Uint8Array {
  return Uint8Array.from(
    names.flatMap((name) => {
      const bytes = toUtf8(name)
      return [bytes.length, ...bytes]
    }),
  )
}

function decodeNames(payload: Uint8Array): readonly string[] | undefined {
  const names: string[] = []
  for (let at = 0; at < payload.length;) {
    const end = at + 1 + (payload[at] ?? 0)
    const name = end > payload.length ? undefined : fromUtf8(payload.subarray(at + 1, end))
    if (name === undefined || name === '') return undefined
    names.push(name)
    at = end
  }
  return names.length === 0 ? undefined : names
}
