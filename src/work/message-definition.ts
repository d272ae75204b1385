/** The definition of a message for runs, which its senders and its receiver share. It imports little, because a thin client loads it at once. */
import type { StandardSchemaV1 } from '@standard-schema/spec'
import { CardumenError, invalidOption } from '../base/cardumen-error.ts'
import { excerptOf } from '../base/excerpt.ts'
import { checkOptionNames } from '../base/option-checks.ts'
import { isSchema } from '../base/schema-check.ts'

/** The limit for the names of steps, and for the names and keys of messages. */
export const nameCharactersMax = 256

/** The message that a start brings. `of` of a definition makes one that is checked. */
export interface StartMessage {
  readonly name: string
  readonly value?: unknown
  /** Of the messages with this key, only the first that the run's schema accepts counts. */
  readonly key?: string | undefined
  /** The start is refused with `input-refused` unless the value matches this. */
  readonly schema?: StandardSchemaV1 | undefined
}

/** The value of a message, and the options after it. The value may be left out if its schema accepts `undefined`. */
export type MessageArguments<Input, Options> = undefined extends Input
  ? [value?: Input, options?: Options]
  : [value: Input, options?: Options]

/** Senders give an `Input`, and the run gets the `Output` that the schema makes of it. */
export interface MessageDefinition<Input = unknown, Output = Input, Name extends string = string> {
  readonly name: Name
  readonly schema: StandardSchemaV1<Input, Output>
  /** This message with a value, for the option `message` of a start. */
  of(...rest: MessageArguments<Input, Pick<StartMessage, 'key'>>): StartMessage
}

/**
 * Describes a message for `run.send` and `step.receive`. It is the same message as one that is sent or received by its name.
 * @throws CardumenError `name-invalid`, `option-invalid`.
 */
export function defineMessage<Input, Output, const Name extends string>(
  name: Name,
  schema: StandardSchemaV1<Input, Output>,
): MessageDefinition<Input, Output, Name> {
  if (typeof name !== 'string' || name === '' || name.length > nameCharactersMax || !name.isWellFormed())
    throw new CardumenError(
      'name-invalid',
      `The message name "${excerptOf(name)}" is not valid: use a string of 1 to ${nameCharactersMax} characters.`,
    )
  checkMessageSchema(name, schema)
  function of(value?: unknown, options: Pick<StartMessage, 'key'> = {}): StartMessage {
    checkOptionNames(`${name}.of`, options, ['key'])
    return { name, value, key: options.key, schema }
  }
  return { name, schema, of }
}

export function checkMessageSchema(name: string, schema: unknown): void {
  if (!isSchema(schema))
    throw invalidOption(`The schema of the message ${name}`, schema, 'a Standard Schema, such as one of zod')
}

/** It goes by the fields, since a module may use another copy of the package than its worker. */
export function isMessageDefinition(value: unknown): value is MessageDefinition {
  const { name, schema, of } = Object(value) as Partial<MessageDefinition>
  return typeof name === 'string' && typeof of === 'function' && isSchema(schema)
}

/** For the calls that take a name or a definition. */
export function withValue(message: string | MessageDefinition, value: unknown, key?: string): StartMessage {
  return isMessageDefinition(message)
    ? { name: message.name, value, key, schema: message.schema }
    : { name: message, value, key }
}
