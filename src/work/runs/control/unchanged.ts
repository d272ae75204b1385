/** Why an action leaves a run as it is. The API, the command line and the console all report these reasons. */
import { invalidOption } from '../../../base/cardumen-error.ts'
import { checkDuration, checkOneOf } from '../../../base/option-checks.ts'
import type { Engine } from '../../../platform/engine.ts'
import { cureText, obstacleText } from '../../journal/objection-rules.ts'
import { type Exclusion, exclusions, type RetryOptions, type UnchangedRun } from '../../run-types.ts'
import type { RetryRefusal } from './kept-by-retry.ts'
import { childrenToRetry } from '../create/children.ts'
import { startedForksOf } from '../state/fork-notes.ts'
import { isChildOf, movedParentOf } from '../state/moved-runs.ts'
import { noChange, type RunChange, together } from '../state/run-transactions.ts'
import { isCancelAsked } from '../state/run-parts.ts'
import { readRun, type StoredRun, unlessUnreadable } from '../state/rows.ts'

export type Reason = UnchangedRun['reason']

const messages: Readonly<Record<Reason, string>> = {
  cancelled: 'The run was cancelled, or its parent or child was.',
  forked: 'The run was already started again as a fork, or its parent or child was.',
  ended: 'The run has already ended.',
  'under-way': 'The run is already in progress.',
  'no-worker': 'No live member can take the run: start one that has its code.',
  'cleaned-up': 'The run has cleaned up, which may have undone its earlier steps. Start a new run if it has.',
  'child-cleaned-up': 'The run has a child that has cleaned up: retry that child first.',
  'ends-again': 'The run was replayed, and failed or stopped again: fix its code, or fork it at an earlier step.',
  'token-ended': 'The run would wait for a token that takes no answer: fork it at the step that creates the token.',
  'not-delayed': 'The run is not waiting for a delay or for its next attempt.',
  superseded: 'A later run of its debounce or throttle key has newer arguments. Purge this one, or force the retry.',
  'not-pinned': 'The run is done, or has no pin.',
  'nothing-owed': 'The run owes no such undo.',
  'cannot-undo': 'The records of that step are gone: undo it by hand, and waive its undo.',
  'not-named':
    'The run owes a skipped step, or the undo of a child that a later step may have done. Name the one step to run, or waive it.',
  'late-handler': 'A failure handler could overwrite the success of its run.',
}

/** A transaction has a limited number of conditions. The run itself comes first, and then its nearest relatives. */
const watchedRelativesMax = 16

const forcibleReasons: readonly Reason[] = ['cleaned-up', 'child-cleaned-up', 'late-handler']

export function unchangedRun(key: string, reason: Reason): UnchangedRun {
  return { key, reason, message: messages[reason], canForce: forcibleReasons.includes(reason) }
}

/** @param isOfChild - a descendant of the run is the cause. */
export function refusedRetry(key: string, cause: RetryRefusal, isOfChild: boolean): UnchangedRun {
  const refusal = unchangedRun(key, isOfChild ? 'child-cleaned-up' : 'cleaned-up')
  if (cause.run === undefined) {
    const message = `The child ${JSON.stringify(cause.key)} has been removed, so steps that it has undone would run again under their old keys. Fork the run, or start a new one.`
    return { ...refusal, message }
  }
  const sentences = [refusal.message]
  if (isOfChild) sentences.push(`The child is ${JSON.stringify(cause.key)}.`)
  if (cause.obstacle !== undefined) sentences.push(obstacleText(cause.obstacle))
  if (cause.obstacle !== undefined && cause.isCurable === true) sentences.push(cureText(cause.obstacle.step))
  return { ...refusal, message: sentences.join(' ') }
}

export function checkChangeOptions({ onUnchanged, unless = [], deadlineMs }: RetryOptions): void {
  if (deadlineMs !== undefined) checkDuration('deadlineMs', deadlineMs)
  if (onUnchanged !== undefined && typeof onUnchanged !== 'function')
    throw invalidOption('onUnchanged', onUnchanged, 'a function')
  if (!Array.isArray(unless as unknown)) throw invalidOption('unless', unless, "a list such as ['cancelled', 'forked']")
  for (const each of unless) checkOneOf('unless', each, exclusions)
}

/** What a retry of this one run leaves out if its caller does not say. A caller who names a cancelled run means it. */
export function defaultExclusionsOf({ row }: StoredRun): readonly Exclusion[] {
  return exclusions.filter((each) => each !== row.state.kind)
}

export interface ExclusionCheck {
  readonly exclusion?: Exclusion
  /** For `forked`: the key of the latest fork. */
  readonly fork?: string
  /** Fails if a fork has started since the check, and `unless` has `forked`. Commit it with the change. */
  readonly stillUnforked: RunChange
}

/** Finds the first exclusion in `unless` that applies to the run, or to a relative whose work a retry would continue. */
export async function checkExclusions(
  engine: Engine,
  run: StoredRun,
  unless: readonly Exclusion[],
): Promise<ExclusionCheck> {
  const conditions: RunChange[] = []
  const relatives = unless.length === 0 ? [] : await withRelatives(engine, run)
  // A fork starts its own children, so it also replaces those that its source has only started, and does not await.
  const starter = unless.includes('forked') ? await startingParent(engine, relatives) : undefined
  for (const each of starter === undefined ? relatives : [...relatives, starter]) {
    if (each !== starter && unless.includes('cancelled') && (await wasCancelled(engine, each)))
      return { exclusion: 'cancelled', stillUnforked: noChange }
    if (!unless.includes('forked')) continue
    const { keys, unchanged } = await startedForksOf(engine, each)
    const fork = keys.at(-1)
    if (fork !== undefined) return { exclusion: 'forked', fork, stillUnforked: noChange }
    conditions.push(unchanged)
  }
  return { stillUnforked: together(...conditions.slice(0, watchedRelativesMax)) }
}

/** A run that was asked to cancel can fail or get stuck in its cleanup. */
async function wasCancelled(engine: Engine, { key, row }: StoredRun): Promise<boolean> {
  return row.state.kind === 'cancelled' || (await isCancelAsked(engine, key))
}

async function withRelatives(engine: Engine, run: StoredRun): Promise<StoredRun[]> {
  const runs = new Map([[run.key, run]])
  // The loop also visits the runs that it adds, each once: a key that was used again can make a run its own ancestor.
  for (const each of runs.values()) for await (const child of childrenToRetry(engine, each)) runs.set(child.key, child)
  let parent = await awaitingParent(engine, run)
  while (parent !== undefined && !runs.has(parent.key)) {
    runs.set(parent.key, parent)
    parent = await awaitingParent(engine, parent)
  }
  return [...runs.values()]
}

/** The run that has started the topmost of these relatives with `step.start`, if there is one. */
async function startingParent(engine: Engine, relatives: readonly StoredRun[]): Promise<StoredRun | undefined> {
  const started = relatives.findLast(({ row }) => row.parent?.awaits === false)
  const parent = started && (await parentOf(engine, started))
  const isNew = parent !== undefined && relatives.every(({ key }) => key !== parent.key)
  return started !== undefined && isNew && isChildOf(started.row, parent) ? parent : undefined
}

async function awaitingParent(engine: Engine, run: StoredRun): Promise<StoredRun | undefined> {
  return run.row.parent?.awaits === true ? await parentOf(engine, run) : undefined
}

async function parentOf(engine: Engine, { row }: StoredRun): Promise<StoredRun | undefined> {
  if (row.parent === undefined) return undefined
  return (await movedParentOf(engine, row)) ?? (await readRun(engine, row.parent.key).catch(unlessUnreadable))
}
