/** What programs see of topics. They have no server: publishers and consumers write to the engine (`rows.ts`). */
import type { StandardSchemaV1 } from '@standard-schema/spec'
import type { Signal } from '../../base/signal.ts'
import type { RequestOptions } from '../../core/store/engine-request.ts'
import { checkTarget } from '../../core/naming/resources/interface.ts'
import { type Topic, topicOf, type TopicOptions } from './topic-definition.ts'

export type { Topic, TopicOptions }

/** The options of `system.publish`. */
export interface PublishOptions extends RequestOptions {
  /** Messages with the same key are delivered one after another, in the order in which they were published. */
  readonly key?: string | undefined
  /** The message is dropped if the topic still keeps one with this id, so publishing it again is safe. */
  readonly id?: string | undefined
  /** As for the start of a run: the message is published if this transaction is committed, and only then. */
  readonly transaction?: object | undefined
}

/** The options of `system.subscribe`. */
export interface SubscribeOptions {
  /** The name of the subscription. Consumers with the same name share its messages. */
  readonly as: string
  /** Ends the loop at its next iteration, which still acknowledges the last message. */
  readonly signal?: Signal | undefined
  /** Where a new subscription begins, in milliseconds since 1970. Default: at the oldest message. */
  readonly fromMs?: number | undefined
  /** Time to acknowledge a message, before other consumers get it. Default 30,000; at least 1,000. */
  readonly timeLimitMs?: number | undefined
  /** Deliveries after which an unacknowledged message is set aside as failed. Default 20; may be Infinity. */
  readonly attempts?: number | undefined
  /**
   * Called when retention has removed messages that the subscription had not acknowledged. Default: a warning.
   * The report may be repeated after a crash. If this throws, the loop does.
   */
  readonly onExpired?: ((count: number) => void) | undefined
}

/** What `system.subscribe` returns: the messages for one loop. */
export type SubscribedMessages<Output> = AsyncGenerator<Output, void> & {
  /**
   * Restarts the time limit of the message that the loop's body has, by default with the loop's `timeLimitMs`.
   * Resolves to false if the body has no message, or if it has been taken back for another consumer.
   */
  extend(timeLimitMs?: number): Promise<boolean>
}

/** The options of `system.readTopic`. */
export interface ReadTopicOptions {
  /** The number of the last message that the reader has; 0 for all that are kept. Default: the newest at the call. */
  readonly after?: number | undefined
  /** Ends the loop. */
  readonly signal?: Signal | undefined
  /** Called when retention has removed messages before they were read. Default: a warning. */
  readonly onExpired?: ((count: number) => void) | undefined
}

/** A message with its position, as `system.readTopic` yields it. */
export interface TopicMessage<Value = unknown> {
  /** Its position in the topic, from 1. Pass it as `after` to continue behind it. */
  readonly number: number
  /** The key that it was published with. */
  readonly key: string | undefined
  /** The output of the topic's schema. */
  readonly value: Value
  /** By its publisher's clock, in milliseconds since 1970. */
  readonly publishedAtMs: number
}

/** The number of a subscription's messages in each state. */
export interface SubscriptionDescription {
  readonly name: string
  readonly isPaused: boolean
  readonly waiting: number
  /** Messages that consumers have taken and not yet acknowledged. */
  readonly running: number
  readonly failed: number
  /** Messages whose retention ended before they were acknowledged. */
  readonly expired: number
  /** Why its messages, or those of a key, do not move; and a loss that no consumer has been told of. */
  readonly problem?: string
  /** Set if the pause of all work keeps messages from its consumers, as text for people. `isPaused` is about its own pause. */
  readonly pause?: string
}

/** A message that a subscription has set aside: after its last attempt, or because it could not be read. */
export interface FailedMessage {
  /** Its position in the topic, from 1. */
  readonly number: number
  readonly key: string | undefined
  /** As it was published; the schema may be what refused it. Undefined if it is damaged. */
  readonly value: unknown
  readonly publishedAtMs: number
  readonly attempts: number
  /** Why a consumer could not read it. Left out if it was delivered and not acknowledged. */
  readonly reason?: string
}

/** Inspects and steers a subscription. If it does not exist, all methods but `remove` throw `subscription-unknown`. */
export interface Subscription {
  describe(options?: RequestOptions): Promise<SubscriptionDescription>
  /** Consumers finish the messages that they have, and get no more. */
  pause(options?: RequestOptions): Promise<void>
  resume(options?: RequestOptions): Promise<void>
  /** Continues at the first message published at or after this time, and forgets all progress and failures. */
  replay(fromMs: number, options?: RequestOptions): Promise<void>
  failed(options?: RequestOptions): AsyncIterable<FailedMessage>
  /** Delivers one failed message again, or all. Resolves to how many there were. */
  retry(number: number | 'all', options?: RequestOptions): Promise<number>
  /** Gives up one failed message, or all. Resolves to how many there were. */
  cancel(number: number | 'all', options?: RequestOptions): Promise<number>
  /** The loops of its consumers throw `subscription-unknown`. */
  remove(options?: RequestOptions): Promise<void>
}

/**
 * Describes the topic `/topics/NAME`, which is created at its first use.
 * @throws CardumenError `name-invalid`, `option-invalid`.
 */
export function defineTopic<Input, Output>(
  name: string,
  schema: StandardSchemaV1<Input, Output>,
  options: TopicOptions = {},
): Topic<Input, Output> {
  return topicOf(name, schema, options, (target) => checkTarget(target, 'topic'))
}
