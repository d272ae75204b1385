/** What an operator can do about the undos that a run owes. */
import type { Engine } from '../../../platform/engine.ts'
import type { Participant } from '../../../core/store/participant.ts'
import type { WriteGuard } from '../../../core/store/engine-request.ts'
import { hasEffect, identityOf, idOf } from '../../journal/entries.ts'
import { judgeEnd } from '../../journal/journal-judge.ts'
import { JournalView } from '../../journal/journal-view.ts'
import type { OwedUndoOptions } from '../../run-types.ts'
import { changeOfRun, outOfQueue, type RunChange, together, updateOf } from '../state/run-transactions.ts'
import { withNotes } from '../decide/owner-decisions.ts'
import { readableJournal, readJournal } from '../state/run-parts.ts'
import { existingRun, hasEnded, readRun, type RunRow, type StoredEntry, type StoredRun } from '../state/rows.ts'
import { enter } from '../state/transitions.ts'
import type { Reason } from './unchanged.ts'
import {
  listed,
  listOfOwed,
  notesOf,
  notesPerCommit,
  openUndosOf,
  owedIn,
  skippedIn,
  type StoredUndo,
  withObjection,
} from '../undos/owed-undos.ts'

type Choice = Pick<OwedUndoOptions, 'step' | 'occurrence'>
type Journal = readonly StoredEntry[]

export async function waiveUndos(
  { engine, clock }: Participant,
  key: string,
  guard: Pick<WriteGuard, 'transact'>,
  choice: Choice,
): Promise<true | Reason> {
  for (;;) {
    const run = await existingRun(engine, key)
    const { state, endedAs, owedUndos = [], earlierUndos = [] } = run.row
    const journal = await readableJournal(engine, run)
    const ids = chosenIn(journal, run.row, choice).map(({ id }) => id)
    if (ids.length === 0 && !owedUndos.some((undo) => isChosen(undo, choice))) return 'nothing-owed'
    if (state.kind === 'running' || endedAs !== undefined) return 'under-way'
    const notes = notesOf(ids.slice(0, notesPerCommit), 'waived', clock.wallMs())
    // The first skipped step stands for all.
    const [skipped] = skippedIn(journal, state)
    if (skipped !== undefined && isStepChosen(skipped, choice))
      notes.push(...notesOf([skipped.id], 'forgone', clock.wallMs()))
    const left = listed(earlierUndos.filter((undo) => !hasEnded(state) || !isChosen(undo, choice)))
    // A step from before `step.continueAs`, or in a damaged journal, gets no note.
    const first = owedUndos.find((undo) => isChosen(undo, choice))
    const reason = first?.reason === 'skipped' ? 'skipped' : 'given-up'
    const end = first && hasEnded(state) && { state: withObjection(state, { reason, step: first.step }) }
    const { succeeded } = await guard.transact(changeWithNotes(run, journal, notes, { earlierUndos: left, ...end }))
    if (succeeded && ids.length <= notesPerCommit) return true
  }
}

/**
 * Makes the run ready for executions that run only these undos. Its owner then gives it its former outcome back. A skipped step
 * is run only if the choice names it, and nothing else.
 * @param isNamed - the operator has named this step, or the call of an ancestor that has led here.
 */
export async function retryUndos(
  member: Participant,
  key: string,
  guard: WriteGuard,
  choice: Choice,
  isNamed = choice.step !== undefined,
): Promise<true | Reason> {
  const { engine, clock } = member
  let hasAskedChild = false
  for (;;) {
    const run = await existingRun(engine, key)
    const { state, owedUndos = [] } = run.row
    if (!hasEnded(state)) return owedUndos.length === 0 ? 'nothing-owed' : 'under-way'
    const journal = await readJournal(engine, key, run.row)
    const chosen = chosenIn(journal, run.row, choice)
    const nowMs = clock.wallMs()
    const doubted = isNamed ? [] : chosen.filter((undo) => mayBeUndoneByHand(undo, journal))
    const sure = chosen.filter((undo) => !doubted.includes(undo))
    const handover = await handoverToChild(engine, run, journal, sure, nowMs)
    if (handover !== undefined) {
      if (!(await guard.transact(handover.change)).succeeded) continue
      await retryUndos(member, handover.child, guard, {}, isNamed)
      hasAskedChild = true
      continue
    }
    const ids = chosen.flatMap(({ id, reason }) => (reason === 'child' ? [] : id))
    const skipped = chosen.length > 0 ? [] : skippedIn(journal, state).filter((each) => isStepChosen(each, choice))
    if (ids.length === 0 && doubted.length > 0 && !hasAskedChild) return 'not-named'
    if (ids.length + skipped.length === 0 || (hasAskedChild && ids.length === 0))
      return hasAskedChild || (owedUndos.some((undo) => isChosen(undo, choice)) ? 'cannot-undo' : 'nothing-owed')
    if (ids.length === 0 && (choice.step === undefined || skipped.length > 1)) return 'not-named'
    const notes = [
      ...notesOf(ids.slice(-notesPerCommit), 'requested', nowMs),
      ...notesOf(
        skipped.map(({ id }) => id),
        'chosen',
        nowMs,
      ),
    ]
    const step = skipped[0]?.step ?? identityOf(ids.at(-1) as string)
    const change = changeWithNotes(run, journal, notes, {
      ...outOfQueue(run.row),
      state: enter.ready('undo', nowMs),
      endedAs: withObjection(state, { reason: ids.length > 0 ? 'undoing' : 'skipped', step: step.name }),
      seeksUndo: true,
      keepsSlot: false,
      losses: 0,
      misfits: undefined,
      referredTo: undefined,
    })
    if ((await guard.transact(change)).succeeded) return true
  }
}

/** A later step of the parent, as in `catch`, may already have taken its child's work back. No record says whether it has. */
function mayBeUndoneByHand({ id, reason }: StoredUndo, journal: Journal): boolean {
  if (reason !== 'child') return false
  const later = journal.slice(journal.findLastIndex((entry) => entry.kind === 'child' && idOf(entry) === id))
  return later.some(
    (entry) =>
      entry.kind === 'done' &&
      hasEffect(entry) &&
      idOf(entry) !== id &&
      (entry.hasUndo ?? entry.hasOpenUndos ?? entry.undoes) === undefined,
  )
}

/** Only a child has the code of its undos, so it takes over what its parent owes for the call. The latest comes first. */
async function handoverToChild(
  engine: Engine,
  run: StoredRun,
  journal: Journal,
  undos: readonly StoredUndo[],
  nowMs: number,
): Promise<{ readonly child: string; readonly change: RunChange } | undefined> {
  const starts = new Map(journal.flatMap((entry) => (entry.kind === 'child' ? [[idOf(entry), entry]] : [])))
  const parents = [run.key, run.row.movedFrom, run.row.forkedFrom?.key]
  for (const { id, reason } of undos.toReversed()) {
    const start = reason === 'child' ? starts.get(id) : undefined
    const child = start && (await readRun(engine, start.key))
    if (start === undefined || child === undefined) continue
    // A child that has outlived its parent may have ended in any way.
    if (!hasEnded(child.row.state) || child.row.earlierUndos !== undefined) continue
    // A later run may have the key now, and a chosen key may be that of another parent's child.
    if (child.row.startedAtMs > start.atMs) continue
    if (start.isKeyChosen === true && !parents.includes(child.row.parent?.key ?? '')) continue
    const records = await readJournal(engine, child.key, child.row)
    const ids = openUndosOf(records).map((undo) => undo.id)
    const change = together(
      changeWithNotes(run, journal, notesOf([id], 'passed', nowMs)),
      changeWithNotes(child, records, notesOf(ids, 'due', nowMs)),
    )
    return { child: child.key, change }
  }
  return undefined
}

/** Appends notes to the journal of a run without an owner, and brings what it owes up to date. */
export function changeWithNotes(run: StoredRun, journal: Journal, notes: Journal, fields?: Partial<RunRow>): RunChange {
  const { row, parts } = withNotes(run.row, notes)
  const state = hasEnded(row.state) ? withObjection(row.state, judgeEnd(new JournalView(notes), false)) : row.state
  const owedUndos = listOfOwed([...journal, ...notes], { ...row, ...fields, state })
  const update = updateOf(run, { ...row, state, owedUndos, unfinished: undefined, ...fields })
  return together(update, changeOfRun({ key: run.key, parts }))
}

function chosenIn(journal: Journal, { state }: RunRow, choice: Choice): StoredUndo[] {
  return owedIn(journal, state).filter((undo) => isStepChosen(undo, choice))
}

function isStepChosen({ step }: Pick<StoredUndo, 'step'>, choice: Choice): boolean {
  return isChosen({ step: step.name, occurrence: step.occurrence + 1 }, choice)
}

function isChosen(undo: Choice, { step = undo.step, occurrence = undo.occurrence }: Choice): boolean {
  return undo.step === step && undo.occurrence === occurrence
}
