/**
 * Stores and reads contents, and runs the upkeep of the contents on this host.
 *
 * There are two ways in. `store` takes a value that is in memory, for a row that the caller writes later. `commit` takes
 * the bytes of a file, of any size, and writes the row itself. Both write to the system's shared store if it has one, and
 * otherwise to the hosts' disks. Reads try both places, since a system may have changed its store.
 */
import { reportAs } from '../../base/background-errors.ts'
import { CardumenError, invalidOption, isCardumenError, recoverWith, restated } from '../../base/cardumen-error.ts'
import { incarnationOf } from '../../base/identifiers.ts'
import { Lazy } from '../../base/lazy.ts'
import { checkCount, checkNumber } from '../../base/option-checks.ts'
import { type Signal, signalSource } from '../../base/signal.ts'
import { fromUtf8, toUtf8 } from '../../base/text.ts'
import { engineOutage } from '../../base/temporary-errors.ts'
import type { Member } from '../../kernel/member.ts'
import { inUseMark } from '../../kernel/ports/server-rows.ts'
import { type ContentFiles, isDigest } from '../../platform/content-files.ts'
import type { Condition, Operation } from '../../platform/engine.ts'
import type { OpenBucket } from '../../platform/object-store.ts'
import { Scanner } from '../store/scanner.ts'
import { blockBytes } from '../members/content-operations.ts'
import { collect, wasJustCollected } from './collect.ts'
import type { collectObjects } from './collect-objects.ts'
import { collectOnOtherHosts, uncollectedAfter } from './prompt-collection.ts'
import { Copies, copiesDefault } from './content-copies.ts'
import { cacheBytesMax, DiskCache } from './disk-cache.ts'
import { checkDigest, Draft, draftsFolder } from './draft.ts'
import { existingHolders, holderExists } from './content-holders.ts'
import {
  blockCountOf,
  checkValueSize,
  type CommitOptions,
  type ContentHost,
  type ContentReference,
  decodeReference,
  durabilities,
  encodeReference,
  type FileContents,
  type ReferenceRow,
  referenceKey,
  referencePrefix,
  type HostContents,
  type PieceName,
  type Prepared,
  type ReadOptions,
  sharedStoreFeature,
  sizeOfBlock,
  type Uncollected,
} from './interface.ts'
import { LayerReader } from './layers.ts'
import { asCardumenError, LocalStore, type Staged, sumsName, throwIfCancelled } from './local-store.ts'
import type { Location } from './object-rows.ts'
import { ownEntry } from './peers.ts'
import { claimSweep, type SweepTurn } from './sweep-turns.ts'
import { contentMissing, Reader } from './content-reader.ts'
import type { SharedStore, SharedStoreParts } from './shared-store.ts'
import type { Upload } from './content-upload.ts'
import { type Values, valuesOf } from './stored-values.ts'

export { holderExists } from './content-holders.ts'
export type { DiskCache } from './disk-cache.ts'
export { Draft } from './draft.ts'
export { dataBytesOf, encodeIndex } from './layers.ts'
export { LocalStore } from './local-store.ts'
export type { SharedStore } from './shared-store.ts'
export type { Values } from './stored-values.ts'

/** Short, so that programs that run only briefly collect too. */
const firstUpkeepMs = 1_000
export const upkeepMs = 600_000
/** A larger content must be read in ranges, or as a stream. */
const readAllBytesMax = 2 ** 31
/** This file has the id of the latest request for which a member has collected the folder. */
const requestStampName = 'collected-for'

/** The bytes of a file that is being written. */
export type OpenDraft = Draft | Upload

/** Systems without a shared store never load its code. */
export async function openSharedStore(parts: SharedStoreParts): Promise<SharedStore> {
  return new (await import('./shared-store.ts')).SharedStore(parts)
}

/** The code that a host imports at the first use of a shared store. A simulation cannot wait for an import. */
export interface SharedStoreCode {
  readonly SharedStore: typeof SharedStore
  readonly collectObjects: typeof collectObjects
}

interface ContentsParts {
  readonly contentFiles: ContentFiles
  readonly cacheFiles?: ContentFiles | undefined
  readonly openBucket?: OpenBucket | undefined
  readonly sharedStoreCode?: SharedStoreCode | undefined
}

export class Contents implements Values {
  readonly store: Values['store']
  readonly load: Values['load']
  readonly hold: Values['hold']
  readonly files: ContentFiles
  readonly local: LocalStore
  readonly layers: LayerReader
  readonly cache: DiskCache | undefined
  readonly #member: Member
  readonly #copies: Copies
  readonly #reader: Reader
  readonly #shared: Lazy<SharedStore>
  readonly #code: SharedStoreCode | undefined
  /** False as long as this member knows of no shared store, present or past. */
  #isShared: boolean
  #cachesReads = false
  #hasUpkeep = false

  constructor(member: Member, { contentFiles: files, cacheFiles, openBucket, sharedStoreCode: code }: ContentsParts) {
    this.#code = code
    this.files = files
    this.local = new LocalStore(files, String(incarnationOf(member.address)), () => member.clock.wallMs())
    this.layers = new LayerReader(member.clock, (content, range) => this.read(content, { ...range, mayCache: true }))
    this.cache = cacheFiles && new DiskCache(member, cacheFiles)
    this.#member = member
    this.#copies = new Copies(member, this.local)
    this.#reader = new Reader(member, this.local)
    const values = valuesOf(member, { add: this.#add.bind(this), read: this.#readWhole.bind(this) })
    this.store = values.store
    this.load = values.load
    this.hold = values.hold
    const { engine, clock, crypto, address } = member
    this.#shared = new Lazy(() => {
      const closed = signalSource()
      void member.ended.then(() => closed.abort())
      const parts: SharedStoreParts = {
        engine,
        clock,
        crypto,
        hashes: files,
        writer: address,
        openBucket,
        closed: closed.signal,
        warn: (text) => member.notices.tell(text),
      }
      return code === undefined ? openSharedStore(parts) : Promise.resolve(new code.SharedStore(parts))
    })
    this.#isShared = engine.objectStore !== undefined
    member.onceInUse(sharedStoreFeature, () => (this.#isShared = true))
  }

  /** The shared store. Undefined if the system has never had one. */
  get shared(): Promise<SharedStore> | undefined {
    return this.#isShared ? this.#shared.get() : undefined
  }

  /** From now on, the files that this member reads from a shared store stay on the host's disk. */
  cacheReads(): void {
    this.#cachesReads = true
    this.cache?.startSweeps()
  }

  /** Where new contents go: `disks`, `database`, or the name of a bucket. */
  async currentStore(): Promise<string> {
    return (await (await this.shared)?.current()) ?? 'disks'
  }

  /** Like `store`, but small values become files too, and none is encrypted. */
  async storeFile(bytes: Uint8Array, holder: string, signal?: Signal): Promise<ContentReference> {
    checkValueSize(bytes)
    return await this.#add(bytes, holder, signal)
  }

  async #add(
    bytes: Uint8Array,
    holder: string,
    signal?: Signal,
    labels?: readonly string[],
  ): Promise<ContentReference> {
    const sizeBytes = bytes.length
    const { engine, clock } = this.#member
    const referenceRow = (digest: string, isStored: boolean): Operation[] => [
      {
        kind: 'put',
        key: referenceKey(digest, holder),
        value: encodeReference({ sizeBytes, atMs: clock.wallMs(), isStored, labels }),
      },
    ]
    try {
      const rowsOf = ({ digest }: ContentReference) => ({ then: referenceRow(digest, true) })
      const shared = this.#isShared ? await this.#addToShared(bytes, { holder, rowsOf, signal }) : undefined
      if (shared !== undefined) return shared
      const digest = await this.files.digestOf(bytes)
      const key = referenceKey(digest, holder)
      const read: Operation[] = [{ kind: 'get', key }]
      for (;;) {
        const begun = await engine.transact({
          conditions: [{ kind: 'absent', key }],
          then: referenceRow(digest, false),
          otherwise: read,
        })
        const { revision, createdRevision } = begun.reads[0] ?? { ...begun, createdRevision: begun.revision }
        await Promise.all([this.write(digest, bytes), this.#copies.make(bytes, copiesDefault, signal)])
        const conditions = [{ kind: 'revision', key, equals: revision } as const]
        const ended = await engine.transact({ conditions, then: referenceRow(digest, true), otherwise: read })
        // The files are safe only if the reference has existed all the time.
        if (ended.succeeded || ended.reads[0]?.createdRevision === createdRevision) return { digest, sizeBytes }
      }
    } catch (error) {
      // A reference or a file that is left over has no effect on the caller's work.
      throw isCardumenError(error) ? restated(error, { executed: 'no' }) : error
    }
  }

  /**
   * Starts an upload, or continues the one with this id on this host. The caller must commit, close or discard it.
   * With a shared store, only an upload with an id waits on the disk, and only if that can be written.
   * @throws CardumenError `disk-full`, `disk-failed`, `store-failed`.
   */
  async openDraft(id?: string, signal?: Signal): Promise<OpenDraft> {
    this.#scheduleUpkeep()
    if (this.#isShared) {
      const shared = await this.#shared.get()
      const store = await shared.target()
      if (store !== undefined && (id === undefined || !(await this.#canWriteDrafts())))
        return shared.openUpload(store, signal)
    }
    return await this.#openLocalDraft(id)
  }

  /**
   * Stores the bytes of a file, and commits its reference together with the caller's rows. The bytes are on disk before that,
   * so no crash leaves a row without them. It ends a draft, whatever the outcome.
   * @throws CardumenError `digest-mismatch`, `name-clash` if a condition of the rows fails, `disk-full`, `disk-failed`,
   * `store-failed`, `unreachable` if too few hosts took a copy, `cancelled`, `option-invalid`, and those of the engine.
   */
  async commit(source: Uint8Array | OpenDraft, options: CommitOptions): Promise<ContentReference> {
    const { copies = copiesDefault, durability = 'synced', signal } = options
    try {
      checkCount('copies', copies, 1, Infinity)
      if (!durabilities.includes(durability)) throw invalidOption('durability', durability, durabilities.join(', '))
      throwIfCancelled(signal)
      this.#scheduleUpkeep()
      if (this.#isShared) {
        const shared = await this.#addToShared(source, { ...options, rowsOf: this.#withReference(options) })
        if (shared !== undefined) return shared
      }
      const staged = await this.#stage(source as Uint8Array | Draft, durability !== 'written', options)
      const reference = { digest: staged.digest, sizeBytes: staged.sizeBytes }
      await this.#whileReferenced(staged, options, async () => {
        const isSentWhole = source instanceof Uint8Array && source.length <= blockBytes
        const copy = async (): Promise<void> => {
          if (durability === 'synced' || this.#copies.isOnCacheHost())
            await this.#copies.make(isSentWhole ? source : reference, copies, signal)
        }
        // Other hosts can read a pending file, so the copying need not wait for the installation.
        await Promise.all([this.#install(staged, durability !== 'written'), copy()])
      })
      return reference
    } catch (error) {
      if (!(source instanceof Uint8Array)) await source.close()
      throw isCardumenError(error) ? restated(error, { executed: 'no' }) : error
    }
  }

  /** Like `commit`, up to its last transaction. Undefined, with nothing written, unless contents go to the database. */
  async prepare(bytes: Uint8Array, options: Pick<CommitOptions, 'holder' | 'rowsOf'>): Promise<Prepared | undefined> {
    this.#scheduleUpkeep()
    try {
      return await (await this.shared)?.prepare(bytes, this.#withReference(options))
    } catch (error) {
      throw isCardumenError(error) ? restated(error, { executed: 'no' }) : error
    }
  }

  async #readWhole(reference: ContentReference, signal?: Signal): Promise<Uint8Array> {
    checkReference(reference)
    return await this.#whole(reference, true, signal).finally(() => this.startUpkeep())
  }

  /** Like `load`, but returns the bytes as they are stored, and undefined instead of throwing `content-missing`. */
  find(reference: ContentReference, signal?: Signal): Promise<Uint8Array | undefined> {
    return this.#readWhole(reference, signal).catch(recoverWith(undefined, 'content-missing'))
  }

  /**
   * Yields verified bytes in pieces of up to a block, which belong to the caller. Bytes that this host lacks come from
   * another host. They are kept here only to repair a damaged copy.
   * @throws CardumenError `content-missing`, `disk-failed`, `store-failed`, `cancelled`, `option-invalid`, `state-damaged`.
   */
  async *read(reference: FileContents, options: ReadOptions = {}): AsyncGenerator<Uint8Array> {
    const { offset = 0, sizeBytes = Number.POSITIVE_INFINITY, signal } = options
    for (const content of reference.layers ?? [reference]) checkReference(content)
    checkCount('offset', offset)
    checkNumber('sizeBytes', sizeBytes, { kind: 'count', allowsInfinity: true })
    const end = Math.min(reference.sizeBytes, offset + sizeBytes)
    if (offset >= end) return
    if (reference.layers !== undefined) return yield* this.layers.read(reference.layers, { start: offset, end }, signal)
    throwIfCancelled(signal)
    const first = Math.floor(offset / blockBytes)
    const cache = options.mayCache === true ? this.#cacheFor(reference) : undefined
    const blocks =
      reference.sizeBytes <= blockBytes
        ? [await this.#whole(reference, false, signal, cache)]
        : this.#blocks(reference, first, blockCountOf(end), end - offset < blockBytes, signal, cache)
    let start = first * blockBytes
    for await (const block of blocks) {
      yield block.subarray(Math.max(0, offset - start), end - start)
      start += blockBytes
    }
  }

  /** Like `read`, all at once. @throws CardumenError `too-large`, and those of `read`. */
  async readAll(reference: ContentReference, signal?: Signal): Promise<Uint8Array> {
    checkReference(reference)
    throwIfCancelled(signal)
    const { sizeBytes } = reference
    if (sizeBytes === 0) return new Uint8Array(0)
    if (sizeBytes <= blockBytes) return await this.#whole(reference, false, signal)
    if (sizeBytes > readAllBytesMax)
      throw new CardumenError(
        'too-large',
        `The file has ${sizeBytes} bytes; at most ${readAllBytesMax} can be read at once.`,
        {
          hint: 'Read it as a stream, or in ranges.',
        },
      )
    const bytes = new Uint8Array(sizeBytes)
    let offset = 0
    for await (const block of this.read(reference, { signal })) {
      bytes.set(block, offset)
      offset += block.length
    }
    return bytes
  }

  /**
   * The bytes of small contents by their digests, as far as the cache and two requests to the database can give them.
   * @param permitted - the digests that the caller may read, which it finds out meanwhile.
   */
  async readSmall(
    references: readonly ContentReference[],
    permitted: Promise<readonly string[]>,
  ): Promise<Map<string, Uint8Array>> {
    const shared = await this.#shared.get()
    const cached = await Promise.all(
      references.map(async (each) => await this.#cacheFor(each)?.get(wholeOf(each), true)),
    )
    const found = new Map(references.map(({ digest }, at) => [digest, cached[at]]))
    const locations = await shared.locateAll([...found.keys()].filter((digest) => found.get(digest) === undefined))
    const digests = [...new Set(await permitted)]
    const contents = await shared.wholeAll(digests.flatMap((digest) => locations.get(digest) ?? []))
    const keeping = Array.from(contents, async ([digest, bytes]) => {
      const reference = { digest, sizeBytes: bytes.length }
      await this.#cacheFor(reference)?.set(wholeOf(reference), bytes)
    })
    await Promise.all(keeping)
    for (const digest of digests) {
      const bytes = found.get(digest)
      if (bytes !== undefined) contents.set(digest, bytes)
    }
    return contents
  }

  /** This host, and every other one on which a member of this version answers. */
  hosts(signal?: Signal): Promise<ContentHost[]> {
    const own: HostContents = {
      missing: (digests) => this.local.missing(digests),
      check: (digest, signal) => this.local.check(digest, signal),
      fetch: (reference, bytesPerSecond, signal) => this.pull(reference, { bytesPerSecond, signal }),
      drop: (digest, fence) => this.drop(digest, fence),
    }
    return this.#copies.hosts(own, signal)
  }

  /** `HostContents.fetch` for this host. */
  async pull(reference: ContentReference, options: Parameters<Reader['pull']>[1]): Promise<void> {
    checkReference(reference)
    await this.#reader.pull(reference, options).finally(() => this.startUpkeep())
  }

  /**
   * `HostContents.drop` for this host. As in `collect.ts`, the pending name is chosen before the fence is checked, so a
   * late removal cannot hit a newer copy.
   */
  async drop(digest: string, fence: readonly Condition[]): Promise<boolean> {
    const name = this.local.pendingName(digest)
    const holds = async (): Promise<boolean> =>
      (await this.#member.engine.transact({ conditions: fence, then: [] })).succeeded
    if (!(await holds())) return false
    await this.files.rename(digest, name)
    if (!(await holds()) || (await this.#hasNewHolder(digest, fence))) {
      await this.local.installUnsynced(name, digest)
      return false
    }
    await this.files.remove(name)
    await this.files.remove(sumsName(digest))
    return true
  }

  /**
   * Yields each reference that a row needs, and whether its content exists. Verifies and repairs the files of this host. In a
   * shared store, which may be far larger than a disk, it verifies the values and only the last block of each file.
   */
  async *verify(): AsyncGenerator<ReferenceRow & { readonly isFound: boolean }> {
    const { engine } = this.#member
    let last: { readonly digest: string; readonly isFound: boolean } | undefined
    for await (const entries of new Scanner(this.#member).pages(referencePrefix)) {
      const stored = entries.flatMap((entry) => decodeReference(entry) ?? []).filter(({ isStored }) => isStored)
      const holders = await existingHolders(
        engine,
        stored.map(({ holder }) => holder),
      )
      const referenceRows = stored.filter(({ holder }) => holders.has(holder))
      const shared = await this.shared
      const locations = await shared?.locateAll(referenceRows.map(({ digest }) => digest))
      const digests = referenceRows.map(({ digest }) => digest).filter((digest) => locations?.has(digest) !== true)
      const uncopied = new Set((await this.#copies.missingElsewhere(digests)) ?? digests)
      for (const referenceRow of referenceRows) {
        const { digest } = referenceRow
        if (last?.digest !== digest) {
          const location = locations?.get(digest)
          const isInStore =
            location && (await (referenceRow.isFile === true ? shared?.hasEnd(location) : shared?.isIntact(location)))
          const isElsewhere = location === undefined && !uncopied.has(digest)
          last = { digest, isFound: isInStore === true || (await this.#isFound(referenceRow, isElsewhere)) }
        }
        // The holder may have gone meanwhile, and its content with it.
        if (last.isFound || (await holderExists(engine, referenceRow.holder)))
          yield { ...referenceRow, isFound: last.isFound }
      }
    }
  }

  /** The operation that writes a file's reference. Outside `commit`, use it only while the content has another reference. */
  referenceOfFile({ digest, sizeBytes }: ContentReference, holder: string): Extract<Operation, { kind: 'put' }> {
    const value = encodeReference({ sizeBytes, atMs: this.#member.clock.wallMs(), isStored: true, isFile: true })
    return { kind: 'put', key: referenceKey(digest, holder), value }
  }

  /** Writes a file on this host only. It must have a reference already. */
  async write(digest: string, bytes: Uint8Array): Promise<void> {
    await this.local.write(digest, bytes).finally(() => this.startUpkeep())
  }

  /** From now on, runs `upkeep` at intervals. Does nothing where no content was ever stored. */
  startUpkeep(): void {
    this.cache?.startSweeps()
    if (!this.#hasUpkeep && (this.#isShared || this.files.isUsed())) this.#scheduleUpkeep()
  }

  /** Removes what no row needs from this host and the shared store, and gives large values a second copy if they lack it. */
  async upkeep(): Promise<void> {
    try {
      await this.#upkeepOfHost()
    } finally {
      if (this.#isShared) await this.#upkeepOfStore()
    }
    await this.cache?.sweep()
  }

  /** Removes what has no reference from the shared stores and from every host, now. Resolves to where that has failed. */
  async collectEverywhere(signal: Signal): Promise<Uncollected[]> {
    const id = this.#member.crypto.randomBytes(16).toHex()
    const host = ownEntry(this.#member)?.host ?? 'this host'
    const here = await uncollectedAfter({ kind: 'host', name: host }, this.collectFor(id))
    const elsewhere = await collectOnOtherHosts(this.#member, id, signal)
    if (!this.#isShared && !(await this.#hasBecomeShared())) return [...here, ...elsewhere]
    const store = { kind: 'store', name: await this.currentStore() } as const
    return [...here, ...elsewhere, ...(await uncollectedAfter(store, this.#upkeepOfStore()))]
  }

  /** Removes this host's files that have no reference, unless a member with the same folder has done so for this request. */
  async collectFor(requestId: string): Promise<void> {
    if (!this.files.isUsed()) return
    const stamp = await this.files.read(requestStampName)
    if (stamp !== undefined && fromUtf8(stamp) === requestId) return
    await this.#collectOnHost()
    await this.files.write(requestStampName, toUtf8(requestId)).catch(asCardumenError)
  }

  /** For a copy of a database: stores the contents that it has inherited in objects of its own, and counts them. */
  async detach(): Promise<{ readonly copied: number; readonly lost: number }> {
    return await (await import('./collect-objects.ts')).detachObjects(this.#member, await this.#shared.get())
  }

  async #upkeepOfStore(turn?: SweepTurn): Promise<void> {
    const code = this.#code ?? (await import('./collect-objects.ts'))
    await code.collectObjects(this.#member, await this.#shared.get(), turn)
  }

  async #upkeepOfStoreIfDue(): Promise<void> {
    const turn = await claimSweep(this.#member, upkeepMs)
    if (turn !== undefined) await this.#upkeepOfStore(turn)
    // Beside a bucket, every member records the address by which it knows the database.
    else if (this.#member.isMarked(sharedStoreFeature)) await (await this.#shared.get()).origins.settle()
  }

  async #upkeepOfHostIfDue(): Promise<void> {
    if (!(await wasJustCollected(this.files, this.#member.clock, upkeepMs))) await this.#upkeepOfHost()
  }

  async #upkeepOfHost(): Promise<void> {
    if (this.#isShared && !this.files.isUsed()) return
    const failure = await this.#collectOnHost()
    if (failure !== undefined) throw failure
  }

  /** Resolves to the error of a second copy that could not be made. */
  async #collectOnHost(): Promise<CardumenError | undefined> {
    let failure: CardumenError | undefined
    await collect(this.#member, this.local, async (referenceRows) => {
      const digests = new Set(referenceRows.flatMap(({ digest, isFile }) => (isFile === true ? [] : digest)))
      // A host that refuses copies must not keep this one from freeing space.
      failure ??= await this.#copies.replenish([...digests]).then(() => undefined, asCardumenError)
    })
    return failure
  }

  #withReference(options: Pick<CommitOptions, 'holder' | 'rowsOf'>): CommitOptions['rowsOf'] {
    return (reference) => {
      const rows = options.rowsOf(reference)
      return { ...rows, then: [this.referenceOfFile(reference, options.holder), ...rows.then] }
    }
  }

  #openLocalDraft(id?: string): Promise<Draft> {
    return Draft.open(this.local, id ?? this.#member.crypto.randomBytes(16).toHex(), id === undefined)
  }

  #canWriteDrafts(): Promise<boolean> {
    return this.files
      .write(`${draftsFolder}/probe`, Uint8Array.of(1))
      .then(() => true, recoverWith(false, 'disk-full', 'disk-failed', 'state-unwritable', 'closed'))
  }

  /** Commits the source to the shared store. Returns undefined if it belongs on the hosts' disks. */
  async #addToShared(source: Uint8Array | OpenDraft, options: CommitOptions): Promise<ContentReference | undefined> {
    const shared = await this.#shared.get()
    const [store, sought] =
      source instanceof Uint8Array
        ? await shared.targetFor(source)
        : [source instanceof Draft ? await shared.target() : source.store]
    if (store === undefined) return undefined
    this.#scheduleUpkeep()
    let reference: ContentReference | undefined
    if (source instanceof Uint8Array) reference = await shared.addBytes(store, source, options, sought)
    else if (!(source instanceof Draft)) reference = await shared.add(source, [], options)
    else {
      // Success or a wrong digest ends the draft. After any other failure, it can be continued.
      const upload = shared.openUpload(store, options.signal)
      const added = await shared.add(upload, source.pieces(), options).catch(asCardumenError)
      if (!isCardumenError(added) || added.code === 'digest-mismatch') await source.discard().catch(asCardumenError)
      if (isCardumenError(added)) throw added
      reference = added
    }
    if (reference === undefined) throw rowsClash(options.holder)
    return reference
  }

  /** A content that cannot fit would only evict the others. */
  #cacheFor({ sizeBytes }: ContentReference): DiskCache | undefined {
    return this.#cachesReads && this.#isShared && sizeBytes <= cacheBytesMax ? this.cache : undefined
  }

  /** @throws CardumenError `content-missing`. */
  async #whole(reference: ContentReference, keeps: boolean, signal?: Signal, cache?: DiskCache): Promise<Uint8Array> {
    const cached = cache && (await cache.get(wholeOf(reference), true))
    if (cached !== undefined) return cached
    const found = this.#isShared ? await this.#locate(reference) : undefined
    const stored = found && (await found.shared.whole(found.location, signal).catch(failureOfStore))
    if (stored instanceof Uint8Array) {
      if (cache !== undefined) await cache.set(wholeOf(reference), stored)
      return stored
    }
    const wasShared = this.#isShared
    const bytes = await this.#reader.whole(reference, keeps, signal).catch((error: unknown) => {
      throw stored ?? error
    })
    if (bytes !== undefined) return bytes
    if (!wasShared && (await this.#hasBecomeShared())) return await this.#whole(reference, keeps, signal)
    throw stored ?? contentMissing(reference)
  }

  /** @param isSmall - true if the caller wants less than a block. */
  async *#blocks(
    reference: ContentReference,
    first: number,
    end: number,
    isSmall: boolean,
    signal: Signal | undefined,
    cache?: DiskCache,
  ): AsyncGenerator<Uint8Array> {
    const wasShared = this.#isShared
    let next = first
    for (; cache !== undefined && next < end; next++) {
      throwIfCancelled(signal)
      const cached = await cache.get(blockOf(reference, next))
      if (cached === undefined) break
      yield cached
    }
    if (next === end) return
    const found = wasShared ? await this.#locate(reference) : undefined
    let failure: CardumenError | undefined
    try {
      const fetching = isSmall ? 'cachedBlocks' : 'blocks'
      for await (const block of found?.shared[fetching](found.location, next, end, signal) ?? []) {
        if (cache !== undefined) await cache.set(blockOf(reference, next), block)
        yield block
        next++
      }
    } catch (error) {
      failure = failureOfStore(error)
    }
    if (next === end) return
    try {
      for await (const block of this.#reader.blocks(reference, next, end, { signal })) {
        yield block
        next++
      }
    } catch (error) {
      if (wasShared || !isCardumenError(error, 'content-missing') || !(await this.#hasBecomeShared()))
        throw failure ?? error
      yield* this.#blocks(reference, next, end, isSmall, signal)
    }
  }

  async #locate({ digest }: ContentReference): Promise<{ shared: SharedStore; location: Location } | undefined> {
    const shared = await this.#shared.get()
    const location = await shared.locate(digest)
    return location && { shared, location }
  }

  /** Asks the engine, since a reference may arrive before the news that the system has chosen a store. */
  async #hasBecomeShared(): Promise<boolean> {
    const mark = await this.#member.engine
      .get(inUseMark(sharedStoreFeature).key)
      .catch(reportAs(this.#member, 'look for a shared store', engineOutage))
    if (mark !== undefined) this.#isShared = true
    return this.#isShared
  }

  /** Whether a reference is newer than the fence. Its writer may rely on this copy, or want more copies than are left. */
  async #hasNewHolder(digest: string, fence: readonly Condition[]): Promise<boolean> {
    const since = Math.min(...fence.flatMap((condition) => (condition.kind === 'revision' ? condition.equals : [])))
    for await (const entries of new Scanner(this.#member).pages(referenceKey(digest, '')))
      if (entries.some(({ revision }) => revision > since)) return true
    return false
  }

  async #stage(source: Uint8Array | Draft, isSynced: boolean, options: CommitOptions): Promise<Staged> {
    if (source instanceof Draft) return await source.stage(isSynced, options.expectedDigest)
    if (source.length <= blockBytes) {
      const digest = await this.files.digestOf(source)
      checkDigest(digest, options.expectedDigest)
      return await this.local.stage(digest, source, isSynced)
    }
    const draft = await this.#openLocalDraft()
    try {
      for (let start = 0; start < source.length; start += blockBytes) {
        throwIfCancelled(options.signal)
        await draft.append(source.subarray(start, start + blockBytes))
      }
      return await draft.stage(isSynced, options.expectedDigest)
    } catch (error) {
      await draft.discard().catch(asCardumenError)
      throw error
    }
  }

  /** Commits the reference and the rows, and runs `work`. After a failure it deletes the holder, if the engine allows. */
  async #whileReferenced(staged: Staged, options: CommitOptions, work: () => Promise<void>): Promise<void> {
    const { engine } = this.#member
    const { digest, sizeBytes } = staged
    const { key, value } = this.referenceOfFile(staged, options.holder)
    let mayBeReferenced = false
    try {
      throwIfCancelled(options.signal)
      const { conditions = [], then } = options.rowsOf({ digest, sizeBytes })
      mayBeReferenced = true
      mayBeReferenced = (await engine.transact({ conditions, then: [{ kind: 'put', key, value }, ...then] })).succeeded
      if (!mayBeReferenced) throw rowsClash(options.holder)
      await work()
    } catch (error) {
      const undo = async (): Promise<void> => {
        const then = [key, options.holder].map((each) => ({ kind: 'delete', key: each }) as const)
        if (mayBeReferenced) await engine.transact({ conditions: [{ kind: 'value', key, equals: value }], then })
        await this.files.remove(staged.name)
      }
      await undo().catch(asCardumenError)
      throw error
    }
  }

  async #install({ name, digest, sizeBytes }: Staged, isSynced: boolean): Promise<void> {
    if (await (isSynced ? this.local.install(name, digest) : this.local.installUnsynced(name, digest))) return
    // This member was paused for so long that a collector has installed or removed the file.
    await this.pull({ digest, sizeBytes }, {})
  }

  async #isFound(referenceRow: ReferenceRow, isElsewhere: boolean): Promise<boolean> {
    const state = await this.local.check(referenceRow.digest)
    if (state === 'intact' || (state === 'missing' && isElsewhere)) return true
    if (referenceRow.isFile !== true) return (await this.find(referenceRow)) !== undefined
    const failure = await this.pull(referenceRow, {}).catch(asCardumenError)
    if (failure !== undefined && failure.code !== 'content-missing') throw failure
    return failure === undefined
  }

  #scheduleUpkeep(): void {
    if (this.#hasUpkeep) return
    this.#hasUpkeep = true
    // After a failure, the next pass does what is left.
    const pass = async (): Promise<void> => {
      // Another member may have created the cache since.
      this.cache?.startSweeps()
      await this.#upkeepOfHostIfDue().catch(asCardumenError)
      if (this.#isShared) await this.#upkeepOfStoreIfDue().catch(asCardumenError)
    }
    void this.#member.periodic.repeat({ firstAfterMs: firstUpkeepMs, everyMs: upkeepMs, pass })
  }
}

/** Returns an error after which the hosts' disks are worth trying, and throws any other. */
function failureOfStore(error: unknown): CardumenError {
  if (isCardumenError(error) && (error.code === 'content-missing' || error.code === 'store-failed')) return error
  throw error
}

function wholeOf({ digest, sizeBytes }: ContentReference): PieceName {
  return { digest, offset: 0, sizeBytes }
}

function blockOf({ digest, sizeBytes }: ContentReference, index: number): PieceName {
  return { digest, offset: index * blockBytes, sizeBytes: sizeOfBlock(sizeBytes, index) }
}

function rowsClash(holder: string): CardumenError {
  return new CardumenError('name-clash', `The row ${holder} was not written: a condition failed.`)
}

function checkReference({ digest, sizeBytes }: ContentReference): void {
  if (!isDigest(digest) || !Number.isSafeInteger(sizeBytes) || sizeBytes < 0)
    throw new CardumenError('state-damaged', 'The reference to a file or large value is not valid.')
}
