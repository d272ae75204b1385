/** `cardumen work send`: sends a message to a run. */
import { hiddenFields } from '../../admin/hiding.ts'
import { CardumenError } from '../../base/cardumen-error.ts'
import { oneLine } from '../../base/safe-text.ts'
import { contentBytesMax } from '../../core/contents/interface.ts'
import { argument, defineCommand, jsonOption, option } from '../shell/command.ts'
import { joinExisting } from '../shell/joined.ts'
import { jsonOperand } from '../shell/json-operand.ts'
import { note, print } from '../shell/terminal.ts'

export const sendCommand = defineCommand({
  name: 'send',
  summary: 'send a message to a run',
  description:
    'Stores a message for step.receive, whether or not the run waits for it yet.\nIf it does, the command waits up to 5 s to see whether its schema accepts the value. A run drops any other value, and goes on waiting.\nA whole number that would lose digits arrives as a bigint.',
  inputs: [
    argument('<key>', 'the key of the run'),
    argument('<message>', 'the name of the message, or of the step that waits for a callback'),
    argument('[value]', 'its value as JSON, or - to read that from standard input'),
    option('--message-key <key>', 'only the first message with this key counts'),
    jsonOption,
  ],
  examples: [[`cardumen work send order-42 paid '{"cents":1250}'`, 'tell a run of a payment']],
  exitCodes:
    '0 stored, 1 the run does not exist, has ended or has dropped the value, 2 wrong usage, 3 there is no system.',
  async run(options, key: string, given: string, json: string | undefined) {
    const value = await jsonOperand('The value', json, contentBytesMax)
    await using system = await joinExisting(options)
    const message = { name: given, value, key: options.messageKey, awaitsVerdict: true }
    const { name, refusal, awaitedInstead } = await system.internals.work.runs.sendManually(key, message)
    if (refusal !== undefined)
      throw new CardumenError('input-refused', `The run has dropped the message. ${hiddenFields().inText(refusal)}`, {
        hint: 'The run goes on waiting, so send another value.',
      })
    print(options.json === true ? JSON.stringify({ key, sent: name, awaitedInstead }) : oneLine(`${key}: sent ${name}`))
    if (awaitedInstead === undefined) return
    const names = awaitedInstead.map((each) => JSON.stringify(each)).join(' or ')
    note(oneLine(`The run awaits ${names}. This message stays unread until the run asks for it.`))
  },
})
