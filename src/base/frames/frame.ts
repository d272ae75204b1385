/**
 * Frames: the units of the byte stream of a link.
 *
 *   | length u32 | kind u8 | flags u8 | Lamport time u48 | extensions, where flags say so | payload |
 *
 * Numbers are big-endian; `length` counts the bytes after it. A message that fits is sent as one frame; a larger one as
 * several frames of kind `cell` (see `cells.ts`). So `length` is always small, and is checked before anything is
 * allocated. Kinds below 16 belong to the link itself, the others to its user.
 */
export const lengthBytes = 4
/** Length, kind, flags, time. */
export const headBytes = 12
/** The smallest possible value of `length`. */
export const frameLengthMin = headBytes - lengthBytes
/** Largest payload of a message sent as one frame, and largest part in a cell. */
export const cellBytesMax = 65_536
/** Size of the head of each cell's payload: id, message kind, message flags, size of the whole message. */
export const cellHeadBytes = 10
export const frameLengthMax = frameLengthMin + cellHeadBytes + cellBytesMax

export const linkKind = { hello: 1, proof: 2, refusal: 3, cell: 4, credit: 5, leave: 6, beat: 7 } as const
/** The lowest kind that a link's user may send. */
export const userKindMin = 16

export const flagExtensions = 1
/** Added to the kind of an outgoing message whose header begins with extensions. The writer turns it into the flag. */
export const kindWithExtensions: number = flagExtensions << 8
export const extensionType = { traceContext: 1 } as const

export function readU32(bytes: Uint8Array, at: number): number {
  return (
    (((bytes[at] ?? 0) << 24) | ((bytes[at + 1] ?? 0) << 16) | ((bytes[at + 2] ?? 0) << 8) | (bytes[at + 3] ?? 0)) >>> 0
  )
}

export function writeU32(bytes: Uint8Array, at: number, value: number): void {
  bytes[at] = value >>> 24
  bytes[at + 1] = value >>> 16
  bytes[at + 2] = value >>> 8
  bytes[at + 3] = value
}

export function readU48(bytes: Uint8Array, at: number): number {
  return (((bytes[at] ?? 0) << 8) | (bytes[at + 1] ?? 0)) * 0x1_0000_0000 + readU32(bytes, at + 2)
}

export function writeU48(bytes: Uint8Array, at: number, value: number): void {
  const high = Math.floor(value / 0x1_0000_0000)
  bytes[at] = high >>> 8
  bytes[at + 1] = high
  writeU32(bytes, at + 2, value >>> 0)
}

const extensionHeadBytes = 3
const extensionCritical = 0x80

/**
 * Returns where the payload begins after the extensions: `| size of all u16 | type u8, size u16, bytes | … |`.
 *
 * All extensions are skipped, except those whose type has the critical bit. For those, and for
 * malformed extensions, the result is -1 and the frame must be refused.
 */
export function afterExtensions(bytes: Uint8Array, start: number, end: number): number {
  let at = start + 2
  if (at > end) return -1
  const payloadStart = at + readU16(bytes, start)
  if (payloadStart > end) return -1
  while (at < payloadStart) {
    if (at + extensionHeadBytes > payloadStart || ((bytes[at] ?? 0) & extensionCritical) !== 0) return -1
    at += extensionHeadBytes + readU16(bytes, at + 1)
  }
  return at === payloadStart ? payloadStart : -1
}

/** The bytes of the extension of this type, among extensions that `afterExtensions` has accepted. */
export function extensionIn(extensions: Uint8Array, type: number): Uint8Array | undefined {
  for (let at = 2; at < extensions.length;) {
    const end = at + extensionHeadBytes + readU16(extensions, at + 1)
    if (extensions[at] === type) return extensions.subarray(at + extensionHeadBytes, end)
    at = end
  }
  return undefined
}

/** Returns `header` behind a list with one extension. */
export function withExtension(type: number, content: Uint8Array, header: Uint8Array): Uint8Array {
  const contentStart = 2 + extensionHeadBytes
  const bytes = new Uint8Array(contentStart + content.length + header.length)
  writeU16(bytes, 0, extensionHeadBytes + content.length)
  bytes[2] = type
  writeU16(bytes, 3, content.length)
  bytes.set(content, contentStart)
  bytes.set(header, contentStart + content.length)
  return bytes
}

export function readU16(bytes: Uint8Array, at: number): number {
  return ((bytes[at] ?? 0) << 8) | (bytes[at + 1] ?? 0)
}

export function writeU16(target: Uint8Array, at: number, value: number): void {
  target[at] = value >>> 8
  target[at + 1] = value
}
