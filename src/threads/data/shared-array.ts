/**
 * An array of numbers of one kind in shared memory, visible to all threads that have it.
 *
 * `get` and `set` refuse an index outside the array, where a plain typed array returns undefined or ignores the write.
 * The atomic methods exist only for integer kinds, since the language has no atomic operations on floats. Values wrap
 * and round as in the typed array of the kind. There is no header, so an array can be placed over memory that another
 * structure describes.
 *
 * Torn reads and writes: plain `get` and `set` are never torn in practice for kinds of up to 4 bytes, nor for float64
 * on the machines that Node runs on, but the language guarantees this only for integer kinds of up to 4 bytes. bigint64
 * and biguint64 can tear unless they are accessed with the atomic methods. `fill`, `copyFrom` and `slice` are many
 * separate accesses.
 */
import { CardumenError, literalOf } from '../../base/cardumen-error.ts'
import { checkCount, checkNumber, checkOptionNames } from '../../base/option-checks.ts'
import { type Packed, pack, type Shareable } from '../sending/shareable.ts'
import { findMemory, memoryBytesMax, type Region, type Placement } from './claimed-memory.ts'
import { bytesOf, isInteger, type NumberKind, type ValueOf, type ViewOf, viewOf } from './number-kinds.ts'

interface SharedArrayState extends Region {
  readonly kind: NumberKind
  readonly length: number
}

/** Stands for all ten typed arrays, which the compiler cannot tell apart here. */
type AnyView = Int32Array<SharedArrayBuffer>

/** An array of numbers in shared memory. */
export class SharedArray<K extends NumberKind = Exclude<NumberKind, 'bigint64' | 'biguint64'>> implements Shareable {
  readonly kind: K
  readonly length: number
  readonly #view: AnyView

  /**
   * Allocates new memory, all zeros, unless `memory` is given; the array then starts with the contents of that memory.
   * @throws CardumenError `option-invalid`, `memory-too-small`
   */
  constructor(kind: K, length: number, placement: Placement = {}) {
    checkOptionNames('SharedArray', placement, ['memory', 'offsetBytes'])
    checkCount('length', length, 0, memoryBytesMax)
    const { memory, offsetBytes } = findMemory(placement, SharedArray.bytesNeeded(kind, length), bytesOf(kind))
    this.kind = kind
    this.length = length
    this.#view = viewOf(kind, memory, offsetBytes, length) as AnyView
  }

  static bytesNeeded(kind: NumberKind, length: number): number {
    checkNumber('length', length, { kind: 'count' })
    return bytesOf(kind) * length
  }

  get memory(): SharedArrayBuffer {
    return this.#view.buffer
  }

  get offsetBytes(): number {
    return this.#view.byteOffset
  }

  /** The plain typed array, for loops that check their own bounds. */
  get view(): ViewOf<K> {
    return this.#view as ViewOf<NumberKind> as ViewOf<K>
  }

  /** @throws CardumenError `out-of-bounds`, like all methods that take an index or a range */
  get(index: number): ValueOf<K> {
    if (index >>> 0 !== index || index >= this.length) throw this.#outside(index)
    return this.#view[index] as ValueOf<K>
  }

  set(index: number, value: ValueOf<K>): void {
    if (index >>> 0 !== index || index >= this.length) throw this.#outside(index)
    this.#view[index] = value as number
  }

  /**
   * Reads atomically, after everything stored before with Atomics. The atomic methods throw `option-invalid` for
   * floats.
   */
  load(index: number): ValueOf<K> {
    return Atomics.load(this.#atomic(index), index) as ValueOf<K>
  }

  store(index: number, value: ValueOf<K>): void {
    Atomics.store(this.#atomic(index), index, value as number)
  }

  /** Adds `value` and returns the previous value. */
  add(index: number, value: ValueOf<K>): ValueOf<K> {
    return Atomics.add(this.#atomic(index), index, value as number) as ValueOf<K>
  }

  /** Subtracts `value` and returns the previous value, as do the next four methods. */
  sub(index: number, value: ValueOf<K>): ValueOf<K> {
    return Atomics.sub(this.#atomic(index), index, value as number) as ValueOf<K>
  }

  and(index: number, value: ValueOf<K>): ValueOf<K> {
    return Atomics.and(this.#atomic(index), index, value as number) as ValueOf<K>
  }

  or(index: number, value: ValueOf<K>): ValueOf<K> {
    return Atomics.or(this.#atomic(index), index, value as number) as ValueOf<K>
  }

  xor(index: number, value: ValueOf<K>): ValueOf<K> {
    return Atomics.xor(this.#atomic(index), index, value as number) as ValueOf<K>
  }

  exchange(index: number, value: ValueOf<K>): ValueOf<K> {
    return Atomics.exchange(this.#atomic(index), index, value as number) as ValueOf<K>
  }

  /** Stores `value` if the current value is `expected`. Returns the previous value. */
  compareExchange(index: number, expected: ValueOf<K>, value: ValueOf<K>): ValueOf<K> {
    return Atomics.compareExchange(this.#atomic(index), index, expected as number, value as number) as ValueOf<K>
  }

  fill(value: ValueOf<K>, start = 0, end: number = this.length): this {
    this.#requireRange(start, end)
    this.#view.fill(value as number, start, end)
    return this
  }

  /** Copies all of `values` into this array from index `start` on, or nothing if they do not fit. */
  copyFrom(values: ArrayLike<ValueOf<K>>, start = 0): this {
    this.#requireRange(start, start + values.length)
    this.#view.set(values as ArrayLike<number>, start)
    return this
  }

  /** A copy that is not shared. */
  slice(start = 0, end: number = this.length): ValueOf<K>[] {
    this.#requireRange(start, end)
    return Array.from(this.#view.subarray(start, end)) as ValueOf<K>[]
  }

  /** An array over the same memory, from `start` up to but not including `end`. */
  subarray(start = 0, end: number = this.length): SharedArray<K> {
    this.#requireRange(start, end)
    const offsetBytes = this.offsetBytes + start * bytesOf(this.kind)
    return new SharedArray(this.kind, end - start, { memory: this.memory, offsetBytes })
  }

  *[Symbol.iterator](): IterableIterator<ValueOf<K>> {
    for (let index = 0; index < this.length; index++) yield this.#view[index] as ValueOf<K>
  }

  [pack](): Packed {
    const { kind, length, memory, offsetBytes } = this
    return { kind: 'sharedArray', state: { kind, length, memory, offsetBytes } satisfies SharedArrayState }
  }

  /** Returns the view after checking the index and that the kind has atomic operations. */
  #atomic(index: number): AnyView {
    if (index >>> 0 !== index || index >= this.length) throw this.#outside(index)
    if (!isInteger(this.kind)) {
      throw new CardumenError('option-invalid', `there are no atomic operations on ${this.kind}; use an integer kind`)
    }
    return this.#view
  }

  #requireRange(start: number, end: number): void {
    if (!Number.isInteger(start) || !Number.isInteger(end) || start < 0 || end < start || end > this.length) {
      throw new CardumenError(
        'out-of-bounds',
        `from ${literalOf(start)} to ${literalOf(end)} is outside an array of ${this.length}`,
      )
    }
  }

  #outside(index: number): CardumenError {
    return new CardumenError('out-of-bounds', `index ${literalOf(index)} is outside an array of ${this.length}`)
  }
}

/** Rebuilds the array in the thread that received it. */
export function unpackSharedArray({ kind, length, ...placement }: SharedArrayState): SharedArray<NumberKind> {
  return new SharedArray(kind, length, placement)
}
