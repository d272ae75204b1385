/**
 * Copies what one end of a connection writes into segments, so that neither side sees later changes to the other's
 * buffers.
 *
 * Small segments are packed one after another into a slab, as in the buffer that a socket reads into: a separate buffer
 * for each would cost more than everything else about a message. No part of a slab is written twice, and the slab is
 * freed with the last of its segments.
 */
/** The largest segment; longer writes are split. */
const segmentBytesMax = 65_536
const slabBytes = 4_096
const slabSegmentBytesMax = 1_024

export class SegmentCopies {
  #slab = new Uint8Array(0)
  #filledBytes = 0

  /** Copies the chunks into as few segments as possible. */
  of(chunks: readonly Uint8Array[]): readonly Uint8Array[] {
    let leftBytes = 0
    for (const chunk of chunks) leftBytes += chunk.length
    const segments: Uint8Array[] = []
    let segment: Uint8Array | undefined
    let filledBytes = 0
    for (const chunk of chunks) {
      for (let start = 0; start < chunk.length;) {
        if (segment === undefined) {
          segment = this.#room(Math.min(leftBytes, segmentBytesMax))
          segments.push(segment)
          filledBytes = 0
        }
        const end = Math.min(chunk.length, start + segment.length - filledBytes)
        segment.set(end - start === chunk.length ? chunk : chunk.subarray(start, end), filledBytes)
        filledBytes += end - start
        leftBytes -= end - start
        start = end
        if (filledBytes === segment.length) segment = undefined
      }
    }
    return segments
  }

  /** Returns unused bytes; no byte is handed out twice. */
  #room(sizeBytes: number): Uint8Array {
    if (sizeBytes > slabSegmentBytesMax) return new Uint8Array(sizeBytes)
    if (this.#filledBytes + sizeBytes > this.#slab.length) {
      this.#slab = new Uint8Array(slabBytes)
      this.#filledBytes = 0
    }
    const start = this.#filledBytes
    this.#filledBytes += sizeBytes
    return this.#slab.subarray(start, this.#filledBytes)
  }
}
