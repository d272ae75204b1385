/**
 * Keeps track of the steps that did not begin because their run or branch was cancelled. One of them may be a refund
 * that its author forgot to put in `step.cleanup`. The run then *owes* that step: it is noted in the journal, and an
 * operator can run or waive it (`../../journal/skip-ledger.ts`).
 *
 * The difficulty is to tell such a step from ordinary work. Code that has seen its cancellation asks for a step only as
 * a *reaction*, as in `catch`, so that step is owed. Code whose last step has just succeeded has not seen it. Its next
 * step may be ordinary work, or be in a `finally`, and so is in *doubt*. A trial replay decides that (`reactionsAmong`
 * in `../changed-code/rehearsal.ts`), and later replays find the answer in the journal.
 *
 * Ordinary work is only named in the run's error. So is a `receive`, since a run that has ended takes no message. A
 * sleep is owed although it has no effect, because a refund may come after it.
 */
import type { StepIdentity } from '../../model/journal.ts'
import { idOf } from '../../journal/entries.ts'
import type { Cancellable } from './cancellable.ts'
import type { JournalWriter } from '../journal-writer.ts'
import type { Branch } from '../live-steps.ts'
import { listOf, type StepRequest } from '../step-requests.ts'

export const skipCure = 'If a step has to run after a cancellation, put it in step.cleanup, or use the option undo.'

/** The journal names this many of the first reactions, and as many of the last. A refund may follow a long loop. */
const notedMax = 500

/** A step that the function has asked for before it knew of its cancellation. */
export interface Doubt {
  readonly step: StepIdentity
  /**
   * By id, the bodies that have succeeded despite their cancellation, each with the error that it would have thrown. Unset if
   * the run was cancelled between two steps.
   */
  readonly lateSuccesses?: ReadonlyMap<string, Uint8Array>
}

export class SkippedSteps {
  /** The step that an operator has asked for, once the function has asked for it too. */
  chosen: { readonly identity: StepIdentity; readonly request: StepRequest; readonly keepsKey: boolean } | undefined
  /** The steps that `decide` has yet to get an answer for. */
  readonly doubts: Doubt[] = []
  readonly #lateSuccesses = new Map<string, Uint8Array>()
  /** By name: how many steps were refused. */
  readonly #counts = new Map<string, number>()
  #owedNames = new Set<string>()
  readonly #others = new Set<string>()
  readonly #unnoted: StepIdentity[] = []
  readonly #writer: JournalWriter

  constructor(writer: JournalWriter) {
    this.#writer = writer
  }

  onLateSuccess(id: string, cancellation: Uint8Array): void {
    this.#lateSuccesses.set(id, cancellation)
  }

  /**
   * @param step - its occurrence counts only the steps that were not skipped.
   * @param cancelled - the innermost cancelled branch around the step, or the run.
   * @returns the step's identity, if the run is known to owe it.
   */
  add(step: StepIdentity, request: StepRequest, cancelled: Cancellable | Branch): StepIdentity | undefined {
    const { name } = step
    const count = this.#counts.get(name) ?? 0
    const identity = { ...step, occurrence: step.occurrence + count }
    const mayBeOwed = step.type !== 'receive'
    const isReaction = mayBeOwed && knowsOfCancellation(cancelled)
    if (mayBeOwed) this.#counts.set(name, count + 1)
    // The rejection informs the code of its cancellation, but only after the steps that it asks for together with this
    // one.
    if (!isReaction) void Promise.resolve().then(() => (cancelled.wasTold = true))
    if (isReaction || this.#isNoted(identity)) {
      this.#owe(identity, request, false)
      return identity
    }
    if (mayBeOwed && this.#lateSuccesses.size > 0)
      this.doubts.push({ step: identity, lateSuccesses: this.#lateSuccesses })
    else this.#others.add(name)
    return undefined
  }

  /**
   * Adds a step that is pending when the run is cancelled. It keeps its key, since a crash may have hidden an attempt.
   * @param hasBegun - whether its body has begun. A replay cannot tell that once the step has an outcome, and uses the
   * note.
   */
  addPending(step: StepIdentity, request: StepRequest, hasBegun: boolean): void {
    if (this.#isNoted(step)) this.#owe(step, request, true)
    else if (!hasBegun) this.doubts.push({ step })
  }

  /** Settles the doubts. Their steps came before those that the code has asked for in the knowledge of its cancellation. */
  decide(doubts: readonly Doubt[], reactions: readonly Doubt[]): void {
    const owed = new Set(reactions)
    this.doubts.splice(0, doubts.length)
    for (const doubt of doubts)
      if (!owed.has(doubt) && doubt.lateSuccesses !== undefined) this.#others.add(doubt.step.name)
    const steps = reactions.slice(0, notedMax).map(({ step }) => step)
    this.#unnoted.unshift(...steps)
    this.#owedNames = new Set(steps.map(({ name }) => name)).union(this.#owedNames)
  }

  #isNoted(step: StepIdentity): boolean {
    return this.#writer.ledger?.skips.has(idOf(step)) === true
  }

  #owe(identity: StepIdentity, request: StepRequest, keepsKey: boolean): void {
    this.#owedNames.add(identity.name)
    if (this.#unnoted.push(identity) > 2 * notedMax) this.#unnoted.splice(notedMax, 1)
    if (this.#writer.ledger?.skips.requested?.id === idOf(identity)) this.chosen = { identity, request, keepsKey }
  }

  /** Call this once the code has been found to fit the journal. */
  writeNotes(atMs: number): void {
    for (const step of this.#unnoted.splice(0))
      if (this.#writer.ledger?.skips.needsNote(idOf(step)) !== false) this.#writer.note(step, 'skipped', atMs)
  }

  get problem(): string | undefined {
    if (this.#owedNames.size === 0) return undefined
    return `A cancellation skipped ${quotedListOf(this.#owedNames)}. ${skipCure}`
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
