/**
 * The fast path of `encode` (`codec.ts`): writes a small value of plain types as MessagePack in a single pass.
 *
 * Most messages and database rows are a few short strings and numbers. The general path first checks a value and then
 * has the library msgpackr pack it, which takes several times as long for these: msgpackr looks up `charCodeAt` for
 * each character, and tries its extensions for each byte array.
 *
 * The output is exactly what msgpackr would write, except that Buffers are marked as `buffer-marks.ts` describes. The
 * writer gives up on anything else, such as a long array or a Date. `codec.ts` then takes the general path, which also
 * reports invalid values. Results are consecutive slices of one shared block of memory, the *slab*.
 */
import { bufferPrototype } from './buffer-marks.ts'
import { extraKeyOf, fieldNamesOfArray, symbolKeyOf } from './extra-fields.ts'
import { isRefusedName } from './sendable.ts'

declare class TextEncoder {
  encodeInto(text: string, target: Uint8Array): { readonly read: number; readonly written: number }
}

const valueBytesMax = 4_096
const slabBytes = 16_384
/** From this length on, the encoder is faster than a loop. */
const encodedCharactersMin = 32
const shortArrayItemsMax = 15
const nestingMax = 8
/** The longest header of a MessagePack item: its type byte, followed by a number or a size. */
const headBytesMax = 9
const givenUp = -1

const encoder = new TextEncoder()
let memory = new ArrayBuffer(slabBytes)
let slab = new Uint8Array(memory)
let view = new DataView(memory)
let used = 0
/** Guards against re-entry, since a getter of the value may itself call `encode`. */
let isWriting = false
let mayHaveExtraFields = true

/**
 * Undefined if the value is not small and plain. Results share their memory, which is never written to again.
 * @param isOwn - Cardumen has built all its objects, so they need no search for extra fields.
 */
export function writeSmallValue(value: unknown, isOwn = false): Uint8Array | undefined {
  if (isWriting) return undefined
  // The slab is empty if the owner of a result has transferred its memory.
  if (used + valueBytesMax + headBytesMax > slab.length) {
    memory = new ArrayBuffer(slabBytes)
    slab = new Uint8Array(memory)
    view = new DataView(memory)
    used = 0
  }
  isWriting = true
  mayHaveExtraFields = !isOwn
  try {
    const end = writeValue(value, used, nestingMax)
    if (end === givenUp) return undefined
    const bytes = new Uint8Array(memory, used, end - used)
    used = end
    return bytes
  } finally {
    isWriting = false
  }
}

/** Like the functions below, it returns the position after the value, or `givenUp`. */
function writeValue(value: unknown, at: number, depth: number): number {
  if (!hasRoom(at, 0)) return givenUp
  if (typeof value === 'string') return writeText(value, at)
  if (typeof value === 'number') return writeNumber(value, at)
  if (typeof value === 'boolean') return writeByte(value ? 0xc3 : 0xc2, at)
  if (value === null) return writeByte(0xc0, at)
  if (value === undefined) return writeU16(0xd4, 0, at)
  if (typeof value !== 'object' || depth === 0) return givenUp
  const prototype: unknown = Object.getPrototypeOf(value)
  if (mayHaveExtraFields && isUnfit(value, prototype)) return givenUp
  if (prototype === Array.prototype) return writeArray(value as readonly unknown[], at, depth - 1)
  if (prototype === Object.prototype) return writeFields(value as Record<string, unknown>, at, depth - 1)
  if (prototype === bufferPrototype) return writeBuffer(value as Uint8Array, at)
  return prototype === Uint8Array.prototype ? writeBytes(value as Uint8Array, at) : givenUp
}

/**
 * Whether the object must take the general path, because it has properties that this writer would drop or is too long
 * to search for them.
 */
function isUnfit(value: object, prototype: unknown): boolean {
  if (prototype === Object.prototype) return symbolKeyOf(value) !== undefined
  if (prototype === Array.prototype) {
    const items = value as readonly unknown[]
    return items.length > shortArrayItemsMax || symbolKeyOf(items) !== undefined || fieldNamesOfArray(items).length > 0
  }
  return !(value instanceof Uint8Array) || value.length > valueBytesMax || extraKeyOf(value) !== undefined
}

function writeText(text: string, at: number): number {
  const { length } = text
  if (!hasRoom(at, length)) return givenUp
  if (length >= encodedCharactersMin) return writeEncodedText(text, at)
  const start = writeByte(0xa0 | length, at)
  const bytes = slab
  for (let index = 0; index < length; index++) {
    // V8 has so many kinds of strings that it cannot cache the look-up of a method on them.
    const code = String.prototype.charCodeAt.call(text, index)
    if (code >= 0x80) return writeEncodedText(text, at)
    bytes[start + index] = code
  }
  return start + length
}

function writeEncodedText(text: string, at: number): number {
  if (!text.isWellFormed()) return givenUp
  const start = at + 2
  const { read, written } = encoder.encodeInto(text, new Uint8Array(memory, start, used + valueBytesMax - at))
  if (read < text.length) return givenUp
  if (written >= 0x20 && written < 0x100) return writeU8(0xd9, written, at) + written
  slab.copyWithin(written < 0x20 ? at + 1 : at + 3, start, start + written)
  return (written < 0x20 ? writeByte(0xa0 | written, at) : writeU16(0xda, written, at)) + written
}

function writeNumber(value: number, at: number): number {
  if (value >>> 0 !== value && value >> 0 !== value) {
    view.setFloat64(writeByte(0xcb, at), value)
    return at + 9
  }
  if (value >= -0x20 && value < 0x80) return writeByte(value, at)
  if (value >= -0x80 && value < 0x100) return writeU8(value < 0 ? 0xd0 : 0xcc, value, at)
  if (value >= -0x8000 && value < 0x1_0000) return writeU16(value < 0 ? 0xd1 : 0xcd, value, at)
  view.setUint32(writeByte(value < 0 ? 0xd2 : 0xce, at), value)
  return at + 5
}

function writeArray(items: readonly unknown[], at: number, depth: number): number {
  const { length } = items
  if (length > shortArrayItemsMax) return givenUp
  let end = writeByte(0x90 | length, at)
  for (let index = 0; index < length && end !== givenUp; index++) end = writeValue(items[index], end, depth)
  return end
}

function writeFields(fields: Record<string, unknown>, at: number, depth: number): number {
  let end = at + 3
  let count = 0
  for (const key in fields) {
    if (isRefusedName(key) || !Object.prototype.hasOwnProperty.call(fields, key)) return givenUp
    end = writeText(key, end)
    if (end !== givenUp) end = writeValue(fields[key], end, depth)
    if (end === givenUp) return givenUp
    count++
  }
  writeU16(0xde, count, at)
  return end
}

function writeBytes(bytes: Uint8Array, at: number): number {
  const { length } = bytes
  if (!hasRoom(at, length)) return givenUp
  const start = length < 0x100 ? writeU8(0xc4, length, at) : writeU16(0xc5, length, at)
  slab.set(bytes, start)
  return start + length
}

function writeBuffer(bytes: Uint8Array, at: number): number {
  const { length } = bytes
  if (!hasRoom(at, length)) return givenUp
  view.setUint32(writeByte(0xc6, at), length)
  slab.set(bytes, at + 5)
  return at + 5 + length
}

function writeByte(byte: number, at: number): number {
  slab[at] = byte
  return at + 1
}

function writeU8(token: number, value: number, at: number): number {
  return writeByte(value, writeByte(token, at))
}

function writeU16(token: number, value: number, at: number): number {
  return writeByte(value, writeU8(token, value >> 8, at))
}

function hasRoom(at: number, sizeBytes: number): boolean {
  return at + sizeBytes <= used + valueBytesMax
}
