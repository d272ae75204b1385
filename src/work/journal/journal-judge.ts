/**
 * Decides whether it is safe to continue a run that has failed or was cancelled.
 *
 * There are three ways to continue: an automatic attempt, a retry that a user asks for, and a fork. Each keeps some of
 * the recorded step results, and executes the other steps again. That can go wrong. Suppose that a run charges a card,
 * fails to ship, and refunds the charge in a `catch` block. A retry that kept the charge's result would ship for free.
 * So all three have one rule: no kept step may have been undone, or depend on one that was.
 *
 * These functions, the *judge*, return the first *objection* under that rule. `objection-rules.ts` says what each
 * objection means for each way to continue.
 *
 * Only a replay of the function knows the dependencies between steps (`dependencies.ts`). So the judge is asked when an
 * execution ends, and its *verdict* is stored with the run. A later retry or fork starts from that verdict and the
 * journal.
 */
import { isCardumenError } from '../../base/cardumen-error.ts'
import { decodeCopy } from '../../base/codec/codec.ts'
import { attempt } from '../../base/thrown.ts'
import type { Outcome, RetryObstacle, RetryVerdict, StepEntry, StepIdentity, UndoNote } from '../model/journal.ts'
import {
  type Cancellation,
  type Dependencies,
  type FailedStep,
  type Failure,
  type Follower,
  follows,
  type UndoneEffect,
  type UndoneSteps,
} from './dependencies.ts'
import { type EntryWith, hasEffect, identityOf, idOf, isNote } from './entries.ts'
import type { Recorded } from './retried-records.ts'
import { type Fate, type Objection, verdictOf } from './objection-rules.ts'
import type { JournalView, ReachedChild } from './journal-view.ts'

interface NextAttempt {
  readonly objection: Objection | undefined
  /** How many steps the function had asked for before its failure. */
  readonly from: number
  /** The failed steps that run again, and their cleanups. The step whose error was thrown comes last. */
  readonly repeated: readonly StepIdentity[]
}

/** How a run would continue after its undos or its cancellation. */
export interface Continuation {
  readonly objection: Objection | undefined
  /** The steps that run again because they were undone. */
  readonly undone: readonly StepIdentity[]
  /**
   * The steps whose records are void, for example because they followed an undone step. They run again only if the
   * journal has a note `voided` for them.
   */
  readonly voided: readonly StepIdentity[]
  /** Those of `voided` that need a new idempotency key although they have no result. */
  readonly renewed: readonly StepIdentity[]
}

type StoredEnd = RetryVerdict & Pick<Outcome, 'kind'>

const nothingRepeated = { undone: [], voided: [], renewed: [] } as const

/**
 * Judges a function that has thrown, and lists the steps that another attempt repeats. Those are the step whose error
 * was thrown, and every other failed step on which no later step depends.
 *
 * A step that depends on the failure, as in a `catch` or `finally` block, counts as a *cleanup*, and may have undone
 * the steps before it. That is an objection, unless no earlier step has an effect. In that case the attempt starts from
 * the beginning, and the cleanup may run again under new idempotency keys.
 *
 * If the function declares its cleanups, only the steps in `step.cleanup` count as such. Other successes are kept.
 */
export function judgeFailure(failure: Failure): NextAttempt {
  const { cause, failures, successes, askedCount, isIndependent, areCleanupsDeclared } = failure
  const own = failures.find(({ identity }) => identity === cause)
  const from = isIndependent ? askedCount : (own?.askedCount ?? askedCount)
  const isTogether = (step: FailedStep): boolean =>
    isIndependent || (step.number < from ? step.askedCount >= from : areCleanupsDeclared)
  const together = failures.filter((step) => step !== own && step.isOpen && isTogether(step))
  const cleanups = [...successes, ...failures].filter(
    ({ number, isCleanup }) => number >= from && (isCleanup || !areCleanupsDeclared),
  )
  // A wait that was in progress at the failure belongs to another branch, whose later steps are not a cleanup.
  const keepsEarlier =
    failure.hasEarlierEffect ||
    successes.some((step) => step.number < from && (hasEffect(step.identity) || step.askedCount >= from))
  const others = [...(keepsEarlier ? [] : cleanups), ...together].filter((step) => !step.isOnce)
  const repeated = [...others, ...(own ? [own] : [])].map(({ identity }) => identity)
  const cleanup = cleanups.find(({ identity }) => hasEffect(identity))
  const objection =
    keepsEarlier && cleanup !== undefined
      ? objectionTo(cleanup.identity, cleanup.isCleanup ? 'cleanup' : 'after-failure')
      : objectionToRepeating(own, together, cleanup !== undefined)
  return { objection, from, repeated }
}

function objectionToRepeating(
  own: FailedStep | undefined,
  together: readonly FailedStep[],
  hasCleanedUp: boolean,
): Objection | undefined {
  for (const step of own === undefined ? together : [own, ...together]) {
    // The parent's own cleanup may have undone what a cancelled child had done so far.
    const mayResume = step.isCollateral && step.isResumable && !hasCleanedUp
    if (step.identity.type === 'call' && !mayResume) return objectionTo(step.identity, 'call')
    if (step.isOnce && (step === own || step.isCollateral)) return objectionTo(step.identity, 'once')
  }
  return undefined
}

/**
 * Judges a cancelled run. As after a failure, a `step.cleanup` may have undone any earlier effect. If a retry would
 * keep no such effect, the cleanup may simply run again.
 */
export function judgeCancellation(cancellation: Cancellation, dependencies: Dependencies): Continuation {
  const { from, cleanups } = cancellation
  const afterUndos = judgeUndos(dependencies, from)
  if (afterUndos.objection !== undefined) return afterUndos
  const cleanup = cleanups.find(({ identity }) => hasEffect(identity))
  if (cleanup !== undefined && dependencies.keepsEffectBefore({ number: from, branch: undefined }))
    return { ...nothingRepeated, objection: objectionTo(cleanup.identity, 'cleanup') }
  const voided = [...afterUndos.voided, ...cleanups.flatMap(({ identity, isOnce }) => (isOnce ? [] : identity))]
  return { ...afterUndos, voided, objection: objectionToResuming(cancellation) }
}

function objectionToResuming({ firstEffect, unresumableChild, isDeadline }: Cancellation): Objection | undefined {
  if (isDeadline) return undefined
  if (firstEffect !== undefined) return objectionTo(firstEffect, 'cleaned-up')
  return unresumableChild === undefined ? undefined : { reason: 'child', step: unresumableChild }
}

/**
 * Judges a run that has undone steps. An undone step runs again under a new idempotency key. The steps that the
 * function asked for after its result are *void*, and run again too. It is an objection if one of those has an effect
 * that remains, or may have, and is not marked `repeatable`.
 * @param from - how many steps the function had asked for before its failure. A retry does not ask for the later ones.
 */
export function judgeUndos(dependencies: Dependencies, from: number): Continuation {
  const { undos } = dependencies
  if (undos === undefined) return { ...nothingRepeated, objection: undefined }
  const undone = undoneSince(undos, from)
  const objection = objectionAmongUndone(undone, dependencies)
  if (objection !== undefined) return { ...nothingRepeated, objection }
  const own = new Set(undone.map(({ step }) => step.identity))
  // A scope's undos may precede the failure in the journal, and a retry would then keep them.
  const voided = undone.flatMap(({ scope, step }) => (scope === undefined ? [] : step.identity))
  const renewed: StepIdentity[] = []
  for (const follower of undos.followers.values()) {
    const { identity, number, isOnce } = follower.step
    if (number >= from) break
    const earlier = own.has(identity) ? undefined : undone.find((effect) => follows(follower.step, effect))
    if (earlier === undefined) continue
    const reason = reasonAgainstVoiding(follower, dependencies)
    if (reason !== undefined)
      return { ...nothingRepeated, objection: { reason, step: identity.name, undone: earlier.step.identity.name } }
    if (!isOnce) voided.push(identity)
    if (follower.isRepeatable && isUnknown(follower, dependencies)) renewed.push(identity)
  }
  return { objection: undefined, undone: [...own], voided, renewed }
}

/**
 * The steps that were undone after the failure. If one step of a scope such as `step.race` is among them, all undone
 * steps of that scope are. With only some of them repeated, an undone branch could win its race.
 */
function undoneSince({ undone }: UndoneSteps, from: number): UndoneEffect[] {
  const late = [...undone].flatMap(([effect, undoneAt]) => (undoneAt >= from ? effect : []))
  const units = new Set(late.map((effect) => effect.scope ?? effect))
  return [...undone.keys()].filter((effect) => units.has(effect.scope ?? effect)).reverse()
}

function objectionAmongUndone(
  undone: readonly UndoneEffect[],
  { ledger, unread }: Dependencies,
): Objection | undefined {
  if (ledger?.givenUp !== undefined) return objectionTo(ledger.givenUp, 'given-up')
  for (const { step, isHalfUndone, isFixed, atMs } of undone) {
    const { name } = step.identity
    if (ledger?.overdue.has(step.id) === true) return { reason: 'overdue', step: name }
    if (isHalfUndone === true) return { reason: 'undoing', step: name }
    if (isFixed === true) return { reason: 'fixed', step: name }
    if (unread !== undefined && atMs < unread.atMs) return { reason: 'unread', step: unread.name, undone: name }
  }
  return undefined
}

function reasonAgainstVoiding(follower: Follower, dependencies: Dependencies): Objection['reason'] | undefined {
  const { isKept, isRepeatable } = follower
  if (!isKept && !isUnknown(follower, dependencies)) return undefined
  // The step may have taken effect. Repeating it under its old idempotency key could return a result that was built on
  // the undone step, and a new key could double the effect.
  if (!isKept && !isRepeatable) return 'unknown'
  // A cleanup can run again, unless it may have released something that the repeated steps need.
  if (isCleanupEffect(follower)) return dependencies.keepsEffectBefore(follower.step) ? 'cleanup' : undefined
  return isRepeatable ? undefined : 'kept'
}

function isUnknown({ step: { id, identity } }: Follower, { ledger }: Dependencies): boolean {
  return identity.type === 'step' && (ledger?.doubtful.has(id) === true || ledger?.get(id)?.reason === 'unknown')
}

function isCleanupEffect({ step }: Follower): boolean {
  return step.isCleanup && hasEffect(step.identity)
}

/**
 * The objections that no replay has seen when the run's end is stored: an undo was waived or passed to another run, an
 * operator has run or waived a skipped step, or the run was ended without its code in the middle of its undos.
 */
export function judgeEnd({ entries, ledger }: JournalView, isWithoutCode: boolean): Objection | undefined {
  if (ledger.givenUp !== undefined) return objectionTo(ledger.givenUp, 'given-up')
  if (ledger.skips.settled !== undefined) return objectionTo(ledger.skips.settled, 'skipped')
  const last = entries.findLast((entry) => entry.kind !== 'undo' || entry.note === 'undoing')
  if (!isWithoutCode || last === undefined) return undefined
  if (last.kind === 'undo') return objectionTo(last, 'undoing')
  return 'undoes' in last ? objectionTo(identityOf(last.undoes), 'undoing') : undefined
}

/**
 * Returns the verdict that refuses a retry of an ended run, if there is one.
 * @param role - `own` if this run is retried. Otherwise an ancestor is, and reaches the run in this role.
 */
export function judgeRetry(
  view: JournalView,
  end: StoredEnd,
  role: 'own' | ReachedChild['role'],
): RetryVerdict | undefined {
  if (role === 'dropped') return undefined
  if (end.needsForce === true) return end
  const unjudged = unjudgedCleanupIn(view) ?? plainCleanupIn(view)
  if (unjudged !== undefined) return verdictOf(unjudged)
  if (end.mayBeUndone !== true || role === 'needed') return undefined
  const isStrict = role === 'thrown' || end.kind === 'failed' || view.entries.some((entry) => 'undoes' in entry)
  return isStrict ? end : undefined
}

/**
 * Finds a cleanup after a cancellation that no replay has judged, as when the run was then ended by force or met other
 * code. A replay that allows the retry leaves a note `voided` for the cleanup.
 */
function unjudgedCleanupIn(view: JournalView): Objection | undefined {
  const latest = view.sinceCancellation
  if (latest.some((entry) => isNote(entry, 'voided'))) return undefined
  const cleanup = latest.filter(isOfCleanup).find(({ kind }) => kind === 'done')
  return cleanup && lastingEffectAmong(view.records) && objectionTo(cleanup, 'cleanup')
}

/** Whether the option `repeatable` of the obstacle's step would remove it. */
export function isCurable({ entries }: JournalView, { reason, step }: RetryObstacle): boolean {
  if (reason !== 'kept' && reason !== 'unknown') return false
  const own = entries.filter((entry) => 'type' in entry && entry.type === 'step' && entry.name === step)
  // Only a `once` step has an entry `began`.
  return own.length > 0 && !own.some((entry) => entry.kind === 'began' || 'hasUndo' in entry || isNote(entry, 'begun'))
}

/** A plain step that an older run has begun after its cancellation. It may have undone a kept step, or built on an undone one. */
function plainCleanupIn(view: JournalView): Objection | undefined {
  const cause = plainCancellationIn(view)
  const reactions = cause === undefined ? [] : reactionsTo(cause, view)
  const effect = lastingEffectAmong(view.records)
  const keepsEffect = effect !== undefined && !reactions.includes(effect)
  const hasUndone = view.sinceCancellation.some((entry) => 'undoes' in entry)
  if (reactions[0] === undefined || !(keepsEffect || hasUndone)) return undefined
  return { reason: 'after-failure', step: reactions[0].name }
}

/** Only older runs have a cancellation after which plain steps could begin. */
function plainCancellationIn(view: JournalView): Recorded | undefined {
  const [cancellation] = view.sinceCancellation
  if (cancellation?.kind !== 'cancelled' || cancellation.awaits === 'all') return undefined
  return view.records.findLast(({ entry }) => entry === cancellation)
}

const fatesOfNotes: Partial<Record<UndoNote, Omit<Fate, 'step'>>> = {
  undoing: { reason: 'undoing', clause: 'whose undo has begun' },
  requested: { reason: 'undoing', clause: 'whose undo has begun' },
  due: { reason: 'undone', clause: 'whose undo is owed' },
  waived: { reason: 'given-up', clause: 'whose undo was waived' },
  passed: { reason: 'given-up', clause: 'whose undo another run has taken over' },
}

interface ForkJudgement {
  readonly objection: Fate | undefined
  /** The ids of the kept successes that may no longer be in force. */
  readonly lost: ReadonlySet<string>
}

/** @param kept - the records with which the fork begins. */
export function judgeFork(view: JournalView, end: StoredEnd | undefined, kept: readonly Recorded[]): ForkJudgement {
  const rest = view.entries.slice((kept.at(-1)?.position ?? -1) + 1)
  const fates = fatesIn(rest)
  const lost = new Map<string, Fate>()
  for (const { id, name, entry } of kept) {
    const fate = entry.kind === 'done' ? fates.get(id) : undefined
    if (fate !== undefined) lost.set(id, { ...fate, step: name })
  }
  const [objection = cleanupAfter(kept, rest) ?? settledSkipIn(view, kept) ?? reactionAfter(view, end, kept)] =
    lost.values()
  return { objection, lost: new Set(lost.keys()) }
}

function fatesIn(entries: readonly EntryWith[]): Map<string, Omit<Fate, 'step'> | undefined> {
  const fates = new Map<string, Omit<Fate, 'step'> | undefined>()
  for (const entry of entries) {
    if (entry.kind === 'done' && entry.undoes !== undefined)
      fates.set(entry.undoes, { reason: 'undone', clause: 'which has been undone' })
    if (entry.kind === 'undo' && entry.note in fatesOfNotes) fates.set(idOf(entry), fatesOfNotes[entry.note])
  }
  return fates
}

/** A cleanup matters if the fork would keep an effect, and repeat something that began before the cleanup. */
function cleanupAfter(kept: readonly Recorded[], rest: readonly EntryWith[]): Fate | undefined {
  const from = rest.findIndex((entry) => entry.kind !== 'undo' && (!('isCleanup' in entry) || 'overtakes' in entry))
  const cleanup = from < 0 ? undefined : rest.slice(from).find(isOfCleanup)
  const effect = lastingEffectAmong(kept)
  if (cleanup === undefined || effect === undefined) return undefined
  const clause = `which the cleanup ${JSON.stringify(cleanup.name)} may have undone`
  return { reason: 'cleanup', step: effect.name, clause }
}

function settledSkipIn({ ledger }: JournalView, kept: readonly Recorded[]): Fate | undefined {
  const { settled } = ledger.skips
  const effect = lastingEffectAmong(kept)
  if (settled === undefined || effect === undefined) return undefined
  const clause = `which the skipped step ${JSON.stringify(settled.name)} may have undone, since that was run or waived`
  return { reason: 'skipped', step: effect.name, clause }
}

/** A step in `catch` or `finally` matters if the fork would repeat what has led there. */
function reactionAfter(view: JournalView, end: StoredEnd | undefined, kept: readonly Recorded[]): Fate | undefined {
  const effect = lastingEffectAmong(kept)
  const keptRecords = new Set(kept)
  const thrownIds = new Set(view.thrownIds)
  const failures = view.records.filter((record) => record.entry.kind === 'failed' && !keptRecords.has(record))
  // A replay has judged the failures that ended the run. For a failure that the function has caught, only its author
  // knows whether the later steps have undone anything.
  const thrown = end?.mayBeUndone === true ? failures.find(({ id }) => thrownIds.has(id)) : undefined
  const caught = failures.find(({ id, entry }) => !thrownIds.has(id) && isOwnFailure(entry))
  const causes = [plainCancellationIn(view), thrown, caught]
  return causes.map((cause) => cause && reactionTo(cause, view, effect)).find(Boolean)
}

/** False for an undo, and for a step that was cancelled, such as the loser of a race. */
function isOwnFailure(entry: EntryWith): boolean {
  if (entry.kind !== 'failed' || (entry.undoes ?? entry.isCancelled) !== undefined) return false
  const { value } = entry
  const error = value instanceof Uint8Array ? attempt(() => decodeCopy(value)) : undefined
  return !isCardumenError(error, 'cancelled')
}

/** Objects to keeping `effect` if the function has asked for an ordinary step after it learnt of `cause`. */
function reactionTo(cause: Recorded, view: JournalView, effect: Recorded | undefined): Fate | undefined {
  const reactions = reactionsTo(cause, view)
  if (effect === undefined || reactions[0] === undefined || reactions.includes(effect)) return undefined
  const event = cause.entry.kind === 'cancelled' ? 'cancellation or deadline' : 'failure'
  const clause = `which step ${JSON.stringify(reactions[0].name)} may have undone after a ${event}`
  return { reason: 'after-failure', step: effect.name, clause }
}

function reactionsTo(cause: Recorded, { records }: JournalView): Recorded[] {
  const later = records.slice(records.indexOf(cause))
  const laterIds = new Set(later.map(({ id }) => id))
  return later.filter(({ entry }) => 'after' in entry && laterIds.has(entry.after) && isOrdinary(entry))
}

/** Whether the step may have an effect, and is neither an undo nor inside `step.cleanup`. */
function isOrdinary(entry: StepEntry): boolean {
  return hasEffect(entry) && (entry.isCleanup ?? entry.undoes) === undefined
}

/** The first ordinary step that has taken effect, and has no undo among these records. */
function lastingEffectAmong(records: readonly Recorded[]): Recorded | undefined {
  const undone = new Set(records.map(({ entry }) => entry.kind === 'done' && entry.undoes))
  return records.find(({ id, entry }) => entry.kind === 'done' && isOrdinary(entry) && !undone.has(id))
}

function isOfCleanup(entry: EntryWith): entry is Extract<EntryWith, StepIdentity> {
  return 'isCleanup' in entry && hasEffect(entry)
}

function objectionTo({ name }: StepIdentity, reason: Objection['reason']): Objection {
  return { reason, step: name }
}
