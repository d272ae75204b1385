/**
 * Contents in storage that all members share: the engine's database, or a bucket. It needs no member, so a backup can use it.
 *
 * A removal that is on its way to a store cannot be fenced, and may arrive at any time. So no object's name is ever used
 * again, and rows (`object-rows.ts`) decide what may be removed:
 *
 *   1. A writer records its object as loose, and writes it.
 *   2. One transaction makes it the location of the content and writes the reference, unless a sweep has claimed the object.
 *      A writer that keeps the location it found writes that row again, so its revision changes with every new reference.
 *   3. A sweep (`collect-objects.ts`) reads a location, finds no reference, and makes the object loose on the condition of that
 *      revision. Only then does it ask the store.
 *
 * A copy of the database has the same rows. `object-origins.ts` says which objects a database may remove or rely on.
 */
import { reportAs } from '../../base/background-errors.ts'
import { equalBytes } from '../../base/bytes.ts'
import { CardumenError, recoverWith } from '../../base/cardumen-error.ts'
import { Lazy } from '../../base/lazy.ts'
import type { Signal } from '../../base/signal.ts'
import { toUtf8 } from '../../base/text.ts'
import { BoundedMap } from '../../base/bounded-map.ts'
import { anyOutage } from '../../base/temporary-errors.ts'
import { entriesAt } from '../../kernel/engine-rows.ts'
import { inUseMark } from '../../kernel/ports/server-rows.ts'
import type { Entry, Operation, Transaction } from '../../platform/engine.ts'
import type { ObjectStore, OpenBucket } from '../../platform/object-store.ts'
import { decodeRow, encodeRow } from '../store/row-formats.ts'
import { blockBytes } from '../members/content-operations.ts'
import { checkDigest } from './draft.ts'
import {
  blockCountOf,
  choiceKey,
  type ContentReference,
  type Prepared,
  sharedStoreFeature,
  sizeOfBlock,
} from './interface.ts'
import { throwIfCancelled } from './local-store.ts'
import { type OriginParts, type Origins, OriginTable } from './object-origins.ts'
import {
  type Bucket,
  type Choice,
  decodeLocation,
  type Location,
  locationPrefix,
  type LooseObject,
  loosePrefix,
  putLocation,
  putLoose,
  unchanged,
} from './object-rows.ts'
import { readAhead } from './content-reader.ts'
import { Upload, uploadExpired, type UploadParts } from './content-upload.ts'

/** Ranges that are smaller than a block mostly come in sequence. */
const cachedBlocksMax = 8
const markerBytes = toUtf8('This object tells the members of a Cardumen system that they have the right bucket.\n')

export interface SharedStoreParts extends UploadParts, OriginParts {
  /** Left out in a simulation. */
  readonly openBucket?: OpenBucket | undefined
  /** Cancels requests to buckets. */
  readonly closed?: Signal | undefined
}

interface AddOptions {
  /** The changes that are committed together with the location. They must include a reference, unless one exists. */
  rowsOf(reference: ContentReference): Omit<Transaction, 'otherwise'>
  readonly expectedDigest?: string | undefined
  readonly signal?: Signal | undefined
}

/** A digest, and the row of its location if there is one. */
interface Sought {
  readonly digest: string
  readonly entry: Entry | undefined
}

/** Every method can fail like an `ObjectStore`, and like the engine. */
export class SharedStore {
  readonly origins: OriginTable
  readonly #parts: SharedStoreParts
  /** The open buckets, by address. */
  readonly #buckets = new Map<string, Lazy<ObjectStore>>()
  readonly #cached = new BoundedMap<string, Uint8Array>(cachedBlocksMax)
  #choice: Choice | undefined
  /** Uploads whose loose rows came with earlier commits. There are as many as were once prepared at the same time. */
  readonly #reserved: Upload[] = []
  /** The rows of the choice, and of the location of the empty content, with which each file of a mount begins. */
  #empty: readonly [choice: Entry | undefined, location: Entry] | undefined

  constructor(parts: SharedStoreParts) {
    const choice = async (): Promise<Choice> => this.#choiceIn(await parts.engine.get(choiceKey))
    this.#parts = parts
    this.origins = new OriginTable(parts, {
      hasAny: async () => (await choice()).buckets.length > 0,
      current: async () => {
        const { current, buckets } = await choice()
        const bucket = buckets.find(({ name }) => name === current)
        return bucket && { store: await this.#storeNamed(current), marker: bucket.marker }
      },
    })
  }

  /**
   * Makes all members store new contents at this address. Returns the choice that it has replaced, if there was one.
   * @param address - `database`, `disks`, or that of a bucket.
   * @throws CardumenError `option-invalid`.
   */
  async choose(address: string): Promise<string | undefined> {
    const { engine, crypto } = this.#parts
    if (address === 'database' && engine.objectStore === undefined)
      throw new CardumenError('option-invalid', 'Only a system in PostgreSQL can keep its contents in the database.', {
        hint: 'Choose "disks", or a bucket such as s3://bucket/prefix.',
      })
    const store = address === 'database' || address === 'disks' ? undefined : await this.#openBucket(address)
    const current = store?.name ?? address
    for (;;) {
      const entry = await engine.get(choiceKey)
      const before = this.#choiceIn(entry)
      const known = before.buckets.find(({ name }) => name === current)
      if (before.current === current && (store === undefined || known?.address === address)) return undefined
      const marker = known?.marker ?? `cardumen-${crypto.randomBytes(8).toHex()}`
      if (known === undefined) await store?.put(marker, markerBytes)
      if (store !== undefined) await checkMarker(store, marker)
      if (store !== undefined && before.buckets.length === 0) await this.origins.begin()
      const buckets = before.buckets.filter((each) => each !== known)
      if (store !== undefined) buckets.push({ name: current, address, marker })
      const { succeeded } = await engine.transact({
        conditions: [unchanged(choiceKey, entry)],
        then: [{ kind: 'put', key: choiceKey, value: encodeRow({ current, buckets }) }, inUseMark(sharedStoreFeature)],
      })
      if (succeeded) return entry === undefined || before.current === current ? undefined : before.current
      if (known === undefined) await store?.remove(marker)
    }
  }

  /** Where new contents go: `database`, `disks`, or the name of a bucket. */
  async current(): Promise<string> {
    return this.#choiceIn(await this.#parts.engine.get(choiceKey)).current
  }

  /** The store for new contents. Undefined if they go to the hosts' disks. */
  async target(): Promise<ObjectStore | undefined> {
    const current = await this.current()
    if (current === 'disks') return undefined
    if (current !== 'database') await this.origins.settle()
    return await this.#storeNamed(current)
  }

  /** Like `target`, and also looks for these bytes, so that both reads share a request. Pass the results to `addBytes`. */
  async targetFor(bytes: Uint8Array): Promise<readonly [ObjectStore | undefined, Sought?]> {
    if (this.#choice?.current === 'disks') return [await this.target()]
    const digest = await this.#parts.hashes.digestOf(bytes)
    return await Promise.all([this.target(), this.#seek(digest)])
  }

  /** The caller must pass the upload to `add`, or discard it. @param store - the result of `target`. */
  openUpload(store: ObjectStore, signal?: Signal, digest?: string): Upload {
    return new Upload(this.#parts, store, this.origins.latest?.own.at(-1)?.prefix ?? '', signal, digest)
  }

  /**
   * Stores bytes, unless this database has them intact in the store, and commits the caller's rows. Returns undefined
   * if a condition of the rows fails.
   * @throws CardumenError `digest-mismatch`.
   */
  async addBytes(
    store: ObjectStore,
    bytes: Uint8Array,
    options: AddOptions,
    known?: Sought,
  ): Promise<ContentReference | undefined> {
    const { digest, entry } = known ?? (await this.#seek(await this.#parts.hashes.digestOf(bytes)))
    const reference = { digest, sizeBytes: bytes.length }
    checkDigest(digest, options.expectedDigest)
    const found = entry && decodeLocation(entry)
    if (entry && found && this.#isOwnIn(store, found) && (await this.isIntact(found, options.signal)))
      if (await this.#keep(entry, options.rowsOf(reference))) return reference
    return await this.#commit(this.openUpload(store, options.signal, digest), [bytes], options, entry)
  }

  /**
   * Like `addBytes`, but leaves the last transaction to the caller. Undefined, with nothing written, unless contents go to
   * the database and these bytes are new or intact there.
   */
  async prepare(bytes: Uint8Array, rowsOf: AddOptions['rowsOf']): Promise<Prepared | undefined> {
    const { engine, hashes } = this.#parts
    const store = engine.objectStore
    if (store === undefined || (this.#choice?.current ?? 'database') !== 'database') return undefined
    const digest = await hashes.digestOf(bytes)
    const key = locationPrefix + digest
    const known = bytes.length === 0 ? this.#empty : undefined
    const [choice, entry] = known ?? (await Promise.all([engine.get(choiceKey), engine.get(key)]))
    if (known === undefined && this.#choiceIn(choice).current !== 'database') return undefined
    const { conditions = [], then } = rowsOf({ digest, sizeBytes: bytes.length })
    const rows = { conditions: [unchanged(choiceKey, choice), unchanged(key, entry), ...conditions], then }
    if (entry === undefined) return await this.#prepareUpload(store, bytes, rows)
    const found = decodeLocation(entry)
    if (known === undefined && !(this.#isOwnIn(store, found) && (await this.isIntact(found)))) return undefined
    if (bytes.length === 0) this.#empty = [choice, entry]
    const onRefused = (): void => {
      this.#empty = undefined
    }
    return { ...rows, then: [{ kind: 'put', key, value: entry.value }, ...then], onRefused }
  }

  /** Like `addBytes`. It appends the pieces, and ends the upload whatever the outcome. */
  add(
    upload: Upload,
    pieces: Iterable<Uint8Array> | AsyncIterable<Uint8Array>,
    options: AddOptions,
  ): Promise<ContentReference | undefined> {
    return this.#commit(upload, pieces, options, 'unread')
  }

  /**
   * Stores a content whose reference exists already, as after a restore. False, without reading the pieces, if new contents go
   * to the hosts' disks.
   * @throws CardumenError `digest-mismatch`.
   */
  async write(digest: string, pieces: Iterable<Uint8Array> | AsyncIterable<Uint8Array>): Promise<boolean> {
    const store = await this.target()
    if (store === undefined) return false
    await this.add(this.openUpload(store), pieces, { expectedDigest: digest, rowsOf: () => ({ then: [] }) })
    return true
  }

  /** Undefined for a content that is in no shared store. */
  async locate(digest: string): Promise<Location | undefined> {
    const entry = await this.#parts.engine.get(locationPrefix + digest)
    const location = entry && decodeLocation(entry)
    return location !== undefined && this.#hasStore(location.store) ? location : undefined
  }

  /** Like `locate`, for many contents. The keys of the result are digests. */
  async locateAll(digests: readonly string[]): Promise<Map<string, Location>> {
    const keys = [...new Set(digests)].map((digest) => locationPrefix + digest)
    const locations = (await entriesAt(this.#parts.engine, keys)).map(decodeLocation)
    return new Map(locations.filter(({ store }) => this.#hasStore(store)).map((each) => [each.digest, each]))
  }

  /**
   * Yields the blocks from `first` up to, but not including, `end`, each compared with its checksum.
   * @throws CardumenError `content-missing`.
   */
  async *blocks(
    location: Location,
    first = 0,
    end = blockCountOf(location.sizeBytes),
    signal?: Signal,
  ): AsyncGenerator<Uint8Array> {
    const source = { location }
    yield* readAhead(first, end, (index) => this.#block(source, index, signal), signal)
  }

  /** Like `blocks`, but it remembers them for a while, and does not read ahead. */
  async *cachedBlocks(location: Location, first: number, end: number, signal?: Signal): AsyncGenerator<Uint8Array> {
    for (let index = first; index < end; index++) {
      const key = `${location.digest} ${index}`
      const block = this.#cached.get(key) ?? (await this.#block({ location }, index, signal))
      this.#cached.set(key, block)
      yield new Uint8Array(block)
    }
  }

  /** Reads a content into memory, and compares it with its SHA-256. @throws CardumenError `content-missing`. */
  async whole(location: Location, signal?: Signal): Promise<Uint8Array> {
    const bytes = new Uint8Array(location.sizeBytes)
    let index = 0
    for await (const block of this.blocks(location, 0, undefined, signal)) bytes.set(block, blockBytes * index++)
    if ((await this.#parts.hashes.digestOf(bytes)) !== location.digest) throw lost(location, 'damaged')
    return bytes
  }

  /** Like `whole`, for small contents in the database, in one request. The others, and damaged ones, are left out. */
  async wholeAll(locations: readonly Location[]): Promise<Map<string, Uint8Array>> {
    const { engine, hashes } = this.#parts
    const wanted = locations.filter(({ store }) => store === engine.objectStore?.name)
    const objects =
      wanted.length === 0 ? undefined : await engine.objectStore?.readAll?.(wanted.map(({ object }) => object))
    const intact = new Map<string, Uint8Array>()
    for (const { object, digest } of wanted) {
      const bytes = objects?.get(object)
      if (bytes !== undefined && (await hashes.digestOf(bytes)) === digest) intact.set(digest, bytes)
    }
    return intact
  }

  /** Compares a content with its SHA-256, in bounded memory. */
  async isIntact(location: Location, signal?: Signal): Promise<boolean> {
    const hash = this.#parts.hashes.newHash()
    const read = async (): Promise<boolean> => {
      for await (const block of this.blocks(location, 0, undefined, signal)) hash.update(block)
      return hash.digest() === location.digest
    }
    return await read().catch(recoverWith(false, 'content-missing'))
  }

  /** Whether the last block is intact, which shows that the object exists and is not cut short. */
  hasEnd(location: Location): Promise<boolean> {
    const last = this.blocks(location, Math.max(0, blockCountOf(location.sizeBytes) - 1))
    return last.next().then(() => true, recoverWith(false, 'content-missing'))
  }

  /**
   * Removes an object that its row marks for removal, and then the row. An object of another database is not removed.
   * Its row also stays for as long as this database may turn out to be the replacement of the other.
   */
  async remove(loose: LooseObject, origins?: Origins): Promise<void> {
    const { store, object, upload } = loose
    const standing = store === 'database' ? 'own' : (origins ?? (await this.origins.settle())).standingOf(loose)
    if (standing === 'inherited') return
    if (standing === 'own' && this.#hasStore(store)) await (await this.#storeNamed(store)).remove(object, upload)
    await this.#parts.engine.delete(loosePrefix + object)
  }

  /**
   * Finishes the upload and makes it the content's location. It replaces the previous object, which may be damaged. If
   * another writer has committed an object meanwhile, that object is used instead.
   * @param seen - the row of the location, as it was before the upload.
   */
  async #commit(
    upload: Upload,
    pieces: Iterable<Uint8Array> | AsyncIterable<Uint8Array>,
    options: AddOptions,
    seen: Entry | undefined | 'unread',
  ): Promise<ContentReference | undefined> {
    const { engine } = this.#parts
    try {
      for await (const piece of pieces) await upload.append(piece)
      const location = await upload.finish(options.expectedDigest)
      const reference = { digest: location.digest, sizeBytes: location.sizeBytes }
      const put = putLocation(location)
      const looseKey = loosePrefix + upload.object
      const rows = options.rowsOf(reference)
      let before = seen === 'unread' ? await engine.get(put.key) : seen
      for (;;) {
        throwIfCancelled(options.signal)
        const old = before && decodeLocation(before)
        const replaced = old === undefined ? [] : [looseAfterReplacement(old, this.#parts.clock.wallMs())]
        const { isKept } = upload
        upload.mayBeInUse = true
        const { succeeded, reads } = await engine.transact({
          conditions: [isKept, unchanged(put.key, before), ...(rows.conditions ?? [])],
          then: [put, { kind: 'delete', key: looseKey }, ...replaced.map(putLoose), ...rows.then],
          otherwise: [put.key, looseKey].map((key): Operation => ({ kind: 'get', key })),
        })
        if (succeeded) {
          for (const object of replaced.filter(({ atMs }) => atMs === undefined))
            await this.remove(object).catch(reportAs(engine, 'remove a replaced object', anyOutage))
          return reference
        }
        const [now, loose] = reads
        upload.mayBeInUse = isSame(now, put)
        if (isKept.kind !== 'value' || !isSame(loose, { value: isKept.equals })) throw uploadExpired()
        if (isSame(now, before)) return undefined
        if (now !== undefined && this.#isOwnIn(upload.store, decodeLocation(now)) && (await this.#keep(now, rows)))
          return reference
        before = now
      }
    } finally {
      await upload.discard()
    }
  }

  async #prepareUpload(store: ObjectStore, bytes: Uint8Array, rows: Prepared): Promise<Prepared> {
    // A sweep may have claimed an old reservation.
    while (this.#reserved[0]?.isRowDue === true) await this.#reserved.shift()?.discard()
    const upload = this.#reserved.shift() ?? this.openUpload(store)
    try {
      await upload.append(bytes)
      const location = putLocation(await upload.finish())
      const next = this.openUpload(store)
      const reservation = next.nextRow()
      return {
        conditions: [upload.isKept, ...reservation.conditions, ...rows.conditions],
        then: [location, { kind: 'delete', key: loosePrefix + upload.object }, ...reservation.then, ...rows.then],
        onCommitted: () => void this.#reserved.push(next),
        onRefused: () => upload.discard(),
      }
    } catch (error) {
      await upload.discard()
      throw error
    }
  }

  async #seek(digest: string): Promise<Sought> {
    return { digest, entry: await this.#parts.engine.get(locationPrefix + digest) }
  }

  /** A new reference must not rely on an object that another database may remove. */
  #isOwnIn(store: ObjectStore, location: Location): boolean {
    return location.store === store.name && (this.origins.latest?.standingOf(location) ?? 'own') === 'own'
  }

  /** Commits the rows for a location that exists. False if it has changed, or a condition of the rows fails. */
  async #keep({ key, value }: Entry, { conditions = [], then }: Transaction): Promise<boolean> {
    const { succeeded } = await this.#parts.engine.transact({
      conditions: [unchanged(key, { value }), ...conditions],
      then: [{ kind: 'put', key, value }, ...then],
    })
    return succeeded
  }

  /** Follows the content if another writer has replaced its object, and reads a damaged block twice. */
  async #block(source: { location: Location }, index: number, signal: Signal | undefined): Promise<Uint8Array> {
    let isRepeated = false
    for (;;) {
      const { location } = source
      const { object, sums, digest } = location
      const sizeBytes = sizeOfBlock(location.sizeBytes, index)
      const bytes = await (await this.#storeNamed(location.store)).read(object, index * blockBytes, sizeBytes, signal)
      const sum = new DataView(sums.buffer, sums.byteOffset).getUint32(4 * index)
      if (bytes?.length === sizeBytes && this.#parts.hashes.checksumOf(bytes) === sum) return bytes
      const now = await this.locate(digest)
      if (now === undefined || (now.object === object && (isRepeated || bytes === undefined))) {
        if (bytes !== undefined) throw lost(location, 'damaged')
        const isOwn = location.store === 'database' || (await this.origins.describe()).standingOf(location) === 'own'
        throw lost(location, 'missing', isOwn ? '' : ' This database is a copy, and its original may have removed it.')
      }
      isRepeated = now.object === object
      source.location = now
    }
  }

  /** A system that was copied from PostgreSQL to another engine may still have rows about the database. */
  #hasStore(name: string): boolean {
    return name !== 'database' || this.#parts.engine.objectStore !== undefined
  }

  #choiceIn(entry: Entry | undefined): Choice {
    const { current = 'database', buckets = [] } = entry === undefined ? {} : (decodeRow(entry) as Partial<Choice>)
    this.#choice = { current: this.#hasStore(current) ? current : 'disks', buckets }
    return this.#choice
  }

  async #storeNamed(name: string): Promise<ObjectStore> {
    const { engine } = this.#parts
    if (name === engine.objectStore?.name) return engine.objectStore
    const isNamed = (bucket: Bucket): boolean => bucket.name === name
    const bucket =
      this.#choice?.buckets.find(isNamed) ?? this.#choiceIn(await engine.get(choiceKey)).buckets.find(isNamed)
    if (bucket === undefined) throw new CardumenError('state-damaged', `The row ${choiceKey} does not list ${name}.`)
    const open = async (): Promise<ObjectStore> => checkMarker(await this.#openBucket(bucket.address), bucket.marker)
    if (!this.#buckets.has(bucket.address)) this.#buckets.set(bucket.address, new Lazy(open))
    return await (this.#buckets.get(bucket.address) as Lazy<ObjectStore>).get()
  }

  #openBucket(address: string): Promise<ObjectStore> {
    const { openBucket, closed } = this.#parts
    if (openBucket !== undefined) return openBucket(address, closed)
    throw new CardumenError('operation-unsupported', 'A simulated member has no buckets.')
  }
}

/** Checks that this is the system's bucket. Members with different endpoints could not read each other's objects. */
async function checkMarker(store: ObjectStore, marker: string): Promise<ObjectStore> {
  if ((await store.read(marker, 0, markerBytes.length)) !== undefined) return store
  throw new CardumenError('store-failed', `${store.name} lacks the object ${marker}, which this system put there.`, {
    hint: 'Give this process the same endpoint as the other members. If the bucket was emptied, choose a new prefix.',
  })
}

/** An object in a bucket waits for the grace. One in the database is restored with it. */
function looseAfterReplacement({ store, object, digest }: Location, atMs: number): LooseObject {
  return store === 'database' ? { store, object } : { store, object, atMs, replacedFor: digest }
}

function isSame(left: Pick<Entry, 'value'> | undefined, right: Pick<Entry, 'value'> | undefined): boolean {
  return left === undefined || right === undefined ? left === right : equalBytes(left.value, right.value)
}

function lost({ digest, store, object }: Location, state: 'damaged' | 'missing', why = ''): CardumenError {
  const place = store === 'database' ? 'the database' : store
  return new CardumenError(
    'content-missing',
    `The content ${digest} is ${state} in ${place} (object ${object}).${why}`,
    {
      hint: 'Put the file again, or restore a backup.',
    },
  )
}
