/** What members and thin clients share of `publish`: its checks and bounds, and the form of a message that is staged. */
import { accepted, type KnownSchema, knownSchema } from '../../base/accepted-values.ts'
import { CardumenError } from '../../base/cardumen-error.ts'
import { encodeWithin } from '../../base/codec/codec.ts'
import { checkOptionNames, checkWait } from '../../base/option-checks.ts'
import { checkText } from '../../core/store/engine-request.ts'
import type { StagedWrite } from '../../core/store/staged-rows.ts'
import type { PublishOptions, Topic } from './interface.ts'
import type { TopicLocation } from './rows.ts'

const messageBytesMax = 262_144
/** A message is stored with the output of its schema, if that differs. */
export const storedBytesMax = 3 * messageBytesMax
export const keyCharactersMax = 512
/** A batch ends with the message that reaches one of these bounds. Each id is an operation of the transaction. */
export const batchBytes = 131_072
export const batchMessages = 512
export const batchIds = 100

export interface NewMessage {
  readonly key: string
  readonly id?: string | undefined
  readonly value: Uint8Array
}

/** Messages of one publisher that are stored together. */
export interface Batch {
  /** See `Segment.token`. */
  readonly token: string
  readonly retentionMs?: number | undefined
  readonly messages: readonly NewMessage[]
}

export interface Outgoing extends NewMessage {
  readonly retentionMs: number | undefined
  /** An asynchronous schema's check, which gives the `value` to store. The message keeps its position meanwhile. */
  readonly checking: Promise<Uint8Array> | undefined
}

export interface StagedPublish extends StagedWrite, Pick<Outgoing, 'key' | 'id' | 'retentionMs'> {
  readonly kind: 'publish'
  /** A thin client cannot create a topic, so it gives the path, from the system's root. */
  readonly topic: TopicLocation | string
}

export function sizeBytesOf({ key, id, value }: NewMessage): number {
  return value.length + key.length + (id?.length ?? 0)
}

export function checkTopic(subject: string, topic: Topic): void {
  if ((topic as Partial<Topic> | undefined)?.schema === undefined)
    throw new CardumenError('option-invalid', `The first argument of ${subject} must be a result of defineTopic.`)
}

/** @throws CardumenError `option-invalid`, `name-invalid`, `input-refused`, `cannot-travel`, `too-large`. */
export function outgoingOf(topic: Topic, message: unknown, options: PublishOptions): Outgoing {
  checkOptionNames('publish', options, ['key', 'id', 'transaction', 'signal', 'timeoutMs'])
  checkWait(options)
  const { key, id } = options
  if (key !== undefined) checkText('The key of a message', key, keyCharactersMax)
  if (id !== undefined) checkText('The id of a message', id, keyCharactersMax)
  const subject = `publish(${topic.name})`
  const given = withinLimit(encodeWithin(message, messageBytesMax), messageBytesMax, `${subject}: the message`)
  const limited = (value: Uint8Array): Uint8Array =>
    withinLimit(value, storedBytesMax, `${subject}: the message with the output of its schema`)
  const value = accepted(knownSchemaOf(topic), given, { code: 'input-refused', executed: 'no', subject })
  const checking = value instanceof Promise ? value.then(limited) : undefined
  return {
    key: key ?? '',
    id,
    value: value instanceof Promise ? given : limited(value),
    retentionMs: topic.retentionMs,
    checking,
  }
}

function withinLimit(value: Uint8Array | undefined, bytesMax: number, subject: string): Uint8Array {
  if (value !== undefined && value.length <= bytesMax) return value
  throw new CardumenError('too-large', `${subject} is over the limit of ${bytesMax} bytes.`, {
    hint: 'Store the data elsewhere, and publish a reference to it.',
  })
}

const knownSchemas = new WeakMap<Topic['schema'], KnownSchema>()

export function knownSchemaOf({ schema }: Pick<Topic, 'schema'>): KnownSchema {
  const known = knownSchemas.get(schema) ?? knownSchema(schema)
  knownSchemas.set(schema, known)
  return known
}

/** Returns a function for `StagedWrites.stage`. */
export function stagedPublishOf(
  { key, id, value, retentionMs, checking }: Outgoing,
  find: () => TopicLocation | string | Promise<TopicLocation>,
): () => Promise<readonly [lane: string, write: StagedPublish]> {
  // The check may fail before it is awaited.
  checking?.catch(() => undefined)
  return async () => {
    const bytes = (await checking) ?? value
    const found = await find()
    const topic = typeof found === 'string' ? found : { id: found.id, path: found.path, object: found.object }
    const path = typeof topic === 'string' ? topic : topic.path
    return [`topic ${path}`, { kind: 'publish', subject: `publish to ${path}`, bytes, topic, key, id, retentionMs }]
  }
}
