/** `cardumen work tuples`: counts the tuples of a space, and lists, retries or cancels those that have failed. */
import { usageError } from '../../admin/errors.ts'
import { checkedPath } from '../../admin/path-text.ts'
import { counted } from '../../admin/units.ts'
import { checked } from '../../kernel/schemas.ts'
import { plain } from '../../core/node/local/plain-value.ts'
import type { FailedTuple, TupleSpaceDescription } from '../../coordination/tuples/interface.ts'
import { argument, chosenAction, defineCommand, jsonOption, option } from '../shell/command.ts'
import { exitCode } from '../shell/exit-code.ts'
import { countColumn, errorFacts, timeText, valueText } from '../shell/printed-facts.ts'
import { hidingOptions } from '../shell/hiding-options.ts'
import { joinExisting } from '../shell/joined.ts'
import { type Column, tableOf } from '../shell/table.ts'
import { note, print } from '../shell/terminal.ts'

export const tuplesCommand = defineCommand({
  name: 'tuples',
  summary: 'show a tuple space; retry and cancel its failed tuples',
  description: 'Counts the tuples of a space, and lists those that were set aside after their last attempt.',
  inputs: [
    argument('<space>', 'the path of a tuple space'),
    option('--retry', 'return its failed tuples to the space'),
    option('--cancel', 'delete its failed tuples'),
    option('--tuple <id>', 'with --retry or --cancel: only this one'),
    ...hidingOptions,
    jsonOption,
  ],
  examples: [
    ['cardumen work tuples /spaces/work', 'its counts and failed tuples'],
    ['cardumen work tuples /spaces/work --retry', 'retry them'],
  ],
  exitCodes: '0 done, 1 the space or tuple does not exist, 2 wrong usage, 3 there is no system.',
  async run(options, given: string) {
    const action = chosenAction(options, ['retry', 'cancel'] as const, false)
    if (options.tuple !== undefined && action === undefined) throw usageError('--tuple needs --retry or --cancel.')
    const path = checkedPath(given)
    await using system = await joinExisting(options)
    const { capability } = await system.internals.resources.existing(path, ['space'])
    const anything = checked('anything', (_): _ is object => true)
    const space = system.tuples(capability, anything)
    if (action !== undefined) {
      const count = await space[action](options.tuple ?? 'all')
      if (count === 0 && options.tuple !== undefined) {
        note(`${options.tuple} is not among the failed tuples of ${path}.`)
        return exitCode.failed
      }
      note(`${action === 'retry' ? 'Retried' : 'Cancelled'} ${counted(count, 'tuple')}.`)
    }
    const [counts, failedTuples] = await Promise.all([space.describe(), Array.fromAsync(space.failed())])
    if (options.json === true) print(JSON.stringify(plain({ path, ...counts, failedTuples }, false, errorFacts)))
    else {
      print(tableOf(countColumns, [counts]))
      if (failedTuples.length > 0) print(`\n${tableOf(failedColumns, failedTuples)}`)
    }
    return exitCode.ok
  },
})

const countColumns: readonly Column<TupleSpaceDescription>[] = (['waiting', 'taken', 'failed'] as const).map(
  countColumn,
)

const failedColumns: readonly Column<FailedTuple>[] = [
  { title: 'ID', cell: ({ id }) => id },
  countColumn('attempts'),
  { title: 'FAILED', cell: ({ failedAtMs }) => timeText(failedAtMs) },
  { title: 'TUPLE', cell: ({ tuple }) => valueText(tuple) },
  { title: 'REASON', cell: ({ reason }) => reason },
]
