/** What the pagers of members ask each other, and what regions ask their pager. The README has the flow. */
import { CardumenError } from '../../base/cardumen-error.ts'
import { bytes, listOf, objectOf, optional, text, truth, wholeNumber } from '../../kernel/schemas.ts'
import { defineService } from '../../kernel/service.ts'
import type { FileContents } from '../../core/contents/interface.ts'
import { accessBytesMax, changesMax, type MemoryOptions, type RegionStats } from './interface.ts'

/** Bytes from `from` up to, but not including, `to`. */
export interface Range {
  readonly from: number
  readonly to: number
}

export const everything: Range = { from: 0, to: Infinity }

export interface View extends ArrayBufferView {
  /** Whether the thread that gets it must call `weigh`. */
  readonly needsWeight: boolean
}

export interface Change {
  readonly offset: number
  readonly bytes: Uint8Array
}

/** One generation of a segment. */
export interface SegmentSource {
  readonly kind: 'segment'
  readonly id: string
  readonly generation: string
  readonly sizeBytes: number
  readonly pageBytes: number
}

export type Source = SegmentSource | ({ readonly kind: 'file' } & FileContents)

/** A writer holds either the pages of a range, or a lock of the system with its fencing token. */
export interface Claim extends Range {
  readonly lock?: { readonly id: string; readonly token: number } | undefined
}

/** The argument of `fetch`, which is raw so that its result is not copied. */
export interface Fetch extends Range {
  readonly key: string
  /** Whether the caller keeps the pages, and must be told before they change. */
  readonly keeps: boolean
}

const key = text(128)
const range = { key, from: wholeNumber(), to: wholeNumber() }

export const PagerService = defineService('memory', {
  fetch: { raw: true },
  /** Yields the number of the hold, which lasts until the caller commits with it, leaves the stream or dies. */
  hold: {
    input: objectOf({ ...range, lock: optional(objectOf({ id: key, token: wholeNumber() })) }),
    output: wholeNumber(),
    stream: true,
    endless: true,
  },
  /** False if the hold has ended; nothing was written then. */
  commit: {
    input: objectOf({
      key,
      changes: listOf(objectOf({ offset: wholeNumber(), bytes: bytes(accessBytesMax) }), changesMax),
      hold: optional(wholeNumber()),
    }),
    output: truth(),
  },
  flush: { input: key },
  /** From a writer that wants to own the segment. Only an owner that writes through gives it up. */
  resign: { input: key },
  /** From an owner to a member that may have these pages. */
  invalidate: { input: objectOf({ key, pages: listOf(wholeNumber(), 2 * changesMax) }) },
})

export interface MapRequest {
  readonly source: Source
  readonly budgetBytes: number
  /** Set if the creator of a segment maps it for writing. It then becomes the owner, as by a write. */
  readonly claims?: boolean
}

/**
 * The pages of one process. Requests and results can be cloned, since the thread of a job uses the pager of the member
 * that runs it. The caller has checked rights and bounds.
 */
export interface Pager {
  map(request: MapRequest, options: MemoryOptions): Promise<{ readonly handle: number }>
  /** Resolves at a moment when all pages of the range are current. */
  fault(request: Range & { readonly handle: number }, options: MemoryOptions): Promise<View>
  /** Like `fault`, and copies the range at that moment. */
  copy(request: Range & { readonly handle: number }, options: MemoryOptions): Promise<Uint8Array>
  stats(handle: number, options: MemoryOptions): Promise<RegionStats>
  /** Reads at the owner, and keeps nothing. */
  read(request: Range & { readonly source: SegmentSource }, options: MemoryOptions): Promise<Uint8Array>
  hold(
    request: Claim & { readonly source: SegmentSource },
    options: MemoryOptions,
  ): Promise<{ readonly handle: number }>
  /** False if the hold with this handle has ended; nothing was written then. */
  commit(
    request: { readonly source: SegmentSource; readonly changes: readonly Change[]; readonly handle?: number },
    options: MemoryOptions,
  ): Promise<boolean>
  flush(source: SegmentSource, options: MemoryOptions): Promise<void>
  /** Ends a mapping or a hold. Does nothing the second time. */
  release(handle: number, options: MemoryOptions): Promise<void>
}

export function keyOf(source: Source): string {
  return source.kind === 'file' ? source.digest : `${source.id}/${source.generation}`
}

/** The numbers of the pages, or blocks, that a range touches. */
export function unitsOf({ from, to }: Range, unitBytes: number): Range {
  return from < to ? { from: Math.floor(from / unitBytes), to: Math.ceil(to / unitBytes) } : { from: 0, to: 0 }
}

/** The bytes of a range that lie in one page or block, counted from the start of that unit. */
interface Part extends Range {
  readonly unit: number
  /** Where the part begins in the range. */
  readonly at: number
}

export function partsOf(range: Range, unitBytes: number): Part[] {
  const units = unitsOf(range, unitBytes)
  const parts: Part[] = []
  for (let unit = units.from; unit < units.to; unit++) {
    const start = unit * unitBytes
    const from = Math.max(0, range.from - start)
    parts.push({ unit, from, to: Math.min(unitBytes, range.to - start), at: start + from - range.from })
  }
  return parts
}

export function rangeOf({ offset, bytes: { length } }: Change): Range {
  return { from: offset, to: offset + length }
}

export function notOwner(): CardumenError {
  return new CardumenError('lease-lost', 'The member that was asked does not own the segment.')
}
