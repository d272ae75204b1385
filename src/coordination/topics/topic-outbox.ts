/** The messages that one member publishes to one topic. One commit is in progress at a time, which keeps their order. */
import { CardumenError, isCardumenError, restated, withLastError } from '../../base/cardumen-error.ts'
import { isTemporaryFor } from '../../base/temporary-errors.ts'
import type { Member } from '../../kernel/member.ts'
import { settlesWithin, sleep } from '../../kernel/sleep.ts'
import type { RequestOptions } from '../../core/store/engine-request.ts'
import type { Appender } from './appender.ts'
import { batchBytes, batchIds, batchMessages, type Outgoing, sizeBytesOf } from './publishing.ts'

const timeoutMsDefault = 30_000
const retryDelayMs = 100

interface Waiting {
  message: Outgoing
  readonly stored: PromiseWithResolvers<void>
  /** Resolves when the check is over, or the caller has given up. */
  readonly checked: Promise<unknown> | undefined
  isOver: boolean
  mayBeStored: boolean
}

export class Outbox {
  readonly #member: Member
  readonly #open: () => Promise<Appender>
  readonly #waiting = new Set<Waiting>()
  #flushing: Promise<void> | undefined
  #sweeping: Promise<unknown> | undefined
  /** Why the batch that is being stored has to be tried again. */
  #lastError: CardumenError | undefined

  /** @param open - checks the right to publish. It is called again if it times out. */
  constructor(member: Member, open: () => Promise<Appender>) {
    this.#member = member
    this.#open = open
  }

  get isIdle(): boolean {
    return this.#flushing === undefined
  }

  /** Includes the sweep, so that a program that publishes one message and leaves also removes expired ones. */
  async whenIdle(): Promise<void> {
    await this.#flushing
    await this.#sweeping
  }

  async add(
    subject: string,
    message: Outgoing,
    { signal, timeoutMs = timeoutMsDefault }: RequestOptions,
  ): Promise<void> {
    const stored = Promise.withResolvers<void>()
    const settles = settlesWithin(this.#member.clock, timeoutMs, stored.promise, signal)
    const checking = message.checking?.then(
      (value) => (waiting.message = { ...message, value }),
      (error: unknown) => {
        waiting.isOver = true
        stored.reject(error)
      },
    )
    const checked = checking && Promise.race([checking, settles])
    const waiting: Waiting = { message, stored, checked, isOver: false, mayBeStored: false }
    this.#waiting.add(waiting)
    this.#flushing ??= this.#flush()
    if (await settles) return await stored.promise
    waiting.isOver = true
    this.#waiting.delete(waiting)
    const executed = waiting.mayBeStored ? 'unknown' : 'no'
    if (signal?.aborted === true)
      throw new CardumenError('cancelled', `${subject} was cancelled.`, { executed, cause: signal.reason })
    const late = new CardumenError('timed-out', `${subject} was not confirmed within ${timeoutMs} ms.`, {
      executed,
      hint: 'A message that has an id can safely be published again.',
    })
    throw withLastError(late, this.#member.engine.lastError ?? this.#lastError)
  }

  async #flush(): Promise<void> {
    while (this.#waiting.size > 0) {
      await new Promise<void>((resolve) => {
        this.#member.clock.soon(resolve)
      })
      const batch = await this.#takeBatch()
      try {
        await this.#store(batch)
        for (const { stored } of batch) stored.resolve()
      } catch (error) {
        for (const { stored, mayBeStored } of batch)
          stored.reject(mayBeStored && isCardumenError(error) ? restated(error, { executed: 'unknown' }) : error)
      }
      this.#lastError = undefined
    }
    this.#flushing = undefined
  }

  async #takeBatch(): Promise<Waiting[]> {
    const batch: Waiting[] = []
    let sizeBytes = 0
    let ids = 0
    for (const waiting of this.#waiting) {
      this.#waiting.delete(waiting)
      batch.push(waiting)
      if (waiting.checked !== undefined) await waiting.checked
      sizeBytes += sizeBytesOf(waiting.message)
      if (waiting.message.id !== undefined) ids++
      if (batch.length === batchMessages || sizeBytes >= batchBytes || ids === batchIds) break
    }
    return batch
  }

  /** Waits for an engine that is away, as long as a caller does. A full disk is reported at once. */
  async #store(batch: readonly Waiting[]): Promise<void> {
    const member = this.#member
    const retentionMs = batch.findLast(({ message }) => message.retentionMs !== undefined)?.message.retentionMs
    let append: ReturnType<Appender['begin']> | undefined
    let isInDoubt = false
    while (batch.some(({ isOver }) => !isOver)) {
      try {
        const appender = await this.#open()
        const wanted = batch.filter(({ isOver }) => !isOver)
        for (const waiting of wanted) waiting.mayBeStored = true
        append ??= appender.begin(retentionMs)
        await append(wanted.map(({ message }) => message))
        if (!appender.isForwarding) this.#sweeping = appender.log.sweepIfDue()
        return
      } catch (error) {
        if (!isCardumenError(error)) throw error
        isInDoubt ||= error.executed !== 'no'
        for (const waiting of batch) waiting.mayBeStored = isInDoubt
        // The path may lead to a new topic once the remembered answer has expired.
        if (error.code === 'object-unknown' && append !== undefined) append = undefined
        else if (!isTemporaryFor('publish', error) || member.endError !== undefined) throw error
        this.#lastError = error
      }
      await sleep(member.clock, retryDelayMs, undefined)
    }
  }
}
