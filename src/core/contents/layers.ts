/**
 * Reads a version of a file that shares contents with earlier versions.
 *
 * Such a version is a stack of layers. A layer is an ordinary content with some ranges of the file, in the order of
 * their offsets. A byte comes from the newest layer that has it, and is zero if none does. A layer with several ranges
 * ends with an index: the start and end of each range, as big-endian doubles. So the file's record does not grow with
 * the number of ranges.
 */
import { firstNotBefore } from '../../base/binary-search.ts'
import { BoundedMap } from '../../base/bounded-map.ts'
import { CardumenError } from '../../base/cardumen-error.ts'
import type { Signal } from '../../base/signal.ts'
import { settlesWithin } from '../../kernel/sleep.ts'
import type { Clock } from '../../platform/clock.ts'
import { blockBytes } from '../members/content-operations.ts'
import { blockCountOf, type ContentReference, type Layer, type ReadOptions, type Span } from './interface.ts'
import { throwIfCancelled } from './local-store.ts'
import { readAhead } from './content-reader.ts'

const indexEntryBytes = 16
/** A block of a layer with scattered ranges serves many blocks of the file. */
const cachedBlocksMax = 32
const cachedIndexesMax = 64

/** A range of the file, and where it begins in a layer's content. */
interface Extent extends Span {
  readonly position: number
}

type Read = (content: ContentReference, range: ReadOptions) => AsyncIterable<Uint8Array>

export class LayerReader {
  readonly #clock: Clock
  readonly #read: Read
  readonly #blocks = new BoundedMap<string, Promise<Uint8Array>>(cachedBlocksMax)
  readonly #indexes = new BoundedMap<string, Promise<readonly Extent[]>>(cachedIndexesMax)

  constructor(clock: Clock, read: Read) {
    this.#clock = clock
    this.#read = read
  }

  /** Yields one piece for each block of the file that the span touches. */
  read(layers: readonly Layer[], { start, end }: Span, signal?: Signal): AsyncGenerator<Uint8Array> {
    const pieceAt = async (index: number): Promise<Uint8Array> => {
      const span = { start: Math.max(start, index * blockBytes), end: Math.min(end, (index + 1) * blockBytes) }
      const piece = this.#piece(layers, span)
      // Readers share the requests for blocks, so one that cancels only stops waiting.
      if (signal !== undefined) await settlesWithin(this.#clock, Infinity, Promise.allSettled([piece]), signal)
      throwIfCancelled(signal)
      return await piece
    }
    return readAhead(Math.floor(start / blockBytes), blockCountOf(end), pieceAt, signal)
  }

  /** The ranges of the file that a layer has. */
  async spansOf(layer: Layer): Promise<Span[]> {
    return within(await this.#extentsOf(layer), layer)
  }

  async #piece(layers: readonly Layer[], span: Span): Promise<Uint8Array> {
    const piece = new Uint8Array(span.end - span.start)
    const sources: { readonly layer: Layer; readonly extents: readonly Extent[] }[] = []
    let gaps = [span]
    for (const layer of [...layers].reverse()) {
      if (!gaps.some(({ start, end }) => start < layer.end && end > layer.start)) continue
      const all = await this.#extentsOf(layer)
      const found = gaps.map(({ start, end }) => within(all, { start, end: Math.min(end, layer.end) }))
      sources.push({ layer, extents: found.flat() })
      gaps = gaps.flatMap((gap, at) => gapsIn(gap, found[at] ?? []))
    }
    const copying = sources.map(async ({ layer, extents }) => {
      for (const { start, end, position } of extents)
        await this.#copy(layer, position, piece.subarray(start - span.start, end - span.start))
    })
    await Promise.all(copying)
    return piece
  }

  async #extentsOf(layer: Layer): Promise<readonly Extent[]> {
    const { digest, sizeBytes, start, indexEntries } = layer
    if (indexEntries === 0) return [{ start, end: start + sizeBytes, position: 0 }]
    return await cached(this.#indexes, `${digest} ${indexEntries}`, async () => {
      const index = new Uint8Array(indexEntries * indexEntryBytes)
      await this.#copy(layer, dataBytesOf(layer), index)
      return decodeIndex(new DataView(index.buffer))
    })
  }

  async #copy({ digest, sizeBytes }: Layer, position: number, target: Uint8Array): Promise<void> {
    const end = position + target.length
    for (let offset = position - (position % blockBytes); offset < end; offset += blockBytes) {
      const block = await cached(this.#blocks, `${digest} ${offset}`, async () => {
        for await (const only of this.#read({ digest, sizeBytes }, { offset, sizeBytes: blockBytes })) return only
        throw new CardumenError('state-damaged', `The layer ${digest} of a file has no byte ${offset}.`)
      })
      target.set(block.subarray(Math.max(0, position - offset), end - offset), Math.max(0, offset - position))
    }
  }
}

/** The size of a layer without its index. */
export function dataBytesOf({ sizeBytes, indexEntries }: Layer): number {
  return sizeBytes - indexEntries * indexEntryBytes
}

export function encodeIndex(spans: readonly Span[]): Uint8Array {
  const index = new DataView(new ArrayBuffer(spans.length * indexEntryBytes))
  for (const [at, { start, end }] of spans.entries()) {
    index.setFloat64(at * indexEntryBytes, start)
    index.setFloat64(at * indexEntryBytes + 8, end)
  }
  return new Uint8Array(index.buffer)
}

function decodeIndex(index: DataView): Extent[] {
  const extents: Extent[] = []
  let position = 0
  for (let at = 0; at < index.byteLength; at += indexEntryBytes) {
    const extent = { start: index.getFloat64(at), end: index.getFloat64(at + 8), position }
    extents.push(extent)
    position += extent.end - extent.start
  }
  return extents
}

function within(extents: readonly Extent[], span: Span): Extent[] {
  if (span.start >= span.end) return []
  const first = firstNotBefore(extents, ({ end }) => end <= span.start)
  const after = firstNotBefore(extents, ({ start }) => start < span.end)
  return extents.slice(first, after).map(({ start, end, position }) => ({
    start: Math.max(start, span.start),
    end: Math.min(end, span.end),
    position: position + Math.max(0, span.start - start),
  }))
}

function gapsIn(span: Span, covered: readonly Span[]): Span[] {
  return [span.start, ...covered.map(({ end }) => end)]
    .map((start, at) => ({ start, end: covered[at]?.start ?? span.end }))
    .filter(({ start, end }) => start < end)
}

/** Evicts the least recently used value, and does not remember a failure. */
function cached<Value>(
  cache: BoundedMap<string, Promise<Value>>,
  key: string,
  load: () => Promise<Value>,
): Promise<Value> {
  const value =
    cache.get(key) ??
    load().catch((error: unknown) => {
      cache.delete(key)
      throw error
    })
  cache.delete(key)
  cache.set(key, value)
  return value
}
