/** The topics of one member: checks options and rights, and keeps what its publishers and consumers share. */
import { BoundedMap } from '../../base/bounded-map.ts'
import { invalidOption, isCardumenError } from '../../base/cardumen-error.ts'
import { checkName } from '../../base/name.ts'
import { checkCount, checkInstant, checkNumber, checkOptionNames, checkWait } from '../../base/option-checks.ts'
import { type Signal, signalSource } from '../../base/signal.ts'
import { rights } from '../../kernel/capabilities/rights.ts'
import { type CloseOptions, ClosingTime } from '../../kernel/closing-time.ts'
import { endErrors, refusalAfter } from '../../kernel/member-ending.ts'
import type { Member } from '../../kernel/member.ts'
import type { Applier } from '../../core/store/staged-appliers.ts'
import type { RequestOptions } from '../../core/store/engine-request.ts'
import type { StagedWrites } from '../../core/store/staged-writes.ts'
import type { Resources, ResourceTarget } from '../../core/naming/resources/client.ts'
import { Appender } from './appender.ts'
import { Consumer, type ConsumerParts, consumerEndMsMax } from './consumer.ts'
import { Feed } from './feed.ts'
import { Forwarding } from './forwarding.ts'
import type {
  PublishOptions,
  ReadTopicOptions,
  SubscribedMessages,
  SubscribeOptions,
  Subscription,
  Topic,
  TopicMessage,
} from './interface.ts'
import { Log } from './topic-log.ts'
import { Outbox } from './topic-outbox.ts'
import { batchBytes, checkTopic, outgoingOf, type StagedPublish, stagedPublishOf } from './publishing.ts'
import { readTopic } from './topic-reader.ts'
import type { TopicLocation } from './rows.ts'
import { SubscriptionClient } from './subscription.ts'

export { removeTopic } from './rows.ts'
export { type ListedTopic, listTopics } from './subscription.ts'

/** Each staged message takes a condition and up to two operations of the transaction. */
const stagedPerBatchMax = 50
const lookUpMsDefault = 30_000
const timeLimitMsMin = 1_000
const topicsKnownMax = 1_024
/** The timeout of an outbox's look-up, after which it checks whether its callers are still waiting. */
const lookUpMs = 5_000
const rightsOf = { publish: rights.create, subscribe: rights.read, observe: rights.read, steer: rights.modify }

export class Topics {
  readonly #member: Member
  readonly #resources: Resources
  readonly #staged: () => Promise<StagedWrites>
  readonly #forwarding: Forwarding
  readonly #appenders = new BoundedMap<number, Appender>(topicsKnownMax)
  readonly #outboxes = new Map<ResourceTarget, Outbox>()
  readonly #feeds = new Map<string, Feed>()
  readonly #consumers = new Set<Consumer>()
  readonly #closed = signalSource()
  #closingTime: ClosingTime | undefined
  #isClosing = false

  constructor(member: Member, resources: Resources, staged: () => Promise<StagedWrites>) {
    this.#staged = staged
    this.#member = member
    this.#resources = resources
    this.#forwarding = new Forwarding(
      member,
      (topic, batch, term) => this.#appenders.get(topic)?.onForwarded(batch, term) ?? false,
    )
  }

  async publish(topic: Topic, message: unknown, options: PublishOptions = {}): Promise<void> {
    this.#check('publish', topic)
    const outgoing = outgoingOf(topic, message, options)
    if (options.transaction === undefined)
      return await this.#outboxOf(topic.target).add(`publish(${topic.name})`, outgoing, options)
    const { signal, timeoutMs = lookUpMsDefault } = options
    const prepare = stagedPublishOf(
      outgoing,
      async () => (await this.#open(topic.target, 'publish', { signal, timeoutMs })).resource,
    )
    await (await this.#staged()).stage(options.transaction, prepare)
  }

  /** Appends staged messages to their topics. */
  applier(): Applier<StagedPublish> {
    const topicOf = ({ kind, topic }: Partial<StagedPublish>): unknown =>
      kind === 'publish' && (typeof topic === 'object' ? topic.object : topic)
    return {
      countTogether(writes) {
        const first = topicOf(writes[0] as StagedPublish)
        let count = 0
        let sizeBytes = 0
        for (const write of writes.slice(0, stagedPerBatchMax)) {
          if (topicOf(write as StagedPublish) !== first || sizeBytes >= batchBytes) break
          sizeBytes += write.bytes.length
          count++
        }
        return count
      },
      apply: async (writes, writer) => {
        const [{ topic }] = writes
        const appender = typeof topic === 'string' ? await this.#openAppender(topic) : this.#appenderOf(topic)
        const retentionMs = writes.findLast((write) => write.retentionMs !== undefined)?.retentionMs
        await appender.appendWith(
          writer,
          retentionMs,
          writes.map(({ key, id, bytes }) => ({ key, id, value: bytes })),
        )
        void appender.log.sweepIfDue()
      },
    }
  }

  subscribe<Output>(topic: Topic<unknown, Output>, options: SubscribeOptions): SubscribedMessages<Output> {
    this.#check('subscribe', topic)
    checkSubscriptionName((options as SubscribeOptions | undefined)?.as)
    checkOptionNames('subscribe', options, ['as', 'signal', 'fromMs', 'timeLimitMs', 'attempts', 'onExpired'])
    checkWait(options)
    const { fromMs = 0, timeLimitMs = Infinity, attempts = Infinity } = options
    checkInstant('fromMs', fromMs)
    checkTimeLimit(timeLimitMs)
    checkOnExpired(options)
    checkNumber('attempts', attempts, { kind: 'count', least: 1, allowsInfinity: true })
    const consumer = new Consumer(this.#partsFor(topic.target, options.as), { ...options })
    const extend = async (extendedMs?: number): Promise<boolean> => {
      if (extendedMs !== undefined) checkTimeLimit(extendedMs)
      return await consumer.extend(extendedMs)
    }
    return Object.assign(this.#untilClosed('subscribe', topic, consumer.messages(topic), consumer), { extend })
  }

  read<Output>(
    topic: Topic<unknown, Output>,
    options: ReadTopicOptions = {},
    onPosition?: (after: number) => void,
  ): AsyncGenerator<TopicMessage<Output>, void> {
    this.#check('readTopic', topic)
    checkOptionNames('readTopic', options, ['after', 'signal', 'onExpired'])
    checkWait(options)
    checkOnExpired(options)
    const { after = 0 } = options
    checkCount('after', after)
    const open = (signal: Signal): Promise<Log> => this.#open(topic.target, 'subscribe', { signal })
    const parts = { member: this.#member, closed: this.#closed.signal, open, onPosition }
    return this.#untilClosed('readTopic', topic, readTopic(parts, topic, { ...options }))
  }

  subscription(topic: Topic, name: string): Subscription {
    this.#check('subscription', topic)
    checkSubscriptionName(name)
    return new SubscriptionClient(this.#member, name, (use, signal) => this.#open(topic.target, use, { signal }))
  }

  /** Call this at each `system.close`. The system's running handlers can still publish until `close` is called here. */
  limitClosing(options: CloseOptions): ClosingTime {
    this.#closingTime ??= new ClosingTime(this.#member.clock, options)
    this.#closingTime.shorten(options)
    return this.#closingTime
  }

  /** Ends all loops at their next iteration, and stores the acknowledgements and messages that are still in memory. */
  async close(): Promise<void> {
    this.#isClosing = true
    const endings = [
      ...[...this.#consumers].map((consumer) => consumer.close()),
      ...[...this.#outboxes.values()].map((outbox) => outbox.whenIdle()),
    ]
    if (this.#member.endError === undefined)
      await this.limitClosing({}).allowsAfterwards(Promise.all(endings), consumerEndMsMax)
    this.#closed.abort()
  }

  async *#untilClosed<Item>(
    subject: string,
    topic: Topic,
    items: AsyncGenerator<Item, void>,
    consumer?: Consumer,
  ): AsyncGenerator<Item, void> {
    this.#check(subject, topic)
    if (consumer !== undefined) this.#consumers.add(consumer)
    try {
      yield* items
    } catch (error) {
      // A member that is closing can no longer look up rights.
      if (!isCardumenError(error, 'closed')) throw error
    } finally {
      if (consumer !== undefined) this.#consumers.delete(consumer)
    }
    const { endError } = this.#member
    if (endError !== undefined && endError !== endErrors.left) throw refusalAfter(endError, subject)
  }

  #partsFor(target: ResourceTarget, name: string): ConsumerParts {
    let key = ''
    return {
      member: this.#member,
      closed: this.#closed.signal,
      checkRights: (signal) => this.#open(target, 'subscribe', { signal }),
      join: async (listener, signal) => {
        const log = await this.#open(target, 'subscribe', { signal })
        key = `${log.resource.object}/${name}`
        const feed = this.#feeds.getOrInsertComputed(key, () => new Feed(this.#member, log, name))
        feed.listeners.add(listener)
        return feed
      },
      leave: (listener) => {
        const feed = this.#feeds.get(key)
        if (feed?.listeners.delete(listener) !== true || feed.listeners.size > 0) return
        this.#feeds.delete(key)
        feed.close()
      },
    }
  }

  #outboxOf(target: ResourceTarget): Outbox {
    const known = this.#outboxes.get(target)
    if (known !== undefined) return known
    if (this.#outboxes.size % topicsKnownMax === 0)
      for (const [each, { isIdle }] of this.#outboxes) if (isIdle) this.#outboxes.delete(each)
    const outbox = new Outbox(this.#member, () => this.#openAppender(target))
    this.#outboxes.set(target, outbox)
    return outbox
  }

  async #open(target: ResourceTarget, operation: keyof typeof rightsOf, options: RequestOptions): Promise<Log> {
    const use = { rights: rightsOf[operation], operation }
    const resource =
      this.#resources.cached(target, 'topic', use) ?? (await this.#resources.open(target, 'topic', use, options))
    return this.#appenderOf(resource).log
  }

  async #openAppender(target: ResourceTarget): Promise<Appender> {
    return this.#appenderOf((await this.#open(target, 'publish', { timeoutMs: lookUpMs })).resource)
  }

  #appenderOf(resource: TopicLocation): Appender {
    const member = this.#member
    const appender =
      this.#appenders.get(resource.object) ?? new Appender(member, new Log(member, resource), this.#forwarding)
    this.#appenders.set(resource.object, appender)
    return appender
  }

  #check(subject: string, topic: Topic): void {
    checkTopic(subject, topic)
    const { endError } = this.#member
    if (this.#isClosing || endError !== undefined) throw refusalAfter(endError ?? endErrors.left, subject)
  }
}

function checkTimeLimit(timeLimitMs: unknown): void {
  checkNumber('timeLimitMs', timeLimitMs, { kind: 'duration', least: timeLimitMsMin, allowsInfinity: true })
}

function checkOnExpired({ onExpired }: { readonly onExpired?: unknown }): void {
  if (onExpired !== undefined && typeof onExpired !== 'function')
    throw invalidOption('onExpired', onExpired, 'a function')
}

function checkSubscriptionName(name: unknown): void {
  if (typeof name !== 'string')
    throw invalidOption('The name of the subscription', name, "a text, as in { as: 'billing' }")
  checkName(name)
}
