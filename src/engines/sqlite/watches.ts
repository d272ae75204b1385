/**
 * Watches: each reads the log of changes at its own pace, and stores only its position in it.
 *
 * So a slow consumer costs no memory; if it falls behind by more than the length of the log, it gets `compacted`. Waiting
 * watches are woken by the doorbell, which is not listened to before the first watch.
 */
import type { WatchBatch, WatchOptions } from '../../platform/engine.ts'
import { asError } from '../../base/thrown.ts'
import { watchPollMs } from './bounds.ts'
import { listenToDoorbell } from './doorbell.ts'
import type { KeyRange } from './key-range.ts'
import type { Reader } from './reader.ts'

interface Watch {
  /** Its position in the log. */
  sequence: number
  isEnded: boolean
  wake?: () => void
}

export class Watches {
  readonly #reader: Reader
  readonly #bellPath: string
  /** As many as the program's own pending `next()` calls. */
  readonly #waiting = new Set<Watch>()
  #stopListening: (() => void) | undefined
  #isClosed = false
  #failure: Error | undefined

  constructor(reader: Reader, bellPath: string) {
    this.#reader = reader
    this.#bellPath = bellPath
  }

  /** `locate` returns where to begin in the log. If it throws, the first `next()` throws the same error. */
  open(locate: () => number, range: KeyRange, { from, signal }: WatchOptions): AsyncIterable<WatchBatch> {
    const watch: Watch = { sequence: 0, isEnded: false }
    let failure: Error | undefined
    try {
      watch.sequence = locate()
    } catch (error) {
      failure = asError(error)
    }
    const end = (): void => {
      watch.isEnded = true
      signal?.removeEventListener('abort', end)
      this.#wake(watch)
    }
    signal?.addEventListener('abort', end)
    if (signal?.aborted === true) end()
    const batches = this.#read(watch, range, from ?? 0, failure)
    const iterator: AsyncIterator<WatchBatch> = {
      next: () => batches.next(),
      // A generator's own `return` would wait for the pending `next`.
      return: () => {
        end()
        return batches.return()
      },
    }
    return { [Symbol.asyncIterator]: () => iterator }
  }

  /** Call it when something may have been committed. */
  onRing(): void {
    if (this.#waiting.size === 0 || this.#isClosed) return
    const last = this.#lastSequence()
    for (const watch of this.#waiting) if (watch.sequence <= last) this.#wake(watch)
  }

  /** Ends every watch. If there is a failure, the watches throw it. */
  close(failure?: Error): void {
    this.#isClosed = true
    this.#failure = failure
    this.#stopListening?.()
    for (const watch of this.#waiting) this.#wake(watch)
  }

  async *#read(watch: Watch, range: KeyRange, from: number, failure?: Error): AsyncGenerator<WatchBatch, void> {
    if (failure !== undefined) throw failure
    while (this.#isOpen(watch)) {
      // Listens before the last look at the log, so that no notification in between is missed.
      this.#stopListening ??= listenToDoorbell(this.#bellPath, () => this.onRing(), watchPollMs)
      const { batches, next, atEnd } = this.#reader.pull(watch.sequence, range)
      watch.sequence = next
      for (const batch of batches) {
        // A watch may begin in the future.
        if (batch.revision < from) continue
        yield batch
        if (!this.#isOpen(watch)) return
      }
      if (batches.length > 0) continue
      if (atEnd) this.#waiting.add(watch)
      await new Promise<void>((resolve) => {
        if (atEnd) watch.wake = resolve
        else setImmediate(resolve)
      })
    }
  }

  /** @throws the failure with which the watches were closed. */
  #isOpen(watch: Watch): boolean {
    if (this.#failure !== undefined) throw this.#failure
    return !this.#isClosed && !watch.isEnded
  }

  #wake(watch: Watch): void {
    if (this.#waiting.delete(watch)) watch.wake?.()
  }

  /** If the log cannot be read, returns infinity: then all watches wake up and get the error themselves. */
  #lastSequence(): number {
    try {
      return this.#reader.lastSequence()
    } catch {
      return Number.POSITIVE_INFINITY
    }
  }
}
