/**
 * The writes about undos that a worker makes while it executes a run. An *undo* is a function that takes a step back if
 * the run fails or is cancelled, like a compensation in a saga. A run without undos never gets here.
 *
 * An undo is *owed* if it should have run but has not succeeded. When the worker gives the run up, these functions work
 * out the owed undos from the journal, and list them in the run's row for an operator. They also keep a run from
 * undoing a step on which a fork of it still relies.
 */
import { encode } from '../../../base/codec/codec.ts'
import type { Arrival, Entry, Outcome } from '../../model/journal.ts'
import type { Retry } from '../../../core/store/retry.ts'
import { judgeEnd } from '../../journal/journal-judge.ts'
import { JournalView } from '../../journal/journal-view.ts'
import type { Code } from '../code/code.ts'
import { changeOfRun, noChange, type RunChange, together } from '../state/run-transactions.ts'
import { arrivalOf, type ReleaseFields, withNotes } from '../decide/owner-decisions.ts'
import type { RunStores } from '../create/key-reuse.ts'
import { readableJournal } from '../state/run-parts.ts'
import { type EndedState, hasEnded, type RunRow, type StoredEntry } from '../state/rows.ts'
import { enter } from '../state/transitions.ts'
import { keyOfMovedJournal, moveOfJournal } from '../undos/move-aside.ts'
import {
  carriedOver,
  listOfOwed,
  notesOf,
  notesOfChildren,
  owedIn,
  unreadChildrenOf,
  withObjection,
} from '../undos/owed-undos.ts'
import { passingOf } from '../undos/shared-steps.ts'
import type { FailureReports } from '../end/failure-reports.ts'

/** What these functions need of `RunRecord`, which calls them. */
interface UndoRecord {
  readonly context: RunStores & { readonly retry: Retry; readonly reports: FailureReports }
  readonly key: string
  readonly row: RunRow
  readonly version: number
  readonly nowMs: number
  readonly inbox: ReadonlyMap<string, Arrival>
  readonly code: Code | undefined
  update(fields: Partial<RunRow>, also: RunChange): Promise<void>
  write(entries: readonly Entry[], release?: ReleaseFields): Promise<boolean>
  refreshInbox(): Promise<unknown>
}

/**
 * A fork and its source share the steps that were copied. If the other run still relies on one of these steps, this run
 * passes its undo to that run. Resolves to whether it has passed any.
 */
export async function passShared(record: UndoRecord, ids: readonly string[]): Promise<boolean> {
  const { engine, retry } = record.context
  const before = record.row
  for (;;) {
    const passing = await retry(() => passingOf(engine, record, ids))
    if (passing.ids.length === 0) return record.row !== before
    const { row, parts } = withNotes(record.row, notesOf(passing.ids, 'passed', record.nowMs))
    await record.update(row, together(passing.change, changeOfRun({ key: record.key, parts })))
  }
}

/**
 * Notes the undos of children whose outcomes are still in the inbox. Call this before a run ends without success, since
 * its function may not have got as far as reading them.
 */
export async function noteUnreadChildren(record: UndoRecord, entries: readonly Entry[]): Promise<void> {
  const consumed = new Set(entries.map(arrivalOf))
  const children = unreadChildrenOf([...record.inbox.values()].filter(({ id }) => !consumed.has(id)))
  if (children.length === 0) return
  const notes = notesOfChildren([...(await journalOf(record)), ...entries], children, record.nowMs)
  if (notes.length === 0) return
  const { row, parts } = withNotes(record.row, notes)
  await record.update(row, changeOfRun({ key: record.key, parts }))
}

/** Adds what the run owes to the fields with which it is given up. @param entries - are committed with those fields. */
export async function withOwedUndos(
  record: UndoRecord,
  entries: readonly Entry[],
  fields: ReleaseFields,
  isWithoutCode: boolean,
): Promise<ReleaseFields> {
  const { state } = fields
  let journal = [...(await journalOf(record)), ...entries]
  const ids = owedIn(journal, state).map(({ id }) => id)
  if (await passShared(record, ids)) journal = [...(await journalOf(record)), ...entries]
  const { earlierUndos } = withNotes(record.row, entries).row
  const owedUndos = listOfOwed(journal, { state, earlierUndos })
  if (!hasEnded(state)) return { ...fields, owedUndos }
  const end = withObjection(state, judgeEnd(new JournalView(journal), isWithoutCode))
  const carried = end.kind === 'done' && earlierUndos !== undefined && ({ hasOpenUndos: true } as const)
  return { ...fields, owedUndos, state: enter.ended('end', end.atMs, { ...end, ...carried }) }
}

/**
 * An ended run is executed again when an operator retries its undos. Afterwards, this restores its former outcome.
 * @param obstacle - why the undos could not run.
 */
export async function endAsBefore(
  record: UndoRecord,
  state: EndedState,
  end: Pick<Outcome, 'entries' | 'unfinished'>,
  obstacle?: string,
): Promise<void> {
  // An ended run that owes no undos is executed only for a review (see `fieldsAfterReview`).
  const isReview = record.row.owedUndos === undefined
  await record.write(end.entries)
  const unfinished = obstacle === undefined ? end.unfinished : `The undos of the run could not be repeated. ${obstacle}`
  const fields = isReview
    ? fieldsAfterReview(record.row, state)
    : { state: { ...state, atMs: record.nowMs }, endedAs: undefined, unfinished }
  const release = await withOwedUndos(record, [], fields, false)
  while (!(await record.write([], release))) await record.refreshInbox()
}

/**
 * A review (`../control/review.ts`) replays an ended run with newer code, to judge whether it may be retried. It
 * changes nothing but that verdict, and not even that if the code does not fit the records.
 */
function fieldsAfterReview({ endedAs }: RunRow, state: EndedState): ReleaseFields {
  const isMisfit = state.retryObstacle?.reason === 'unasked'
  return { state: isMisfit ? (endedAs ?? state) : state, endedAs: undefined }
}

/**
 * Commits the row after `step.continueAs`, which discards the journal. If that journal has owed undos, it is kept as a
 * separate run, so that an operator can still retry them.
 */
export async function continueWithUndos(record: UndoRecord, next: RunRow, also: RunChange): Promise<void> {
  const { key, row: before, context, nowMs } = record
  const journal = await journalOf(record)
  const state = enter.ended('end', nowMs, { kind: 'done', value: encode(undefined) })
  const row = { ...before, state, owedUndos: listOfOwed(journal, { state }), earlierUndos: undefined }
  const fields = { ...next, hasUndos: undefined, owedUndos: undefined, earlierUndos: carriedOver(before, journal) }
  while (record.row.continuation !== next.continuation) {
    const run = { key, row, version: record.version }
    const move = row.owedUndos === undefined ? noChange : await context.retry(() => moveOfJournal(context, run, nowMs))
    // The empty update throws if the copy has failed because this member has lost the run.
    await (move === undefined ? record.update({}, noChange) : record.update(fields, together(also, move)))
  }
  context.reports.onStored(keyOfMovedJournal({ key, row }), row, record.code, before)
}

function journalOf(record: UndoRecord): Promise<readonly StoredEntry[]> {
  return record.context.retry(() => readableJournal(record.context.engine, record))
}
