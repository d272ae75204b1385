/**
 * Conversion between bytes and text, and a comparison that takes the same time wherever two byte arrays differ.
 *
 * Does not use Node's Buffer, so that the layers that also run in a simulator or a browser can use it.
 */
/** Bytes passed as arguments of one `String.fromCharCode` call. */
const packedAtOnce = 4_096

/** Undefined if the text is not an even number of lowercase hexadecimal digits, so that bytes have only one spelling. */
export function fromHex(text: string): Uint8Array | undefined {
  return text.length % 2 === 0 && /^[0-9a-f]*$/.test(text) ? Uint8Array.fromHex(text) : undefined
}

/** Packs bytes into a string, one character per byte. Saves memory for many small, long-lived pieces. */
export function packBytes(bytes: Uint8Array): string {
  if (bytes.length <= packedAtOnce) return Reflect.apply(String.fromCharCode, undefined, bytes) as string
  let packed = ''
  for (let start = 0; start < bytes.length; start += packedAtOnce) {
    // `Reflect.apply` is eight times as fast as spreading the bytes.
    packed += Reflect.apply(String.fromCharCode, undefined, bytes.subarray(start, start + packedAtOnce)) as string
  }
  return packed
}

/** Reverses `packBytes`; returns a new array each time. */
export function unpackBytes(packed: string): Uint8Array {
  const bytes = new Uint8Array(packed.length)
  for (let index = 0; index < bytes.length; index++) bytes[index] = packed.charCodeAt(index)
  return bytes
}

/** Takes constant time for equal lengths; returns immediately if the lengths differ. */
export function equalBytes(left: Uint8Array, right: Uint8Array): boolean {
  if (left.length !== right.length) return false
  let difference = 0
  for (let index = 0; index < left.length; index++) difference |= (left[index] ?? 0) ^ (right[index] ?? 0)
  return difference === 0
}

/** A plain array over the memory of a Node Buffer, whose `slice` does not copy and whose `subarray` is slower. */
export function plainView(bytes: Uint8Array): Uint8Array {
  return new Uint8Array(bytes.buffer, bytes.byteOffset, bytes.length)
}

export function concatBytes(parts: readonly Uint8Array[]): Uint8Array {
  const whole = new Uint8Array(parts.reduce((sum, part) => sum + part.length, 0))
  let offset = 0
  for (const part of parts) {
    whole.set(part, offset)
    offset += part.length
  }
  return whole
}
