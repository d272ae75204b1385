/** `cardumen work send`: sends a message to a run. */
import { text } from 'node:stream/consumers'
import { usageError } from '../../admin/errors.ts'
import { parseExactJson } from '../../base/exact-json.ts'
import { oneLine } from '../../base/safe-text.ts'
import { messageOf } from '../../base/thrown.ts'
import { argument, defineCommand, jsonOption, option } from '../shell/command.ts'
import { joinExisting } from '../shell/joined.ts'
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
    const value = json === undefined ? undefined : valueOf(json === '-' ? await text(process.stdin) : json)
    await using system = await joinExisting(options)
    await system.runs.get(key).send(name, value, { key: options.messageKey })
    print(options.json === true ? JSON.stringify({ key, sent: name }) : oneLine(`${key}: sent ${name}`))
  },
})

function valueOf(json: string): unknown {
  try {
    return parseExactJson(json)
  } catch (cause) {
    throw usageError(
      `The value is not valid JSON: ${messageOf(cause)}`,
      'Put a text in double quotes, and quote those for the shell.',
      cause,
    )
  }
}
