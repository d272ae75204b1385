/**
 * A segment on the member that owns it: its bytes, who has copies of which pages, and who may write.
 *
 * A page changes only while no member has a copy of it. A writer sends its changes at the end of its hold, so the owner
 * always has the current bytes, and no other member's death loses any.
 */
import { toHex } from '../../base/bytes.ts'
import { CardumenError, ignoreCardumenError } from '../../base/cardumen-error.ts'
import type { Address } from '../../base/identifiers.ts'
import { type Signal, whenAborted } from '../../base/signal.ts'
import type { Member } from '../../kernel/member.ts'
import type { Owned } from '../../kernel/ownership.ts'
import type { Client } from '../../kernel/service.ts'
import { pause } from '../../store/retry.ts'
import type { Values } from '../contents/client.ts'
import {
  type Change,
  type Claim,
  type Fetch,
  notOwner,
  PagerService,
  type Range,
  rangeOf,
  unitsOf,
} from './protocol.ts'
import { entriesBelow } from '../../kernel/engine-rows.ts'
import { blockPrefixOf, copyKeyOf, type Head, pagerRowOf, putHead } from './rows.ts'
import { RangeLocks } from './waits.ts'

/** The unit in which a flush stores what has changed. */
const blockBytes = 4_194_304
/** After this long without an answer, the owner checks whether the member still has a copy. */
const invalidationTimeoutMs = 2_000
const everything: Range = { from: 0, to: Infinity }

interface Reader {
  /** 1 for each page that it may have. */
  readonly pages: Uint8Array
  client?: Client<typeof PagerService.operations> | undefined
}

interface Hold {
  readonly lock: Claim['lock']
  readonly pages: Disposable | undefined
}

export class OwnedSegment {
  readonly #member: Member
  readonly #contents: Values
  readonly #id: string
  readonly #owned: Owned
  readonly #bytes: Uint8Array
  readonly #readers = new Map<Address, Reader>()
  readonly #holds = new Map<number, Hold>()
  readonly #changedBlocks = new Set<number>()
  /** Held by the one writer of a page, and by a flush. */
  readonly #writing: RangeLocks
  /** Held while the copies of a page are invalidated, so that no new one is made. */
  readonly #changing: RangeLocks
  #head: Head
  /** Whether the head in the engine is certainly dirty. */
  #isMarked = false
  #lastHold = 0
  #isLeaving = false

  constructor(member: Member, contents: Values, id: string, head: Head, owned: Owned) {
    this.#member = member
    this.#contents = contents
    this.#id = id
    this.#head = head
    this.#owned = owned
    this.#bytes = new Uint8Array(head.sizeBytes)
    this.#writing = new RangeLocks(member.clock)
    this.#changing = new RangeLocks(member.clock)
  }

  /** Reads the last flush. A member that has mapped the segment may have any page from an earlier owner. */
  async load(): Promise<void> {
    for (const entry of await entriesBelow(this.#member.engine, this.#copyKeyOf('')))
      this.#readerAt(pagerRowOf(entry).address).pages.fill(1)
    for (const [index, block] of this.#head.blocks.entries())
      if (block !== null) this.#bytes.set(await this.#contents.load(block.value), index * blockBytes)
  }

  async fetch(request: Fetch, caller: Address, signal: Signal): Promise<Uint8Array> {
    const pages = this.#pagesOf(request)
    using _unchanging = await this.#changing.take(pages, signal)
    this.#checkIsOurs()
    if (!request.keeps) return this.#bytes.slice(request.from, request.to)
    this.#readerAt(caller).pages.fill(1, pages.from, pages.to)
    // This needs no copy: a page changes only after the caller has voided its fetch.
    return this.#bytes.subarray(request.from, request.to)
  }

  async *hold(claim: Claim, signal: Signal): AsyncGenerator<number> {
    const { lock } = claim
    const pages = lock === undefined ? await this.#writing.take(this.#pagesOf(claim), signal) : undefined
    const number = ++this.#lastHold
    this.#holds.set(number, { lock, pages })
    try {
      this.#checkIsOurs()
      if (this.#isLeaving) throw notOwner()
      if (lock !== undefined) this.#fenceHolders(lock, number)
      yield number
      await new Promise<void>((resolve) => whenAborted(signal, resolve))
    } finally {
      this.#endHold(number)
    }
  }

  async commit(changes: readonly Change[], number: number | undefined, signal: Signal): Promise<boolean> {
    const pages = this.#touched(changes, this.#head.pageBytes)
    const span = { from: pages[0] ?? 0, to: (pages.at(-1) ?? -1) + 1 }
    const isHeld = (): boolean => number === undefined || this.#holds.has(number)
    if (!isHeld()) return false
    // The commit takes the pages over from their hold, whose end must not free them in the middle of it.
    const held = this.#holds.get(number ?? 0)?.pages
    if (held !== undefined) this.#holds.delete(number ?? 0)
    using _writing = held ?? (await this.#writing.take(span, signal))
    this.#checkIsOurs()
    if (!this.#isMarked && pages.length > 0) await this.#save({ ...this.#head, isDirty: true })
    using _changing = await this.#changing.take(span, signal)
    await Promise.all(Array.from(this.#readers, ([address, each]) => this.#invalidate(address, each, pages, signal)))
    this.#checkIsOurs()
    if (held === undefined && !isHeld()) return false
    for (const reader of this.#readers.values()) for (const page of pages) reader.pages[page] = 0
    for (const { offset, bytes } of changes) this.#bytes.set(bytes, offset)
    for (const block of this.#touched(changes, blockBytes)) this.#changedBlocks.add(block)
    return true
  }

  async flush(signal: Signal): Promise<void> {
    using _writing = await this.#writing.take(everything, signal)
    this.#checkIsOurs()
    await this.#store()
  }

  /** Flushes, and gives the segment up. If that fails, it has lost writes. */
  async leave(): Promise<void> {
    this.#isLeaving = true
    for (const number of this.#holds.keys()) this.#endHold(number)
    using _writing = await this.#writing.take(everything)
    await this.#store().catch(ignoreCardumenError)
    await this.#owned.release()
  }

  onMemberLeft(address: Address): void {
    this.#readers.delete(address)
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

  /** Resolves when the member has dropped these pages, or has lost its row, without which it uses none. */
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
        ignoreCardumenError(error)
        reader.client = undefined
      }
      this.#checkIsOurs()
      await pause(this.#member.clock, failures, signal)
    }
  }

  /** The caller holds all pages. New blocks get new rows, so the last flush stays whole until the head is written. */
  async #store(): Promise<void> {
    if (!this.#head.isDirty && this.#changedBlocks.size === 0) return
    const prefix = blockPrefixOf(this.#id)
    const count = Math.ceil(this.#bytes.length / blockBytes)
    const blocks = Array.from({ length: count }, (_, index) => this.#head.blocks[index] ?? null)
    for (const index of this.#changedBlocks) {
      const holder = prefix + toHex(this.#member.crypto.randomBytes(8))
      await this.#owned.commit({ then: [{ kind: 'put', key: holder, value: new Uint8Array(0) }] })
      const bytes = this.#bytes.slice(index * blockBytes, (index + 1) * blockBytes)
      blocks[index] = { holder, value: await this.#contents.store(bytes, holder) }
    }
    this.#isMarked = false
    await this.#save({ ...this.#head, isDirty: false, blocks })
    this.#changedBlocks.clear()
    // The next flush deletes what this one leaves.
    await this.#deleteBlocksExcept(new Set(blocks.map((block) => block?.holder))).catch(ignoreCardumenError)
  }

  async #deleteBlocksExcept(holders: ReadonlySet<string | undefined>): Promise<void> {
    for (const { key } of await entriesBelow(this.#member.engine, blockPrefixOf(this.#id)))
      if (!holders.has(key)) await this.#owned.commit({ then: [{ kind: 'delete', key }] })
  }

  async #save(head: Head): Promise<void> {
    await this.#owned.commit({ then: [putHead(this.#id, head)] })
    this.#head = head
    this.#isMarked = head.isDirty
  }

  /** The numbers of the pages or blocks that the changes touch, in order. */
  #touched(changes: readonly Change[], unitBytes: number): number[] {
    const numbers = new Set<number>()
    for (const change of changes) {
      const { from, to } = unitsOf(this.#checked(rangeOf(change)), unitBytes)
      for (let number = from; number < to; number++) numbers.add(number)
    }
    return [...numbers].sort((left, right) => left - right)
  }

  #pagesOf(range: Range): Range {
    return unitsOf(this.#checked(range), this.#head.pageBytes)
  }

  #checked(range: Range): Range {
    if (range.from >= 0 && range.to <= this.#bytes.length) return range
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

  #checkIsOurs(): void {
    if (!this.#owned.isOurs()) throw notOwner()
  }
}
