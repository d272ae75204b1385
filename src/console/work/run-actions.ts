/** What the page can do to a run, whether it has chosen one or many. */
import { parseExactJson } from '../../base/exact-json.ts'
import { changeQuietly, exclusionsFor } from '../../admin/run-changes.ts'
import { onceUnless } from '../../admin/run-starts.ts'
import { CardumenError, recoverWith } from '../../base/cardumen-error.ts'
import { messageOf } from '../../base/thrown.ts'
import { listOf, objectOf, oneOf, optional, text, truth, wholeNumber } from '../../kernel/schemas.ts'
import { keyOfText } from '../../work/model/run-keys.ts'
import { type Exclusion, exclusions } from '../../work/run-types.ts'
import type { System } from '../../system/system.ts'
import { type ChangeAnswer, countUnchanged, type Outcome } from './many-changes.ts'
import { problemText } from './value-text.ts'
import { Deletion } from '../../work/runs/client.ts'

export const actions = ['retry', 'cancel', 'send', 'fork', 'runNow', 'retryUndos', 'waiveUndos', 'delete'] as const

export const actionFields = {
  action: oneOf(...actions),
  force: optional(truth()),
  /** A cancellation also takes all that the runs have started. */
  descendants: optional(truth()),
  skipUnasked: optional(truth()),
  /** A deletion also takes the runs that owe undos. */
  waiveUndos: optional(truth()),
  /** The name of the message, of the step at which the fork begins, or of the step whose undo is meant. */
  name: optional(text(256)),
  /** The value of the message. An empty text sends none. */
  json: optional(text(32_768)),
  occurrence: optional(wholeNumber()),
  /** The runs that the user has asked a retry or a fork not to leave out. */
  include: optional(listOf(oneOf(...exclusions), exclusions.length)),
}

export type RunAction = NonNullable<ReturnType<typeof objectOf<typeof actionFields>>['~standard']['types']>['output']

/** The kinds of runs that this action leaves out when it applies to many. */
export function exclusionsOf(action: RunAction['action'], include?: readonly Exclusion[], state?: string): Exclusion[] {
  return action === 'retry' || action === 'fork' ? exclusionsFor(include, state) : []
}

/**
 * Checks the action once, and returns the function that applies it to a run.
 * @param many - what a change of many runs leaves out. Unset for a single run. Only that waits for the check of its message.
 * @param wasFailed - whether the page has shown the run as failed, cancelled or stopped.
 * @throws CardumenError `input-refused`.
 */
export function actorOf(
  { runs, internals }: System,
  given: RunAction,
  many: readonly Exclusion[] | undefined,
  wasFailed: (key: string) => boolean,
): (key: string) => Promise<ChangeAnswer> {
  const { action, force = false, descendants = false, skipUnasked = false, name = '', json = '', occurrence } = given
  const unless = many ?? exclusionsOfOne(given)
  if (action === 'retry' || action === 'cancel')
    return (key) => changeQuietly(runs, key, { retry: action === 'retry', force, descendants, skipUnasked, unless })
  if (action === 'runNow') return (key) => changeQuietly(runs, key, { runNow: true })
  if (action === 'retryUndos' || action === 'waiveUndos')
    return (key) => changeQuietly(runs, key, { undos: { action, step: given.name, occurrence } })
  if (action === 'delete') return (key) => deleteRun(internals, key, given.waiveUndos === true)
  if ((action === 'send' ? name.trim() : name) === '')
    throw new CardumenError('input-refused', `Give the name of the ${action === 'send' ? 'message' : 'step'}.`)
  if (action === 'fork')
    return async (key) => {
      const cancelled = await internals.work.runs.previewExclusion(
        key,
        many?.includes('cancelled') ? ['cancelled'] : [],
      )
      const once = onceUnless(given.include, wasFailed(key))
      const answer = cancelled ?? (await internals.work.runs.startAgain(key, name, { occurrence, force, once }))
      return 'reason' in answer ? answer : answer.key
    }
  const value = valueOf(json)
  const isForOne = many === undefined
  return (key) =>
    internals.work.runs
      .sendManually(key, { name, value, awaitsVerdict: isForOne })
      .then(
        ({ refusal }) => refusal === undefined || ({ reason: 'malformed', detail: problemText(refusal) } as const),
        unlessEnded,
      )
}

/** The page asks for `force` because of a cleanup. That must not also repeat the work of a fork. */
function exclusionsOfOne({ force, include }: RunAction): readonly Exclusion[] | undefined {
  if (include?.includes('forked') === true) return []
  return force === true ? ['forked'] : undefined
}

/** One search finds the descendants of all the runs. Adds them to the outcome. */
export async function cancelWithDescendants(
  { runs }: System,
  selection: readonly string[] | { readonly tag: string },
  { force }: RunAction,
  signal: AbortSignal,
  outcome: Outcome = { changed: 0, unchanged: 0, failed: 0 },
): Promise<Outcome> {
  const { cancelled, unreadable } = await runs.cancel(selection, {
    descendants: true,
    force,
    signal,
    timeoutMs: Infinity,
  })
  outcome.changed += cancelled.length
  for (const _ of unreadable) countUnchanged(outcome, 'unchanged', 'unreadable')
  return outcome
}

export function takesDescendants({ action, descendants }: RunAction): boolean {
  return action === 'cancel' && descendants === true
}

/**
 * Runs that have moved aside from the key stay, since the list shows them by themselves. The page cannot name the
 * descendants that would be left behind, so a run stays until all of those can go with it.
 */
async function deleteRun(
  { member, work: { runs } }: System['internals'],
  text: string,
  waivesUndos: boolean,
): Promise<ChangeAnswer> {
  const key = keyOfText(text)
  await runs.committed.apply({}, [key])
  const waivedBy = waivesUndos ? member : undefined
  const preview = new Deletion(member.engine, { waivedBy, onWouldDelete: () => undefined })
  for (const deletion of [preview, new Deletion(member.engine, { waivedBy })]) {
    await deletion.deleteRun(key)
    for (const { reason } of deletion.result.kept)
      if (reason !== 'fork' && reason !== 'shared' && reason !== 'ancestor') return { reason }
  }
  return true
}

export function valueOf(json: string): unknown {
  try {
    return json.trim() === '' ? undefined : parseExactJson(json)
  } catch (error) {
    throw new CardumenError('input-refused', `The value is not valid JSON: ${messageOf(error)}.`, {
      hint: 'Put a text in double quotes.',
    })
  }
}

const unlessEnded = recoverWith({ reason: 'ended' } as const, 'run-ended')
