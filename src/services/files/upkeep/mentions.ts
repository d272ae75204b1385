/**
 * Finds the objects of one server that bytes mention, without knowing their format: capabilities as bytes and as text.
 * It does not check that they are genuine, so a revoked or damaged capability still keeps its file.
 */
import { fromBase64Url, toBase64Url } from '../../../base/base64url.ts'
import { concatBytes, fromHex } from '../../../base/bytes.ts'
import type { Port } from '../../../base/identifiers.ts'
import { toUtf8 } from '../../../base/text.ts'
import { objectStart } from '../../../kernel/capabilities/capability.ts'

/** Version, port and object of a capability. */
const mentionBytes = objectStart + 16
/** The same in base64. Pieces of a value must overlap by this much. */
export const mentionCharacters = (mentionBytes / 3) * 4

export class Mentions {
  readonly #start: Uint8Array
  readonly #textStart: Uint8Array

  constructor(port: Port) {
    this.#start = concatBytes([Uint8Array.of(1), fromHex(port) as Uint8Array])
    this.#textStart = toUtf8(toBase64Url(this.#start.subarray(0, objectStart - (objectStart % 3))))
  }

  find(bytes: Uint8Array, onObject: (object: number) => void): void {
    eachMatch(bytes, this.#start, mentionBytes, (at) => onObject(objectAt(bytes, at)))
    eachMatch(bytes, this.#textStart, mentionCharacters, (at) => {
      const decoded = fromBase64Url(String.fromCharCode(...bytes.subarray(at, at + mentionCharacters)))
      if (decoded !== undefined) onObject(objectAt(decoded, 0))
    })
  }
}

/** Searches for a byte of the port, which is random; the first byte of a capability is common in other data. */
const anchor = 3

function eachMatch(bytes: Uint8Array, start: Uint8Array, length: number, onMatch: (at: number) => void): void {
  const wanted = start[anchor] ?? 0
  for (let hit = bytes.indexOf(wanted, anchor); hit >= 0; hit = bytes.indexOf(wanted, hit + 1)) {
    const at = hit - anchor
    if (at + length > bytes.length) return
    let same = 0
    while (same < start.length && bytes[at + same] === start[same]) same++
    if (same === start.length) onMatch(at)
  }
}

function objectAt(bytes: Uint8Array, at: number): number {
  let object = 0
  for (let index = mentionBytes - 8; index < mentionBytes; index++) object = object * 256 + (bytes[at + index] ?? 0)
  return object
}
