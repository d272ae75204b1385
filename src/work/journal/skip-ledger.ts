/**
 * Keeps track of the steps that a run did not execute because it was cancelled, and of what an operator has done about
 * them. It needs only the run's journal, and is part of the `UndoLedger`.
 *
 * After a cancellation, ordinary steps no longer begin. A skipped step may be important, like a refund in a `catch`
 * block. Or it may be unwanted, like the next mail of a loop that swallows its errors. Only a person can tell. So the
 * run lists all of them as one item that it *owes*, and an operator either runs or waives them. A retry continues the
 * cancelled code, so it clears the list.
 */
import type { StepEntry, StepIdentity } from '../model/journal.ts'
import { type EntryWith, identityOf, idOf } from './entries.ts'

export interface SkippedStep<Value = Uint8Array> {
  readonly id: string
  readonly step: StepIdentity
  /** Set if it has failed when an operator ran it. */
  readonly error?: Value
}

type Progress<Value> = EntryWith<Value, Extract<StepEntry, { kind: 'began' | 'child' | 'attempt' }>>

export class SkipLedger<Value = Uint8Array> {
  /** By id: the results of the steps that an operator has run. */
  readonly results = new Map<string, Value>()
  /** The step that an operator has asked for, with its latest entry, until it has an outcome. */
  requested: { readonly id: string; latest?: Progress<Value> } | undefined
  /** The latest step that an operator has run or waived. Either may have undone an earlier step. */
  settled: StepIdentity | undefined
  readonly #open = new Map<string, SkippedStep<Value>>()
  #isWaived = false

  /** In the order in which they were skipped, except that the one which an operator has tried last comes first. */
  get open(): SkippedStep<Value>[] {
    const tried = this.settled && this.#open.get(idOf(this.settled))
    return [...new Set(tried === undefined ? this.#open.values() : [tried, ...this.#open.values()])]
  }

  get isEmpty(): boolean {
    return this.#open.size + this.results.size === 0
  }

  /** Whether the run owes the step, or an operator has run it. */
  has(id: string): boolean {
    return this.#open.has(id) || this.results.has(id)
  }

  needsNote(id: string): boolean {
    return !this.#isWaived && !this.has(id)
  }

  /** Returns whether the entry concerns a skipped step. */
  add(entry: EntryWith<Value>): boolean {
    if (!('type' in entry)) return false
    if (entry.kind !== 'undo') {
      if (entry.isRequested !== true || entry.undoes !== undefined) return false
      this.#onProgress(entry)
      return true
    }
    switch (entry.note) {
      case 'skipped': {
        const id = idOf(entry)
        if (this.needsNote(id)) this.#open.set(id, { id, step: identityOf(id) })
        return true
      }
      case 'chosen':
        this.requested = { id: idOf(entry) }
        this.settled = identityOf(idOf(entry))
        return true
      case 'forgone':
        this.#isWaived = true
        this.#open.clear()
        this.requested = undefined
        this.settled = identityOf(idOf(entry))
        return true
      default:
        return false
    }
  }

  #onProgress(entry: EntryWith<Value, StepEntry>): void {
    const id = idOf(entry)
    if (entry.kind === 'done') {
      this.#open.delete(id)
      this.results.set(id, entry.value)
      this.requested = undefined
    } else if (entry.kind === 'failed') {
      this.#open.set(id, { id, step: identityOf(id), error: entry.value })
      this.requested = undefined
    } else if (entry.kind === 'began' || entry.kind === 'child' || entry.kind === 'attempt')
      this.requested = { id, latest: entry }
  }
}
