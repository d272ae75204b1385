/** The definition of a topic. It imports little, because a thin client loads it at once. */
import type { StandardSchemaV1 } from '@standard-schema/spec'
import { invalidOption } from '../../base/cardumen-error.ts'
import { checkName } from '../../base/name.ts'
import { checkDuration, checkOptionNames } from '../../base/option-checks.ts'
import type { Capability } from '../../kernel/capabilities/capability.ts'

/** The options of `defineTopic`. */
export interface TopicOptions {
  /**
   * How long messages are kept, acknowledged or not; may be Infinity. It is stored with the topic. If it was never given,
   * a message is kept for seven days, and then until every subscription has acknowledged it or given it up.
   */
  readonly retentionMs?: number | undefined
}

/** Publishers give an `Input`, and consumers get the `Output` that the schema makes of it. */
export interface Topic<Input = unknown, Output = Input> extends TopicOptions {
  readonly name: string
  readonly schema: StandardSchemaV1<Input, Output>
  readonly target: string | Capability
  /** The same definition for another path, or for the capability of a topic. */
  at(target: string | Capability): Topic<Input, Output>
}

/** @param checkTarget - left out: the target is checked at its first use. */
export function topicOf<Input, Output>(
  name: string,
  schema: StandardSchemaV1<Input, Output>,
  options: TopicOptions,
  checkTarget?: (target: string | Capability) => void,
): Topic<Input, Output> {
  if (typeof name !== 'string') throw invalidOption('The name of a topic', name, 'a text')
  checkName(name)
  if (!('~standard' in Object(schema)))
    throw invalidOption(`The schema of the topic ${name}`, schema, 'a Standard Schema, such as one of zod')
  checkOptionNames('defineTopic', options, ['retentionMs'])
  const { retentionMs } = options
  if (retentionMs !== undefined) checkDuration('retentionMs', retentionMs)
  const at = (target: string | Capability): Topic<Input, Output> => {
    checkTarget?.(target)
    return { name, schema, retentionMs, target, at }
  }
  return at(`/topics/${name}`)
}
