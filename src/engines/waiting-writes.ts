/** The transactions that wait for a server, in the order of the calls. Each engine groups and sends them in its own way. */
import { type CardumenError, restated } from '../base/cardumen-error.ts'
import type { Done } from '../platform/apply-transaction.ts'
import type { CheckedTransaction } from '../platform/checked-transaction.ts'
import { overloadOf } from './engine-thread.ts'

export interface Waiting<Write> {
  readonly write: Write
  readonly onDone: (done: Done) => void
  readonly reject: (error: unknown) => void
}

export class WaitingWrites<Write extends CheckedTransaction> {
  readonly #sendNext: () => Promise<void>
  readonly #waiting: Waiting<Write>[] = []
  #waitingBytes = 0
  /** The current call of `sendNext`. */
  #sending: Promise<void> | undefined
  #isRunning = false

  /** @param sendNext - called while transactions are waiting, one call at a time. It must not reject. */
  constructor(sendNext: () => Promise<void>) {
    this.#sendNext = sendNext
  }

  get all(): readonly Waiting<Write>[] {
    return this.#waiting
  }

  /**
   * Rejects at once if too much is waiting.
   * @param overtakesLast - puts it before the last transaction of `all`.
   */
  add<Result>(write: Write, resultOf: (done: Done) => Result, overtakesLast = false): Promise<Result> {
    const refusal = overloadOf(this.#waiting.length, this.#waitingBytes + write.sizeBytes)
    if (refusal !== undefined) return Promise.reject(refusal)
    const overtaken = overtakesLast ? this.#waiting.pop() : undefined
    const result = new Promise<Result>((resolve, reject) => {
      this.#waiting.push({ write, onDone: (done) => resolve(resultOf(done)), reject })
    })
    this.#waitingBytes += write.sizeBytes
    if (overtaken !== undefined) this.#waiting.push(overtaken)
    if (!this.#isRunning) void this.#run()
    return result
  }

  take(count: number): readonly Waiting<Write>[] {
    const taken = this.#waiting.splice(0, count)
    for (const { write } of taken) this.#waitingBytes -= write.sizeBytes
    return taken
  }

  /** Removes a transaction of `all`. Its promise never settles. */
  withdraw(index: number): void {
    for (const { write } of this.#waiting.splice(index, 1)) this.#waitingBytes -= write.sizeBytes
  }

  /**
   * Fails all waiting transactions in an outage. Otherwise each request would wait for its own timeout, one after
   * another.
   */
  failUnsent(error: CardumenError): void {
    const unsent = restated(error, { executed: 'no' })
    for (const { reject } of this.take(this.#waiting.length)) reject(unsent)
  }

  /** Resolves when the transactions that were added so far are over. */
  async settled(): Promise<void> {
    const earlier = new Set(this.#waiting)
    while (this.#waiting.some((waiting) => earlier.has(waiting))) await this.#sending
    await this.#sending
  }

  async #run(): Promise<void> {
    this.#isRunning = true
    while (this.#waiting.length > 0) {
      this.#sending = this.#sendNext()
      await this.#sending
    }
    this.#isRunning = false
  }
}
