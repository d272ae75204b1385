/**
 * The memory of a page cache, within a budget. A frame holds one page, or a run of pages that threads share.
 *
 * JavaScript can neither free a part of a buffer nor take a view back. So a frame is never reused: eviction forgets it,
 * and the garbage collector frees it after its last view. A source that fits the budget has a single frame.
 */
import { CardumenError } from '../../base/cardumen-error.ts'
import { partsOf, type Range, unitsOf, type View } from './pager-protocol.ts'

/** A smaller view gets no frame of its own, but a copy. Allocators take buffers of this size straight from the kernel. */
const sharedBytesMin = 33_554_432

/** A browser, where the simulator also runs, has shared memory only on isolated pages. */
const Memory = typeof SharedArrayBuffer === 'undefined' ? (ArrayBuffer as never) : SharedArrayBuffer

const weights = new WeakMap<ArrayBufferLike, ArrayBuffer>()

/**
 * V8 does not count shared buffers when it decides to collect garbage, so evicted frames would pile up. It does count an
 * ordinary buffer with the same lifetime, which takes no memory as it is never touched. Each thread needs its own.
 */
export function weigh(buffer: ArrayBufferLike): void {
  if (!weights.has(buffer)) weights.set(buffer, new ArrayBuffer(buffer.byteLength))
}

/** Its range counts bytes. */
interface Frame extends Range {
  readonly bytes: Uint8Array
  readonly isShared: boolean
  /** How many of its pages have not moved to a later frame. */
  pages: number
}

export class Frames {
  readonly #whole: Range
  readonly #pageBytes: number
  readonly #onEvicted: (page: number) => void
  /** The least recently used first. */
  readonly #frames = new Set<Frame>()
  readonly #byPage = new Map<number, Frame>()
  /** The pages that have bytes worth moving. */
  readonly #filled = new Set<number>()
  readonly #pinned = new Set<Range>()
  /** It stays even if it exceeds the budget, so that a repeated view is not fetched again. */
  #lastUsed: Frame | undefined
  #usedBytes = 0
  #budgetBytes = 0
  #scratch: Uint8Array | undefined

  constructor(sizeBytes: number, pageBytes: number, onEvicted: (page: number) => void) {
    this.#whole = { from: 0, to: sizeBytes }
    this.#pageBytes = pageBytes
    this.#onEvicted = onEvicted
  }

  get budgetBytes(): number {
    return this.#budgetBytes
  }

  /** @throws CardumenError `too-large`. */
  setBudget(budgetBytes: number): void {
    if (this.#whole.to <= budgetBytes && this.#sharedAround(this.#whole) === undefined) this.#add(this.#whole, true)
    if (budgetBytes < this.#budgetBytes) this.#lastUsed = undefined
    this.#budgetBytes = budgetBytes
    this.evict()
  }

  /** Keeps the pages of an access while it waits for the rest. */
  pin({ from, to }: Range): Disposable {
    const range = { from, to }
    this.#pinned.add(range)
    return {
      [Symbol.dispose]: () => {
        this.#pinned.delete(range)
        this.evict()
      },
    }
  }

  put(page: number, bytes: Uint8Array): void {
    const from = page * this.#pageBytes
    const frame = this.#byPage.get(page) ?? this.#add({ from, to: from + bytes.length }, false)
    frame.bytes.set(frame.isShared ? this.#aligned(bytes) : bytes, from - frame.from)
    this.#filled.add(page)
  }

  /** Gives a large view its frame, best before its pages arrive. @throws CardumenError `too-large`. */
  reserve(range: Range): void {
    if (range.to - range.from >= sharedBytesMin && this.#sharedAround(range) === undefined) this.#add(range, true)
  }

  view(range: Range): View {
    this.reserve(range)
    const byteLength = range.to - range.from
    const frame = this.#sharedAround(range)
    if (frame === undefined) return { buffer: this.copy(range).buffer, byteOffset: 0, byteLength, needsWeight: false }
    this.#use(frame)
    this.evict()
    const needsWeight = byteLength >= sharedBytesMin && frame.bytes.length < this.#whole.to
    return { buffer: frame.bytes.buffer, byteOffset: range.from - frame.from, byteLength, needsWeight }
  }

  copy(range: Range): Uint8Array {
    const copy = new Uint8Array(range.to - range.from)
    for (const { unit, from, to, at } of partsOf(range, this.#pageBytes)) {
      const frame = this.#byPage.get(unit) as Frame
      copy.set(this.#pageIn(frame, unit).subarray(from, to), at)
      this.#use(frame)
    }
    return copy
  }

  evict(): void {
    for (const frame of this.#frames) {
      if (this.#usedBytes <= this.#budgetBytes) return
      if (frame === this.#lastUsed || [...this.#pinned].some(({ from, to }) => from < frame.to && frame.from < to))
        continue
      for (const { unit: page } of partsOf(frame, this.#pageBytes)) {
        if (this.#byPage.get(page) !== frame) continue
        this.#byPage.delete(page)
        this.#filled.delete(page)
        this.#onEvicted(page)
      }
      this.#forget(frame)
    }
  }

  #sharedAround(range: Range): Frame | undefined {
    const { from, to } = unitsOf(range, this.#pageBytes)
    const frame = this.#byPage.get(from)
    if (frame?.isShared !== true || frame.to < range.to) return undefined
    if (frame.pages * this.#pageBytes >= frame.bytes.length) return frame
    for (let page = from; page < to; page++) if (this.#byPage.get(page) !== frame) return undefined
    return frame
  }

  /** Moves the pages of the range into a new frame. */
  #add(range: Range, isShared: boolean): Frame {
    const pages = unitsOf(range, this.#pageBytes)
    const [from, to] = [pages.from * this.#pageBytes, Math.min(pages.to * this.#pageBytes, this.#whole.to)]
    const frame = { from, to, isShared, bytes: this.#allocate(to - from, isShared), pages: pages.to - pages.from }
    for (let page = pages.from; page < pages.to; page++) {
      const former = this.#byPage.get(page)
      this.#byPage.set(page, frame)
      if (former === undefined) continue
      if (this.#filled.has(page)) this.#pageIn(frame, page).set(this.#pageIn(former, page))
      if (--former.pages === 0) this.#forget(former)
    }
    if (frame.pages > 0) this.#frames.add(frame)
    this.#usedBytes += frame.bytes.length
    return frame
  }

  #allocate(sizeBytes: number, isShared: boolean): Uint8Array {
    try {
      if (!isShared) return new Uint8Array(sizeBytes)
      const buffer = new Memory(sizeBytes)
      if (sizeBytes < this.#whole.to) weigh(buffer)
      return new Uint8Array(buffer)
    } catch (cause) {
      throw new CardumenError('too-large', `This process has no room to map ${sizeBytes} bytes at once.`, { cause })
    }
  }

  #pageIn({ bytes, from }: Frame, page: number): Uint8Array {
    return bytes.subarray(page * this.#pageBytes - from, (page + 1) * this.#pageBytes - from)
  }

  #use(frame: Frame): void {
    this.#lastUsed = frame
    if (this.#frames.size > 1 && this.#frames.delete(frame)) this.#frames.add(frame)
  }

  #forget(frame: Frame): void {
    this.#frames.delete(frame)
    this.#usedBytes -= frame.bytes.length
  }

  /** V8 copies into shared memory byte by byte unless both sides are aligned, which takes longer than a second copy. */
  #aligned(page: Uint8Array): Uint8Array {
    if (page.byteOffset % 8 === 0) return page
    this.#scratch ??= new Uint8Array(this.#pageBytes)
    this.#scratch.set(page)
    return this.#scratch.subarray(0, page.length)
  }
}
