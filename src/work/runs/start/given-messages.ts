/**
 * Checks and encodes a message for a run before it is stored in the run's inbox. The message comes from `run.send()`,
 * or from the option `message` of a start.
 *
 * If the sender has the message's schema, it uses that only to reject a bad value early. The value is stored as it was
 * given, because the receiving run applies the schema itself, and a schema's transformations must be applied only once.
 */
import { CardumenError, invalidOption } from '../../../base/cardumen-error.ts'
import { decodeCopy } from '../../../base/codec/codec.ts'
import { checkOptionNames } from '../../../base/option-checks.ts'
import { checked } from '../../../base/schema-check.ts'
import { checkText, encodeAs } from '../../../core/store/engine-request.ts'
import {
  checkMessageSchema,
  isMessageDefinition,
  nameCharactersMax,
  type StartMessage,
} from '../../message-definition.ts'
import type { PlannedStart, Planner } from '../create/planner.ts'
import type { Message } from '../wait/spare-messages.ts'
import { contentBytesMax } from '../../../core/contents/interface.ts'

export interface CheckedValue {
  readonly bytes: Uint8Array
  /** Set for an asynchronous schema. It rejects with `input-refused`, and may be left unawaited. */
  readonly checking: Promise<void> | undefined
}

export interface GivenMessage extends Pick<CheckedValue, 'checking'> {
  readonly message: Message
}

/** @throws CardumenError `name-invalid`, `option-invalid`, `cannot-travel`, `too-large`, `input-refused`. */
export function checkedValueOf({ name, value, schema }: StartMessage): CheckedValue {
  checkText('The name of the message', name, nameCharactersMax)
  const bytes = encodeAs(`${name}: value`, value, contentBytesMax)
  if (schema === undefined) return { bytes, checking: undefined }
  checkMessageSchema(name, schema)
  const refusal = { code: 'input-refused', executed: 'no', subject: `send("${name}")` } as const
  // The run gets a copy, which may differ from the value: an instance arrives without its class.
  const checking = checked(schema, decodeCopy(bytes), refusal, () => undefined)
  checking?.catch(() => undefined)
  return { bytes, checking }
}

export function messageOf(planner: Planner, given: StartMessage): GivenMessage {
  const { name, key } = given
  const { bytes, checking } = checkedValueOf(given)
  const message = { key: key ?? planner.drawKey(), name, bytes }
  checkText('The key of the message', message.key, nameCharactersMax)
  return { message: key === undefined ? message : { ...message, isKeyChosen: true }, checking }
}

/** For the option `message` of a start. */
export function firstMessageOf(planner: Planner, plan: PlannedStart, given: StartMessage): GivenMessage {
  if (Object(given) !== given) throw invalidOption('message', given, '{ name, value }')
  if (isMessageDefinition(given) || isMessageDefinition(given.name))
    throw invalidOption('message', 'a definition', 'that with its value, as in { message: Approval.of(true) }')
  checkOptionNames('message', given, ['name', 'value', 'key', 'schema'])
  if (plan.replace?.includes('pending') === true)
    throw new CardumenError(
      'option-invalid',
      'The option "message" needs the option "key", and replaces only a run that has ended.',
    )
  return messageOf(planner, given)
}
