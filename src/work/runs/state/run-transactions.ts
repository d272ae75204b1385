/**
 * Builds the writes that take a run through its life: starting it, updating its row, delivering to its inbox, retrying
 * it, and so on. Nothing here talks to the engine. Each write is returned as a `RunChange`, the conditions and
 * operations of a transaction, so that a caller can combine several with `together` and commit them atomically.
 *
 * Concurrency control is optimistic. A change usually requires that the run still has the version that was read. If a
 * condition fails, the writer reads the run again and builds a new change.
 *
 * A run's *owner* is the worker that has claimed it. Its *parts* are values stored beside its row, such as the items of
 * its *inbox*. `workOff` executes runs for a limited time. The first argument of `enter.ready` and its siblings names
 * the transition (`transitions.ts`).
 */
import { CardumenError } from '../../../base/cardumen-error.ts'
import { encode } from '../../../base/codec/codec.ts'
import type { Address } from '../../../base/identifiers.ts'
import type { Condition, Operation } from '../../../platform/engine.ts'
import { retentionFor } from '../../model/run-retention.ts'
import { operationsOf, type PartWrite, rowNameOf, type RunPart, type RunWrite } from '../../../platform/run-store.ts'
import { encodeRow } from '../../../core/store/row-formats.ts'
import { referenceConditions } from '../../../core/contents/interface.ts'
import { mayBeginUnrecorded } from './crash-counts.ts'
import { putOf } from './run-facts.ts'
import { bellPart, cancelPart, inboxPrefix, sealPart } from './run-parts.ts'
import {
  deadlineMsOf,
  emptyRow,
  hasEnded,
  type InboxItem,
  isUntouched,
  journalEndOf,
  notificationPrefixOf,
  type RunRow,
  type RunSpec,
  type StoredRun,
  type StoredState,
} from './rows.ts'
import { checkTransition, enter } from './transitions.ts'

export interface RunChange {
  readonly conditions: readonly Condition[]
  readonly then: readonly Operation[]
  readonly runs?: readonly RunWrite[] | undefined
}

/**
 * Offers this member a run that its transaction would make ready. If the member takes the run, resolves to the row to
 * write instead, which names the member as the owner.
 * @param item - the inbox item that wakes the run; unset for a new run. With an item, the transaction must fail if the
 * run has been sent another message meanwhile.
 */
export type ClaimRun = (key: string, row: RunRow, item?: InboxItem) => Promise<RunRow | undefined>

export const noChange: RunChange = { conditions: [], then: [] }
const unfinishedCopyKeptMs = 3_600_000
const empty = new Uint8Array(0)

export function together(...changes: readonly RunChange[]): RunChange {
  const conditions: Condition[] = []
  const then: Operation[] = []
  const runs = new Map<string, RunWrite>()
  for (const change of changes) {
    conditions.push(...change.conditions)
    then.push(...change.then)
    for (const write of change.runs ?? []) {
      const earlier = runs.get(write.key)
      runs.set(write.key, earlier === undefined ? write : merged(earlier, write))
    }
  }
  return runs.size === 0 ? { conditions, then } : { conditions, then, runs: [...runs.values()] }
}

/** Two writes of one run, as one. If they were decided on different versions, the older makes the write fail. */
function merged(first: RunWrite, second: RunWrite): RunWrite {
  const versions = [first.ifVersion, second.ifVersion].filter((version) => version !== undefined)
  const parts = new Map([...(first.parts ?? []), ...(second.parts ?? [])].map((part) => [part.name, part]))
  return {
    key: first.key,
    ifVersion: versions.length === 0 ? undefined : Math.min(...versions),
    ifOwner: first.ifOwner ?? second.ifOwner,
    ifParts: [...(first.ifParts ?? []), ...(second.ifParts ?? [])],
    put: second.put === undefined ? first.put : { ...second.put, input: second.put.input ?? first.put?.input },
    parts: parts.size === 0 ? undefined : [...parts.values()],
    removes: first.removes ?? second.removes,
  }
}

export function changeOfRun(write: RunWrite): RunChange {
  return { conditions: [], then: [], runs: [write] }
}

/** What the change counts towards the limit of a transaction. */
export function operationCountOf({ then, runs = [] }: RunChange): number {
  return runs.reduce((sum, write) => sum + operationsOf(write), then.length)
}

/** The size of the values that the change writes. */
export function writtenBytesOf({ then, runs = [] }: RunChange): number {
  let sizeBytes = 0
  for (const write of then) if (write.kind === 'put') sizeBytes += write.value.length
  for (const { put, parts = [] } of runs) {
    sizeBytes += (put?.details.length ?? 0) + (put?.input?.length ?? 0)
    for (const { value } of parts) sizeBytes += value?.length ?? 0
  }
  return sizeBytes
}

/** The row of a new run, which is ready, or waits for its delay. */
export function firstRow(spec: RunSpec): RunRow {
  const { startedAtMs, delayMs } = spec
  const state =
    delayMs === undefined ? enter.ready('start', startedAtMs) : delayedState(spec, startedAtMs + delayMs, 'start')
  return Object.assign(emptyRow(spec, spec.input, spec.retentionMs, state), spec)
}

/**
 * A placeholder row that reserves a key while a journal is copied to it, as for a fork. No worker executes it, and it
 * expires by itself if the copying process crashes.
 */
export function reservedRow(row: RunRow, nowMs: number): RunRow {
  const value = encode(new CardumenError('cancelled', 'The records of this run have not all been copied.'))
  return {
    ...row,
    state: enter.ended('reserve', nowMs, { kind: 'cancelled', value }),
    job: undefined,
    formerJob: undefined,
    retentionMs: unfinishedCopyKeptMs,
    retentionByOutcome: undefined,
    isBeingRemoved: true,
  }
}

/**
 * The state of a run that its owner could not finish.
 * @param needsMs - the time that a call of `workOff` must have left for it.
 */
export function interruptedState(
  { state, startedAtMs }: Pick<RunRow, 'state' | 'startedAtMs'>,
  needsMs?: number,
): StoredState {
  const sinceMs = 'sinceMs' in state ? state.sinceMs : startedAtMs
  return enter.ready('release', sinceMs, { isInterrupted: true, ...(needsMs !== undefined && { needsMs }) })
}

/**
 * The row with which a worker gives back a run that it has prefetched (`claimAhead`). The run keeps its position in its
 * queue.
 * @param written - the row as it was before the claim.
 */
export function unclaimedRow({ row }: StoredRun, written: RunRow): RunRow {
  const { state } = written
  const sinceMs = ('sinceMs' in row.state ? row.state.sinceMs : undefined) ?? row.startedAtMs
  const details = 'isInterrupted' in state ? { isInterrupted: state.isInterrupted } : undefined
  return { ...row, versions: written.versions, state: enter.ready('release', sinceMs, details) }
}

/**
 * Like `unclaimedRow`, if the worker that prefetched the run has died. The run may then have begun. The crash is not
 * counted against it, and `wasSpared` notes that, so that this happens only once.
 */
export function afterLostClaimAhead(run: StoredRun, written: RunRow): RunRow {
  const { row } = run
  const unclaimed = unclaimedRow(run, written)
  return mayBeginUnrecorded(row) ? { ...unclaimed, versions: row.versions, wasSpared: true } : unclaimed
}

/** The state of a delayed run. Messages do not end the delay, but the run's deadline does. */
export function delayedState(
  { deadlineAtMs = Infinity }: Pick<RunSpec, 'deadlineAtMs'>,
  untilMs: number,
  by: 'start' | 'delay' = 'delay',
): StoredState {
  return enter.waiting(by, Math.ceil(Math.min(untilMs, deadlineAtMs)))
}

/** Fails if the key is in use. */
export function startOf(key: string, row: RunRow): RunChange {
  checkTransition(undefined, row.state)
  const put = putOf(withRetentionOfState(row))
  return { conditions: referenceConditions(row.input, rowNameOf(key)), then: [], runs: [{ key, ifVersion: 0, put }] }
}

/** Replaces the run's row, unless it has changed since it was read. */
export function writeOf({ key, row: before, version }: StoredRun, next: RunRow): RunWrite {
  if (before.state === next.state) return { key, ifVersion: version, put: putOf(next, before) }
  checkTransition(before.state, next.state)
  return { key, ifVersion: version, put: putOf(withRetentionOfState(next), before) }
}

/** Sets `retentionMs` for the run's state. */
function withRetentionOfState(row: RunRow): RunRow {
  const { retentionByOutcome: times, state } = row
  if (times === undefined) return row
  return { ...row, retentionMs: hasEnded(state) ? times[state.kind] : retentionFor(times).retentionMs }
}

/**
 * Changes fields of the row, and fails if the run has changed since it was read. If a worker is executing the run, its
 * next write fails after this, so the row also notes that its steps were interrupted.
 */
export function updateOf(run: StoredRun, fields: Partial<RunRow>): RunChange {
  const row = run.row.state.kind === 'running' ? asCutOff({ ...run.row, ...fields }) : { ...run.row, ...fields }
  return changeOfRun(writeOf(run, row))
}

/**
 * The row after an execution that has ended without a report. `cutOffAt` tells the next execution that a step may have
 * begun without leaving a record.
 */
export function asCutOff(row: RunRow): RunRow {
  return isUntouched(row) ? row : { ...row, cutOffAt: journalEndOf(row) }
}

/**
 * The fields that take a job out of its queue to clean up. The job is then claimed like any other run, regardless of
 * the queue's limits. `delayMs` is set so that the run still counts as a job.
 */
export function outOfQueue({ job, delayMs = 0 }: RunRow): Partial<RunRow> {
  return job === undefined ? {} : { job: undefined, formerJob: job, delayMs }
}

/** Makes a run without an owner ready to clean up. */
export function readyToCleanUp(run: StoredRun, nowMs: number): RunChange {
  return updateOf(run, { ...outOfQueue(run.row), state: enter.ready('requeue', nowMs) })
}

/** What a retry was asked with. Its journal entry has these fields, except `deadlineMs`. */
export interface RetryMode {
  /** A new deadline, counted from the retry. Infinity removes the deadline. */
  readonly deadlineMs?: number | undefined
  readonly skipsUnasked: boolean
}

/** The deadline of a retried run. Without a new one, a deadline that has passed no longer applies. */
export function deadlineAfterRetry(row: RunRow, atMs: number, deadlineMs: number | undefined): Partial<RunRow> {
  if (deadlineMs === undefined)
    return (row.deadlineAtMs ?? Infinity) > atMs ? {} : { deadlineAtMs: undefined, deadlineMs: deadlineMsOf(row) }
  // If the run has yet to get its function's defaults, they must not replace this deadline.
  const given = row.given && [...new Set([...row.given, 'deadlineMs'])]
  if (deadlineMs === Infinity) return { deadlineAtMs: undefined, deadlineMs: undefined, given }
  return { deadlineAtMs: atMs + deadlineMs, deadlineMs, given }
}

/**
 * Continues a run that has failed, was cancelled or is stopped. It appends an entry `retried`, after which a replay
 * repeats what has failed. It forgets what the last try has left: the counts of crashes and failures, the code that did
 * not fit, the owed undos, and any request to cancel. A job that had left its queue to clean up (`formerJob`) returns
 * to it.
 */
export function retryOf(
  run: StoredRun,
  atMs: number,
  { deadlineMs, ...mode }: RetryMode = { skipsUnasked: false },
): RunChange {
  const { tail, formerJob } = run.row
  const retry = updateOf(run, {
    state: enter.ready('retry', atMs),
    tail: [...tail, { kind: 'retried', atMs, ...mode }],
    ...deadlineAfterRetry(run.row, atMs, deadlineMs),
    losses: 0,
    cutOffs: undefined,
    failures: undefined,
    misfits: undefined,
    referredTo: undefined,
    unfinished: undefined,
    obstructedAtMs: undefined,
    owedUndos: undefined,
    seeksUndo: undefined,
    ...(run.row.keepsSlot === true && { keepsSlot: false }),
    ...(formerJob && { job: formerJob, formerJob: undefined }),
  })
  return together(retry, changeOfRun({ key: run.key, parts: [{ name: cancelPart }, { name: sealPart }] }))
}

/**
 * Puts an item into the inbox, and wakes the run if it is waiting for that item. For a running run, the only condition
 * is that its owner stays the same, so a sender does not conflict with the commits of steps. Otherwise a request to
 * cancel makes a stopped run or a queued job ready to clean up. A run that only a timer has woken is made ready for
 * every worker, whatever its clock. A message wakes a run that awaits its name, and any other item wakes any waiting
 * run.
 * @param claimed - the row to write if this member claims the woken run.
 */
export function deliveryOf(run: StoredRun, item: InboxItem, nowMs: number, claimed?: RunRow): RunChange {
  const { state } = run.row
  const put = changeOfRun({ key: run.key, parts: [inboxWriteOf(item)] })
  if (state.kind === 'running') return together(put, notificationOf(run.key, state.owner))
  if (item.kind === 'cancel' && (state.kind === 'stopped' || (run.row.job !== undefined && !hasEnded(state))))
    return together(put, readyToCleanUp(run, nowMs))
  if (state.kind === 'ready' && state.isTimed === true)
    return together(put, updateOf(run, { state: enter.ready('requeue', state.sinceMs) }))
  const wakes = item.kind === 'message' ? awaitsMessage(state, item.name) : state.kind === 'waiting'
  return together(put, wakes ? updateOf(run, claimed ?? { state: enter.ready('wake', nowMs) }) : unchanged(run))
}

export function inboxWriteOf(item: InboxItem): PartWrite {
  return { name: inboxPrefix + item.id, value: encodeRow(item) }
}

/** Tells the owner to read the run's inbox again. Fails if the run no longer has that owner. */
export function notificationOf(key: string, owner: Address): RunChange {
  return {
    conditions: [],
    runs: [{ key, ifOwner: owner, parts: [{ name: bellPart, value: encodeRow([]) }] }],
    then: [{ kind: 'put', key: notificationPrefixOf(owner) + key, value: empty }],
  }
}

export function awaitsMessage(state: StoredState, name: string): boolean {
  return state.kind === 'waiting' && (state.messages?.includes(name) ?? true)
}

/** Fails if the run has changed since it was read. */
export function unchanged({ key, version }: Pick<StoredRun, 'key' | 'version'>): RunChange {
  return changeOfRun({ key, ifVersion: version })
}

/** Fails if the part has changed since it was read. */
export function partUnchanged(key: string, name: string, read: RunPart | undefined): RunChange {
  return changeOfRun({ key, ifParts: [{ name, version: read?.version ?? 0 }] })
}
