/**
 * Where the bytes of a region come from, and where its writes go: to the owner of a segment, or into the next version of
 * a file. Ranges count from the start of the segment or file, and the region has checked them.
 */
import { CardumenError } from '../../base/cardumen-error.ts'
import type { Member } from '../../kernel/member.ts'
import { editBytesMax, type Files, type FileStat } from '../storage/interface.ts'
import { ChangedPages } from './changed-pages.ts'
import { weigh } from './frames.ts'
import type { MemoryOptions, RegionStats } from './interface.ts'
import {
  type Change,
  type Claim,
  everything,
  type MapRequest,
  type Pager,
  type Range,
  rangeOf,
  type SegmentSource,
} from './pager-protocol.ts'
import { RangeLocks, withinLimits } from './memory-waits.ts'

const changedPageBytes = 65_536

export interface Reads {
  view(range: Range, options: MemoryOptions): Promise<ArrayBufferView>
  copy(range: Range, options: MemoryOptions): Promise<Uint8Array>
  stats(): Promise<RegionStats>
  close(): Promise<void>
}

interface WriteHold extends AsyncDisposable {
  /** False if the hold has ended; nothing was written then. */
  commit(changes: readonly Change[]): Promise<boolean>
}

export interface Writes {
  write(change: Change, options: MemoryOptions): Promise<void>
  hold(claim: Claim, options: MemoryOptions): Promise<WriteHold>
  flush(options: MemoryOptions): Promise<void>
}

export async function readsOf(pager: Pager, request: MapRequest, limits: MemoryOptions = {}): Promise<Reads> {
  const { handle } = await pager.map(request, limits)
  return {
    async view(range, options) {
      const view = await pager.fault({ handle, ...range }, options)
      if (view.needsWeight) weigh(view.buffer)
      return view
    },
    copy: (range, options) => pager.copy({ handle, ...range }, options),
    stats: () => pager.stats(handle, {}),
    close: () => pager.release(handle, {}),
  }
}

export function writesOf(pager: Pager, source: SegmentSource): Writes {
  return {
    async write(change, options) {
      await pager.commit({ source, changes: [change] }, options)
    },
    async hold(claim, options) {
      const { handle } = await pager.hold({ source, ...claim }, options)
      return {
        commit: (changes) => pager.commit({ source, changes, handle }, options),
        [Symbol.asyncDispose]: () => pager.release(handle, {}),
      }
    },
    flush: (options) => pager.flush(source, options),
  }
}

interface FileParts {
  readonly member: Member
  readonly files: Files
  readonly path: string
  readonly open: (stat: FileStat) => Promise<Reads>
}

interface Version {
  readonly stat: FileStat
  readonly stored: Reads
  readonly changed: ChangedPages
}

/** Other regions share the stored pages, so the changed ones stay here until a flush. */
export class WritableFile implements Reads, Writes {
  readonly #parts: FileParts
  /** Held by the one writer of a range. */
  readonly #writing: RangeLocks
  /** Held while the version changes. */
  readonly #changing: RangeLocks
  #version: Version
  #isClosed = false

  constructor(parts: FileParts, stat: FileStat, stored: Reads) {
    this.#parts = parts
    this.#writing = new RangeLocks(parts.member.clock)
    this.#changing = new RangeLocks(parts.member.clock)
    this.#version = versionOf(stat, stored)
  }

  view(range: Range, options: MemoryOptions): Promise<ArrayBufferView> {
    if (this.#version.changed.touches(range)) return this.copy(range, options)
    return this.#read(({ stored }) => stored.view(range, options))
  }

  copy(range: Range, options: MemoryOptions): Promise<Uint8Array> {
    return this.#read(async ({ stored, changed }) => changed.layOver(await stored.copy(range, options), range))
  }

  async stats(): Promise<RegionStats> {
    const { stored, changed } = this.#version
    const stats = await stored.stats()
    return { ...stats, residentBytes: stats.residentBytes + changed.sizeBytes }
  }

  async close(): Promise<void> {
    if (this.#isClosed) return
    this.#isClosed = true
    try {
      if (this.#version.changed.sizeBytes > 0) await this.flush({})
    } finally {
      await this.#version.stored.close()
    }
  }

  async write(change: Change, options: MemoryOptions): Promise<void> {
    await using hold = await this.hold(rangeOf(change), options)
    await hold.commit([change])
  }

  async hold(claim: Claim, options: MemoryOptions): Promise<WriteHold> {
    const writing = await this.#take(this.#writing, claim, options)
    return {
      commit: (changes) => this.#commit(changes, options).then(() => true),
      [Symbol.asyncDispose]: async () => writing[Symbol.dispose](),
    }
  }

  async flush(options: MemoryOptions): Promise<void> {
    const { member, files, path, open } = this.#parts
    using _changing = await this.#take(this.#changing, everything, options)
    const { stat, stored, changed } = this.#version
    if (changed.sizeBytes === 0) return
    // The time to store a file grows with its size, so it has no default limit.
    const limits = { ...options, timeoutMs: options.timeoutMs ?? Infinity }
    const next = await withinLimits(member, limits, async (signal) => {
      const edit = await files.edit(path)
      if (edit.sizeBytes !== stat.sizeBytes)
        throw new CardumenError('name-clash', `The file ${path} was replaced after it was mapped. Map it again.`)
      for (const { offset, bytes } of changed.list()) edit.modify(offset, bytes)
      return await edit.commit({ expected: stat, signal })
    })
    this.#version = versionOf(next, await open(next))
    await stored.close()
  }

  async #commit(changes: readonly Change[], options: MemoryOptions): Promise<void> {
    using _changing = await this.#take(this.#changing, everything, options)
    const { stored, changed } = this.#version
    if (changed.sizeBytesWith(changes) > editBytesMax)
      throw new CardumenError(
        'too-large',
        `A mapped file holds at most ${editBytesMax} bytes of changed pages; flush it first.`,
      )
    const apply = await changed.prepare(changes, (range) => stored.copy(range, options))
    apply()
  }

  /** A flush closes the former version, which fails its unfinished reads. */
  async #read<Result>(read: (version: Version) => Promise<Result>): Promise<Result> {
    for (;;) {
      const version = this.#version
      try {
        return await read(version)
      } catch (error) {
        if (version === this.#version) throw error
      }
    }
  }

  #take(locks: RangeLocks, range: Range, options: MemoryOptions): Promise<Disposable> {
    return withinLimits(this.#parts.member, options, (signal) => locks.take(range, signal))
  }
}

function versionOf(stat: FileStat, stored: Reads): Version {
  return { stat, stored, changed: new ChangedPages(stat.sizeBytes, changedPageBytes) }
}
