/**
 * The entries of a run's journal that have yet to be replayed. When a run continues after a crash or a wait, its
 * function is called again from the beginning, and the replayer takes each recorded outcome from here instead of
 * running the step.
 *
 * With unchanged code the order is *strict*: the function must have asked for each step by the time that its entry is
 * next. After a change of code, or a retry, it may ask in another order. The oldest entry that it has asked for then
 * comes next. Entries of one name keep their order as far as possible, because that decides which of several concurrent
 * branches gets which record of the following step.
 *
 * A *record* is an entry that still counts after the run's retries (`../journal/retried-records.ts`). It is *taken*
 * once it has been replayed, and *optional* if a replay need not ask for it. An *undo* is a callback that reverses a
 * step.
 */
import { areSameArguments, isSameCarriedValue } from '../../base/codec/comparable-form.ts'
import type { Entry, StepEntry, StepIdentity } from '../model/journal.ts'
import { cancellationId } from '../journal/entries.ts'
import { type Recorded, recordsInForce, type Replayable } from '../journal/retried-records.ts'
import type { ChildRequest, StepRequest } from './step-requests.ts'

type Call = Pick<ChildRequest, 'functionName' | 'value' | 'settings'>

interface NameFacts {
  /** The name is used by several steps, as in a loop. */
  isRepeated: boolean
  /** All its steps were inserted by changed code. */
  isNew: boolean
}

/** The pending steps, keyed by `idOf`. */
type Pending = ReadonlyMap<string, { readonly identity: StepIdentity }>

export class RecordedSteps {
  readonly isStrict: boolean
  readonly records: readonly Recorded[]
  /** The position of the first record of a cleanup that has been retried, or Infinity. */
  readonly cleanupPosition: number
  /** By id: how often a retry has given a step a new key. */
  readonly repeats = new Map<string, number>()
  /** The highest position that has been replayed. */
  latestTaken = -1
  readonly #lastStepPosition: number
  /** Newest first. Only needed if the order is not strict. */
  readonly #byId: ReadonlyMap<string, Recorded[]> | undefined
  readonly #byName: ReadonlyMap<string, Recorded[]> | undefined
  #names: ReadonlyMap<string, NameFacts> | undefined
  #spans: ReadonlyMap<string, readonly Recorded[]> | undefined
  /** The repeated step names that may still have entries to replay. */
  #repeatedNames: string[] | undefined
  /** By id: the latest call of a step, if a retry after undos has dropped it and it has not been made again. */
  readonly #droppedCalls = new Map<string, Call>()
  #undoneIds: ReadonlySet<string | false> | undefined
  #oldest = 0
  #oldestUnasked = 0

  constructor(journal: readonly Entry[], isCodeChanged: boolean) {
    this.records = recordsInForce(journal, {
      onNewKey: (id) => this.repeats.set(id, (this.repeats.get(id) ?? 0) + 1),
      onCallDropped: (id, call) => this.#droppedCalls.set(id, call),
      onCall: (id, { repeats }) => {
        if (this.#droppedCalls.delete(id) && repeats !== undefined) this.repeats.set(id, repeats)
      },
    })
    this.cleanupPosition = this.records.find((record) => record.isCleanup)?.position ?? Infinity
    this.#lastStepPosition = journal.findLastIndex(
      ({ kind }) => kind !== 'threw' && kind !== 'retried' && kind !== 'undo',
    )
    this.isStrict = !isCodeChanged && !this.records.some((record) => record.isOptional)
    if (this.isStrict) return
    const newestFirst = this.records.toReversed()
    this.#byId = Map.groupBy(newestFirst, (record) => record.id)
    this.#byName = Map.groupBy(newestFirst, (record) => record.name)
  }

  /** A child that was given the result of an undone step cannot continue with the new result, so it gets a new key. */
  repeatsOf(id: string, request: StepRequest): number | undefined {
    const repeats = this.repeats.get(id)
    const earlier = this.#droppedCalls.get(id)
    const isOtherCall = earlier !== undefined && request.type === 'call' && !isSameCall(earlier, request)
    return isOtherCall ? (repeats ?? 0) + 1 : repeats
  }

  /** Whether a retry has changed the idempotency key of any step, or may yet do so. */
  get changesKeys(): boolean {
    return this.repeats.size + this.#droppedCalls.size > 0
  }

  hasUndoOf(id: string): boolean {
    return (this.#undoneIds ??= new Set(this.records.map(({ entry }) => 'undoes' in entry && entry.undoes))).has(id)
  }

  get isEmpty(): boolean {
    return this.#oldest === this.records.length
  }

  /** The oldest entry that has to be replayed. */
  get next(): Replayable | StepEntry | undefined {
    const oldest = this.records[this.#oldest]
    return oldest?.isOptional === false ? oldest.entry : this.unasked
  }

  /** Whether the function has so far got exactly what it had got when the next entry was written. */
  get isRepeatingExactly(): boolean {
    return this.isStrict && this.records[this.#oldest]?.followsRetried !== true
  }

  /** The oldest step that the code has yet to ask for. */
  get unasked(): StepEntry | undefined {
    for (; this.#oldestUnasked < this.records.length; this.#oldestUnasked++) {
      const { entry, isOptional, isTaken } = this.records[this.#oldestUnasked] as Recorded
      if (!isOptional && !isTaken && entry.kind !== 'cancelled') return entry
    }
    return undefined
  }

  /** Whether an earlier execution has got further than the replay, if only to a failure that was retried. */
  get reachesFurther(): boolean {
    return this.latestTaken < this.#lastStepPosition
  }

  /** Whether the newest record has been replayed, and belongs to a step without an outcome. */
  get endsWithOpenStep(): boolean {
    const last = this.records.at(-1)
    return last?.isTaken === true && last.entry.kind !== 'done' && last.entry.kind !== 'failed'
  }

  /** The steps that were not executed, because they matched a record that was made in reaction to an earlier failure. */
  get reusedReactions(): StepEntry[] {
    return this.records.flatMap(({ entry, isReaction, isTaken }) =>
      isReaction === true && isTaken && entry.kind === 'done' ? entry : [],
    )
  }

  /** Whether a name that several steps share still has entries to replay. */
  get awaitsRepeatedName(): boolean {
    this.#repeatedNames ??= [...this.#nameFacts.keys()].filter((name) => this.isRepeated(name))
    while (this.#repeatedNames.length > 0 && !this.awaitsName(this.#repeatedNames.at(-1) as string))
      this.#repeatedNames.pop()
    return this.#repeatedNames.length > 0
  }

  awaitsName(name: string): boolean {
    return this.#firstPositionOf(name) !== Infinity
  }

  isRepeated(name: string): boolean {
    return this.#nameFacts.get(name)?.isRepeated === true
  }

  isNewName(name: string): boolean {
    return this.#nameFacts.get(name)?.isNew !== false
  }

  hasTakenRepeatedAfter(position: number): boolean {
    return this.records.some((record) => record.isTaken && record.position > position && this.isRepeated(record.name))
  }

  firstOf(id: string): Recorded | undefined {
    return this.#spanOf(id)?.[0]
  }

  lastOf(id: string): Recorded | undefined {
    return this.#spanOf(id)?.at(-1)
  }

  #spanOf(id: string): readonly Recorded[] | undefined {
    return (this.#spans ??= Map.groupBy(this.records, (record) => record.id)).get(id)
  }

  get #nameFacts(): ReadonlyMap<string, NameFacts> {
    if (this.#names !== undefined) return this.#names
    const names = new Map<string, NameFacts>()
    for (const { entry, name } of this.records) {
      if (entry.kind === 'cancelled') continue
      const facts = names.get(name) ?? { isRepeated: false, isNew: true }
      facts.isRepeated ||= entry.occurrence > 0 || entry.upTo !== undefined
      facts.isNew &&= entry.isInserted === true
      names.set(name, facts)
    }
    this.#names = names
    return names
  }

  /**
   * Whether the step still has an entry to replay, which may have to wait for new steps. It must not be executed
   * meanwhile.
   */
  holdsBack(id: string): boolean {
    return this.#byId?.get(id)?.at(-1) !== undefined
  }

  /** Takes the next entry, if it concerns the pending steps. */
  take(pending: Pending): Replayable | undefined {
    const oldest = this.records[this.#oldest]
    if (oldest === undefined || (pending.size === 0 && !('isBetweenSteps' in oldest.entry))) return undefined
    const next = oldest.id === cancellationId || pending.has(oldest.id) ? oldest : this.#outOfOrder(pending)
    return next && this.#remove(next)
  }

  /** Takes the recorded success of a step that the run's cancellation has rejected. */
  takeLate(id: string): Replayable | undefined {
    const last = this.lastOf(id)
    return last?.isTaken === false && last.entry.kind === 'done' ? this.#remove(last) : undefined
  }

  /** Takes the next entry of this step, wherever it is. */
  takeOf(id: string): Replayable | undefined {
    const next = this.#byId?.get(id)?.at(-1)
    return next && this.#remove(next)
  }

  #remove(next: Recorded): Replayable {
    next.isTaken = true
    this.latestTaken = Math.max(this.latestTaken, next.position)
    this.#byId?.get(next.id)?.pop()
    while (this.records[this.#oldest]?.isTaken === true) this.#oldest++
    return next.entry
  }

  /**
   * Chooses the next record if the function has not asked for the oldest. It prefers the oldest record of a pending
   * step that is also the first left of its name. If there is none, it takes nothing while a new step is pending, which
   * may lead to the missing one. Failing that, it takes the oldest record of any pending step, or the cancellation.
   */
  #outOfOrder(pending: Pending): Recorded | undefined {
    const cancellation = this.#byId?.get(cancellationId)?.at(-1)
    let oldest = cancellation
    let oldestReady: Recorded | undefined
    let hasNewStep = false
    for (const [id, { identity }] of pending) {
      const record = this.#byId?.get(id)?.at(-1)
      const firstPosition = this.#firstPositionOf(identity.name)
      if (record === undefined)
        hasNewStep ||= identity.type === 'step' ? firstPosition === Infinity : this.isNewName(identity.name)
      else {
        oldest = olderOf(record, oldest)
        if (record.position <= firstPosition) oldestReady = olderOf(record, oldestReady)
      }
    }
    if (oldestReady !== undefined && olderOf(oldestReady, cancellation) === oldestReady) return oldestReady
    // The branch that comes next may still be in a new step.
    return hasNewStep && cancellation === undefined ? undefined : oldest
  }

  /** The position of the oldest entry of this name that must still be replayed. */
  #firstPositionOf(name: string): number {
    const records = this.#byName?.get(name)
    while (records?.at(-1)?.isTaken === true || records?.at(-1)?.isOptional === true) records.pop()
    return records?.at(-1)?.position ?? Infinity
  }
}

function isSameCall(left: Call, right: Call): boolean {
  return (
    left.functionName === right.functionName &&
    areSameArguments(left.value, right.value) &&
    isSameCarriedValue(left.settings?.carried, right.settings?.carried)
  )
}

function olderOf(record: Recorded, other: Recorded | undefined): Recorded {
  return other !== undefined && other.position < record.position ? other : record
}
