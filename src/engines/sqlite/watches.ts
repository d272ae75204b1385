/**
 * Watches: each reads the log of changes at its own pace, and stores only its position in it.
 *
 * So a slow consumer costs no memory; if it falls behind by more than the length of the log, it gets `compacted`. Waiting
 * watches are woken by the doorbell, which is not listened to before the first watch. The log is read once for all of
 * them: first the changed keys, then the changes that concern any. Only a watch that is behind, or that would get too
 * much at once, reads for itself.
 */
import type { Change, WatchBatch, WatchOptions } from '../../platform/engine.ts'
import type { Revision } from '../../base/identifiers.ts'
import { asError } from '../../base/thrown.ts'
import { pulledChangesMax, watchPollMs } from './bounds.ts'
import { listenToDoorbell } from './doorbell.ts'
import { type KeyRange, type LoggedChange, prefixRange, type Reader } from './reader.ts'

interface Watch {
  readonly prefix: string
  /** Its position in the log. */
  sequence: number
  /** The number of the ring until which it has all its changes. It need not read again before the next one. */
  currentAtRing: number | undefined
  isEnded: boolean
}

const fewPrefixes = 8

type Wake = (batches: readonly WatchBatch[]) => void

export class Watches {
  readonly #reader: Reader
  readonly #bellPath: string
  /** As many as the program's own pending `next()` calls. */
  readonly #waiting = new Map<Watch, Wake>()
  /** The same watches, by the length of their prefix and then by the prefix. */
  readonly #byPrefix = new Map<number, Map<string, Set<Watch>>>()
  /** No waiting watch has an unread change before this position. */
  #checkedUpTo = 0
  #rings = 0
  #stopListening: (() => void) | undefined
  #isClosed = false
  #failure: Error | undefined

  constructor(reader: Reader, bellPath: string) {
    this.#reader = reader
    this.#bellPath = bellPath
  }

  /** `locate` returns where to begin in the log. If it throws, the first `next()` throws the same error. */
  open(locate: () => number, prefix: string, { from, signal }: WatchOptions): AsyncIterable<WatchBatch> {
    const watch: Watch = { prefix: prefix.toWellFormed(), sequence: 0, currentAtRing: undefined, isEnded: false }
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
    this.#rings++
    if (this.#waiting.size === 0 || this.#isClosed) return
    try {
      const { keys, atEnd } = this.#reader.keysFrom(this.#checkedUpTo)
      this.#handOut(keys)
      if (!atEnd) setImmediate(() => this.onRing())
    } catch {
      // Each watch reads for itself, and then gets the error.
      this.#wakeAll()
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
      const batches = await (watch.currentAtRing === this.#rings ? this.#wait(watch) : this.#pull(watch, range))
      for (const batch of batches) {
        // A watch may begin in the future.
        if (batch.revision < from) continue
        if (!this.#isOpen(watch)) return
        yield batch
      }
    }
  }

  async #pull(watch: Watch, range: KeyRange): Promise<readonly WatchBatch[]> {
    const { batches, next, atEnd } = this.#reader.pull(watch.sequence, range)
    watch.sequence = next
    if (atEnd) watch.currentAtRing = this.#rings
    else if (batches.length === 0) await new Promise((resolve) => setImmediate(resolve))
    return batches
  }

  /** Wakes the watches that the next changes concern. */
  #handOut(keys: readonly string[]): void {
    const concerned = this.#concernedBy(keys)
    const wanted = new Set<number>()
    for (const sequences of concerned.values())
      if (sequences.length <= pulledChangesMax) for (const sequence of sequences) wanted.add(sequence)
    const changes = this.#reader.smallChanges([...wanted])
    const end = this.#checkedUpTo + keys.length
    for (const [watch, sequences] of concerned) {
      const batches = sequences.length > pulledChangesMax ? undefined : batchesOf(sequences, changes, wanted)
      if (batches !== undefined) {
        watch.sequence = end
        watch.currentAtRing = this.#rings
      }
      this.#wake(watch, batches)
    }
    this.#checkedUpTo = end
  }

  /** The sequence numbers for each waiting watch that has any; at most one more than fit into a pull. */
  #concernedBy(keys: readonly string[]): Map<Watch, number[]> {
    const concerned = new Map<Watch, number[]>()
    for (const [length, prefixes] of this.#byPrefix) {
      // Hashing a part of each key costs far more than comparing one character.
      const ends = new Set(prefixes.size > fewPrefixes ? [] : [...prefixes.keys()].map((each) => each.at(-1)))
      keys.forEach((key, index) => {
        if (key.length < length || (ends.size > 0 && !ends.has(key[length - 1]))) return
        const watches = prefixes.get(key.slice(0, length))
        if (watches === undefined) return
        const sequence = this.#checkedUpTo + index
        for (const watch of watches) {
          if (sequence < watch.sequence) continue
          const sequences = concerned.get(watch)
          if (sequences === undefined) concerned.set(watch, [sequence])
          else if (sequences.length <= pulledChangesMax) sequences.push(sequence)
        }
      })
    }
    return concerned
  }

  /** @throws the failure with which the watches were closed. */
  #isOpen(watch: Watch): boolean {
    if (this.#failure !== undefined) throw this.#failure
    return !this.#isClosed && !watch.isEnded
  }

  /** Resolves to no batches if the watch has to read for itself. */
  #wait(watch: Watch): Promise<readonly WatchBatch[]> {
    if (this.#waiting.size === 0 || watch.sequence < this.#checkedUpTo) this.#checkedUpTo = watch.sequence
    const { prefix } = watch
    const prefixes = this.#byPrefix.get(prefix.length) ?? new Map<string, Set<Watch>>()
    prefixes.set(prefix, (prefixes.get(prefix) ?? new Set<Watch>()).add(watch))
    this.#byPrefix.set(prefix.length, prefixes)
    return new Promise((wake) => this.#waiting.set(watch, wake))
  }

  #wake(watch: Watch, batches: readonly WatchBatch[] = []): void {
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
    wake(batches)
  }

  #wakeAll(): void {
    for (const watch of this.#waiting.keys()) this.#wake(watch)
  }
}

/**
 * Undefined if a change is missing. No two watches share a value: the first takes its change out of `untaken`, and the
 * others get copies.
 */
function batchesOf(
  sequences: readonly number[],
  changes: ReadonlyMap<number, LoggedChange>,
  untaken: Set<number>,
): WatchBatch[] | undefined {
  const batches: { revision: Revision; changes: Change[] }[] = []
  for (const sequence of sequences) {
    const logged = changes.get(sequence)
    if (logged === undefined) return undefined
    const { revision, change } = logged
    const own =
      change.kind === 'delete' || untaken.delete(sequence) ? change : { ...change, value: change.value.slice() }
    const last = batches.at(-1)
    if (last?.revision === revision) last.changes.push(own)
    else batches.push({ revision, changes: [own] })
  }
  return batches
}
