/**
 * The contents on this host's disk. It knows neither the engine nor other hosts, so a backup can use it without a member.
 *
 *   <digest>                          the bytes
 *   sums/<digest>                     the CRC-32 of each block, for a content of more than one; rebuilt when needed
 *   pending/<digest>.<time>.<unique>  a content on its way in or out
 *   drafts/                           uploads (`draft.ts`)
 *
 * The process that owns a pending file may be stopped or killed while a row needs it. So readers look there too, and
 * the collector settles those that are old.
 */
import { BoundedMap } from '../../base/bounded-map.ts'
import { fromHex } from '../../base/bytes.ts'
import { CardumenError, isCardumenError } from '../../base/cardumen-error.ts'
import type { Signal } from '../../base/signal.ts'
import { type ContentFiles, digestInName, type OpenFile } from '../../platform/content-files.ts'
import { blockBytes } from '../members/content-operations.ts'
import { blockCountOf, type ContentReference, type CopyState, sizeOfBlock } from './interface.ts'

export const pendingFolder = 'pending'
export const sumsFolder = 'sums'
/** Another host asks for one block at a time, and must not cause a read of the sums for each. */
const cachedSumsMax = 16
const digestBytes = 32

/** A complete file under a pending name. */
export interface Staged extends ContentReference {
  readonly name: string
}

/** This host's copy of a content of several blocks. */
export interface LocalCopy extends AsyncDisposable {
  /** Undefined if the block is damaged. */
  block(index: number): Promise<Uint8Array | undefined>
  /** Overwrites a damaged block. False if that is not possible. */
  mend(index: number, bytes: Uint8Array): Promise<boolean>
}

type Sums = readonly number[]

export class LocalStore {
  readonly files: ContentFiles
  readonly #wallMs: () => number
  readonly #owner: string
  readonly #sums = new BoundedMap<string, Promise<Sums | undefined>>(cachedSumsMax)
  #names = 0

  /** @param owner - differs from that of every other store that ever uses the folder. */
  constructor(files: ContentFiles, owner: string, wallMs: () => number) {
    this.files = files
    this.#owner = owner
    this.#wallMs = wallMs
  }

  /** A part of a name that is never used again. */
  unique(): string {
    return `${this.#owner}-${++this.#names}`
  }

  pendingName(digest: string, atMs = this.#wallMs()): string {
    return `${pendingFolder}/${digest}.${Math.floor(atMs)}.${this.unique()}`
  }

  async stage(digest: string, bytes: Uint8Array, isSynced: boolean): Promise<Staged> {
    const name = this.pendingName(digest)
    try {
      await this.files.write(name, bytes, { isSynced })
    } catch (error) {
      await this.files.remove(name).catch(asCardumenError)
      throw error
    }
    return { digest, sizeBytes: bytes.length, name }
  }

  /** Gives a synced file its final name, durably. It must have a reference. False if a collector has taken it. */
  async install(name: string, digest: string): Promise<boolean> {
    if (!(await this.files.rename(name, digest))) return false
    await this.files.syncNames()
    return true
  }

  /** Like `install`, for a file that is not synced. That must never replace one that is. */
  async installUnsynced(name: string, digest: string): Promise<boolean> {
    if (!(await this.files.link(name, digest))) return (await this.sync(name)) && (await this.install(name, digest))
    await this.files.remove(name)
    return true
  }

  /** Stages and installs. */
  async write(digest: string, bytes: Uint8Array): Promise<void> {
    for (let isInstalled = false; !isInstalled;)
      isInstalled = await this.install((await this.stage(digest, bytes, true)).name, digest)
  }

  /** False if the file does not exist. */
  async sync(name: string): Promise<boolean> {
    await using file = await this.files.open(name, 'update')
    await file?.sync()
    return file !== undefined
  }

  async missing(digests: readonly string[]): Promise<readonly string[]> {
    // In this order, a file that is being installed is seen in one of the two folders.
    const pending = new Set((await this.files.list(pendingFolder)).map(digestInName))
    const found = await Promise.all(
      digests.map(async (digest) => pending.has(digest) || (await this.files.has(digest))),
    )
    return digests.filter((_, index) => found[index] === false)
  }

  /** Reads a content into memory, and compares it with its SHA-256. */
  async readWhole(digest: string, sizeBytes?: number): Promise<Uint8Array | 'damaged' | 'missing'> {
    let state: 'damaged' | 'missing' = 'missing'
    for await (const name of this.#namesOf(digest)) {
      const bytes = await this.files.read(name, sizeBytes)
      if (bytes === undefined) continue
      if ((await this.files.digestOf(bytes)) === digest) return bytes
      state = 'damaged'
    }
    return state
  }

  /** Undefined if this host has no copy. */
  async open(reference: ContentReference): Promise<LocalCopy | undefined> {
    for await (const name of this.#namesOf(reference.digest)) {
      const file = await this.files.open(name, 'read')
      if (file !== undefined) return this.#copyOf(reference, name, file)
    }
    return undefined
  }

  /** Compares a content with its SHA-256, in bounded memory. */
  async check(digest: string, signal?: Signal): Promise<CopyState> {
    let state: CopyState = 'missing'
    for await (const name of this.#namesOf(digest)) {
      const found = await this.checkFile(name, digest, signal)
      if (found === 'intact') return found
      if (found === 'damaged') state = found
    }
    return state
  }

  /** Like `check`, for one name. */
  async checkFile(name: string, digest: string, signal?: Signal): Promise<CopyState> {
    try {
      await using file = await this.files.open(name, 'read')
      if (file === undefined) return 'missing'
      const sums = await this.#computeSums(file, digest, signal)
      if (sums === undefined) return 'damaged'
      if (sums.length > 1 && (await this.#readSums(digest))?.join() !== sums.join()) await this.keepSums(digest, sums)
      return 'intact'
    } catch (error) {
      if (asCardumenError(error).code === 'disk-failed') return 'damaged'
      throw error
    }
  }

  /** Writes the digest, the sums, and a checksum of both. A failure only costs the next reader time. */
  async keepSums(digest: string, sums: Sums): Promise<void> {
    if (sums.length <= 1) return
    this.#sums.delete(digest)
    const bytes = new Uint8Array(digestBytes + 4 * sums.length + 4)
    const view = new DataView(bytes.buffer)
    bytes.set(fromHex(digest) as Uint8Array)
    for (const [index, sum] of sums.entries()) view.setUint32(digestBytes + 4 * index, sum)
    view.setUint32(bytes.length - 4, this.files.checksumOf(bytes.subarray(0, -4)))
    await this.files.write(sumsName(digest), bytes).catch(asCardumenError)
  }

  /** The final name comes twice, since a pending file may get it meanwhile, and a faulty read may not recur. */
  async *#namesOf(digest: string): AsyncGenerator<string> {
    yield digest
    yield* (await this.files.list(pendingFolder)).filter((name) => digestInName(name) === digest)
    yield digest
  }

  #copyOf({ digest, sizeBytes }: ContentReference, name: string, file: OpenFile): LocalCopy {
    const { files } = this
    let sums: Promise<Sums | undefined> | undefined
    const isIntact = async (index: number, bytes: Uint8Array): Promise<boolean> => {
      const known = await (sums ??= this.#sumsOf(digest, file))
      if (known?.length !== blockCountOf(sizeBytes) || bytes.length !== sizeOfBlock(sizeBytes, index)) return false
      return known[index] === files.checksumOf(bytes)
    }
    const read = async (index: number): Promise<Uint8Array | undefined> => {
      const bytes = await file.read(index * blockBytes, sizeOfBlock(sizeBytes, index))
      return (await isIntact(index, bytes)) ? bytes : undefined
    }
    return {
      block: async (index) => (await read(index)) ?? (await read(index)),
      async mend(index, bytes) {
        if (!(await isIntact(index, bytes))) return false
        await using writable = await files.open(name, 'update')
        await writable?.write(index * blockBytes, bytes)
        await writable?.sync()
        return true
      },
      [Symbol.asyncDispose]: () => file[Symbol.asyncDispose](),
    }
  }

  /** The sums follow from the digest, so those in the cache are never stale. */
  async #sumsOf(digest: string, file: OpenFile): Promise<Sums | undefined> {
    const cached = await this.#sums.get(digest)
    if (cached !== undefined) return cached
    const load = async (): Promise<Sums | undefined> => {
      const stored = await this.#readSums(digest)
      const sums = stored ?? (await this.#computeSums(file, digest)) ?? (await this.#computeSums(file, digest))
      if (stored === undefined && sums !== undefined) await this.keepSums(digest, sums)
      return sums
    }
    const remember = (sums: Promise<Sums | undefined>): void => {
      this.#sums.set(
        digest,
        sums.catch(() => undefined),
      )
    }
    const loading = load()
    remember(loading)
    // `keepSums` forgets them, and on a full disk they are nowhere else.
    return await loading.finally(() => remember(loading))
  }

  async #readSums(digest: string): Promise<Sums | undefined> {
    const bytes = await this.files.read(sumsName(digest)).catch(asCardumenError)
    if (!(bytes instanceof Uint8Array) || bytes.length <= digestBytes || bytes.length % 4 !== 0) return undefined
    const view = new DataView(bytes.buffer, bytes.byteOffset, bytes.length)
    if (view.getUint32(bytes.length - 4) !== this.files.checksumOf(bytes.subarray(0, -4))) return undefined
    if (bytes.subarray(0, digestBytes).toHex() !== digest) return undefined
    return Array.from({ length: (bytes.length - digestBytes) / 4 - 1 }, (_, index) =>
      view.getUint32(digestBytes + 4 * index),
    )
  }

  /** Undefined if the file does not have this digest. */
  async #computeSums(file: OpenFile, digest: string, signal?: Signal): Promise<Sums | undefined> {
    const hash = this.files.newHash()
    const sums: number[] = []
    for (let isWhole = true; isWhole;) {
      throwIfCancelled(signal)
      const bytes = await file.read(sums.length * blockBytes, blockBytes)
      hash.update(bytes)
      if (bytes.length > 0) sums.push(this.files.checksumOf(bytes))
      isWhole = bytes.length === blockBytes
    }
    return hash.digest() === digest ? sums : undefined
  }
}

export function sumsName(digest: string): string {
  return `${sumsFolder}/${digest}`
}

/** When the file got its pending name, in milliseconds since 1970. */
export function pendingSinceMs(name: string): number {
  return Number(name.split('.')[1])
}

export function asCardumenError(error: unknown): CardumenError {
  if (isCardumenError(error)) return error
  throw error
}

export function throwIfCancelled(signal: Signal | undefined): void {
  if (signal?.aborted === true)
    throw new CardumenError('cancelled', 'The transfer was cancelled.', { cause: signal.reason })
}
