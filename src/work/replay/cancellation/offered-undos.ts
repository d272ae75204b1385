/**
 * Keeps the list of steps that can be undone if a run fails or is cancelled, and of the later steps that depend on
 * them.
 *
 * An *undo* is a callback that a program gives to a step in order to reverse it, like a compensation in a saga. A
 * callback cannot be stored, so each replay builds this list again as the function asks for its steps: the code
 * *offers* the undos. `../../journal/undo-ledger.ts` reads from the journal which of them are still to run.
 *
 * An undo runs as a step of its own, whose entries name the step that it undoes. A retry drops the records of both.
 */
import type { StepIdentity, UndoNote } from '../../model/journal.ts'
import {
  areSiblings,
  type Effect,
  type Follower,
  follows,
  precedes,
  type StepPosition,
  type UndoneEffect,
  type UndoneSteps,
} from '../../journal/dependencies.ts'
import { pointOfNoReturn } from '../../journal/undo-ledger.ts'
import { askedStepOf } from '../changed-code/failed-steps.ts'
import type { JournalWriter } from '../journal-writer.ts'
import type { Branch, PendingStep } from '../live-steps.ts'
import type { BodyRequest } from '../step-requests.ts'

/** The `cleanupDepth` of an undo, which shields it from every cancellation. */
export const undoDepth = Infinity

interface StepEffect extends Effect {
  readonly step: PendingStep
}

export interface Undoable extends UndoneEffect {
  readonly step: PendingStep
  readonly request: BodyRequest
}

/** What the undos need of their `FunctionCall`. */
interface UndoneCall {
  hasRecordedUndo(id: string): boolean
}

export class Undos implements UndoneSteps {
  /** By the id of the step, whether or not it has been undone. */
  readonly offered = new Map<string, Undoable>()
  readonly undone = new Map<Undoable, number>()
  readonly followers = new Map<string, Follower>()
  /** The undos that have not begun, in the order of their steps' outcomes. */
  #open: Undoable[] = []
  /** The steps that need an undo according to the journal, and for which this code has none. */
  #unoffered: StepEffect[] = []
  /** The steps with an unknown outcome from before a point of no return. Only an operator runs their undos. */
  readonly #leftToOperator = new Set<StepEffect>()
  /** Notes for the journal. They are written only once the code has been found to fit it. */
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

  onAsked(step: PendingStep, isRepeatable: boolean): void {
    this.followers.set(step.id, { step: askedStepOf(step), isRepeatable, isKept: false })
  }

  setKept({ id }: PendingStep, isKept: boolean): void {
    const follower = this.followers.get(id)
    if (follower !== undefined) follower.isKept = isKept
  }

  /** @param request - the undo, if the code has one for this outcome. */
  add(effect: StepEffect, request: BodyRequest | undefined): void {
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

  /** Drops the undos for a `step.pointOfNoReturn` in `branch`. The branches beside it keep theirs. */
  drop(branch: Branch | undefined): void {
    const stays = ({ step }: StepEffect): boolean =>
      areSiblings(step.branch, branch) || this.#call.hasRecordedUndo(step.id)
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
   * The next undo for branches that have failed or lost a race. After the last, their steps that lack one are noted as
   * due.
   * @param from - how many steps the function had asked for before it entered these branches.
   * @param mayAddSteps - if false, undos are skipped which the code that ran these steps did not have.
   */
  nextIn(branches: ReadonlySet<Branch>, from: number, mayAddSteps: boolean): Undoable | undefined {
    const { ledger } = this.#writer
    const isInside = ({ step }: StepEffect): boolean => step.branch?.lineage.some((each) => branches.has(each)) === true
    if (!mayAddSteps) {
      const recent = this.#open.slice(this.#open.findLastIndex(({ askedCount }) => askedCount <= from) + 1)
      for (const { step } of recent.filter(isInside))
        if (this.#notes.get(step.identity)?.has('open') === true) this.#note(step.identity, 'due')
    }
    // The records that follow a skipped undo would not fit if it ran here. It stays open until the run ends.
    const isSkipped = ({ step }: StepEffect): boolean =>
      this.#notes.get(step.identity)?.has('due') === true || ledger?.skipped.has(step.id) === true
    const found = this.#open.findLast((each) => each.askedCount <= from || (isInside(each) && !isSkipped(each)))
    if (found !== undefined && found.askedCount > from) return found
    const skipped = [...(ledger?.skipped ?? [])].flatMap((id) => this.offered.get(id) ?? [])
    for (const { step } of [...this.#unoffered, ...skipped].filter(isInside))
      if (ledger?.get(step.id)?.isDue !== true) this.#note(step.identity, 'due')
    this.#unoffered = this.#unoffered.filter((each) => !isInside(each))
    return undefined
  }

  /**
   * Marks the winner's steps as fixed. A retry keeps the losers' records, which would win if those steps had to run
   * again.
   */
  onWon(winner: Branch): void {
    for (const undoable of this.#open)
      if (undoable.step.branch?.lineage.includes(winner) === true) undoable.isFixed = true
  }

  /** @param isLoser - its branch has lost a race, which a retry does not change. */
  onUndoing(undoable: Undoable, askedCount: number, isLoser: boolean): void {
    this.#open.splice(this.#open.lastIndexOf(undoable), 1)
    this.setKept(undoable.step, false)
    // An overdue step may still need its undo under its present key, so it must block a retry that would give it
    // another.
    if (!isLoser || this.#writer.ledger?.overdue.has(undoable.step.id) === true) this.undone.set(undoable, askedCount)
  }

  followsOpen(step: PendingStep): boolean {
    return this.#open.some((open) => follows(step, open))
  }

  /** Whether the step is repeatable, and follows one that only the end of the run undoes. */
  isRepeatedByRetry(step: PendingStep): boolean {
    if (this.followers.get(step.id)?.isRepeatable !== true) return false
    return this.#open.some((open) => open.step.branch === undefined && follows(step, open))
  }

  followsUndone(step: PendingStep): boolean {
    return [...this.undone.keys()].some((undone) => follows(step, undone))
  }

  onUndoFailed(undoable: Undoable): void {
    undoable.isHalfUndone = true
    this.setKept(undoable.step, true)
  }

  /**
   * Accounts for undos that were not replayed: those at the run's end, and `ids`, which an operator has asked for
   * since.
   */
  onRepeated(ids: ReadonlySet<string>, askedCount: number): void {
    const open = new Set(this.#open)
    for (const [id, undoable] of [...this.offered].reverse()) {
      const owed = this.#writer.ledger?.get(id)
      if (!ids.has(id) && !this.#call.hasRecordedUndo(id) && owed?.isDue !== true) continue
      if (open.has(undoable)) this.onUndoing(undoable, askedCount, false)
      else if (this.#leftToOperator.has(undoable)) this.undone.set(undoable, askedCount)
      undoable.isHalfUndone = owed !== undefined
      this.setKept(undoable.step, owed !== undefined)
    }
  }

  hasOpenBefore(position: StepPosition): boolean {
    return this.#open.some(({ step }) => precedes(step, position))
  }
}

export function undoNameOf({ step }: Undoable): string {
  return `${step.identity.name}.undo`
}
