/**
 * Calls one function for many items, with a bounded number of calls in flight.
 *
 * When awaited, a map gives all results in the order of the items. When iterated, it gives each result as soon as
 * possible, in order unless `ordered` is false, and runs ahead of its reader by no more than a window. Awaiting or
 * iterating starts the map, and only one of them can be done, once. The first call that fails ends the map and cancels
 * the others. The items may be endless.
 */
import { showCallSite } from '../../base/call-site.ts'
import { CardumenError } from '../../base/cardumen-error.ts'
import { type Hold, holdSource } from '../../base/held-source.ts'
import { checkCount } from '../../base/option-checks.ts'
import { type Signal, signalSource } from '../../base/signal.ts'
import type { Items } from '../../work/model/start-target.ts'
import type { Interruptions } from './remote-call.ts'

/** How far results may run ahead of their reader, in multiples of the concurrency. */
const windowFactor = 4
export const concurrencyMax = 4_096

/** How far a `map` is. */
export interface MapProgress extends Readonly<Interruptions> {
  readonly done: number
  /** Undefined if the items do not tell their number. */
  readonly total: number | undefined
}

/** The options of a remote function's `map`. */
export interface MapOptions {
  /** Calls in flight at once. Default: twice the threads of all members that offer to run functions. */
  readonly concurrency?: number
  /** If false, an iteration gives results as they arrive. Default true. */
  readonly ordered?: boolean
  readonly signal?: Signal
  /** Called after each completed call. */
  readonly onProgress?: (progress: MapProgress) => void
}

/** The results of a `map`: await it for all, or iterate to get each as it comes. */
export interface RemoteMap<Result> extends PromiseLike<Result[]>, AsyncIterable<Result> {}

export interface MapCalls {
  /** Calls the function with one item. All calls of a map get the same signal and counts. */
  call(item: unknown, signal: Signal, counts: Interruptions): Promise<unknown>
  /** Returns the default concurrency. `signal` aborts if the map ends before it is known. */
  concurrency(signal: Signal): number | Promise<number>
  /**
   * Aborts, with a CardumenError as reason, when no further call can be made. Without it, a map that is waiting for its
   * items would not notice.
   */
  readonly closed: Signal
  /** Waits while the system joins again, and resolves to the `closed` of its new member. */
  readonly rejoined?: ((signal: Signal | undefined) => Promise<Signal>) | undefined
  /** The signal that was passed to `with`. It ends the map like the map's own. */
  readonly signal?: Signal | undefined
}

export class FunctionMap<Result> implements RemoteMap<Result> {
  readonly #hold: Hold<Items<unknown>>
  readonly #calls: MapCalls
  readonly #options: MapOptions
  readonly #stop = signalSource()
  readonly #counts: Interruptions = { interrupted: 0, rerun: 0 }
  readonly #results = new Map<number, Result>()
  #isBegun = false
  #all: Promise<Result[]> | undefined
  #started = 0
  #inFlight = 0
  #taken = 0
  #done = 0
  #isFed = false
  #failure: { readonly error: unknown } | undefined
  #wake: (() => void)[] = []

  /** @throws CardumenError `option-invalid`. */
  constructor(items: Items<unknown>, options: MapOptions, calls: MapCalls) {
    const { concurrency } = options
    if (concurrency !== undefined) checkCount('concurrency', concurrency, 1, concurrencyMax)
    this.#hold = holdSource(items, { subject: 'The source of map', isShareable: true })
    this.#options = options
    this.#calls = calls
  }

  then<Fulfilled = Result[], Rejected = never>(
    onFulfilled?: ((value: Result[]) => Fulfilled | PromiseLike<Fulfilled>) | null,
    onRejected?: ((reason: unknown) => Rejected | PromiseLike<Rejected>) | null,
  ): Promise<Fulfilled | Rejected> {
    this.#all ??= this.#collect()
    return this.#all.then(onFulfilled, onRejected)
  }

  async *[Symbol.asyncIterator](): AsyncGenerator<Result, void> {
    const isOrdered = this.#options.ordered !== false
    await this.#begin(windowFactor)
    try {
      for (;;) {
        const index = isOrdered ? this.#taken : this.#results.keys().next().value
        if (this.#failure !== undefined) throw showCallSite(this.#failure.error)
        if (index !== undefined && this.#results.has(index)) yield this.#take(index)
        else if (this.#isOver) return
        else await this.#change()
      }
    } finally {
      this.#fail(new CardumenError('cancelled', 'The iteration ended early.'))
    }
  }

  async #collect(): Promise<Result[]> {
    await this.#begin(Number.POSITIVE_INFINITY)
    while (!this.#isOver && this.#failure === undefined) await this.#change()
    if (this.#failure !== undefined) throw showCallSite(this.#failure.error)
    return Array.from({ length: this.#started }, (_, index) => this.#results.get(index) as Result)
  }

  async #begin(factor: number): Promise<void> {
    if (this.#isBegun)
      throw new CardumenError(
        'option-invalid',
        'A map can only be awaited or iterated, and only once: call `map` again.',
      )
    this.#isBegun = true
    const signals = [this.#options.signal, this.#calls.signal].filter((signal) => signal !== undefined)
    const onAbort = (): void =>
      this.#fail(
        new CardumenError('cancelled', 'The map was cancelled by its signal.', {
          executed: 'unknown',
          cause: signals.find((signal) => signal.aborted)?.reason,
        }),
      )
    const { rejoined } = this.#calls
    const closed = rejoined === undefined ? this.#calls.closed : await rejoined(signals[0])
    const onClosed = (): void => {
      const { code, message } = closed.reason as CardumenError
      this.#fail(new CardumenError(code, `The map was cancelled: ${message}`, { executed: 'unknown' }))
    }
    if (signals.some((signal) => signal.aborted)) return onAbort()
    if (closed.aborted) return onClosed()
    for (const signal of signals) signal.addEventListener('abort', onAbort)
    closed.addEventListener('abort', onClosed)
    this.#stop.signal.addEventListener('abort', () => {
      for (const signal of signals) signal.removeEventListener('abort', onAbort)
      closed.removeEventListener('abort', onClosed)
    })
    const concurrency = this.#options.concurrency ?? (await this.#concurrencyDefault())
    if (concurrency !== undefined) void this.#feed(concurrency, concurrency * factor)
  }

  /** Returns undefined if the map failed before the concurrency was known, or because it cannot be determined. */
  async #concurrencyDefault(): Promise<number | undefined> {
    try {
      const known = await this.#unlessFailed(this.#calls.concurrency(this.#stop.signal))
      return known && Math.min(concurrencyMax, known.value)
    } catch (error) {
      this.#fail(error)
      return undefined
    }
  }

  /** Starts a call for each item. If the map ends before the items do, it closes their iterator. */
  async #feed(concurrency: number, ahead: number): Promise<void> {
    try {
      const source = sourceOf(this.#hold.source)
      for (;;) {
        const next = (await this.#unlessFailed(source.next()))?.value
        if (next?.done === true) break
        while (this.#failure === undefined && (this.#inFlight >= concurrency || this.#started - this.#taken >= ahead))
          await this.#change()
        if (this.#failure !== undefined || next === undefined) return source.leave()
        this.#start(this.#started++, next.value)
      }
      this.#isFed = true
      this.#changed()
      if (this.#isOver) this.#stop.abort()
    } catch (error) {
      this.#fail(error)
    }
  }

  /** Returns undefined if the map failed during the wait. */
  async #unlessFailed<Value>(given: Promise<Value> | Value): Promise<{ readonly value: Value } | undefined> {
    if (!(given instanceof Promise)) return { value: given }
    let failure: { readonly error: unknown } | undefined
    let arrived: { readonly value: Value } | undefined
    given.then(
      (value) => {
        arrived = { value }
        this.#changed()
      },
      (error: unknown) => {
        failure = { error }
        this.#changed()
      },
    )
    while (arrived === undefined && failure === undefined && this.#failure === undefined) await this.#change()
    if (failure !== undefined) throw failure.error
    return arrived
  }

  #start(index: number, item: unknown): void {
    this.#inFlight++
    this.#calls.call(item, this.#stop.signal, this.#counts).then(
      (result) => this.#onResult(index, result as Result),
      (error) => this.#fail(error),
    )
  }

  #onResult(index: number, result: Result): void {
    this.#inFlight--
    this.#done++
    this.#results.set(index, result)
    try {
      if (this.#failure === undefined)
        this.#options.onProgress?.({ done: this.#done, total: this.#total, ...this.#counts })
    } catch (error) {
      this.#fail(error)
    }
    this.#changed()
    if (this.#isOver) this.#stop.abort()
  }

  #take(index: number): Result {
    const result = this.#results.get(index) as Result
    this.#results.delete(index)
    this.#taken++
    this.#changed()
    return result
  }

  /** Keeps the first failure and cancels the calls in progress. */
  #fail(error: unknown): void {
    this.#failure ??= { error }
    this.#hold.release()
    this.#stop.abort(error)
    this.#changed()
  }

  get #isOver(): boolean {
    return this.#isFed && this.#inFlight === 0
  }

  get #total(): number | undefined {
    if (this.#isFed) return this.#started
    const items = this.#hold.source as { readonly length?: unknown; readonly size?: unknown }
    const size = items.length ?? items.size
    return typeof size === 'number' ? size : undefined
  }

  #change(): Promise<void> {
    return new Promise((resolve) => this.#wake.push(resolve))
  }

  #changed(): void {
    const waiting = this.#wake
    this.#wake = []
    for (const wake of waiting) wake()
  }
}

/** The iterator of the items, synchronous or not. */
interface Source {
  next(): Promise<IteratorResult<unknown>> | IteratorResult<unknown>
  /** Closes the iterator, because no more items are needed. */
  leave(): void
}

function sourceOf(items: Items<unknown>): Source {
  if (!isAsync(items)) {
    const iterator = items[Symbol.iterator]()
    return { next: () => iterator.next(), leave: () => void iterator.return?.() }
  }
  const iterator = items[Symbol.asyncIterator]()
  return {
    next: () => Promise.resolve(iterator.next()),
    leave: () => void Promise.resolve(iterator.return?.()).catch(() => undefined),
  }
}

function isAsync(items: Items<unknown>): items is AsyncIterable<unknown> {
  return (items as Partial<AsyncIterable<unknown>>)[Symbol.asyncIterator] !== undefined
}
