/**
 * Encodes a run's row (`rows.ts`) for the run store, whenever the run is written. The store does not understand rows,
 * and keeps three things for each run:
 *
 * - The *facts* are the fields that it can see, such as the state, the queue and the due time. It uses them to choose
 *   the runs for a worker's claim, and to answer queries.
 * - The *details* are the rest of the row, as opaque bytes.
 * - The *input* has the arguments. It is separate, so that they are not written again at every step.
 */
import { priorityOf } from '../../model/job-options.ts'
import type { RunFacts, RunPut } from '../../../platform/run-store.ts'
import { encodeRow } from '../../../core/store/row-formats.ts'
import { isSuspect } from './crash-counts.ts'
import { failureTextOf, shortLine } from './run-failure-text.ts'
import { isKeptFailure, mayStayForParent } from './kept-failures.ts'
import { lenderOf } from './lenders.ts'
import {
  hasEnded,
  isFinished,
  isUntouched,
  type PackedDetails,
  type PackedInput,
  type PackedState,
  pinOf,
  type RunRow,
  stateCodes,
  type StoredState,
} from './rows.ts'
import { lastTurnRoute, routeOfNeed } from './short-life.ts'

/** A higher number goes later, so this priority is behind all others. */
const lastPriority = 255

/** The fields that are stored as facts, as the input, or by position. */
const unnamedFields: ReadonlySet<string> = new Set<keyof RunRow>([
  'module',
  'functionName',
  'startedAtMs',
  'job',
  'formerJob',
  'keepsSlot',
  'keepsPlace',
  'tags',
  'input',
  'retentionMs',
  'state',
  'versions',
  'pages',
  'tail',
  'received',
  'losses',
  'startId',
  'retries',
  'hasSteps',
  'recorded',
  'recordedBy',
  'skipsPlainSteps',
])

/** @param before - the row that is stored now. Its arguments are not written again. */
export function putOf(row: RunRow, before?: RunRow): RunPut {
  const { input, continuation } = row
  const isInputStored = before?.input === input && before.continuation?.input === continuation?.input
  const inputs: PackedInput = continuation === undefined ? [input] : [input, continuation.input]
  return { facts: factsOf(row), details: detailsOf(row), input: isInputStored ? undefined : encodeRow(inputs) }
}

/**
 * The commonest fields are stored by position, which saves their names. Their order is the stored format
 * (`PackedDetails`), and `RunRow` in `rows.ts` explains each.
 */
function detailsOf(row: RunRow): Uint8Array {
  const { retries, recorded } = row
  return encodeRow([
    row.retentionMs,
    packedState(row.state),
    row.versions,
    row.pages,
    row.tail,
    row.received,
    row.losses,
    namedFieldsOf(row),
    row.startId ?? null,
    retries ? [retries.attempts, retries.initialMs, retries.factor, retries.maxMs, retries.jitter ?? null] : null,
    row.hasSteps ?? null,
    recorded ? [recorded.atMs, recorded.members] : null,
    row.recordedBy ?? null,
    row.skipsPlainSteps ?? null,
  ] satisfies PackedDetails)
}

/** The fields that are not in `unnamedFields`, which are stored under their names. Null if the row has none. */
function namedFieldsOf(row: RunRow): Partial<RunRow> | null {
  // Destructuring with a rest pattern would cost as much as the encoding.
  let named: Record<string, unknown> | null = null
  for (const field in row) {
    const value = row[field as keyof RunRow]
    if (value === undefined || unnamedFields.has(field)) continue
    // An ended run drops its lenders. A shared child must not keep the key of a run that is later erased, and a retry
    // gets lenders again.
    if (field === 'lenders' && hasEnded(row.state)) continue
    named ??= {}
    named[field] = field === 'continuation' ? { ...row.continuation, input: undefined } : value
  }
  return named
}

/**
 * Uses the short form only if the state has no other fields. Counting them also preserves those that a later release
 * has added.
 */
function packedState(state: StoredState): PackedState {
  const count = Object.keys(state).length
  if (state.kind === 'ready' && count === 2) return [stateCodes.ready, state.sinceMs]
  if (state.kind === 'done' && count === 3) return [stateCodes.done, state.atMs, state.value]
  if (state.kind === 'running' && count === (state.sinceMs === undefined ? 2 : 3))
    return [stateCodes.running, state.sinceMs ?? null, state.owner]
  return state
}

/** Derives the facts from a row. Most are copies of its fields, and the comments below explain the others. */
function factsOf(row: RunRow): RunFacts {
  const { state, startedAtMs, failures } = row
  const job = row.job ?? row.formerJob
  const ready = state.kind === 'ready' ? state : undefined
  const flag = flagOf(row)
  return {
    // A run that only a timer has woken is stored as waiting, and the store makes it ready at its due time.
    state: state.kind === 'ready' && state.isTimed === true ? 'waiting' : state.kind,
    module: row.module,
    functionName: row.functionName,
    route: routeOf(row) || routeByTimeOf(state),
    queue: job?.queue ?? '',
    group: job?.group ?? '',
    // `ownPriority` is set while a run has been moved to the back for being too long (see `routeByTimeOf`).
    priority: ready?.ownPriority === undefined ? ownPriorityOf(row) : lastPriority,
    order: job?.order ?? 0,
    startedAtMs,
    atMs: hasEnded(state) ? state.atMs : startedAtMs,
    dueMs: dueMsOf(row),
    owner: state.kind === 'running' ? state.owner : undefined,
    isInterrupted: row.job !== undefined && hasPlace(row) ? true : undefined,
    // In a queue with `keepSlot`, a job counts towards the concurrency limit even while it waits.
    keepsSlot: row.keepsSlot === true && mayKeepSlot(row) ? true : undefined,
    // The *lender* is an ancestor that keeps a slot in the same queue, and lets this run use that slot.
    lender: flag === undefined && !isFinished(state) ? lenderOf(row) : undefined,
    // A cancelled job leaves its queue to clean up, and `formerJob` then replaces `job`. It is *exempt* from the
    // queue's limits.
    isExempt: job === row.job ? undefined : true,
    deadlineMs: unownedDeadlineOf(row),
    expiresMs: expiresMsOf(row),
    // The only version of the code that may execute the run, if it is pinned to one.
    pin: pinOf(row)?.version,
    tags: row.tags,
    flag,
    attempt: failures === undefined || failures.count === 0 ? undefined : failures.count + 1,
    failure: failureOf(row),
  }
}

/**
 * The run's *route*, a label that says which workers may claim it. Empty if any worker with the newest code may.
 * `referredTo` is the version or the worker to which another worker has passed the run.
 */
export function routeOf(row: RunRow): string {
  const route = row.referredTo ?? (row.pin === undefined ? '' : versionRouteOf(row.pin.version))
  return isSuspect(row) ? suspectRouteOf(route) : route
}

/**
 * The route of a run that was too long for a call of `system.workOff`, with which a worker runs for a limited time. If
 * it did not fit into the rest of a call, the route names the time that it needs (`needsMs`). If it did not fit into a
 * whole call, it gets `lastTurnRoute`, which is claimed after all other work.
 */
function routeByTimeOf(state: StoredState): string {
  if (state.kind !== 'ready') return ''
  if (state.ownPriority !== undefined) return lastTurnRoute
  return state.needsMs === undefined ? '' : routeOfNeed(state.needsMs)
}

/** The priority that the job was started with. */
export function ownPriorityOf({ job, formerJob }: RunRow): number {
  return priorityOf((job ?? formerJob)?.priority ?? 0)
}

/**
 * Whether the job keeps its position in its queue, so that later jobs do not overtake it. It does if it was interrupted
 * while it ran. It also does with `keepsPlace`, which is set while it waits for its next attempt in a queue or group
 * that runs one job at a time. A job that no live code fits (`isMisfit`) does not hold up the others.
 */
function hasPlace({ state, keepsPlace }: RunRow): boolean {
  if (state.kind === 'ready') return state.isInterrupted === true || keepsPlace === true
  return state.kind === 'waiting' && keepsPlace === true && Number.isFinite(state.wakeAtMs) && state.isMisfit !== true
}

/**
 * A run that has moved to another key gives up its slot while it awaits children. Those name its former key as their
 * lender (`lenders.ts`), so they could not borrow the slot.
 */
function mayKeepSlot({ state, movedFrom }: RunRow): boolean {
  return state.kind === 'waiting' && movedFrom !== undefined ? state.children === 0 : !isFinished(state)
}

export function versionRouteOf(version: string): string {
  return `version ${version}`
}

/**
 * A run that is suspected of crashing workers has a route of its own. A worker that cannot isolate another such run
 * (`../execute/trial.ts`) can then leave them out of its claims.
 */
export function suspectRouteOf(route: string): string {
  return `suspect ${route}`
}

/**
 * The run's deadline, if it could pass while no worker has the run, so that `../end/deadlines.ts` must enforce it. For
 * a run with steps, that is so only while it is stopped or in a queue. Otherwise it is ready, or wakes by its deadline.
 */
export function unownedDeadlineOf(row: RunRow): number | undefined {
  const { deadlineAtMs, state, job } = row
  if (deadlineAtMs === undefined || state.kind === 'running' || hasEnded(state)) return undefined
  return state.kind === 'stopped' || job !== undefined || isUntouched(row) ? ifFinite(deadlineAtMs) : undefined
}

/** When a waiting run wakes, or the time that orders a ready or running one among the others. */
function dueMsOf({ state, startedAtMs }: RunRow): number | undefined {
  if (state.kind === 'waiting') return ifFinite(state.wakeAtMs)
  return isFinished(state) ? undefined : (state.sinceMs ?? startedAtMs)
}

/**
 * When the store may delete the ended run. Never while it owes an *undo* (a callback that should have reversed a step),
 * or is a failure that is kept until something deals with it.
 */
function expiresMsOf(row: RunRow): number | undefined {
  const { state, owedUndos, retentionMs } = row
  return hasEnded(state) && owedUndos === undefined && !isKeptFailure(row)
    ? ifFinite(state.atMs + retentionMs)
    : undefined
}

/**
 * Marks the runs that a background task must be able to find:
 *
 * - `incompatible`: no live code fits the run's journal.
 * - `owing`: the run owes an undo.
 * - `triggered`: the run must be examined when it expires, instead of just being deleted. Either a *trigger* (a
 *   debounced or throttled start) has a row that points to it, or a retry of its parent may still need it.
 */
function flagOf(row: RunRow): RunFacts['flag'] {
  const { state, trigger, owedUndos } = row
  if ('isMisfit' in state) return 'incompatible'
  if (owedUndos !== undefined) return 'owing'
  return (trigger !== undefined && hasEnded(state)) || mayStayForParent(row) ? 'triggered' : undefined
}

/** The line of the run's latest error. */
export function failureOf({ state, failures }: RunRow): string | undefined {
  if (state.kind === 'failed') return failureTextOf(state.value)
  if (state.kind === 'stopped') return shortLine(state.message)
  return hasEnded(state) ? undefined : failures?.latest?.at(-1)?.failure
}

function ifFinite(ms: number | undefined): number | undefined {
  return Number.isFinite(ms) ? ms : undefined
}
