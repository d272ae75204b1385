/**
 * The change of one identity's key: it reissues capabilities under the new key, and finds them in bytes of any format.
 *
 * The port stays, because rows, locks and the collector of files know an object by its port and number. Only a member can
 * use a get-port, and a member can read the current one. A reissued capability differs from the old one only in the
 * identifier of the key and in the tail, so it has the same length and can be replaced in place.
 */
import { fromBase64Url } from '../../base/base64url.ts'
import { concatBytes, equalBytes } from '../../base/bytes.ts'
import { fromUtf8, toUtf8 } from '../../base/text.ts'
import type { Port } from '../../base/identifiers.ts'
import { Capability, capabilityBytesMax, caveatsIn, encodeHeader, headerBytes, objectStart } from './capability.ts'
import { caveatEnd } from './caveats.ts'
import { branchOf, firstTail, nextTail, objectKeysOf, systemBytes, tailBytes } from './chain.ts'
import type { Identity } from './identity.ts'
import type { Revocations } from './revocations.ts'
import { allRights } from './rights.ts'

const zeros = new Uint8Array(9)
const textStart = toUtf8('cap:')
const textBytesMax = Math.ceil((capabilityBytesMax + 4) / 3) * 4

/** Every capability contains one of these: the beginning of its object number, or that of its text. */
export const capabilityNeedles: readonly Uint8Array[] = [zeros, textStart]

export interface Reissued {
  readonly capability: Capability
  /** Whether its server would accept it, apart from a holder. */
  readonly isValid: boolean
  /** The branches that must be revoked under the new key, with their own expiries. */
  readonly revoked: ReadonlyMap<string, number>
}

export class KeyChange {
  readonly after: Identity
  readonly revocations: Revocations
  readonly #system: Uint8Array
  readonly #keys: readonly [before: Key, after: Key]

  constructor(before: Identity, after: Identity, systemId: string, revocations: Revocations) {
    this.after = after
    this.revocations = revocations
    this.#system = systemBytes(systemId)
    this.#keys = [keyOf(before), keyOf(after)]
  }

  get port(): Port {
    return this.after.port
  }

  /** Undefined unless it is genuine under one of the two keys. A revoked capability stays revoked. */
  reissue(capability: Capability, nowMs: number): Reissued | undefined {
    const bytes = Capability.toBytes(capability)
    const { object, generation, keyId } = Capability.partsOf(capability)
    const key = this.#keys.find(({ id }) => id === keyId)
    const tail = key && this.#chainOf(bytes, key).tails.at(-1)
    if (tail === undefined || !equalBytes(tail, bytes.subarray(-tailBytes))) return undefined
    const { header, tails } = this.#chainOf(bytes, this.#keys[1])
    const revoked = this.#revokedIn(bytes, object)
    const isInForce = generation === this.revocations.generationOf(object) && revoked.size === 0
    return {
      capability: new Capability(concatBytes([header, bytes.subarray(headerBytes, -tailBytes), ...tails.slice(-1)])),
      isValid: isInForce && nowMs < (capability.expiresAtMs ?? Infinity),
      revoked,
    }
  }

  /** What the server makes for an object under the new key. */
  mint(object: number): Reissued {
    const generation = this.revocations.generationOf(object)
    const header = encodeHeader({ port: this.port, object, generation, rights: allRights, keyId: this.after.keyId })
    const tail = firstTail(this.#keys[1].objectKeyOf(header), this.#system, header)
    return this.reissue(Capability.fromHeader(header, tail), 0) as Reissued
  }

  /** An interrupted change may have revoked a branch under the new key already. */
  #revokedIn(bytes: Uint8Array, object: number): Map<string, number> {
    const branches = this.revocations.branchesOf(object)
    const revoked = new Map<string, number>()
    if (branches.size === 0) return revoked
    const [before = [], after = []] = this.#keys.map((key) => this.#chainOf(bytes, key).tails.map(branchOf))
    for (const [link, branch] of after.entries()) {
      const expiresAtMs = branches.get(before[link] ?? '') ?? branches.get(branch)
      if (expiresAtMs !== undefined) revoked.set(branch, expiresAtMs)
    }
    return revoked
  }

  #chainOf(bytes: Uint8Array, key: Key): { readonly header: Uint8Array; readonly tails: readonly Uint8Array[] } {
    const header = concatBytes([bytes.subarray(0, headerBytes)])
    new DataView(header.buffer, header.byteOffset).setUint32(headerBytes - 4, key.id)
    let tail = firstTail(key.objectKeyOf(header), this.#system, header)
    const tails = [tail]
    for (const caveat of caveatsIn(bytes)) {
      tail = nextTail(tail, caveat)
      tails.push(tail)
    }
    return { header, tails }
  }
}

interface Key {
  readonly id: number
  readonly objectKeyOf: (header: Uint8Array) => Uint8Array
}

function keyOf({ key, keyId }: Identity): Key {
  return { id: keyId, objectKeyOf: objectKeysOf(key) }
}

export interface FoundCapability {
  readonly capability: Capability
  readonly isText: boolean
  /** Overwrites it in a copy of the bytes, in the form that it has there. */
  replaceIn(copy: Uint8Array, reissued: Capability): void
}

/** Yields the capabilities of these ports that stand in the bytes, as bytes or as text. */
export function* capabilitiesIn(bytes: Uint8Array, ports: { has(port: string): boolean }): Generator<FoundCapability> {
  for (let at = 0; at + headerBytes + tailBytes < bytes.length; at++) {
    if (bytes[at] === textStart[0] && standsAt(bytes, at, textStart)) {
      const capability = textAt(bytes, at)
      if (capability !== undefined && ports.has(Capability.portOf(capability)))
        yield {
          capability,
          isText: true,
          replaceIn: (copy, reissued) => copy.set(toUtf8(Capability.toText(reissued)), at),
        }
    } else if (bytes[at] === 1 && standsAt(bytes, at + objectStart, zeros)) {
      const capability = ports.has(bytes.subarray(at + 1, at + objectStart).toHex()) ? bytesAt(bytes, at) : undefined
      if (capability !== undefined)
        yield { capability, isText: false, replaceIn: (copy, reissued) => copy.set(Capability.toBytes(reissued), at) }
    }
  }
}

function standsAt(bytes: Uint8Array, at: number, wanted: Uint8Array): boolean {
  return wanted.every((byte, index) => bytes[at + index] === byte)
}

function bytesAt(bytes: Uint8Array, at: number): Capability | undefined {
  let end: number | undefined = at + headerBytes + 1
  for (let left = bytes[at + headerBytes] ?? 0; left > 0 && end !== undefined; left--)
    end = caveatEnd(bytes, end, bytes.length)
  if (end === undefined || end + tailBytes > bytes.length) return undefined
  return Capability.fromBytes(bytes.subarray(at, end + tailBytes))
}

/** Letters may follow the text directly, so only its contents say where it ends. The checksum is never cut into. */
function textAt(bytes: Uint8Array, at: number): Capability | undefined {
  const start = at + textStart.length
  const rest = bytes.subarray(start, start + textBytesMax)
  const end = rest.findIndex((byte) => !/[\w-]/.test(String.fromCharCode(byte)))
  const length = end === -1 ? rest.length : end
  const decoded = fromBase64Url(fromUtf8(rest.subarray(0, length - (length % 4))) ?? '')
  const capability = decoded && bytesAt(decoded, 0)
  return capability && standsAt(bytes, at, toUtf8(Capability.toText(capability))) ? capability : undefined
}
