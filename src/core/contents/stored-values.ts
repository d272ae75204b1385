/**
 * Stores and loads a value of any size, such as a job's arguments or result, on behalf of a database row.
 *
 * A small value stays in the row. A large one is written outside it as a *content*, a blob that is named by its
 * SHA-256, and the row gets a reference to it (`interface.ts`). The content is encrypted if the row is. Members of the
 * system and thin clients (processes that only connect to the database) share this code, and supply different
 * `ContentAccess`.
 */
import { recoverWith } from '../../base/cardumen-error.ts'
import { unmarked } from '../../base/codec/buffer-marks.ts'
import type { Signal } from '../../base/signal.ts'
import type { Crypto } from '../../platform/crypto.ts'
import { decrypted, hasUserValues } from '../../platform/encryption.ts'
import type { Engine } from '../../platform/engine.ts'
import { checkValueSize, type ContentReference, inlineBytesMax, labelOf, type StoredValue } from './interface.ts'

export interface Values {
  /**
   * Returns what to put in a row: small bytes as they are, otherwise a reference to a content that is in the shared store,
   * or synced on this host and on a second one if there is one. It can be repeated after any error.
   * @param holder - the key of a row; the content is kept while it exists. If it does not exist yet, see `referenceConditions`.
   * @param tags - those of the holder's run, by which an erasure finds the content after the run has gone.
   * @throws CardumenError `too-large`, `disk-full`, `disk-failed`, `store-failed`, `unreachable`, `cancelled`, and those of the engine.
   */
  store(this: void, bytes: Uint8Array, holder: string, signal?: Signal, tags?: readonly string[]): Promise<StoredValue>
  /**
   * Returns the verified bytes. A content that is missing or damaged here is fetched from another host, and kept.
   * @throws CardumenError `content-missing`, `disk-failed`, `store-failed`, `cancelled`, `state-damaged`.
   */
  load(this: void, value: StoredValue, signal?: Signal): Promise<Uint8Array>
  /**
   * Keeps an existing content alive for one more row, `holder`. It does nothing if the content is lost. Loading and
   * storing the value again would not do, since that could give a different reference.
   */
  hold(this: void, reference: ContentReference, holder: string, tags?: readonly string[]): Promise<void>
}

/** How a process reaches the bytes of contents, as they are stored. */
export interface ContentAccess {
  add(bytes: Uint8Array, holder: string, signal?: Signal, labels?: readonly string[]): Promise<ContentReference>
  read(reference: ContentReference, signal?: Signal): Promise<Uint8Array>
}

interface ValuesParts {
  readonly engine: Pick<Engine, 'encryption'>
  readonly crypto: Pick<Crypto, 'sha256'>
}

export function valuesOf({ engine: { encryption }, crypto }: ValuesParts, contents: ContentAccess): Values {
  return {
    async store(bytes, holder, signal, tags) {
      if (bytes.length <= inlineBytesMax) return bytes
      checkValueSize(bytes)
      const digest = encryption !== undefined && hasUserValues(holder) ? crypto.sha256(bytes) : undefined
      const stored = (digest && encryption?.encryptLarge(bytes, digest)) ?? bytes
      const reference = await contents.add(stored, holder, signal, tags?.map(labelOf))
      // With this digest, a repeated start can be compared with the value without reading it.
      const plain = unmarked(bytes)
      const unmarkedDigest = plain === bytes ? digest : crypto.sha256(plain)
      return unmarkedDigest === undefined ? reference : { ...reference, unmarkedDigest: unmarkedDigest.toHex() }
    },
    async load(value, signal) {
      if (value instanceof Uint8Array) return value
      return await decrypted(encryption, await contents.read(value, signal), `The content ${value.digest}`)
    },
    async hold(reference, holder, tags) {
      const bytes = await contents.read(reference).catch(recoverWith(undefined, 'content-missing'))
      if (bytes !== undefined) await contents.add(bytes, holder, undefined, tags?.map(labelOf))
    },
  }
}
