/**
 * Tells a Buffer from a Uint8Array in encoded bytes, without a tag or an extension. This is a stored format.
 *
 * MessagePack allows a size to be written with 32 bits where fewer would do. The encoder never does that otherwise, so
 * older values have none. Such a *wide head* is the mark:
 *
 * - Bytes with a wide head are a Buffer.
 * - *Large* bytes, of 64 KiB or more, need the 32 bits. They are Buffers after an odd number of texts and arrays with a wide
 *   head. So large neighbours with no such head between them share a class, which is Buffer if any of them is one.
 * - Large bytes that are the whole value are a Buffer if they have the tagged form.
 */
import { withoutAnnotation } from './annotations.ts'

/** Absent in a browser, where all bytes are plain. */
declare const Buffer:
  | { readonly prototype: object; from(memory: ArrayBufferLike, offset: number, length: number): Uint8Array }
  | undefined

const nodeBuffer = typeof Buffer === 'undefined' ? undefined : Buffer
export const bufferPrototype: object | undefined = nodeBuffer?.prototype

/** The first byte of the codec's second form. MessagePack never uses it. */
export const taggedForm = 0xc1
export const largeSizeMin = 0x1_0000
/** How much longer a value gets for each of its byte arrays, at most. */
export const markBytesMax = 4
const wideHeadBytes = 5
const [wideBytes, wideText, wideArray] = [0xc6, 0xdb, 0xdd]

export function isBuffer(value: object): boolean {
  return Object.getPrototypeOf(value) === bufferPrototype
}

/** A Buffer over the same memory. */
export function asBuffer(bytes: Uint8Array): Uint8Array {
  return nodeBuffer?.from(bytes.buffer, bytes.byteOffset, bytes.length) ?? bytes
}

/** For each byte array in a value of MessagePack's types, in the order of writing: whether it is a Buffer. */
export function buffersIn(value: unknown, found: boolean[] = []): boolean[] {
  if (typeof value !== 'object' || value === null) return found
  if (ArrayBuffer.isView(value)) found.push(isBuffer(value))
  else if (Array.isArray(value)) for (const item of value) buffersIn(item, found)
  else if (value instanceof Map) for (const item of value.values()) buffersIn(item, found)
  else for (const field of Object.values(value)) buffersIn(field, found)
  return found
}

/**
 * Marks the value that begins at `start`, in place. It grows into the room before it, so that nothing after the last mark moves.
 * @returns where it begins now.
 */
export function markBuffers(
  bytes: Uint8Array,
  start: number,
  areBuffers: readonly boolean[],
  isTagged: boolean,
): number {
  const heads = headsToWiden(bytes, start, areBuffers, isTagged)
  const first = heads.reduce((at, head) => at - wideHeadBytes + headBytesAt(bytes, head), start)
  let [from, to] = [start, first]
  for (const head of heads) {
    const token = wideTokenAt(bytes, head)
    const size = sizeAt(bytes, head)
    const end = head + headBytesAt(bytes, head)
    bytes.copyWithin(to, from, head)
    to = writeHead(bytes, to + head - from, token, size, wideHeadBytes)
    from = end
  }
  return first
}

function headsToWiden(bytes: Uint8Array, start: number, areBuffers: readonly boolean[], isTagged: boolean): number[] {
  const heads: number[] = []
  /** By the last head before large bytes that can be widened: whether they are Buffers. */
  const large = new Map<number, boolean>()
  let last: number | undefined
  for (let at = start, index = 0; index < areBuffers.length && at < bytes.length; at = nextToken(bytes, at)) {
    const token = wideTokenAt(bytes, at)
    if (token === wideBytes) {
      const isMarked = areBuffers[index++] === true
      if (bytes[at] !== token && isMarked) heads.push(at)
      if (bytes[at] === token && last !== undefined) large.set(last, isMarked || large.get(last) === true)
    } else if (token !== 0 && bytes[at] !== token && !(isTagged && isRegisteredInstance(bytes, at))) last = at
  }
  let isOn = false
  for (const [head, isMarked] of large) {
    if (isMarked !== isOn) heads.push(head)
    isOn = isMarked
  }
  return large.size === 0 ? heads : heads.sort((left, right) => left - right)
}

/** A gateway finds capabilities by these bytes, so they must stay as they are. */
function isRegisteredInstance(bytes: Uint8Array, at: number): boolean {
  return bytes[at] === 0x93 && bytes[at + 1] === 7
}

/**
 * The encoding of the same value with a Uint8Array for each Buffer, which is what older rows have for both. Compare
 * and hash this. It has no annotation either, and is `encoded` itself if that has neither.
 */
export function unmarked(encoded: Uint8Array): Uint8Array {
  const bytes = withoutAnnotation(encoded)
  if (bytes[0] === taggedForm && bytes[1] === wideBytes) return bytes.subarray(1)
  let copy: Uint8Array | undefined
  let [from, to] = [0, 0]
  for (let at = 0; at + wideHeadBytes <= bytes.length; at = nextToken(bytes, at)) {
    const token = bytes[at]
    if ((token !== wideBytes && token !== wideText && token !== wideArray) || sizeAt(bytes, at) >= largeSizeMin)
      continue
    copy ??= new Uint8Array(bytes.length)
    copy.set(bytes.subarray(from, at), to)
    to = writeShortestHead(copy, to + at - from, token, sizeAt(bytes, at))
    from = at + wideHeadBytes
  }
  copy?.set(bytes.subarray(from), to)
  return copy?.subarray(0, to + bytes.length - from) ?? bytes
}

/** The tokens for sizes of 16 and 8 bits come just before the wide one. */
function writeShortestHead(bytes: Uint8Array, at: number, wideToken: number, size: number): number {
  if (wideToken === wideArray && size < 0x10) return writeHead(bytes, at, 0x90 | size, 0, 1)
  if (wideToken === wideText && size < 0x20) return writeHead(bytes, at, 0xa0 | size, 0, 1)
  if (wideToken !== wideArray && size < 0x100) return writeHead(bytes, at, wideToken - 2, size, 2)
  return writeHead(bytes, at, wideToken - 1, size, 3)
}

function writeHead(bytes: Uint8Array, at: number, token: number, size: number, headBytes: number): number {
  bytes[at] = token
  for (let index = 1; index < headBytes; index++) bytes[at + index] = size >> (8 * (headBytes - 1 - index))
  return at + headBytes
}

/** For the tokens 0xc0 to 0xdf: their length with the size or the fixed content. The codec uses 0xc7 only for a Date of 12 bytes. */
const headBytesOfLong = [
  1, 1, 1, 1, 2, 3, 5, 15, 1, 1, 5, 9, 2, 3, 5, 9, 2, 3, 5, 9, 3, 4, 6, 10, 18, 2, 3, 5, 3, 5, 3, 5,
]

function headBytesAt(bytes: Uint8Array, at: number): number {
  const token = bytes[at] as number
  return token < 0xc0 || token >= 0xe0 ? 1 : (headBytesOfLong[token - 0xc0] as number)
}

/** 0 for anything but bytes, a text or an array. */
function wideTokenAt(bytes: Uint8Array, at: number): number {
  const token = bytes[at] as number
  if (token < 0xc0) return token < 0x90 ? 0 : token < 0xa0 ? wideArray : wideText
  if (token <= wideBytes) return token < 0xc4 ? 0 : wideBytes
  return token < 0xd9 || token > wideArray ? 0 : token <= wideText ? wideText : wideArray
}

function sizeAt(bytes: Uint8Array, at: number): number {
  const token = bytes[at] as number
  if (token < 0xc0) return token & (token < 0xa0 ? 0x0f : 0x1f)
  let size = 0
  for (let index = 1; index < headBytesAt(bytes, at); index++) size = size * 0x100 + (bytes[at + index] ?? 0)
  return size
}

/** The parts of an array or an object are simply the tokens that follow it. */
export function nextToken(bytes: Uint8Array, at: number): number {
  const token = wideTokenAt(bytes, at)
  return at + headBytesAt(bytes, at) + (token === wideBytes || token === wideText ? sizeAt(bytes, at) : 0)
}
