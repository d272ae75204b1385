/** The pages of a segment or file that were written since it was stored. They lie over the stored bytes. */
import { type Change, partsOf, type Range, rangeOf } from './pager-protocol.ts'

export class ChangedPages {
  readonly #wholeBytes: number
  readonly #pageBytes: number
  readonly #pages = new Map<number, Uint8Array>()

  constructor(wholeBytes: number, pageBytes: number) {
    this.#wholeBytes = wholeBytes
    this.#pageBytes = pageBytes
  }

  get sizeBytes(): number {
    return this.#pages.size * this.#pageBytes
  }

  /** The size after these changes. */
  sizeBytesWith(changes: readonly Change[]): number {
    const pages = changes.flatMap((change) => partsOf(rangeOf(change), this.#pageBytes).map(({ unit }) => unit))
    return this.sizeBytes + new Set(pages.filter((page) => !this.#pages.has(page))).size * this.#pageBytes
  }

  list(): Change[] {
    return Array.from(this.#pages, ([page, bytes]) => ({ offset: page * this.#pageBytes, bytes }))
  }

  touches(range: Range): boolean {
    return partsOf(range, this.#pageBytes).some(({ unit }) => this.#pages.has(unit))
  }

  covers(range: Range): boolean {
    return partsOf(range, this.#pageBytes).every(({ unit }) => this.#pages.has(unit))
  }

  /** The range without a copy, if its pages were first written together and so lie side by side. */
  peek(range: Range): Uint8Array | undefined {
    const first = this.#pages.get(Math.floor(range.from / this.#pageBytes))
    if (first === undefined) return undefined
    const start = first.byteOffset + (range.from % this.#pageBytes)
    for (const { unit, from, at } of partsOf(range, this.#pageBytes)) {
      const page = this.#pages.get(unit)
      if (page === undefined) return undefined
      if (page.buffer !== first.buffer || page.byteOffset + from !== start + at) return undefined
    }
    return new Uint8Array(first.buffer, start, range.to - range.from)
  }

  /** Brings a copy of the stored bytes of the range up to date. */
  layOver(copy: Uint8Array, range: Range): Uint8Array {
    for (const { unit, from, to, at } of partsOf(range, this.#pageBytes)) {
      const page = this.#pages.get(unit)
      if (page !== undefined) copy.set(page.subarray(from, to), at)
    }
    return copy
  }

  /** Loads the pages that change in part, and returns a function that makes all changes at once. One writer at a time. */
  async prepare(changes: readonly Change[], copyStored: (range: Range) => Promise<Uint8Array>): Promise<() => void> {
    const added = new Map<number, Uint8Array>()
    const size = this.#pageBytes
    for (const change of changes) {
      const parts = partsOf(rangeOf(change), size).filter(({ unit }) => !this.#pages.has(unit) && !added.has(unit))
      const run = new Uint8Array(parts.length * size)
      for (const [index, { unit, from, to }] of parts.entries()) {
        const range = { from: unit * size, to: Math.min((unit + 1) * size, this.#wholeBytes) }
        const page = run.subarray(index * size, index * size + range.to - range.from)
        if (to - from < page.length) page.set(await copyStored(range))
        added.set(unit, page)
      }
    }
    return () => {
      for (const [page, bytes] of added) this.#pages.set(page, bytes)
      for (const change of changes)
        for (const { unit, from, to, at } of partsOf(rangeOf(change), this.#pageBytes))
          this.#pages.get(unit)?.set(change.bytes.subarray(at, at + to - from), from)
    }
  }
}
