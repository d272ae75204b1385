/**
 * Warns when two attempts of one step have returned different results. An attempt that has timed out may still succeed,
 * beside the attempt that replaced it. The step keeps only one result and its undo gets only that, so the other effect
 * may be left behind. Equal results count as one effect, as with an idempotency key.
 *
 * A result that comes after the execution has ended cannot be recorded. So the journal also notes which steps still had
 * an attempt running.
 *
 * An *undo* is a callback that reverses a step if the run fails. An attempt is *unanswered* while it has been aborted
 * and has not ended.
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

  /** Call this when the step has succeeded, and keeps its result for its undo. */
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

/**
 * The warnings for the run's end. A successful run omits attempts that never answered, since timeouts exist to replace
 * those.
 */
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
