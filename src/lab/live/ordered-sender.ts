/**
 * Sends items to one receiver in order: one call at a time, with all that has gathered since the last one. Items added in
 * the same turn are sent together. If the receiver has gone, they are dropped.
 */
import { CardumenError } from '../../base/cardumen-error.ts'
import { encode } from '../../base/codec/codec.ts'
import type { CallOptions } from '../../kernel/service.ts'
import { type Asker, retryCall } from '../../core/store/retry.ts'
import { batchBytesMax } from './live-contracts.ts'

type Send = (batch: readonly Uint8Array[], options: CallOptions) => Promise<unknown>

export class Outbox<Item> {
  readonly #asker: Asker
  readonly #send: Send
  readonly #waiting: Uint8Array[] = []
  #waitingBytes = 0
  #isSending = false

  constructor(asker: Asker, send: Send) {
    this.#asker = asker
    this.#send = send
  }

  /** @throws CardumenError `cannot-travel`; `too-large`, which also drops all that waits. */
  add(item: Item): void {
    const bytes = encode(item)
    this.#waitingBytes += bytes.length
    if (this.#waitingBytes > batchBytesMax) {
      this.#takeWaiting()
      throw new CardumenError('too-large', `Over ${batchBytesMax} bytes of messages and states wait to be sent.`)
    }
    this.#waiting.push(bytes)
    if (!this.#isSending) void this.#sendAll()
  }

  #takeWaiting(): Uint8Array[] {
    this.#waitingBytes = 0
    return this.#waiting.splice(0)
  }

  async #sendAll(): Promise<void> {
    this.#isSending = true
    await Promise.resolve()
    while (this.#waiting.length > 0 && !this.#asker.hasLeft()) {
      const batch = this.#takeWaiting()
      const sent = retryCall(this.#asker, { mayRunTwice: false }, (options) => this.#send(batch, options))
      await sent.catch(() => undefined)
    }
    this.#isSending = false
  }
}
