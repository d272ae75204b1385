/**
 * Collects young garbage while large messages arrive, in a process that has V8's `gc` function.
 *
 * A large message lies outside the heap, so it does not bring the next young collection nearer. It does count towards the
 * next full one, which in a small heap is as little as 8 MiB away. Left alone, V8 therefore marks the whole heap every few
 * messages to free what a young collection frees in a fraction of the time. A larger initial heap helps as well, but
 * every V8 flag slows the start of a process.
 */
import type { Clock } from '../../../platform/clock.ts'
import { hostClock } from '../../../os/host-clock.ts'

export const collectionBytes = 4_194_304
/** The next collection waits this many times as long as the last one took, in case the program has many young objects. */
export const restFactor = 5

type Collect = (options: { readonly type: 'minor' }) => unknown

export class EarlyCollection {
  /** Without it, nothing is collected. */
  collect: Collect | undefined
  readonly #clock: Pick<Clock, 'now'>
  #bytes = 0
  #restsUntil = 0

  constructor(clock: Pick<Clock, 'now'>, collect: Collect | undefined) {
    this.#clock = clock
    this.collect = collect
  }

  onRead(sizeBytes: number): void {
    if (this.collect === undefined) return
    this.#bytes += sizeBytes
    if (this.#bytes < collectionBytes) return
    const start = this.#clock.now()
    if (start < this.#restsUntil) return
    this.#bytes = 0
    this.collect({ type: 'minor' })
    const end = this.#clock.now()
    this.#restsUntil = end + (end - start) * restFactor
  }
}

/** A program has `gc` if it was started with `--expose-gc`. Daemons set `collect` themselves. */
export const earlyCollection: EarlyCollection = new EarlyCollection(
  hostClock,
  typeof globalThis.gc === 'function' ? globalThis.gc : undefined,
)
