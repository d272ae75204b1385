/**
 * The last blocks that a mount has read. A block is verified whole, while the kernel asks for small parts of it.
 *
 * The cache copies blocks into buffers that it reuses. If it kept the blocks themselves, only a full garbage collection
 * would free them.
 */
import { concatBytes } from '../../base/bytes.ts'
import { type Files, type FileStat, pieceBytesMax as blockBytes } from '../storage/interface.ts'
import { identityOf } from './version-lineage.ts'
import type { SmallFiles } from './small-files.ts'

const blocksKeptMax = 8
const blocksAhead = 2

export class BlockCache {
  readonly #files: Files
  readonly #small: SmallFiles
  readonly #kept = new Map<string, Uint8Array>()
  readonly #loading = new Map<string, Promise<Uint8Array>>()

  constructor(files: Files, small: SmallFiles) {
    this.#small = small
    this.#files = files
  }

  /** A result that is not a promise is valid only until the caller waits. */
  read(file: FileStat, offset: number, sizeBytes: number): Uint8Array[] | Promise<Uint8Array[]> {
    const end = Math.min(file.sizeBytes, offset + sizeBytes)
    const whole = this.#small.bytesOf(file)
    if (whole !== undefined) return [whole.subarray(offset, end)]
    const fetching = this.#small.fetchWith(file)
    if (fetching !== undefined) return fetching.then(() => copied(this.read(file, offset, sizeBytes)))
    const pieces: (Uint8Array | Promise<Uint8Array>)[] = []
    for (let start = offset - (offset % blockBytes); start < end; start += blockBytes) {
      if (start >= offset && this.#kept.has(keyOf(file, start - blockBytes))) this.#readAhead(file, start)
      const partOf = (block: Uint8Array): Uint8Array => block.subarray(Math.max(0, offset - start), end - start)
      const kept = this.#kept.get(keyOf(file, start))
      pieces.push(kept === undefined ? this.#load(file, start).then(partOf) : partOf(kept))
    }
    if (pieces.every((piece) => piece instanceof Uint8Array)) return pieces
    return Promise.all(pieces.map(async (piece) => (piece instanceof Uint8Array ? piece.slice() : await piece)))
  }

  #readAhead(file: FileStat, start: number): void {
    for (let at = start; at <= start + blocksAhead * blockBytes && at < file.sizeBytes; at += blockBytes)
      if (!this.#kept.has(keyOf(file, at))) this.#load(file, at).catch(() => undefined)
  }

  #load(file: FileStat, offset: number): Promise<Uint8Array> {
    const key = keyOf(file, offset)
    return this.#loading.getOrInsertComputed(key, () =>
      this.#fetch(file, offset).finally(() => this.#loading.delete(key)),
    )
  }

  async #fetch(file: FileStat, offset: number): Promise<Uint8Array> {
    const pieces: Uint8Array[] = []
    for await (const piece of this.#files.stream(file.capability, { offset, sizeBytes: blockBytes })) pieces.push(piece)
    const block = pieces.length === 1 ? (pieces[0] as Uint8Array) : concatBytes(pieces)
    const [oldest] = this.#kept.size < blocksKeptMax ? [] : this.#kept
    if (oldest !== undefined) this.#kept.delete(oldest[0])
    const copy = new Uint8Array(oldest?.[1].buffer ?? new ArrayBuffer(blockBytes), 0, block.length)
    copy.set(block)
    this.#kept.set(keyOf(file, offset), copy)
    return block
  }
}

export function copied(pieces: ReturnType<BlockCache['read']>): ReturnType<BlockCache['read']> {
  return pieces instanceof Promise ? pieces : pieces.map((piece) => piece.slice())
}

function keyOf({ digest, capability, modifiedMs, sizeBytes }: FileStat, offset: number): string {
  return `${digest ?? `${identityOf(capability)} ${modifiedMs} ${sizeBytes}`} ${offset}`
}
