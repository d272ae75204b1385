/**
 * A content that is being written, block by block, and can be continued after an interruption.
 *
 *   drafts/<key>.<unique>       the bytes; the key is a hash of the draft's id
 *   drafts/<key>.<unique>.sums  the size and the CRC-32 of each block that was written
 *
 * A file is written only by the writer that created it. Nothing can take an open file away from an earlier writer, which
 * may be paused just before a write. So to continue, a writer copies the blocks that match their sums to a file of its
 * own; it has to read them for their SHA-256 anyway. Then it removes the earlier files, which makes their writers fail.
 *
 * Nothing is synced before the commit.
 */
import { CardumenError } from '../../base/cardumen-error.ts'
import { toUtf8 } from '../../base/text.ts'
import type { ContentFiles, Hash, OpenFile } from '../../platform/content-files.ts'
import { blockBytes } from '../members/content-operations.ts'
import { asCardumenError, type LocalStore, type Staged } from './local-store.ts'

export const draftsFolder = 'drafts'
const sumsEnding = '.sums'
const entryBytes = 8
/** The copy of an earlier upload must not fill the disk, which the engine may need too. The rest is sent again. */
const freeShareMax = 0.5

/** Call one method at a time. After an error, close the draft; opening it again continues from what was written. */
export class Draft {
  readonly id: string
  readonly #store: LocalStore
  readonly #files: ContentFiles
  readonly #name: string
  readonly #sumsName: string
  /** These two cover the whole blocks. */
  readonly #hash: Hash
  readonly #sums: number[] = []
  /** Its first `#tailBytes` are the bytes after the last whole block. */
  #tail: Uint8Array = new Uint8Array(0)
  #tailBytes = 0
  /** Undefined while all bytes are in memory. */
  #onDisk: { readonly bytes: OpenFile; readonly sums: OpenFile } | undefined
  #state: 'open' | 'busy' | 'failed' | 'closed' = 'open'

  /** @param isNew - true if the id was never used. */
  static async open(store: LocalStore, id: string, isNew: boolean): Promise<Draft> {
    const stem = `${draftsFolder}/${(await store.files.digestOf(toUtf8(id))).slice(0, 32)}.`
    const draft = new Draft(store, id, stem)
    if (isNew) return draft
    try {
      await draft.#takeOver((await store.files.list(draftsFolder)).filter((name) => name.startsWith(stem)))
    } catch (error) {
      await draft.discard().catch(asCardumenError)
      throw error
    }
    return draft
  }

  private constructor(store: LocalStore, id: string, stem: string) {
    this.id = id
    this.#store = store
    this.#files = store.files
    this.#name = stem + store.unique()
    this.#sumsName = this.#name + sumsEnding
    this.#hash = store.files.newHash()
  }

  /** Just after opening, the number of bytes that an earlier upload has left and that need not be sent again. */
  get sizeBytes(): number {
    return this.#sums.length * blockBytes + this.#tailBytes
  }

  /**
   * The caller may reuse `bytes` once this has resolved.
   * @throws CardumenError `disk-full`, `disk-failed`, `closed`.
   */
  append(bytes: Uint8Array): Promise<void> {
    return this.#alone(async () => {
      for (let start = 0; start < bytes.length;) {
        const piece = bytes.subarray(start, start + blockBytes - this.#tailBytes)
        start += piece.length
        if (piece.length === blockBytes) await this.#addBlock(piece)
        else this.#addToTail(piece)
        if (this.#tailBytes === blockBytes) await this.#addBlock(this.#tail)
      }
    })
  }

  /** Keeps what was appended, as far as the disk allows, for a later upload with the same id. Harmless at any time. */
  async close(): Promise<void> {
    if (this.#state === 'open' && this.#tailBytes > 0) await this.#alone(() => this.#writeTail()).catch(asCardumenError)
    await this.#release()
  }

  /** Closes the draft and frees its space. Harmless at any time. */
  async discard(): Promise<void> {
    await this.#release()
    if (this.#onDisk === undefined) return
    await this.#files.remove(this.#name)
    await this.#files.remove(this.#sumsName)
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.close()
  }

  /**
   * Ends the draft, and gives its bytes a pending name. With another digest than the expected one, it is discarded.
   * @throws CardumenError `digest-mismatch`, and those of `append`.
   */
  async stage(isSynced: boolean, expectedDigest?: string): Promise<Staged> {
    try {
      return await this.#alone(async () => {
        const tail = this.#tail.subarray(0, this.#tailBytes)
        this.#hash.update(tail)
        const digest = this.#hash.digest()
        checkDigest(digest, expectedDigest)
        if (this.#onDisk === undefined) return await this.#store.stage(digest, tail, isSynced)
        if (tail.length > 0) await this.#writeTail()
        if (isSynced) await this.#sync(this.#onDisk.bytes)
        const name = this.#store.pendingName(digest)
        if (!(await this.#files.rename(this.#name, name))) throw this.#lost()
        await this.#files.remove(this.#sumsName).catch(asCardumenError)
        await this.#store.keepSums(digest, tail.length > 0 ? [...this.#sums, this.#files.checksumOf(tail)] : this.#sums)
        return { digest, sizeBytes: this.sizeBytes, name }
      })
    } catch (error) {
      if (asCardumenError(error).code === 'digest-mismatch') await this.discard()
      throw error
    } finally {
      await this.#release()
    }
  }

  /** Yields what was appended, for a shared store. @throws CardumenError `disk-failed`. */
  async *pieces(): AsyncGenerator<Uint8Array> {
    for (const [index, sum] of this.#sums.entries()) {
      const block = await this.#onDisk?.bytes.read(index * blockBytes, blockBytes)
      if (block === undefined || this.#files.checksumOf(block) !== sum)
        throw new CardumenError('disk-failed', `The disk has damaged a block of the upload "${this.id}".`)
      yield block
    }
    yield this.#tail.subarray(0, this.#tailBytes)
  }

  /** After a failed sync, the system may show bytes that the disk lacks, and report the next sync as successful. */
  async #sync(file: OpenFile): Promise<void> {
    try {
      await file.sync()
    } catch (error) {
      await this.discard()
      throw error
    }
  }

  async #alone<Result>(work: () => Promise<Result>): Promise<Result> {
    if (this.#state !== 'open')
      throw new CardumenError('closed', `The upload "${this.id}" cannot be written: it is ${this.#state}.`)
    this.#state = 'busy'
    let next: 'open' | 'failed' = 'failed'
    try {
      const result = await work()
      next = 'open'
      return result
    } finally {
      if (this.#state === 'busy') this.#state = next
      else await this.#release()
    }
  }

  #addToTail(piece: Uint8Array): void {
    const sizeBytes = this.#tailBytes + piece.length
    if (sizeBytes > this.#tail.length) {
      const larger = new Uint8Array(Math.min(blockBytes, Math.max(sizeBytes, 4 * this.#tail.length)))
      larger.set(this.#tail)
      this.#tail = larger
    }
    this.#tail.set(piece, this.#tailBytes)
    this.#tailBytes = sizeBytes
  }

  async #addBlock(block: Uint8Array): Promise<void> {
    this.#sums.push(await this.#write(block, () => this.#hash.update(block)))
    this.#tailBytes = 0
  }

  async #writeTail(): Promise<void> {
    await this.#write(this.#tail.subarray(0, this.#tailBytes))
  }

  /** Writes after the last whole block, and returns the checksum. `meanwhile` runs while the disk works. */
  async #write(bytes: Uint8Array, meanwhile?: () => void): Promise<number> {
    if (this.#onDisk !== undefined && !(await this.#files.has(this.#name))) throw this.#lost()
    const onDisk = this.#onDisk ?? (await this.#openFiles())
    const index = this.#sums.length
    const writing = onDisk.bytes.write(index * blockBytes, bytes)
    meanwhile?.()
    const sum = this.#files.checksumOf(bytes)
    const entry = new DataView(new ArrayBuffer(entryBytes))
    entry.setUint32(0, bytes.length)
    entry.setUint32(4, sum)
    await writing
    await onDisk.sums.write(index * entryBytes, new Uint8Array(entry.buffer))
    return sum
  }

  async #openFiles(): Promise<{ readonly bytes: OpenFile; readonly sums: OpenFile }> {
    const sums = await this.#files.create(this.#sumsName)
    try {
      return (this.#onDisk = { sums, bytes: await this.#files.create(this.#name) })
    } catch (error) {
      await sums[Symbol.asyncDispose]()
      throw error
    }
  }

  /** The longest of the earlier files stays until it is copied, so a writer that dies here loses no progress. */
  async #takeOver(names: readonly string[]): Promise<void> {
    let longest = { name: '', sizeBytes: 0 }
    for (const name of names) {
      const sizeBytes = name.endsWith(sumsEnding) ? 0 : ((await this.#files.stat(name))?.sizeBytes ?? 0)
      if (sizeBytes > longest.sizeBytes) longest = { name, sizeBytes }
    }
    const source = longest.sizeBytes === 0 ? [] : [longest.name, longest.name + sumsEnding]
    for (const name of names) if (!source.includes(name)) await this.#files.remove(name)
    if (source.length === 0) return
    await this.#copy(longest.name, Math.min(longest.sizeBytes, freeShareMax * (await this.#files.freeBytes())))
    for (const name of source) await this.#files.remove(name)
  }

  /** Copies up to the first block that does not match its sum. */
  async #copy(name: string, bytesMax: number): Promise<void> {
    await using bytes = await this.#files.open(name, 'read')
    await using sums = await this.#files.open(name + sumsEnding, 'read')
    if (bytes === undefined || sums === undefined) return
    while (this.#tailBytes === 0) {
      const entry = await sums.read(this.#sums.length * entryBytes, entryBytes)
      if (entry.length < entryBytes) return
      const view = new DataView(entry.buffer, entry.byteOffset)
      const [sizeBytes, sum] = [view.getUint32(0), view.getUint32(4)]
      if (sizeBytes === 0 || sizeBytes > blockBytes || this.sizeBytes + sizeBytes > bytesMax) return
      const block = await bytes.read(this.sizeBytes, sizeBytes).catch(asCardumenError)
      if (!(block instanceof Uint8Array) || block.length !== sizeBytes || this.#files.checksumOf(block) !== sum) return
      if (sizeBytes < blockBytes) this.#addToTail(block)
      else await this.#addBlock(block)
    }
    await this.#writeTail()
  }

  async #release(): Promise<void> {
    this.#state = 'closed'
    await this.#onDisk?.bytes[Symbol.asyncDispose]()
    await this.#onDisk?.sums[Symbol.asyncDispose]()
  }

  #lost(): CardumenError {
    return new CardumenError('closed', `The upload "${this.id}" has expired, or another writer has continued it.`)
  }
}

/** @throws CardumenError `digest-mismatch`. */
export function checkDigest(digest: string, expected: string | undefined): void {
  if (expected !== undefined && expected.toLowerCase() !== digest)
    throw new CardumenError('digest-mismatch', `The bytes have the SHA-256 ${digest}, not ${expected}.`, {
      hint: 'Check the source, and send it again from the start.',
    })
}
