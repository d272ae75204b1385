/** A region: checks rights and bounds, turns elements into bytes, and keeps the writes under a lock until its release. */
import { CardumenError, invalidOption } from '../../base/cardumen-error.ts'
import { checkCount, checkOptionNames, checkWait } from '../../base/option-checks.ts'
import type { Capability } from '../../kernel/capabilities/capability.ts'
import type { Hold } from '../../coordination/locks/interface.ts'
import type { Reads, Writes } from './backings.ts'
import {
  accessBytesMax,
  type ArrayClass,
  changesMax,
  type MemoryOptions,
  type Region,
  type RegionAccess,
  type RegionStats,
} from './interface.ts'
import { type Change, type Claim, type Range, rangeOf } from './pager-protocol.ts'

/** How often a writer runs before it gives up on owners that keep leaving. */
const attemptsMax = 8

export interface Mapping {
  readonly reads: Reads
  readonly offset: number
  readonly sizeBytes: number
  /** These throw unless the capability, and the region's protection, still allow it. */
  mayRead(options: MemoryOptions): Promise<unknown> | undefined
  mayWrite(options: MemoryOptions): Promise<Writes>
  takeLock(lock: string | Capability, options: MemoryOptions): Promise<{ readonly id: string; readonly hold: Hold }>
}

/** What a region does in the same way with and without a lock. Ranges count from the start of the segment or file. */
abstract class Access implements RegionAccess {
  readonly sizeBytes: number
  readonly #mapping: Mapping

  constructor(mapping: Mapping) {
    this.#mapping = mapping
    this.sizeBytes = mapping.sizeBytes
  }

  protected abstract isOpen(): boolean
  /** The writes that only this object sees so far, as far as they overlap the range. */
  protected abstract unsent(range: Range): readonly Change[]
  protected abstract put(change: Change, options: MemoryOptions): Promise<void>
  /** Runs `work` as the only writer of the range, and writes what it adds to `changes`. */
  protected abstract exclusively<Result>(
    range: Range,
    options: MemoryOptions,
    work: (changes: Change[]) => Promise<Result>,
  ): Promise<Result>

  async view<Elements extends ArrayBufferView>(
    type: ArrayClass<Elements>,
    from = 0,
    to?: number,
    options: MemoryOptions = {},
  ): Promise<Elements> {
    const range = this.#elements(type, from, to, options)
    if (this.unsent(range).length > 0) return arrayOver(type, await this.#copy(range, options))
    await this.#mapping.mayRead(options)
    return arrayOver(type, await this.#mapping.reads.view(range, options))
  }

  async read(offset: number, sizeBytes: number, options: MemoryOptions = {}): Promise<Uint8Array> {
    return await this.#copy(limited(this.#bytes(offset, sizeBytes, options)), options)
  }

  async write(offset: number, source: ArrayBufferView, options: MemoryOptions = {}): Promise<void> {
    const bytes = copyOf(source)
    await this.put({ offset: this.#bytes(offset, bytes.length, options).from, bytes }, options)
  }

  async update<Elements extends ArrayBufferView, Result>(
    type: ArrayClass<Elements>,
    from: number,
    to: number,
    change: (elements: Elements) => Result | Promise<Result>,
    options: MemoryOptions = {},
  ): Promise<Result> {
    const range = limited(this.#elements(type, from, to, options))
    checkFunction('update', change)
    return await this.exclusively(range, options, async (changes) => {
      const bytes = await this.#copy(range, options)
      const result = await change(arrayOver(type, bytes))
      if (bytes.length !== range.to - range.from) throw invalidOption('The array of update', 'transferred', 'kept')
      changes.push({ offset: range.from, bytes })
      return result
    })
  }

  protected checkIsOpen(): void {
    if (!this.isOpen()) throw new CardumenError('closed', 'The region is closed, or its lock was released.')
  }

  async #copy(range: Range, options: MemoryOptions): Promise<Uint8Array> {
    await this.#mapping.mayRead(options)
    const copy = await this.#mapping.reads.copy(range, options)
    for (const { offset, bytes } of this.unsent(range))
      copy.set(bytes.subarray(Math.max(0, range.from - offset), range.to - offset), Math.max(0, offset - range.from))
    return copy
  }

  #elements(type: ArrayClass<ArrayBufferView>, from: number, to: number | undefined, options: MemoryOptions): Range {
    const width = typeof type === 'function' ? (type as ArrayClass<ArrayBufferView>).BYTES_PER_ELEMENT : undefined
    if (width === undefined)
      throw invalidOption('The type', typeof type, 'the class of a typed array, such as Int32Array')
    const end = to ?? Math.floor(this.sizeBytes / width)
    checkCount('from', from)
    checkCount('to', end, from)
    return this.#bytes(from * width, (end - from) * width, options)
  }

  #bytes(offset: number, sizeBytes: number, options: MemoryOptions): Range {
    this.checkIsOpen()
    checkOptions(options)
    const { from, to } = rangeIn(this.sizeBytes, offset, sizeBytes)
    return { from: this.#mapping.offset + from, to: this.#mapping.offset + to }
  }
}

export class MappedRegion extends Access implements Region {
  readonly #mapping: Mapping
  #isClosed = false

  constructor(mapping: Mapping) {
    super(mapping)
    this.#mapping = mapping
  }

  async withLock<Result>(
    lock: string | Capability,
    work: (locked: RegionAccess) => Result | Promise<Result>,
    options: MemoryOptions = {},
  ): Promise<Result> {
    this.checkIsOpen()
    checkOptions(options)
    checkFunction('withLock', work)
    await this.#mapping.mayWrite(options)
    const { id, hold } = await this.#mapping.takeLock(lock, options)
    using held = hold
    return await this.exclusively({ from: 0, to: 0, lock: { id, token: held.token } }, options, async (changes) => {
      using locked = new LockedRegion(this.#mapping, changes)
      const result = await work(locked)
      if (held.signal.aborted) throw new CardumenError('lease-lost', 'The lock was lost, so nothing was written.')
      return result
    })
  }

  async flush(options: MemoryOptions = {}): Promise<void> {
    this.checkIsOpen()
    checkOptions(options)
    await (await this.#mapping.mayWrite(options)).flush(options)
  }

  stats(): Promise<RegionStats> {
    return this.#mapping.reads.stats()
  }

  close(): Promise<void> {
    this.#isClosed = true
    return this.#mapping.reads.close()
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.close()
  }

  protected isOpen(): boolean {
    return !this.#isClosed
  }

  protected unsent(): readonly Change[] {
    return []
  }

  protected async put(change: Change, options: MemoryOptions): Promise<void> {
    await (await this.#mapping.mayWrite(options)).write(change, options)
  }

  protected async exclusively<Result>(
    claim: Claim,
    options: MemoryOptions,
    work: (changes: Change[]) => Promise<Result>,
  ): Promise<Result> {
    for (let attempt = 0; attempt < attemptsMax; attempt++) {
      await using hold = await (await this.#mapping.mayWrite(options)).hold(claim, options)
      const changes: Change[] = []
      const result = await work(changes)
      if (await hold.commit(changes)) return result
    }
    throw new CardumenError('try-again', `The segment's owner was lost ${attemptsMax} times; nothing was written.`)
  }
}

/** The lock keeps other writers away, so this holds no pages. */
class LockedRegion extends Access implements Disposable {
  readonly #changes: Change[]
  #changedBytes = 0
  #isReleased = false

  constructor(mapping: Mapping, changes: Change[]) {
    super(mapping)
    this.#changes = changes
  }

  [Symbol.dispose](): void {
    this.#isReleased = true
  }

  protected isOpen(): boolean {
    return !this.#isReleased
  }

  protected unsent({ from, to }: Range): readonly Change[] {
    return this.#changes.filter((change) => change.offset < to && from < rangeOf(change).to)
  }

  protected async put(change: Change): Promise<void> {
    this.checkIsOpen()
    if (this.#changes.length === changesMax || this.#changedBytes + change.bytes.length > accessBytesMax)
      throw new CardumenError('too-large', `One lock covers at most ${changesMax} writes, and ${accessBytesMax} bytes.`)
    this.#changedBytes += change.bytes.length
    this.#changes.push(change)
  }

  protected async exclusively<Result>(
    _range: Range,
    _options: MemoryOptions,
    work: (changes: Change[]) => Promise<Result>,
  ): Promise<Result> {
    const changes: Change[] = []
    const result = await work(changes)
    for (const change of changes) await this.put(change)
    return result
  }
}

/** @throws CardumenError `option-invalid`, `out-of-bounds`. */
export function rangeIn(wholeBytes: number, offset: number, sizeBytes: number): Range {
  checkCount('offset', offset)
  checkCount('sizeBytes', sizeBytes)
  const to = offset + sizeBytes
  if (to <= wholeBytes) return { from: offset, to }
  throw new CardumenError('out-of-bounds', `Bytes ${offset} to ${to} were asked for, but there are only ${wholeBytes}.`)
}

/** @throws CardumenError `too-large`. */
export function limited(range: Range): Range {
  const sizeBytes = range.to - range.from
  if (sizeBytes <= accessBytesMax) return range
  throw new CardumenError('too-large', `One access moves at most ${accessBytesMax} bytes, not ${sizeBytes}.`, {
    hint: 'Do it in parts.',
  })
}

/** The caller may change its array while the write is on its way. */
export function copyOf(source: ArrayBufferView): Uint8Array {
  if (!ArrayBuffer.isView(source)) throw invalidOption('What to write', typeof source, 'a typed array')
  limited({ from: 0, to: source.byteLength })
  return new Uint8Array(source.buffer, source.byteOffset, source.byteLength).slice()
}

export function checkOptions(options: MemoryOptions, subject = 'this access', others: readonly string[] = []): void {
  checkOptionNames(subject, options, [...others, 'signal', 'timeoutMs'])
  checkWait(options)
}

function checkFunction(subject: string, work: unknown): void {
  if (typeof work !== 'function') throw invalidOption(`The work of ${subject}`, typeof work, 'a function')
}

function arrayOver<Elements extends ArrayBufferView>(
  type: ArrayClass<Elements>,
  { buffer, byteOffset, byteLength }: ArrayBufferView,
): Elements {
  const Typed = type as unknown as new (buffer: ArrayBufferLike, byteOffset: number, length: number) => Elements
  return new Typed(buffer, byteOffset, byteLength / type.BYTES_PER_ELEMENT)
}
