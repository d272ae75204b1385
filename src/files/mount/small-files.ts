/**
 * The bytes of the small files that a mount is likely to read: those that it has just stored, and those beside one that
 * it reads. They are kept by their SHA-256, so they are never out of date.
 */
import { chunksBySize } from '../../base/chunks.ts'
import { isDigest } from '../../platform/content-files.ts'
import { MemoryCache, type SeenPage } from '../storage/client.ts'
import type { FileStat } from '../storage/interface.ts'
import type { System } from '../../system/system.ts'
import type { Changes } from './unsaved-changes.ts'
import { currentStore } from './stored-folder.ts'

const fileBytesMax = 131_072
const keptBytesMax = 8 * 1_048_576
const groupBytesMax = 262_144
/** What a file's rows count in its group. */
const rowBytes = 4_096

/** Files of one page, which are fetched together, and only once. */
interface Group {
  readonly files: FileStat[]
  fetching?: Promise<void> | undefined
}

export class SmallFiles {
  readonly #system: System
  readonly #kept = new MemoryCache(keptBytesMax)
  readonly #groups = new WeakMap<FileStat, Group>()

  constructor(system: System) {
    this.#system = system
  }

  bytesOf({ digest, sizeBytes }: FileStat): Uint8Array | undefined {
    return digest === undefined || sizeBytes > fileBytesMax
      ? undefined
      : this.#kept.get({ digest, offset: 0, sizeBytes })
  }

  onPage({ entries }: SeenPage): void {
    const small = entries.flatMap(({ stat }) => (stat?.kind === 'file' && isSmall(stat) ? [stat] : []))
    for (const files of chunksBySize(small, ({ sizeBytes }) => sizeBytes + rowBytes, groupBytesMax)) {
      const group = { files }
      for (const file of files) this.#groups.set(file, group)
    }
  }

  /** The kernel keeps no page that was written only in part, so a program that reads its own file would fetch it. */
  onStored(stored: FileStat, changes: Changes): void {
    if (!isSmall(stored) || changes.keptBytes > 0 || changes.sizeBytes !== stored.sizeBytes) return
    const bytes = new Uint8Array(changes.sizeBytes)
    changes.readInto(bytes, 0)
    const { digest = '' } = stored
    if (this.#system.internals.member.crypto.sha256(bytes).toHex() === digest) this.#keep(digest, bytes)
  }

  /** Undefined if the file has no group that is still to be fetched. */
  fetchWith(file: FileStat): Promise<void> | undefined {
    const group = this.#groups.get(file)
    return group && (group.fetching ??= this.#fetch(group))
  }

  async #fetch({ files }: Group): Promise<void> {
    try {
      const { seen } = await currentStore(this.#system)
      const missing = files.filter((file) => this.bytesOf(file) === undefined)
      for (const [digest, bytes] of await seen.readAll(missing)) this.#keep(digest, bytes)
    } finally {
      for (const file of files) this.#groups.delete(file)
    }
  }

  #keep(digest: string, bytes: Uint8Array): void {
    this.#kept.set({ digest, offset: 0, sizeBytes: bytes.length }, bytes)
  }
}

function isSmall({ digest, sizeBytes }: FileStat): boolean {
  return isDigest(digest) && sizeBytes > 0 && sizeBytes <= fileBytesMax
}
