/**
 * Encrypts the large values of an existing system. A content is named by the digest of its bytes, so an encrypted one has a new
 * name, and the rows that refer to it must change too.
 *
 *     store the encrypted contents → rewrite the rows → drop the references to the clear contents
 *
 * A value always gets the same encrypted content, so a conversion that was interrupted finds the same names again.
 */
import { recoverWith } from '../../../../base/cardumen-error.ts'
import { chunksOf } from '../../../../base/chunks.ts'
import { decode, encodeOwn } from '../../../../base/codec/codec.ts'
import type { Signal } from '../../../../base/signal.ts'
import { attempt } from '../../../../base/thrown.ts'
import { deleteRows } from '../../../../kernel/engine-rows.ts'
import { encryptedStart, hasUserValues, isEncrypted } from '../../../../platform/encryption.ts'
import { holderExists } from '../../../../core/contents/client.ts'
import {
  type ContentReference,
  decodeReference,
  encodeReference,
  isReference,
  isRetained,
  referenceKey,
  referencePrefix,
  type ReferenceRow,
} from '../../../../core/contents/interface.ts'
import type { Parts } from '../../../parts.ts'
import { Scanner } from '../../../../core/store/scanner.ts'

/** Each may take twice `contentBytesMax` of memory. */
const valuesAtOnce = 4

export class LargeValues {
  /** The holders whose clear contents are neither on this host nor in a shared store. */
  readonly unreachable: string[] = []
  readonly #parts: Pick<Parts, 'member' | 'contents'>
  readonly #signal: Signal | undefined
  /** By the digest of the clear content. */
  readonly #replacements = new Map<string, ContentReference>()
  readonly #clearReferenceKeys: string[] = []

  constructor(parts: Pick<Parts, 'member' | 'contents'>, signal: Signal | undefined) {
    this.#parts = parts
    this.#signal = signal
  }

  async storeEncrypted(onStored: () => void): Promise<void> {
    for await (const entries of new Scanner(this.#parts.member, this.#signal).pages(referencePrefix)) {
      const rows = entries.flatMap((entry) => decodeReference(entry) ?? [])
      const ofValues = rows.filter((row) => isRetained(row) || hasUserValues(row.holder))
      for (const some of chunksOf(ofValues, valuesAtOnce))
        await Promise.all(some.map((row) => this.#encrypt(row, onStored)))
    }
  }

  /** The bytes of a row, with references to the encrypted contents. Returns the same object if it has none to replace. */
  inRow(bytes: Uint8Array): Uint8Array {
    const mayRefer =
      this.#replacements.size > 0 && Buffer.from(bytes.buffer, bytes.byteOffset, bytes.length).includes('digest')
    const row = mayRefer ? attempt(() => decode(bytes)) : undefined
    return this.#replaceIn(row) ? encodeOwn(row) : bytes
  }

  /** Call this when no row refers to a clear content any more. */
  async dropClear(): Promise<void> {
    await deleteRows(this.#parts.member.engine, this.#clearReferenceKeys)
  }

  async #encrypt(row: ReferenceRow, onStored: () => void): Promise<void> {
    const { member, contents } = this.#parts
    const range = { sizeBytes: encryptedStart.length, signal: this.#signal }
    const [start] = await Array.fromAsync(contents.read(row, range)).catch(recoverWith([], 'content-missing'))
    if (start !== undefined && isEncrypted(start)) return
    if (row.isStored && (await holderExists(member.engine, row.holder))) {
      if (start === undefined) return void this.unreachable.push(row.holder)
      const clear = await contents.load(row, this.#signal)
      const stored = (await contents.store(clear, row.holder, this.#signal)) as ContentReference
      // An erasure finds the value by its labels when the run has gone.
      if (row.labels !== undefined)
        await member.engine.put(referenceKey(stored.digest, row.holder), encodeReference({ ...row, ...stored }))
      this.#replacements.set(row.digest, stored)
      onStored()
    }
    this.#clearReferenceKeys.push(referenceKey(row.digest, row.holder))
  }

  /** A user's value is bytes within the row, so this never looks into one. */
  #replaceIn(part: unknown): boolean {
    if (typeof part !== 'object' || part === null || part instanceof Uint8Array) return false
    const replacement = isReference(part) ? this.#replacements.get(part.digest) : undefined
    if (replacement === undefined) return Object.values(part).filter((inner) => this.#replaceIn(inner)).length > 0
    Object.assign(part, replacement)
    return true
  }
}
