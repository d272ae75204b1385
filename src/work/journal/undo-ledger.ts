/**
 * Works out which steps of a run could still have to be undone. An *undo* is a function that takes a step back if the
 * run fails or is cancelled, like a compensation in a saga. It is *open* from the moment that its step may have taken
 * effect until the undo has succeeded or is given up. An open undo that should have run is *owed*, and is listed for an
 * operator.
 *
 * The ledger is built from the run's journal (the log of its steps) alone, entry by entry. So a process without the
 * run's code can also list what the run owes.
 */
import type { Entry, StepIdentity, UndoNote } from '../model/journal.ts'
import { type EntryWith, identityOf, idOf } from './entries.ts'
import { recordsInForce, sinceRetry } from './retried-records.ts'
import { SkipLedger } from './skip-ledger.ts'

export interface OpenUndo<Value = Uint8Array> {
  readonly id: string
  /** The step that is to be undone. */
  readonly step: StepIdentity
  /**
   * - `open`: the step has succeeded.
   * - `unknown`: it has begun, and may have taken effect.
   * - `child`: it is a call without an undo, whose child has succeeded with steps that have one, or has outlived the run's undos.
   * - `failed`: its undo has failed with `error`.
   */
  readonly reason: 'open' | 'unknown' | 'child' | 'failed'
  readonly error?: Value
  /** The undo has begun, or its branch has failed or lost. So it is owed even if the run succeeds. */
  readonly isDue?: true
}

/**
 * A point of no return is a step after which earlier steps are no longer undone. A run's first one leaves a note about
 * this placeholder, whose name no real step has.
 */
export const pointOfNoReturn: StepIdentity = { type: 'step', name: '', occurrence: 0 }

export class UndoLedger<Value = Uint8Array> {
  /** The ids of the steps that this run must not undo: the undo was dropped, waived, or passed to a fork. */
  readonly released = new Set<string>()
  /** The ids of the steps whose undo an operator has asked for, until that undo has an outcome. */
  readonly requested = new Set<string>()
  /** The ids of the steps without an undo that have no result, and may have taken effect. */
  readonly doubtful = new Set<string>()
  /** The ids of the steps without a result whose body may still run. They stay owed until an operator settles them. */
  readonly overdue = new Set<string>()
  /** The ids of the steps whose undo was due when their branch ended, but was missing from the code that ran. */
  readonly skipped = new Set<string>()
  /** The ids of the steps whose undo has begun again after an attempt that left no record, since the last retry. */
  readonly restarted = new Set<string>()
  /** The steps that a cancellation has skipped since the last retry. */
  skips = new SkipLedger<Value>()
  /** A step whose undo was waived or passed on since the last retry, so that it may have been undone elsewhere. */
  givenUp: StepIdentity | undefined
  readonly #open = new Map<string, OpenUndo<Value>>()
  readonly #undoing = new Set<string>()
  readonly #errors = new Map<string, Value>()

  constructor(journal: readonly EntryWith<Value>[]) {
    for (const entry of journal) this.add(entry)
    if (this.#errors.size === 0) return
    // An undo's error counts only while its record is in force. A forced retry drops that record, and continues with
    // the step.
    const inForce = recordsInForce(journal as readonly Entry[]).map(({ entry }) => entry)
    const failed = new Set([...inForce, ...sinceRetry(journal)].map((entry) => entry.kind === 'failed' && entry.undoes))
    for (const id of this.#errors.keys()) if (!failed.has(id)) this.#errors.delete(id)
  }

  get hasPointOfNoReturn(): boolean {
    return this.released.has(idOf(pointOfNoReturn))
  }

  /** Oldest first. */
  get open(): OpenUndo<Value>[] {
    return Array.from(this.#open.values(), (undo) => {
      const error = this.#errors.get(undo.id)
      return error === undefined ? undo : { ...undo, reason: 'failed', error }
    })
  }

  /** The undos that the run still owes if it ends now. */
  owed(hasSucceeded: boolean): OpenUndo<Value>[] {
    return this.open.filter(
      ({ reason, isDue }) => !hasSucceeded || reason === 'failed' || reason === 'unknown' || isDue,
    )
  }

  /** What is known of the step itself, whether or not its undo has failed. */
  get(id: string): OpenUndo<Value> | undefined {
    return this.#open.get(id)
  }

  /** Whether the step's undo has begun since the last retry, and has left no record. */
  isUndoing(id: string): boolean {
    return this.#undoing.has(id) && this.#open.get(id)?.isDue === true
  }

  /**
   * Applies one journal entry. The outcome of an undo (an entry with `undoes`) closes that undo, or keeps it open with
   * its error. The outcome of an ordinary step opens an undo if the step has succeeded with one, or may have taken
   * effect without a result (`isInDoubt`). Otherwise nothing is left to undo.
   */
  add(entry: EntryWith<Value>): void {
    if (entry.kind === 'retried') return this.#onRetried()
    if (this.skips.add(entry)) return
    if ('undoes' in entry) this.#undoing.delete(entry.undoes)
    if (entry.kind === 'attempt' && entry.hasUndo === true && entry.isInDoubt !== true && entry.untilMs > 0)
      return this.#close(idOf(entry))
    if (entry.kind === 'undo') return this.#onNote(idOf(entry), entry.note)
    if (entry.kind === 'child' && entry.hasUndo === true) return this.#onNote(idOf(entry), 'begun')
    if (entry.kind !== 'done' && entry.kind !== 'failed') return
    const id = entry.undoes ?? idOf(entry)
    if (entry.undoes === undefined) this.skipped.delete(id)
    if (entry.kind === 'done') this.doubtful.delete(id)
    if (entry.undoes !== undefined) {
      // The step's body may still take effect after this undo, so only an operator's undo settles it.
      if (entry.kind === 'done' && this.overdue.has(id) && entry.isRequested !== true) return
      if (entry.kind === 'done') return this.#close(id)
      if (!this.#open.has(id)) this.#set(id, 'open')
      this.requested.delete(id)
      this.#errors.set(id, entry.value)
    } else if (entry.kind === 'failed') {
      if (entry.isInDoubt === true) this.#set(id, 'unknown')
      else this.#close(id)
    } else if (entry.hasUndo === true || this.#open.get(id)?.reason === 'unknown') this.#set(id, 'open')
    else if (entry.hasOpenUndos === true) this.#set(id, 'child')
    else this.#close(id)
  }

  #onRetried(): void {
    this.skips = new SkipLedger()
    this.requested.clear()
    this.restarted.clear()
    this.givenUp = undefined
    for (const [id, { step, reason }] of this.#open) this.#open.set(id, { id, step, reason })
  }

  /**
   * Applies a *note*, an entry that only does bookkeeping. `UndoNote` in `../model/journal.ts` explains each kind. The
   * kinds that change nothing here concern retries and skipped steps.
   */
  #onNote(id: string, note: UndoNote): void {
    const undo = this.#open.get(id)
    switch (note) {
      case 'begun':
        this.released.delete(id)
        return this.#set(id, 'unknown')
      case 'doubtful':
        this.doubtful.add(id)
        return
      case 'overdue':
        this.overdue.add(id)
        return
      case 'withdrawn':
        this.doubtful.delete(id)
        return this.#close(id)
      case 'stale':
      case 'skipped':
      case 'chosen':
      case 'forgone':
      case 'voided':
      case 'renewed':
      case 'delivered':
        return
      case 'open':
      case 'child':
        return this.#set(id, note)
      case 'undoing':
        if (this.#undoing.has(id)) this.restarted.add(id)
        this.#undoing.add(id)
        return this.#setDue(undo)
      case 'due':
        if (undo?.isDue !== true) this.skipped.add(id)
        return this.#setDue(undo)
      case 'requested':
        if (undo !== undefined) this.requested.add(id)
        return
      case 'dropped':
      case 'waived':
      case 'passed':
        if (note !== 'dropped') this.givenUp ??= identityOf(id)
        this.released.add(id)
        return this.#close(id)
    }
  }

  /** Deletes first, so that the undo moves to the end of the order. */
  #set(id: string, reason: OpenUndo['reason']): void {
    if (reason !== 'unknown') this.overdue.delete(id)
    this.#open.delete(id)
    if (!this.released.has(id)) this.#open.set(id, { id, step: identityOf(id), reason })
  }

  #setDue(undo: OpenUndo<Value> | undefined): void {
    if (undo !== undefined) this.#open.set(undo.id, { ...undo, isDue: true })
  }

  #close(id: string): void {
    this.#open.delete(id)
    this.#errors.delete(id)
    this.overdue.delete(id)
    this.requested.delete(id)
  }
}

/** The ledger of a journal without such an entry is empty. */
export function concernsUndo(entry: EntryWith): boolean {
  return entry.kind === 'undo' || 'hasUndo' in entry || 'hasOpenUndos' in entry || 'undoes' in entry
}
