/**
 * Seals the position at which a listing continues, because the name there may be one that the caller may not know of.
 *
 * The key is derived from the server's own capability, so the next server can open positions that this one sealed, and
 * nothing is stored. The tag is a keyed hash of directory and name, and also selects the key stream (after Rogaway and
 * Shrimpton, 2006). Equal names give equal positions; nothing else is revealed, not even the length of a name.
 */
import { keyedHash, keyedHashBytes } from '../../../kernel/capabilities/keyed-hash.ts'
import { concatBytes, equalBytes } from '../../../base/bytes.ts'
import { fromUtf8, toUtf8 } from '../../../base/text.ts'
import { escapedLengthMax } from './row-names.ts'

/** The name is padded with NUL, which no name contains. None has more bytes than one of escapes. */
const paddedBytes = escapedLengthMax + 1
export const positionBytes = keyedHashBytes + paddedBytes

export class Positions {
  readonly #tagKey: Uint8Array
  readonly #streamKey: Uint8Array

  /** @param secret - 32 bytes that only servers of the directory have. */
  constructor(secret: Uint8Array) {
    this.#tagKey = keyedHash(secret, [toUtf8('tag of a position')])
    this.#streamKey = keyedHash(secret, [toUtf8('stream of a position')])
  }

  seal(directory: number, name: string): Uint8Array {
    const padded = new Uint8Array(paddedBytes)
    padded.set(toUtf8(name))
    const tag = this.#tagOf(directory, padded)
    return concatBytes([tag, this.#streamed(tag, padded)])
  }

  /** Returns undefined if no server of this directory sealed the position. */
  open(directory: number, position: Uint8Array): string | undefined {
    if (position.length !== positionBytes) return undefined
    const tag = position.subarray(0, keyedHashBytes)
    const padded = this.#streamed(tag, position.subarray(keyedHashBytes))
    if (!equalBytes(tag, this.#tagOf(directory, padded))) return undefined
    return fromUtf8(padded.subarray(0, padded.indexOf(0)))
  }

  #tagOf(directory: number, padded: Uint8Array): Uint8Array {
    return keyedHash(this.#tagKey, [toUtf8(`${directory} `), padded])
  }

  #streamed(tag: Uint8Array, bytes: Uint8Array): Uint8Array {
    const streamed = new Uint8Array(bytes)
    for (let start = 0; start < bytes.length; start += keyedHashBytes) {
      const block = keyedHash(this.#streamKey, [tag, Uint8Array.of(start / keyedHashBytes)])
      for (let at = 0; at < keyedHashBytes && start + at < bytes.length; at++)
        streamed[start + at] = (bytes[start + at] ?? 0) ^ (block[at] ?? 0)
    }
    return streamed
  }
}
