/**
 * The bytes of a segment on its owner: changed pages, laid over stored blocks. The pieces of blocks in use are cached.
 *
 * A stored block never changes, and counts for other members only once the head names it. So changed pages that outgrow
 * the budget can be stored early, and the last flush stays whole. Only reads may run beside another call.
 */
import { CardumenError } from '../../base/cardumen-error.ts'
import { Lazy } from '../../base/lazy.ts'
import { engineOutage } from '../../base/temporary-errors.ts'
import { entriesBelow } from '../../kernel/engine-rows.ts'
import type { Member } from '../../kernel/member.ts'
import type { Owned } from '../../kernel/ownership.ts'
import type { Contents } from '../../core/contents/client.ts'
import { blockBytes as pieceBytes } from '../../core/members/content-operations.ts'
import { ChangedPages } from './changed-pages.ts'
import { residentBytesDefault } from './interface.ts'
import { type Change, notOwner, partsOf, type Range } from './pager-protocol.ts'
import { type Block, blockPrefixOf, type Head, putHead } from './rows.ts'

/** The unit in which changes are stored. It is read in pieces, the smallest unit that has a checksum. */
const blockBytes = 4_194_304

export interface OwnerParts {
  readonly member: Member
  readonly contents: Contents
  readonly id: string
  readonly head: Head
  readonly owned: Owned
}

interface Version {
  readonly blocks: Head['blocks']
  readonly changed: ChangedPages
}

export class SegmentBytes {
  /** Grows while a flush makes progress. */
  storedBlocks = 0
  readonly #parts: OwnerParts
  readonly #budgetBytes: number
  /** Cached pieces, keyed by holder and offset, the least recently used first. */
  readonly #pieces = new Map<string, Lazy<Uint8Array>>()
  #version: Version
  #head: Head
  /** What the head in the engine says. */
  #state: 'flushed' | 'dirty' | 'unknown' = 'flushed'

  constructor(parts: OwnerParts) {
    this.#parts = parts
    this.#head = parts.head
    this.#budgetBytes = parts.head.ownerBytesMax ?? residentBytesDefault
    this.#version = this.#versionOf(parts.head.blocks)
  }

  get mayBeDirty(): boolean {
    return this.#state !== 'flushed'
  }

  /** A view of the range, which later writes change. Undefined unless the range is in memory in one piece. */
  peek(range: Range): Uint8Array | undefined {
    return this.#version.changed.peek(range)
  }

  /** Returns a copy. The range must not be written meanwhile. */
  async read(range: Range): Promise<Uint8Array> {
    for (;;) {
      const version = this.#version
      try {
        return await this.#copy(version, range)
      } catch (error) {
        // The block may have been replaced and collected.
        if (!this.#parts.owned.isOurs()) throw notOwner()
        if (version === this.#version) throw error
      }
    }
  }

  /** Makes the changes in memory, unless `check` throws just before. */
  async write(changes: readonly Change[], check: () => void): Promise<void> {
    const { changed } = this.#version
    if (changed.sizeBytes > 0 && changed.sizeBytesWith(changes) > this.#budgetBytes) {
      this.#version = await this.#store(this.#version)
      await this.#deleteUnusedBlocks()
    }
    const apply = await this.#version.changed.prepare(changes, (range) => this.read(range))
    if (this.#state !== 'dirty') {
      check()
      this.#state = 'unknown'
      await this.#save({ ...this.#head, isDirty: true })
    }
    check()
    apply()
    this.#evict()
  }

  /** Makes the changes in the store, so that the head is never dirty. */
  async writeThrough(changes: readonly Change[]): Promise<void> {
    const next = this.#versionOf(this.#version.blocks)
    const apply = await next.changed.prepare(changes, (range) => this.read(range))
    apply()
    const stored = await this.#store(next)
    try {
      await this.#save({ ...this.#head, blocks: stored.blocks })
    } catch (error) {
      // The save may have succeeded. Give the segment up, so that the next owner reads the head from the engine.
      await this.#parts.owned.release()
      throw error
    }
    this.#version = stored
    await this.#deleteUnusedBlocks()
  }

  async flush(): Promise<void> {
    if (!this.mayBeDirty) return
    this.#version = await this.#store(this.#version)
    this.#state = 'unknown'
    await this.#save({ ...this.#head, isDirty: false, blocks: this.#version.blocks })
    await this.#deleteUnusedBlocks()
  }

  #versionOf(blocks: Head['blocks']): Version {
    return { blocks, changed: new ChangedPages(this.#head.sizeBytes, this.#head.pageBytes) }
  }

  async #copy({ blocks, changed }: Version, range: Range): Promise<Uint8Array> {
    const copy = new Uint8Array(range.to - range.from)
    for (const { unit, from, to, at } of partsOf(range, pieceBytes)) {
      const start = unit * pieceBytes
      const block = blocks[Math.floor(start / blockBytes)] ?? null
      if (block === null || changed.covers({ from: start + from, to: start + to })) continue
      copy.set((await this.#piece(block, start % blockBytes)).subarray(from, to), at)
    }
    return changed.layOver(copy, range)
  }

  #piece(block: Block, offset: number, load = () => this.#load(block, offset)): Promise<Uint8Array> {
    const key = `${block.holder}/${offset}`
    const piece = this.#pieces.get(key) ?? new Lazy(load)
    this.#pieces.delete(key)
    this.#pieces.set(key, piece)
    this.#evict()
    return piece.get()
  }

  async #load({ value }: Block, offset: number): Promise<Uint8Array> {
    if (value instanceof Uint8Array) return value
    for await (const piece of this.#parts.contents.read(value, { offset, sizeBytes: pieceBytes })) return piece
    throw new CardumenError('state-damaged', `A stored block of the segment ${this.#head.path} is too short.`)
  }

  #evict(): void {
    const piecesMax = Math.max(1, (this.#budgetBytes - this.#version.changed.sizeBytes) / pieceBytes)
    for (const key of this.#pieces.keys()) {
      if (this.#pieces.size <= piecesMax) return
      this.#pieces.delete(key)
    }
  }

  /** Returns a version with the same bytes and no changed pages. */
  async #store(version: Version): Promise<Version> {
    const { member, contents, id, owned } = this.#parts
    const blocks: (Block | null)[] = []
    for (const { unit, at, to } of partsOf({ from: 0, to: this.#head.sizeBytes }, blockBytes)) {
      const range = { from: at, to: at + to }
      const former = version.blocks[unit] ?? null
      blocks[unit] = former
      if (!version.changed.touches(range)) continue
      const holder = blockPrefixOf(id) + member.crypto.randomBytes(8).toHex()
      await owned.commit({ then: [{ kind: 'put', key: holder, value: new Uint8Array(0) }] })
      const bytes = await this.#copy(version, range)
      const block = { holder, value: await contents.store(bytes, holder) }
      blocks[unit] = block
      this.storedBlocks++
      for (let offset = 0; offset < bytes.length; offset += pieceBytes) {
        if (former !== null) this.#pieces.delete(`${former.holder}/${offset}`)
        void this.#piece(block, offset, loaded(bytes.slice(offset, offset + pieceBytes)))
      }
    }
    return this.#versionOf(blocks)
  }

  /** After a failure, the next call deletes what is left. */
  async #deleteUnusedBlocks(): Promise<void> {
    const { member, id, owned } = this.#parts
    const holders = new Set([...this.#head.blocks, ...this.#version.blocks].map((block) => block?.holder))
    try {
      for (const { key } of await entriesBelow(member.engine, blockPrefixOf(id)))
        if (!holders.has(key)) await owned.commit({ then: [{ kind: 'delete', key }] })
    } catch (error) {
      member.background.report('delete the unused blocks of a segment', error, engineOutage)
    }
  }

  async #save(head: Head): Promise<void> {
    await this.#parts.owned.commit({ then: [putHead(this.#parts.id, head)] })
    this.#head = head
    this.#state = head.isDirty ? 'dirty' : 'flushed'
  }
}

/** A function of its own, so that the closure holds the piece and not its whole block. */
function loaded(piece: Uint8Array): () => Promise<Uint8Array> {
  return () => Promise.resolve(piece)
}
