/**
 * The undos that a call of the function offers, and what has built on their steps. A replay builds this again;
 * `undo-ledger.ts` reads the part that is stored.
 *
 * An undo is a step of its own, whose entries name the step that it undoes. A retry drops the records of both
 * (`recorded-steps.ts`), so that step then runs again under a new key. The steps that the function asked for after its
 * result are void. They begin again too, unless one has an effect that stays, or may have: then the retry needs `force`.
 */
import type { RetryObstacle, StepIdentity, UndoNote } from '../../../platform/journal.ts'
import type { JournalWriter } from './journal-writer.ts'
import { type Branch, isOnce, type Message, type PendingStep } from './live-steps.ts'
import { type BodyRequest, hasEffect } from './step-requests.ts'
import { pointOfNoReturn } from './undo-ledger.ts'

/** The `cleanupDepth` of an undo, which shields it from every cancellation. */
export const undoDepth = Infinity

/** A step that has taken effect, or may have. */
interface Effect {
  readonly step: PendingStep
  /** How many steps the function had asked for before it got the outcome. */
  readonly askedCount: number
  readonly atMs: number
}

export interface Undoable extends Effect {
  readonly request: BodyRequest
  /** The step would not run again as it did. */
  isFixed?: true
  /** Its undo has begun, and has not succeeded. */
  isHalfUndone?: boolean
  /** The branches of the scope that has undone it. */
  scope?: readonly Branch[]
}

/** Where a step was asked for. */
export type StepPosition = Pick<PendingStep, 'number' | 'branch'>

/** What the undos need of their `FunctionCall`. */
interface UndoneCall {
  hasRecordedUndo(id: string): boolean
  keepsEffectBefore(position: StepPosition): boolean
}

interface RetryPlan {
  /** Set if a retry may build on something that was undone. */
  readonly obstacle: RetryObstacle | undefined
  readonly undone: readonly StepIdentity[]
  /** The steps that it begins again only if the journal notes them. */
  readonly voided: readonly StepIdentity[]
  /** The steps after the failure that are obstacles only if the retry asks for them. */
  readonly stale: readonly StepIdentity[]
}

interface Follower extends StepPosition, Pick<PendingStep, 'id' | 'identity'> {
  readonly isCleanup: boolean
  readonly isOnce: boolean
  /** It has an effect or has taken a message, and was not undone. */
  isKept: boolean
}

export class Undos {
  /** By the id of the step, whether or not it has been undone. */
  readonly offered = new Map<string, Undoable>()
  /** In the order of their outcomes. */
  #open: Undoable[] = []
  /** The steps that the journal lists, and that this code cannot undo. */
  #unoffered: Effect[] = []
  /** The steps with an unknown outcome from before a point of no return. Only an operator runs their undos. */
  readonly #leftToOperator = new Set<Effect>()
  /** The steps undone after a failure or cancellation, each with the number of steps asked for by then. */
  readonly #undone = new Map<Undoable, number>()
  readonly #followers = new Map<string, Follower>()
  /** These wait until the code has been found to fit the journal. */
  readonly #notes = new Map<StepIdentity, Set<UndoNote>>()
  readonly #writer: JournalWriter
  readonly #call: UndoneCall

  constructor(writer: JournalWriter, call: UndoneCall) {
    this.#writer = writer
    this.#call = call
  }

  get latest(): Undoable | undefined {
    return this.#open.at(-1)
  }

  openOf(id: string | undefined): Undoable | undefined {
    return id === undefined ? undefined : this.#open.findLast(({ step }) => step.id === id)
  }

  onAsked(step: PendingStep): void {
    const { id, identity, number, branch } = step
    const isCleanup = step.cleanupDepth !== undefined && hasEffect(identity)
    this.#followers.set(id, { id, identity, number, branch, isCleanup, isOnce: isOnce(step), isKept: false })
  }

  setKept({ id }: PendingStep, isKept: boolean): void {
    const follower = this.#followers.get(id)
    if (follower !== undefined) follower.isKept = isKept
  }

  /** @param request - the undo, if the code has one for this outcome. */
  add(effect: Effect, request: BodyRequest | undefined): void {
    const { step } = effect
    const { ledger } = this.#writer
    const isRecorded = this.#call.hasRecordedUndo(step.id)
    if (ledger?.released.has(step.id) === true && !isRecorded) return
    if (request === undefined) {
      this.#unoffered.push(effect)
      return
    }
    const undoable: Undoable = { ...effect, request }
    this.#open.push(undoable)
    this.offered.set(step.id, undoable)
    if (!isRecorded && (ledger?.get(step.id)?.reason ?? 'child') === 'child') this.#note(step.identity, 'open')
  }

  /** A point of no return in `branch`. The branches beside it keep their undos. */
  drop(branch: Branch | undefined): void {
    const stays = ({ step }: Effect): boolean => areSiblings(step.branch, branch) || this.#call.hasRecordedUndo(step.id)
    for (const effect of [...this.#open, ...this.#unoffered]) {
      if (stays(effect)) continue
      // The function has got an error from a step with an unknown outcome, so it has not chosen to keep that effect.
      if (this.#writer.ledger?.get(effect.step.id)?.reason === 'unknown') {
        this.#leftToOperator.add(effect)
        continue
      }
      this.#note(effect.step.identity, 'dropped')
      this.offered.delete(effect.step.id)
    }
    if (this.#writer.ledger?.hasPointOfNoReturn !== true) this.#note(pointOfNoReturn, 'dropped')
    this.#open = this.#open.filter(stays)
    this.#unoffered = this.#unoffered.filter(stays)
  }

  #note(step: StepIdentity, note: UndoNote): void {
    this.#notes.set(step, new Set(this.#notes.get(step)).add(note))
  }

  writeNotes(atMs: number): void {
    if (this.#notes.size === 0) return
    for (const [identity, notes] of this.#notes) for (const note of notes) this.#writer.note(identity, note, atMs)
    this.#notes.clear()
    this.#writer.barrier = this.#writer.length
  }

  /**
   * The next undo of branches that have failed or lost. After the last, their steps without one are noted as due.
   * @param from - how many steps the function had asked for before it entered these branches.
   * @param mayAddSteps - if false, the scope ends without the undos that the code which ran its steps has lacked.
   */
  nextIn(branches: ReadonlySet<Branch>, from: number, mayAddSteps: boolean): Undoable | undefined {
    const { ledger } = this.#writer
    const isInside = ({ step }: Effect): boolean => step.branch?.lineage.some((each) => branches.has(each)) === true
    if (!mayAddSteps) {
      const recent = this.#open.slice(this.#open.findLastIndex(({ askedCount }) => askedCount <= from) + 1)
      for (const { step } of recent.filter(isInside))
        if (this.#notes.get(step.identity)?.has('open') === true) this.#note(step.identity, 'due')
    }
    // The records that follow a skipped undo would not fit if it ran here. It stays open until the run ends.
    const isSkipped = ({ step }: Effect): boolean =>
      this.#notes.get(step.identity)?.has('due') === true || ledger?.skipped.has(step.id) === true
    const found = this.#open.findLast((each) => each.askedCount <= from || (isInside(each) && !isSkipped(each)))
    if (found !== undefined && found.askedCount > from) return found
    const skipped = [...(ledger?.skipped ?? [])].flatMap((id) => this.offered.get(id) ?? [])
    for (const { step } of [...this.#unoffered, ...skipped].filter(isInside))
      if (ledger?.get(step.id)?.isDue !== true) this.#note(step.identity, 'due')
    this.#unoffered = this.#unoffered.filter((each) => !isInside(each))
    return undefined
  }

  /** The records of a race's losers stay in a retry, and would decide the race if the winner's steps had to run again. */
  onWon(winner: Branch): void {
    for (const undoable of this.#open)
      if (undoable.step.branch?.lineage.includes(winner) === true) undoable.isFixed = true
  }

  /** @param isLoser - its branch has lost a race, which a retry does not change. */
  onUndoing(undoable: Undoable, askedCount: number, isLoser: boolean): void {
    this.#open.splice(this.#open.lastIndexOf(undoable), 1)
    this.setKept(undoable.step, false)
    // An overdue step stays owed under its key, so it must stop a retry that would give it another.
    if (!isLoser || this.#writer.ledger?.overdue.has(undoable.step.id) === true) this.#undone.set(undoable, askedCount)
  }

  followsOpen(step: PendingStep): boolean {
    return this.#open.some((open) => follows(step, open))
  }

  followsUndone(step: PendingStep): boolean {
    return [...this.#undone.keys()].some((undone) => follows(step, undone))
  }

  onUndoFailed(undoable: Undoable): void {
    undoable.isHalfUndone = true
    this.setKept(undoable.step, true)
  }

  /** Takes in the undos that were not replayed: those at the run's end, and these, which an operator has asked for since. */
  onRepeated(ids: ReadonlySet<string>, askedCount: number): void {
    const open = new Set(this.#open)
    for (const [id, undoable] of [...this.offered].reverse()) {
      const owed = this.#writer.ledger?.get(id)
      if (!ids.has(id) && !this.#call.hasRecordedUndo(id) && owed?.isDue !== true) continue
      if (open.has(undoable)) this.onUndoing(undoable, askedCount, false)
      else if (this.#leftToOperator.has(undoable)) this.#undone.set(undoable, askedCount)
      undoable.isHalfUndone = owed !== undefined
      this.setKept(undoable.step, owed !== undefined)
    }
  }

  hasOpenBefore(position: StepPosition): boolean {
    return this.#open.some(({ step }) => precedes(step, position))
  }

  /**
   * @param from - how many steps the function had asked for before its failure.
   * @param unread - the latest unread message. It may be the answer to an undone step.
   * @param until - the steps from this number on are reactions to the failure, which a retry does not ask for.
   */
  retry(from: number, unread: Message | undefined, until: number = from): RetryPlan {
    const undone = this.#undoneSince(from)
    const own = new Set(undone.map(({ step }) => step.identity))
    // Their undos may precede the failure in the journal, and a retry would then keep them.
    const voided = undone.flatMap(({ scope, step }) => (scope === undefined ? [] : step.identity))
    const stale: StepIdentity[] = []
    let obstacle = this.#obstacleAmong(undone, unread)
    for (const each of this.#followers.values()) {
      if (obstacle !== undefined || each.number >= until) break
      const earlier = own.has(each.identity) ? undefined : undone.find((undoable) => follows(each, undoable))
      if (earlier === undefined) continue
      const reason = this.#reasonAgainstVoiding(each)
      if (reason === undefined) {
        if (!each.isOnce) voided.push(each.identity)
      } else if (each.number >= from && !each.isCleanup) stale.push(each.identity)
      else obstacle = { reason, step: each.identity.name, undone: earlier.step.identity.name }
    }
    return { obstacle, undone: [...own], voided: obstacle === undefined ? voided : [], stale }
  }

  /** The undos of one scope count all or none. With only some steps repeated, an undone branch could win its race. */
  #undoneSince(from: number): Undoable[] {
    const late = [...this.#undone].flatMap(([undoable, undoneAt]) => (undoneAt >= from ? undoable : []))
    const units = new Set(late.map((undoable) => undoable.scope ?? undoable))
    return [...this.#undone.keys()].filter((undoable) => units.has(undoable.scope ?? undoable)).reverse()
  }

  #obstacleAmong(undone: readonly Undoable[], unread: Message | undefined): RetryObstacle | undefined {
    const givenUp = this.#writer.ledger?.givenUp
    if (givenUp !== undefined) return { reason: 'given-up', step: givenUp.name }
    for (const { step, isHalfUndone, isFixed, atMs } of undone) {
      const { name } = step.identity
      if (this.#writer.ledger?.overdue.has(step.id) === true) return { reason: 'overdue', step: name }
      if (isHalfUndone === true) return { reason: 'undoing', step: name }
      if (isFixed === true) return { reason: 'fixed', step: name }
      if (unread !== undefined && atMs < unread.atMs) return { reason: 'unread', step: unread.name, undone: name }
    }
    return undefined
  }

  #reasonAgainstVoiding(follower: Follower): RetryObstacle['reason'] | undefined {
    const { id, identity, isCleanup, isKept } = follower
    // A cleanup can run again, unless it may have released something that the repeated steps need.
    if (isCleanup && isKept) return this.#call.keepsEffectBefore(follower) ? 'cleanup' : undefined
    if (isKept) return 'kept'
    // Its old key could return what was built on the undone step, and a new key could double its effect.
    const { ledger } = this.#writer
    const isUnknown = ledger?.doubtful.has(id) === true || ledger?.get(id)?.reason === 'unknown'
    return isUnknown && identity.type === 'step' ? 'unknown' : undefined
  }
}

export function precedes(earlier: StepPosition, later: StepPosition): boolean {
  return earlier.number < later.number && !areSiblings(earlier.branch, later.branch)
}

export function undoNameOf({ step }: Undoable): string {
  return `${step.identity.name}.undo`
}

/** Whether a step may have used the outcome of an earlier one. */
function follows({ number, branch }: StepPosition, { step, askedCount }: Effect): boolean {
  return askedCount <= number && !areSiblings(step.branch, branch)
}

/** Whether the two are in different branches of one scope. */
function areSiblings(left: Branch | undefined, right: Branch | undefined): boolean {
  const isBeside = (one: Branch): boolean =>
    right?.lineage.some((other) => other !== one && other.siblings === one.siblings) === true
  return left?.lineage.some(isBeside) === true
}
