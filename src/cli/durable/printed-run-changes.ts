/** Retries and cancels runs for the commands about runs and queues, with a line for each. */
import { InvalidArgumentError } from 'commander'
import { counted } from '../../admin/units.ts'
import { changeQuietly, type ChangeOptions, changesAtOnce, unlessRemoved } from '../../admin/run-changes.ts'
import { isCardumenError } from '../../base/cardumen-error.ts'
import { chunksFrom } from '../../base/chunks.ts'
import { oneLine } from '../../base/safe-text.ts'
import { type Exclusion, exclusions, type Runs, type RunSummary, type UnchangedRun } from '../../work/run-types.ts'
import { lastArgument } from '../../os/command-word.ts'
import { option } from '../shell/command.ts'
import { note, outputDrained, print } from '../shell/terminal.ts'

type Options = ChangeOptions & { readonly json?: boolean }
type Keyed = Pick<RunSummary, 'key'>

const exclusionTexts = { cancelled: 'cancelled', forked: 'already started again' }

export const includeOption = option(
  '--include <kinds>',
  'also the runs that a retry of many, or a new start, leaves out: cancelled, forked, or cancelled,forked',
  (text: string): Exclusion[] =>
    text.split(',').map((name) => {
      const exclusion = exclusions.find((each) => each === name)
      if (exclusion === undefined) throw new InvalidArgumentError('Give cancelled, forked, or cancelled,forked.')
      return exclusion
    }),
)

/** Says how many of these runs a bulk retry has left out, and why. */
export function noteLeftOut(unchanged: readonly UnchangedRun[]): void {
  for (const exclusion of exclusions) {
    const count = unchanged.filter(({ reason }) => reason === exclusion).length
    if (count > 0)
      note(
        `Left out ${counted(count, 'run')}: ${exclusionTexts[exclusion]}. To retry such runs too: --include ${exclusion}`,
      )
  }
}

/** Retries or cancels the runs, with a line for each. Resolves to their number. */
export async function changeEach(runs: Runs, found: AsyncIterable<Keyed>, options: Options): Promise<number> {
  const unchanged: UnchangedRun[] = []
  let count = 0
  for await (const page of chunksFrom(found, changesAtOnce)) {
    count += page.length
    unchanged.push(...(await changeSome(runs, page, options)))
  }
  noteLeftOut(unchanged)
  return count
}

/** Resolves to the runs that it has not changed. */
export async function changeSome(
  runs: Runs,
  page: readonly Keyed[],
  options: Options,
  beforeLine?: () => void,
): Promise<UnchangedRun[]> {
  const unchanged: UnchangedRun[] = []
  const changeOne = async ({ key }: Keyed): Promise<void> => {
    const answer = await changeQuietly(runs, key, options).finally(beforeLine)
    printChange(key, answer, options)
    if (answer !== true) unchanged.push(answer)
  }
  await Promise.all(page.map((run) => changeOne(run).catch(unlessRemoved).catch(noteIfUnreadable)))
  await outputDrained()
  return unchanged
}

/** Prints the error of a run that cannot be read, so that the command can go on with the other runs. */
export function noteIfUnreadable(error: unknown): undefined {
  if (!isCardumenError(error, 'state-damaged') && !isCardumenError(error, 'state-newer')) throw error
  note(oneLine(error.message))
  return undefined
}

export async function change(runs: Runs, key: string, options: Options): Promise<boolean> {
  const answer = await changeQuietly(runs, key, options)
  printChange(key, answer, options)
  return answer === true
}

export function printChange(key: string, answer: true | UnchangedRun, options: Options): void {
  const { field, done } = wordsOf(options)
  if (options.json === true)
    return print(JSON.stringify({ key, [field]: answer === true, ...(answer !== true && { reason: answer.reason }) }))
  if (answer === true) return print(`${oneLine(key)}: ${done}`)
  const offer = answer.canForce ? ` To retry it anyway: cardumen work runs --retry --force ${lastArgument(key)}` : ''
  note(oneLine(`${key}: not ${field}. ${answer.message}${offer}`))
}

function wordsOf({ retry, unpin, runNow, force }: Options): { readonly field: string; readonly done: string } {
  if (retry) return { field: 'retried', done: 'retried' }
  if (unpin) return { field: 'unpinned', done: 'unpinned' }
  if (runNow) return { field: 'woken', done: 'due now' }
  return { field: 'cancelled', done: force ? 'cancelled' : 'asked to cancel' }
}
