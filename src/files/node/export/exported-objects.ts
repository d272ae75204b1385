/**
 * Gives object numbers to the folders of an export, and to each version of its files, with bounded memory.
 *
 * A number is a keyed hash. So an entry that was forgotten gets its number back at the next look-up, a folder that links
 * lead to has only one number, and the numbers of an earlier export mean nothing.
 */
import { hash, randomUUID } from 'node:crypto'
import { CardumenError } from '../../../base/cardumen-error.ts'
import type { HostEntry } from './host-folder.ts'

/** Files and folders each have this limit, so that listing many files cannot evict the folders of a walk. */
const exportedObjectsMax = 65_536

export class ExportedObjects {
  readonly #key = randomUUID()
  readonly #root: HostEntry
  readonly #rootNumber: number
  readonly #files: Recent
  readonly #folders: Recent

  constructor(root: HostEntry, objectsMax = exportedObjectsMax) {
    this.#root = root
    this.#files = new Recent(objectsMax)
    this.#folders = new Recent(objectsMax)
    this.#rootNumber = this.numberOf(root)
  }

  numberOf(entry: HostEntry): number {
    const digest = hash('sha256', [this.#key, entry.path, entry.isFolder ? '' : entry.stamp].join('\0'))
    // Object 0 is the server, and a number has 53 bits.
    const object = 1 + Number.parseInt(digest.slice(0, 13), 16)
    const recent = entry.isFolder ? this.#folders : this.#files
    recent.set(object, entry)
    return object
  }

  /** @throws CardumenError `object-unknown` */
  entryOf(object: number): HostEntry {
    const entry = object === this.#rootNumber ? this.#root : (this.#files.get(object) ?? this.#folders.get(object))
    if (entry !== undefined) return entry
    throw new CardumenError('object-unknown', 'The export no longer knows the file or folder of this capability.', {
      hint: 'Look up its path again.',
    })
  }
}

/** Keeps at least the last `count` entries that were used, and at most twice as many. */
class Recent {
  readonly #count: number
  #young = new Map<number, HostEntry>()
  #old = new Map<number, HostEntry>()

  constructor(count: number) {
    this.#count = count
  }

  get(object: number): HostEntry | undefined {
    const entry = this.#young.get(object) ?? this.#old.get(object)
    if (entry !== undefined) this.set(object, entry)
    return entry
  }

  set(object: number, entry: HostEntry): void {
    if (this.#young.set(object, entry).size < this.#count) return
    this.#old = this.#young
    this.#young = new Map()
  }
}
