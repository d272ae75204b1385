/**
 * A capability names an object and grants access to it. It cannot be forged, and it outlives connections, processes and
 * machines.
 *
 *     | version u8 | port 16 | object 16 | generation u32 | rights u32 | key u32 | caveats u8 | caveat … | tail 32 |
 *
 * The fixed part is the header. A holder can narrow a capability without sending a message, because the tail of the
 * narrower one is computed from the tail of the wider one (`chain.ts`); the reverse is impossible. Programs get
 * capabilities from `serve`, from a name, or as an argument or result of a call, and pass them to `open`; they are sent
 * like any other value. A capability prints redacted, because its bytes are all that is needed to use the object. Only
 * its server can tell whether it is genuine.
 */
import { checkMagnitude, checkOptionNames, isDenseList } from '../../base/option-checks.ts'
import { fromBase64Url, toBase64Url } from '../../base/base64url.ts'
import { concatBytes, equalBytes, packBytes, unpackBytes } from '../../base/bytes.ts'
import { CardumenError, invalidOption } from '../../base/cardumen-error.ts'
import { quoted } from '../../base/excerpt.ts'
import { crc32 } from '../../base/crc32.ts'
import { type Port, port } from '../../base/identifiers.ts'
import { registerClass } from '../../base/codec/codec.ts'
import { type Caveat, caveatEnd, decodeCaveat, encodeCaveat, expiryMsMax, holderBytes } from './caveats.ts'
import { branchOf, nextTail, tailBytes } from './chain.ts'
import { allRights, type Rights, rightsOf, rightsText } from './rights.ts'

export const portBytes = 16
export const objectMax = Number.MAX_SAFE_INTEGER
export const caveatsMax = 16
export const capabilityBytesMax = 1_024
const capabilityVersion = 1
/** Offset of the object number. The bytes before it are the same in all capabilities of a server. */
export const objectStart = 1 + portBytes
const generationStart = objectStart + 16
/** Length of version, port, object, generation, rights and key, which the first step of the chain covers. */
export const headerBytes = generationStart + 12
const classTag = 1
const textStart = 'cap:'
/** The text form ends with a checksum, so that a mistyped capability can be told from a refused one. */
const checksumBytes = 4
const restrictionKeys: readonly (keyof Restriction)[] = ['rights', 'operations', 'expiresAtMs', 'holder']
/** Limit for an invalid value that is quoted in an error message. */
/** Tells the constructor that the bytes were already checked. */
const wellFormed = Symbol('well-formed')
/**
 * The symbol is global, because a daemon decodes the arguments of jobs whose module may use another copy of the
 * package.
 */
const packedKey = Symbol.for('cardumen.capability.packed')
/**
 * `sharedHeader` and `lastPort` save an allocation for each row of a listing, whose capabilities mostly have one port
 * and no caveats.
 */
const sharedHeader = new Uint8Array(headerBytes)
let lastPort: { readonly packed: string; readonly port: Port } | undefined

/** Limits to add to a capability. A field that is left out changes nothing. */
export interface Restriction {
  readonly rights?: Rights
  /** Only these operations, by name; standard operations are written as `std.info`. */
  readonly operations?: readonly string[]
  /** The capability is refused from this time on, by the server's clock: milliseconds of Unix time, or a Date. */
  readonly expiresAtMs?: number | { getTime(): number }
  /**
   * Only the member with this Ed25519 public key (`MemberEntry.publicKey`) can use it. A member has a new key each time
   * it joins.
   */
  readonly holder?: Uint8Array
}

/** The contents of a capability. Only its server knows whether they are genuine. */
export interface CapabilityParts {
  readonly port: Port
  readonly object: number
  readonly generation: number
  readonly keyId: number
  /** Rights in the header, before any caveat. */
  readonly headerRights: number
  readonly caveats: readonly Caveat[]
}

/** Names an object and grants rights to it. Its holder can narrow it, and its service can revoke it. It prints redacted. */
export class Capability {
  /** One character per byte: as arrays, thousands of capabilities would take several times the memory. */
  readonly #packed: string
  #port: Port | undefined

  /**
   * Makes a capability from stored or received bytes. Public so that schemas can check for an instance of the class.
   * @throws CardumenError `capability-invalid`
   */
  constructor(bytes: Uint8Array, checked?: typeof wellFormed) {
    if (checked !== wellFormed && !isCapability(bytes)) {
      throw new CardumenError('capability-invalid', 'These bytes are not a valid capability.')
    }
    this.#packed = packBytes(bytes)
  }

  /** Also true for an instance from another copy of the package. */
  static [Symbol.hasInstance](value: unknown): value is Capability {
    return typeof value === 'object' && value !== null && packedKey in value
  }

  /** @internal */
  [packedKey](): string {
    return this.#packed
  }

  /** @internal A capability without caveats. `tail` must belong to `header`. */
  static fromHeader(header: Uint8Array, tail: Uint8Array): Capability {
    return new Capability(concatBytes([header, Uint8Array.of(0), tail]), wellFormed)
  }

  /** The bytes, to store or to send by other means. They grant access to the object: treat them as a secret. */
  static toBytes(capability: Capability): Uint8Array {
    return unpackBytes(capability[packedKey]())
  }

  /** Returns undefined if the bytes are not a valid capability. Only a call shows whether the object exists. */
  static fromBytes(bytes: Uint8Array): Capability | undefined {
    return isCapability(bytes) ? new Capability(bytes, wellFormed) : undefined
  }

  /** The text form, for command lines and environment variables: `cap:` and letters. A secret, like the bytes. */
  static toText(capability: Capability): string {
    const bytes = Capability.toBytes(capability)
    return textStart + toBase64Url(concatBytes([bytes, checksumOf(bytes)]))
  }

  /** @throws CardumenError `capability-invalid`: the text is not a capability, or is incomplete or mistyped. */
  static parse(text: string): Capability {
    const trimmed = text.trim()
    const all = trimmed.startsWith(textStart) ? fromBase64Url(trimmed.slice(textStart.length)) : undefined
    const bytes = all?.subarray(0, -checksumBytes)
    const isWhole = bytes !== undefined && equalBytes(all?.subarray(-checksumBytes) ?? bytes, checksumOf(bytes))
    const capability = isWhole ? Capability.fromBytes(bytes) : undefined
    if (capability !== undefined) return capability
    throw new CardumenError(
      'capability-invalid',
      'This text is not a valid capability: it must begin with "cap:" and be copied completely and unchanged.',
    )
  }

  static portOf(capability: Capability): Port {
    if (!(#port in (capability as object))) return Capability.portOf(new Capability(Capability.toBytes(capability)))
    if (capability.#port !== undefined) return capability.#port
    const packed = capability.#packed.slice(1, objectStart)
    if (packed !== lastPort?.packed) lastPort = { packed, port: port(unpackBytes(packed).toHex()) }
    capability.#port = lastPort.port
    return lastPort.port
  }

  /** The contents, for people and servers, without any secret. */
  static partsOf(capability: Capability): CapabilityParts {
    const packed = capability[packedKey]()
    for (let at = objectStart; at < headerBytes; at++) sharedHeader[at] = packed.charCodeAt(at)
    const { object, generation, rights: headerRights, keyId } = decodeHeader(sharedHeader)
    const encoded = packed.charCodeAt(headerBytes) === 0 ? [] : [...caveatsIn(unpackBytes(packed))]
    const caveats = encoded.map(decodeCaveat).filter((caveat) => caveat !== undefined)
    return { port: Capability.portOf(capability), object, generation, headerRights, keyId, caveats }
  }

  /**
   * Identifies this capability and all that were narrowed from it, for revoking, logs and audits. It grants no access.
   */
  get branch(): string {
    return branchOf(Capability.toBytes(this).subarray(-tailBytes))
  }

  /** The rights that remain after all caveats. */
  get rights(): number {
    return rightsIn(Capability.partsOf(this))
  }

  /** When it expires, in milliseconds of Unix time; undefined if it never does. */
  get expiresAtMs(): number | undefined {
    const ends = Capability.partsOf(this).caveats.flatMap((caveat) => (caveat.kind === 'expiry' ? [caveat.atMs] : []))
    return ends.length === 0 ? undefined : Math.min(...ends)
  }

  /**
   * A capability of the same object that allows less. No message is sent, and this capability does not change.
   * @throws CardumenError `option-invalid` if the restriction is invalid; `too-large` over 16 caveats or 1,024 bytes.
   */
  restrict(restriction: Restriction): Capability {
    return withCaveats(this, caveatsOf(restriction))
  }

  /** Compares the bytes in constant time. */
  equals(other: Capability): boolean {
    return equalBytes(Capability.toBytes(this), Capability.toBytes(other))
  }

  /** A redacted description: what it names and allows, and its branch, but nothing that grants access. */
  toString(): string {
    const { port: ofServer, object, caveats } = Capability.partsOf(this)
    const operations = caveats.flatMap((caveat) => (caveat.kind === 'operations' ? [caveat.names.join(' ')] : []))
    const end = this.expiresAtMs
    const details = [
      `object ${object}`,
      `rights ${rightsText(this.rights)}`,
      ...operations.map((names) => `only ${names}`),
      ...(end === undefined ? [] : [`until ${end}`]),
      ...(caveats.some((caveat) => caveat.kind === 'holder') ? ['bound to a holder'] : []),
      `branch ${this.branch.slice(0, 12)}`,
    ]
    return `Capability(${ofServer.slice(0, 6)}…, ${details.join(', ')})`
  }

  toJSON(): string {
    return this.toString()
  }

  /** What Node prints. */
  [Symbol.for('nodejs.util.inspect.custom')](): string {
    return this.toString()
  }
}

export interface CapabilityHeader {
  readonly port: Port
  readonly object: number
  readonly generation: number
  readonly rights: number
  readonly keyId: number
}

/** For servers: encodes the header of one of their own capabilities. */
export function encodeHeader(header: CapabilityHeader): Uint8Array {
  const bytes = new Uint8Array(headerBytes)
  bytes[0] = capabilityVersion
  writePort(bytes, 1, header.port)
  writeWord(bytes, objectStart + 8, Math.floor(header.object / 2 ** 32))
  writeWord(bytes, objectStart + 12, header.object % 2 ** 32)
  writeWord(bytes, generationStart, header.generation)
  writeWord(bytes, generationStart + 4, header.rights)
  writeWord(bytes, generationStart + 8, header.keyId)
  return bytes
}

/** Reads the header without the port, which would take as long to decode as all the rest. */
export function decodeHeader(bytes: Uint8Array): Omit<CapabilityHeader, 'port'> {
  return {
    object: objectOf(bytes),
    generation: wordAt(bytes, generationStart),
    rights: wordAt(bytes, generationStart + 4),
    keyId: wordAt(bytes, generationStart + 8),
  }
}

/** The rights that remain after all caveats. */
export function rightsIn({ headerRights, caveats }: CapabilityParts): number {
  return caveats.reduce((left, caveat) => (caveat.kind === 'rights' ? (left & caveat.mask) >>> 0 : left), headerRights)
}

/** The encoded caveats, in order. */
export function* caveatsIn(bytes: Uint8Array): Generator<Uint8Array> {
  for (let at = headerBytes + 1; at < bytes.length - tailBytes;) {
    const end = caveatEnd(bytes, at, bytes.length - tailBytes) ?? bytes.length
    yield bytes.subarray(at, end)
    at = end
  }
}

export function writePort(target: Uint8Array, offset: number, of: Port): void {
  for (let index = 0; index < portBytes; index++) {
    target[offset + index] = (digitOf(of.charCodeAt(index * 2)) << 4) | digitOf(of.charCodeAt(index * 2 + 1))
  }
}

function digitOf(code: number): number {
  return code < 58 ? code - 48 : code - 87
}

/** Object numbers have 128 bits on the wire, but servers only issue numbers of up to 53 bits. */
function objectOf(bytes: Uint8Array): number {
  return wordAt(bytes, objectStart + 8) * 2 ** 32 + wordAt(bytes, objectStart + 12)
}

/** Making a `DataView` would take longer than reading the whole header. */
function wordAt(bytes: Uint8Array, start: number): number {
  let word = 0
  for (let at = start; at < start + 4; at++) word = word * 256 + (bytes[at] ?? 0)
  return word
}

function writeWord(bytes: Uint8Array, start: number, word: number): void {
  for (let at = 0; at < 4; at++) bytes[start + at] = word >>> (24 - 8 * at)
}

function isCapability(bytes: Uint8Array): boolean {
  if (bytes.length < headerBytes + 1 + tailBytes || bytes.length > capabilityBytesMax) return false
  const isInRange = wordAt(bytes, objectStart) === 0 && wordAt(bytes, objectStart + 4) === 0
  if (bytes[0] !== capabilityVersion || !isInRange || objectOf(bytes) > objectMax) return false
  let count = 0
  for (let at = headerBytes + 1; at < bytes.length - tailBytes; count++) {
    const end = caveatEnd(bytes, at, bytes.length - tailBytes)
    if (end === undefined || decodeCaveat(bytes.subarray(at, end)) === undefined) return false
    at = end
  }
  return count === bytes[headerBytes] && count <= caveatsMax
}

/** An unknown restriction must be refused: ignoring it would return a capability that allows more than intended. */
function caveatsOf(restriction: Restriction): readonly Caveat[] {
  checkOptionNames('restrict', restriction, restrictionKeys)
  const { rights, operations, expiresAtMs, holder } = restriction
  const caveats: Caveat[] = []
  if (rights !== undefined && rightsOf(rights) !== allRights) caveats.push({ kind: 'rights', mask: rightsOf(rights) })
  if (operations !== undefined) caveats.push({ kind: 'operations', names: checkedNames(operations) })
  if (expiresAtMs !== undefined) caveats.push({ kind: 'expiry', atMs: checkedExpiry(expiresAtMs) })
  if (holder !== undefined) caveats.push({ kind: 'holder', publicKey: checkedHolder(holder) })
  return caveats
}

/** @throws CardumenError `too-large` */
export function withCaveats(capability: Capability, caveats: readonly Caveat[]): Capability {
  if (caveats.length === 0) return capability
  return new Capability(caveats.reduce(withCaveat, Capability.toBytes(capability)), wellFormed)
}

/** Appends a caveat, within the limits on their number and on the size of a capability. */
function withCaveat(bytes: Uint8Array, caveat: Caveat): Uint8Array {
  const added = encodeCaveat(caveat)
  const count = (bytes[headerBytes] ?? 0) + 1
  if (added === undefined || count > caveatsMax || bytes.length + added.length > capabilityBytesMax) {
    throw new CardumenError(
      'too-large',
      `A capability has at most ${caveatsMax} caveats and ${capabilityBytesMax} bytes; this restriction exceeds that.`,
    )
  }
  const narrower = concatBytes([bytes.subarray(0, -tailBytes), added, nextTail(bytes.subarray(-tailBytes), added)])
  narrower[headerBytes] = count
  return narrower
}

function checkedNames(names: unknown): readonly string[] {
  const wrong = isDenseList(names) ? names.find((name) => !isOperationName(name)) : undefined
  if (isDenseList(names) && names.length > 0 && names.every(isOperationName)) return [...new Set(names)].sort()
  const what = typeof wrong === 'string' ? `; ${quoted(wrong)} is not one` : ''
  throw new CardumenError('option-invalid', `operations must be a list of one or more operation names${what}.`)
}

function isOperationName(name: unknown): name is string {
  return typeof name === 'string' && /^(std\.)?[A-Za-z][A-Za-z0-9_]{0,63}$/.test(name)
}

function checkedExpiry(given: unknown): number {
  const atMs = given instanceof Object && 'getTime' in given ? (given as { getTime(): unknown }).getTime() : given
  if (typeof atMs === 'number' && atMs >= 0 && atMs <= expiryMsMax) {
    checkMagnitude('expiresAtMs', atMs, 'instant')
    return Math.floor(atMs)
  }
  const what = typeof atMs === 'number' ? String(atMs) : `a ${typeof atMs}`
  throw invalidOption('expiresAtMs', what, 'a Date or milliseconds of Unix time')
}

function checkedHolder(publicKey: unknown): Uint8Array {
  if (publicKey instanceof Uint8Array && publicKey.length === holderBytes) return Uint8Array.from(publicKey)
  throw new CardumenError('option-invalid', `holder must be an Ed25519 public key of ${holderBytes} bytes.`)
}

function checksumOf(bytes: Uint8Array): Uint8Array {
  const checksum = new Uint8Array(checksumBytes)
  new DataView(checksum.buffer).setUint32(0, crc32(bytes))
  return checksum
}

registerClass({
  tag: classTag,
  isInstance: (value) => value instanceof Capability,
  toBytes: (value) => Capability.toBytes(value as Capability),
  fromBytes: (bytes) => {
    const capability = Capability.fromBytes(bytes)
    if (capability === undefined) throw new RangeError('not a valid capability')
    return capability
  },
})
