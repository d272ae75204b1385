/** Hands delivered messages to the program's handlers, one at a time, and holds the rest meanwhile. */
import { isThenable } from '../../base/thrown.ts'
import { sizeOfEntry } from '../../protocols/group/entry-log.ts'
import type { Entry } from '../../protocols/group/messages.ts'

export const inboxBytesMax = 67_108_864

export interface Delivered {
  readonly number: number
  readonly entry: Entry
}

export class Inbox {
  readonly #handle: (delivered: Delivered) => unknown
  readonly #onFailure: (error: unknown) => void
  #incoming: Delivered[] = []
  /** The next one is last. */
  #outgoing: Delivered[] = []
  #sizeBytes = 0
  #isBusy = false
  #isClosed = false

  constructor(handle: (delivered: Delivered) => unknown, onFailure: (error: unknown) => void) {
    this.#handle = handle
    this.#onFailure = onFailure
  }

  /** False if the inbox has overflowed. */
  add(delivered: Delivered): boolean {
    if (this.#isClosed) return true
    this.#incoming.push(delivered)
    this.#sizeBytes += sizeOfEntry(delivered.entry)
    this.#drain()
    return this.#sizeBytes <= inboxBytesMax
  }

  close(): void {
    this.#isClosed = true
    this.#incoming = []
    this.#outgoing = []
  }

  #drain(): void {
    if (this.#isBusy) return
    this.#isBusy = true
    try {
      for (let next; (next = this.#take()) !== undefined;) {
        const result = this.#handle(next)
        if (isThenable(result)) return void Promise.resolve(result).then(() => this.#resume(), this.#onFailure)
      }
      this.#isBusy = false
    } catch (error) {
      this.#onFailure(error)
    }
  }

  #resume(): void {
    this.#isBusy = false
    this.#drain()
  }

  #take(): Delivered | undefined {
    if (this.#outgoing.length === 0) [this.#outgoing, this.#incoming] = [this.#incoming.reverse(), this.#outgoing]
    const next = this.#outgoing.pop()
    if (next !== undefined) this.#sizeBytes -= sizeOfEntry(next.entry)
    return next
  }
}
