/**
 * The changes of a durable run, each as the conditions and operations of a transaction, so that several can be committed
 * together. If a condition fails, the writer reads the run again and builds a new change.
 */
import { sha256 } from '@noble/hashes/sha2.js'
import { toHex } from '../../../../base/bytes.ts'
import { unmarked } from '../../../../base/codec/buffer-marks.ts'
import type { Address } from '../../../../base/identifiers.ts'
import type { Condition, Operation } from '../../../../platform/engine.ts'
import { encodeRow } from '../../../../store/rows.ts'
import { heldConditions, isSameValue, type StoredValue } from '../../../contents/interface.ts'
import { endMarkOf } from './end-marks.ts'
import { jobKeyOf, jobRowOf } from './queue-rows.ts'
import {
  cancelItem,
  deadlineKeyOf,
  encodeRun,
  hasEnded,
  type InboxItem,
  inboxPrefixOf,
  incompatibleKeyOf,
  indexKeyOf,
  indexValueOf,
  isUntouched,
  journalEndOf,
  livePrefixOf,
  notificationPrefixOf,
  pinKeyOf,
  runKeyOf,
  type RunRow,
  type RunSpec,
  slotKeyOf,
  stateKeyOf,
  type StoredRun,
  type StoredState,
  tagKeysOf,
} from './rows.ts'
import { assert } from '../../../../base/assert.ts'
import { retentionFor } from '../../../../platform/run-retention.ts'
import { checkTransition, enter } from './transitions.ts'

export interface RunChange {
  readonly conditions: readonly Condition[]
  readonly then: readonly Operation[]
}

/**
 * Offers this member a run that its transaction would make ready. If the member takes the run, resolves to the row to
 * write instead, which names the member as the owner.
 * @param item - the inbox item that wakes the run; unset for a new run. With an item, the transaction must fail if the
 * run has been sent another message meanwhile.
 */
export type ClaimRun = (key: string, row: RunRow, item?: InboxItem) => Promise<RunRow | undefined>

export const noChange: RunChange = { conditions: [], then: [] }
const empty = new Uint8Array(0)
/** Arguments below this size stay in the row that watchers get: omitting them is not worth a second encoding. */
const omittedBytesMin = 512
const secondIndexes = [deadlineKeyOf, incompatibleKeyOf, slotKeyOf]

export function together(...changes: readonly RunChange[]): RunChange {
  const conditions: Condition[] = []
  const then: Operation[] = []
  for (const change of changes) {
    conditions.push(...change.conditions)
    then.push(...change.then)
  }
  return { conditions, then }
}

export function firstRow(spec: RunSpec): RunRow {
  const { startedAtMs, delayMs } = spec
  const state =
    delayMs === undefined ? enter.ready('start', startedAtMs) : delayedState(spec, startedAtMs + delayMs, 'start')
  return { state, versions: [], pages: 0, tail: [], received: 0, losses: 0, ...spec }
}

/** The state of a run that its owner could not finish. */
export function interruptedState({ state, startedAtMs }: Pick<RunRow, 'state' | 'startedAtMs'>): StoredState {
  const sinceMs = 'sinceMs' in state ? state.sinceMs : startedAtMs
  return enter.ready('release', sinceMs, { isInterrupted: true })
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
  const runKey = runKeyOf(key)
  return {
    conditions: [{ kind: 'absent', key: runKey }, ...heldConditions(row.input, runKey)],
    then: writesOf(key, undefined, row),
  }
}

export function isSameCall(left: RunSpec, right: RunSpec): boolean {
  const isSameFunction = left.module === right.module && left.functionName === right.functionName
  return isSameFunction && (isSameValue(left.input, right.input) || digestOf(left.input) === digestOf(right.input))
}

/** A Buffer equals a Uint8Array with the same bytes, which is how earlier releases stored it. */
function digestOf(input: StoredValue): string {
  return input instanceof Uint8Array ? toHex(sha256(unmarked(input))) : (input.unmarkedDigest ?? input.digest)
}

/**
 * Writes a run's row and keeps its index rows in step.
 * @param before - the row that is currently stored under this key.
 * @param isUnpacked - the run comes out of a segment, where it already had this state.
 */
export function writesOf(key: string, before: RunRow | undefined, next: RunRow, isUnpacked = false): Operation[] {
  const after = before?.state === next.state ? next : withRetentionOfState(next)
  const writes: Operation[] = [putOf(key, before, after)]
  if (before?.tags !== after.tags) {
    const had = tagKeysOf(key, before)
    const has = tagKeysOf(key, after)
    for (const each of had) if (!has.includes(each)) writes.push({ kind: 'delete', key: each })
    for (const each of has) if (!had.includes(each)) writes.push({ kind: 'put', key: each, value: empty })
  }
  if ((before?.pin ?? after.pin) !== undefined) moveRow(writes, before && pinKeyOf(key, before), pinKeyOf(key, after))
  if (before?.state === after.state) {
    if (before.deadlineAtMs !== after.deadlineAtMs)
      moveRow(writes, deadlineKeyOf(key, before), deadlineKeyOf(key, after))
    return writes
  }
  checkTransition(before?.state, after.state)
  const left = before && jobKeyOf(key, before)
  const entered = jobKeyOf(key, after)
  if (left !== undefined && left !== entered) writes.push({ kind: 'delete', key: left })
  if (entered !== undefined) writes.push({ kind: 'put', key: entered, value: jobRowOf(after, left === entered) })
  for (const keyOf of secondIndexes) moveRow(writes, before && keyOf(key, before), keyOf(key, after))
  moveRow(writes, before && stateKeyOf(key, before), stateKeyOf(key, after), endMarkOf(after, !isUnpacked))
  const from = before && indexKeyOf(key, before)
  const to = indexKeyOf(key, after)
  if (from !== to) moveRow(writes, from, to, indexValueOf(after))
  // A start may replace a run of another function under the same index key, so the value must be rewritten.
  else if (before?.functionName !== after.functionName) moveRow(writes, undefined, to, indexValueOf(after))
  if (from !== to && before?.state.kind === 'running')
    writes.push({ kind: 'delete', key: notificationPrefixOf(before.state.owner) + key })
  return writes
}

/** Sets `retentionMs` for the run's state. The index key uses only that field, so all releases compute the same key. */
function withRetentionOfState(row: RunRow): RunRow {
  const { retentionByOutcome: times, state } = row
  if (times === undefined) return row
  return { ...row, retentionMs: hasEnded(state) ? times[state.kind] : retentionFor(times).retentionMs }
}

/**
 * Puts the run's row. Large arguments that have not changed are left out of the summary that watchers get. The console
 * does not read them, and the file collector has already seen any capabilities in them.
 */
function putOf(key: string, before: RunRow | undefined, after: RunRow): Operation {
  const put = { kind: 'put', key: runKeyOf(key), value: encodeRun(after) } as const
  const { input, jobs } = after
  if (before?.input !== input || before.jobs?.inputs !== jobs?.inputs || !(input instanceof Uint8Array)) return put
  if ((jobs?.inputs ?? [input]).reduce((sum, { length }) => sum + length, 0) < omittedBytesMin) return put
  const summary = { ...after, input: empty, ...(jobs && { jobs: { ...jobs, inputs: jobs.inputs.map(() => empty) } }) }
  return { ...put, summary: encodeRun(summary) }
}

function moveRow(writes: Operation[], from?: string, to?: string, value: Uint8Array = empty): void {
  if (from === to) return
  if (from !== undefined) writes.push({ kind: 'delete', key: from })
  if (to !== undefined) writes.push({ kind: 'put', key: to, value })
}

/** Fails if the run has changed since it was read. If the run has an owner, this fences it and cuts off its steps. */
export function updateOf(run: StoredRun, fields: Partial<RunRow>): RunChange {
  const row = run.row.state.kind === 'running' ? asCutOff({ ...run.row, ...fields }) : { ...run.row, ...fields }
  return { conditions: [unchanged(run)], then: writesOf(run.key, run.row, row) }
}

/** The row after an execution that has ended without a report. */
export function asCutOff(row: RunRow): RunRow {
  return isUntouched(row) ? row : { ...row, cutOffAt: journalEndOf(row) }
}

/**
 * The fields that take a job out of its queue to clean up. The job is then claimed like any other run, regardless of
 * the queue's limits. `delayMs` is set so that members that do not know `formerJob` still treat the run as a job.
 */
export function outOfQueue({ job, delayMs = 0 }: RunRow): Partial<RunRow> {
  return job === undefined ? {} : { job: undefined, formerJob: job, delayMs }
}

/** Makes a run without an owner ready to clean up. */
export function readyToCleanUp(run: StoredRun, nowMs: number): RunChange {
  return updateOf(run, { ...outOfQueue(run.row), state: enter.ready('requeue', nowMs) })
}

/** Continues a run that has failed, was cancelled or is stopped. A deadline that has passed no longer applies. */
export function retryOf(run: StoredRun, atMs: number, skipsUnasked = false): RunChange {
  const { tail, deadlineAtMs = 0, formerJob } = run.row
  const { conditions, then } = updateOf(run, {
    state: enter.ready('retry', atMs),
    tail: [...tail, { kind: 'retried', atMs, skipsUnasked }],
    deadlineAtMs: deadlineAtMs > atMs ? deadlineAtMs : undefined,
    losses: 0,
    failures: undefined,
    misfits: undefined,
    unfinished: undefined,
    obstructedAtMs: undefined,
    ...(run.row.keepsSlot === true && { keepsSlot: false }),
    ...(formerJob && { job: formerJob, formerJob: undefined }),
  })
  return { conditions, then: [...then, { kind: 'delete', key: inboxPrefixOf(run.key) + cancelItem.id }] }
}

/**
 * Puts an item into the inbox, and wakes the run if it is waiting for that item. For a running run, the only condition
 * is that its owner stays the same, so a sender does not conflict with the commits of steps.
 * @param claimed - the row to write if this member claims the woken run.
 */
export function deliveryOf(run: StoredRun, item: InboxItem, nowMs: number, claimed?: RunRow): RunChange {
  const { state } = run.row
  const put: Operation = { kind: 'put', key: inboxPrefixOf(run.key) + item.id, value: encodeRow(item) }
  if (state.kind === 'running') return together({ conditions: [], then: [put] }, notificationOf(run.key, state.owner))
  if (item.kind === 'cancel' && (state.kind === 'stopped' || (run.row.job !== undefined && !hasEnded(state))))
    return together({ conditions: [], then: [put] }, readyToCleanUp(run, nowMs))
  if (state.kind === 'ready' && state.isTimed === true)
    return together({ conditions: [], then: [put] }, updateOf(run, { state: enter.ready('requeue', state.sinceMs) }))
  const wakes = item.kind === 'message' ? awaitsMessage(state, item.name) : state.kind === 'waiting'
  const waking = wakes ? updateOf(run, claimed ?? { state: enter.ready('wake', nowMs) }).then : []
  return { conditions: [unchanged(run)], then: [put, ...waking] }
}

/** Tells the owner to read the run's inbox again. Fails if the run no longer has that owner. */
export function notificationOf(key: string, owner: Address): RunChange {
  return {
    conditions: [{ kind: 'present', key: livePrefixOf(owner) + key }],
    then: [{ kind: 'put', key: notificationPrefixOf(owner) + key, value: empty }],
  }
}

export function awaitsMessage(state: StoredState, name: string): boolean {
  return state.kind === 'waiting' && (state.messages?.includes(name) ?? true)
}

export function unchanged({ key, revision, segment }: Pick<StoredRun, 'key' | 'revision' | 'segment'>): Condition {
  assert(segment === undefined, 'a job is unpacked before it is changed')
  return { kind: 'revision', key: runKeyOf(key), equals: revision }
}
