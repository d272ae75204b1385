/**
 * Attaches a *note*, a few bytes of metadata, to a value that `codec.ts` has encoded. `../accepted-values.ts` uses it
 * to record what a schema made of the value. The layout is a stored format, and must not change:
 *
 *     0xc1 0xc1   the size of the note, in 32 bits, big-endian   the note   the value
 *
 * `decode` and `unmarked` skip the note. So code that shows, searches or compares a value need not know about notes,
 * and code that copies the bytes keeps the note. No value without a note begins with these two bytes.
 */
const mark = 0xc1
const headBytes = 6

function isAnnotated(bytes: Uint8Array): boolean {
  return bytes[0] === mark && bytes[1] === mark && bytes.length >= headBytes
}

/** Replaces the note that the value has, if any. */
export function annotated(bytes: Uint8Array, note: Uint8Array): Uint8Array {
  const value = withoutAnnotation(bytes)
  const whole = new Uint8Array(headBytes + note.length + value.length).fill(mark, 0, 2)
  for (let index = 2; index < headBytes; index++) whole[index] = note.length >>> (8 * (headBytes - 1 - index))
  whole.set(note, headBytes)
  whole.set(value, headBytes + note.length)
  return whole
}

export function annotationOf(bytes: Uint8Array): Uint8Array | undefined {
  return isAnnotated(bytes) ? bytes.subarray(headBytes, valueStartOf(bytes)) : undefined
}

export function withoutAnnotation(bytes: Uint8Array): Uint8Array {
  return isAnnotated(bytes) ? bytes.subarray(valueStartOf(bytes)) : bytes
}

function valueStartOf(bytes: Uint8Array): number {
  let sizeBytes = 0
  for (let index = 2; index < headBytes; index++) sizeBytes = sizeBytes * 0x100 + (bytes[index] as number)
  return headBytes + sizeBytes
}
