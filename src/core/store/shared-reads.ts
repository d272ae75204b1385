/**
 * Lets the readers of one stream share their reads. A page is kept for the readers that were there when its read began,
 * until each has had it once. So no reader gets a page from before its own start, and a single reader keeps none.
 *
 * A page may be out of date. A reader that asks for the same position again gets a later one.
 */

/** A reader that is further behind reads for itself. The latest page is kept whatever its size. */
const keptBytesMax = 1_048_576
const keptPagesMax = 256

interface Read<Page> {
  readonly page: Promise<Page>
  readonly keptFor: Set<object>
  sizeBytes: number
}

export class SharedReads<Page> {
  readonly #sizeOf: (page: Page) => number
  readonly #readers = new Set<object>()
  /** By position. The oldest is first. */
  readonly #reads = new Map<string | number, Read<Page>>()
  #keptBytes = 0

  constructor(sizeOf: (page: Page) => number) {
    this.#sizeOf = sizeOf
  }

  get hasReaders(): boolean {
    return this.#readers.size > 0
  }

  /** A reader that joins again gives up the pages that were kept for it. */
  join(reader: object): void {
    this.leave(reader)
    this.#readers.add(reader)
  }

  leave(reader: object): void {
    if (this.#readers.delete(reader)) for (const position of this.#reads.keys()) void this.#take(reader, position)
  }

  /** Other readers get the same page, so none may change it. */
  read(reader: object, position: string | number, load: () => Promise<Page>): Promise<Page> {
    return this.#take(reader, position) ?? this.#share(reader, position, load())
  }

  #take(reader: object, position: string | number): Promise<Page> | undefined {
    const read = this.#reads.get(position)
    if (read?.keptFor.delete(reader) !== true) return undefined
    if (read.keptFor.size === 0) this.#forget(position)
    return read.page
  }

  #share(reader: object, position: string | number, page: Promise<Page>): Promise<Page> {
    const read = { page, keptFor: new Set(this.#readers), sizeBytes: 0 }
    read.keptFor.delete(reader)
    if (read.keptFor.size === 0) return page
    this.#forget(position)
    this.#reads.set(position, read)
    const isKept = (): boolean => this.#reads.get(position) === read
    page.then(
      (loaded) => isKept() && this.#makeRoom(read, this.#sizeOf(loaded)),
      () => isKept() && this.#forget(position),
    )
    return page
  }

  #makeRoom(latest: Read<Page>, sizeBytes: number): void {
    latest.sizeBytes = sizeBytes
    this.#keptBytes += sizeBytes
    for (const [position, read] of this.#reads) {
      if (this.#keptBytes <= keptBytesMax && this.#reads.size <= keptPagesMax) return
      if (read !== latest) this.#forget(position)
    }
  }

  #forget(position: string | number): void {
    this.#keptBytes -= this.#reads.get(position)?.sizeBytes ?? 0
    this.#reads.delete(position)
  }
}
