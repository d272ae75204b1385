/** Segments and regions as programs see them. */
import type { Capability } from '../../kernel/capabilities/capability.ts'
import type { RequestOptions } from '../../core/store/engine-request.ts'

export const segmentBytesMax = 1_073_741_824
/** What one `read`, `write` or `update` moves, and all the writes under one lock together. */
export const accessBytesMax = 67_108_864
/** What a process keeps of one segment or file that it maps, and of one segment that it owns. */
export const residentBytesDefault = 268_435_456
/** The writes under one lock. */
export const changesMax = 65_536

/** Limits each wait of an access to shared memory. */
export type MemoryOptions = RequestOptions

/** The class of a typed array, such as `Float64Array`. */
export interface ArrayClass<Elements extends ArrayBufferView> {
  readonly prototype: Elements
  readonly BYTES_PER_ELEMENT: number
}

/** The shape of a segment, which never changes. */
export interface CreateSegmentOptions extends MemoryOptions {
  readonly sizeBytes: number
  /** The unit that is fetched, and that has one writer at a time. A power of two from 4 KiB to 1 MiB; default 64 KiB. */
  readonly pageBytes?: number | undefined
  /** How much of it the owner keeps in memory. Default 256 MiB. A segment that exists keeps its value. */
  readonly ownerBytesMax?: number | undefined
}

/** The segments of a system. */
export interface Segments {
  /**
   * Creates a segment of zeros, or opens the one that has this path and shape.
   * @throws CardumenError `name-exists` if it has another shape, `wrong-kind`, `right-missing`, `option-invalid`.
   */
  create(path: string, options: CreateSegmentOptions): Promise<Segment>
  /** @throws CardumenError `name-unknown`, `object-unknown`, `wrong-kind`. */
  open(target: string | Capability, options?: MemoryOptions): Promise<Segment>
  /** Like `open`, but first returns a segment that has lost writes to its last flush. Any other stays as it is. */
  restore(target: string | Capability, options?: MemoryOptions): Promise<Segment>
}

/** Bytes by offset. Each call is atomic, and can fail with `segment-lost`, `right-missing`, `out-of-bounds` and `timed-out`. */
export interface MemoryBytes {
  readonly sizeBytes: number
  /** Returns a copy. */
  read(offset: number, sizeBytes: number, options?: MemoryOptions): Promise<Uint8Array>
  write(offset: number, source: ArrayBufferView, options?: MemoryOptions): Promise<void>
}

/** Bytes with a capability, which programs on any host can map. Its own `read` keeps no pages. */
export interface Segment extends MemoryBytes {
  readonly capability: Capability
  readonly pageBytes: number
  /** Changes when the segment is restored. This object, and its regions, stay with their generation. */
  readonly generation: string
  /** Stores all writes so far, so that no death loses them. */
  flush(options?: MemoryOptions): Promise<void>
  /** Frees its memory and what was stored. Its name stays in the directory. */
  destroy(): Promise<void>
}

/** The options of `system.map`. */
export interface RegionOptions extends MemoryOptions {
  /** Where the region begins in the segment or file: a multiple of 8. Default 0. */
  readonly offset?: number | undefined
  /** Default: up to the end. */
  readonly sizeBytes?: number | undefined
  /** Default `read`. To write to a file, map it by its path. */
  readonly protection?: 'read' | 'read-write' | undefined
  /** `whole` fetches every page before `map` resolves, and raises `residentBytesMax` to hold them. Default `demand`. */
  readonly paging?: 'demand' | 'whole' | undefined
  /**
   * Beyond this, the least recently used pages are evicted. Default 256 MiB. Regions of the same segment or file in one
   * process share their pages, and the largest of their budgets.
   */
  readonly residentBytesMax?: number | undefined
}

/** A region as typed arrays. `from` and `to` count elements, as in `subarray`. */
export interface RegionAccess extends MemoryBytes {
  /**
   * Fetches the pages that are missing or outdated, and returns the elements. If the segment or file fits
   * `residentBytesMax`, they are in a `SharedArrayBuffer` that other threads use too; otherwise they may be a copy. Never
   * write to them, and ask again to see later writes.
   */
  view<Elements extends ArrayBufferView>(
    type: ArrayClass<Elements>,
    from?: number,
    to?: number,
    options?: MemoryOptions,
  ): Promise<Readonly<Elements>>
  /**
   * Lets `change` edit a copy of the elements as the only writer, and then writes them all, or none if it throws.
   * It runs again if the segment's owner leaves meanwhile.
   */
  update<Elements extends ArrayBufferView, Result>(
    type: ArrayClass<Elements>,
    from: number,
    to: number,
    change: (elements: Elements) => Result | Promise<Result>,
    options?: MemoryOptions,
  ): Promise<Result>
}

/** What this process has of a mapped segment or file, for all its regions together. */
export interface RegionStats {
  readonly residentBytes: number
  /** All that it has asked for, also ahead of a reader. */
  readonly fetchedBytes: number
}

/** A range of a segment or file that is mapped into this process. */
export interface Region extends RegionAccess, AsyncDisposable {
  /**
   * Runs `work` under `system.lock(lock)`, with release consistency: its writes stay in this process, and are made
   * together before the lock is released, or not at all if it throws. It runs again if the segment's owner leaves meanwhile.
   * @throws what `work` throws; CardumenError `lease-lost` if the lock was lost, `too-large`.
   */
  withLock<Result>(
    lock: string | Capability,
    work: (locked: RegionAccess) => Result | Promise<Result>,
    options?: MemoryOptions,
  ): Promise<Result>
  /**
   * Stores all writes so far. For a file, it makes them the next version at its path.
   * @throws CardumenError `right-missing`; `name-clash` if the path has got another version meanwhile.
   */
  flush(options?: MemoryOptions): Promise<void>
  stats(): Promise<RegionStats>
  /** Views stay readable, but are no longer kept up to date. Writes to a file are flushed first, so it throws what `flush` throws. */
  close(): Promise<void>
}
