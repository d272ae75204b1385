/**
 * A bounded queue in shared memory, for any number of producers and consumers.
 *
 * Numbers are stored in a `NumberQueue`, whose file explains why a terminated thread cannot block it. For bytes and
 * values that queue holds positions of records: a producer fills a record that no other thread knows of yet, and then
 * puts its position into the queue. Items of one producer come out in the order in which it put them. If a thread dies
 * while taking or putting an item, that item and one record are lost; there are 64 spare records.
 */
import { deserializeValue, serializeValue } from '../sending/serialized.ts'
import { CardumenError, invalidOption } from '../../base/cardumen-error.ts'
import { checkBytes, checkCount, checkOptionalNumber, checkOptionNames } from '../../base/option-checks.ts'
import { isShareable, pack, type Packed, type Shareable } from '../sending/shareable.ts'
import { assertMayBlock } from '../waiting/block.ts'
import { type AsyncWaitOptions, checkWaitOptions, deadlineOf, type WaitOptions } from '../waiting/wait-options.ts'
import { aligned, claimMemory, HEADER_BYTES, LINE_BYTES, type Region, type Placement } from './claimed-memory.ts'
import { Doorbell } from './shared-doorbell.ts'
import { NumberQueue, slotsFor } from './number-queue.ts'
import { RecordPool } from './record-pool.ts'

/** The options of a `BoundedQueue`. */
export interface QueueOptions extends Placement {
  /** Number of slots, at least 2; rounded up to a power of two. */
  readonly capacity?: number
}

type QueueOf = 'numbers' | 'bytes' | 'values'

interface QueueState extends Region {
  readonly of: QueueOf
  readonly bytesMax: number
  readonly capacity: number
}

const defaultCapacity = 1_024
const itemBytesMax = 16_777_216
const capacityMax = 16_777_216

/** Indexes of words, each on its own cache line. */
const line = LINE_BYTES / 4
const ITEMS_BELL = line
const ROOM_BELL = 2 * line
const CLOSED = 3 * line
const PREFIX_BYTES = HEADER_BYTES + 3 * LINE_BYTES
/** Each record starts with its length. */
const RECORD_PREFIX_BYTES = 8

/** A queue in shared memory for any number of threads. */
export class BoundedQueue<T = unknown> implements Shareable {
  readonly capacity: number
  readonly #of: QueueOf
  /** The largest encoded item; 0 for numbers. */
  readonly #bytesMax: number
  readonly #words: Int32Array<SharedArrayBuffer>
  readonly #queue: NumberQueue
  /** Only for bytes and values. */
  readonly #records: RecordPool | undefined
  readonly #itemsBell: Doorbell
  readonly #roomBell: Doorbell

  private constructor(of: QueueOf, bytesMax: number, options: QueueOptions) {
    checkOptionNames('BoundedQueue', options, ['capacity', 'memory', 'offsetBytes'])
    if (of !== 'numbers') checkCount(of === 'bytes' ? 'bytesMax' : 'valueBytesMax', bytesMax, 1, itemBytesMax)
    this.#of = of
    this.#bytesMax = bytesMax
    this.capacity = capacityOf(options)
    const layout = `queue of ${JSON.stringify([this.capacity, of, bytesMax])}`
    const { memory, offsetBytes } = claimMemory(options, layout, sizeOf(this.capacity, bytesMax))
    this.#words = new Int32Array(memory, offsetBytes, PREFIX_BYTES / 4)
    this.#queue = new NumberQueue(memory, offsetBytes + PREFIX_BYTES, this.capacity)
    if (of !== 'numbers') {
      const start = offsetBytes + PREFIX_BYTES + NumberQueue.bytesNeeded(this.capacity)
      this.#records = new RecordPool(memory, start, this.capacity, recordBytesOf(bytesMax))
    }
    this.#itemsBell = new Doorbell(this.#words, ITEMS_BELL, 'an item of a queue')
    this.#roomBell = new Doorbell(this.#words, ROOM_BELL, 'room in a queue')
  }

  static ofNumbers(options: QueueOptions = {}): BoundedQueue<number> {
    return new BoundedQueue<number>('numbers', 0, options)
  }

  /** Messages of at most `bytesMax` bytes. `take` returns a copy. */
  static ofBytes(bytesMax: number, options: QueueOptions = {}): BoundedQueue<Uint8Array> {
    return new BoundedQueue<Uint8Array>('bytes', bytesMax, options)
  }

  /** Any value that structured clone supports, of at most `valueBytesMax` bytes when serialized. */
  static ofValues<T>(valueBytesMax: number, options: QueueOptions = {}): BoundedQueue<T> {
    return new BoundedQueue<T>('values', valueBytesMax, options)
  }

  /** Bytes that a queue needs when it is placed in existing memory. `bytesMax` is undefined for numbers. */
  static bytesNeeded(capacity: number, bytesMax?: number): number {
    checkOptionalNumber('bytesMax', bytesMax, { kind: 'count' })
    return sizeOf(capacityOf({ capacity }), bytesMax)
  }

  /** Number of items; another thread may change it at any time. */
  get size(): number {
    return this.#queue.size
  }

  get isClosed(): boolean {
    return Atomics.load(this.#words, CLOSED) !== 0
  }

  /**
   * Puts an item at the end. Returns false if the queue is full.
   * @throws CardumenError `closed`, `too-large`, `cannot-travel`, `option-invalid`
   */
  tryPut(item: T): boolean {
    return this.#tryPutEncoded(this.#encode(item))
  }

  /**
   * Takes the first item. Returns undefined if the queue is empty (or if the item itself is undefined).
   * @throws CardumenError `closed` if the queue is closed and empty
   */
  tryTake(): T | undefined {
    const taken = this.#tryTakeEncoded()
    return taken === undefined ? undefined : this.#decode(taken)
  }

  /**
   * Blocks until there is room. Only in threads.
   * @throws CardumenError `would-block`, `timed-out`, `interrupted`, as `tryPut`
   */
  put(item: T, options: WaitOptions = {}): void {
    checkWaitOptions(options)
    assertMayBlock('BoundedQueue.put', 'queue.putAsync()')
    deadlineOf(options)
    const encoded = this.#encode(item)
    this.#roomBell.waitFor(() => this.#tryPutEncoded(encoded) || undefined, options)
  }

  /**
   * Blocks until there is an item. Only in threads.
   * @throws CardumenError `would-block`, `timed-out`, `interrupted`, `closed`
   */
  take(options: WaitOptions = {}): T {
    checkWaitOptions(options)
    assertMayBlock('BoundedQueue.take', 'queue.takeAsync()')
    deadlineOf(options)
    const taken = this.#itemsBell.waitFor(() => this.#tryTakeEncoded(), options)
    return this.#decode(taken)
  }

  /**
   * Puts the item as it is at the time of the call; later changes to it have no effect.
   * @throws CardumenError `timed-out`, `cancelled`, as `tryPut`
   */
  async putAsync(item: T, options: AsyncWaitOptions = {}): Promise<void> {
    checkWaitOptions(options)
    const encoded = this.#encode(item)
    const kept = typeof encoded === 'number' ? encoded : new Uint8Array(encoded)
    await this.#roomBell.waitForAsync(() => this.#tryPutEncoded(kept) || undefined, options)
  }

  /** @throws CardumenError `timed-out`, `cancelled`, `closed` */
  async takeAsync(options: AsyncWaitOptions = {}): Promise<T> {
    checkWaitOptions(options)
    const taken = await this.#itemsBell.waitForAsync(() => this.#tryTakeEncoded(), options)
    return this.#decode(taken)
  }

  /**
   * Closes the queue; any thread may do so. From then on putting fails with `closed`. Remaining items can still be
   * taken; after that, taking fails with `closed` too. A put in progress during the close may still succeed without its
   * item ever being taken.
   */
  close(): void {
    Atomics.store(this.#words, CLOSED, 1)
    this.#itemsBell.ring()
    this.#roomBell.ring()
  }

  [pack](): Packed {
    const { buffer: memory, byteOffset: offsetBytes } = this.#words
    const state: QueueState = { of: this.#of, bytesMax: this.#bytesMax, capacity: this.capacity, memory, offsetBytes }
    return { kind: 'boundedQueue', state }
  }

  /** Items are encoded before the queue is touched and decoded from a copy, so it only moves numbers and bytes. */
  #encode(item: T): number | Uint8Array {
    if (this.#of === 'numbers') {
      if (typeof item !== 'number') throw invalidOption('The item', item, 'a number')
      return item
    }
    const bytes = this.#of === 'values' ? serialized(item) : item
    checkBytes('An item of this queue', bytes, this.#bytesMax)
    return bytes
  }

  #decode(encoded: number | Uint8Array): T {
    return (this.#of === 'values' ? deserializeValue(encoded as Uint8Array) : encoded) as T
  }

  #tryPutEncoded(encoded: number | Uint8Array): boolean {
    if (this.isClosed) throw closed()
    if (!(typeof encoded === 'number' ? this.#queue.tryPut(encoded) : this.#tryPutBytes(encoded))) return false
    this.#itemsBell.ring()
    return true
  }

  #tryPutBytes(encoded: Uint8Array): boolean {
    const records = this.#records as RecordPool
    if (this.#queue.size === this.capacity) return false
    const record = records.take()
    if (record === undefined) return false
    records.words[record >> 2] = encoded.length
    records.bytes.set(encoded, record + RECORD_PREFIX_BYTES)
    if (this.#queue.tryPut(record)) return true
    records.giveBack(record)
    return false
  }

  #tryTakeEncoded(): number | Uint8Array | undefined {
    // `isClosed` is read first, so that every item put before the close is seen.
    const isClosed = this.isClosed
    const taken = this.#queue.tryTake()
    if (taken === undefined) {
      if (isClosed && this.#queue.isEmpty) throw closed()
      return undefined
    }
    const item = this.#records === undefined ? taken : this.#takeBytes(this.#records, taken)
    this.#roomBell.ring()
    return item
  }

  /**
   * Limits the length to the record's size: if other code has written into the memory, the result is wrong bytes, but
   * never another record's.
   */
  #takeBytes(records: RecordPool, record: number): Uint8Array {
    const start = record + RECORD_PREFIX_BYTES
    const length = Math.min((records.words[record >> 2] ?? 0) >>> 0, this.#bytesMax)
    const bytes = records.bytes.slice(start, start + length)
    records.giveBack(record)
    return bytes
  }
}

/** Rebuilds the queue in the thread that received it. */
export function unpackBoundedQueue(state: QueueState): BoundedQueue<unknown> {
  const { of, bytesMax, ...options } = state
  if (of === 'numbers') return BoundedQueue.ofNumbers(options)
  return of === 'bytes' ? BoundedQueue.ofBytes(bytesMax, options) : BoundedQueue.ofValues(bytesMax, options)
}

function sizeOf(capacity: number, bytesMax = 0): number {
  const records = bytesMax === 0 ? 0 : RecordPool.bytesNeeded(capacity, recordBytesOf(bytesMax))
  return PREFIX_BYTES + NumberQueue.bytesNeeded(capacity) + records
}

function recordBytesOf(bytesMax: number): number {
  return RECORD_PREFIX_BYTES + aligned(bytesMax, 8)
}

function capacityOf({ capacity = defaultCapacity }: QueueOptions): number {
  checkCount('capacity', capacity, 1, capacityMax)
  return slotsFor(capacity)
}

function closed(): CardumenError {
  return new CardumenError('closed', 'the queue is closed')
}

function serialized(item: unknown): Uint8Array {
  // Structured clone would turn it into an empty object.
  if (isShareable(item))
    throw new CardumenError('cannot-travel', 'locks, shared arrays and other shared objects cannot be put into a queue')
  try {
    return serializeValue(item)
  } catch (error) {
    throw new CardumenError('cannot-travel', 'the value contains something that structured clone does not support', {
      cause: error,
    })
  }
}
