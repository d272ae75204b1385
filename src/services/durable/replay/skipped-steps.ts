/**
 * The steps that a cancellation has refused. One of them may be a refund that its author has not put in `step.cleanup`.
 *
 * Code that knows of its cancellation asks for a step only in reaction, as in `catch`. The run owes such a step
 * (`../journal/skip-ledger.ts`). Code whose body has just succeeded does not know. Its next step is usually ordinary work, but
 * may be in a `finally`, so the run's error names it. So it does a receive, since a run that has ended takes no
 * message. A sleep is owed although it has no effect, because a refund may come after it.
 */
import type { StepIdentity } from '../../../platform/journal.ts'
import { idOf } from '../journal/entries.ts'
import type { Cancellable } from './cancellable.ts'
import type { JournalWriter } from './journal-writer.ts'
import type { Branch } from './live-steps.ts'
import { listOf, type StepRequest } from './step-requests.ts'

export const skipCure = 'If a step has to run after a cancellation, put it in step.cleanup, or use the option undo.'

/** The journal names this many of the first reactions, and as many of the last. A refund may follow a long loop. */
const notedMax = 500

export class SkippedSteps {
  /** The step that an operator has asked for, once the function has asked for it too. */
  chosen: { readonly identity: StepIdentity; readonly request: StepRequest } | undefined
  /** By name: how many reactions were skipped. */
  readonly #reactions = new Map<string, number>()
  readonly #others = new Set<string>()
  readonly #unnoted: StepIdentity[] = []
  readonly #writer: JournalWriter

  constructor(writer: JournalWriter) {
    this.#writer = writer
  }

  /**
   * @param step - its occurrence counts only the steps that were not skipped.
   * @param cancelled - the innermost cancelled branch around the step, or the run.
   * @returns the step's identity, if the run owes it.
   */
  add(step: StepIdentity, request: StepRequest, cancelled: Cancellable | Branch): StepIdentity | undefined {
    const { name } = step
    if (step.type === 'receive' || !knowsOfCancellation(cancelled)) {
      this.#others.add(name)
      // The refusal tells the code, but only after the steps that it asks for together with this one.
      void Promise.resolve().then(() => (cancelled.wasTold = true))
      return undefined
    }
    const count = this.#reactions.get(name) ?? 0
    const identity = { ...step, occurrence: step.occurrence + count }
    this.#reactions.set(name, count + 1)
    if (this.#unnoted.push(identity) > 2 * notedMax) this.#unnoted.splice(notedMax, 1)
    if (this.#writer.ledger?.skips.requested?.id === idOf(identity)) this.chosen = { identity, request }
    return identity
  }

  /** Call this once the code has been found to fit the journal. */
  writeNotes(atMs: number): void {
    for (const step of this.#unnoted.splice(0))
      if (this.#writer.ledger?.skips.needsNote(idOf(step)) !== false) this.#writer.note(step, 'skipped', atMs)
  }

  get problem(): string | undefined {
    if (this.#reactions.size === 0) return undefined
    return `A cancellation skipped ${quotedListOf(this.#reactions.keys())}. ${skipCure}`
  }

  /** A sentence for the error of a cancelled run. */
  get remark(): string | undefined {
    return this.#others.size === 0 ? undefined : `The run did not begin ${quotedListOf(this.#others)}.`
  }
}

function quotedListOf(names: Iterable<string>): string {
  return listOf(Array.from(names, (name) => `"${name}"`))
}

/** A cancellation reaches code through its pending steps or its signal. Only a branch can be cancelled without either. */
function knowsOfCancellation(code: Cancellable | Branch): boolean {
  const wasBetweenSteps = 'cancelled' in code && code.cancelled?.size === 0
  return code.wasTold ?? (!wasBetweenSteps || code.source !== undefined)
}
