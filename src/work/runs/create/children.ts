/**
 * Builds the transactions that link a run to its *children*: the runs that it starts with `step.start`, or starts and
 * awaits with `step.call`. They create or cancel a child, and deliver its outcome to the parent. The worker that
 * executes the parent or the child commits them together with its own writes (`../execute/run-record.ts`).
 *
 * A child is created in the transaction that records it in its parent's journal. Its outcome enters the parent's inbox
 * in the transaction that ends the child. So neither can be lost, and a waiting parent needs no process.
 *
 * The exception is a *shared child*, which a step with `onConflict: 'use-existing'` starts or finds. Several parents
 * may await it, so its outcome is delivered separately (`../state/shared-calls.ts`).
 */
import { CardumenError, isCardumenError, restated } from '../../../base/cardumen-error.ts'
import { decodeCopy, encode } from '../../../base/codec/codec.ts'
import type { Signal } from '../../../base/signal.ts'
import { asRead } from '../../../kernel/engine-rows.ts'
import { inUseMark } from '../../../kernel/ports/server-rows.ts'
import type { Engine } from '../../../platform/engine.ts'
import { childKeyTaken, outcomeOfCancellation } from '../../model/execution-messages.ts'
import type { Arrival, Entry } from '../../model/journal.ts'
import { keepsFailures, type Retention, retentionFor, retentionTimesOf } from '../../model/run-retention.ts'
import { rowNameOf } from '../../../platform/run-store.ts'
import { encodeRow } from '../../../core/store/row-formats.ts'
import { childKeyIn, idOf, outcomeKeyOf } from '../../journal/entries.ts'
import { JournalView } from '../../journal/journal-view.ts'
import { isRetriedCall } from '../../journal/retried-records.ts'
import { startedForksOf } from '../state/fork-notes.ts'
import { underNameOf } from '../code/module-moves.ts'
import type { Starts } from './run-creation.ts'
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
} from '../state/run-transactions.ts'
import { withNotes } from '../decide/owner-decisions.ts'
import { type Claim, isOver, type RunStores, vacate, withInstance } from './key-reuse.ts'
import {
  inboxAmong,
  inboxPrefix,
  partsBelow,
  readableJournal,
  readPart,
  childrenPart,
  sentPrefix,
} from '../state/run-parts.ts'
import {
  cancelItem,
  deadlineMsOf,
  type EndedState,
  endOf,
  hasEnded,
  type InboxItem,
  isUntouched,
  laterKeyOf,
  outcomeIdOf,
  readableRunOf,
  readRun,
  runIdOf,
  type RunRow,
  type RunSpec,
  type StoredRun,
  unlessUnreadable,
} from '../state/rows.ts'
import { tagsBelow, tagsOf } from '../state/inherited-tags.ts'
import { canBorrow, lendersBelow, withLenders } from '../state/lenders.ts'
import { lineageBelow } from '../state/run-ancestors.ts'
import { isSameCall, isSameFunction } from '../state/same-call.ts'
import { sealOf } from '../state/seals.ts'
import { isChildOf, movedParentOf } from '../state/moved-runs.ts'
import { settingAsideOf } from '../state/set-aside.ts'
import { awaitingOf, removalOfCall, sharedCallKeyOf, sharedCallsFeature } from '../state/shared-calls.ts'
import { mayStayForParent } from '../state/kept-failures.ts'
import { enter } from '../state/transitions.ts'

type ChildEntry = Extract<Entry, { kind: 'child' }>

/** Facts about the run that already has a child's key. */
interface ExistingChild {
  /** The existing run was started by the same parent. */
  readonly isOwn: boolean
  /**
   * The existing run calls the same function. It also has the same arguments and carried value, unless the step has
   * `onConflict: 'use-existing'`.
   */
  readonly fits: boolean
  /** The step has `onConflict: 'use-existing'`, and the run has no parent whose cancellation or undo could reach it. */
  readonly isShared: boolean
  readonly end: EndedState | undefined
  /** The step is repeated by a retry of the parent, and a retry of the shared child would need no `force`. */
  readonly isRetried?: boolean
  /** A fork has taken over the child's work, so a further call must not repeat it. */
  readonly isForked?: boolean
}

/**
 * What a step does about a run that already has its child's key:
 * - `leave`: nothing, since the step does not await the child.
 * - `await`: it waits for that run.
 * - `retry`: it retries that run, and waits for it.
 * - `report`: the step gets this outcome at once.
 * - `stop`: the start is refused. No step awaits the error, so the parent stops.
 */
type ChildDecision =
  | { readonly kind: 'leave' | 'await' | 'retry' }
  | { readonly kind: 'report'; readonly end: EndedState }
  | { readonly kind: 'stop'; readonly error: Error }

/** Decides what to do when a run already has the child's key. Workers and tests share this decision. */
export function decideChild(parent: string, entry: ChildEntry, existing: ExistingChild): ChildDecision {
  const { end, isShared } = existing
  const awaits = entry.type === 'call'
  // A child that is not shared reports to only one step of one parent. Another step can use it only if it need not wait
  // for the outcome.
  const needsNoWait = entry.isKeyChosen === true && (!awaits || end?.kind === 'done')
  const isOwn = existing.isOwn && entry.callNumber === undefined
  if (!(isShared || isOwn || needsNoWait) || !existing.fits) {
    const error = childKeyTaken(parent, entry)
    if (!awaits) return { kind: 'stop', error }
    return { kind: 'report', end: enter.ended('abort', entry.atMs, { kind: 'failed', value: encode(error) }) }
  }
  if (!awaits) return { kind: 'leave' }
  if (end === undefined) return { kind: 'await' }
  if (isShared)
    return end.kind === 'failed' && existing.isRetried === true ? { kind: 'retry' } : { kind: 'report', end }
  const isFinal = end.kind === 'done' || end.mayBeUndone === true || existing.isForked === true
  return isFinal ? { kind: 'report', end } : { kind: 'retry' }
}

/**
 * An awaited child that fails or is cancelled is kept at least as long as a failed parent. A retry of the parent must
 * find the child, which may have undone its steps.
 */
export function retentionOfChild(
  parent: Retention,
  { type, retention = parent }: Pick<ChildEntry, 'type' | 'retention'>,
): Retention {
  if (type !== 'call') return retentionFor(retentionTimesOf(retention))
  const leastMs = retentionTimesOf(parent).failed
  const times = { ...retentionTimesOf(retention), keepsFailures: keepsFailures(parent) }
  return retentionFor(times, { failed: leastMs, cancelled: leastMs })
}

/**
 * The child's carried value (the caller's context, such as a tenant): the step's own, or else the parent's. An empty
 * value in the entry means that the child carries none.
 */
export function carriedByChild(inherited: Uint8Array | undefined, { settings }: ChildEntry): Uint8Array | undefined {
  return settings?.carried?.length === 0 ? undefined : (settings?.carried ?? inherited)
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

/** A shared child's end as a parent sees it: without the fields about its undos, for which no parent is responsible. */
export function asShared({ hasOpenUndos: _hasOpenUndos, keepsResults: _keepsResults, ...end }: EndedState): EndedState {
  return end
}

type ChildStores = RunStores & { readonly starts: Starts; readonly closed: Signal }

interface Parent extends StoredRun {
  readonly isSealed: boolean
  /** See `ExistingChild.isRetried`. */
  retries(entry: ChildEntry, child: StoredRun): Promise<boolean>
}

/** A `child` entry, and the run that it would create. */
interface WantedChild {
  readonly entry: ChildEntry
  readonly spec: RunSpec
  readonly usesExisting: boolean
}

/**
 * The change to commit with a `child` entry. The child may already exist if it is shared, or if the parent is being retried
 * or reuses the key of a removed run. A failed child is then retried too, unless it has cleaned up.
 * @param asNew - skips reading the child. The change then fails if the child exists.
 * @throws CardumenError `option-invalid` or `run-exists` if another run has the key and no step awaits the outcome.
 */
export async function startOfChild(
  stores: ChildStores,
  parent: Parent,
  entry: ChildEntry,
  asNew?: { readonly claim: ClaimRun | undefined },
): Promise<RunChange> {
  const { key, functionName, value, type, atMs, settings, deadlineMs = Infinity, isKeyChosen = false } = entry
  const { module = parent.row.module, traceContext = parent.row.traceContext } = entry
  const { isOfHandler } = parent.row
  const carried = carriedByChild(parent.row.carried, entry)
  const retention = retentionOfChild(parent.row, { ...entry, type: 'start' })
  const resolved = settings && (await stores.starts.resolve(settings, stores.closed))
  const given = { module, functionName, input: value, deadlineMs, ...retention, traceContext, ...resolved, carried }
  const { template, check, onConflict } = await stores.starts.declared(
    given,
    false,
    isKeyChosen ? 'own' : 'provisional',
  )
  const usesExisting = isKeyChosen && (entry.onConflict ?? onConflict) === 'use-existing'
  const kept = retentionOfChild(parent.row, { type: usesExisting ? 'start' : type, retention: template })
  const { retentionMs, retentionByOutcome } = kept
  const startId = usesExisting ? stores.starts.planner.drawKey() : undefined
  const lenders = lendersBelow(parent, key)
  const tagged = tagsOf(usesExisting ? [] : tagsBelow(parent.row), template.tags)
  const input = await stores.contents.store(value, rowNameOf(key), undefined, tagged.tags)
  const spec = {
    ...stores.starts.specOf({ ...template, retentionMs, retentionByOutcome }, input, atMs, startId),
    ...tagged,
    ...(usesExisting
      ? ({ isShared: true } as const)
      : { parent: linkOf(parent, entry), lineage: lineageBelow(parent) }),
    ...(lenders && { lenders }),
    ...(isOfHandler && { isOfHandler }),
  }
  const wanted = { entry, spec, usesExisting }
  const child = asNew === undefined ? await readRun(stores.engine, key) : undefined
  if (child !== undefined && !(await isReplaced(stores.engine, child.row, parent, entry)))
    return together(check, await useOfExisting(stores, parent, wanted, await underLaterKey(stores.engine, child)))
  const claim: Claim = { key, startId }
  if (child !== undefined) await vacate(stores, child, claim, atMs)
  const first = firstRow(withInstance(spec, claim))
  const { pin } = parent.row
  // The child inherits the version that its parent is pinned to, since newer code may no longer have its function.
  const row = pin !== undefined && module === parent.row.module ? { ...first, pin } : first
  if (parent.isSealed && !usesExisting) return together(check, startBelowSeal(key, row))
  const claimed = type === 'call' && row.state.kind === 'ready' ? await asNew?.claim?.(key, row) : undefined
  const start = together(check, startOf(key, claimed ?? row))
  if (type !== 'call') return start
  if (usesExisting) return together(start, await sharedCallOf(stores, parent, entry, { key, row }))
  return child === undefined ? start : together(start, withoutSharedCall(parent, entry))
}

function linkOf(parent: StoredRun, { type, isKeyChosen }: ChildEntry): RunSpec['parent'] {
  const { key, row } = parent
  const awaits = type === 'call'
  const deadlineAtMs = Math.min(row.deadlineAtMs ?? Infinity, row.parent?.deadlineAtMs ?? Infinity)
  return {
    key,
    awaits,
    id: runIdOf(row),
    ...(isKeyChosen && { isKeyChosen }),
    ...(awaits && deadlineAtMs < Infinity && { deadlineAtMs }),
  }
}

/** If the run has since moved to the key that its arguments give (`../execute/late-key.ts`), returns the run there. */
export async function underLaterKey(engine: Engine, run: StoredRun): Promise<StoredRun> {
  const key = laterKeyOf(run.row)
  return key === undefined ? run : ((await readRun(engine, key)) ?? run)
}

/** The run that a call with this key awaits. Undefined if it is missing or unreadable. */
export async function readCalledRun(engine: Engine, key: string): Promise<StoredRun | undefined> {
  return await readRun(engine, key)
    .then((run) => run && underLaterKey(engine, run))
    .catch(unlessUnreadable)
}

async function useOfExisting(
  stores: ChildStores,
  parent: Parent,
  { entry, spec, usesExisting }: WantedChild,
  child: StoredRun,
): Promise<RunChange> {
  const { type, atMs } = entry
  const { row } = child
  const end = endOf(row)
  const isOwn = row.startId === undefined && (row.parent === undefined || isChildOf(row, parent))
  // A child reports its outcome under its own key. If the step knows it by a former key, the outcome is delivered like
  // that of a shared child.
  const isRenamed = isOwn && child.key !== entry.key
  const isShared = usesExisting && (row.parent === undefined || isRenamed)
  const call = await underNameOf(stores.engine, row, spec)
  // If the key was derived from the step, only this step can have started the child. So the carried value is not
  // compared; the middleware may give another by now.
  const compared = entry.isKeyChosen === true ? call : { ...call, carried: row.carried }
  const fits = usesExisting ? isSameFunction(row, call) : await isSameCall(stores.contents, row, compared)
  const isRetried = isShared && type === 'call' && row.state.kind === 'failed' && (await parent.retries(entry, child))
  const isForked = !isShared && end !== undefined && (await isForkedFor(stores.engine, parent, entry, child))
  const decision = decideChild(parent.key, entry, { isOwn, fits, isShared, end, isRetried, isForked })
  if (decision.kind === 'stop') throw decision.error
  if (decision.kind === 'leave') return noChange
  if (decision.kind === 'report') {
    const reported = usesExisting ? asShared(decision.end) : decision.end
    const source = isOwn || (isShared && fits) ? row : undefined
    const outcome = await outcomeFor(stores, parent, outcomeKeyOf(entry), reported, source)
    return together(outcome, withoutSharedCall(parent, entry))
  }
  const deadlineMs = (spec.deadlineAtMs ?? Infinity) - atMs
  const lent = spec.lenders && { lenders: withLenders(row, spec.lenders) }
  if (isShared || isRenamed) {
    // Without a deadline from this step, a retry keeps the child's own, which another run's start may have set.
    const terms = {
      skipsUnasked: false,
      deadlineMs: deadlineMs < Infinity ? deadlineMs : deadlineMsOf(row),
    }
    const awaiting = lent !== undefined && canBorrow(child) ? updateOf(child, lent) : whileUnended(child)
    const condition =
      decision.kind === 'retry' ? retryOf({ ...child, row: { ...row, ...lent } }, atMs, terms) : awaiting
    return together(condition, await sharedCallOf(stores, parent, entry, child))
  }
  const link = linkOf(parent, entry)
  if (decision.kind === 'retry') {
    const retried = { ...child, row: { ...row, ...lent, parent: link } }
    return retryOf(retried, atMs, { skipsUnasked: false, deadlineMs })
  }
  if (row.parent?.awaits === true) return unchanged(child)
  // After this write, the child's current owner can no longer commit, so the child must be claimed again.
  return updateOf(child, { ...lent, parent: link, state: enter.ready('requeue', atMs) })
}

/** A retry of the parent has already checked the forks of its children, or an operator has overruled that. */
async function isForkedFor(engine: Engine, parent: StoredRun, call: ChildEntry, child: StoredRun): Promise<boolean> {
  if (child.row.state.kind === 'done' || (await startedForksOf(engine, child)).keys.length === 0) return false
  return !isRetriedCall(await readableJournal(engine, parent), call)
}

/** Fails if the run has ended since it was read. It does not conflict with the commits of the run's steps. */
function whileUnended(run: StoredRun): RunChange {
  const { state } = run.row
  return state.kind === 'running' ? changeOfRun({ key: run.key, ifOwner: state.owner }) : unchanged(run)
}

async function sharedCallOf(
  { engine, starts }: ChildStores,
  parent: StoredRun,
  entry: ChildEntry,
  child: Pick<StoredRun, 'key' | 'row'>,
): Promise<RunChange> {
  // Write the mark separately. One commit may have several calls, and must not write a key twice.
  if (!starts.hasSharedCalls) await engine.transact({ then: [inUseMark(sharedCallsFeature)] })
  return awaitingOf(parent, outcomeKeyOf(entry), child)
}

/** An earlier call that the run has abandoned, as by `step.continueAs`, must not give its outcome to this one. */
function withoutSharedCall(parent: StoredRun, entry: ChildEntry): RunChange {
  return entry.isKeyChosen === true ? removalOfCall(sharedCallKeyOf(parent, outcomeKeyOf(entry))) : noChange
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
  if (mayStayForParent(child) && isChildOf(child, parent) && !isOfEarlierParent(child, parent)) return false
  if (isKeyChosen === true) return isOver(child, atMs)
  if (isOfEarlierParent(child, parent)) return isOver(child, atMs, ['ended'])
  if (!isOver(child, atMs)) return false
  // A child that has undone steps is continued even after its retention. A new run would reuse the idempotency keys of
  // those steps, since only the old journal says which are used up.
  const isRetried = isChildOf(child, parent) && child.state.kind !== 'done' && child.isBeingRemoved !== true
  return !(isRetried && (await mayHaveUndone(engine, key, child)))
}

/** Whether the child was started by an earlier run with the key of `parent`. Older links have no `id`. */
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
  const item = await outcomeItemOf(stores, row.parent.key, parent?.row.tags, key, end, row)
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
  return (outcomes ?? []).flatMap((item) =>
    item.kind === 'child' && item.hasUndone === true ? childKeyIn(item.key) : [],
  )
}

/**
 * Touches the parent's part `journal/children` if the child ends after its parent, or with open undos. This fails a
 * concurrent forced end of the parent, or a move of it to another key, which must then read the inbox again.
 */
async function noteOfEndedChild(engine: Engine, parent: StoredRun, key: string, end: EndedState): Promise<RunChange> {
  const isLate = hasEnded(parent.row.state)
  if (!isLate && end.hasOpenUndos !== true) return noChange
  const note = changeOfRun({ key: parent.key, parts: [{ name: childrenPart, value: encodeRow([]) }] })
  return isLate && end.hasOpenUndos === true ? together(note, await owingForChild(engine, parent, key, end.atMs)) : note
}

/** A child may succeed after its parent has failed. The parent then owes the undos of that child's steps. */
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
    const child = await readCalledRun(engine, key)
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
    const child = await readCalledRun(engine, key)
    if (child === undefined || !isChildOf(child.row, parent)) continue
    if (role === 'thrown' || child.row.state.kind !== 'done') yield child
  }
}

/** @param key - the `outcomeKeyOf` the call. */
export async function cancellationOfChild(
  stores: RunStores,
  parent: StoredRun,
  key: string,
  nowMs: number,
): Promise<RunChange> {
  const child = await readCalledRun(stores.engine, key)
  if (child === undefined || !isChildOf(child.row, parent)) return await endOfSharedCall(stores, parent, key, nowMs)
  return hasEnded(child.row.state) ? noChange : await cancellationOf(stores, child, nowMs)
}

/** A child with nothing to clean up ends at once, because its parent is waiting and its queue may be paused. */
export async function cancellationOf(stores: RunStores, child: StoredRun, nowMs: number): Promise<RunChange> {
  const { key } = child
  if (child.row.state.kind === 'running' || !isUntouched(child.row) || child.row.earlierUndos !== undefined)
    return deliveryOf(child, cancelItem, nowMs)
  const state = enter.ended('abort', nowMs, outcomeOfCancellation(key, 'cancelled'))
  return together(updateOf(child, { state }), await reportToParent(stores, key, child.row, state))
}

/**
 * Cancels a parent's call of a shared child. The child itself keeps running. To the parent it looks like a child that
 * was cancelled, and that another call would continue.
 */
async function endOfSharedCall(
  stores: RunStores,
  parent: StoredRun,
  outcomeKey: string,
  nowMs: number,
): Promise<RunChange> {
  const key = sharedCallKeyOf(parent, outcomeKey)
  const call = await stores.engine.get(key)
  if (call === undefined) return noChange
  const message = `The call of the run ${JSON.stringify(childKeyIn(outcomeKey))} was cancelled. That run is shared, and goes on.`
  const value = encode(new CardumenError('cancelled', message, { executed: 'unknown' }))
  const outcome = await outcomeFor(
    stores,
    parent,
    outcomeKey,
    enter.ended('abort', nowMs, { kind: 'cancelled', value }),
  )
  return together({ conditions: [asRead(key, call)], then: [] }, removalOfCall(key), outcome)
}

/** The change that gives one call the outcome of its shared child. @param child - unset if it has been removed. */
export async function sharedOutcomeFor(
  stores: RunStores,
  parent: StoredRun,
  outcomeKey: string,
  end: EndedState,
  child: RunRow | undefined,
): Promise<RunChange> {
  const shared = asShared(end)
  const note = await noteOfEndedChild(stores.engine, parent, outcomeKey, shared)
  return together(await outcomeFor(stores, parent, outcomeKey, shared, child), note)
}

export async function outcomeFor(
  stores: RunStores,
  parent: StoredRun,
  key: string,
  end: EndedState,
  child?: RunRow,
): Promise<RunChange> {
  return deliveryOf(parent, await outcomeItemOf(stores, parent.key, parent.row.tags, key, end, child), end.atMs)
}

async function outcomeItemOf(
  stores: RunStores,
  parent: string,
  parentTags: RunRow['tags'],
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
  const value = await stores.contents.store(bytes, rowNameOf(parent, inboxPrefix + id), undefined, parentTags)
  const hasUndone =
    end.kind !== 'done' && child !== undefined && (await mayHaveUndone(stores.engine, childKeyIn(key), child))
  return { ...reportOf(key, end), ...(hasUndone && { hasUndone }), value }
}
