/** `cardumen work erase`: erases all that the runs with a tag have stored. */
import { usageError } from '../../admin/errors.ts'
import { counted } from '../../admin/units.ts'
import { isCardumenError } from '../../base/cardumen-error.ts'
import { oneLine } from '../../base/safe-text.ts'
import type { SqlDatabase } from '../../platform/sql-libraries.ts'
import type { Erasure, ErasureProgress, IncompleteErasure } from '../../work/run-types.ts'
import { announceSystem } from '../shell/chosen-system.ts'
import { defineCommand, jsonOption, option, repeated, timeOption } from '../shell/command.ts'
import { exitCode } from '../shell/exit-code.ts'
import { Interruption } from '../shell/interruption.ts'
import { joinExisting } from '../shell/joined.ts'
import { confirm } from '../shell/question.ts'
import { note, print } from '../shell/terminal.ts'
import { stepLabelOf } from './undos-command.ts'

const noteEveryMs = 5_000
const countedRunsMax = 100_000
const stageTexts: Readonly<Record<ErasureProgress['stage'], string>> = {
  runs: 'Cancelling and deleting runs',
  traces: 'Removing what outlives them',
  values: 'Removing large values',
  history: "Clearing the engine's history",
}

export const eraseCommand = defineCommand({
  name: 'erase',
  summary: 'erase all that the runs with a tag have stored',
  description:
    'Cancels the runs with the tag, waits for their cleanups, and erases them with their children, forks, large values, and staged or refused calls. Undos that they still owe are given up.\nIt succeeds only if nothing is left, and otherwise names what is. If it fails or is interrupted, repeat it.',
  inputs: [
    option('--tag <tag>', 'the tag, such as that of a customer'),
    option('--force', 'end the runs at once, without their cleanups'),
    option(
      '--database <url>',
      "a database with receipts of step.transaction, beside the engine's; may be repeated",
      repeated,
    ),
    timeOption('--timeout <time>', 'how long to wait while no further run ends', 30_000),
    option('-y, --yes', 'do not ask'),
    jsonOption,
  ],
  examples: [
    ['cardumen work runs --tag customer:7', 'see the runs first'],
    ['cardumen work erase --tag customer:7 --yes', 'erase them'],
  ],
  exitCodes: '0 nothing is left, 1 something is left or you have not agreed, 2 wrong usage, 3 there is no system.',
  async run(options) {
    const { tag, force, timeout: timeoutMs, json } = options
    if (tag === undefined) throw usageError('Say whose runs to erase: give --tag.')
    await announceSystem(options)
    await using system = await joinExisting(options)
    if (options.yes !== true) {
      const [{ count } = { count: 0 }] = await system.internals.member.engine.runs.count({ tag }, [], countedRunsMax)
      await confirm(`Erase ${count === countedRunsMax ? 'at least ' : ''}${counted(count, 'run')} for good?`)
    }
    await using pools = new AsyncDisposableStack()
    const databases = options.database && (await openPools(options.database, pools))
    using interruption = new Interruption()
    const { signal } = interruption
    let progress: ErasureProgress = { stage: 'runs', runs: 0, unfinished: 0 }
    using _notes = setInterval(() => note(progressText(progress)), noteEveryMs)
    const onProgress = (latest: ErasureProgress): void => {
      progress = latest
    }
    try {
      printResult(await system.runs.erase({ tag }, { force, databases, timeoutMs, signal, onProgress }), [], json)
      return exitCode.ok
    } catch (error) {
      if (signal.aborted) {
        note('Only a part is erased. Repeat the command.')
        return interruption.exitCode
      }
      if (!isCardumenError(error, 'erasure-incomplete')) throw error
      const { erasure, left } = error as IncompleteErasure
      printResult(erasure, left, json)
      return exitCode.failed
    }
  },
})

async function openPools(urls: readonly string[], stack: AsyncDisposableStack): Promise<SqlDatabase[]> {
  const { openPool } = await import('../../engines/postgres/erasing.ts')
  return urls.map((url) => stack.adopt(openPool(url), (pool) => pool.end()))
}

function progressText({ stage, runs, unfinished }: ErasureProgress): string {
  const waiting = unfinished > 0 ? `, waiting for the end of ${unfinished}` : ''
  return `${stageTexts[stage]}: ${counted(runs, 'run')} erased so far${waiting}…`
}

function printResult(erasure: Erasure, left: IncompleteErasure['left'], isJson: boolean | undefined): void {
  if (isJson === true) return print(JSON.stringify({ isComplete: left.length === 0, ...erasure, left }))
  const { id, runs, calls, waived, shared } = erasure
  const amount = counted(runs, 'run') + (calls > 0 ? ` and ${counted(calls, 'staged or refused call')}` : '')
  print(`Erased ${amount}. ${left.length === 0 ? 'Nothing is left. ' : ''}The audit has this erasure as ${id}.`)
  for (const { key, undos } of waived) note(oneLine(`Not undone in ${key}: ${undos.map(stepLabelOf).join(', ')}`))
  for (const key of shared) note(oneLine(`The shared child ${key} lacks the tag, and stays.`))
  if (left.length === 0) return
  note('These are left. Deal with them, and repeat the command.')
  for (const { kind, name, message } of left) note(`  ${oneLine(`${name} (${kind}): ${message}`)}`)
}
