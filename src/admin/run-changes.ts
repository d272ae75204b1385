/** Retries and cancels runs, for the console and the commands about runs and queues. */
import { recoverWith } from '../base/cardumen-error.ts'
import { type Exclusion, exclusions, type Runs, type UnchangedRun } from '../work/run-types.ts'

export const changesAtOnce = 64

/** Without `step`, it applies to all undos that the run owes. */
interface UndoChange {
  readonly action: 'retryUndos' | 'waiveUndos'
  readonly step: string | undefined
  readonly occurrence: number | undefined
}

/** Without `retry`, `runNow`, `unpin` or `undos`, the runs are cancelled. `deadline` is in milliseconds. */
export type ChangeOptions = Readonly<
  Partial<Record<'retry' | 'unpin' | 'runNow' | 'skipUnasked' | 'force' | 'descendants', boolean>>
> & {
  readonly unless?: readonly Exclusion[] | undefined
  readonly undos?: UndoChange
  readonly deadline?: number | undefined
}

export const unlessRemoved = recoverWith(undefined, 'run-unknown')

/** The kinds of runs that a bulk retry leaves out. A filter by the state `cancelled` includes cancelled runs. */
export function exclusionsFor(include: readonly Exclusion[] = [], state?: string): Exclusion[] {
  return exclusions.filter((each) => each !== state && !include.includes(each))
}

/** Resolves to true, or to the reason why the run is unchanged. */
export async function changeQuietly(
  runs: Runs,
  key: string,
  { retry, unpin, runNow, skipUnasked, force, descendants, unless, undos, deadline }: ChangeOptions,
): Promise<true | UnchangedRun> {
  const run = runs.get(key)
  let answer: true | UnchangedRun = true
  const onUnchanged = (unchanged: UnchangedRun): void => {
    answer = unchanged
  }
  if (undos) await run[undos.action]({ step: undos.step, occurrence: undos.occurrence, onUnchanged })
  else if (runNow) await run.runNow({ onUnchanged })
  else if (unpin) await run.unpin({ onUnchanged })
  else if (retry) await run.retry({ skipUnasked, force, unless, deadlineMs: deadline, onUnchanged })
  else await run.cancel({ force, descendants, onUnchanged })
  return answer
}
