/**
 * Works out which entries of a run's *journal*, the log of its steps, still count after the run has been retried.
 *
 * A retry deletes nothing from the journal: it appends an entry `retried`. But a replay that saw the old failure would
 * only fail again. So `recordsInForce` reads the journal from the start, and leaves out what each retry has superseded:
 * the failures, the cancellation, and the steps that were undone. The remaining *records* are what a replay gives to
 * the function, and the other steps are executed again.
 *
 * A step that had succeeded and must run again needs a new idempotency key, or an outside service would take it for a
 * duplicate. `KeyEvents` reports those steps.
 *
 * An *undo* is a callback that reverses a step, and its entries name that step in `undoes`. An entry `threw` names a
 * step whose error has failed the run. `isRequested` marks what an operator has run after the end. `skipsUnasked` is
 * present only in a retry that was asked for, and not in an automatic attempt.
 */
import type { Entry, StepIdentity, UndoNote } from '../model/journal.ts'
import { cancellationId, type EntryWith, idOf, isOfFunction } from './entries.ts'

export type Replayable = Exclude<Entry, { kind: 'retried' | 'threw' | 'undo' }>

export interface Recorded {
  readonly id: string
  /** Empty for a cancellation. */
  readonly name: string
  readonly entry: Replayable
  readonly position: number
  /** A replay need not ask for this step, for example because it cleaned up after a failure that has been retried. */
  isOptional: boolean
  /** It is optional because a failure or a cancellation before it has been retried. */
  isCleanup: boolean
  /** It is optional because an operator has retried the run with `skipUnasked`. Its item may then differ. */
  isSkippable?: true
  /** It was asked for in reaction to a failure that has been retried, as in a `catch` block. */
  isReaction?: true
  /** A retry has dropped an earlier outcome, so a replay may not get as far as the entry's field `reached` says. */
  followsRetried?: true
  isTaken: boolean
}

/** The entries after the latest retry or automatic attempt. */
export function sinceRetry<Each extends EntryWith>(journal: readonly Each[]): Each[] {
  return journal.slice(journal.findLastIndex(({ kind }) => kind === 'retried') + 1)
}

/**
 * Whether the retry of a failure, at the end of the journal, also applies to this step. Concurrent steps often fail
 * together, and their recorded errors would fail the run again before it has repeated anything.
 */
export function isCoveredByRetry(journal: readonly Entry[], step: StepIdentity): boolean {
  const entries = journal.filter(isOfFunction)
  if (entries.at(-1)?.kind !== 'retried' || entries.at(-2)?.kind !== 'threw') return false
  const isOnce = step.type === 'step' && journal.some((entry) => entry.kind === 'began' && idOf(entry) === idOf(step))
  return !isOnce
}

/**
 * The starts of children that came before the latest retry of a failure or cancellation, and the time of that retry.
 * Automatic attempts do not count as retries.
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

/** Whether this call, which is not in the journal yet, repeats one that was made before a retry. */
export function isRetriedCall(journal: readonly EntryWith[], call: Extract<Entry, { kind: 'child' }>): boolean {
  const latest = journal.findLastIndex(
    (entry) => entry.kind === 'child' && entry.key === call.key && idOf(entry) === idOf(call),
  )
  return latest >= 0 && wasRetried(journal.slice(latest))
}

/** Whether these entries include a retry that an operator or a parent has asked for. A further attempt does not count. */
export function wasRetried(journal: readonly EntryWith[]): boolean {
  return journal.some((entry) => entry.kind === 'retried' && 'skipsUnasked' in entry)
}

/** What retries mean for the keys of steps. */
interface KeyEvents {
  onNewKey(id: string): void
  onCallDropped(id: string, call: Extract<Entry, { kind: 'child' }>): void
  onCall(id: string, step: StepIdentity): void
}

/**
 * Leaves out the failures and cancellations that have been retried. It collects records until it meets a `retried`, and
 * then applies that retry to them. The notes before a retry say what it covers. A `voided` step must run again, for
 * example because it followed an undone one, and a `renewed` step also needs a new key although it has no result.
 */
export function recordsInForce(journal: readonly Entry[], events?: KeyEvents): Recorded[] {
  let records: Recorded[] = []
  let thrownIds: string[] = []
  const voidedIds = new Set<string>()
  const renewedIds: string[] = []
  for (const [position, entry] of journal.entries()) {
    // A skipped step that an operator has run is not a record of the function.
    if ('isRequested' in entry && entry.undoes === undefined) continue
    if (entry.kind === 'child') events?.onCall(idOf(entry), entry)
    if ('isRequested' in entry && (entry.kind !== 'done' || replaceFailure(records, idOf(entry), entry.value))) continue
    if (entry.kind === 'undo') {
      if (entry.note === 'voided') voidedIds.add(idOf(entry))
      else if (entry.note === 'renewed') renewedIds.push(idOf(entry))
      else records = afterNote(records, idOf(entry), entry.note)
    } else if (entry.kind === 'threw') thrownIds.push(idOf(entry))
    else if (entry.kind === 'retried') {
      const ids = new Set(thrownIds.length > 0 ? thrownIds : [cancellationId])
      records = afterRetry(records, ids, voidedIds, entry.skipsUnasked === true, events)
      voidedIds.clear()
      for (const id of new Set(renewedIds.splice(0))) events?.onNewKey(id)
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

/**
 * An operator has repeated a failed undo, and it has succeeded. This replaces the record of its failure with the
 * success. Returns false if there is no such failure.
 */
function replaceFailure(records: Recorded[], id: string, value: Uint8Array): boolean {
  const index = records.findLastIndex((record) => record.id === id)
  const record = records[index]
  if (record?.entry.kind !== 'failed') return false
  records[index] = { ...record, entry: { ...record.entry, kind: 'done', value } }
  return true
}

/**
 * Applies a note that changes earlier records. `delivered` gives a cancelled branch the result that it was denied
 * (`abort` is the error that it got instead). `waived` and `passed` mean that this run will not run the step's undo.
 */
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

/**
 * The records that are left after one retry. It drops those of the failed, the cancelled, the undone and the voided
 * steps. A step that had succeeded but threw an error anyway keeps its result, unless it is undone or voided. Steps
 * that were asked for after the failure become optional, since the function may now take another path.
 */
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
  if (skipsUnasked)
    for (const record of records) {
      record.isOptional = true
      record.isSkippable = true
    }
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

/**
 * Marks the steps that were asked for in reaction to the retried failure. A failed `step.all` or `step.race` throws
 * only after its undos, so a step that follows such an undo is a reaction too.
 */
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

/**
 * The ids of the undos that the retry supersedes, and of the steps that they have undone. Those are the undos that
 * follow the failure at `from`, that end the journal, or that belong to void steps.
 */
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
