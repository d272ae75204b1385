/**
 * A watch of an engine client. It reads the change log at its own pace and stores only its position.
 *
 * A watch sees changes only up to the revision that the member has been told of. Changes therefore arrive
 * some time after their commit, in order, and not at all while the member is cut off. A watch that falls behind the log
 * fails with `compacted`.
 */
import { CardumenError } from '../../base/cardumen-error.ts'
import type { Signal } from '../../base/signal.ts'
import type { Change, WatchBatch } from '../../platform/engine.ts'
import type { ChangeLog } from './change-log.ts'
import type { Connection } from './engine-connection.ts'

type Filter = (change: Change) => boolean

interface Watcher {
  readonly connection: Connection
  readonly heardRevision: number
  readonly watches: Set<VirtualWatch>
}

export class VirtualWatch implements AsyncIterator<WatchBatch, undefined> {
  wake: () => void = () => undefined
  readonly #engine: Watcher
  readonly #signal: Signal | undefined
  readonly #batches: AsyncGenerator<WatchBatch, undefined>
  readonly #onAbort = (): void => this.end()
  #failure: CardumenError | undefined

  constructor(engine: Watcher, log: ChangeLog, isWatched: Filter, from: number, signal: Signal | undefined) {
    this.#engine = engine
    this.#signal = signal
    this.#batches = this.#read(log, isWatched, from)
    engine.watches.add(this)
    signal?.addEventListener('abort', this.#onAbort)
    if (signal?.aborted === true) this.end()
  }

  next(): Promise<IteratorResult<WatchBatch, undefined>> {
    return this.#batches.next()
  }

  return(): Promise<IteratorResult<WatchBatch, undefined>> {
    this.end()
    return this.#batches.return(undefined)
  }

  end(failure?: CardumenError): void {
    this.#failure = failure ?? this.#failure
    this.#signal?.removeEventListener('abort', this.#onAbort)
    this.#engine.watches.delete(this)
    this.wake()
  }

  async *#read(log: ChangeLog, isWatched: Filter, from: number): AsyncGenerator<WatchBatch, undefined> {
    for (let next = from; this.#engine.watches.has(this);) {
      if (!log.reaches(next)) {
        this.end()
        throw new CardumenError('compacted', `changes from revision ${next} on are no longer kept`)
      }
      const pulled = log.pull(isWatched, next, this.#engine.heardRevision)
      next = pulled.next
      this.#engine.connection.traffic.rows += pulled.batch?.changes.length ?? 0
      if (pulled.batch !== undefined) yield pulled.batch
      else if (next > this.#engine.heardRevision) await new Promise<void>((resolve) => (this.wake = resolve))
    }
    if (this.#failure !== undefined) throw this.#failure
    return undefined
  }
}
