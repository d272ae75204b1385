/**
 * Runs undos for an operator after a run has ended.
 *
 * An *undo* is a callback that reverses a step. If one has failed or could not run, an operator can ask for it again,
 * or for a step that a cancellation has skipped. The run is then replayed so that its function provides those
 * callbacks, and this class starts them one at a time, latest first. The run keeps its outcome.
 */
import type { Entry, RunHistory, StepEntry } from '../../model/journal.ts'
import { identityOf, idOf } from '../../journal/entries.ts'
import { recordsInForce, sinceRetry } from '../../journal/retried-records.ts'
import type { UndoLedger } from '../../journal/undo-ledger.ts'
import type { FunctionCall } from '../function-call.ts'
import type { RecordedSteps } from '../recorded-steps.ts'
import { labelOf, listOf } from '../step-requests.ts'
import { undoNameOf } from './offered-undos.ts'

export class RequestedUndos {
  /** The ids of the steps that this execution is to undo. */
  readonly ids: ReadonlySet<string>
  readonly #ledger: UndoLedger
  /** The id of the skipped step that this execution has begun. */
  #chosenId: string | undefined
  /** The ids whose undos have not been started yet, oldest first. */
  readonly #left: string[]
  /** By the id of the undone step. An undo keeps its occurrence, and so its key. */
  readonly #occurrences = new Map<string, number>()
  /** By name: the first occurrence that no undo has. */
  readonly #counts = new Map<string, number>()
  /** By the id of the undone step: the latest failed attempt since the request. */
  readonly #attempts = new Map<string, Extract<StepEntry, { kind: 'attempt' }>>()

  constructor({ journal }: RunHistory, ledger: UndoLedger) {
    this.ids = new Set(ledger.requested)
    this.#ledger = ledger
    this.#left = ledger.open.map(({ id }) => id).filter((id) => ledger.requested.has(id))
    for (const { entry } of recordsInForce(journal)) this.#read(entry)
    for (const entry of sinceRetry(journal)) this.#read(entry)
  }

  #read(entry: Entry): void {
    if (entry.kind === 'undo' && entry.note === 'requested') this.#attempts.delete(idOf(entry))
    if (!('undoes' in entry)) return
    this.#use(entry.undoes, entry.name, entry.occurrence)
    if (entry.kind === 'attempt') this.#attempts.set(entry.undoes, entry)
  }

  #use(id: string, name: string, occurrence: number): void {
    this.#occurrences.set(id, occurrence)
    this.#counts.set(name, Math.max(this.#counts.get(name) ?? 0, occurrence + 1))
  }

  /** Asks for the latest undo that the code offers. Returns false if none is left. */
  askNext(call: FunctionCall, recorded: RecordedSteps): boolean {
    while (this.#left.length > 0) {
      const id = this.#left.pop() as string
      const undoable = call.undos?.offered.get(id)
      if (undoable === undefined) continue
      const name = undoNameOf(undoable)
      const occurrence = this.#occurrences.get(id) ?? this.#counts.get(name) ?? 0
      this.#use(id, name, occurrence)
      const step = call.askOnRequest(name, undoable.request, occurrence)
      step.location.undoes = id
      step.latest = this.#attempts.get(id)
      return true
    }
    return this.#askChosen(call, recorded)
  }

  #askChosen(call: FunctionCall, recorded: RecordedSteps): boolean {
    const { requested } = this.#ledger.skips
    if (requested === undefined || call.skipped?.chosen === undefined) return false
    const { identity, request, keepsKey } = call.skipped.chosen
    const { id, latest } = requested
    this.#chosenId = id
    // A cleanup with the same name has used the key.
    if (!keepsKey && recorded.firstOf(id) !== undefined) recorded.repeats.set(id, (recorded.repeats.get(id) ?? 0) + 1)
    const step = call.askOnRequest(identity.name, request, identity.occurrence)
    step.latest = latest
    step.isInherited = true
    return true
  }

  /** The function has yet to get the result of a skipped step, which may lead it to others. */
  get hasNewResult(): boolean {
    return this.#chosenId !== undefined && this.#ledger.skips.results.has(this.#chosenId)
  }

  /** After the last step: what the code does not offer, if anything. */
  missingText(key: string): string | undefined {
    const { open, requested, skips } = this.#ledger
    const undos = open.filter(({ id }) => requested.has(id))
    if (undos.length > 0) return missingUndoText(key, undos)
    if (skips.requested === undefined) return undefined
    return `The run ${JSON.stringify(key)} owes the skipped ${labelOf(identityOf(skips.requested.id))}, which its code does not ask for.`
  }
}

export function missingUndoText(key: string, undos: UndoLedger['open']): string {
  return `The run ${JSON.stringify(key)} owes the undo of ${listOf(undos.map(({ step }) => labelOf(step)))}, which its code does not offer.`
}
