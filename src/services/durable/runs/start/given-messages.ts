/** Checks and encodes the messages that callers give. */
import { CardumenError, invalidOption } from '../../../../base/cardumen-error.ts'
import { checkOptionNames } from '../../../../base/option-checks.ts'
import { checkText, encodeAs } from '../../../../store/engine-request.ts'
import type { StartMessage } from '../../run-types.ts'
import type { PlannedStart, Planner } from '../create/planner.ts'
import type { Message } from '../wait/spare-messages.ts'
import { contentBytesMax } from '../../../contents/interface.ts'

/** The limit for the names of steps, and for the names and keys of messages. */
export const nameCharactersMax = 256

export function messageOf(planner: Planner, { name, value, key }: StartMessage): Message {
  checkText('The name of the message', name, nameCharactersMax)
  const message = { key: key ?? planner.drawKey(), name, bytes: encodeAs(`${name}: value`, value, contentBytesMax) }
  checkText('The key of the message', message.key, nameCharactersMax)
  return key === undefined ? message : { ...message, isKeyChosen: true }
}

/** For the option `message` of a start. */
export function firstMessageOf(planner: Planner, plan: PlannedStart, given: StartMessage): Message {
  if (Object(given) !== given) throw invalidOption('message', given, '{ name, value }')
  checkOptionNames('message', given, ['name', 'value', 'key'])
  if (plan.replace?.includes('pending') === true)
    throw new CardumenError(
      'option-invalid',
      'The option "message" needs the option "key", and replaces only a run that has ended.',
    )
  return messageOf(planner, given)
}
