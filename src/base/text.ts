/**
 * Texts and their UTF-8. Node and browsers both have the two encoders, but the ECMAScript library that the pure layers compile with
 * does not declare them; their types are declared only here.
 */
declare class TextEncoder {
  encode(text: string): Uint8Array
}
declare class TextDecoder {
  constructor(label: string, options: { fatal: boolean; ignoreBOM: boolean })
  decode(bytes: Uint8Array): string
}
declare const Buffer:
  | { readonly prototype: { readonly utf8Slice?: (this: Uint8Array, start: number, end: number) => string } }
  | undefined

/** Node's own decoder, where it exists, needs no view of the bytes and takes half the time for a line of text. */
const utf8Slice = typeof Buffer === 'undefined' ? undefined : Buffer.prototype.utf8Slice
const encoder = new TextEncoder()
// Keeps a leading U+FEFF as ordinary text (despite its name, `ignoreBOM: true` means "do not strip it").
const decoder = new TextDecoder('utf-8', { fatal: true, ignoreBOM: true })
const lenientDecoder = new TextDecoder('utf-8', { fatal: false, ignoreBOM: true })
/** The first byte of every surrogate in WTF-8, and of the characters from U+D000 to U+D7FF. */
const surrogateLead = 0xed

export function toUtf8(text: string): Uint8Array {
  return encoder.encode(text)
}

/** Undefined if the bytes are not valid UTF-8. */
export function fromUtf8(bytes: Uint8Array): string | undefined {
  try {
    return decoder.decode(bytes)
  } catch {
    return undefined
  }
}

/**
 * Decodes UTF-8 in which a lone surrogate, left when text is cut inside an emoji, is encoded as three bytes (WTF-8).
 * Other malformed bytes become U+FFFD.
 */
export function fromUtf8Lenient(bytes: Uint8Array, start = 0, end: number = bytes.length): string {
  const text = utf8Slice?.call(bytes, start, end) ?? lenientDecoder.decode(bytes.subarray(start, end))
  return text.includes('\ufffd') ? withSurrogates(bytes.subarray(start, end), text) : text
}

function withSurrogates(bytes: Uint8Array, text: string): string {
  let restored = ''
  let start = 0
  for (let at = bytes.indexOf(surrogateLead); at >= 0; at = bytes.indexOf(surrogateLead, at + 1)) {
    const second = bytes[at + 1] ?? 0
    const third = bytes[at + 2] ?? 0
    if (second >> 5 !== 0b101 || third >> 6 !== 0b10) continue
    if (at > start) restored += lenientDecoder.decode(bytes.subarray(start, at))
    restored += String.fromCharCode(0xd000 | ((second & 0x3f) << 6) | (third & 0x3f))
    start = at + 3
  }
  return start === 0 ? text : restored + lenientDecoder.decode(bytes.subarray(start))
}

/** Compares two well-formed strings in the order of their UTF-8 bytes, as engines order keys. */
export function compareCodePoints(left: string, right: string): number {
  const length = Math.min(left.length, right.length)
  for (let index = 0; index < length; index++) {
    const difference = rank(left.charCodeAt(index)) - rank(right.charCodeAt(index))
    if (difference !== 0) return difference
  }
  return left.length - right.length
}

/** Surrogates encode the highest code points, but as UTF-16 units they are below U+E000. */
function rank(unit: number): number {
  return unit >= 0xd800 && unit <= 0xdfff ? unit + 0x10000 : unit
}

/** Keeps the first characters of a longer text, and adds an ellipsis. */
export function abridged(text: string, charactersMax: number): string {
  return text.length > charactersMax ? `${text.slice(0, charactersMax).toWellFormed()}…` : text
}
