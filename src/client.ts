/**
 * The public entry point for processes that start and steer runs without joining, such as serverless handlers. It needs a
 * system on PostgreSQL, and has no lease, listener or thread.
 */
import './check-node.ts'
import type { StandardSchemaV1 } from '@standard-schema/spec'
import { type Topic, topicOf, type TopicOptions } from './coordination/topics/topic-definition.ts'

export { CardumenError, isCardumenError } from './base/cardumen-error.ts'
export type { Password } from './engines/shared-password.ts'
export { connect, type ConnectOptions, type ThinSystem } from './system/node/client/connect.ts'
export type { StartedMany } from './work/model/start-many.ts'
export type { PublishOptions, Topic } from './coordination/topics/interface.ts'
export { defineMessage, type MessageDefinition } from './work/message-definition.ts'
export { checked, type CheckedArguments } from './work/replay/values/checked.ts'
export type {
  Erasure,
  IncompleteErasure,
  RunDescription,
  RunEvent,
  RunHandle,
  Runs,
  RunStatus,
  SendOptions,
  StartedRun,
  StartMany,
  StartOptions,
} from './work/run-types.ts'
export { defineWork, type Work, type WorkClient } from './work/functions/interface.ts'

/**
 * Describes the topic `/topics/NAME`, like `defineTopic` of `cardumen`. Either result works with clients and members.
 * @throws CardumenError `name-invalid`, `option-invalid`.
 */
export function defineTopic<Input, Output>(
  name: string,
  schema: StandardSchemaV1<Input, Output>,
  options: TopicOptions = {},
): Topic<Input, Output> {
  return topicOf(name, schema, options)
}
