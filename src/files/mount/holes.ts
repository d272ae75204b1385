/** Tells programs where a file has holes, so that `cp`, `tar` and `rsync` keep them. */
import { firstNotBefore } from '../../base/binary-search.ts'
import type { Span } from '../../core/contents/interface.ts'
import { type SeenFile, unionOf } from '../storage/client.ts'
import type { System } from '../../system/system.ts'
import { endOf } from './unsaved-changes.ts'
import { Refusal } from './errno.ts'
import { type FileInode, isDirty, sizeOf } from './inodes.ts'
import { currentStore } from './stored-folder.ts'
import type { Successors } from './successors.ts'

/** As on a local disk, a hole consists of whole blocks. GNU tar relies on that. */
const blockBytes = 4_096

export class Holes {
  readonly #system: System
  readonly #successors: Successors
  readonly #spans = new WeakMap<SeenFile, readonly Span[]>()

  constructor(system: System, successors: Successors) {
    this.#system = system
    this.#successors = successors
  }

  /** The first offset from `offset` on that lies in data, or in a hole. The end counts as a hole. @throws Refusal `ENXIO`. */
  async seek(file: FileInode, offset: number, wanted: 'data' | 'hole'): Promise<number> {
    const { stored } = file
    const base = await this.#successors.use(file, stored, (version) => this.#spansOf(version))
    if (file.stored !== stored) return await this.seek(file, offset, wanted)
    const sizeBytes = sizeOf(file)
    const spans = isDirty(file) ? spansAfterChanges(file, base) : base
    const { start = Infinity, end = 0 } = spans[firstNotBefore(spans, (span) => span.end <= offset)] ?? {}
    if (offset < 0 || offset >= sizeBytes || (wanted === 'data' && start >= sizeBytes)) throw new Refusal('ENXIO')
    if (wanted === 'data') return Math.max(offset, start)
    return start > offset ? offset : Math.min(end, sizeBytes)
  }

  async #spansOf(stored: SeenFile): Promise<readonly Span[]> {
    if (stored.dataBytes === undefined) return inBlocks([{ start: 0, end: stored.sizeBytes }])
    const spans = this.#spans.get(stored) ?? inBlocks(await (await currentStore(this.#system)).seen.spansOf(stored))
    this.#spans.set(stored, spans)
    return spans
  }
}

/** The file's size without its holes, or somewhat more. It is 0 only for an empty file, since programs would not read it. */
export function usedBytesOf(file: FileInode): number {
  let usedBytes = file.stored.dataBytes ?? file.stored.sizeBytes
  for (const { keptBytes, writtenBytes } of file.changes) usedBytes = Math.min(usedBytes, keptBytes) + writtenBytes
  return Math.min(sizeOf(file), Math.max(1, usedBytes))
}

function spansAfterChanges(file: FileInode, base: readonly Span[]): readonly Span[] {
  let spans = base
  for (const changes of file.changes) {
    const kept = spans.map(({ start, end }) => ({ start, end: Math.min(end, changes.keptBytes) }))
    const written = changes.writtenRanges().map((range) => ({ start: range.offset, end: endOf(range) }))
    spans = [...kept, ...written].filter(({ start, end }) => start < end)
  }
  return inBlocks(spans)
}

function inBlocks(spans: readonly Span[]): Span[] {
  return unionOf(
    spans.map(({ start, end }) => ({
      start: start - (start % blockBytes),
      end: Math.ceil(end / blockBytes) * blockBytes,
    })),
  )
}
