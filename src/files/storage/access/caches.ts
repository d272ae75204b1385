/** A bounded cache of pieces of files. A piece is named by its content, so an entry is never invalid, only evicted. */
import type { PieceName } from '../../../core/contents/interface.ts'

/** The approximate overhead of an entry. Counting it also bounds the number of tiny entries. */
const entryBytes = 256

/** Evicts the least recently used piece. Callers must not change an array that they have passed in or got back. */
export class MemoryCache {
  readonly #bytesMax: number
  readonly #entries = new Map<string, Uint8Array>()
  #usedBytes = 0

  constructor(bytesMax: number) {
    this.#bytesMax = bytesMax
  }

  get(name: PieceName): Uint8Array | undefined {
    const bytes = this.#entries.get(keyOf(name))
    if (bytes !== undefined) this.set(name, bytes)
    return bytes
  }

  set(name: PieceName, bytes: Uint8Array): void {
    const key = keyOf(name)
    this.#delete(key)
    // A view would keep all of its buffer alive.
    this.#entries.set(key, bytes.length === bytes.buffer.byteLength ? bytes : new Uint8Array(bytes))
    this.#usedBytes += bytes.length + entryBytes
    if (this.#usedBytes <= this.#bytesMax) return
    for (const oldest of this.#entries.keys()) {
      this.#delete(oldest)
      if (this.#usedBytes <= this.#bytesMax) return
    }
  }

  #delete(key: string): void {
    const bytes = this.#entries.get(key)
    if (bytes !== undefined) this.#usedBytes -= bytes.length + entryBytes
    this.#entries.delete(key)
  }
}

function keyOf({ digest, offset, sizeBytes }: PieceName): string {
  return `${digest} ${offset} ${sizeBytes}`
}
