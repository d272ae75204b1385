/** The pages of a segment or file that were written since it was stored. They lie over the stored bytes. */
import { type Change, partsOf, type Range, rangeOf } from './protocol.ts'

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
    for (const change of changes)
      for (const { unit, from, to } of partsOf(rangeOf(change), this.#pageBytes)) {
        if (this.#pages.has(unit) || added.has(unit)) continue
        const page = { from: unit * this.#pageBytes, to: Math.min((unit + 1) * this.#pageBytes, this.#wholeBytes) }
        added.set(unit, to - from === page.to - page.from ? new Uint8Array(to - from) : await copyStored(page))
      }
    return () => {
      for (const [page, bytes] of added) this.#pages.set(page, bytes)
      for (const change of changes)
        for (const { unit, from, to, at } of partsOf(rangeOf(change), this.#pageBytes))
          this.#pages.get(unit)?.set(change.bytes.subarray(at, at + to - from), from)
    }
  }
}
