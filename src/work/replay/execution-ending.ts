/**
 * Decides what happens to a run once its function has returned, has thrown, was cancelled, or does not fit its journal.
 *
 * A run that fails for good or is cancelled first runs its *undos*, the callbacks that reverse its steps, latest first.
 * This file picks the next one, and notes those that the run still *owes* because they could not run. It then asks the
 * *judge* (`../journal/journal-judge.ts`) whether another attempt or a retry would be safe, and builds the end that is
 * stored.
 *
 * The replayer calls these functions, runs the undos, and reports the end to the run's owner. `run-ends.ts` has the
 * messages.
 *
 * The judge answers with an *objection*, a reason why keeping the recorded steps may be unsafe, or with none. The
 * *ruling* says whether that objection forbids an automatic attempt, or a user's retry without `force`. The *verdict*
 * is the objection in the form that is stored with the run's end.
 *
 * A *rehearsal* is a trial replay that executes no step. It uses these functions too, and `thread.standIns`, which
 * supplies its invented results, is set only then.
 */
import type { CardumenError } from '../../base/cardumen-error.ts'
import { encode } from '../../base/codec/codec.ts'
import type { Clock } from '../../platform/clock.ts'
import { outcomeOfCancellation } from '../model/execution-messages.ts'
import type { AttemptLimit, CancelReason, ReplayEnd, RetryVerdict, RunHistory, StepIdentity } from '../model/journal.ts'
import type { Dependencies, Failure } from '../journal/dependencies.ts'
import { identityOf, idOf } from '../journal/entries.ts'
import { type Continuation, judgeCancellation, judgeFailure, judgeUndos } from '../journal/journal-judge.ts'
import { isCoveredByRetry, sinceRetry } from '../journal/retried-records.ts'
import { rulingOn, verdictOf } from '../journal/objection-rules.ts'
import type { OpenUndo } from '../journal/undo-ledger.ts'
import type { Cleanup } from './cancellation/cleanup.ts'
import type { FunctionCall, Returned } from './function-call.ts'
import type { JournalWriter } from './journal-writer.ts'
import { isOnce } from './live-steps.ts'
import type { RecordedSteps } from './recorded-steps.ts'
import type { Rehearsals, StandIns } from './changed-code/rehearsal.ts'
import { missingUndoText, type RequestedUndos } from './cancellation/requested-undos.ts'
import { cleanupFailureOf, divergenceOf, failureOf, stricterSchemaText, unstoredJobEndOf } from './run-ends.ts'
import type { StepErrors } from './values/step-errors.ts'
import { listOf } from './step-requests.ts'

/** How a function has failed its attempt, for a middleware that may replace the error. */
export interface Thrown {
  readonly error: unknown
  readonly step: StepIdentity | undefined
  /** Another attempt would be safe, and no undo has begun. */
  readonly isRepeatable: boolean
  /** The undos were left for later, since another attempt was to follow. */
  readonly hasUndosLeft: boolean
}

/** The state of an execution at the moment of the decision. */
export interface Situation {
  readonly history: RunHistory
  readonly thread: {
    readonly clock: Clock
    readonly dateMs?: () => number
    readonly standIns?: StandIns
    readonly onThrown?: (thrown: Thrown) => void
  }
  readonly call: FunctionCall
  readonly writer: JournalWriter
  /**
   * The records that the journal had when the execution began. `unasked` is one that the function has not asked for.
   */
  readonly recorded: RecordedSteps
  readonly errors: StepErrors
  /** Starts rehearsals. Undefined if none was expected, or if this execution lacks the whole journal. */
  readonly rehearsals: Rehearsals | undefined
  readonly cancelReason: CancelReason | undefined
  /** The time limit of the attempt, if it has passed. */
  readonly exceeded: AttemptLimit | undefined
  /** Set once the function has got its cancellation. It tracks the steps that follow. */
  readonly cleanup: Cleanup | undefined
  /** Set if this execution only runs undos that an operator has asked for. */
  readonly requested: RequestedUndos | undefined
  /** The execution has added no record. */
  readonly isOnlyReplayed: boolean
}

/**
 * The end of the execution, or a time until which the run is suspended. The end `again` asks for a new execution, which
 * replays the whole journal. Undefined means that an undo or a rehearsal is in progress. When that ends, the replayer
 * asks again.
 */
export type Decision = ReplayEnd | { readonly kind: 'wait'; readonly untilMs: number } | undefined

/** Whether an earlier execution has begun to undo the failed or cancelled run, or this one has. */
export function isUndoing({ call, cleanup, recorded }: Situation): boolean {
  if (cleanup === undefined && call.isLeft) return true
  const latest = call.undos?.latest
  return recorded.unasked?.undoes !== undefined || (latest !== undefined && recorded.hasUndoOf(latest.step.id))
}

/** Abandons the function, and starts the undo of its latest step. Returns false if there is nothing to undo. */
export function undoNext({ call, recorded }: Situation): boolean {
  call.noteLeftOvers()
  // Follow the journal's order, since the release that began the undos may not have had all of them.
  const undoable = call.undos?.openOf(recorded.unasked?.undoes) ?? call.undos?.latest
  if (undoable === undefined) return false
  call.leave()
  call.live.ended.clear()
  call.undo(undoable)
  return true
}

/**
 * Call this when the function has ended by itself. It has thrown, has called `step.continueAs`, or has returned a
 * result. Arguments that its schemas refuse, and a result that cannot be stored, fail the run without any undo.
 */
export function afterReturn(situation: Situation, returned: Returned): Decision {
  const { call, recorded, writer, history } = situation
  if ('error' in returned) {
    const { refusal } = call
    return refusal === undefined ? afterThrow(situation, returned.error) : failedEndOf(situation, refusal)
  }
  call.noteSkipped(recorded.reusedReactions)
  call.noteOwed(true)
  if ('continuation' in returned) return { kind: 'continued', entries: writer.takeUnsent(), ...returned.continuation }
  const { bytes: value, error } = call.live.values.ofRun(returned.result, history.key)
  if (error !== undefined) return call.askedCount > 0 ? failedEndOf(situation, error) : unstoredJobEndOf(error)
  const hasOpenUndos = (writer.ledger?.open.length ?? 0) > 0
  return { kind: 'done', entries: writer.takeUnsent(), value, ...(hasOpenUndos && { hasOpenUndos }) }
}

/**
 * Decides what follows when the function has thrown. It first asks the judge, and then tells these cases apart:
 *
 * - The error was only replayed, and a retry in the journal already covers its step (`isRetried`). The run continues at
 *   once and repeats that step. This happens when concurrent steps have failed together.
 * - No attempt will follow (`isLast`). The undos run, one for each call of this function. Before the first, the run may
 *   wait briefly for a child that still uses the steps.
 * - An attempt would follow but repeat no step, and the run is past its deadline, or is cancelled and has postponed
 *   itself. It ends as cancelled.
 * - Otherwise the attempt has failed, and the run's owner decides from `mayRepeat` whether to schedule another.
 */
function afterThrow(situation: Situation, error: unknown): Decision {
  const { call, writer, thread, errors, cancelReason, exceeded, isOnlyReplayed } = situation
  const { key, journal, attempt = 1, attempts = 1, isFailureFinal = false } = situation.history
  call.noteLeftOvers()
  const atMs = thread.clock.wallMs()
  const cause = errors.stepThatCaused(error)
  const step = cause ?? call.failed.latest
  const facts = failureIn(situation, step)
  if (facts === 'needs replay') return { kind: 'again', entries: writer.takeUnsent() }
  if (facts === undefined) return undefined
  // `next` says which steps another attempt would repeat, and `from` is how many steps were asked for before the
  // failure. `afterUndos` says whether it may keep the steps before that, given the undos that have run.
  const next = judgeFailure(facts)
  const afterUndos = judgeUndos(dependenciesIn(situation, call.isLeft), next.from)
  const objection = afterUndos.objection ?? next.objection
  const needsForce = rulingOn('retry', objection) === 'refuse'
  const isRetried = isOnlyReplayed && cause !== undefined && !needsForce && isCoveredByRetry(journal, cause)
  const thrown = { error, step, ...errors.describe(error) }
  const failure = failureOf(key, thrown, objection, call.areCleanupsDeclared, thread.dateMs?.() ?? atMs)
  if (isFailureFinal) failure.mayRepeat = false
  const hasAttemptLeft = attempt < attempts || failure.isPostponed === true
  const isLast = failure.mayRepeat !== true || !hasAttemptLeft || cancelReason !== undefined
  if (isLast && !isRetried && thread.standIns === undefined) {
    const untilMs = call.undosDueAtMs
    if (atMs < untilMs && (cancelReason ?? exceeded) === undefined) return { kind: 'wait', untilMs }
    call.noteLeftChildren()
    if (undoNext(situation)) return undefined
  }
  noteContinuation(situation, afterUndos)
  for (const each of next.repeated) writer.append({ kind: 'threw', ...each, atMs })
  if (isRetried) {
    writer.append({ kind: 'retried', atMs })
    return { kind: 'wait', untilMs: 0 }
  }
  // The next attempt would only throw here again, with no step at which a cancellation could reach it.
  const wouldOnlyReplay = failure.mayRepeat === true && hasAttemptLeft && next.repeated.length === 0
  const mustEnd = failure.isPostponed === true ? cancelReason !== undefined : cancelReason === 'timed-out'
  if (wouldOnlyReplay && mustEnd) return cancelledEndOf(situation)
  if (isLast) call.noteOwed(false)
  // `lacksUndo`: this code lacks an undo that the journal calls for. `owesUndos`: it has undos that have not run.
  const lacksUndo = isLast && missingUndosOf(situation).length > 0
  const owesUndos = call.undos?.latest !== undefined
  thread.onThrown?.({
    error,
    step,
    isRepeatable: rulingOn('attempt', objection) === 'accept' && !call.isLeft && !isFailureFinal,
    hasUndosLeft: !isLast && (owesUndos || writer.ledger !== undefined || call.hasLeftChildren),
  })
  return {
    kind: 'failed',
    entries: writer.takeUnsent(),
    ...failure,
    ...keptBefore(situation, next.from, needsForce),
    ...(lacksUndo && { lacksUndo }),
    ...(owesUndos && { owesUndos }),
  }
}

/**
 * Collects what the judge needs. A step that followed a failure may be a reaction to it, as in `catch`, or may belong
 * to a concurrent branch. Where that is in doubt, a rehearsal without the failure finds out, and this returns undefined
 * meanwhile. Only an execution that has added no record can rehearse, so any other gets `needs replay`.
 */
function failureIn(situation: Situation, cause: StepIdentity | undefined): Failure | 'needs replay' | undefined {
  const { failed, askedAtReturn, areCleanupsDeclared } = situation.call
  const doubted = situation.thread.standIns === undefined ? failed.inDoubt(cause, askedAtReturn) : []
  const rehearsals = situation.isOnlyReplayed ? situation.rehearsals : undefined
  if (doubted.length > 0 && rehearsals === undefined) return 'needs replay'
  const isIndependent = doubted.length > 0 && rehearsals?.isIndependentOf(doubted)
  if (isIndependent === undefined) return undefined
  return { ...failed.outcomes, cause, askedCount: askedAtReturn, isIndependent, areCleanupsDeclared }
}

/** @param isOver - false while the function may get another attempt, which would read its messages. */
function dependenciesIn({ call, writer }: Situation, isOver = true): Dependencies {
  return {
    undos: call.undos,
    ledger: writer.ledger,
    unread: isOver ? call.live.latestUnread : undefined,
    keepsEffectBefore: (position) => call.keepsEffectBefore(position),
  }
}

/** Call this when the cancelled function has ended or was abandoned, and its bodies and children have stopped. */
export function afterCleanup(situation: Situation, whyLeft: string | undefined): Decision {
  const { call, errors, cancelReason } = situation
  call.noteLeftOvers()
  call.noteLeftChildren()
  if (undoNext(situation)) return undefined
  const remark = whyLeft ?? cleanupFailureOf(call, errors, cancelReason)
  return stopForUndos(situation) ?? cancelledEndOf(situation, remark)
}

/**
 * Call this when the function does not ask for the steps that the journal has recorded. A cancelled run then ends
 * without its cleanup, unless another release may have its undos. If the code is the same as before, the function is
 * not deterministic, and the run fails. If the code may have changed, the run is *stopped*, so that other code or an
 * operator can continue it.
 */
export function afterMismatch(situation: Situation, message: string): ReplayEnd {
  const stop = stopForUndos(situation, message)
  if (stop !== undefined) return stop
  if (situation.cancelReason !== undefined) return cancelledEndOf(situation, `The run could not clean up. ${message}`)
  const { call, history, writer } = situation
  // The schemas refuse arguments that they accepted before. So they have changed, even if the version is the same.
  const refusal = call.refusal && situation.errors.redaction.ofError(call.refusal)
  if (refusal !== undefined)
    return { kind: 'stopped', entries: writer.takeUnsent(), message: stricterSchemaText(history.key, refusal) }
  if (history.code === 'same') return failedEndOf(situation, divergenceOf(message))
  return { kind: 'stopped', entries: writer.takeUnsent(), message }
}

/**
 * Call this when the undos that an operator has asked for have run. It decides again whether a retry is safe.
 * @param situation - the state when the replay had got as far as it could.
 */
export function afterRequestedUndos(situation: Situation, requested: RequestedUndos): Decision {
  const { call, writer, history } = situation
  if (requested.hasNewResult) return { kind: 'again', entries: writer.takeUnsent() }
  call.undos?.onRepeated(requested.ids, call.askedCount)
  const verdict = verdictAfterUndos(situation)
  if (verdict === undefined) return undefined
  const entries = writer.takeUnsent()
  const missing = requested.missingText(history.key)
  const hasSucceeded = situation.cleanup === undefined && call.returned !== undefined && !('error' in call.returned)
  const unfinished =
    listOf([...call.remarksOnDiscarded(hasSucceeded), ...call.remarksOnRestartedUndos], ' ') || undefined
  if (missing === undefined)
    return { kind: 'done', entries, value: encode(undefined), isUndoOnly: true, unfinished, ...verdict }
  return { kind: 'stopped', entries, message: missing, lacksUndo: true, verdict }
}

/**
 * Finds a step whose undo another release has begun. This code lacks that undo, so it cannot tell which steps depend on
 * it.
 */
function undoneElsewhere({ history: { journal }, call }: Situation): StepIdentity | undefined {
  for (const entry of sinceRetry(journal)) {
    const id = entry.kind === 'undo' ? entry.note === 'undoing' && idOf(entry) : 'undoes' in entry && entry.undoes
    if (typeof id === 'string' && call.undos?.offered.has(id) !== true) return identityOf(id)
  }
  return undefined
}

/**
 * Decides whether a retry is safe after an operator's undos. It is not if this code has left records unasked, or lacks
 * an undo that has begun, since it then cannot know what depends on what. Otherwise the judge decides, as for a
 * cancellation or a failure. Undefined while a rehearsal is under way.
 */
function verdictAfterUndos(situation: Situation): RetryVerdict | undefined {
  const { call, errors, recorded, cleanup } = situation
  const { returned, failed } = call
  const unasked = recorded.records.find(
    ({ entry, isTaken, isOptional }) => !isTaken && !isOptional && 'name' in entry && entry.undoes === undefined,
  )
  if (unasked !== undefined) return verdictOf({ reason: 'unasked', step: unasked.name })
  const undoneStep = undoneElsewhere(situation)
  if (undoneStep !== undefined) return verdictOf({ reason: 'unasked', step: `${undoneStep.name}.undo` })
  if (cleanup !== undefined) return verdictOfCancellation(situation)
  let from = call.askedCount
  if (returned !== undefined && 'error' in returned) {
    const facts = failureIn(situation, errors.stepThatCaused(returned.error) ?? failed.latest)
    if (facts === undefined) return undefined
    if (facts === 'needs replay') return { mayBeUndone: true, needsForce: true }
    const next = judgeFailure(facts)
    if (rulingOn('retry', next.objection) === 'refuse') return verdictOf(next.objection)
    from = next.from
  }
  const afterUndos = judgeUndos(dependenciesIn(situation), from)
  // After a forced end the journal does not say where the run has failed, nor which undos have followed that.
  noteContinuation(situation, { ...afterUndos, voided: [...afterUndos.undone, ...afterUndos.voided] })
  return verdictOf(afterUndos.objection)
}

/** The end of a run that was cancelled or has timed out, with the verdict on a later retry. */
export function cancelledEndOf(situation: Situation, remark?: string): ReplayEnd {
  const { call, writer, history, cleanup, cancelReason = 'cancelled', exceeded } = situation
  call.noteLeftOvers()
  call.noteOwed(false)
  const verdict = verdictOfCancellation(situation)
  const remarks = [call.skipped?.remark, remark].filter(Boolean).join(' ') || undefined
  return {
    ...outcomeOfCancellation(history.key, cancelReason, remarks, exceeded),
    entries: writer.takeUnsent(),
    ...verdict,
    ...keptBefore(situation, cleanup?.from ?? 0, verdict.needsForce === true),
  }
}

/** Decides whether the cancelled run can be retried, and notes in the journal which steps a retry would begin again. */
function verdictOfCancellation(situation: Situation): RetryVerdict {
  const { call, cleanup, cancelReason, exceeded } = situation
  const { from = 0, steps = [], firstEffect } = cleanup ?? {}
  const cancellation = {
    from,
    cleanups: steps.map((step) => ({ identity: step.identity, isOnce: isOnce(step) })),
    firstEffect,
    unresumableChild: call.live.unresumableChild,
    isDeadline: cancelReason === 'timed-out' && exceeded === undefined,
  }
  const continuation = judgeCancellation(cancellation, dependenciesIn(situation))
  noteContinuation(situation, continuation)
  return verdictOf(continuation.objection)
}

/** The end of a run that fails although its function has not thrown, for example at a limit. */
export function failedEndOf({ call, writer, errors }: Situation, error: CardumenError): ReplayEnd {
  call.noteNotUndone()
  return { kind: 'failed', entries: writer.takeUnsent(), value: encode(errors.redaction.ofError(error)) }
}

/**
 * Notes in the journal which steps the next attempt or retry must execute again. A step is *voided* if its record no
 * longer counts, because it followed an undone step or was a cleanup. It is also *renewed* if it needs a new
 * idempotency key although it has no result.
 */
function noteContinuation({ writer, thread }: Situation, continuation: Continuation): void {
  for (const note of ['voided', 'renewed'] as const)
    for (const step of continuation[note]) writer.note(step, note, thread.clock.wallMs())
}

/** Tells a parent whether a retry of this run would keep something from before the step with this number. */
function keptBefore(
  { history, call }: Situation,
  from: number,
  needsForce: boolean,
): { readonly keepsResults: true } | undefined {
  const keepsResults = history.isAwaited === true && (needsForce || call.firstKept < from)
  return keepsResults ? { keepsResults } : undefined
}

/** The undos that are still open after this code has run its own. Another release of the code may have them. */
function missingUndosOf({ history, writer }: Situation): OpenUndo[] {
  if (history.code === 'same') return []
  return writer.ledger?.open.filter(({ reason }) => reason === 'open') ?? []
}

/** Stops a cancelled run if another release may have the undos that it still owes. */
function stopForUndos(situation: Situation, problem?: string): ReplayEnd | undefined {
  const { requested, cancelReason, history, writer } = situation
  const missing = missingUndosOf(situation)
  if (requested === undefined && (cancelReason === undefined || missing.length === 0)) return undefined
  const message = problem ?? missingUndoText(history.key, missing)
  return { kind: 'stopped', entries: writer.takeUnsent(), message, lacksUndo: true }
}
