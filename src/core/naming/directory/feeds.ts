/**
 * The changes of one directory, for all of its watchers, through a single watch of the engine.
 *
 * A feed keeps a bounded number of the latest changes. A watcher that asks for older ones, or falls behind, reads from
 * the engine's own log until it has caught up. Thus no change is lost or repeated, and no watcher waits for a slower
 * one. If the engine fails, the feed continues after the last change that it saw.
 */
import { firstNotBefore } from '../../../base/binary-search.ts'
import type { ErrorCode } from '../../../base/error-codes.ts'
import type { Clock } from '../../../platform/clock.ts'
import type { Engine, WatchBatch } from '../../../platform/engine.ts'
import { CardumenError, isCardumenError } from '../../../base/cardumen-error.ts'
import { revision } from '../../../base/identifiers.ts'
import { type Signal, signalSource } from '../../../base/signal.ts'
import { engineOutage } from '../../../base/temporary-errors.ts'
import { sleep } from '../../../kernel/sleep.ts'
import { decodeHead, type HeadChange, headKeyOf } from './rows.ts'
import { sequenceOf, unknownDirectory } from './directory-store.ts'

export const changesKeptMax = 1_024
const retryDelayMs = 200
/** No later watch gets past these errors. */
const endings: readonly ErrorCode[] = ['closed', 'object-unknown', 'state-newer', 'state-damaged']

export interface FeedEvent {
  readonly sequence: number
  readonly changes: readonly HeadChange[]
}

interface FeedOptions {
  readonly engine: Engine
  readonly clock: Clock
  readonly directory: number
  /** The directory's sequence number when the feed starts. */
  readonly from: number
  /** The revision up to which the directory is known not to have changed since. */
  readonly asOf: number
}

class Feed {
  readonly #options: FeedOptions
  readonly #key: string
  readonly #stopper = signalSource()
  #events: FeedEvent[] = []
  /** `#events` contains all changes after this sequence number. */
  #complete: number
  #last: number
  #asOf: number
  #ending: CardumenError | undefined
  readonly #waiting = new Set<() => void>()
  watchers = 0

  constructor(options: FeedOptions) {
    this.#options = options
    this.#key = headKeyOf(options.directory)
    this.#complete = options.from
    this.#last = options.from
    this.#asOf = options.asOf
    void this.#run()
  }

  /** Whether the feed has ended and will yield nothing new. */
  get isOver(): boolean {
    return this.#ending !== undefined
  }

  /** Yields each change after `from`, until the signal aborts. @throws CardumenError `object-unknown`, `compacted`. */
  async *events(from: number, signal: Signal): AsyncGenerator<FeedEvent> {
    for (let after = from; !signal.aborted;) {
      if (after < this.#complete) {
        for await (const event of this.#older(after, signal)) {
          yield event
          after = event.sequence
          if (after >= this.#complete) break
        }
        if (after < this.#complete && !signal.aborted) throw notServed()
        if (signal.aborted) return
      }
      const next = this.#events[firstNotBefore(this.#events, ({ sequence }) => sequence <= after)]
      if (next !== undefined) {
        yield next
        after = next.sequence
      } else if (this.#ending !== undefined) throw this.#ending
      else await this.#changed(signal)
    }
  }

  close(): void {
    this.#stopper.abort()
    this.#end(notServed())
  }

  async *#older(after: number, signal: Signal): AsyncGenerator<FeedEvent> {
    const from = revision(after + 1)
    for await (const batch of this.#options.engine.watch(this.#key, { from, signal })) yield this.#eventOf(batch)
  }

  async #run(): Promise<void> {
    const { engine, clock } = this.#options
    const { signal } = this.#stopper
    let gap: CardumenError | undefined
    while (!signal.aborted && this.#ending === undefined) {
      try {
        if (gap !== undefined) await this.#skipGap(gap)
        gap = undefined
        const from = revision(Math.max(this.#last, this.#asOf) + 1)
        for await (const batch of engine.watch(this.#key, { from, signal })) this.#take(batch)
        // The watch only ends without an error when the engine closes.
        return this.#end(notServed())
      } catch (error) {
        if (!isCardumenError(error)) throw error
        if (endings.includes(error.code) || error === gap) return this.#end(error)
        engine.background.report('watch a directory', error, engineOutage)
        if (error.code === 'compacted') gap = error
        else await sleep(clock, retryDelayMs, signal).catch(() => undefined)
      }
    }
  }

  /** A gap in the engine's log only matters if the directory has changed. @throws `compacted` if it has. */
  async #skipGap(compacted: CardumenError): Promise<void> {
    const { version, asOf } = await sequenceOf(this.#options.engine, this.#options.directory)
    if (version !== this.#last || asOf <= this.#asOf) throw compacted
    this.#asOf = asOf
  }

  #take(batch: WatchBatch): void {
    const event = this.#eventOf(batch)
    this.#events.push(event)
    this.#last = event.sequence
    if (this.#events.length > 2 * changesKeptMax) {
      this.#complete = this.#events[changesKeptMax - 1]?.sequence ?? this.#complete
      this.#events = this.#events.slice(changesKeptMax)
    }
    this.#tell()
  }

  /** @throws CardumenError `object-unknown` if the directory was destroyed. */
  #eventOf({ revision: sequence, changes }: WatchBatch): FeedEvent {
    const change = changes.findLast(({ key }) => key === this.#key)
    if (change?.kind !== 'put') throw unknownDirectory()
    return { sequence, changes: decodeHead(change).changes }
  }

  #end(error: CardumenError): void {
    this.#ending ??= error
    this.#tell()
  }

  #tell(): void {
    for (const wake of [...this.#waiting]) wake()
  }

  #changed(signal: Signal): Promise<void> {
    return new Promise((resolve) => {
      const wake = (): void => {
        this.#waiting.delete(wake)
        signal.removeEventListener('abort', wake)
        resolve()
      }
      this.#waiting.add(wake)
      signal.addEventListener('abort', wake)
      if (signal.aborted) wake()
    })
  }
}

/** The feeds of all watched directories. A feed exists as long as it has watchers. */
export class Feeds {
  readonly #engine: Engine
  readonly #clock: Clock
  /** Bounded by the calls that the server runs at once. */
  readonly #feeds = new Map<number, Feed>()

  constructor(engine: Engine, clock: Clock) {
    this.#engine = engine
    this.#clock = clock
  }

  /** Current watches of the engine, not counting those of watchers that are catching up. */
  get count(): number {
    return this.#feeds.size
  }

  get watchers(): number {
    return [...this.#feeds.values()].reduce((sum, { watchers }) => sum + watchers, 0)
  }

  /**
   * Yields each change of the directory after `from`.
   * @param present - the directory's sequence number now or a moment ago: a new feed starts there.
   * @param asOf - the engine's revision at that moment.
   */
  async *events(
    directory: number,
    from: number,
    present: number,
    signal: Signal,
    asOf = present,
  ): AsyncGenerator<FeedEvent> {
    let feed = this.#feeds.get(directory)
    if (feed === undefined || feed.isOver) {
      feed = new Feed({ engine: this.#engine, clock: this.#clock, directory, from: present, asOf })
      this.#feeds.set(directory, feed)
    }
    feed.watchers++
    try {
      yield* feed.events(from, signal)
    } finally {
      feed.watchers--
      if (feed.watchers === 0) {
        feed.close()
        if (this.#feeds.get(directory) === feed) this.#feeds.delete(directory)
      }
    }
  }

  close(): void {
    for (const feed of this.#feeds.values()) feed.close()
    this.#feeds.clear()
  }
}

/** This code makes watchers look for another server. */
function notServed(): CardumenError {
  return new CardumenError('address-unknown', 'This member no longer serves the directory.')
}
