/** Bounded caches of pieces of files. A piece is named by its content, so an entry is never invalid, only evicted. */
import { concatBytes, equalBytes } from '../../../base/bytes.ts'
import { recoverWith } from '../../../base/cardumen-error.ts'
import type { ErrorCode } from '../../../base/error-codes.ts'
import { toUtf8 } from '../../../base/text.ts'
import type { ContentFiles } from '../../../platform/content-files.ts'

/** A cache that fails only costs a read from the file's server. */
const diskErrors: readonly ErrorCode[] = ['disk-full', 'disk-failed', 'state-unwritable', 'closed']
const mebibyte = 1_048_576
/** The approximate overhead of an entry. Counting it also bounds the number of tiny entries. */
const entryBytes = 256
/** The slots of the disk cache, which add up to 960 MiB. */
const slotClasses = [
  { bytesMax: 16_384, slots: 4_096 },
  { bytesMax: 262_144, slots: 512 },
  { bytesMax: 4 * mebibyte, slots: 64 },
  { bytesMax: 64 * mebibyte, slots: 8 },
] as const

export interface PieceName {
  readonly digest: string
  readonly offset: number
  readonly sizeBytes: number
}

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

/**
 * Each piece has one slot, a file, and evicts what was there. The members of a host therefore share the cache without
 * an index or a lock, and it stays bounded whichever of them dies. A slot that is damaged or half-written is a miss.
 */
export class DiskCache {
  readonly #files: ContentFiles

  constructor(files: ContentFiles) {
    this.#files = files
  }

  async get(name: PieceName): Promise<Uint8Array | undefined> {
    const slot = await this.#files.read(slotOf(name), name.sizeBytes).catch(recoverWith(undefined, ...diskErrors))
    if (slot === undefined || slot.length <= name.sizeBytes) return undefined
    const bytes = slot.subarray(0, name.sizeBytes)
    return equalBytes(slot.subarray(name.sizeBytes), this.#trailerOf(name, bytes)) ? bytes : undefined
  }

  async set(name: PieceName, bytes: Uint8Array): Promise<void> {
    const slot = concatBytes([bytes, this.#trailerOf(name, bytes)])
    await this.#files.write(slotOf(name), slot).catch(recoverWith(undefined, ...diskErrors))
  }

  #trailerOf(name: PieceName, bytes: Uint8Array): Uint8Array {
    return toUtf8(`${keyOf(name)} ${this.#files.checksumOf(bytes)}`)
  }
}

function keyOf({ digest, offset, sizeBytes }: PieceName): string {
  return `${digest} ${offset} ${sizeBytes}`
}

/** Neighbouring blocks get neighbouring slots, so that a file does not evict itself. */
function slotOf({ digest, offset, sizeBytes }: PieceName): string {
  const { bytesMax, slots } = slotClasses.find((each) => sizeBytes <= each.bytesMax) ?? slotClasses[3]
  const number = Number.parseInt(digest.slice(0, 8), 16) + Math.floor(offset / Math.max(1, sizeBytes))
  return `cache/${bytesMax}-${number % slots}`
}
