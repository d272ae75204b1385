/**
 * Watches: each reads the log of changes at its own pace, and stores only its position in it.
 *
 * So a slow consumer costs no memory; if it falls behind by more than the length of the log, it gets `compacted`. Waiting
 * watches are woken by the doorbell, which is not listened to before the first watch. One read of the changed keys
 * serves all of them, so a change costs nothing for the watches that it does not concern.
 */
import type { WatchBatch, WatchOptions } from '../../platform/engine.ts'
import { asError } from '../../base/thrown.ts'
import { watchPollMs } from './bounds.ts'
import { listenToDoorbell } from './doorbell.ts'
import { prefixRange } from './key-range.ts'
import type { Reader } from './reader.ts'

interface Watch {
  readonly prefix: string
  /** Its position in the log. */
  sequence: number
  isEnded: boolean
}

export class Watches {
  readonly #reader: Reader
  readonly #bellPath: string
  /** As many as the program's own pending `next()` calls. */
  readonly #waiting = new Map<Watch, () => void>()
  /** The same watches, by the length of their prefix and then by the prefix. */
  readonly #byPrefix = new Map<number, Map<string, Set<Watch>>>()
  /** No waiting watch has an unread change before this position. */
  #checkedUpTo = 0
  #stopListening: (() => void) | undefined
  #isClosed = false
  #failure: Error | undefined

  constructor(reader: Reader, bellPath: string) {
    this.#reader = reader
    this.#bellPath = bellPath
  }

  /** `locate` returns where to begin in the log. If it throws, the first `next()` throws the same error. */
  open(locate: () => number, prefix: string, { from, signal }: WatchOptions): AsyncIterable<WatchBatch> {
    const watch: Watch = { prefix: prefix.toWellFormed(), sequence: 0, isEnded: false }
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
    const batches = this.#read(watch, from ?? 0, failure)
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
    const keys = this.#changedKeys()
    if (keys === undefined) return this.#wakeAll()
    for (const key of keys) {
      for (const [length, prefixes] of this.#byPrefix) {
        const watches = prefixes.get(key.slice(0, length))
        if (watches === undefined) continue
        for (const watch of watches) if (watch.sequence <= this.#checkedUpTo) this.#wake(watch)
      }
      this.#checkedUpTo++
    }
  }

  /** Ends every watch. If there is a failure, the watches throw it. */
  close(failure?: Error): void {
    this.#isClosed = true
    this.#failure = failure
    this.#stopListening?.()
    this.#wakeAll()
  }

  async *#read(watch: Watch, from: number, failure?: Error): AsyncGenerator<WatchBatch, void> {
    if (failure !== undefined) throw failure
    const range = prefixRange(watch.prefix)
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
      await new Promise<void>((resolve) => {
        if (atEnd) this.#wait(watch, resolve)
        else setImmediate(resolve)
      })
    }
  }

  /** @throws the failure with which the watches were closed. */
  #isOpen(watch: Watch): boolean {
    if (this.#failure !== undefined) throw this.#failure
    return !this.#isClosed && !watch.isEnded
  }

  /** The watch must just have read to the end of the log. */
  #wait(watch: Watch, wake: () => void): void {
    if (this.#waiting.size === 0) this.#checkedUpTo = watch.sequence
    this.#waiting.set(watch, wake)
    const { prefix } = watch
    const prefixes = this.#byPrefix.get(prefix.length) ?? new Map<string, Set<Watch>>()
    prefixes.set(prefix, (prefixes.get(prefix) ?? new Set<Watch>()).add(watch))
    this.#byPrefix.set(prefix.length, prefixes)
  }

  #wake(watch: Watch): void {
    const wake = this.#waiting.get(watch)
    if (wake === undefined) return
    this.#waiting.delete(watch)
    const { prefix } = watch
    const prefixes = this.#byPrefix.get(prefix.length)
    const watches = prefixes?.get(prefix)
    watches?.delete(watch)
    if (watches?.size === 0) prefixes?.delete(prefix)
    if (prefixes?.size === 0) this.#byPrefix.delete(prefix.length)
    watch.sequence = Math.max(watch.sequence, this.#checkedUpTo)
    wake()
  }

  #wakeAll(): void {
    for (const watch of this.#waiting.keys()) this.#wake(watch)
  }

  /** Undefined if each watch has to read for itself; it then also gets the error, if there is one. */
  #changedKeys(): readonly string[] | undefined {
    try {
      return this.#reader.keysFrom(this.#checkedUpTo)
    } catch {
      return undefined
    }
  }
}
