/** Retries and cancels runs for the commands about runs and queues, with a line for each. */
import { changeQuietly, type ChangeOptions, changesAtOnce, unlessRemoved } from '../../admin/run-changes.ts'
import { isCardumenError } from '../../base/cardumen-error.ts'
import { oneLine } from '../../base/safe-text.ts'
import type { Runs, RunSummary } from '../../services/durable/types.ts'
import { note, outputDrained, print } from '../shell/terminal.ts'

type Options = ChangeOptions & { readonly json?: boolean }
type Keyed = Pick<RunSummary, 'key'>

/** Retries or cancels the runs, with a line for each. Resolves to their number. */
export async function changeEach(runs: Runs, found: AsyncIterable<Keyed>, options: Options): Promise<number> {
  const page: Keyed[] = []
  let count = 0
  for await (const run of found) {
    count++
    if (page.push(run) === changesAtOnce) await changeSome(runs, page.splice(0), options)
  }
  await changeSome(runs, page, options)
  return count
}

export async function changeSome(
  runs: Runs,
  page: readonly Keyed[],
  options: Options,
  beforeLine?: () => void,
): Promise<void> {
  const changeOne = async ({ key }: Keyed): Promise<void> =>
    printChange(key, await changeQuietly(runs, key, options).finally(beforeLine), options)
  await Promise.all(page.map((run) => changeOne(run).catch(unlessRemoved).catch(noteIfUnreadable)))
  await outputDrained()
}

const notRetried =
  'not retried, since it is done or under way, ends in the same way again, needs --force after its cleanup, or has a child that has cleaned up and must be retried first'

/** One such run must not keep a command from the others. */
export function noteIfUnreadable(error: unknown): undefined {
  if (!isCardumenError(error, 'state-damaged') && !isCardumenError(error, 'state-newer')) throw error
  note(oneLine(error.message))
  return undefined
}

export async function change(runs: Runs, key: string, options: Options): Promise<boolean> {
  const isChanged = await changeQuietly(runs, key, options)
  printChange(key, isChanged, options)
  return isChanged
}

export function printChange(key: string, isChanged: boolean, { retry, unpin, runNow, force, json }: Options): void {
  if (json === true)
    print(JSON.stringify({ key, [retry ? 'retried' : unpin ? 'unpinned' : runNow ? 'woken' : 'cancelled']: isChanged }))
  else if (runNow && isChanged) print(`${oneLine(key)}: due now`)
  else if (runNow) note(`${oneLine(key)}: not changed, since it is not waiting for a delay or for its next attempt`)
  else if (unpin && isChanged) print(`${oneLine(key)}: unpinned`)
  else if (unpin) note(`${oneLine(key)}: not unpinned, since it is done or has no pin`)
  else if (isChanged) print(`${oneLine(key)}: ${retry ? 'retried' : force ? 'cancelled' : 'asked to cancel'}`)
  else note(`${oneLine(key)}: ${retry ? notRetried : 'not cancelled, since it has ended'}`)
}
