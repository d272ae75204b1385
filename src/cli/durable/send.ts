/** `cardumen work send`: sends a message to a run. */
import { oneLine } from '../../base/safe-text.ts'
import { contentBytesMax } from '../../services/contents/interface.ts'
import { argument, defineCommand, jsonOption, option } from '../shell/command.ts'
import { joinExisting } from '../shell/joined.ts'
import { jsonOperand } from '../shell/json-operand.ts'
import { print } from '../shell/terminal.ts'

export const sendCommand = defineCommand({
  name: 'send',
  summary: 'send a message to a run',
  description:
    'Stores a message for step.receive, whether or not the run waits for it yet.\nA whole number that would lose digits arrives as a bigint.',
  inputs: [
    argument('<key>', 'the key of the run'),
    argument('<message>', 'the name of the message'),
    argument('[value]', 'its value as JSON, or - to read that from standard input'),
    option('--message-key <key>', 'only the first message with this key counts'),
    jsonOption,
  ],
  examples: [[`cardumen work send order-42 paid '{"cents":1250}'`, 'tell a run of a payment']],
  exitCodes: '0 stored, 1 the run does not exist or has ended, 2 wrong usage, 3 there is no system.',
  async run(options, key: string, name: string, json: string | undefined) {
    const value = await jsonOperand('The value', json, contentBytesMax)
    await using system = await joinExisting(options)
    await system.runs.get(key).send(name, value, { key: options.messageKey })
    print(options.json === true ? JSON.stringify({ key, sent: name }) : oneLine(`${key}: sent ${name}`))
  },
})
