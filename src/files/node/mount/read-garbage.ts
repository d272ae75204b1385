/**
 * Collects garbage after every few megabytes that a mount reads, since V8 would let 64 MB of dead buffers pile up. Unlike
 * `EarlyCollection`, it never pauses to save CPU time.
 */
import { getHeapStatistics } from 'node:v8'

const collectionBytes = 6 * 1_048_576
const survivorBytesMax = 24 * 1_048_576

export class ReadGarbage {
  #garbageBytes = 0
  /** The least memory in buffers since the last full collection. */
  #liveBytes = Infinity

  onRead(sizeBytes: number): void {
    this.#garbageBytes += sizeBytes
    if (this.#garbageBytes < collectionBytes) return
    this.#garbageBytes = 0
    const bufferBytes = getHeapStatistics().external_memory
    this.#liveBytes = Math.min(this.#liveBytes, bufferBytes)
    if (bufferBytes < this.#liveBytes + survivorBytesMax) globalThis.gc?.({ type: 'minor' })
    else {
      globalThis.gc?.()
      this.#liveBytes = Infinity
    }
  }
}
