/**
 * The files and large values of a system that no member can join: one that is closed, or is only a snapshot.
 *
 * The shared store keeps track of its objects in rows. Here it reads those from the snapshot, and the rows that it writes
 * are returned to the caller, who adds them to the copy.
 */
import { hash, randomUUID } from 'node:crypto'
import { concatBytes } from '../../../../base/bytes.ts'
import { warnOnProcess } from '../../../../os/process-warning.ts'
import { BackgroundErrors } from '../../../../base/background-errors.ts'
import { CardumenError, recoverWith } from '../../../../base/cardumen-error.ts'
import { type CopyOptions, type Snapshot, throwIfCopyCancelled } from '../../../../engines/engine-snapshot.ts'
import type { Engine, Transaction } from '../../../../platform/engine.ts'
import type { ObjectStore } from '../../../../platform/object-store.ts'
import { Draft, LocalStore } from '../../../contents/client.ts'
import { blockCountOf, type ContentReference, objectRowPrefix } from '../../../contents/interface.ts'
import { locationKey, type Origins } from '../../../contents/inspect.ts'
import { blockBytes } from '../../../members/content-operations.ts'
import { ContentFolder } from '../../platform/content-folder.ts'
import { sharedStoreOf } from '../../platform/choose-shared-store.ts'

/** Where a system keeps bytes, apart from the buckets that its rows name. */
export interface ContentStorage {
  readonly folder: string
  readonly objectStore?: ObjectStore | undefined
}

/** The blocks of a content; or all of it, as the only item. */
export type Pieces = Iterable<Uint8Array> | AsyncIterable<Uint8Array>

type Rows = Pick<Snapshot, 'systemId' | 'get'>

export function localStoreOf(folder: string, systemId: string): LocalStore {
  return new LocalStore(new ContentFolder(folder, systemId), randomUUID(), Date.now)
}

/** Which objects in buckets belong to the system that has these rows. Undefined if it has never had a bucket. */
export async function originsOf(
  rows: Rows,
  { objectStore }: ContentStorage,
  { signal }: CopyOptions,
): Promise<Origins | undefined> {
  const origins = await (await sharedStoreOf({ ...rows, objectStore } as unknown as Engine, signal)).origins.judge()
  return origins.all.length === 0 ? undefined : origins
}

export class ContentReader {
  readonly #local: LocalStore
  readonly #shared: ReturnType<typeof sharedStoreOf>
  readonly #signal: CopyOptions['signal']

  constructor(rows: Rows, { folder, objectStore }: ContentStorage, { signal }: CopyOptions) {
    this.#local = localStoreOf(folder, rows.systemId)
    this.#shared = sharedStoreOf({ ...rows, objectStore } as unknown as Engine, signal)
    this.#signal = signal
  }

  /** The copies of a content, to be tried in turn. Each may be damaged, end early, or fail with `content-missing`. */
  async *copiesOf(reference: ContentReference): AsyncGenerator<Pieces> {
    const shared = await this.#shared
    const location = await shared.locate(reference.digest)
    if (location !== undefined) yield shared.blocks(location, 0, undefined, this.#signal)
    yield this.#localBlocks(reference)
  }

  /** @throws CardumenError `content-missing` */
  async whole(reference: ContentReference): Promise<Uint8Array> {
    for await (const pieces of this.copiesOf(reference)) {
      const bytes = concatBytes((await Array.fromAsync(pieces).catch(unlessLost)) ?? [])
      if (hash('sha256', bytes) === reference.digest) return bytes
    }
    throw new CardumenError(
      'content-missing',
      `The content ${reference.digest} is neither on this host nor in a shared store.`,
    )
  }

  async *#localBlocks(reference: ContentReference): AsyncGenerator<Uint8Array> {
    if (reference.sizeBytes <= blockBytes) {
      const bytes = await this.#local.readWhole(reference.digest, reference.sizeBytes)
      if (bytes instanceof Uint8Array) yield bytes
      return
    }
    await using copy = await this.#local.open(reference)
    for (let index = 0; index < blockCountOf(reference.sizeBytes); index++) {
      throwIfCopyCancelled(this.#signal)
      const block = await copy?.block(index)
      if (block === undefined) return
      yield block
    }
  }
}

export class ContentWriter {
  readonly #local: LocalStore
  readonly #shared: ReturnType<typeof sharedStoreOf>
  /** The rows of the writes in progress. */
  readonly #written = new Map<string, Uint8Array>()
  #hasUsedDisk = false

  /** @param rows - they say which store is the current one. */
  constructor(rows: Rows, { folder, objectStore }: ContentStorage, { signal }: CopyOptions) {
    const read = new Map<string, ReturnType<Rows['get']>>()
    // Nothing else writes these rows, so every condition holds.
    const engine = {
      systemId: rows.systemId,
      objectStore,
      get(key: string) {
        if (!key.startsWith(objectRowPrefix) && !read.has(key)) read.set(key, rows.get(key))
        return read.get(key)
      },
      delete: () => Promise.resolve(),
      background: new BackgroundErrors(warnOnProcess),
      transact: ({ then }: Transaction) => {
        for (const each of then)
          if (each.kind === 'put' && each.key.startsWith(locationKey(''))) this.#written.set(each.key, each.value)
        return { succeeded: true, reads: [] }
      },
    }
    this.#local = localStoreOf(folder, rows.systemId)
    this.#shared = sharedStoreOf(engine as unknown as Engine, signal)
  }

  /**
   * Returns the row that the system needs to find the content, unless that is on the disk.
   * @throws CardumenError `digest-mismatch`, and the errors of the store.
   */
  async write(digest: string, pieces: Pieces): Promise<{ key: string; value: Uint8Array } | undefined> {
    if (!(await (await this.#shared).write(digest, pieces))) {
      await this.#writeFile(digest, pieces)
      return undefined
    }
    const key = locationKey(digest)
    const value = this.#written.get(key) as Uint8Array
    this.#written.delete(key)
    return { key, value }
  }

  /** Makes all that was written durable. */
  async finish(): Promise<void> {
    if (this.#hasUsedDisk) await this.#local.files.syncNames()
  }

  async #writeFile(digest: string, pieces: Pieces): Promise<void> {
    const draft = await Draft.open(this.#local, randomUUID(), true)
    try {
      for await (const piece of pieces) await draft.append(piece)
      await this.#local.files.rename((await draft.stage(true, digest)).name, digest)
      this.#hasUsedDisk = true
    } finally {
      await draft.discard()
    }
  }
}

/** One copy that cannot be read must not prevent the others. */
export const unlessLost = recoverWith(undefined, 'content-missing', 'disk-failed')

/** Contents come in the order of their digests, which are spread evenly. */
export function progressAt(digest: string): number {
  return (Number.parseInt(digest.slice(0, 4), 16) || 0) / 0x10000
}
