/**
 * Reports the steps of which two attempts have returned different results. An attempt that has timed out may still succeed,
 * but a step keeps one result, and its undo gets only that. Equal results count as one effect, as with an idempotency key.
 *
 * A result that comes after its execution cannot be recorded. So the journal also says which attempts had not answered.
 */
import { equalBytes } from '../../../base/bytes.ts'
import { warnOnce } from '../../../base/option-checks.ts'
import type { StepIdentity } from '../../model/journal.ts'
import { identityOf, idOf } from '../../journal/entries.ts'
import type { JournalWriter } from '../journal-writer.ts'
import { labelOf, listOf } from '../step-requests.ts'

const cure =
  'Look for an effect that is left over, and let the body pass on its key and signal, or raise its timeoutMs. Mark a step that only reads as repeatable.'

/** The results of one step, from the time at which an attempt of it was aborted. */
export class AttemptResults {
  #first: Uint8Array | undefined
  readonly #aborted = new Set<object>()
  readonly #step: StepIdentity
  readonly #runKey: string
  readonly #writer: JournalWriter

  constructor(step: StepIdentity, runKey: string, writer: JournalWriter) {
    this.#step = step
    this.#runKey = runKey
    this.#writer = writer
  }

  onAborted(attempt: object): void {
    this.#aborted.add(attempt)
  }

  onEnded(attempt: object): void {
    if (this.#aborted.delete(attempt) && this.#aborted.size === 0) this.#writer.noteUnanswered(idOf(this.#step), false)
  }

  /** The step keeps a result for its undo. */
  onKept(): void {
    if (this.#aborted.size > 0) this.#writer.noteUnanswered(idOf(this.#step), true)
  }

  /** @param isLost - an undo needs this result, but it is too late, and no running attempt will give one to compare. */
  add(result: Uint8Array, isLost: boolean): void {
    if (this.#first === undefined) {
      this.#first = result
      if (isLost) this.#warn('came too late for its undo')
    } else if (!equalBytes(this.#first, result)) {
      this.#writer.noteDiscarded(idOf(this.#step))
      this.#warn('differs from that of another attempt')
    }
  }

  /** The execution may have ended, and then this is the only report. The steps of a loop share one warning. */
  #warn(fact: string): void {
    const text = `A result of the step "${this.#step.name.replace(/\d+/g, 'N')}" ${fact}, and was discarded.`
    warnOnce(
      'CARDUMEN_RESULT_DISCARDED',
      text,
      () => `${cure} See ${labelOf(this.#step)} of the run "${this.#runKey}".`,
    )
  }
}

/** A run that has succeeded omits the unanswered attempts: to replace a request that hangs is the purpose of a timeout. */
export function discardedTexts({ discarded, unanswered }: JournalWriter, hasSucceeded: boolean): string[] {
  const facts: string[] = []
  if (discarded !== undefined)
    facts.push(`Attempts of ${labelsOf(discarded)} returned different results, and a discarded result is never undone.`)
  const ids = hasSucceeded || unanswered === undefined ? [] : Object.keys(unanswered).filter((id) => unanswered[id])
  if (ids.length > 0)
    facts.push(`An attempt of ${labelsOf(ids)} ignored its signal, and may have had an effect that is never undone.`)
  return facts.length === 0 ? facts : [...facts, cure]
}

function labelsOf(ids: Iterable<string>): string {
  return listOf(Array.from(ids, (id) => labelOf(identityOf(id))))
}
