/**
 * A segment on the member that owns it: its bytes, who has copies of which pages, and who may write.
 *
 * A page changes only while no member has a copy of it. A writer sends its changes at the end of its hold, so the owner
 * always has the current bytes, and the death of another member loses nothing. If the owner writes through, its own
 * death loses nothing either.
 */
import { reportAs } from '../../base/background-errors.ts'
import { CardumenError } from '../../base/cardumen-error.ts'
import type { Address } from '../../base/identifiers.ts'
import { type Signal, signalSource, whenAborted } from '../../base/signal.ts'
import { anyOutage } from '../../base/temporary-errors.ts'
import type { Member } from '../../kernel/member.ts'
import type { Owned } from '../../kernel/ownership.ts'
import type { Client } from '../../kernel/service.ts'
import { settlesWithin } from '../../kernel/sleep.ts'
import { pause, retryInBackground } from '../../core/store/retry.ts'
import {
  type Change,
  type Claim,
  everything,
  type Fetch,
  notOwner,
  PagerService,
  type Range,
  rangeOf,
  unitsOf,
} from './pager-protocol.ts'
import { entriesBelow } from '../../kernel/engine-rows.ts'
import { copyKeyOf, type Head, pagerRowOf } from './rows.ts'
import { type OwnerParts, SegmentBytes } from './segment-bytes.ts'
import { RangeLocks } from './memory-waits.ts'

/** A closing member stops waiting for a flush that has stored no block for this long. */
const stalledFlushMs = 10_000
/** After this long without an answer, the owner checks whether the member still has a copy. */
const invalidationTimeoutMs = 2_000

interface Reader {
  /** 1 for each page of which the reader may have a copy. */
  readonly pages: Uint8Array
  client?: Client<typeof PagerService.operations> | undefined
}

interface Hold {
  readonly lock: Claim['lock']
  readonly pages: Disposable | undefined
}

export class OwnedSegment {
  readonly writesThrough: boolean
  readonly #member: Member
  readonly #id: string
  readonly #owned: Owned
  readonly #bytes: SegmentBytes
  readonly #readers = new Map<Address, Reader>()
  readonly #holds = new Map<number, Hold>()
  /** Held by the one writer of a page, and by a flush. */
  readonly #writing: RangeLocks
  /** Held while the copies of a page are invalidated, so that no new one is made. */
  readonly #changing: RangeLocks
  /** Held while the bytes change or are stored. Its holder waits for no reader or writer. */
  readonly #storing: RangeLocks
  readonly #head: Pick<Head, 'sizeBytes' | 'pageBytes' | 'generation'>
  #left: Promise<void> | undefined

  constructor(parts: OwnerParts, writesThrough: boolean) {
    const { member, id, head, owned } = parts
    this.writesThrough = writesThrough
    this.#member = member
    this.#id = id
    this.#head = head
    this.#owned = owned
    this.#bytes = new SegmentBytes(parts)
    this.#storing = new RangeLocks(member.clock)
    this.#writing = new RangeLocks(member.clock)
    this.#changing = new RangeLocks(member.clock)
  }

  /** A member that has mapped the segment may have any page from an earlier owner. */
  async load(): Promise<void> {
    for (const entry of await entriesBelow(this.#member.engine, this.#copyKeyOf('')))
      this.#readerAt(pagerRowOf(entry).address).pages.fill(1)
  }

  async fetch(request: Fetch, caller: Address, signal: Signal): Promise<Uint8Array> {
    const pages = this.#pagesOf(request)
    using _unchanging = await this.#changing.take(pages, signal)
    this.#checkIsOurs()
    // Kept pages need no copy: a page changes only after the caller has voided its fetch.
    const bytes = (request.keeps ? this.#bytes.peek(request) : undefined) ?? (await this.#bytes.read(request))
    if (request.keeps) this.#readerAt(caller).pages.fill(1, pages.from, pages.to)
    return bytes
  }

  async *hold(claim: Claim, number: number, signal: Signal): AsyncGenerator<number> {
    const { lock } = claim
    const pages = lock === undefined ? await this.#writing.take(this.#pagesOf(claim), signal) : undefined
    this.#holds.set(number, { lock, pages })
    try {
      this.#checkTakesWrites()
      if (lock !== undefined) this.#fenceHolders(lock, number)
      yield number
      await new Promise<void>((resolve) => whenAborted(signal, resolve))
    } finally {
      this.#endHold(number)
    }
  }

  async commit(changes: readonly Change[], number: number | undefined, signal: Signal): Promise<boolean> {
    const pages = this.#touched(changes)
    const span = { from: pages[0] ?? 0, to: (pages.at(-1) ?? -1) + 1 }
    const isHeld = (): boolean => number === undefined || this.#holds.has(number)
    if (!isHeld()) return false
    // The commit takes the pages over from their hold, whose end must not free them in the middle of it.
    const held = this.#holds.get(number ?? 0)?.pages
    if (held !== undefined) this.#holds.delete(number ?? 0)
    using _writing = held ?? (await this.#writing.take(span, signal))
    this.#checkTakesWrites()
    using _changing = await this.#changing.take(span, signal)
    await Promise.all(Array.from(this.#readers, ([address, each]) => this.#invalidate(address, each, pages, signal)))
    using _storing = await this.#storing.take(everything, signal)
    this.#checkTakesWrites()
    // A later holder of the lock cannot read these pages before the commit has ended.
    if (held === undefined && !isHeld()) return false
    if (pages.length === 0) return true
    for (const reader of this.#readers.values()) for (const page of pages) reader.pages[page] = 0
    if (this.writesThrough) await this.#bytes.writeThrough(changes)
    else await this.#bytes.write(changes, () => this.#checkTakesWrites())
    return true
  }

  async flush(signal: Signal): Promise<void> {
    using _writing = await this.#writing.take(everything, signal)
    using _storing = await this.#storing.take(everything, signal)
    this.#checkIsOurs()
    await this.#bytes.flush()
  }

  /** Refuses further writes, flushes, and gives the segment up. If the flush fails for good, writes are lost. */
  leave(): Promise<void> {
    return (this.#left ??= this.#leave())
  }

  /** Like `leave`, but resolves as soon as the member's end would lose nothing, or the flush has stalled. */
  async handOver(): Promise<void> {
    const left = this.leave()
    let storedBlocks = -1
    while (this.#bytes.mayBeDirty && storedBlocks < this.#bytes.storedBlocks) {
      storedBlocks = this.#bytes.storedBlocks
      await settlesWithin(this.#member.clock, stalledFlushMs, left)
    }
  }

  onMemberLeft(address: Address): void {
    this.#readers.delete(address)
  }

  async #leave(): Promise<void> {
    for (const number of this.#holds.keys()) this.#endHold(number)
    using _storing = await this.#storing.take(everything)
    const ended = signalSource()
    if (this.#bytes.mayBeDirty) void this.#member.ended.then(() => ended.abort())
    await retryInBackground(this.#member.clock, ended.signal, () => this.#bytes.flush()).catch(
      reportAs(this.#member, 'flush a segment of memory', ['object-unknown', 'address-unknown']),
    )
    await this.#owned.release()
  }

  /** Ends the holds of a lock's former holders, whose writes are then refused. */
  #fenceHolders(lock: NonNullable<Claim['lock']>, own: number): void {
    for (const [number, other] of this.#holds) {
      if (number === own || other.lock?.id !== lock.id) continue
      if (other.lock.token > lock.token) throw new CardumenError('lease-lost', 'The lock has a later holder.')
      this.#endHold(number)
    }
  }

  #endHold(number: number): void {
    this.#holds.get(number)?.pages?.[Symbol.dispose]()
    this.#holds.delete(number)
  }

  /** Resolves when the reader has dropped these pages, or has lost its row and so may no longer use any page. */
  async #invalidate(address: Address, reader: Reader, changed: readonly number[], signal: Signal): Promise<void> {
    const pages = changed.filter((page) => reader.pages[page] === 1)
    const request = { key: `${this.#id}/${this.#head.generation}`, pages }
    for (let failures = 0; pages.length > 0; failures++) {
      try {
        if (reader.client === undefined) {
          const row = await this.#member.engine.get(this.#copyKeyOf(address))
          if (row === undefined) return
          reader.client = this.#member.open(PagerService, pagerRowOf(row).capability)
        }
        return await reader.client.invalidate(request, { signal, timeoutMs: invalidationTimeoutMs })
      } catch (error) {
        this.#member.background.report('invalidate the pages of a reader', error, anyOutage)
        reader.client = undefined
      }
      this.#checkTakesWrites()
      await pause(this.#member.clock, failures, signal)
    }
  }

  /** The numbers of the pages that the changes touch, in order. */
  #touched(changes: readonly Change[]): number[] {
    const numbers = new Set<number>()
    for (const change of changes) {
      const { from, to } = this.#pagesOf(rangeOf(change))
      for (let number = from; number < to; number++) numbers.add(number)
    }
    return [...numbers].sort((left, right) => left - right)
  }

  #pagesOf(range: Range): Range {
    return unitsOf(this.#checked(range), this.#head.pageBytes)
  }

  #checked(range: Range): Range {
    if (range.from >= 0 && range.from <= range.to && range.to <= this.#head.sizeBytes) return range
    throw new CardumenError('out-of-bounds', `Bytes ${range.from} to ${range.to} are not in the segment.`)
  }

  #readerAt(address: Address): Reader {
    const { sizeBytes, pageBytes } = this.#head
    const reader = this.#readers.get(address) ?? { pages: new Uint8Array(Math.ceil(sizeBytes / pageBytes)) }
    this.#readers.set(address, reader)
    return reader
  }

  #copyKeyOf(address: string): string {
    return copyKeyOf(`${this.#id}/${this.#head.generation}`, address)
  }

  #checkTakesWrites(): void {
    this.#checkIsOurs()
    if (this.#left !== undefined) throw notOwner()
  }

  #checkIsOurs(): void {
    if (!this.#owned.isOurs()) throw notOwner()
  }
}
