/**
 * The server's side of capabilities: it issues them and verifies the ones that callers present.
 *
 * The server stores nothing for a capability. It recomputes the chain from its key and collects the restrictions on the
 * way (`chain.ts`). It first checks whether the capability is genuine, in constant time, so that a forger gets the same
 * answer whatever is wrong. Only then does it check revocations, the clock and the caller. `Authority` caches nothing;
 * the service does.
 */
import { concatBytes, equalBytes } from '../../base/bytes.ts'
import { CardumenError, literalOf } from '../../base/cardumen-error.ts'
import { Capability, caveatsIn, decodeHeader, encodeHeader, headerBytes, objectMax, objectStart } from './capability.ts'
import { type Caveat, decodeCaveat, holderBytes } from './caveats.ts'
import { branchOf, firstTail, nextTail, objectKeysOf, systemBytes, tailBytes } from './chain.ts'
import type { Identity } from './identity.ts'
import { forged, RefusedCapability } from './refusals.ts'
import type { Revocations } from './revocations.ts'

/** What a genuine, unrevoked capability allows. */
export interface Grant {
  readonly object: number
  readonly rights: number
  /** By the wall clock; Infinity if it never expires. */
  readonly expiresAtMs: number
  /** The only public key that may use the capability; undefined if any may. */
  readonly holder: Uint8Array | undefined
  /** The only operations allowed, by their names on the wire; undefined if all are. */
  readonly operations: readonly string[] | undefined
}

export interface AuthorityOptions {
  readonly identity: Identity
  readonly systemId: string
  readonly revocations: Revocations
}

export class Authority {
  readonly #identity: Identity
  readonly #system: Uint8Array
  readonly #objectKeyOf: (header: Uint8Array) => Uint8Array
  readonly #revocations: Revocations
  /** The bytes that all capabilities of this server begin with. */
  readonly #start: Uint8Array

  constructor({ identity, systemId, revocations }: AuthorityOptions) {
    this.#identity = identity
    this.#system = systemBytes(systemId)
    this.#objectKeyOf = objectKeysOf(identity.key)
    this.#revocations = revocations
    this.#start = this.#headerOf(0, 0).slice(0, objectStart)
  }

  /** @throws CardumenError `option-invalid` if `object` is not a valid object number. */
  mint(object: number, rights: number): Capability {
    if (!Number.isInteger(object) || object < 0 || object > objectMax) {
      throw new CardumenError(
        'option-invalid',
        `${literalOf(object)} is not a valid object number: use a whole number from 0.`,
      )
    }
    const header = this.#headerOf(object, rights)
    return Capability.fromHeader(header, this.#firstTailOf(header))
  }

  /**
   * @param shown - the bytes after the port, which is this server's. Returns undefined if they are not a valid
   * capability.
   */
  read(shown: Uint8Array): Capability | undefined {
    return Capability.fromBytes(concatBytes([this.#start, shown]))
  }

  /**
   * Returns what the capability grants. Does not check the expiry: `checkExpiry` does.
   * @throws CardumenError `capability-refused`, `capability-revoked`.
   */
  verify(capability: Capability, publicKey: () => Uint8Array | undefined): Grant {
    const bytes = Capability.toBytes(capability)
    const tails = this.#tailsOf(bytes)
    const { object, generation, keyId, rights } = decodeHeader(bytes)
    if (tails === undefined || keyId !== this.#identity.keyId) throw forged()
    const expiresAtMs = Number.POSITIVE_INFINITY
    const grant: MutableGrant = { object, rights, expiresAtMs, holder: undefined, operations: undefined }
    for (const each of caveatsIn(bytes)) {
      const caveat = decodeCaveat(each)
      if (caveat === undefined) throw forged()
      narrow(grant, caveat)
    }
    checkHolder(grant, publicKey)
    if (generation !== this.#revocations.generationOf(object) || this.#hasRevoked(object, tails)) {
      throw new RefusedCapability('capability-revoked', 'revoked', 'This capability was revoked.')
    }
    return grant
  }

  /**
   * Whether `narrower` was made from `wider`, or is the same. Does not check whether either is still in force, so use
   * it only for a caller that has just presented the wider one.
   */
  descends(narrower: Capability, wider: Capability): boolean {
    const [inner, outer] = [Capability.toBytes(narrower), Capability.toBytes(wider)]
    if (inner.length < outer.length || this.#tailsOf(inner) === undefined) return false
    const tails = this.#tailsOf(outer)
    if (tails === undefined || !equalBytes(inner.subarray(0, headerBytes), outer.subarray(0, headerBytes))) return false
    const steps = outer.subarray(headerBytes + 1, -tailBytes)
    return equalBytes(inner.subarray(headerBytes + 1, headerBytes + 1 + steps.length), steps)
  }

  #headerOf(object: number, rights: number): Uint8Array {
    const { port, keyId } = this.#identity
    return encodeHeader({ port, object, generation: this.#revocations.generationOf(object), rights, keyId })
  }

  #firstTailOf(header: Uint8Array): Uint8Array {
    return firstTail(this.#objectKeyOf(header), this.#system, header)
  }

  /**
   * One tail for each link of the chain. Undefined if the last one differs from the capability's tail: this server did
   * not issue it.
   */
  #tailsOf(bytes: Uint8Array): readonly Uint8Array[] | undefined {
    let tail = this.#firstTailOf(bytes.subarray(0, headerBytes))
    const tails = [tail]
    for (const caveat of caveatsIn(bytes)) {
      tail = nextTail(tail, caveat)
      tails.push(tail)
    }
    return equalBytes(tail, bytes.subarray(-tailBytes)) ? tails : undefined
  }

  #hasRevoked(object: number, tails: readonly Uint8Array[]): boolean {
    const branches = this.#revocations.branchesOf(object)
    return branches.size > 0 && tails.some((tail) => branches.has(branchOf(tail)))
  }
}

/**
 * Checks that the capability belongs to this caller. Needed at every use.
 * @param publicKey - the caller's key; undefined if unknown.
 * @throws CardumenError `capability-refused`, the same as for a forged capability.
 */
export function checkHolder({ holder }: Grant, publicKey: () => Uint8Array | undefined): void {
  if (holder === undefined) return
  const key = publicKey()
  if (key?.length !== holderBytes || !equalBytes(holder, key)) throw forged('holder')
}

/**
 * Checks that the capability has not expired. Needed at every use. Reads the clock only if there is an expiry.
 * @throws CardumenError `capability-expired`.
 */
export function checkExpiry({ expiresAtMs }: Grant, wallMs: () => number): void {
  if (expiresAtMs === Number.POSITIVE_INFINITY || wallMs() < expiresAtMs) return
  throw new RefusedCapability('capability-expired', 'expired', 'This capability has expired.')
}

type MutableGrant = { -readonly [Field in keyof Grant]: Grant[Field] }

function narrow(left: MutableGrant, caveat: Caveat): void {
  switch (caveat.kind) {
    case 'rights':
      left.rights = (left.rights & caveat.mask) >>> 0
      return
    case 'expiry':
      left.expiresAtMs = Math.min(left.expiresAtMs, caveat.atMs)
      return
    case 'holder':
      left.holder = bothHolders(left.holder, caveat.publicKey)
      return
    case 'ticket':
    case 'home':
      return
    case 'operations':
      left.operations = left.operations?.filter((name) => caveat.names.includes(name)) ?? caveat.names
  }
}

/** A capability bound to two different keys can be used by no member: an empty key matches none. */
function bothHolders(one: Uint8Array | undefined, other: Uint8Array): Uint8Array {
  return one === undefined || equalBytes(one, other) ? other : new Uint8Array(0)
}
