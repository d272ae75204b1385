/**
 * Implements the stream behind `queue.endings()`, which tells a program of each job of the queue that ends.
 *
 * The run store keeps these *endings* only for a short time, and the consumer may be slow. So the reader fetches them
 * in the background, and buffers a limited number. A consumer that falls further behind than that can miss endings, and
 * then gets the error `compacted`.
 */
import { CardumenError, recoverWith } from '../../base/cardumen-error.ts'
import { linkedSignal, type Signal } from '../../base/signal.ts'
import { asError } from '../../base/thrown.ts'
import { Wakeup } from '../../base/wakeup.ts'
import type { Member } from '../../kernel/member.ts'
import { timerMsMax } from '../../kernel/sleep.ts'
import { type Ending, endingsKeptMs } from '../../platform/run-store.ts'
import { request } from '../../core/store/engine-request.ts'
import type { Resource } from '../../core/naming/resources/interface.ts'

/** May be exceeded by one page. */
const unreadEndingsMax = 50_000

export class EndingReader {
  readonly #currentMember: () => Member
  readonly #queue: Pick<Resource, 'id' | 'path'>
  readonly #stop: ReturnType<typeof linkedSignal>
  readonly #pages: (readonly Ending[])[] = []
  readonly #arrival = new Wakeup()
  #unreadCount = 0
  #cursor: number
  #isReading = false
  #failure: Error | undefined

  constructor(
    currentMember: () => Member,
    queue: Pick<Resource, 'id' | 'path'>,
    cursor: number,
    signal: Signal | undefined,
  ) {
    this.#currentMember = currentMember
    this.#queue = queue
    this.#cursor = cursor
    this.#stop = linkedSignal(signal)
    void this.#readAhead()
  }

  /** Yields the buffered endings before it throws an error of the read. An aborted signal skips them. */
  async *[Symbol.asyncIterator](): AsyncGenerator<Ending> {
    using stop = this.#stop
    try {
      for (;;) {
        const page = this.#pages.shift()
        if (page === undefined && this.#failure !== undefined) throw this.#failure
        this.#unreadCount -= page?.length ?? 0
        void this.#readAhead()
        if (page === undefined) await this.#untilArrival()
        else if (!stop.signal.aborted) yield* page
      }
    } finally {
      stop.abort()
    }
  }

  /** The timer keeps the process alive. */
  async #untilArrival(): Promise<void> {
    const cancel = this.#currentMember().clock.after(timerMsMax, () => this.#arrival.wake())
    await this.#arrival.next()
    cancel()
  }

  async #readAhead(): Promise<void> {
    if (this.#isReading) return
    this.#isReading = true
    while (this.#failure === undefined && this.#unreadCount < unreadEndingsMax) {
      try {
        await this.#readPage(this.#currentMember())
      } catch (error) {
        this.#failure = asError(error)
      }
      this.#arrival.wake()
    }
    this.#isReading = false
  }

  /** Outlasts a failure of the engine. After an empty page, it waits for the next ending. */
  async #readPage(member: Member): Promise<void> {
    const { id, path } = this.#queue
    const { signal } = this.#stop
    const { runs } = member.engine
    const page = await request(member, { subject: `queue ${path}`, signal, timeoutMs: Infinity }, () =>
      runs.endings(id, this.#cursor).catch(recoverWith(undefined, 'compacted')),
    )
    if (page === undefined)
      throw new CardumenError(
        'compacted',
        'The reader fell too far behind, and has missed endings: call endings() again.',
      )
    this.#cursor = page.cursor
    if (page.endings.length > 0) {
      this.#pages.push(page.endings)
      this.#unreadCount += page.endings.length
      return
    }
    using wait = linkedSignal(signal)
    // The store records endings only while it is asked for them.
    const cancel = member.clock.after(endingsKeptMs / 5, () => wait.abort(), { background: true })
    await runs.until({ kind: 'ending', queue: id, cursor: page.cursor }, wait.signal)
    cancel()
  }
}
