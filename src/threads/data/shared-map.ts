/**
 * A hash map of fixed capacity in shared memory. Keys are numbers or short strings; values are numbers or bytes of
 * limited length.
 *
 * Any number of threads can read and write at once without blocking, and never see a partly written key or value;
 * `map-segments.ts` explains how. A thread that dies during a `set` costs the map at most one record and one key of its
 * capacity. Each method is atomic. `update` computes a new value from the current one and tries again if that has
 * changed meanwhile. The map does not grow: a new key in a full map is refused with `capacity-reached`.
 */
import { CardumenError } from '../../base/cardumen-error.ts'
import { checkCount, checkOptionNames } from '../../base/option-checks.ts'
import { type Packed, pack, type Shareable } from '../sending/shareable.ts'
import { claimMemory, HEADER_BYTES, type Placement } from './claimed-memory.ts'
import { type Cell, type KeysOf, keyCell, type ValuesOf, valueCell } from './map-cells.ts'
import { type Found, hashOf, MapSegments, RECORD_PREFIX_BYTES } from './map-segments.ts'
import { RecordPool } from './record-pool.ts'

/** The capacity of a `SharedMap`, and the kinds of its keys and values. */
export interface MapOptions<K extends KeysOf, V extends ValuesOf> extends Placement {
  /** The most keys that the map can hold, at least 1. */
  readonly capacity: number
  /** Numbers, or strings of at most this many bytes in UTF-8. */
  readonly keys: K
  /** Numbers, or `Uint8Array`s of at most this many bytes. */
  readonly values: V
}

/** The TypeScript types that the options stand for. */
export type KeyOf<K extends KeysOf> = K extends 'numbers' ? number : string
/** The JavaScript type of a `SharedMap`'s values. */
export type MapValueOf<V extends ValuesOf> = V extends 'numbers' ? number : Uint8Array

type SharedMapState = MapOptions<KeysOf, ValuesOf>

const capacityMax = 4_194_304

/** The header word that counts the keys in the map and those being added. */
const RESERVED = 2

/** A hash map of fixed capacity in shared memory. */
export class SharedMap<K extends KeysOf = KeysOf, V extends ValuesOf = ValuesOf> implements Shareable {
  readonly capacity: number
  readonly #state: SharedMapState
  readonly #keyCell: Cell<number | string>
  readonly #valueCell: Cell<number | Uint8Array>
  readonly #header: Int32Array<SharedArrayBuffer>
  readonly #segments: MapSegments
  readonly #records: RecordPool
  /** Offset of the value in its record, in bytes. */
  readonly #valueAt: number
  /** True while the `change` function of an update runs. */
  #isUpdating = false

  /** @throws CardumenError `option-invalid`, `memory-too-small` */
  constructor(options: MapOptions<K, V>) {
    checkOptionNames('SharedMap', options, ['capacity', 'keys', 'values', 'memory', 'offsetBytes'])
    const { capacity, keys, values } = options
    const sizeBytes = SharedMap.bytesNeeded(options)
    this.capacity = capacity
    this.#keyCell = keyCell(keys)
    this.#valueCell = valueCell(values)
    this.#valueAt = RECORD_PREFIX_BYTES + this.#keyCell.cellBytes
    const layout = `map of ${JSON.stringify([capacity, keys, values])}`
    const { memory, offsetBytes } = claimMemory(options, layout, sizeBytes)
    this.#state = { capacity, keys, values, memory, offsetBytes }
    this.#header = new Int32Array(memory, offsetBytes, HEADER_BYTES / 4)
    const segmentsAt = offsetBytes + HEADER_BYTES
    const recordsAt = segmentsAt + MapSegments.bytesNeeded(capacity)
    this.#records = new RecordPool(memory, recordsAt, capacity, this.#valueAt + this.#valueCell.cellBytes)
    this.#segments = new MapSegments(memory, segmentsAt, capacity, this.#records)
  }

  /** Bytes that a map needs when it is placed in existing memory. */
  static bytesNeeded({ capacity, keys, values }: Omit<MapOptions<KeysOf, ValuesOf>, keyof Placement>): number {
    checkCount('capacity', capacity, 1, capacityMax)
    const recordBytes = RECORD_PREFIX_BYTES + keyCell(keys).cellBytes + valueCell(values).cellBytes
    return HEADER_BYTES + MapSegments.bytesNeeded(capacity) + RecordPool.bytesNeeded(capacity, recordBytes)
  }

  /** Number of keys; another thread may change it at any time. Takes longer for a larger capacity. */
  get size(): number {
    return this.#segments.keys
  }

  /**
   * Returns a copy of the value.
   * @throws CardumenError `too-large`, `option-invalid` if `key` cannot be a key of this map
   */
  get(key: KeyOf<K>): MapValueOf<V> | undefined {
    const keyBytes = this.#keyCell.encode(key)
    const hash = hashOf(this.#keyCell.words, keyBytes)
    for (;;) {
      const found = this.#segments.search(hash, this.#keyCell.words, keyBytes)
      const valueBytes = found.bucket === -1 ? -1 : this.#copyValue(this.#segments.recordIn(found.bucket))
      if (!this.#segments.isUnchanged(found.segment, found.sequence)) continue
      return valueBytes === -1 ? undefined : (this.#valueCell.decode(valueBytes) as MapValueOf<V>)
    }
  }

  has(key: KeyOf<K>): boolean {
    const keyBytes = this.#keyCell.encode(key)
    const hash = hashOf(this.#keyCell.words, keyBytes)
    for (;;) {
      const found = this.#segments.search(hash, this.#keyCell.words, keyBytes)
      if (this.#segments.isUnchanged(found.segment, found.sequence)) return found.bucket !== -1
    }
  }

  /** @throws CardumenError `capacity-reached`, `too-large`, `option-invalid` */
  set(key: KeyOf<K>, value: MapValueOf<V>): this {
    this.#requireNoUpdate()
    const keyBytes = this.#keyCell.encode(key)
    const valueBytes = this.#valueCell.encode(value)
    const hash = hashOf(this.#keyCell.words, keyBytes)
    for (;;) {
      const found = this.#segments.search(hash, this.#keyCell.words, keyBytes)
      if (this.#commit(found, keyBytes, valueBytes)) return this
    }
  }

  /**
   * Computes a new value from the current one with `change`, stores it atomically and returns it. If `change` returns
   * undefined, nothing is stored. If another thread changed the value meanwhile, `change` is called again, so it should
   * only compute. It may read this map but not change it, since its own change would cause a retry every time.
   * @throws CardumenError `capacity-reached`, `too-large`, `option-invalid` if `change` changes the map
   */
  update(
    key: KeyOf<K>,
    change: (value: MapValueOf<V> | undefined) => MapValueOf<V> | undefined,
  ): MapValueOf<V> | undefined {
    this.#requireNoUpdate()
    for (;;) {
      const keyBytes = this.#keyCell.encode(key)
      const hash = hashOf(this.#keyCell.words, keyBytes)
      const found = { ...this.#segments.search(hash, this.#keyCell.words, keyBytes) }
      const oldBytes = found.bucket === -1 ? -1 : this.#copyValue(this.#segments.recordIn(found.bucket))
      if (!this.#segments.isUnchanged(found.segment, found.sequence)) continue
      const next = this.#compute(
        change,
        oldBytes === -1 ? undefined : (this.#valueCell.decode(oldBytes) as MapValueOf<V>),
      )
      if (next === undefined) return undefined
      // `change` may have read this map and thereby overwritten the cells.
      this.#keyCell.encode(key)
      if (this.#commit(found, keyBytes, this.#valueCell.encode(next))) return next
    }
  }

  /** Removes the key. Returns whether it was in the map. */
  delete(key: KeyOf<K>): boolean {
    this.#requireNoUpdate()
    const keyBytes = this.#keyCell.encode(key)
    const hash = hashOf(this.#keyCell.words, keyBytes)
    for (;;) {
      const found = this.#segments.search(hash, this.#keyCell.words, keyBytes)
      if (found.bucket === -1) {
        if (this.#segments.isUnchanged(found.segment, found.sequence)) return false
        continue
      }
      const record = this.#segments.recordIn(found.bucket)
      if (!this.#segments.remove(found)) continue
      Atomics.sub(this.#header, RESERVED, 1)
      this.#records.giveBack(record)
      return true
    }
  }

  /**
   * Iterates over the entries. Each entry is consistent, but they are not read at the same moment: an entry added or
   * removed during the iteration may be missing or included, and one that is removed and added again may appear twice.
   */
  *entries(): IterableIterator<[KeyOf<K>, MapValueOf<V>]> {
    for (let at = 0; at < this.#segments.count; at++) {
      const segment = this.#segments.segment(at)
      for (const bucket of this.#segments.buckets(segment)) {
        const entry = this.#entry(segment, bucket)
        if (entry !== undefined) yield entry
      }
    }
  }

  [Symbol.iterator](): IterableIterator<[KeyOf<K>, MapValueOf<V>]> {
    return this.entries()
  }

  [pack](): Packed {
    return { kind: 'sharedMap', state: this.#state }
  }

  #compute<T>(change: (value: T | undefined) => T | undefined, value: T | undefined): T | undefined {
    this.#isUpdating = true
    try {
      return change(value)
    } finally {
      this.#isUpdating = false
    }
  }

  #requireNoUpdate(): void {
    if (this.#isUpdating)
      throw new CardumenError('option-invalid', 'the function passed to update() must not change the map')
  }

  /** Stores the contents of the cells. Returns false if the segment has changed since the search. */
  #commit(found: Found, keyBytes: number, valueBytes: number): boolean {
    const isNew = found.bucket === -1
    if (isNew && (found.free === -1 || !this.#reserve())) {
      // Another thread may have added the same key meanwhile; then there is room.
      if (this.#segments.isUnchanged(found.segment, found.sequence)) throw this.#full()
      return false
    }
    const old = isNew ? undefined : this.#segments.recordIn(found.bucket)
    const record = this.#records.take()
    if (record !== undefined) {
      this.#fill(record, keyBytes, valueBytes)
      if (this.#segments.put(found, record)) {
        if (old !== undefined) this.#records.giveBack(old)
        return true
      }
      this.#records.giveBack(record)
    }
    if (isNew) Atomics.sub(this.#header, RESERVED, 1)
    if (record === undefined) throw this.#full()
    return false
  }

  /** Reserves capacity for one more key. Returns false if the map is full. */
  #reserve(): boolean {
    if (Atomics.add(this.#header, RESERVED, 1) < this.capacity) return true
    Atomics.sub(this.#header, RESERVED, 1)
    return false
  }

  #fill(record: number, keyBytes: number, valueBytes: number): void {
    const { words } = this.#records
    const first = record >> 2
    words[first] = keyBytes
    words[first + 1] = valueBytes
    copyWords(this.#keyCell.words, 0, words, (record + RECORD_PREFIX_BYTES) >> 2, this.#keyCell.words.length)
    copyWords(this.#valueCell.words, 0, words, (record + this.#valueAt) >> 2, this.#valueCell.words.length)
  }

  /**
   * Copies a value into its cell and returns its length. The record may have been reused by another thread, so the
   * length is limited to the cell's size.
   */
  #copyValue(record: number): number {
    const { words } = this.#records
    copyWords(words, (record + this.#valueAt) >> 2, this.#valueCell.words, 0, this.#valueCell.words.length)
    return Math.min((words[(record >> 2) + 1] as number) >>> 0, this.#valueCell.cellBytes)
  }

  #entry(segment: number, bucket: number): [KeyOf<K>, MapValueOf<V>] | undefined {
    const key = this.#keyCell
    for (;;) {
      const sequence = this.#segments.restingSequence(segment)
      const isThere = this.#segments.isOccupied(bucket)
      const record = this.#segments.recordIn(bucket)
      const keyBytes = Math.min((this.#records.words[record >> 2] as number) >>> 0, key.cellBytes)
      copyWords(this.#records.words, (record + RECORD_PREFIX_BYTES) >> 2, key.words, 0, key.words.length)
      const valueBytes = this.#copyValue(record)
      if (!this.#segments.isUnchanged(segment, sequence)) continue
      if (!isThere) return undefined
      return [key.decode(keyBytes) as KeyOf<K>, this.#valueCell.decode(valueBytes) as MapValueOf<V>]
    }
  }

  #full(): CardumenError {
    return new CardumenError(
      'capacity-reached',
      `the map has no room for another key: it has ${this.size}, and its capacity is ${this.capacity}`,
    )
  }
}

/** Rebuilds the map in the thread that received it. */
export function unpackSharedMap(state: SharedMapState): SharedMap<KeysOf, ValuesOf> {
  return new SharedMap(state)
}

function copyWords(from: Int32Array, start: number, to: Int32Array, at: number, count: number): void {
  for (let word = 0; word < count; word++) to[at + word] = from[start + word] as number
}
