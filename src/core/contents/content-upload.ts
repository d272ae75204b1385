/**
 * A content that is being written to a shared store, part by part, without a disk. Nothing leaves memory before there is
 * more than one part.
 */
import { reportAs } from '../../base/background-errors.ts'
import { CardumenError } from '../../base/cardumen-error.ts'
import type { Signal } from '../../base/signal.ts'
import { anyOutage } from '../../base/temporary-errors.ts'
import type { Clock } from '../../platform/clock.ts'
import type { ContentHashes, Hash } from '../../platform/content-files.ts'
import type { Crypto } from '../../platform/crypto.ts'
import type { Condition, Engine } from '../../platform/engine.ts'
import type { ObjectStore } from '../../platform/object-store.ts'
import { blockBytes } from '../members/content-operations.ts'
import { checkDigest } from './draft.ts'
import type { Prepared } from './interface.ts'
import { throwIfCancelled } from './local-store.ts'
import { type Location, loosePrefix, putLoose, unchanged } from './object-rows.ts'

/** A bucket takes 10,000 parts, and the sums must fit into a row. */
const uploadBytesMax = 150 * 1_024 * 1_048_576
const partsInFlightMax = 2
const progressEveryMs = 60_000

export interface UploadParts {
  readonly engine: Engine
  readonly clock: Clock
  readonly crypto: Crypto
  readonly hashes: ContentHashes
  /** The address of this member. Its unfinished uploads are removed sooner once it has left. */
  readonly writer?: string
}

/** Call one method at a time, and discard it after an error. */
export class Upload {
  readonly store: ObjectStore
  readonly object: string
  readonly #parts: UploadParts
  readonly #signal: Signal | undefined
  /** The running hash, or the digest if the caller knew it. */
  readonly #hash: Hash | string
  readonly #sums: number[] = []
  readonly #receipts: Promise<string>[] = []
  /** The buffer for the next part. Its first `#tailBytes` bytes are filled. */
  #tail: Uint8Array = new Uint8Array(0)
  #tailBytes = 0
  #upload: string | undefined
  #row: { readonly value: Uint8Array; readonly atMs: number } | undefined
  /** True while a row may refer to the object. Only a sweep can remove it then. */
  mayBeInUse = false

  /** @param prefix - the start of the object's name. */
  constructor(parts: UploadParts, store: ObjectStore, prefix: string, signal: Signal | undefined, digest?: string) {
    this.store = store
    this.object = prefix + parts.crypto.randomBytes(16).toHex().slice(prefix.length)
    this.#parts = parts
    this.#signal = signal
    this.#hash = digest ?? parts.hashes.newHash()
  }

  get sizeBytes(): number {
    return this.#receipts.length * this.store.partBytes + this.#tailBytes
  }

  /** A condition that holds as long as no sweep has begun to remove the object. */
  get isKept(): Condition {
    return unchanged(loosePrefix + this.object, this.#row)
  }

  /** Whether its row must be written before the next part, so that no sweep takes the upload for abandoned. */
  get isRowDue(): boolean {
    return this.#row === undefined || Math.abs(this.#parts.clock.wallMs() - this.#row.atMs) >= progressEveryMs
  }

  /** The transaction that records the object as loose. A caller that commits it beforehand saves the upload a commit. */
  nextRow(): Pick<Prepared, 'conditions' | 'then'> {
    const { clock, writer } = this.#parts
    const atMs = clock.wallMs()
    const conditions = [this.isKept]
    const put = putLoose({ store: this.store.name, object: this.object, upload: this.#upload, writer, atMs })
    this.#row = { value: put.value, atMs }
    return { conditions, then: [put] }
  }

  /** The caller may reuse `bytes` once this has resolved. @throws CardumenError `too-large`, and those of the store. */
  async append(bytes: Uint8Array): Promise<void> {
    const { partBytes } = this.store
    if (this.sizeBytes + bytes.length > uploadBytesMax)
      throw new CardumenError('too-large', `A file in a shared store can have at most ${uploadBytesMax} bytes.`)
    for (let start = 0; start < bytes.length;) {
      if (this.#tailBytes === partBytes) await this.#sendPart()
      const piece = bytes.subarray(start, start + partBytes - this.#tailBytes)
      start += piece.length
      this.#addToTail(piece)
      if (typeof this.#hash !== 'string') this.#hash.update(piece)
    }
  }

  /** Resolves when the object is durable. @throws CardumenError `digest-mismatch`, and those of the store. */
  async finish(expectedDigest?: string): Promise<Location> {
    const { store, object, sizeBytes } = this
    const digest = typeof this.#hash === 'string' ? this.#hash : this.#hash.digest()
    checkDigest(digest, expectedDigest)
    if (this.#upload === undefined) {
      if (this.isRowDue) await this.#writeRow()
      await store.put(object, this.#takeTail(), this.#signal)
    } else {
      await this.#sendPart()
      await store.completeUpload(object, this.#upload, await Promise.all(this.#receipts), this.#signal)
    }
    const sums = new DataView(new ArrayBuffer(4 * this.#sums.length))
    for (const [index, sum] of this.#sums.entries()) sums.setUint32(4 * index, sum)
    return { digest, sizeBytes, store: store.name, object, sums: new Uint8Array(sums.buffer) }
  }

  /** Removes the bytes that were sent. If that fails, a sweep removes them later. A call is harmless at any time. */
  async discard(): Promise<void> {
    if (this.#row === undefined || this.mayBeInUse) return
    this.#row = undefined
    await Promise.allSettled(this.#receipts)
    await this.store
      .remove(this.object, this.#upload)
      .then(() => this.#parts.engine.delete(loosePrefix + this.object))
      .catch(reportAs(this.#parts.engine, 'discard an upload', anyOutage))
  }

  /** Unlike a draft, an upload cannot be continued, so closing discards it. */
  close(): Promise<void> {
    return this.discard()
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.discard()
  }

  #addToTail(piece: Uint8Array): void {
    const sizeBytes = this.#tailBytes + piece.length
    if (sizeBytes > this.#tail.length) {
      const wanted = this.#receipts.length > 0 ? Infinity : Math.max(sizeBytes, 4 * this.#tail.length)
      const larger = new Uint8Array(Math.min(this.store.partBytes, wanted))
      larger.set(this.#tail)
      this.#tail = larger
    }
    this.#tail.set(piece, this.#tailBytes)
    this.#tailBytes = sizeBytes
  }

  #takeTail(): Uint8Array {
    const part = this.#tail.subarray(0, this.#tailBytes)
    for (let start = 0; start < part.length; start += blockBytes)
      this.#sums.push(this.#parts.hashes.checksumOf(part.subarray(start, start + blockBytes)))
    this.#tail = new Uint8Array(0)
    this.#tailBytes = 0
    return part
  }

  async #sendPart(): Promise<void> {
    const { store, object } = this
    throwIfCancelled(this.#signal)
    if (this.#upload === undefined) {
      this.#upload = await store.beginUpload(object, this.#signal)
      await this.#writeRow()
    } else if (this.isRowDue) await this.#writeRow()
    await this.#receipts.at(-partsInFlightMax)
    const receipt = store.putPart(object, this.#upload, this.#receipts.length, this.#takeTail(), this.#signal)
    // Its error is thrown by a later part, or by `finish`.
    receipt.catch(() => undefined)
    this.#receipts.push(receipt)
  }

  async #writeRow(): Promise<void> {
    if (!(await this.#parts.engine.transact(this.nextRow())).succeeded) throw uploadExpired()
  }
}

export function uploadExpired(): CardumenError {
  return new CardumenError('store-failed', 'The upload made no progress for so long that its bytes were removed.', {
    hint: 'Send it again from the start.',
  })
}
