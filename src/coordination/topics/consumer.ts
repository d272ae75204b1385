/**
 * One `for await` loop over a subscription.
 *
 * A fast loop takes many messages with one commit, a slow one takes one at a time. When a batch takes longer than
 * expected, the consumer stores its acknowledgements and gives back what it has not begun.
 */
import { outputOf as outputOfSchema } from '../../base/accepted-values.ts'
import { reportAs } from '../../base/background-errors.ts'
import { CardumenError, isCardumenError } from '../../base/cardumen-error.ts'
import type { ErrorCode } from '../../base/error-codes.ts'
import { withoutSecrets } from '../../base/redaction.ts'
import type { Refusal } from '../../base/schema-check.ts'
import { forwardAbort, type Signal, signalSource } from '../../base/signal.ts'
import { anyOutage, engineOutage } from '../../base/temporary-errors.ts'
import { messageOf } from '../../base/thrown.ts'
import { Wakeup } from '../../base/wakeup.ts'
import type { Member } from '../../kernel/member.ts'
import { settlesWithin, timerMsMax } from '../../kernel/sleep.ts'
import type { Clock } from '../../platform/clock.ts'
import { retryInBackground } from '../../core/store/retry.ts'
import { isWorkPaused, onWorkPauseChanged } from '../../core/members/work-pause.ts'
import type { Assignment, Report } from './cursor.ts'
import type { Batch, Feed } from './feed.ts'
import type { SubscribeOptions, Topic } from './interface.ts'
import { drawToken } from './topic-log.ts'
import { knownSchemaOf } from './publishing.ts'

const subscriptionGone: readonly ErrorCode[] = ['subscription-unknown', 'object-unknown']
/** How long a loop that ends, or a system that closes, waits for the engine to store what is left. */
export const consumerEndMsMax = 5_000
const batchMessagesMax = 256
const batchMsExpected = 20
const batchMsMax = 100
const timeLimitMsDefault = 30_000
const attemptsDefault = 20

export interface ConsumerParts {
  readonly member: Member
  /** Aborts when the system has closed. */
  readonly closed: Signal
  /** Checks the right to subscribe, and returns the feed, which calls the listener until `leave`. */
  join(listener: () => void, signal: Signal): Promise<Feed>
  checkRights(signal: Signal): Promise<unknown>
  leave(listener: () => void): void
}

type LastMessage = Pick<Report, 'failed' | 'running' | 'timeLimitMs'>

export class Consumer {
  readonly #parts: ConsumerParts
  readonly #options: SubscribeOptions
  readonly #taker: Omit<Assignment, 'numbers' | 'turn'>
  readonly #stopper = signalSource()
  #feed: Feed | undefined
  #reports = 0
  #round = ''
  #acknowledged: number[] = []
  #refused = new Map<number, string>()
  /** The number of the message that the loop's body is handling. */
  #running: number | undefined
  /** The rest of the batch is no longer this consumer's. */
  #isGivenBack = false
  readonly #wakeup = new Wakeup()
  readonly #onChanged = (): void => this.#wakeup.wake()

  constructor(parts: ConsumerParts, options: SubscribeOptions) {
    const { timeLimitMs = timeLimitMsDefault, attempts: attemptsMax = attemptsDefault } = options
    this.#parts = parts
    this.#options = options
    this.#taker = { consumer: drawToken(parts.member), address: parts.member.address, timeLimitMs, attemptsMax }
  }

  async *messages<Output>(topic: Topic<unknown, Output>): AsyncGenerator<Output, void> {
    const { clock } = this.#parts.member
    const { signal } = this.#stopper
    const { signal: given, fromMs = 0 } = this.#options
    if (given?.aborted === true) return
    forwardAbort(given, this.#stopper)
    let cancelTimer: (() => void) | undefined
    const unlisten = onWorkPauseChanged(this.#parts.member, this.#onChanged)
    try {
      const feed = await this.#parts.join(this.#onChanged, signal)
      await untilStopped(clock, signal, () => feed.open(fromMs))
      this.#feed = feed
      let wanted = 1
      while (!signal.aborted) {
        const messages = await this.#nextBatch(feed, wanted)
        const startedAt = clock.now()
        this.#isGivenBack = false
        const giveBack = (): void =>
          void this.#giveBack(feed, {}).catch(
            reportAs(this.#parts.member, 'give unread messages back', [...engineOutage, ...subscriptionGone]),
          )
        if (messages.length > 1) cancelTimer = clock.after(batchMsMax, giveBack, { background: true })
        for (const { number, value } of messages) {
          if (this.#stopper.signal.aborted || (this.#isGivenBack as boolean)) break
          this.#running = number
          let output: Output | Promise<Output> | undefined
          try {
            output = outputOf(topic, number, value)
            if (output instanceof Promise) output = await output
          } catch (error) {
            this.#refused.set(number, withoutSecrets(messageOf(error)))
          }
          if (!this.#refused.has(number)) {
            yield output as Output
            this.#acknowledged.push(number)
          }
          this.#running = undefined
          // A body that never waits keeps the timer from firing.
          if (clock.now() - startedAt > batchMsMax) break
        }
        cancelTimer?.()
        const handled = this.#acknowledged.length + this.#refused.size
        const fitting = Math.floor((handled * batchMsExpected) / Math.max(1, clock.now() - startedAt))
        wanted = Math.max(1, Math.min(batchMessagesMax, 2 * wanted, fitting))
      }
    } catch (error) {
      if (!signal.aborted) throw error
      this.#parts.member.background.report('stop reading a subscription', error, [...anyOutage, ...subscriptionGone])
    } finally {
      unlisten()
      cancelTimer?.()
      const failed = this.#running
      this.#running = undefined
      await settlesWithin(clock, consumerEndMsMax, this.#end({ failed }))
    }
  }

  /** Resolves to false if the body has no message, or has lost it to another consumer. */
  async extend(timeLimitMs = this.#taker.timeLimitMs): Promise<boolean> {
    const { member, closed } = this.#parts
    const feed = this.#feed
    const running = this.#running
    const acknowledged = this.#acknowledged
    if (feed === undefined || running === undefined) return false
    // Once the loop has gone on, a repeated report would give back its next batch.
    const isCurrent = (): boolean => this.#running === running && this.#acknowledged === acknowledged
    const isHolding = await untilStopped(
      member.clock,
      closed,
      async () => isCurrent() && (await this.#giveBack(feed, { timeLimitMs })).isHolding,
    )
    return isHolding === true
  }

  /** For a system that closes. A message that the body still has goes to another consumer when this member has left. */
  close(): Promise<void> {
    return this.#end({ running: this.#running })
  }

  async #end(last: LastMessage): Promise<void> {
    const { member, closed } = this.#parts
    const feed = this.#feed
    this.#stopper.abort()
    if (feed !== undefined && !closed.aborted)
      await retryInBackground(member.clock, closed, () => this.#exchange(feed, last, 0)).catch(
        reportAs(member, 'acknowledge the last messages', subscriptionGone),
      )
    this.#parts.leave(this.#onChanged)
  }

  /** Empty if the consumer was stopped. */
  async #nextBatch(feed: Feed, wanted: number): Promise<Batch['messages']> {
    const { signal } = this.#stopper
    while (!signal.aborted) {
      await this.#parts.checkRights(signal)
      const changed = this.#wakeup.next()
      const { member } = this.#parts
      const exchange = (): Promise<Batch> => this.#exchange(feed, {}, isWorkPaused(member) ? 0 : wanted)
      const batch = await untilStopped(member.clock, signal, exchange)
      if (batch === undefined) break
      this.#round = batch.round
      this.#acknowledged = []
      if (this.#refused.size > 0) this.#refused = new Map()
      feed.reportExpired(this.#options.onExpired)
      if (batch.messages.length > 0) return batch.messages
      await settlesWithin(member.clock, batch.retryDelayMs, changed, signal)
    }
    return []
  }

  #giveBack(feed: Feed, last: LastMessage): Promise<Batch> {
    this.#isGivenBack = true
    return this.#exchange(feed, { ...last, running: this.#running }, 0)
  }

  #exchange(feed: Feed, last: LastMessage, wanted: number): Promise<Batch> {
    const report = {
      round: this.#round,
      acknowledged: [...this.#acknowledged],
      refused: new Map(this.#refused),
      ...last,
    }
    return feed.exchange({ ...this.#taker, turn: ++this.#reports }, report, wanted)
  }
}

/** @throws CardumenError `output-refused`, `state-damaged`. */
export function outputOf<Output>(
  topic: Topic<unknown, Output>,
  number: number,
  bytes: Uint8Array | null,
): Output | Promise<Output> {
  const { name } = topic
  const refusal: Refusal = { code: 'output-refused', executed: 'no', subject: `subscribe(${name}), message ${number},` }
  const output = bytes && unlessDamaged(() => outputOfSchema(knownSchemaOf(topic), bytes, 'repeat', refusal))
  if (!output) throw new CardumenError('state-damaged', `Message ${number} of ${name} is damaged or missing.`)
  return output instanceof Promise ? output.then(({ value }) => value as Output) : (output.value as Output)
}

function unlessDamaged<Value>(read: () => Value): Value | undefined {
  try {
    return read()
  } catch (error) {
    if (isCardumenError(error, 'frame-refused')) return undefined
    throw error
  }
}

/** Repeats the work while the engine is away. Resolves to undefined as soon as the signal aborts. */
export async function untilStopped<Result>(
  clock: Clock,
  signal: Signal,
  work: () => Promise<Result>,
): Promise<Result | undefined> {
  if (signal.aborted) return undefined
  const working = retryInBackground(clock, signal, work)
  // The timer keeps the process alive while the engine is away.
  return (await settlesWithin(clock, timerMsMax, working, signal)) ? await working : undefined
}
