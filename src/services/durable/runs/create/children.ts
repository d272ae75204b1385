/**
 * The changes between a run and the runs that it starts.
 *
 * A child is created in the transaction that records it in its parent's journal, and its outcome enters the parent's
 * inbox in the transaction that ends it. So neither can be lost, and a parent that waits needs no process.
 */
import { isCardumenError, restated } from '../../../../base/cardumen-error.ts'
import { decodeCopy, encode } from '../../../../base/codec/codec.ts'
import type { Signal } from '../../../../base/signal.ts'
import type { Engine } from '../../../../platform/engine.ts'
import { childKeyTaken, outcomeOfCancellation } from '../../../../platform/execution-messages.ts'
import type { Arrival, Entry } from '../../../../platform/journal.ts'
import { type Retention, retentionFor, retentionTimesOf } from '../../../../platform/run-retention.ts'
import { rowNameOf } from '../../../../platform/run-store.ts'
import { encodeRow } from '../../../../store/rows.ts'
import { idOf } from '../../journal/entries.ts'
import { JournalView } from '../../journal/view.ts'
import { underNameOf } from '../code/module-moves.ts'
import type { Starts } from './starts.ts'
import { noticeOfOwed } from '../undos/notices.ts'
import { listOfOwed, notesOf, owingText } from '../undos/owed-undos.ts'
import { isOverdue } from '../state/cancelling.ts'
import {
  changeOfRun,
  type ClaimRun,
  deliveryOf,
  firstRow,
  inboxWriteOf,
  noChange,
  partUnchanged,
  retryOf,
  type RunChange,
  startOf,
  together,
  unchanged,
  updateOf,
} from '../state/changes.ts'
import { withNotes } from '../decide/decisions.ts'
import { type Claim, isOver, type RunStores, vacate, withInstance } from './key-reuse.ts'
import {
  inboxAmong,
  inboxPrefix,
  partsBelow,
  readableJournal,
  readPart,
  childrenPart,
  sentPrefix,
} from '../state/parts.ts'
import {
  cancelItem,
  type EndedState,
  endOf,
  hasEnded,
  type InboxItem,
  isUntouched,
  outcomeIdOf,
  readableRunOf,
  readRun,
  runIdOf,
  type RunRow,
  type StoredRun,
  unlessUnreadable,
} from '../state/rows.ts'
import { lineageBelow } from '../state/lineage.ts'
import { isSameCall } from '../state/same-call.ts'
import { sealOf } from '../state/seals.ts'
import { isChildOf, movedParentOf } from '../state/moved-runs.ts'
import { settingAsideOf } from '../state/set-aside.ts'
import { enter } from '../state/transitions.ts'

type ChildEntry = Extract<Entry, { kind: 'child' }>

/** Facts about the run that already has a child's key. */
interface ExistingChild {
  /** The existing run was started by the same parent. */
  readonly isOwn: boolean
  readonly isSameCall: boolean
  readonly end: EndedState | undefined
  /** The parent was retried with `force` after that end. */
  readonly isForced?: boolean
}

/** `report`: the parent's call gets this outcome. `stop`: the start is refused, and no step can receive the error. */
type ChildDecision =
  | { readonly kind: 'leave' | 'await' | 'retry' }
  | { readonly kind: 'report'; readonly end: EndedState }
  | { readonly kind: 'stop'; readonly error: Error }

/** Decides what to do when a run already has the child's key. Workers and tests share this decision. */
export function decideChild(parent: string, entry: ChildEntry, existing: ExistingChild): ChildDecision {
  const { end } = existing
  const awaits = entry.type === 'call'
  // A run reports to only one parent, so other parents can share it only if they need not wait for its outcome.
  const isShared = entry.isKeyChosen === true && (!awaits || end?.kind === 'done')
  if (!(existing.isOwn || isShared) || !existing.isSameCall) {
    const error = childKeyTaken(parent, entry)
    if (!awaits) return { kind: 'stop', error }
    return { kind: 'report', end: enter.ended('abort', entry.atMs, { kind: 'failed', value: encode(error) }) }
  }
  if (!awaits) return { kind: 'leave' }
  if (end === undefined) return { kind: 'await' }
  if (existing.isForced === true && end.retryObstacle?.reason === 'stale') return { kind: 'retry' }
  return end.kind === 'done' || end.mayBeUndone === true ? { kind: 'report', end } : { kind: 'retry' }
}

/**
 * An awaited child that fails or is cancelled is kept at least as long as a failed parent. A retry of the parent must
 * find the child, which may have undone its steps.
 */
export function retentionOfChild(
  parent: Retention,
  { type, retention = parent }: Pick<ChildEntry, 'type' | 'retention'>,
): Retention {
  const leastMs = type === 'call' ? retentionTimesOf(parent).failed : 0
  return retentionFor(retentionTimesOf(retention), { failed: leastMs, cancelled: leastMs })
}

/** What a parent learns of its child's end, besides the value. */
export function reportOf(
  key: string,
  { kind, atMs, mayBeUndone, hasOpenUndos, keepsResults }: EndedState,
): Omit<Extract<Arrival, { kind: 'child' }>, 'value'> {
  const isResumable = kind === 'cancelled' && mayBeUndone !== true
  return {
    kind: 'child',
    id: outcomeIdOf(key),
    key,
    isFailure: kind !== 'done',
    atMs,
    ...(isResumable && { isResumable }),
    ...(hasOpenUndos && { hasOpenUndos }),
    ...(keepsResults && { keepsResults }),
  }
}

/**
 * The change to commit with a `child` entry. The child may already exist if the parent is being retried, or reuses the
 * key of a removed run. A failed child is then retried too, unless it has cleaned up.
 * @param asNew - skips reading the child. The change then fails if the child exists.
 * @throws CardumenError `option-invalid` or `run-exists` if another run has the key and no step awaits the outcome.
 */
export async function startOfChild(
  stores: RunStores & { readonly starts: Starts; readonly closed: Signal },
  parent: StoredRun & { readonly isSealed: boolean },
  entry: ChildEntry,
  asNew?: { readonly claim: ClaimRun | undefined },
): Promise<RunChange> {
  const { key, functionName, value, type, atMs, settings, deadlineMs = Infinity, isKeyChosen = false } = entry
  const { module = parent.row.module, traceContext = parent.row.traceContext } = entry
  const { pin, carried, isOfHandler } = parent.row
  const retention = retentionOfChild(parent.row, entry)
  const input = await stores.contents.store(value, rowNameOf(key))
  const link = {
    key: parent.key,
    awaits: type === 'call',
    id: runIdOf(parent.row),
    ...(isKeyChosen && { isKeyChosen }),
  }
  const resolved = settings && (await stores.starts.resolve(settings, stores.closed))
  const given = { module, functionName, input: value, deadlineMs, ...retention, traceContext, carried, ...resolved }
  const { template, check } = await stores.starts.declared(given, false, isKeyChosen ? 'own' : 'provisional')
  const { retentionMs, retentionByOutcome } = retentionOfChild(parent.row, { type, retention: template })
  const spec = {
    ...stores.starts.specOf({ ...template, retentionMs, retentionByOutcome }, input, atMs),
    parent: link,
    lineage: lineageBelow(parent),
    ...(isOfHandler && { isOfHandler }),
  }
  const claim: Claim = { key }
  const child = asNew === undefined ? await readRun(stores.engine, key) : undefined
  if (child === undefined || (await isReplaced(stores.engine, child.row, parent, entry))) {
    if (child !== undefined) await vacate(stores, child, claim, atMs)
    const first = firstRow(withInstance(spec, claim))
    // Newer code may no longer have the function that a pinned parent calls.
    const row = pin !== undefined && module === parent.row.module ? { ...first, pin } : first
    if (parent.isSealed) return together(check, startBelowSeal(key, row))
    const claimed = link.awaits && row.state.kind === 'ready' ? await asNew?.claim?.(key, row) : undefined
    return together(check, startOf(key, claimed ?? row))
  }
  const isOwn = child.row.startId === undefined && (child.row.parent === undefined || isChildOf(child.row, parent))
  const isForced = hasEnded(child.row.state) && child.row.state.atMs <= (parent.row.forcedAtMs ?? -Infinity)
  const decision = decideChild(parent.key, entry, {
    isOwn,
    isSameCall: await isSameCall(stores.contents, child.row, await underNameOf(stores.engine, child.row, spec)),
    end: endOf(child.row),
    isForced,
  })
  if (decision.kind === 'stop') throw decision.error
  if (decision.kind === 'leave') return noChange
  if (decision.kind === 'report')
    return await outcomeFor(stores, parent, key, decision.end, isOwn ? child.row : undefined)
  if (decision.kind === 'retry') {
    const row = { ...child.row, parent: link, deadlineAtMs: spec.deadlineAtMs }
    return retryOf({ ...child, row }, atMs, { skipsUnasked: false, ...(isForced && { isForced }) })
  }
  if (child.row.parent?.awaits === true) return unchanged(child)
  // Rewriting the row fences an owner, so the child must be claimed again.
  return updateOf(child, { parent: link, state: enter.ready('requeue', atMs) })
}

function startBelowSeal(key: string, row: RunRow): RunChange {
  if (row.parent?.awaits === true) return together(startOf(key, row), sealOf(key, runIdOf(row)))
  return startOf(key, {
    ...row,
    state: enter.ended('reserve', row.startedAtMs, outcomeOfCancellation(key, 'cancelled')),
  })
}

/** Whether the call starts a new run in the place of the one that has its key. */
async function isReplaced(
  engine: Engine,
  child: RunRow,
  parent: StoredRun,
  { key, isKeyChosen, atMs }: ChildEntry,
): Promise<boolean> {
  if (isKeyChosen === true) return isOver(child, atMs)
  if (isOfEarlierParent(child, parent)) return isOver(child, atMs, ['ended'])
  if (!isOver(child, atMs)) return false
  // An undone child continues even after its retention, since only its journal says which step keys are used up.
  const isRetried = isChildOf(child, parent) && child.state.kind !== 'done' && child.isBeingRemoved !== true
  return !(isRetried && (await mayHaveUndone(engine, key, child)))
}

/** Whether the child was started by an earlier run with the key of `parent`. Earlier releases stored no `id`. */
function isOfEarlierParent({ parent: link, startedAtMs }: RunRow, { key, row }: StoredRun): boolean {
  return (
    link?.key === key &&
    (link.id === undefined ? row.startId !== undefined && startedAtMs < row.startedAtMs : link.id !== runIdOf(row))
  )
}

/** The change that delivers a run's outcome to the parent that awaits it. Commit it with the end of the run. */
export async function reportToParent(
  stores: RunStores,
  key: string,
  row: RunRow,
  end: EndedState,
  claim?: ClaimRun,
): Promise<RunChange> {
  if (row.parent?.awaits !== true) return noChange
  const { engine } = stores
  const [[entry], counter] = await Promise.all([
    engine.runs.read([row.parent.key]),
    claim && readPart(engine, row.parent.key, sentPrefix),
  ])
  const parent = entry && readableRunOf(entry)
  const moved = parent && runIdOf(parent.row) === row.parent.id ? undefined : await movedParentOf(engine, row)
  const toMoved =
    moved === undefined
      ? noChange
      : together(await outcomeFor(stores, moved, key, end, row), await noteOfEndedChild(engine, moved, key, end))
  // The run that has taken the parent's key may await this child too, if the child's key was chosen.
  if (entry === undefined || (moved !== undefined && row.parent.isKeyChosen !== true)) return toMoved
  const item = await outcomeItemOf(stores, row.parent.key, key, end, row)
  if (parent !== undefined) {
    const claimed = parent.row.state.kind === 'waiting' ? await claim?.(parent.key, parent.row, item) : undefined
    const noNewMessage = claimed === undefined ? noChange : partUnchanged(parent.key, sentPrefix, counter)
    const note = await noteOfEndedChild(engine, parent, key, end)
    return together(deliveryOf(parent, item, end.atMs, claimed), noNewMessage, note, toMoved)
  }
  // The parent's row is unreadable. The outcome waits in its inbox in case the row is repaired.
  return together(settingAsideOf(entry), changeOfRun({ key: entry.key, parts: [inboxWriteOf(item)] }), toMoved)
}

/** Whether a run that has not succeeded, or one of its descendants, has begun an undo or left one to an operator. */
async function mayHaveUndone(engine: Engine, key: string, row: RunRow): Promise<boolean> {
  return (row.hasUndone ?? row.owedUndos) !== undefined || (await unreadUndoneChildren(engine, key)).length > 0
}

/** The keys of the children that have reported `hasUndone` in an outcome that the run has not recorded. */
export async function unreadUndoneChildren(engine: Engine, key: string): Promise<string[]> {
  const outcomes = await partsBelow(engine, key, inboxPrefix + outcomeIdOf(''))
    .then((parts) => inboxAmong(key, parts))
    .catch(unlessUnreadable)
  return (outcomes ?? []).flatMap((item) => (item.kind === 'child' && item.hasUndone === true ? item.key : []))
}

/** A forced end of the parent that is under way must read the inbox again, and so must a move of an ended parent. */
async function noteOfEndedChild(engine: Engine, parent: StoredRun, key: string, end: EndedState): Promise<RunChange> {
  const isLate = hasEnded(parent.row.state)
  if (!isLate && end.hasOpenUndos !== true) return noChange
  const note = changeOfRun({ key: parent.key, parts: [{ name: childrenPart, value: encodeRow([]) }] })
  return isLate && end.hasOpenUndos === true ? together(note, await owingForChild(engine, parent, key, end.atMs)) : note
}

/** A parent that has already failed owes the undos of a child that succeeds after all. */
async function owingForChild(engine: Engine, parent: StoredRun, key: string, nowMs: number): Promise<RunChange> {
  const { state, isBeingRemoved } = parent.row
  if (state.kind === 'done' || isBeingRemoved === true) return noChange
  const journal = await readableJournal(engine, parent)
  const call = journal.findLast((entry) => entry.kind === 'child' && entry.key === key)
  if (call?.kind !== 'child') return noChange
  const notes = notesOf([idOf(call)], 'child', nowMs)
  const { row, parts } = withNotes(parent.row, notes)
  const owing = { ...row, owedUndos: listOfOwed([...journal, ...notes], row) }
  return together(updateOf(parent, owing), changeOfRun({ key: parent.key, parts }), noticeOfOwed(parent, owing))
}

/** Removes a retried run's old outcome from its parent's inbox, so that the parent waits for the new outcome. */
export async function withdrawalFromParent(engine: Engine, { key, row }: StoredRun): Promise<RunChange> {
  if (row.parent?.awaits !== true) return noChange
  const moved = await movedParentOf(engine, row)
  const parts = [{ name: inboxPrefix + outcomeIdOf(key) }]
  return together(
    changeOfRun({ key: row.parent.key, parts }),
    moved ? changeOfRun({ key: moved.key, parts }) : noChange,
  )
}

/**
 * The children whose outcome the run has not recorded. Unreadable rows and journal pages are skipped.
 * @param which - `needed` leaves out the children that a `step.all` or `step.race` has cancelled, or that an undo has voided.
 */
export async function* awaitedChildren(
  engine: Engine,
  parent: Pick<StoredRun, 'key' | 'row'>,
  which: 'all' | 'needed' = 'all',
): AsyncGenerator<StoredRun> {
  const view = new JournalView(await readableJournal(engine, parent))
  const keys =
    which === 'all' ? view.awaitedKeys : view.children.flatMap(({ key, role }) => (role === 'needed' ? key : []))
  for (const key of keys) {
    const child = await readRun(engine, key).catch(unlessUnreadable)
    if (child !== undefined && isChildOf(child.row, parent)) yield child
  }
}

/**
 * The children that the retry of a failed run would call again, except those that the run has cancelled itself: in a
 * `step.all`, or because it was cancelled or timed out.
 */
export async function* childrenToRetry(engine: Engine, parent: StoredRun): AsyncGenerator<StoredRun> {
  if (parent.row.state.kind !== 'failed') return
  const view = new JournalView(await readableJournal(engine, parent))
  if (view.sinceCancellation.length > 0) return
  // A run that misses its deadline without its code cancels its children, but has no entry that says so.
  if (view.thrownIds.length === 0 && isOverdue(parent.row, parent.row.state.atMs)) return
  for (const { key, role, isCancelled } of view.children) {
    if (role === 'dropped' || isCancelled === true) continue
    const child = await readRun(engine, key).catch(unlessUnreadable)
    if (child === undefined || !isChildOf(child.row, parent)) continue
    if (role === 'thrown' || child.row.state.kind !== 'done') yield child
  }
}

/** A child with nothing to clean up ends at once, because its parent is waiting and its queue may be paused. */
export async function cancellationOfChild(
  stores: RunStores,
  parent: Pick<StoredRun, 'key' | 'row'>,
  key: string,
  nowMs: number,
): Promise<RunChange> {
  const child = await readRun(stores.engine, key).catch(unlessUnreadable)
  if (child === undefined || !isChildOf(child.row, parent) || hasEnded(child.row.state)) return noChange
  if (child.row.state.kind === 'running' || !isUntouched(child.row) || child.row.earlierUndos !== undefined)
    return deliveryOf(child, cancelItem, nowMs)
  const state = enter.ended('abort', nowMs, outcomeOfCancellation(key, 'cancelled'))
  return together(updateOf(child, { state }), await reportToParent(stores, key, child.row, state))
}

export async function outcomeFor(
  stores: RunStores,
  parent: StoredRun,
  key: string,
  end: EndedState,
  child?: RunRow,
): Promise<RunChange> {
  return deliveryOf(parent, await outcomeItemOf(stores, parent.key, key, end, child), end.atMs)
}

async function outcomeItemOf(
  stores: RunStores,
  parent: string,
  key: string,
  end: EndedState,
  child: RunRow | undefined,
): Promise<InboxItem> {
  const owed = child?.owedUndos
  const id = outcomeIdOf(key)
  let bytes = await stores.contents.load(end.value)
  if (owed !== undefined && end.kind !== 'done') {
    const error = decodeCopy(bytes)
    if (isCardumenError(error)) bytes = encode(restated(error, { message: `${error.message} (It ${owingText(owed)})` }))
  }
  const value = await stores.contents.store(bytes, rowNameOf(parent, inboxPrefix + id))
  const hasUndone = end.kind !== 'done' && child !== undefined && (await mayHaveUndone(stores.engine, key, child))
  return { ...reportOf(key, end), ...(hasUndone && { hasUndone }), value }
}
