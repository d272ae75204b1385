/** The source of a version that keeps parts of another file. */
import { firstNotBefore } from '../../base/binary-search.ts'
import { CardumenError } from '../../base/cardumen-error.ts'
import type { Capability } from '../../kernel/capabilities/capability.ts'
import type { Span } from '../../core/contents/interface.ts'
import { pieceBytesMax, type Pieces, type ReadFileOptions } from './interface.ts'

/** A range of the original, a hole, or new bytes. `pieces` may reuse one buffer for all that it yields. */
export type Part =
  | { readonly kind: 'kept'; readonly sizeBytes: number; readonly offset: number }
  | { readonly kind: 'zeros'; readonly sizeBytes: number }
  | { readonly kind: 'new'; readonly sizeBytes: number; pieces(): Pieces }

interface Original {
  readonly capability: Capability
  stream(range: ReadFileOptions): AsyncIterable<Uint8Array>
}

export class Assembly implements AsyncIterable<Uint8Array> {
  /** Undefined if no part is kept. */
  readonly original: Original | undefined
  readonly parts: readonly Part[]
  readonly sizeBytes: number
  readonly #placed: (Span & { readonly part: Part })[] = []

  constructor(original: Original | undefined, parts: readonly Part[]) {
    this.original = original
    this.parts = parts
    let start = 0
    for (const part of parts) {
      if (part.sizeBytes > 0) this.#placed.push({ part, start, end: start + part.sizeBytes })
      start += part.sizeBytes
    }
    this.sizeBytes = start
  }

  [Symbol.asyncIterator](): AsyncGenerator<Uint8Array> {
    return this.piecesIn([{ start: 0, end: this.sizeBytes }], (range) => (this.original as Original).stream(range))
  }

  /**
   * Describes the version as the original, truncated at `keptEnd`, with the spans in `changed` written over it. A range
   * that has moved counts as changed.
   */
  differences(): { readonly keptEnd: number; readonly changed: readonly Span[] } {
    const inPlace = this.#placed.filter(({ part, start }) => part.kind === 'kept' && part.offset === start)
    const keptEnd = inPlace.at(-1)?.end ?? 0
    const changed = this.#placed.filter(({ part, start }) =>
      part.kind === 'kept' ? part.offset !== start : part.kind === 'new' || start < keptEnd,
    )
    return { keptEnd, changed }
  }

  /** @throws CardumenError `out-of-bounds`. */
  checkWithin(originalBytes: number): void {
    if (this.#placed.some(({ part }) => part.kind === 'kept' && part.offset + part.sizeBytes > originalBytes))
      throw new CardumenError('out-of-bounds', `A version keeps bytes beyond the ${originalBytes} of its original.`)
  }

  /** @param spans - in order. None may begin or end inside a new part. */
  async *piecesIn(spans: readonly Span[], readOriginal: Original['stream']): AsyncGenerator<Uint8Array> {
    for (const span of spans) {
      const first = firstNotBefore(this.#placed, ({ end }) => end <= span.start)
      const after = firstNotBefore(this.#placed, ({ start }) => start < span.end)
      for (const { part, start, end } of this.#placed.slice(first, after)) {
        const from = Math.max(start, span.start)
        const sizeBytes = Math.min(end, span.end) - from
        if (part.kind === 'new') yield* exactly(sizeBytes, part.pieces())
        else if (part.kind === 'kept') yield* readOriginal({ offset: part.offset + from - start, sizeBytes })
        else yield* zeros(sizeBytes)
      }
    }
  }
}

/** Yields the pieces and checks their total size. A wrong size would shift all later ranges of the layer. */
async function* exactly(sizeBytes: number, pieces: Pieces): AsyncGenerator<Uint8Array> {
  let givenBytes = 0
  for await (const piece of pieces) {
    givenBytes += piece.length
    yield piece
  }
  if (givenBytes !== sizeBytes)
    throw new CardumenError('input-refused', `A part of a version has ${givenBytes} bytes instead of ${sizeBytes}.`)
}

function* zeros(sizeBytes: number): Generator<Uint8Array> {
  for (let left = sizeBytes; left > 0; left -= pieceBytesMax) yield new Uint8Array(Math.min(left, pieceBytesMax))
}
