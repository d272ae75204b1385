/**
 * The pager of a member: one cache for each segment or file that is mapped, and the holds of its writers.
 *
 * A member writes the row of its copy before it fetches a page, and uses its pages only while its lease is held. So an
 * owner, also a later one, knows every member that it has to ask before a write.
 */
import { reportAs } from '../../base/background-errors.ts'
import { CardumenError, isCardumenError, recoverWith } from '../../base/cardumen-error.ts'
import { encode } from '../../base/codec/codec.ts'
import type { Address } from '../../base/identifiers.ts'
import { Lazy } from '../../base/lazy.ts'
import { type Signal, signalSource, whenAborted } from '../../base/signal.ts'
import { anyOutage, engineOutage, isTemporary } from '../../base/temporary-errors.ts'
import type { Member } from '../../kernel/member.ts'
import type { Cancel } from '../../platform/clock.ts'
import { encodeRow } from '../../core/store/row-formats.ts'
import type { Contents } from '../../core/contents/client.ts'
import type { FileContents } from '../../core/contents/interface.ts'
import { blockBytes } from '../../core/members/content-operations.ts'
import type { Frames } from './frames.ts'
import type { MemoryOptions, RegionStats } from './interface.ts'
import { type Owner, type Purpose, SegmentOwners } from './segment-owners.ts'
import { type Fetcher, PageCache } from './page-cache.ts'
import {
  type Claim,
  keyOf,
  notOwner,
  type Pager,
  type Range,
  type SegmentSource,
  type Source,
} from './pager-protocol.ts'
import { copyKeyOf } from './rows.ts'
import { RangeLocks, unlessAborted, withinLimits } from './memory-waits.ts'

/** A copy outlives its last region for this long, so that the next job finds its pages. */
const lingerMs = 5_000
/** Limits the writers that wait at an owner, so that the writers ahead of them can still make calls. */
const writersAtOnceMax = 128
/** If a reader's pages are invalidated this often before it has them all, it takes a hold to keep writers out. */
const racesMax = 2
const noPages: Range = { from: 0, to: 0 }

interface Copy {
  readonly source: Source
  readonly cache: PageCache
  regions: number
  /** The member that it last fetched from, or that last invalidated a page. */
  owner?: Address
  cancelDrop?: Cancel
}

interface Hold {
  readonly owner: Owner
  readonly number: number
  readonly end: () => void
}

type RequestOf<Method extends keyof Pager> = Parameters<Pager[Method]>[0]

export class MemberPager implements Pager {
  readonly #member: Member
  readonly #contents: Contents
  readonly #owners: SegmentOwners
  readonly #writers: RangeLocks
  readonly #copies = new Map<string, Copy>()
  readonly #mappings = new Map<number, Copy>()
  readonly #holds = new Map<number, Hold>()
  #lastHandle = 0

  constructor(member: Member, contents: Contents) {
    this.#member = member
    this.#contents = contents
    this.#writers = new RangeLocks(member.clock, writersAtOnceMax)
    this.#owners = new SegmentOwners(member, contents, {
      onInvalidated: (key, pages, owner) => {
        const copy = this.#copies.get(key)
        if (copy === undefined) return
        copy.owner = owner
        copy.cache.invalidate(pages)
      },
      onClosing: () => {
        for (const copy of this.#copies.values()) this.#drop(copy)
      },
    })
    // A reader that only waits for a change must learn that the segment is lost.
    member.left.add(({ address }) => {
      for (const { owner, cache } of this.#copies.values()) if (owner === address) cache.invalidate()
    })
  }

  handOver(): Promise<void> {
    return this.#owners.handOver()
  }

  async map(
    { source, budgetBytes, claims = false }: RequestOf<'map'>,
    options: MemoryOptions,
  ): ReturnType<Pager['map']> {
    if (claims && source.kind === 'segment') await this.#claim(source, options)
    this.#owners.checkIsOpen()
    const copy = this.#copies.get(keyOf(source)) ?? this.#newCopy(source)
    const { frames } = copy.cache
    frames.setBudget(Math.max(budgetBytes, copy.regions > 0 ? frames.budgetBytes : 0))
    this.#copies.set(keyOf(source), copy)
    copy.regions++
    copy.cancelDrop?.()
    this.#mappings.set(++this.#lastHandle, copy)
    return { handle: this.#lastHandle }
  }

  async fault(request: RequestOf<'fault'>, options: MemoryOptions): ReturnType<Pager['fault']> {
    this.#copyAt(request.handle).cache.frames.reserve(request)
    return await this.#whenCurrent(request, options, (frames) => frames.view(request))
  }

  copy(request: RequestOf<'copy'>, options: MemoryOptions): Promise<Uint8Array> {
    return this.#whenCurrent(request, options, (frames) => frames.copy(request))
  }

  async stats(handle: number): Promise<RegionStats> {
    return this.#copyAt(handle).cache.stats()
  }

  read({ source, from, to }: RequestOf<'read'>, options: MemoryOptions): Promise<Uint8Array> {
    const request = encode({ key: keyOf(source), from, to, keeps: false })
    return withinLimits(this.#member, options, async (signal) => {
      // A reply may be part of a link's buffer.
      return new Uint8Array(
        await this.#owners.ask(source, 'read', signal, ({ client }, call) => client.fetch(request, call)),
      )
    })
  }

  async hold({ source, ...claim }: RequestOf<'hold'>, options: MemoryOptions): ReturnType<Pager['hold']> {
    const hold = await withinLimits(this.#member, options, (signal) => this.#hold(source, 'hold', claim, signal))
    this.#holds.set(++this.#lastHandle, hold)
    return { handle: this.#lastHandle }
  }

  commit({ source, changes, handle }: RequestOf<'commit'>, options: MemoryOptions): Promise<boolean> {
    const request = { key: keyOf(source), changes }
    return withinLimits(this.#member, options, async (signal) => {
      if (handle === undefined) {
        using _turn = await this.#writers.take(noPages, signal)
        return await this.#owners.ask(source, 'write', signal, ({ client }, call) => client.commit(request, call))
      }
      const hold = this.#holds.get(handle)
      if (hold === undefined) return false
      try {
        return await hold.owner.client.commit({ ...request, hold: hold.number }, { signal, timeoutMs: Infinity })
      } catch (error) {
        if (isCardumenError(error) && error.executed === 'no' && isTemporary(error)) return false
        throw error
      }
    })
  }

  flush(source: SegmentSource, options: MemoryOptions): Promise<void> {
    return withinLimits(this.#member, options, (signal) =>
      this.#owners.ask(source, 'read', signal, ({ client }, call) => client.flush(keyOf(source), call)),
    )
  }

  async release(handle: number): Promise<void> {
    this.#holds.get(handle)?.end()
    this.#holds.delete(handle)
    const copy = this.#mappings.get(handle)
    this.#mappings.delete(handle)
    if (copy === undefined) return
    copy.regions--
    if (copy.regions > 0 || this.#copies.get(keyOf(copy.source)) !== copy) return
    copy.cancelDrop = this.#member.clock.after(lingerMs, () => this.#drop(copy), { background: true })
  }

  /** If the segment is lost or gone, the first access says so. */
  async #claim(source: SegmentSource, options: MemoryOptions): Promise<void> {
    const claimed = withinLimits(this.#member, options, (signal) => this.#owners.claimAsWriter(source, signal))
    await claimed.catch(recoverWith(undefined, 'segment-lost', 'object-unknown'))
  }

  /** Calls `use` in the same turn in which it finds all pages current. */
  async #whenCurrent<Result>(
    request: RequestOf<'fault'>,
    options: MemoryOptions,
    use: (frames: Frames) => Result,
  ): Promise<Result> {
    const { ownership } = this.#member
    const { source, cache } = this.#copyAt(request.handle)
    const isCurrent = (): boolean => cache.has(request) && (source.kind === 'file' || ownership.isHeld())
    cache.onAccess(request)
    if (isCurrent()) return use(cache.frames)
    using _pinned = cache.frames.pin(request)
    return await withinLimits(this.#member, options, async (signal) => {
      let hold: Hold | undefined
      try {
        for (let races = 0; !isCurrent(); races++) {
          if (source.kind === 'segment') {
            // A hold ends with its owner, so it is renewed if the races go on.
            if (races > 0 && races % racesMax === 0) {
              hold?.end()
              hold = await this.#hold(source, 'read', { from: request.from, to: request.to }, signal)
            }
            await ownership.whenHeld(signal)
          }
          await cache.fetch(request, signal)
        }
        return use(cache.frames)
      } catch (error) {
        this.#owners.checkIsOpen()
        throw error
      } finally {
        hold?.end()
      }
    })
  }

  /** The signal ends only the wait for the hold, not the hold itself. */
  async #hold(source: SegmentSource, purpose: Purpose, claim: Claim, signal: Signal): Promise<Hold> {
    const turn = await this.#writers.take(noPages, signal)
    const ending = signalSource()
    const end = (): void => ending.abort()
    whenAborted(ending.signal, () => turn[Symbol.dispose]())
    try {
      return await this.#owners.ask(source, purpose, signal, async (owner) => {
        const stream = owner.client.hold(
          { ...claim, key: keyOf(source) },
          { signal: ending.signal, timeoutMs: Infinity },
        )
        const items = stream[Symbol.asyncIterator]()
        const first = await unlessAborted(this.#member.clock, items.next(), signal)
        if (first.done === true) throw notOwner()
        items
          .next()
          .catch(reportAs(this.#member, 'keep its hold on a segment', [...anyOutage, 'object-unknown', 'segment-lost']))
        return { owner, number: first.value, end }
      })
    } catch (error) {
      end()
      throw error
    }
  }

  #newCopy(source: Source): Copy {
    const { clock } = this.#member
    const cache =
      source.kind === 'file'
        ? new PageCache(clock, source.sizeBytes, blockBytes, (range, signal) => this.#readBlock(source, range, signal))
        : new PageCache(
            clock,
            source.sizeBytes,
            source.pageBytes,
            this.#fetcherOf(source, (at) => (copy.owner = at)),
          )
    const copy: Copy = { source, cache, regions: 0 }
    return copy
  }

  #fetcherOf(source: SegmentSource, onOwner: (address: Address) => void): Fetcher {
    const { engine, ownership, address } = this.#member
    const key = keyOf(source)
    const announced = new Lazy(async () => {
      const value = encodeRow(await this.#owners.ownRow())
      this.#owners.checkIsOpen()
      await engine.put(copyKeyOf(key, address), value, { lease: ownership.leaseId })
    })
    return async (range, signal) => {
      await this.#owners.retry(true, signal, () => announced.get())
      return await this.#owners.ask(source, 'read', signal, (owner, call) => {
        onOwner(owner.address)
        return owner.client.fetch(encode({ key, ...range, keeps: true }), call)
      })
    }
  }

  /** A page of a file is one block of its contents. */
  async #readBlock(file: FileContents, { from, to }: Range, signal: Signal): Promise<Uint8Array> {
    for await (const block of this.#contents.read(file, { offset: from, sizeBytes: to - from, signal })) return block
    throw new CardumenError('out-of-bounds', `The file has no byte ${from}.`)
  }

  /** If the copy's row cannot be deleted, that only costs the owner a needless call. */
  #drop({ source, cache, cancelDrop }: Copy): void {
    const { engine, address } = this.#member
    cancelDrop?.()
    cache.close()
    this.#copies.delete(keyOf(source))
    if (source.kind === 'segment')
      engine
        .delete(copyKeyOf(keyOf(source), address))
        .catch(reportAs(engine, 'drop its copy of a segment', engineOutage))
  }

  #copyAt(handle: number): Copy {
    this.#owners.checkIsOpen()
    const copy = this.#mappings.get(handle)
    if (copy === undefined) throw new CardumenError('closed', 'The region is closed.')
    return copy
  }
}
