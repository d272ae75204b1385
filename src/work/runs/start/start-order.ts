/**
 * Orders and throttles the starts that this process sends to the engine (`starter.ts`). A program may call `start`
 * thousands of times without awaiting it, and still expects its jobs to be queued in that order.
 *
 * A start therefore waits for two things. The earlier starts of its *line* must have been sent. A line is any value
 * that the caller uses to group starts, usually their queue. And the start must be *admitted*, which happens while the
 * number and the size of unanswered starts are below a limit.
 */

/** Starts beyond these limits wait, since the engine refuses writes when too many are unanswered. */
const startsAtOnce = 4_096
const bytesAtOnce = 32 * 1_048_576

/** One start's place in the order. Each promise is undefined if there was nothing to wait for. */
export interface Ticket {
  readonly line: unknown
  readonly sizeBytes: number
  readonly admitted: Promise<void> | undefined
  /** Resolves when the previous start of the line has been sent or has failed. */
  readonly earlier: Promise<void> | undefined
  /** Lets the next start of the line go on. */
  releaseNext: (() => void) | undefined
  isSent: boolean
}

export class StartOrder {
  /** The latest start of each line, until it is sent. */
  #latest: Map<unknown, Ticket> | undefined
  readonly #waiting = new Map<number, { readonly sizeBytes: number; admit(): void }>()
  #arrivedCount = 0
  #admittedCount = 0
  #openCount = 0
  #openBytes = 0

  /** The caller must `leave` when its start is over. */
  enter(line: unknown, sizeBytes: number): Ticket {
    this.#latest ??= new Map()
    const previous = this.#latest.get(line)
    const earlier = previous && new Promise<void>((resolve) => (previous.releaseNext = resolve))
    const ticket = { line, sizeBytes, admitted: this.#admit(sizeBytes), earlier, releaseNext: undefined, isSent: false }
    this.#latest.set(line, ticket)
    return ticket
  }

  hasUnsent(line: unknown): boolean {
    return this.#latest?.has(line) === true
  }

  /** A spurious call is harmless. */
  onSent(ticket: Ticket): void {
    if (ticket.isSent) return
    ticket.isSent = true
    if (ticket.releaseNext !== undefined) ticket.releaseNext()
    // A new map costs V8 less than the deletion of the last key.
    else if (this.#latest?.size === 1) this.#latest = undefined
    else this.#latest?.delete(ticket.line)
  }

  /**
   * Call this when the start has finished. If it gave up while waiting, the next start still waits for the earlier
   * ones.
   */
  leave(ticket: Ticket): void {
    const { admitted, earlier, sizeBytes } = ticket
    if (admitted === undefined) this.#free(sizeBytes)
    else void admitted.then(() => this.#free(sizeBytes))
    if (earlier === undefined || ticket.isSent) this.onSent(ticket)
    else void earlier.then(() => this.onSent(ticket))
  }

  /** Whether another start can be admitted. While this is true, `#waiting` is empty. */
  get #hasRoom(): boolean {
    return this.#openCount < startsAtOnce && this.#openBytes < bytesAtOnce
  }

  #admit(sizeBytes: number): Promise<void> | undefined {
    if (!this.#hasRoom) return new Promise((admit) => this.#waiting.set(this.#arrivedCount++, { sizeBytes, admit }))
    this.#take(sizeBytes)
    return undefined
  }

  #take(sizeBytes: number): void {
    this.#openCount++
    this.#openBytes += sizeBytes
  }

  #free(sizeBytes: number): void {
    this.#openCount--
    this.#openBytes -= sizeBytes
    while (this.#hasRoom) {
      const next = this.#waiting.get(this.#admittedCount)
      if (next === undefined) return
      this.#waiting.delete(this.#admittedCount++)
      this.#take(next.sizeBytes)
      next.admit()
    }
  }
}
