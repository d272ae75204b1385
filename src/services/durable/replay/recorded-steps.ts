/**
 * The entries of a journal that an execution has not replayed yet.
 *
 * Unchanged code must have asked for each step by the time its entry comes up. After a change of code, or a retry, it
 * may ask in another order, and the oldest entry that it has asked for comes next. Entries of one name keep their
 * order as far as possible, because it decides which of several concurrent branches gets which record of the next step.
 */
import { equalBytes } from '../../../base/bytes.ts'
import { unmarked } from '../../../base/codec/buffer-marks.ts'
import type { Entry, StepEntry, StepIdentity, UndoNote } from '../../../platform/journal.ts'
import type { Call, StepRequest } from './step-requests.ts'

export type Replayable = Exclude<Entry, { kind: 'retried' | 'threw' | 'undo' }>

export interface Recorded {
  readonly id: string
  /** Empty for a cancellation. */
  readonly name: string
  readonly entry: Replayable
  readonly position: number
  /** The code need not ask for it: for example, it cleaned up after a failure that has been retried. */
  isOptional: boolean
  /** It is optional because a failure or a cancellation before it has been retried. */
  isCleanup: boolean
  /** It was asked for in reaction to a failure that has been retried, as in a `catch` block. */
  isReaction?: true
  /** A retry has dropped an earlier outcome, so the function may not get as far as its `reached` says. */
  followsRetried?: true
  isTaken: boolean
}

interface NameFacts {
  isRepeated: boolean
  /** All its steps were inserted by changed code. */
  isNew: boolean
}

/** The pending steps, keyed by `idOf`. */
type Pending = ReadonlyMap<string, { readonly identity: StepIdentity }>

export const cancellationId = 'cancelled'

export function idOf({ type, name, occurrence }: StepIdentity): string {
  return `${type} ${occurrence} ${name}`
}

export function identityOf(id: string): StepIdentity {
  const [type, occurrence, ...words] = id.split(' ')
  return { type: type as StepIdentity['type'], name: words.join(' '), occurrence: Number(occurrence) }
}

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

  /** The steps that have got the record of a reaction to an earlier failure, instead of being executed. */
  get reusedReactions(): StepEntry[] {
    return this.records.flatMap(({ entry, isReaction, isTaken }) =>
      isReaction === true && isTaken && entry.kind === 'done' ? entry : [],
    )
  }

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

  /** Whether the step has an entry that may have to wait for new steps. It must not be executed meanwhile. */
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

  /** Takes the success of a step that was rejected with its run. */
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
  return left.functionName === right.functionName && equalBytes(unmarked(left.value), unmarked(right.value))
}

function olderOf(record: Recorded, other: Recorded | undefined): Recorded {
  return other !== undefined && other.position < record.position ? other : record
}

/**
 * Whether the retry of a failure, at the end of the journal, also applies to this step. Concurrent steps often fail
 * together, and their recorded errors would fail the run again before it has repeated anything.
 */
export function isCoveredByRetry(journal: readonly Entry[], step: StepIdentity): boolean {
  const entries = journal.filter((entry) => entry.kind !== 'undo' && !('isRequested' in entry))
  if (entries.at(-1)?.kind !== 'retried' || entries.at(-2)?.kind !== 'threw') return false
  const isOnce = step.type === 'step' && journal.some((entry) => entry.kind === 'began' && idOf(entry) === idOf(step))
  return !isOnce
}

/**
 * The `child` entries before the latest retry of a failure or cancellation, and the time of that retry. Automatic
 * attempts do not count as retries.
 */
export interface RetriedCalls {
  readonly entries: ReadonlySet<Entry>
  readonly atMs: number
}

export function retriedCallsOf(journal: readonly Entry[]): RetriedCalls | undefined {
  let hasEnded = false
  let latest = -1
  for (const [position, entry] of journal.entries()) {
    hasEnded ||= entry.kind === 'threw' || entry.kind === 'cancelled'
    if (entry.kind !== 'retried') continue
    if (hasEnded && entry.skipsUnasked !== undefined) latest = position
    hasEnded = false
  }
  const retry = latest < 0 ? undefined : journal[latest]
  return (
    retry && { entries: new Set(journal.slice(0, latest).filter(({ kind }) => kind === 'child')), atMs: retry.atMs }
  )
}

/** What retries mean for the keys of steps. */
interface KeyEvents {
  onNewKey(id: string): void
  onCallDropped(id: string, call: Call): void
  onCall(id: string, step: StepIdentity): void
}

/** Leaves out the failures and cancellations that have been retried. */
export function recordsInForce(journal: readonly Entry[], events?: KeyEvents): Recorded[] {
  let records: Recorded[] = []
  let thrownIds: string[] = []
  const voidedIds = new Set<string>()
  for (const [position, entry] of journal.entries()) {
    if (entry.kind === 'child') events?.onCall(idOf(entry), entry)
    if ('isRequested' in entry && (entry.kind !== 'done' || replaceFailure(records, idOf(entry), entry.value))) continue
    if (entry.kind === 'undo') {
      if (entry.note === 'voided') voidedIds.add(idOf(entry))
      else records = afterNote(records, idOf(entry), entry.note)
    } else if (entry.kind === 'threw') thrownIds.push(idOf(entry))
    else if (entry.kind === 'retried') {
      const ids = new Set(thrownIds.length > 0 ? thrownIds : [cancellationId])
      records = afterRetry(records, ids, voidedIds, entry.skipsUnasked === true, events)
      voidedIds.clear()
      if (entry.hasCleanup === true) for (const record of records) record.isCleanup = true
      thrownIds = []
    } else {
      const id = entry.kind === 'cancelled' ? cancellationId : idOf(entry)
      const name = entry.kind === 'cancelled' ? '' : entry.name
      records.push({ id, name, entry, position, isOptional: false, isCleanup: false, isTaken: false })
    }
  }
  return records
}

/** An undo that an operator has repeated succeeds in the place of its failure. Returns false if it had not failed. */
function replaceFailure(records: Recorded[], id: string, value: Uint8Array): boolean {
  const index = records.findLastIndex((record) => record.id === id)
  const record = records[index]
  if (record?.entry.kind !== 'failed') return false
  records[index] = { ...record, entry: { ...record.entry, kind: 'done', value } }
  return true
}

function afterNote(records: Recorded[], id: string, note: UndoNote): Recorded[] {
  if (note === 'delivered')
    return records.map((record) => {
      if (record.id !== id || record.entry.kind !== 'done') return record
      return { ...record, entry: { ...record.entry, abort: undefined, isLate: true } }
    })
  if (note !== 'waived' && note !== 'passed') return records
  // An undo that was between its attempts is not asked for again.
  return records.filter(({ entry }) => entry.kind !== 'attempt' || entry.undoes !== id)
}

function afterRetry(
  records: readonly Recorded[],
  retriedIds: ReadonlySet<string>,
  voidedIds: ReadonlySet<string>,
  skipsUnasked: boolean,
  events: KeyEvents | undefined,
): Recorded[] {
  const lastOf = new Map(records.map(({ id }, index) => [id, index])).set('', -1)
  const firstOf = (ids: Iterable<string>): number =>
    [...ids].reduce((first, id) => Math.min(first, lastOf.get(id) ?? Infinity), Infinity)
  const undoneIds = undoneIdsOf(records, firstOf(retriedIds), voidedIds)
  const from = firstOf([...retriedIds, ...undoneIds])
  for (const record of records.slice(from)) {
    // The function asks again for the steps that were under way at the failure.
    const after = 'after' in record.entry ? lastOf.get(record.entry.after) : undefined
    if ((after ?? Infinity) >= from) {
      record.isOptional = true
      record.isCleanup = true
    }
  }
  markReactions(records.slice(from), retriedIds, undoneIds)
  if (skipsUnasked) for (const record of records) record.isOptional = true
  for (const record of records.slice(Math.min(from, firstOf(voidedIds)))) record.followsRetried = true
  const usedKeys = new Set<string>()
  const kept = records.flatMap((record) => {
    const { id, entry } = record
    const isCancelled = 'isCancelled' in entry
    const isVoid = undoneIds.has(id) || voidedIds.has(id)
    if (!retriedIds.has(id) && !isVoid && !isCancelled) return record
    if (entry.kind === 'child' && undoneIds.size > 0) events?.onCallDropped(id, entry)
    if (entry.kind !== 'done') return []
    if (!isVoid && (isCancelled || entry.abort !== undefined))
      return { ...record, entry: { ...entry, abort: undefined } }
    usedKeys.add(id).add(entry.undoes ?? id)
    return []
  })
  for (const id of usedKeys) events?.onNewKey(id)
  return kept
}

/** A failed scope throws after its undos, so a step that follows such an undo also reacts to the failure. */
function markReactions(
  records: readonly Recorded[],
  retriedIds: ReadonlySet<string>,
  undoneIds: ReadonlySet<string>,
): void {
  const causes = new Set(retriedIds)
  for (const record of records) {
    const { id, entry } = record
    if ('undoes' in entry && undoneIds.has(id)) causes.add(id)
    if (!('after' in entry) || !causes.has(entry.after)) continue
    record.isReaction = true
    causes.add(id)
  }
}

/** The undos that follow the failure at `from`, end the journal or are of void steps, and the steps that they have undone. */
function undoneIdsOf(records: readonly Recorded[], from: number, voidedIds: ReadonlySet<string>): ReadonlySet<string> {
  const ids = new Set<string>()
  const lastOther = records.findLastIndex(({ entry }) => !('undoes' in entry))
  for (const [index, { id, entry }] of records.entries()) {
    if (!('undoes' in entry) || (index < from && index < lastOther && !voidedIds.has(entry.undoes))) continue
    ids.add(id)
    if (entry.kind === 'done') ids.add(entry.undoes)
  }
  return ids
}
