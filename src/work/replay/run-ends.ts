/**
 * Writes the errors and warnings that are stored with a run when its function has returned, has thrown, or does not fit
 * its journal. `execution-ending.ts` decides how the run ends, and this file explains that to the user.
 *
 * A *step* is a recorded piece of the function's work, and the *journal* is the log of those records. A *branch* is one
 * of the functions given to `step.all` or `step.race`, and that call is its *scope*. An *undo* is a callback that
 * reverses a step, and a *remark* is a sentence of warning that was collected while the function ran.
 */
import { CardumenError, isCardumenError } from '../../base/cardumen-error.ts'
import { encode } from '../../base/codec/codec.ts'
import { withoutStack } from '../../base/thrown.ts'
import type { CancelReason, CodeRelation, Outcome, RetryVerdict, StepIdentity } from '../model/journal.ts'
import { cureText, type Objection, rulingOn, verdictOf } from '../journal/objection-rules.ts'
import type { FunctionCall } from './function-call.ts'
import { subjectOf } from './waiting/plain-awaits.ts'
import { hasLost, mayHaveLost } from './waiting/races.ts'
import type { Mismatch } from './changed-code/record-match.ts'
import { retryAdviceOf } from './values/retry-errors.ts'
import type { StepErrors } from './values/step-errors.ts'
import { labelOf, listOf } from './step-requests.ts'

const remarkLengthMax = 1_000

/**
 * The warnings that an ended run shows as its `problem`, such as steps that its function did not await. It joins these,
 * and is undefined if there are none:
 *
 * - steps that a successful function did not await;
 * - results that were discarded, because several attempts of one step returned;
 * - steps that a cancellation skipped;
 * - branches that were abandoned at a step (`leftAt`), or that never ended after their cancellation (`unended`);
 * - the call's other remarks.
 */
export function unfinishedOf(call: FunctionCall, hasSucceeded: boolean): string | undefined {
  const unawaited = hasSucceeded ? unawaitedOf(call) : undefined
  const sentences = [unawaited, ...call.remarksOnDiscarded(hasSucceeded), call.skipped?.problem].filter(
    (sentence) => sentence !== undefined,
  )
  if (call.scopes === undefined && call.remarks.length === 0) return sentences.join(' ') || undefined
  if (call.scopes !== undefined && call.scopes.leftAt.size > 0) {
    const names = listOf([...call.scopes.leftAt].map((name) => `"${name}"`))
    sentences.push(
      `A branch was left at ${names}, since a step of that name was cancelled or its scope had ended: give the steps of a cleanup names of their own, and await only the branch's steps.`,
    )
  }
  const unended = Array.from(
    call.scopes?.unended ?? [],
    (branch) =>
      `${subjectOf(branch)} was cancelled while it awaited something other than its own steps, so no finally block of it has run: pass step.signal to what it awaits, or give its steps an undo.`,
  )
  if (unended.length > 0) sentences.push(listOf([...new Set(unended)], ' '))
  if (call.remarks.length > 0)
    sentences.push(
      listOf(
        call.remarks.map((remark) => remark.slice(0, remarkLengthMax)),
        ' ',
      ),
    )
  return sentences.length === 0 ? undefined : sentences.join(' ')
}

/**
 * Lists the steps that the function did not await. A `receive` is left out, since unread messages are reported anyway.
 * So is a `start`, whose child is meant to go on alone, and the loser of a `Promise.race`, which is not meant to be
 * awaited. Where it is unclear whether a step has lost (`mayHaveLost`), only an ordinary step is listed.
 */
function unawaitedOf({ failed, pending }: FunctionCall): string | undefined {
  if (pending.size === 0 && failed.isEmpty) return undefined
  const fates = { step: 'was aborted', sleep: 'was cut short', call: 'goes on by itself' } as const
  const labels = failed.unnoticed.map((identity) => `${labelOf(identity)}, which failed`)
  for (const { identity, tracked } of pending.values()) {
    const { type } = identity
    if (type === 'receive' || type === 'start' || (type === 'step' ? hasLost : mayHaveLost)(tracked)) continue
    if (tracked.wasRaced !== true) labels.push(`${labelOf(identity)}, which ${fates[type]}`)
  }
  return labels.length === 0 ? undefined : `The function returned without awaiting ${listOf(labels, '; ')}.`
}

/** A remark about a failed cleanup. The run ends as cancelled whatever it throws, which would hide the failure. */
export function cleanupFailureOf(
  { returned, askedCount }: FunctionCall,
  errors: StepErrors,
  reason: CancelReason | undefined,
): string | undefined {
  if (returned === undefined || !('error' in returned) || askedCount === 0) return undefined
  const { error } = returned
  const step = errors.stepThatCaused(error)
  if (step !== undefined) return `Its function then failed at ${labelOf(step)}: ${errors.describe(error).explanation}`
  return isCardumenError(error, reason) ? undefined : `Its function then threw: ${errors.describe(error).explanation}`
}

/**
 * Says how the function departs from its journal. Without `doubt`, it has not asked for a recorded step. With it, the
 * record might go to the wrong step, and `doubt` says why. `code` says whether the code has changed since the record.
 */
export function mismatchText(
  key: string,
  code: CodeRelation,
  { step, doubt }: Mismatch,
  call: FunctionCall,
  errors: StepErrors,
): string {
  const fact =
    doubt === undefined ? `its function ${latestActOf(call, errors)}` : `another step could get that record: ${doubt}`
  const advice =
    doubt === undefined
      ? ' Its code has changed, or does not ask for the same steps each time.'
      : ' Restore the code, or put the change behind step.patched.'
  return `The run ${JSON.stringify(key)} has recorded ${labelOf(step)}, but ${fact}.${code === 'same' ? '' : advice}`
}

/** What the function did instead of asking for the recorded step, as the end of a sentence. */
function latestActOf({ returned, pending }: FunctionCall, errors: StepErrors): string {
  const latest = [...pending.values()].at(-1)
  if (returned === undefined)
    return latest === undefined ? 'was ended without asking for it' : `now asks for ${labelOf(latest.identity)} instead`
  return `${'error' in returned ? `threw "${errors.describe(returned.error).explanation}"` : 'returned'} without asking for it`
}

/** For a run whose arguments were accepted when it began, and are refused by the function's present schema. */
export function stricterSchemaText(key: string, refusal: Error): string {
  return `The run ${JSON.stringify(key)} began under another schema. ${refusal.message} Let the schema accept it, and retry the run.`
}

/** The error of a function that is not deterministic: the same code has asked for other steps in a replay. */
export function divergenceOf(problem: string): CardumenError {
  const hint = 'Move all input and output into steps, and await only steps.'
  return new CardumenError('run-diverged', `${problem} Its code has not changed.`, { executed: 'unknown', hint })
}

/** A function without steps has returned what cannot be stored. No record would keep a retry from repeating its effects. */
export function unstoredJobEndOf({ code, message }: CardumenError): Outcome {
  const hint = 'The function has succeeded, so only a retry with force calls it again. Let it return plain data.'
  const value = encode(new CardumenError(code, message, { executed: 'yes', hint }))
  return { kind: 'failed', entries: [], value, mayBeUndone: true }
}

/**
 * Builds the stored error of a function that has thrown, and says whether the run may be tried again.
 *
 * An *objection* is a reason why keeping the run's recorded steps may be unsafe, for example that a step in `catch` may
 * have undone one. `rulingOn` says what it forbids. If it forbids a user's retry, the error gets a hint, and the end
 * gets a *verdict*, the stored form of the objection. Otherwise `mayRepeat` allows an automatic attempt, unless the
 * objection or the error itself forbids that. The error may also ask for a pause.
 * @param thrown - the error, with what `StepErrors.describe` returns for it.
 * @param areCleanupsDeclared - the work has stated that no ordinary step in `catch` or `finally` undoes an earlier one.
 */
export function failureOf(
  key: string,
  thrown: ReturnType<StepErrors['describe']> & { readonly error: unknown; readonly step: StepIdentity | undefined },
  objection: Objection | undefined,
  areCleanupsDeclared: boolean,
  nowMs: number,
): { value: Uint8Array; mayRepeat?: boolean; pauseMs?: number; isPostponed?: true } & RetryVerdict {
  const { error, record, explanation, step } = thrown
  const message = `The run ${JSON.stringify(key)} failed${step === undefined ? '' : ` at ${labelOf(step)}`}: ${explanation}`
  const cure = areCleanupsDeclared
    ? 'To keep its attempts, give them to its steps, or replace step.cleanup by the option undo of a step.'
    : "If those steps undo nothing, give its work the option cleanups: 'declared'."
  const hint = `The run is not tried again, since later steps may have undone earlier ones. Start a new run, or retry it with force. ${objection?.reason === 'unknown' ? cureText(objection.step) : cure}`
  const needsForce = rulingOn('retry', objection) === 'refuse'
  const details = { executed: 'yes', cause: record, ...(needsForce && { hint }) } as const
  // The frames below the function are the same for all runs, and would be most of the row.
  if (typeof record.stack === 'string')
    record.stack = record.stack.replace(/\n +at callDurableFunction .*(?:\n +at .*)*/g, '')
  const value = encode(withoutStack(() => new CardumenError('handler-failed', message, details)))
  if (needsForce) return { value, ...verdictOf(objection, true) }
  const advice = retryAdviceOf(error, nowMs)
  return {
    value,
    mayRepeat: rulingOn('attempt', objection) === 'accept' && advice !== 'never',
    ...(advice !== 'never' && advice),
  }
}
