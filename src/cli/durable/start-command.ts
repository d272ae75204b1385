/** `cardumen work start` and `cardumen work rerun`: start a new run, or an earlier one again with edited arguments. */
import { argumentsText } from '../../admin/edited-arguments.ts'
import { usageError } from '../../admin/errors.ts'
import { hiddenFields } from '../../admin/hiding.ts'
import { readJson } from '../../admin/text-file.ts'
import { isCardumenError, restated } from '../../base/cardumen-error.ts'
import { oneLine } from '../../base/safe-text.ts'
import { plain } from '../../core/node/local/plain-value.ts'
import { lastArgument } from '../../os/command-word.ts'
import { contentBytesMax } from '../../core/contents/interface.ts'
import type { StartedRun } from '../../work/run-types.ts'
import {
  argument,
  defineCommand,
  jsonOption,
  option,
  type OptionsOf,
  repeated,
  timeOption,
  wholeNumber,
} from '../shell/command.ts'
import { exitCode } from '../shell/exit-code.ts'
import { hidingOptions } from '../shell/hiding-options.ts'
import { Interruption } from '../shell/interruption.ts'
import { joinExisting } from '../shell/joined.ts'
import { jsonOperand } from '../shell/json-operand.ts'
import { note, print } from '../shell/terminal.ts'
import { includeOption } from './printed-run-changes.ts'

type Options = OptionsOf<typeof sharedInputs>

const sharedInputs = [
  argument('[value...]', 'each argument as JSON, or - to read one from standard input'),
  option('--file <file>', 'read all arguments from this file, as a JSON list; - is standard input'),
  option('--wait', 'wait for the end of the run, and print its result'),
  timeOption('--timeout <time>', 'with --wait: stop waiting after this time; the run continues'),
  ...hidingOptions,
  jsonOption,
]
const exitCodes = '0 started, 1 refused, or the awaited run has not succeeded, 2 wrong usage, 3 there is no system.'

export const startCommand = defineCommand({
  name: 'start',
  summary: 'start a run',
  description:
    "Starts a run and prints its key. A worker executes it, with the work's defaults unless an option overrides them.\nThe work must have been served before, and a module must have had a run.",
  inputs: [
    argument('<work>', 'the name of a work, or a module as "cardumen work releases" shows it'),
    argument('<function>', 'the name of the function'),
    option('--key <key>', 'the key of the run, which makes the command safe to repeat'),
    option('--queue <path>', 'add it to this queue'),
    option('--attempts <n>', 'how many times it may be attempted', wholeNumber(1, 1e9)),
    timeOption('--delay <time>', 'begin it after this time'),
    option('--tag <tag>', 'a tag of the run; may be repeated', repeated),
    option('--carried <json>', "the value for the work's middleware, such as a tenant"),
    option('--undeclared', 'accept a function that only a later release of the work will have'),
    ...sharedInputs,
  ],
  examples: [
    [`cardumen work start shop order '{"id":42}' --key order-42`, 'start an order'],
    ['cardumen work start reports build 2026 5 --wait', 'pass two arguments, and print the result'],
  ],
  exitCodes,
  async run(options, work: string, functionName: string, values: readonly string[] = []) {
    const args = (await givenArguments(options, values)) ?? []
    const { key, queue, attempts, delay: delayMs, tag: tags } = options
    const carried = await jsonOperand('--carried', options.carried, contentBytesMax)
    const { startRun } = await import('../../admin/run-starts.ts')
    await using system = await joinExisting(options)
    const call = { work, functionName, args, mayBeUndeclared: options.undeclared }
    return await report(await startRun(system, call, { key, queue, attempts, delayMs, tags, carried }), options)
  },
})

export const rerunCommand = defineCommand({
  name: 'rerun',
  summary: 'start a run again, with the same or edited arguments',
  description:
    'Starts a new run with the function, queue, settings and context of another, and prints its key. Every step runs again. A run that has failed or was cancelled is started again only once.\nArguments that you give replace all of the old ones. A part that is as --show prints it keeps its stored value, also if it is hidden.',
  inputs: [
    argument('<key>', 'the key of the original run'),
    option('--show', 'only print its arguments, as a JSON list to edit').conflicts(['file', 'wait', 'newKey']),
    option('--new-key <key>', 'the key of the new run, which makes the command safe to repeat'),
    includeOption,
    ...sharedInputs,
  ],
  examples: [
    [`cardumen work rerun mail-7 '"ana@example.com"'`, 'do it again with another argument'],
    ['cardumen work rerun order-42 --show > order.json', 'save the arguments, to edit them'],
    ['cardumen work rerun order-42 --file order.json', 'do it again with the edited ones'],
  ],
  exitCodes,
  async run(options, key: string, values: readonly string[] = []) {
    if (options.show && values.length > 0) throw usageError('--show takes no arguments after the key.')
    const edited = await givenArguments(options, values)
    const { argumentsOf, onceUnless, startAgain, unlessRefused } = await import('../../admin/run-starts.ts')
    await using system = await joinExisting(options)
    if (options.show) return print(argumentsText(await argumentsOf(system, key)))
    const answer = await startAgain(system, key, edited, options.newKey, onceUnless(options.include))
    return await report(unlessRefused(key, answer), options)
  },
})

async function givenArguments(options: Options, values: readonly string[]): Promise<unknown[] | undefined> {
  const { file, wait, timeout } = options
  if (timeout !== undefined && !wait) throw usageError('--timeout needs --wait.')
  if (values.indexOf('-') !== values.lastIndexOf('-'))
    throw usageError('Only one argument can be read from standard input.')
  if (values.length > 0 && file !== undefined) throw usageError('Give either arguments or --file, not both.')
  if (values.length > 0)
    return await Promise.all(values.map((value, at) => jsonOperand(`Argument ${at + 1}`, value, contentBytesMax)))
  if (file === undefined) return undefined
  const list = await readJson('The list of arguments', file, contentBytesMax)
  if (Array.isArray(list)) return list as unknown[]
  throw usageError('--file needs a JSON list of arguments.', 'Put a single argument in brackets: [{"id":42}]')
}

async function report(run: StartedRun, { wait, timeout, json }: Options): Promise<number> {
  const { key, isNew } = run
  if (!isNew) note('This run exists already, so nothing was started.')
  if (!wait) {
    print(json === true ? JSON.stringify({ key, isNew }) : oneLine(key))
    return exitCode.ok
  }
  using interruption = new Interruption()
  note(oneLine(`Waiting for ${key}. It continues if you stop waiting.`))
  try {
    const result = await run.result({ timeoutMs: timeout, signal: interruption.signal })
    print(JSON.stringify(plain(json === true ? { key, isNew, result } : hiddenFields().inValue(result), false)))
    return exitCode.ok
  } catch (error) {
    if (interruption.signal.aborted) return interruption.exitCode
    if (!isCardumenError(error, 'timed-out')) throw error
    throw restated(error, { hint: `See its state with: cardumen work runs ${lastArgument(key)}` })
  }
}
