/** The filter of the view Work, a run that matches it, and the changes that such a run allows. */
import { objectOf, oneOf, optional, truth, wholeNumber } from '../../kernel/schemas.ts'
import type { ListedRun } from '../../work/runs/read/inspect.ts'
import { type Exclusion, runStates, type RunSummary } from '../../work/run-types.ts'
import { idText } from './resources.ts'
import type { RunAction } from './run-actions.ts'

export const filterSchema = objectOf({
  state: optional(oneOf('stuck', 'replaced', ...runStates)),
  prefix: optional(idText),
  functionName: optional(idText),
  tag: optional(idText),
  member: optional(idText),
  /** The queue's id or path. */
  queue: optional(idText),
  release: optional(idText),
  awaits: optional(idText),
  text: optional(idText),
  owesUndos: optional(truth()),
  sinceMs: optional(wholeNumber()),
  untilMs: optional(wholeNumber()),
  /** A part of the error's text, and the pattern of a group of errors. */
  error: optional(idText),
  pattern: optional(idText),
})

export type RunFilter = NonNullable<(typeof filterSchema)['~standard']['types']>['output']

export interface Match extends ListedRun {
  readonly problem: string | undefined
  /** The problem belongs to a child, so a change of all stuck runs skips this run. */
  readonly isHeldUp?: boolean
  /** Why a bulk retry would leave it out, as far as the listed runs tell. The retry itself checks the stored rows too. */
  readonly exclusions?: readonly Exclusion[]
  /** The run has failed, and a fork of it, or of a run that awaits it, has taken over. */
  readonly isReplaced?: boolean
  /** The run is a fork, or one awaits it. */
  readonly isOfFork?: boolean
}

export type Action = RunAction['action']

/**
 * A run that has succeeded, or goes on, may be forked any number of times. But if it is a fork itself, it matches the filter
 * that has led to it, and a second press of the same button would repeat it.
 */
export function exclusionOf(run: Match, action: Action, unless: readonly Exclusion[]): Exclusion | undefined {
  const isRepetition = action === 'fork' && !awaitsRetry(run.summary.state)
  return unless.find((each) => (each === 'forked' && isRepetition ? run.isOfFork : run.exclusions?.includes(each)))
}

export function awaitsRetry(state: RunSummary['state']): boolean {
  return state === 'failed' || state === 'cancelled' || state === 'stopped'
}

export function shownStateOf({ summary, isReplaced }: Match): RunSummary['state'] | 'replaced' {
  return isReplaced === true ? 'replaced' : summary.state
}

export function storedStateOf({ state }: RunFilter): RunSummary['state'] | undefined {
  if (state === 'stuck') return undefined
  return state === 'replaced' ? 'failed' : state
}

export function isInState(run: Match, { state }: RunFilter): boolean {
  return state === 'stuck' ? run.problem !== undefined : state === undefined || state === shownStateOf(run)
}

export function isEnd(state: RunSummary['state']): boolean {
  return state === 'done' || state === 'failed' || state === 'cancelled'
}

export function allows(
  { summary: { state, wakeAtMs, owedUndos, continuesAs }, mayRunNow, problem, isHeldUp }: Match,
  action: Action,
  filter: RunFilter,
): boolean {
  if (action === 'waiveUndos') return owedUndos !== undefined && state !== 'running'
  if (action === 'retryUndos') return owedUndos !== undefined && isEnd(state)
  if (action === 'delete') return isEnd(state)
  // The action would reach the run that has left this key, which has a row of its own.
  if (continuesAs !== undefined) return false
  // Beside the buttons for undos, one that resumes the runs themselves would be pressed by mistake.
  if (filter.owesUndos === true) return false
  if (action === 'fork') return true
  if (action === 'runNow') return wakeAtMs !== undefined && mayRunNow === true && problem === undefined
  if (action === 'retry')
    return state === 'failed' || state === 'cancelled' || (problem !== undefined && isHeldUp !== true)
  return !isEnd(state) && !(isHeldUp === true && filter.state === 'stuck')
}
