/** Cancels, retries, wakes and unpins a run from outside, whether or not it has an owner. */
import { CardumenError, recoverWith } from '../../../base/cardumen-error.ts'
import { chunksBySize } from '../../../base/chunks.ts'
import { encode } from '../../../base/codec/codec.ts'
import { settlesWithin, sleep } from '../../../kernel/sleep.ts'
import type { Engine } from '../../../platform/engine.ts'
import { type Participant, tell } from '../../../core/store/participant.ts'
import type { WriteGuard } from '../../../core/store/engine-request.ts'
import { isOfFunction } from '../../journal/entries.ts'
import { judgeEnd } from '../../journal/journal-judge.ts'
import { JournalView } from '../../journal/journal-view.ts'
import { isDelayed, openAttemptsOf } from '../read/backoffs.ts'
import type { Endings } from '../end/run-endings.ts'
import { cancellingRun } from '../state/cancelling.ts'
import {
  changeOfRun,
  deadlineAfterRetry,
  deliveryOf,
  noChange,
  notificationOf,
  partUnchanged,
  type RetryMode,
  retryOf,
  type RunChange,
  together,
  updateOf,
} from '../state/run-transactions.ts'
import { awaitedChildren, reportToParent, withdrawalFromParent } from '../create/children.ts'
import type { DeadlineParts } from '../end/deadlines.ts'
import { unfinishedHandlerOf } from '../read/unfinished-handler.ts'
import { appended, commitBytesMax, withNotes } from '../decide/owner-decisions.ts'
import { type ClaimedBy, claimFreshMs, claimOf, reportUnanswered, untilRead } from '../state/fresh-claims.ts'
import type { MessageParts } from '../wait/inbox-messages.ts'
import { isCancelAsked, readableJournal, readInbox, readJournal, readPart, childrenPart } from '../state/run-parts.ts'
import {
  cancelItem,
  deadlineMsOf,
  endOf,
  existingRow,
  existingRun,
  hasEnded,
  hasRecords,
  isJob,
  isUntouched,
  journalEndOf,
  pinOf,
  laterKeyOf,
  runIdOf,
  type RunRow,
  type StoredRun,
  unknownRun,
  unlessUnreadable,
} from '../state/rows.ts'
import { isSameFailure } from '../state/kept-failures.ts'
import { enter } from '../state/transitions.ts'
import { noticeOfOwed } from '../undos/notices.ts'
import {
  listOfOwed,
  mayOwe,
  notesOf,
  notesOfChildren,
  owedIn,
  unreadChildrenOf,
  withObjection,
} from '../undos/owed-undos.ts'
import { findRun } from '../read/stored-keys.ts'
import { passingOf } from '../undos/shared-steps.ts'
import { cancelAwaitedChildren } from './awaited-children.ts'
import { checkExclusions, type ExclusionCheck } from './unchanged.ts'
import type { Exclusion } from '../../run-types.ts'

type Parts = MessageParts & Pick<DeadlineParts, 'reports'>

const trialMsMax = 10_000
const replayMsMax = 3_000
const pollMs = 50
const unchecked = { unless: [], stillUnforked: noChange }

/** @param runId - spares a later run with this key. */
export async function cancelRun(
  parts: Parts,
  key: string,
  isForced: boolean,
  guard: WriteGuard,
  runId?: string,
): Promise<boolean> {
  const requests = new CancelRequests(parts, isForced, guard)
  const isCancelled = await requests.store(key, runId)
  await requests.untilRead()
  return isCancelled
}

/** Stores cancellations, and then waits once for all the workers that must hear of them. */
export class CancelRequests {
  readonly #parts: Parts
  readonly #isForced: boolean
  readonly #guard: WriteGuard
  readonly #notified: ClaimedBy[] = []
  /** The caller has named a job that may be about to begin, so the wait for its worker cannot be cut short. */
  #hasNewJob = false

  constructor(parts: Parts, isForced: boolean, guard: WriteGuard) {
    this.#parts = parts
    this.#isForced = isForced
    this.#guard = guard
  }

  /** Most stopped runs have no code that could clean up, and so end at once. */
  async store(key: string, runId?: string): Promise<boolean> {
    const { engine, clock } = this.#parts.member
    for (;;) {
      const run = await (runId === undefined ? existingRun(engine, key) : existingRow(engine, key))
      if (runId !== undefined && runId !== runIdOf(run.row)) return false
      const { state } = run.row
      // A child that a search has found may just have passed its work to a shared child, which is not a descendant.
      if ('successor' in state && state.successor.isShared === true) return false
      const laterKey = laterKeyOf(run.row)
      if (laterKey !== undefined) return await this.store(laterKey).catch(recoverWith(false, 'run-unknown'))
      // Children are cancelled after their parent, which would otherwise treat that as a failure and continue.
      if (state.kind === 'cancelled')
        for await (const child of awaitedChildren(engine, run))
          if (endOf(child.row)?.kind !== 'done') await this.store(child.key)
      if (hasEnded(state)) return state.kind === 'cancelled'
      if (run.row.endedAs !== undefined && !this.#isForced) return run.row.endedAs.kind === 'cancelled'
      const lacksCode = state.kind === 'stopped' && state.mayCleanUp !== true
      const hasNoCleanup = lacksCode || (state.kind !== 'running' && isUntouched(run.row))
      if (this.#isForced || hasNoCleanup) {
        if (await endAtOnce(this.#parts, run, this.#guard)) this.#onStored([run])
      } else if ((await this.#guard.transact(deliveryOf(run, cancelItem, clock.wallMs()))).succeeded) {
        this.#onStored([run])
        this.#hasNewJob ||= state.kind === 'running' && !hasRecords(run.row)
        if (run.row.hasCalls === true) await this.#passOn(run)
        return true
      }
    }
  }

  #onStored(runs: readonly StoredRun[]): void {
    this.#notified.push(...runs.flatMap((run) => claimOf(run) ?? []))
  }

  /** The run's own code reaches the children for which the caller has no time. */
  async #passOn(run: StoredRun): Promise<void> {
    const { member, contents } = this.#parts
    const { engine, clock } = member
    const commit = async (change: RunChange): Promise<boolean> => (await this.#guard.transact(change)).succeeded
    let isLate = false
    const passing = (async (): Promise<void> => {
      for await (const children of cancelAwaitedChildren({ engine, contents, clock, commit }, run)) {
        if (isLate) return
        this.#onStored(children)
      }
    })()
    if (await settlesWithin(clock, this.#guard.spareMs, passing, this.#guard.optionalSignal)) return await passing
    isLate = true
    tell(
      member,
      `The time was too short to reach every child of the run ${JSON.stringify(run.key)}. Any others are cancelled when that run is next executed.`,
    )
  }

  /** A job that was just claimed may be about to begin, and another run about to take a step. */
  async untilRead(): Promise<void> {
    if (this.#notified.length === 0) return
    const { member } = this.#parts
    const guard = this.#guard
    const waitMs = this.#hasNewJob ? claimFreshMs : Math.min(claimFreshMs, guard.spareMs)
    const signal = this.#hasNewJob ? guard.signal : guard.optionalSignal
    const unread = await untilRead(member, this.#notified.splice(0), signal, waitMs)
    const isShortened = waitMs < claimFreshMs || signal.aborted
    const mayGoOn = ({ row }: StoredRun): boolean => isShortened || (!this.#isForced && !isUntouched(row))
    reportUnanswered(
      member,
      unread.filter(mayGoOn),
      'The cancellation is stored, but a step may still begin before that worker hears of it.',
    )
  }
}

async function endAtOnce({ member, contents, reports }: Parts, run: StoredRun, guard: WriteGuard): Promise<boolean> {
  const { engine, clock } = member
  const message = `The run ${JSON.stringify(run.key)} was cancelled${isUntouched(run.row) ? '' : ' without cleaning up'}.`
  const value = encode(new CardumenError('cancelled', message, { executed: 'unknown' }))
  const {
    key,
    row: { endedAs },
  } = run
  const atMs = clock.wallMs()
  const keepsResults = run.row.parent?.awaits === true && hasRecords(run.row)
  const end = endedAs ?? { kind: 'cancelled', atMs, value, ...(keepsResults && { keepsResults }) }
  const { children, noFurtherChild } = await readUndoableChildren(engine, run)
  const recorded = mayOwe(run.row) || children.length > 0 ? await readableJournal(engine, run) : []
  const owedIds = owedIn(recorded, end).map(({ id }) => id)
  const passing = await passingOf(engine, run, owedIds)
  const notes = [...notesOf(passing.ids, 'passed', atMs), ...notesOfChildren(recorded, children, atMs)]
  const journal = [...recorded, ...notes]
  const state = enter.ended('abort', atMs, withObjection(end, judgeEnd(new JournalView(journal), true)))
  const { row, parts } = withNotes({ ...run.row, state, endedAs: undefined }, notes)
  row.owedUndos = listOfOwed(journal, row)
  const report = endedAs === undefined ? await reportToParent({ engine, contents }, key, row, state) : noChange
  // A notification makes the owner find out that it is fenced, and abort the run.
  const before = run.row.state
  const notification = before.kind === 'running' ? notificationOf(run.key, before.owner) : noChange
  const notice = (reports ?? endedAs) === undefined ? noticeOfOwed(run, row) : noChange
  const change = together(
    updateOf(run, row),
    changeOfRun({ key, parts }),
    passing.change,
    report,
    notification,
    notice,
    noFurtherChild,
  )
  const { succeeded } = await guard.transact(change)
  if (succeeded && endedAs === undefined) reports?.onStoredWithoutOwner(key, row)
  return succeeded
}

/** The unread children that have succeeded with open undos, and a condition that fails once another has. */
async function readUndoableChildren(
  engine: Engine,
  { key, row }: StoredRun,
): Promise<{ children: string[]; noFurtherChild: RunChange }> {
  if (!hasRecords(row)) return { children: [], noFurtherChild: noChange }
  const noFurtherChild = partUnchanged(key, childrenPart, await readPart(engine, key, childrenPart))
  const inbox = await readInbox(engine, key).catch(unlessUnreadable)
  return { children: unreadChildrenOf(inbox ?? []), noFurtherChild }
}

/** Reads the run after newly deployed code has tried it. A retry during that attempt would find nothing to do. */
export function afterTrial(member: Participant, key: string): Promise<StoredRun> {
  return whileUnderWay(member, key, trialMsMax, ({ misfits }) => misfits !== undefined)
}

/** A retry with no failed step to repeat only replays the run. Resolves to whether the run soon ends the same way. */
export async function endsAsBefore(member: Participant, { key, row }: StoredRun): Promise<boolean> {
  if (row.state.kind !== 'stopped') {
    if (row.state.kind !== 'failed' || !hasRecords(row)) return false
    const latest = await readJournal(member.engine, key, row, row.pages - Number(row.tail.length === 0))
    if ((latest.findLast(isOfFunction)?.kind ?? 'threw') === 'threw') return false
  }
  const isUnchanged = (later: RunRow): boolean => journalEndOf(later) === journalEndOf(row)
  const later = await whileUnderWay(member, key, replayMsMax, isUnchanged).catch(recoverWith(undefined, 'run-unknown'))
  return later?.row.state.kind === row.state.kind && isUnchanged(later.row)
}

/** Whether a retried run soon fails again. Unless its code has changed, it cannot get past a child that cleaned up. */
export async function failsAgain(member: Participant, key: string): Promise<boolean> {
  const later = await whileUnderWay(member, key, replayMsMax, () => true).catch(recoverWith(undefined, 'run-unknown'))
  return later?.row.state.kind === 'failed'
}

/** Reads the run until it is neither ready nor running, `holds` is false, or the time is up. */
export async function whileUnderWay(
  { engine, clock }: Participant,
  key: string,
  timeoutMs: number,
  holds: (row: RunRow) => boolean,
): Promise<StoredRun> {
  const untilMs = clock.now() + timeoutMs
  for (;;) {
    const run = await findRun(engine, key)
    if (!['ready', 'running'].includes(run.row.state.kind) || !holds(run.row) || clock.now() > untilMs) return run
    await sleep(clock, pollMs, undefined)
  }
}

/**
 * If the run has changed since it was read, it was continued or removed meanwhile.
 * @returns `forked`, if a fork has started since the check of `unless`.
 */
export async function retryRun(
  member: Participant,
  endings: Endings,
  run: StoredRun,
  mode: RetryMode,
  guard: WriteGuard,
  { unless, stillUnforked }: ExclusionCheck & { readonly unless: readonly Exclusion[] } = unchecked,
): Promise<Exclusion | undefined> {
  const { engine, clock } = member
  const { state, isBeingRemoved } = run.row
  if (isBeingRemoved === true) throw unknownRun()
  if (state.kind === 'running' || state.kind === 'ready') return undefined
  const isPostponed = run.row.failures?.postponedUntilMs !== undefined
  // Do not wake a delayed run: a replay resumes a sleep, but the rest of a delay would be lost.
  if (state.kind === 'waiting' && state.trouble === undefined && (isJob(run.row) || isPostponed)) return undefined
  // Children that were cancelled with the run are retried first, or the run would fail with their error at once.
  if (hasEnded(state))
    for await (const child of awaitedChildren(engine, run, 'needed')) {
      const settled = await afterCleanup(engine, endings, child, guard)
      if (settled.row.state.kind === 'cancelled')
        await retryRun(member, endings, settled, { ...mode, deadlineMs: deadlineMsOf(settled.row) }, guard)
    }
  const nowMs = clock.wallMs()
  const renewed = mode.deadlineMs === undefined ? {} : deadlineAfterRetry(run.row, nowMs, mode.deadlineMs)
  const change =
    state.kind === 'waiting' && state.isMisfit !== true
      ? updateOf(run, { state: enter.ready('retry', nowMs), ...renewed })
      : together(retryOf(run, nowMs, mode), await withdrawalFromParent(engine, run))
  if ((await guard.transact(together(change, stillUnforked))).succeeded) return undefined
  const later = mode.skipsUnasked ? await afterTrial(member, run.key) : await findRun(engine, run.key)
  if (later.row.isBeingRemoved === true) throw unknownRun()
  const check = await checkExclusions(engine, later, unless.includes('forked') ? ['forked'] : [])
  if (check.exclusion !== undefined) return check.exclusion
  // The late start of a failure handler, a fork and the sweep rewrite the row, but leave the run as it was.
  const isUnchanged = isSameFailure(run.row, later.row)
  const handler = isUnchanged ? await unfinishedHandlerOf(engine, later) : undefined
  if (handler !== undefined) await endings.wait(handler.key, guard.signal)
  if (isUnchanged || (mode.skipsUnasked && 'isMisfit' in later.row.state))
    return await retryRun(member, endings, later, mode, guard, { ...check, unless })
  return undefined
}

/** A parent that was ended without its code has not waited for its children, so they may still be cleaning up. */
async function afterCleanup(engine: Engine, endings: Endings, run: StoredRun, guard: WriteGuard): Promise<StoredRun> {
  const { key, row } = run
  if (hasEnded(row.state) || !(await isCancelAsked(engine, key))) return run
  await untilCleanedUp(endings, key, guard)
  return await existingRun(engine, key)
}

export async function untilCleanedUp(endings: Endings, key: string, guard: WriteGuard): Promise<void> {
  guard.obstacle = cancellingRun(key).message
  await endings.wait(key, guard.signal)
  guard.obstacle = undefined
}

/** Resolves to false if the run has no pin. Waits until the run has no owner, since the write would cut off a step. */
export async function unpinRun({ engine, clock }: Participant, key: string, guard: WriteGuard): Promise<boolean> {
  for (;;) {
    const run = await existingRun(engine, key)
    const pin = pinOf(run.row)
    const { state } = run.row
    if (pin === undefined) return false
    if (state.kind === 'running') {
      guard.obstacle = `The run ${JSON.stringify(key)} is being executed: try again when it waits.`
      await sleep(clock, pollMs, guard.signal)
      continue
    }
    guard.obstacle = undefined
    const change = updateOf(run, {
      pin: undefined,
      referredTo: undefined,
      unpinnedFrom: pin.version,
      ...('isMisfit' in state && { state: enter.ready('resume', clock.wallMs()) }),
    })
    if ((await guard.transact(change)).succeeded) return true
  }
}

/**
 * Ends a run's delay or backoff. A step's backoff comes from the step's latest entry, so this appends a
 * copy of that entry that is already due.
 */
export async function runNow({ engine, clock }: Participant, key: string, guard: WriteGuard): Promise<boolean> {
  for (;;) {
    const run = await existingRun(engine, key)
    const { state, versions } = run.row
    if (state.kind !== 'waiting' || state.trouble !== undefined) return false
    const nowMs = clock.wallMs()
    const paused = openAttemptsOf(await readJournal(engine, key, run.row)).filter(({ untilMs }) => untilMs > nowMs)
    if (paused.length === 0 && !isDelayed(run.row)) return false
    const copies = paused.map(({ patches: _patches, readings: _readings, ...entry }) => ({
      ...entry,
      untilMs: entry.atMs,
      isCopy: true as const,
    }))
    const [first = []] = chunksBySize(copies, (entry) => encode(entry).length, commitBytesMax)
    const { row, parts } = appended(run.row, first, versions.at(-1) ?? '')
    const change = updateOf(run, { pages: row.pages, tail: row.tail, state: enter.ready('wake', nowMs) })
    if ((await guard.transact(together(change, changeOfRun({ key, parts })))).succeeded) return true
  }
}
