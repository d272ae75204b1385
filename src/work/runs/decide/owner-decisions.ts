/**
 * The rules that decide a run's next state while a worker executes it. They say how new steps are added to the journal,
 * whether a failed job gets another attempt and when, and what happens after a crash or a module that does not load.
 *
 * They are plain functions of the run's row, without I/O. The run's *owner*, the worker that has claimed it, commits
 * their results (`../execute/run-record.ts`), and tests can use the same rules in memory. A *loss* below is an
 * execution whose thread or process died.
 *
 * The row's `losses` counts those since the run last made progress, and `memberLosses` counts the deaths of whole
 * processes. An *undo* is a callback that reverses a step. The first argument of `enter.ready` and its siblings names
 * the transition (`../state/transitions.ts`), where `release` means that the owner gives the run up.
 */
import { backoffMs } from '../../../base/backoff.ts'
import { chunksBySize } from '../../../base/chunks.ts'
import type { Random } from '../../../base/random.ts'
import { isError } from '../../../base/thrown.ts'
import { type JobSettings, pauseMsAfter, tagsMax } from '../../model/job-options.ts'
import type { AttemptLimit, Entry, Outcome, Suspension } from '../../model/journal.ts'
import type { PartWrite } from '../../../platform/run-store.ts'
import type { JobFailure } from '../../../platform/workers.ts'
import { inlineBytesMax } from '../../../core/contents/interface.ts'
import { isOfFunction } from '../../journal/entries.ts'
import { outcomeKeyOf } from '../../journal/entries.ts'
import { concernsUndo } from '../../journal/undo-ledger.ts'
import { awakeMsMax } from '../../replay/waiting/activities.ts'
import { delayedState, interruptedState } from '../state/run-transactions.ts'
import {
  crashesDefault,
  crashesLeftOf,
  crashesOf,
  isSuspect,
  keptCutOffs,
  memberLossesOf,
} from '../state/crash-counts.ts'
import { failureTextOf } from '../state/run-failure-text.ts'
import { encodePage } from '../state/journal-page.ts'
import { inboxPrefix, pagePartOf, type TokenRow, tokenWriteOf } from '../state/run-parts.ts'
import {
  type DraftRow,
  hasRecords,
  type InboxItem,
  isRecord,
  outcomeIdOf,
  runIdOf,
  type RunRow,
  type StoredEntry,
  type StoredState,
} from '../state/rows.ts'
import { tagsBelow } from '../state/inherited-tags.ts'
import { enter } from '../state/transitions.ts'

/** SQLite reads a row whole to compare its key, so a large page slows down the reads of its neighbours. */
const pageBytesMax = 16_384
const entryOverheadBytes = 96
/** These limits keep a transaction small enough for every engine. A child takes up to eight operations. */
export const commitBytesMax = 262_144
const commitOperationsMax = 80
const operationsPerChild = 8
const awaitedNamesMax = 64
const recordersMax = 4
/** A run keeps this many failed attempts in its row, which is written again at every step. */
const failedAttemptsMax = 5
/** Two versions of a program can alternate at every step, so `versions` is deduplicated when it reaches this length. */
const repeatedVersionsMax = 32

/** A run continues at once after this many losses in a row, and stops at `lossesMax`. */
const lossesForgiven = 2
export const lossesMax = 10
const lossDelayMs = 50

const loadPauseMsMin = 1_000
const loadPauseMsMax = 8_000
/** A failure to load, or another obstacle, that comes this long after the previous one starts a new series. */
const seriesGapMs = 600_000
/** A run without retries stops after this many failed loads: 7 s of pauses, or about a minute if it has records. */
const loadsOfNewRunMax = 4
const loadsOfBegunRunMax = 10

/** Delay before a run is retried after a temporary failure. */
const postponeMs = 2_000
/**
 * A *parked* execution stays in memory while its run waits without an owner. Such a run wakes after this long, in case
 * the member that watches it has died.
 */
export const parkedMsMax: number = awakeMsMax + 15_000

/** The fields with which an owner gives a run up. */
export type ReleaseFields = Pick<RunRow, 'state'> & Partial<RunRow>

/**
 * Splits entries into parts that each fit one transaction. Returns at least one part. A new part begins when the
 * current one has reached the limit on bytes or on operations, or when an entry must not share a commit with an earlier
 * one.
 */
export function commitsOf(entries: readonly Entry[], row: RunRow): (readonly Entry[])[] {
  let part: Entry[] = []
  const parts = [part]
  let sizeBytes = 0
  let operations = 0
  for (const entry of entries) {
    // A child's start must be committed before an entry that cancels the child or reuses its key.
    const followsChild =
      'isKeyChosen' in entry
        ? part.some((each) => (each.kind === 'child' ? each.key === entry.key : arrivalOf(each) === arrivalOf(entry)))
        : cancelsChildren(entry) && part.some(({ kind }) => kind === 'child')
    if (sizeBytes >= commitBytesMax || operations + sizeBytes / pageBytesMax >= commitOperationsMax || followsChild) {
      part = []
      parts.push(part)
      sizeBytes = 0
      operations = 0
    }
    part.push(entry)
    sizeBytes += bytesOf(entry)
    if (entry.kind === 'child')
      operations += operationsPerChild + tagsBelow(row).length + mostTagsOf(entry) + Number('deadlineMs' in entry)
    else operations += Number(arrivalOf(entry) !== undefined) + Number(tokenChangeOf(entry) !== undefined)
  }
  return parts
}

/**
 * The most tags that the child can have, each of which takes an operation. The number is unknown if the work's stored
 * defaults will be added, or if an existing run may be retried.
 */
function mostTagsOf({ settings = {}, onConflict }: Extract<Entry, { kind: 'child' }>): number {
  return settings.given === undefined && onConflict !== 'use-existing' ? (settings.tags?.length ?? 0) : tagsMax
}

export function cancelsChildren(entry: Entry): boolean {
  return entry.kind === 'cancelled' || 'cancels' in entry
}

/**
 * The row after `version` of the code has added entries, and the writes of its parts. Progress resets `losses` and
 * `wasSpared`, the note of one crash that was not counted. Any entry clears `setAsideAtMs`, which says that no live
 * code fitted the run.
 */
export function appended(
  before: RunRow,
  entries: readonly StoredEntry[],
  version: string,
): { readonly row: DraftRow; readonly parts: PartWrite[] } {
  const isProgress = entries.length === 0 || showsProgress(entries)
  const row: DraftRow = { ...before, losses: isProgress ? 0 : before.losses }
  if (row.wasSpared === true) row.wasSpared = undefined
  if (row.setAsideAtMs !== undefined && entries.length > 0) row.setAsideAtMs = undefined
  const { versions } = before
  if (versions.at(-1) !== version)
    row.versions = [...(versions.length < repeatedVersionsMax ? versions : new Set(versions)), version]
  const parts = entries.length === 0 ? [] : addEntries(row, entries)
  if (!isProgress) row.cutOffs = keptCutOffs(before, row)
  return { row, parts }
}

/**
 * Whether the entries count as progress, which resets the counts of crashes and interruptions. A note that an undo
 * begins does not, since every execution writes it again.
 */
export function showsProgress(entries: readonly StoredEntry[]): boolean {
  return entries.some((entry) => entry.kind !== 'undo' || entry.note !== 'undoing')
}

/** Like `appended`, for bookkeeping entries that do not come from the run's function. */
export function withNotes(before: RunRow, notes: readonly StoredEntry[]): ReturnType<typeof appended> {
  const row: DraftRow = { ...before }
  return { row, parts: addEntries(row, notes) }
}

/**
 * Adds entries to the row, and returns the writes that go with them: the new journal pages, the deletion of the inbox
 * items that the entries consume, and the changes of *tokens* (secrets with which outside callers answer the run). It
 * also sets the row's flags, such as `hasCalls`, which save other code from reading the journal.
 */
function addEntries(row: DraftRow, entries: readonly StoredEntry[]): PartWrite[] {
  const parts: PartWrite[] = []
  let arrivals: Set<string> | undefined
  let tokens: Map<string, TokenRow['kind']> | undefined
  for (const entry of entries) {
    row.recorded = { atMs: entry.atMs, members: withLatest(row.recorded?.members ?? [], entry.member) }
    if (entry.kind === 'child' && entry.type === 'call') row.hasCalls = true
    if (concernsUndo(entry)) row.hasUndos = true
    if ((entry.kind === 'undo' && entry.note === 'undoing') || 'hasUndone' in entry) row.hasUndone = true
    if (entry.kind === 'undo' && entry.note === 'dropped') row.earlierUndos = undefined
    const token = tokenChangeOf(entry)
    if (token !== undefined) {
      tokens ??= new Map()
      tokens.set(token.id, token.kind)
      row.hasTokens = true
    }
    const arrival = arrivalOf(entry)
    if (arrival === undefined) continue
    arrivals ??= new Set()
    arrivals.add(arrival)
    if ('type' in entry && entry.type === 'receive') row.received++
    if ('refuses' in entry)
      row.refused = { count: (row.refused?.count ?? 0) + 1, reason: entry.refuses.reason, received: row.received }
  }
  tokens?.forEach((kind, id) => parts.push(tokenWriteOf(id, { kind, runId: runIdOf(row) })))
  arrivals?.forEach((arrival) => parts.push({ name: inboxPrefix + arrival }))
  row.tail = row.tail.length === 0 ? entries : [...row.tail, ...entries]
  // A row with pages counts as having begun its steps. So an entry that only marks a retry stays in `tail`.
  if (entries.some(isRecord)) {
    for (const page of chunksBySize(row.tail, bytesOf, pageBytesMax))
      parts.push({ name: pagePartOf(row.pages++), value: encodePage(page) })
    row.tail = []
  }
  return parts
}

/** The token that the entry creates, spends, or opens again. */
function tokenChangeOf(entry: StoredEntry): { readonly id: string; readonly kind: TokenRow['kind'] } | undefined {
  if (entry.kind === 'done' && entry.spends !== undefined) return { id: entry.spends, kind: 'used' }
  const id = entry.kind === 'done' ? entry.token : 'refuses' in entry ? entry.refuses.token : undefined
  return id === undefined ? undefined : { id, kind: 'open' }
}

/**
 * Adds the member that has executed the run to `recorded`, for a job without steps, which has no journal entry to name
 * it. Returns `fields` itself if the row names the member already.
 */
export function withExecutor(
  fields: ReleaseFields,
  { recorded }: RunRow,
  member: string,
  nowMs: number,
): ReleaseFields {
  if (recorded?.members.at(-1) === member) return fields
  return {
    ...fields,
    recorded: { atMs: recorded?.atMs ?? nowMs, members: withLatest(recorded?.members ?? [], member) },
  }
}

function withLatest(members: readonly string[], latest: string | undefined): readonly string[] {
  if (latest === undefined || members.at(-1) === latest) return members
  return [...members.filter((member) => member !== latest), latest].slice(-recordersMax)
}

/** The id of the inbox item that the entry consumes. Starting a child discards any outcome that it had before. */
export function arrivalOf(entry: StoredEntry): string | undefined {
  if (entry.kind === 'child') return outcomeIdOf(outcomeKeyOf(entry))
  if (entry.kind === 'began') return 'refuses' in entry ? entry.refuses.arrival : undefined
  return entry.kind === 'done' || entry.kind === 'failed' ? entry.arrival : undefined
}

/** Whether an item that the suspended function awaits is in the inbox already. */
export function awaitsAny({ messages, children, entries }: Suspension, inbox: Iterable<InboxItem>): boolean {
  const names = new Set(messages)
  const keys = new Set(children)
  const consumed = new Set(entries.map(arrivalOf))
  return [...inbox].some(
    (item) =>
      item.kind !== 'cancel' &&
      !consumed.has(item.id) &&
      (item.kind === 'child' ? keys.has(item.key) : names.has(item.name)),
  )
}

/**
 * Decides which entries to append and which fields to set after the function has ended or suspended. An owner commits
 * the result under its fence, and a test keeps it in memory. There are four cases. A suspended run waits. A failed run
 * that was cancelled meanwhile, and still has undos to run, becomes ready again to run them. A failed run that may be
 * repeated waits for its next attempt. Any other run ends.
 */
export function afterExecution(
  key: string,
  run: Pick<RunRow, 'failures' | 'retries' | 'deadlineAtMs'>,
  end: Outcome | Suspension,
  isCancelAsked: boolean,
  nowMs: number,
): { readonly entries: readonly Entry[]; readonly fields: ReleaseFields } {
  const { entries } = end
  if (end.kind === 'suspended') return { entries, fields: { state: suspendedState(end, nowMs), losses: 0 } }
  if (isCancelAsked && end.owesUndos === true)
    return { entries: entries.filter(({ kind }) => kind !== 'threw'), fields: { state: enter.ready('release', nowMs) } }
  const repetition = end.mayRepeat === true && !isCancelAsked ? repetitionOf(key, run, end, nowMs) : undefined
  if (repetition !== undefined) return { entries: withRetry(entries, nowMs), fields: repetition }
  const { unfinished } = end
  const state = enter.ended('end', nowMs, end)
  return { entries, fields: unfinished === undefined ? { state } : { state, unfinished } }
}

/**
 * The fields of a run that waits for its next attempt. Undefined if it has none left. A function that has *postponed*
 * itself uses up no attempt.
 */
function repetitionOf(
  key: string,
  run: Pick<RunRow, 'failures' | 'retries' | 'deadlineAtMs'>,
  end: Outcome,
  nowMs: number,
): ReleaseFields | undefined {
  if (end.isPostponed === true) {
    const postponedUntilMs = nowMs + (end.pauseMs ?? 0)
    const failures = { count: 0, error: undefined, ...run.failures, postponedUntilMs }
    return { state: delayedState(run, postponedUntilMs), failures, losses: 0 }
  }
  const count = (run.failures?.count ?? 0) + 1
  if (run.retries === undefined || count >= run.retries.attempts) return undefined
  const { value } = end
  const untilMs = nowMs + (end.pauseMs ?? pauseMsAfter(run.retries, count, key))
  const attempt = { attempt: count, atMs: nowMs, untilMs, failure: failureTextOf(value) }
  const latest = [...(run.failures?.latest ?? []), attempt].slice(-failedAttemptsMax)
  const failures = { count, error: value.length > inlineBytesMax ? undefined : value, latest }
  return { state: delayedState(run, untilMs), failures, losses: 0 }
}

/** Adds an entry `retried`, so that the next attempt repeats the steps whose errors have failed the run. */
function withRetry(entries: readonly Entry[], atMs: number): readonly Entry[] {
  return entries.findLast(isOfFunction)?.kind === 'threw' ? [...entries, { kind: 'retried', atMs }] : entries
}

/** The time limit of the run's current attempt, if it has one. */
export function attemptLimitOf(
  run: Pick<JobSettings, 'attemptTimeoutMs' | 'retries'> & Pick<RunRow, 'failures'>,
): AttemptLimit | undefined {
  if (run.attemptTimeoutMs === undefined) return undefined
  const attempt = (run.failures?.count ?? 0) + 1
  return { attempt, timeoutMs: run.attemptTimeoutMs, isLast: attempt >= (run.retries?.attempts ?? 1) }
}

function suspendedState(end: Suspension, nowMs: number): StoredState {
  const { wakeAtMs = Infinity, isParked } = end
  if (wakeAtMs <= nowMs) return enter.ready('release', nowMs)
  return waitingState(
    'release',
    isParked ? { ...end, wakeAtMs: Math.min(wakeAtMs, Math.ceil(nowMs + parkedMsMax)) } : end,
  )
}

export function waitingState(by: 'release' | 'delay', end: Suspension): StoredState {
  const { wakeAtMs, messages, notes, children, problem, isParked, isBackingOff } = end
  const names = [...new Set(messages)]
  const awaited = {
    ...(names.length > awaitedNamesMax ? { messages: undefined } : { messages: names, ...(notes && { notes }) }),
    children: children.length,
    ...(isBackingOff && { isBackingOff }),
  }
  if (isParked) return enter.waiting(by, wakeAtMs, { ...awaited, isParked })
  return enter.waiting(by, wakeAtMs, problem === undefined ? awaited : { ...awaited, doubt: problem })
}

/**
 * Postpones a run after a temporary obstacle, any number of times. A run that is cancelled or past its deadline is
 * stopped after `graceMs` instead, and its owner then ends it without a cleanup.
 */
export function afterObstacle(row: RunRow, problem: string, graceMs: number, nowMs: number): ReleaseFields {
  const state = enter.waiting('release', nowMs + postponeMs, { trouble: problem })
  if (graceMs === Infinity) return { state, obstructedAtMs: undefined }
  const { obstructedAtMs = -Infinity } = row
  if (nowMs - obstructedAtMs > seriesGapMs) return { state, obstructedAtMs: nowMs }
  return { state: nowMs - obstructedAtMs < graceMs ? state : enter.stopped(nowMs, problem) }
}

/**
 * Decides a run's state after its thread has died. Another run on the thread may have caused the first two losses. From
 * then on the run has its own thread (`suspects.ts` of the job pool), so it is stopped only for losses it causes.
 */
export function afterThreadLoss(row: RunRow, reason: string, nowMs: number, random: Random): AfterLoss {
  const losses = row.losses + 1
  const counts = { losses, memberLosses: undefined }
  if (losses <= lossesForgiven) return { ...counts, state: interruptedState(row) }
  const message = lossMessage(losses, reason)
  if (losses >= lossesMax) return { ...counts, state: enter.stopped(nowMs, message) }
  const delayMs = random.below(backoffMs(losses - lossesForgiven, lossDelayMs, Infinity))
  return { ...counts, state: enter.waiting('release', nowMs + delayMs, { trouble: message }) }
}

/**
 * Decides a run's state after its owner has died. If the run is already suspected of causing crashes, this one counts
 * only if the run was on *trial*, that is, isolated from other suspects (`../execute/trial.ts`). The run is stopped if
 * this was the last crash that it is allowed.
 */
export function afterMemberLoss(row: RunRow, member: string, nowMs: number): AfterLoss {
  const isCharged = !isSuspect(row) || (row.state.kind === 'running' && row.state.isOnTrial === true)
  const counts = { losses: crashesOf(row) + Number(isCharged), memberLosses: memberLossesOf(row) + 1 }
  if (!isCharged || crashesLeftOf(row) > 1) return { ...counts, state: interruptedState(row) }
  const reason = `the member ${member} ended. If the run is not the cause, raise its option "crashes".`
  return { ...counts, state: enter.stopped(nowMs, lossMessage(counts.memberLosses, reason)) }
}

/**
 * Decides the state of a run that was running when a backup was taken, after the system is restored from it. That is
 * not a crash, but a run with `crashes: 1` must not begin twice, so it is stopped.
 */
export function afterRestore(row: RunRow, nowMs: number): Partial<AfterLoss> {
  if (row.crashes !== 1) return { state: interruptedState(row) }
  const message = 'The system was restored from a backup at which the run was running, and its option "crashes" is 1.'
  return { losses: 1, memberLosses: 1, state: enter.stopped(nowMs, message) }
}

/** Whether another execution, even for a cleanup, would only crash one more thread or member. */
export function hasLostTooOften(row: RunRow): boolean {
  return crashesOf(row) > 0 ? crashesOf(row) >= (row.crashes ?? crashesDefault) : row.losses >= lossesMax
}

type AfterLoss = Pick<RunRow, 'state' | 'losses' | 'memberLosses'>

export function lossText(losses: number): string {
  return `The run lost its thread or member ${losses === 1 ? 'once' : `${losses} times in a row`}`
}

function lossMessage(losses: number, reason: string): string {
  return `${lossText(losses)} without finishing a step. The last time: ${reason}`
}

/**
 * Decides a run's state after its module has failed to load. The function was not called, so no attempt is used up. A
 * run with retries waits indefinitely. Any other run is soon stopped, so that its caller learns of the problem. It
 * continues by itself when other code is deployed.
 * @param isEnding - the run is cancelled or has missed its deadline.
 */
export function afterLoadFailure(
  row: RunRow,
  { message, error }: JobFailure,
  isEnding: boolean,
  nowMs: number,
): Pick<RunRow, 'state' | 'loadFailures'> {
  const before = row.loadFailures
  const count = before !== undefined && nowMs - before.atMs < seriesGapMs ? before.count + 1 : 1
  const waitsWithoutLimit = !isEnding && (row.retries?.attempts ?? 1) > 1
  const isBroken = isError(error) && error.name === 'SyntaxError'
  if (!waitsWithoutLimit && (isBroken || count >= (hasRecords(row) ? loadsOfBegunRunMax : loadsOfNewRunMax)))
    // `isMisfit` marks the run as waiting for other code.
    return { loadFailures: undefined, state: enter.stopped(nowMs, message, { isMisfit: true }) }
  const dueMs = nowMs + backoffMs(count - 1, loadPauseMsMin, loadPauseMsMax)
  const wakeAtMs = isEnding ? dueMs : Math.min(dueMs, row.deadlineAtMs ?? Infinity)
  return {
    loadFailures: { count, atMs: nowMs },
    state: enter.waiting('release', Math.ceil(wakeAtMs), { trouble: message }),
  }
}

function bytesOf(entry: StoredEntry): number {
  const valueBytes = 'value' in entry && entry.value instanceof Uint8Array ? entry.value.length : 0
  return entryOverheadBytes + ('name' in entry ? entry.name.length : 0) + Math.min(valueBytes, inlineBytesMax)
}
