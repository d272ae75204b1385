/**
 * The rows that durable runs have in the engine, and how they are read. `changes.ts` builds the writes.
 *
 *     durable/run/KEY                   the run, with the end of its journal; its revision fences the owner
 *     durable/journal/"KEY"/PAGE        earlier parts of a long journal, each written once
 *     durable/inbox/"KEY"/ID            a message, a child's outcome, or a request to cancel
 *     durable/bell/ADDRESS/KEY          a notification that the inbox has changed; the owner cannot suspend the run meanwhile
 *
 * A run has at most one index row, which is written in the same transaction as its state:
 *
 *     durable/live/ADDRESS/KEY          running; the value is its module
 *     durable/ready/"MODULE"/TIME/KEY   ready since that time; the value is its function, or empty from an earlier release
 *     durable/timer/"MODULE"/TIME/KEY   waiting until that time; the same value
 *     durable/ended/TIME/KEY            ended or stopped, and kept until that time
 *
 * A queued job also has a row in its queue (`queue-rows.ts`), which replaces the `ready` and `timer` rows.
 *
 *     durable/deadline/TIME/KEY         a second index row, for a run that may wait beyond its deadline (`deadlines.ts`)
 *     durable/misfit/KEY                a second index row, for a run that waits for other code (`incompatible-runs.ts`)
 *     durable/state/STATE/"FUNCTION"/KEY  lists a run that has ended, is stopped (`end-marks.ts`), or waits without a time
 *     durable/pin/"MODULE"/"VERSION"/KEY  empty; keeps the bundle of the version that the run is pinned to (`bundle-rows.ts`)
 *     durable/tag/"TAG"/KEY             empty; one for each tag, for as long as the run exists
 *     durable/ended/~aside/KEY          takes the place of the index rows of a run that cannot be read (`index-repair.ts`)
 *     durable/ended/~replaced.ID/KEY    the outcome of a run whose key another has taken (`key-reuse.ts`)
 *
 * The last two are below `ended` because a process that awaits many runs watches that prefix.
 *
 * A row below `run` may also be a segment of jobs, or a pointer to one (`segments.ts`). Only these have format 2.
 *
 * Quoted parts are JSON strings, so that none is a prefix of another. Values begin with the number of their format.
 * Within a format, fields may be added but never renamed. So a problem is stored as `trouble`, and incompatible code as `misfits`.
 */
import { CardumenError, isCardumenError, recoverWith } from '../../../../base/cardumen-error.ts'
import type { Address, Revision } from '../../../../base/identifiers.ts'
import { asRead, entriesAt, entriesBelow, malformed } from '../../../../kernel/engine-rows.ts'
import type { JobSettings, Retries } from '../../../../platform/job-options.ts'
import type { Arrival, Entry as JournalEntry } from '../../../../platform/journal.ts'
import type { Engine, Entry } from '../../../../platform/engine.ts'
import type { TraceContext } from '../../../../platform/tracer.ts'
import { timedKey } from '../../../../store/due-index.ts'
import { decodeRow, encodeRow, type Row } from '../../../../store/rows.ts'
import type { StoredValue } from '../../../contents/interface.ts'
import { jobKeyOf, type JobPlacement, keptKeyOf, quotedAt } from './queue-rows.ts'
import { type RunState, runStates } from '../../types.ts'
import { decode, encode } from '../../../../base/codec/codec.ts'
import { toUtf8 } from '../../../../base/text.ts'
import { attempt } from '../../../../base/thrown.ts'
import type { Retention } from '../../../../platform/run-retention.ts'
import { drawnKeysOf, isSegmentKey, jobCountOf, segmentOfDrawnKey } from './segment-keys.ts'
import { type SegmentJobs, segmentJobsOf, storedJobsOf } from './segment-columns.ts'

const empty = new Uint8Array(0)
/** A placeholder input. Only releases before 0.2.1 try to load it; they then leave the run to another worker. */
const absentInput: StoredValue = { digest: '0'.repeat(64), sizeBytes: 1 }
const pagesPerRead = 128
/** Function names are truncated to this length in index keys, to leave room for the longest run key. */
const indexedNameLengthMax = 32
export const segmentFormat = 2

export const runPrefix = 'durable/run/'
export const livePrefix = 'durable/live/'
export const readyPrefix = 'durable/ready/'
export const timerPrefix = 'durable/timer/'
export const endedPrefix = 'durable/ended/'
export const deadlinePrefix = 'durable/deadline/'
export const incompatiblePrefix = 'durable/misfit/'
export const statePrefix = 'durable/state/'
export const asidePrefix = `${endedPrefix}~aside/`
export const replacedPrefix = `${endedPrefix}~replaced.`

/** The same shape, with a large `value` replaced by a reference. */
export type Stored<Of> = Of extends { readonly value: Uint8Array }
  ? Omit<Of, 'value'> & { readonly value: StoredValue }
  : Of

/** `member` is the name of the member that recorded the entry. */
export type StoredEntry = Stored<JournalEntry> & { readonly member?: string }

/** Items are delivered in the order of their ids. Ids that begin with "c" are taken by children and `cancelItem`. */
export type InboxItem = Stored<Arrival> | typeof cancelItem
export const cancelItem = { kind: 'cancel', id: 'cancel' } as const

/** `value` is the result, or the CardumenError that waiting callers get. */
export interface EndedState {
  readonly kind: 'done' | 'failed' | 'cancelled'
  readonly atMs: number
  readonly value: StoredValue
  /** Steps have followed the failure or the cancellation, and may have undone earlier ones. */
  readonly mayBeUndone?: true
}

export type StoredState =
  | {
      readonly kind: 'running'
      readonly owner: Address
      readonly trouble?: string | undefined
      /** If the owner ends now, that counts as this run's fault (`trial.ts`). */
      readonly isOnTrial?: true | undefined
      /** The time that orders the run among ready runs, if it differs from `startedAtMs`. */
      readonly sinceMs?: number
    }
  | {
      readonly kind: 'ready'
      readonly sinceMs: number
      /** The run was running. It keeps its position and its slot in its queue. */
      readonly isInterrupted?: true
      /** Only a timer woke the run, so a worker whose clock is still before `sinceMs` has nothing to execute. */
      readonly isTimed?: true
    }
  | {
      readonly kind: 'waiting'
      readonly wakeAtMs: number | undefined
      /** The names of the awaited messages. Left out if there are too many to store: any message then wakes the run. */
      readonly messages: readonly string[] | undefined
      /** The number of children that the run awaits. */
      readonly children: number
      /** The problem, if the run waits because it could not be executed. */
      readonly trouble?: string
      /** A warning that the function may still have been busy. Correct programs can cause it, so the run is not stuck. */
      readonly doubt?: string
      /** The run is incompatible with all live code that may execute it. */
      readonly isMisfit?: true
    }
  | { readonly kind: 'stopped'; readonly atMs: number; readonly message: string; readonly isMisfit?: true }
  | EndedState

/** The fields of a run that its start decides. */
export interface RunSpec extends Retention {
  /** The module's identifier (`versions.ts`). */
  readonly module: string
  readonly functionName: string
  /** The encoded list of arguments. */
  readonly input: StoredValue
  readonly startedAtMs: number
  readonly deadlineAtMs?: number | undefined
  /** The key of the run that started this one, and whether it gets the outcome. */
  readonly parent?:
    | { readonly key: string; readonly awaits: boolean; readonly id?: string; readonly isKeyChosen?: true }
    | undefined
  /** Tells this start from others with the same key. Unset if the key was generated. */
  readonly startId?: string | undefined
  /** Set if the key may be reused. The run's generations and offsets count from this number (`key-reuse.ts`). */
  readonly instance?: number | undefined
  readonly job?: JobPlacement | undefined
  /** The delay is Infinity while the run is in the backlog of a schedule. */
  readonly delayMs?: number
  readonly retries?: Retries
  readonly attemptTimeoutMs?: number | undefined
  readonly crashes?: number | undefined
  readonly tags?: readonly string[]
  /** The key of the row that leads later triggers to this run (`triggers.ts`). */
  readonly trigger?: string
  /** For a fork: the source run, and the step before which the copied records end. */
  readonly forkedFrom?: { readonly key: string; readonly step: string; readonly occurrence: number }
  /** The span that started the run. It is the parent of every execution, on whichever member. */
  readonly traceContext?: TraceContext | undefined
}

/** The only version of the code that may execute a run (`pins.ts`). */
export interface Pin {
  readonly version: string
  readonly release?: string | undefined
}

export interface RunRow extends RunSpec {
  readonly state: StoredState
  /** The versions of the code that has worked on the run, in order. */
  readonly versions: readonly string[]
  /** The code that the run has proved incompatible with (`incompatibilityOf`). */
  readonly misfits?: readonly string[] | undefined
  readonly pin?: Pin | undefined
  /** The version of a pin that an operator has removed. The run is not pinned to it again. */
  readonly unpinnedFrom?: string | undefined
  /** The journal is this many pages, followed by `tail`. */
  readonly pages: number
  readonly tail: readonly StoredEntry[]
  /** How many messages the run has taken from its inbox. */
  readonly received: number
  /** Executions that ended with their thread or member since the journal last grew. */
  readonly losses: number
  /** The number of members lost in a row. Unset if the latest loss was that of a thread. */
  readonly memberLosses?: number | undefined
  /** The number of times in a row that the module has failed to load, and the time of the last failure. */
  readonly loadFailures?: { readonly count: number; readonly atMs: number } | undefined
  /** The time since which the run, cancelled or past its deadline, has been unable to clean up. */
  readonly obstructedAtMs?: number | undefined
  /** The end of the journal when an execution last ended without a report (`journalEndOf`). */
  readonly cutOffAt?: string | undefined
  /** For a work without a release: the `serve` call that wrote all records, and the end of the journal (`code.ts`). */
  readonly recordedBy?: string | undefined
  /** The failed attempts that were retried. `error` is the error of the last attempt, if it is small. */
  readonly failures?:
    | {
        readonly count: number
        readonly error: Uint8Array | undefined
        readonly latest?: readonly FailedAttempt[]
        /** Set if the function has postponed itself since the last failure. */
        readonly postponedUntilMs?: number
      }
    | undefined
  /** The owner sets this before the first step begins, because a step has no record until it ends. */
  readonly hasSteps?: true | undefined
  /** The run has events, a log or progress (`output-rows.ts`). */
  readonly hasOutput?: true
  /** The call from `step.continueAs`, which replaces the call in `RunSpec`. */
  readonly continuation?: Continuation | undefined
  /** A member of an earlier release began the run, so its step keys lack the `instance`. */
  readonly hasShortKeys?: true
  /** A sentence that names the steps that were unfinished when the function returned. */
  readonly unfinished?: string | undefined
  /** Replaces `job` while the run cleans up, because a cleanup does not wait in the queue. */
  readonly formerJob?: JobPlacement | undefined
  /** The queue had `keepSlot` when the job was last claimed. */
  readonly keepsSlot?: boolean
  /** The run has created tokens (`tokens.ts`). */
  readonly hasTokens?: true
  /** The messages of starts that were unread when the function last began (`start-with-message.ts`). */
  readonly unreadStarts?: string
  /** The run's removal has begun and its journal is gone, so it cannot be retried. */
  readonly isBeingRemoved?: true
  /** The jobs, if the row is a segment. */
  readonly jobs?: SegmentJobs
}

/** An attempt of a whole run. The journal has nothing about it unless a step failed. */
export interface FailedAttempt {
  readonly attempt: number
  readonly atMs: number
  /** The time at which the next attempt was due. */
  readonly untilMs: number
  readonly failure: string
}

export interface Continuation {
  /** See `generationOf`. */
  readonly generation: number
  readonly functionName: string
  readonly input: StoredValue
  /** Message receipts older than `revision` may be deleted once the run's retention has passed since `atMs`. */
  readonly receipts: { readonly revision: Revision; readonly atMs: number }
}

export interface StoredRun {
  readonly key: string
  readonly row: RunRow
  readonly revision: Revision
  /** The key of the job's segment. `revision` is then the segment's. Unpack the segment to change the job. */
  readonly segment?: string | undefined
}

export type JobSegment = StoredRun & { readonly row: { readonly jobs: SegmentJobs } }

/** A run's row, or what the row of a job in a segment would be. */
export type RunEntry = Entry & Pick<StoredRun, 'segment'>

export function isSegment(run: StoredRun): run is JobSegment {
  return run.row.jobs !== undefined
}

export function keysOfJobs({ key, row }: StoredRun): readonly string[] {
  return row.jobs === undefined ? [key] : (row.jobs.keys ?? drawnKeysOf(key) ?? [])
}

/** Counts each job of a segment. */
export function countOfRuns(runs: readonly Pick<StoredRun, 'key'>[]): number {
  return runs.reduce((sum, { key }) => sum + jobCountOf(key), 0)
}

/** The jobs of a segment, or else the run itself. */
export function jobsOf(run: StoredRun): StoredRun[] {
  return isSegment(run) ? keysOfJobs(run).map((key, index) => jobAt(run, key, index)) : [run]
}

function jobAt(
  { key: segment, row: { jobs, ...shared }, revision }: JobSegment,
  key: string,
  index: number,
): StoredRun {
  const { state, job, startedAtMs } = shared
  const startId = jobs.startIds?.[index]
  const traceContext = jobs.traceContexts?.[index]
  const result = jobs.results?.[index]
  const row = {
    ...shared,
    input: jobs.inputs[index] as Uint8Array,
    startedAtMs: jobs.startTimes?.[index] ?? startedAtMs,
    state: result === undefined ? state : { ...state, value: result },
    job: job && { ...job, order: job.order + index },
    ...(startId && { startId }),
    ...(traceContext && { traceContext }),
    ...(jobs.instances?.[index] !== undefined && { instance: jobs.instances[index] }),
  }
  return { key, row, revision, segment }
}

export function hasEnded(state: StoredState): state is EndedState {
  return state.kind === 'done' || state.kind === 'failed' || state.kind === 'cancelled'
}

/** Whether the run has a queue, a delay, further attempts or a time limit for them. */
export function isJob({ job, delayMs, retries, attemptTimeoutMs }: JobSettings<unknown>): boolean {
  return (job ?? delayMs ?? retries ?? attemptTimeoutMs) !== undefined
}

/**
 * Whether no step has begun. Such a run has nothing to clean up, and calling its function might do its work, so a
 * cancellation ends it without running its code.
 */
export function isUntouched(row: Pick<RunRow, 'hasSteps' | 'pages' | 'tail'>): boolean {
  return row.hasSteps !== true && !hasRecords(row)
}

export function hasRecords({ pages, tail }: Pick<RunRow, 'pages' | 'tail'>): boolean {
  return pages > 0 || tail.some(({ kind }) => kind !== 'retried')
}

/** Changes with every record, so a field that stores it goes stale even when an earlier release appends the record. */
export function journalEndOf({ continuation, pages, tail }: RunRow): string {
  return `${continuation?.generation ?? 0}.${pages}.${tail.filter(({ kind }) => kind !== 'retried').length}`
}

/** Tells a run from earlier and later ones with its key. */
export function runIdOf({ startId, startedAtMs }: RunSpec): string {
  return startId ?? String(startedAtMs)
}

/**
 * The number in the keys of the run's steps. It grows with each `step.continueAs`. A child with a derived key counts
 * from 0: its key already sets it apart from the children of other runs, and a restart must reuse the same step keys.
 */
export function generationOf(row: RunRow): number {
  return row.continuation?.generation ?? firstGenerationOf(row)
}

export function firstGenerationOf({ instance = 0, parent, hasShortKeys }: RunRow): number {
  return (parent !== undefined && parent.isKeyChosen !== true) || hasShortKeys === true ? 0 : instance
}

/** Tells a journal from those of earlier and later generations and runs with its key. */
export function journalIdOf({ row }: Pick<StoredRun, 'row'>): string {
  return `${runIdOf(row)} ${generationOf(row)}`
}

/**
 * A run that has begun under its `instance` is stored as if it had continued. This distinguishes it from a run begun by
 * a release before 0.2.1, whose steps have different keys.
 */
function isStoredAsContinued(row: RunRow): boolean {
  return row.continuation === undefined && generationOf(row) > 0 && (!isUntouched(row) || row.hasOutput === true)
}

export function replacedKeyOf(key: string, runId: string): string {
  return `${replacedPrefix}${runId}/${key}`
}

export function runKeyOf(key: string): string {
  return runPrefix + key
}

/** The staged writes of one run take effect in order. */
export function runLaneOf(key: string): string {
  return `run ${JSON.stringify(key)}`
}

export function journalPrefixOf(key: string): string {
  return scoped('durable/journal/', key)
}

export function pageKeyOf(key: string, page: number): string {
  return journalPrefixOf(key) + String(page).padStart(8, '0')
}

/** The row that keeps a journal's large values alive. After `continueAs`, each generation has an empty page for this. */
export function holderKeyOf(key: string, generation = 0): string {
  return generation === 0 ? runKeyOf(key) : `${journalPrefixOf(key)}generation-${generation}`
}

export function inboxPrefixOf(key: string): string {
  return scoped('durable/inbox/', key)
}

export function outcomeIdOf(child: string): string {
  return `child/${child}`
}

export function notificationPrefixOf(owner: Address): string {
  return `durable/bell/${owner}/`
}

export function livePrefixOf(owner: Address): string {
  return `${livePrefix}${owner}/`
}

/** The part of `prefix` that belongs to one run or module. */
export function scoped(prefix: string, name: string): string {
  return `${prefix}${JSON.stringify(name)}/`
}

export function indexKeyOf(key: string, { state, module, retentionMs, job }: RunRow): string | undefined {
  if (state.kind === 'running') return livePrefixOf(state.owner) + key
  if (job !== undefined && (state.kind === 'ready' || state.kind === 'waiting')) return undefined
  if (state.kind === 'ready') return timedKey(scoped(readyPrefix, module), state.sinceMs, key)
  if (state.kind === 'waiting') return timedKey(scoped(timerPrefix, module), state.wakeAtMs, key)
  return timedKey(endedPrefix, state.kind === 'stopped' ? Number.POSITIVE_INFINITY : state.atMs + retentionMs, key)
}

/** The index key under which workers find the run, if it is ready. */
export function readyKeyOf({ key, row }: StoredRun): string | undefined {
  return row.state.kind === 'ready' ? (indexKeyOf(key, row) ?? jobKeyOf(key, row)) : undefined
}

/** Whether a job that has begun counts for the limits of its queue although it may not be running. */
export function needsSlot({ state, job }: RunRow, keepsSlot: boolean): boolean {
  if (keepsSlot) return !hasEnded(state) && state.kind !== 'stopped'
  return job !== undefined && state.kind === 'ready' && state.isInterrupted === true
}

export function slotKeyOf(key: string, row: RunRow): string | undefined {
  const job = row.job ?? row.formerJob
  if (job === undefined || !needsSlot(row, row.keepsSlot === true)) return undefined
  return keptKeyOf(job.queue, JSON.stringify(job.group), key)
}

export function indexValueOf({ state: { kind }, module, functionName }: RunRow): Uint8Array {
  if (kind === 'running') return toUtf8(module)
  return kind === 'ready' || kind === 'waiting' ? toUtf8(functionName) : empty
}

/** A run with steps needs this row only if it is stopped or queued. Otherwise it is ready, or wakes by its deadline. */
export function deadlineKeyOf(key: string, row: RunRow): string | undefined {
  const { deadlineAtMs, state, job } = row
  if (deadlineAtMs === undefined || state.kind === 'running' || hasEnded(state)) return undefined
  const isNeeded = state.kind === 'stopped' || job !== undefined || isUntouched(row)
  return isNeeded ? timedKey(deadlinePrefix, deadlineAtMs, key) : undefined
}

export function incompatibleKeyOf(key: string, { state }: Pick<RunRow, 'state'>): string | undefined {
  return 'isMisfit' in state ? incompatiblePrefix + key : undefined
}

export function statePrefixOf(state: RunState, functionName?: string): string {
  const prefix = `${statePrefix}${state}/`
  return functionName === undefined ? prefix : scoped(prefix, functionName.slice(0, indexedNameLengthMax))
}

/** A run has this row only if no other index tells its state, so that a start and a step write nothing for it. */
export function stateKeyOf(key: string, { state, functionName, job }: RunRow): string | undefined {
  if (state.kind === 'ready' || state.kind === 'running') return undefined
  if (state.kind === 'waiting' && (state.wakeAtMs ?? job) !== undefined) return undefined
  return statePrefixOf(state.kind, functionName) + key
}

export function runOfStateKey(stateKey: string): string {
  const start = stateKey.indexOf('"')
  return stateKey.slice(start + quotedAt(stateKey, start).length + 1)
}

/** A run that has failed or was cancelled keeps its pin, for a retry. */
export function pinOf({ pin, state }: Pick<RunRow, 'pin' | 'state'>): Pin | undefined {
  return state.kind === 'done' ? undefined : pin
}

export function pinPrefixOf(module: string, version: string): string {
  return scoped(scoped('durable/pin/', module), version)
}

export function pinKeyOf(key: string, row: RunRow): string | undefined {
  const pin = pinOf(row)
  return pin && pinPrefixOf(row.module, pin.version) + key
}

export function indexKeysOf(key: string, row: RunRow): string[] {
  const keys = [
    indexKeyOf(key, row),
    jobKeyOf(key, row),
    deadlineKeyOf(key, row),
    incompatibleKeyOf(key, row),
    stateKeyOf(key, row),
    pinKeyOf(key, row),
  ]
  return [...keys.filter((each) => each !== undefined), ...tagKeysOf(key, row)]
}

export function tagPrefixOf(tag: string): string {
  return scoped('durable/tag/', tag)
}

export function tagKeysOf(key: string, row: RunSpec | undefined): string[] {
  return row?.tags?.map((tag) => tagPrefixOf(tag) + key) ?? []
}

type PackedRun = ReturnType<typeof packedOf>

const packedFields: ReadonlySet<string> = new Set<keyof RunRow>([
  'module',
  'functionName',
  'input',
  'startedAtMs',
  'retentionMs',
  'state',
  'versions',
  'pages',
  'tail',
  'received',
  'losses',
  'job',
])

/** The fields that every run or job has are stored by position, which halves its row. Others keep their names. */
function packedOf(row: RunRow, others: object) {
  const { job } = row
  return [
    row.module,
    row.functionName,
    row.input,
    row.startedAtMs,
    row.retentionMs,
    row.state,
    row.versions,
    row.pages,
    row.tail,
    row.received,
    row.losses,
    job && ([job.queue, job.group, job.priority, job.order] as const),
    others,
  ] as const
}

export function encodeRun(row: RunRow): Uint8Array {
  // A rest pattern would cost as much as the encoding.
  const others: Record<string, unknown> = {}
  for (const field in row) if (!packedFields.has(field)) others[field] = row[field as keyof RunRow]
  if (row.jobs !== undefined) others['jobs'] = storedJobsOf(row.jobs)
  if (isStoredAsContinued(row)) {
    const receipts = { revision: 0, atMs: row.startedAtMs }
    others['continuation'] = { generation: row.instance, functionName: row.functionName, input: absentInput, receipts }
  }
  // An earlier release must not see this deadline: it would end the child without telling its parent.
  if (row.parent?.awaits === true && row.deadlineAtMs !== undefined) {
    others['callDeadlineAtMs'] = row.deadlineAtMs
    delete others['deadlineAtMs']
  }
  const packed = packedOf(row, others)
  return row.jobs === undefined ? encodeRow(packed) : encode([segmentFormat, packed])
}

/** The content of a row of format 2. The first two bytes identify that format, so other rows are not decoded. */
function segmentContentOf({ value }: Row): unknown {
  return value[0] === 0x92 && value[1] === segmentFormat ? attempt(() => (decode(value) as unknown[])[1]) : undefined
}

/** The key of the segment, if the row is a pointer. */
export function pointerOf(row: Row): string | undefined {
  const content = row.key.endsWith('/') ? undefined : segmentContentOf(row)
  return typeof content === 'string' && isSegmentKey(content) ? content : undefined
}

/** Decodes a row that is not a pointer. `runBehind` also follows pointers. */
export function runOf(entry: Pick<RunEntry, 'key' | 'value' | 'revision' | 'segment'>): StoredRun {
  const key = entry.key.slice(runPrefix.length)
  const mustHaveJobs = isSegmentKey(key)
  const packed = (mustHaveJobs ? segmentContentOf(entry) : undefined) ?? decodeRow(entry)
  if (!isPackedRun(packed)) throw malformed(entry.key)
  const placement = packed[11]
  let row: RunRow = {
    module: packed[0],
    functionName: packed[1],
    input: packed[2],
    startedAtMs: packed[3],
    retentionMs: packed[4],
    state: packed[5],
    versions: packed[6],
    pages: packed[7],
    tail: packed[8],
    received: packed[9],
    losses: packed[10],
    job: placement && { queue: placement[0], group: placement[1], priority: placement[2], order: placement[3] },
    ...packed[12],
  }
  if (row.parent !== undefined && 'callDeadlineAtMs' in row) {
    const { callDeadlineAtMs, ...rest } = row
    row = { ...rest, deadlineAtMs: callDeadlineAtMs as number }
  }
  // This release would have stored such a row with a continuation, so an earlier release began the run.
  if (isStoredAsContinued(row)) row = { ...row, hasShortKeys: true }
  else if (row.instance !== undefined && row.continuation?.generation === row.instance)
    row = { ...row, continuation: undefined }
  const { revision, segment } = entry
  if (mustHaveJobs) {
    const jobs = segmentJobsOf(key, row.jobs)
    if (jobs === undefined) throw malformed(entry.key)
    return { key, row: { ...row, jobs }, revision }
  }
  return segment === undefined ? { key, row, revision } : { key, row, revision, segment }
}

/** Checks the fields that readers use without checking them again. */
function isPackedRun(content: unknown): content is PackedRun {
  if (!Array.isArray(content) || typeof content[0] !== 'string' || typeof content[7] !== 'number') return false
  const kind = (content[5] as Partial<StoredState> | undefined)?.kind
  return kind !== undefined && runStates.includes(kind) && Array.isArray(content[6]) && isJournalPart(content[8])
}

function isJournalPart(content: unknown): content is StoredEntry[] {
  return Array.isArray(content) && content.every(hasKind)
}

function hasKind(content: unknown): boolean {
  return typeof (content as { readonly kind?: unknown } | undefined)?.kind === 'string'
}

export function journalPageOf(entry: Pick<Entry, 'key' | 'value'>): readonly StoredEntry[] {
  const content = decodeRow(entry)
  if (isJournalPart(content)) return content
  throw malformed(entry.key)
}

export function inboxItemOf(entry: Pick<Entry, 'key' | 'value'>): InboxItem {
  const content = decodeRow(entry)
  if (hasKind(content)) return content as InboxItem
  throw malformed(entry.key)
}

/** Whether the error is about one row, which is damaged or in a later format. */
export function isUnreadable(error: unknown): error is CardumenError {
  return isCardumenError(error, 'state-damaged') || isCardumenError(error, 'state-newer')
}

export const unlessUnreadable = recoverWith(undefined, 'state-damaged', 'state-newer')

/** The error with which `read` refuses a row, if it does. */
export function flawOf(read: () => unknown): CardumenError | undefined {
  try {
    read()
    return undefined
  } catch (error) {
    if (isUnreadable(error)) return error
    throw error
  }
}

/** Reads a run, or a job in a segment. */
export async function readRun(engine: Engine, key: string): Promise<StoredRun | undefined> {
  // Read the segment first: if it is gone, its jobs already have their own rows.
  const segment = segmentOfDrawnKey(key)
  const job = segment === undefined ? undefined : await readJob(engine, segment, key)
  if (job !== undefined) return job
  const entry = await engine.get(runKeyOf(key))
  return entry && (pointerOf(entry) === undefined ? runOf(entry) : await runBehind(engine, entry))
}

async function readJob(engine: Engine, segmentKey: string, key: string): Promise<StoredRun | undefined> {
  const entry = await engine.get(runKeyOf(segmentKey))
  const segment = entry && (runOf(entry) as JobSegment)
  const index = segment === undefined ? -1 : keysOfJobs(segment).indexOf(key)
  return index < 0 ? undefined : jobAt(segment as JobSegment, key, index)
}

/** The run of a row that may be a pointer. */
export async function runBehind(engine: Engine, entry: Entry): Promise<StoredRun | undefined> {
  const segment = pointerOf(entry)
  if (segment === undefined) return runOf(entry)
  const job = await readJob(engine, segment, entry.key.slice(runPrefix.length))
  if (job !== undefined) return job
  const later = await engine.get(entry.key)
  if (later?.revision !== entry.revision) return later && (await runBehind(engine, later))
  // An operator has removed the segment, because it was damaged.
  await engine.transact({ conditions: [asRead(entry.key, entry)], then: [{ kind: 'delete', key: entry.key }] })
  return undefined
}

/** The rows of those runs that exist. */
export function readRunEntries(engine: Engine, keys: readonly string[]): Promise<readonly Entry[]> {
  return entriesAt(engine, keys.map(runKeyOf))
}

/** Leaves out the runs that do not exist, cannot be read, or are in a segment. */
export async function readableRunsAt(engine: Engine, keys: readonly string[]): Promise<StoredRun[]> {
  return (await readRunEntries(engine, keys)).flatMap((entry) => readableRunOf(entry) ?? [])
}

/** Undefined for a row that is damaged or in a later format, which must not hold up the work on other runs. */
export function readableRunOf(entry: Parameters<typeof runOf>[0]): StoredRun | undefined {
  try {
    return runOf(entry)
  } catch (error) {
    return unlessUnreadable(error)
  }
}

/** The journal as it was when `row` was written, from a page on. */
export async function readJournal(
  engine: Engine,
  key: string,
  row: RunRow,
  fromPage = 0,
): Promise<readonly StoredEntry[]> {
  if (row.pages === fromPage) return row.tail
  const parts: (readonly StoredEntry[])[] = []
  for await (const part of journalParts(engine, key, row, fromPage)) parts.push(part)
  return parts.flat()
}

/** The pages from the number `from`, and then the tail. @throws CardumenError `state-damaged`, `state-newer`. */
export async function* journalParts(
  engine: Engine,
  key: string,
  row: RunRow,
  from = 0,
): AsyncGenerator<readonly StoredEntry[]> {
  const prefix = journalPrefixOf(key)
  for (let page = from; page < row.pages; ) {
    const after = page === 0 ? prefix : pageKeyOf(key, page - 1)
    const { entries } = await engine.list(prefix, { after, entriesMax: Math.min(pagesPerRead, row.pages - page) })
    if (entries.length === 0) throw missingRow(pageKeyOf(key, page))
    for (const entry of entries) {
      const wanted = pageKeyOf(key, page++)
      // A replay would repeat the steps of a page that is missing.
      if (entry.key !== wanted) throw missingRow(wanted)
      yield journalPageOf(entry)
    }
  }
  yield row.tail
}

export function missingRow(key: string): CardumenError {
  return new CardumenError('state-damaged', `The row ${key} is missing; restore the state from a backup.`)
}

export async function readInbox(engine: Engine, key: string): Promise<readonly InboxItem[]> {
  return (await entriesBelow(engine, inboxPrefixOf(key))).map(inboxItemOf)
}

export async function existingRun(engine: Engine, key: string): Promise<StoredRun> {
  const run = await readRun(engine, key)
  if (run === undefined) throw unknownRun()
  return run
}

export function stoppedRun(message: string): CardumenError {
  return new CardumenError('run-stopped', message, {
    executed: 'unknown',
    hint: '"cardumen work runs --stuck" shows how to continue it.',
  })
}

export function unknownRun(): CardumenError {
  return new CardumenError('run-unknown', 'There is no such run: it was never started, or its retention has ended.', {
    hint: '"cardumen work runs" lists the runs.',
  })
}
