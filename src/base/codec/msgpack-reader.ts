/**
 * Decodes one MessagePack value, and rejects malformed input. `codec.ts` reads every stored or received value with it,
 * such as a job's arguments, and those bytes cannot be trusted.
 *
 * We use the library msgpackr only for writing. Its reader accepts extensions for regular expressions, cyclic
 * references and compiled record readers, and trusts the sizes in the data, so every byte would have to be checked
 * before it is called. This reader accepts only the types that `codec.ts` names, requires string keys, and checks each
 * size against the remaining bytes. For speed, short texts are built without the decoder, and keys are cached.
 */
import { asBuffer, largeSizeMin } from './buffer-marks.ts'
import { fromUtf8Lenient } from '../text.ts'
import { isRefusedName } from './sendable.ts'

const undefinedExtension = 0
const timestampExtension = 0xff
const decodedTextBytesMin = 24
/** Arrays up to this announced length are allocated at once; longer ones grow as their items arrive. */
const sizedItemsMax = 1_024
/** Must be a power of two. */
const cachedKeysMax = 1_024

export class MalformedValue extends Error {}

/** The reader's input. Module state is safe here: reading is synchronous and calls nothing that could start another read. */
let source: Uint8Array = new Uint8Array(0)
let position = 0
let areLargeBytesBuffers = false
let areBytesCopied = false
const numberBytes = new Uint8Array(8)
const numberView = new DataView(numberBytes.buffer)

interface CachedKey {
  readonly bytes: Uint8Array
  readonly text: string
}
const cachedKeys: (CachedKey | undefined)[] = Array.from({ length: cachedKeysMax })

/** Reads all of `bytes` from `start` on. @throws MalformedValue */
export function readMessagePack(bytes: Uint8Array, start: number, depthMax: number, copiesBytes = false): unknown {
  areBytesCopied = copiesBytes
  source = bytes
  position = start
  areLargeBytesBuffers = false
  try {
    const value = readValue(depthMax)
    if (position !== bytes.length) throw new MalformedValue('more or fewer bytes than the value needs')
    return value
  } finally {
    source = numberBytes
  }
}

function readValue(depth: number): unknown {
  const token = source[position++]
  if (token === undefined) throw new MalformedValue('the bytes end')
  if (token < 0x80) return token
  if (token >= 0xe0) return token - 0x100
  if (token < 0x90) return readMap(token & 0x0f, depth)
  if (token < 0xa0) return readArray(token & 0x0f, depth)
  if (token < 0xc0) return readText(token & 0x1f)
  return readLong(token, depth)
}

function readLong(token: number, depth: number): unknown {
  switch (token) {
    case 0xc0:
      return null
    case 0xc2:
      return false
    case 0xc3:
      return true
    case 0xc4:
      return readBytes(readU8())
    case 0xc5:
      return readBytes(readU16())
    case 0xc6:
      return readWideBytes(readU32())
    case 0xd9:
      return readText(readU8())
    case 0xda:
      return readText(readU16())
    case 0xdb:
      return readText(readWideSize())
    case 0xdc:
      return readArray(readU16(), depth)
    case 0xdd:
      return readArray(readWideSize(), depth)
    case 0xde:
      return readMap(readU16(), depth)
    case 0xdf:
      return readMap(readU32(), depth)
    default:
      return readNumber(token)
  }
}

function readNumber(token: number): unknown {
  switch (token) {
    case 0xcc:
      return readU8()
    case 0xcd:
      return readU16()
    case 0xce:
      return readU32()
    case 0xca:
      return viewOf(4).getFloat32(0)
    case 0xcb:
      return viewOf(8).getFloat64(0)
    case 0xcf:
      return viewOf(8).getBigUint64(0)
    case 0xd0:
      return viewOf(1).getInt8(0)
    case 0xd1:
      return viewOf(2).getInt16(0)
    case 0xd2:
      return viewOf(4).getInt32(0)
    case 0xd3:
      return viewOf(8).getBigInt64(0)
    default:
      return readExtension(token)
  }
}

/** Undefined is an extension of type 0 with one byte; a Date is one of type 255 with 1 (invalid date), 4, 8 or 12 bytes. */
function readExtension(token: number): Date | undefined {
  const size = token === 0xd4 ? 1 : token === 0xd6 ? 4 : token === 0xd7 ? 8 : token === 0xc7 ? readU8() : 0
  const type = readU8()
  if (type === undefinedExtension && size === 1) {
    position++
    return undefined
  }
  if (type !== timestampExtension) throw new MalformedValue('an unknown extension')
  return readTimestamp(size)
}

function readTimestamp(size: number): Date {
  switch (size) {
    case 1:
      position++
      return dateAt(Number.NaN)
    case 4:
      return dateAt(readU32() * 1_000)
    case 8: {
      const bits = viewOf(8).getBigUint64(0)
      return dateOf(Number(bits & 0x3_ffff_ffffn), Number(bits >> 34n))
    }
    case 12: {
      const nanoseconds = readU32()
      return dateOf(Number(viewOf(8).getBigInt64(0)), nanoseconds)
    }
    default:
      throw new MalformedValue('a time of an unknown size')
  }
}

function dateOf(seconds: number, nanoseconds: number): Date {
  return dateAt(seconds * 1_000 + Math.floor(nanoseconds / 1_000_000))
}

function dateAt(sinceEpochMs: number): Date {
  // oxlint-disable-next-line no-restricted-globals -- a Date is a sendable value; nothing here reads a clock
  return new Date(sinceEpochMs)
}

function readArray(count: number, depth: number): unknown[] {
  if (depth <= 0 || count > source.length - position) throw new MalformedValue('an array too long or too deep')
  const items = new Array<unknown>(count <= sizedItemsMax ? count : 0)
  for (let index = 0; index < count; index++) items[index] = readValue(depth - 1)
  return items
}

function readMap(count: number, depth: number): object {
  if (depth <= 0 || count * 2 > source.length - position) throw new MalformedValue('an object too large or too deep')
  const fields: Record<string, unknown> = {}
  for (let index = 0; index < count; index++) {
    const key = readKey()
    if (isRefusedName(key)) throw new MalformedValue('a field with a forbidden name')
    fields[key] = readValue(depth - 1)
  }
  return fields
}

function readKey(): string {
  const token = readU8()
  if (token >= 0xa0 && token < 0xc0) return readShortKey(token & 0x1f)
  if (token === 0xd9) return readText(readU8())
  if (token === 0xda) return readText(readU16())
  if (token === 0xdb) return readText(readWideSize())
  throw new MalformedValue('a key that is not a string')
}

/** Keys repeat, so their strings are cached, indexed by a hash of their length and three of their bytes. */
function readShortKey(size: number): string {
  const start = position
  const end = start + size
  const hash =
    size * 31 + (source[start] ?? 0) * 7 + (source[start + (size >> 1)] ?? 0) * 131 + (source[end - 1] ?? 0) * 17
  const cached = cachedKeys[hash & (cachedKeysMax - 1)]
  if (cached !== undefined && cached.bytes.length === size && isAt(cached.bytes, start)) {
    position = end
    return cached.text
  }
  const text = readText(size)
  cachedKeys[hash & (cachedKeysMax - 1)] = { bytes: source.slice(start, end), text }
  return text
}

function isAt(bytes: Uint8Array, start: number): boolean {
  for (let index = 0; index < bytes.length; index++) if (bytes[index] !== source[start + index]) return false
  return true
}

function readText(size: number): string {
  const start = position
  const end = skip(size)
  return (size < decodedTextBytesMin ? shortText(start, end) : undefined) ?? fromUtf8Lenient(source, start, end)
}

/** Undefined if the bytes are malformed. Reads ASCII four bytes at a time, the cheapest way to get a flat string in V8. */
function shortText(start: number, end: number): string | undefined {
  const bytes = source
  let text = ''
  let at = start
  for (; at + 4 <= end; at += 4) {
    const a = bytes[at] ?? 0,
      b = bytes[at + 1] ?? 0,
      c = bytes[at + 2] ?? 0,
      d = bytes[at + 3] ?? 0
    if ((a | b | c | d) >= 0x80) break
    text += String.fromCharCode(a, b, c, d)
  }
  while (at < end) {
    const lead = bytes[at++] ?? 0
    if (lead < 0x80) {
      text += String.fromCharCode(lead)
      continue
    }
    const size = lead < 0xe0 ? 2 : lead < 0xf0 ? 3 : 4
    const code = codeAt(lead, at, size)
    at += size - 1
    if (code < 0 || at > end) return undefined
    text +=
      code < 0x1_0000 ? String.fromCharCode(code) : String.fromCharCode(0xd7c0 + (code >> 10), 0xdc00 | (code & 0x3ff))
  }
  return text
}

/**
 * Decodes the character whose first byte is `lead` and whose other bytes begin at `at`; negative if they are malformed.
 * A lone surrogate is accepted as a character of three bytes.
 */
function codeAt(lead: number, at: number, size: number): number {
  const second = (source[at] ?? 0) ^ 0x80
  if (size === 2) return lead < 0xc2 || second > 0x3f ? -1 : ((lead & 0x1f) << 6) | second
  const third = (source[at + 1] ?? 0) ^ 0x80
  const code = ((lead & 0x0f) << 12) | (second << 6) | third
  if (second > 0x3f || third > 0x3f) return -1
  if (size === 3) return code < 0x800 ? -1 : code
  const fourth = (source[at + 2] ?? 0) ^ 0x80
  return fourth > 0x3f || lead > 0xf4 || code < 0x400 || code > 0x43ff ? -1 : (code << 6) | fourth
}

/**
 * Reads the 32-bit size of a string or an array. If the size would have fitted in fewer bits, the encoder has used the
 * long form as a flag: it toggles whether the large byte arrays that follow are Buffers (`buffer-marks.ts`).
 */
function readWideSize(): number {
  const size = readU32()
  if (size < largeSizeMin) areLargeBytesBuffers = !areLargeBytesBuffers
  return size
}

function readWideBytes(size: number): Uint8Array {
  return size < largeSizeMin || areLargeBytesBuffers ? asBuffer(readBytes(size)) : readBytes(size)
}

function readBytes(size: number): Uint8Array {
  const start = position
  const end = skip(size)
  return areBytesCopied ? source.slice(start, end) : source.subarray(start, end)
}

/** Skips `size` bytes and returns the position after them. @throws MalformedValue if the input is shorter. */
function skip(size: number): number {
  position += size
  if (position > source.length) throw new MalformedValue('the bytes end')
  return position
}

function readU8(): number {
  const byte = source[position++]
  if (byte === undefined) throw new MalformedValue('the bytes end')
  return byte
}

function readU16(): number {
  return readU8() * 0x100 + readU8()
}

function readU32(): number {
  return readU16() * 0x1_0000 + readU16()
}

function viewOf(size: number): DataView {
  const start = position
  const end = skip(size)
  for (let at = start; at < end; at++) numberBytes[at - start] = source[at] ?? 0
  return numberView
}
