/**
 * What a run owes: the undos that should have run and have not succeeded, and the steps that a cancellation has skipped. The
 * journal decides that. The row repeats the first few, which gives the run the flag `owing` and keeps it from being removed.
 */
import type { Engine } from '../../../platform/engine.ts'
import type { RetryVerdict, StepIdentity, UndoNote } from '../../model/journal.ts'
import type { StoredValue } from '../../../core/contents/interface.ts'
import { identityOf, idOf } from '../../journal/entries.ts'
import { type Objection, verdictOf } from '../../journal/objection-rules.ts'
import type { SkippedStep } from '../../journal/skip-ledger.ts'
import { type OpenUndo, UndoLedger } from '../../journal/undo-ledger.ts'
import type { OwedUndo, RunSummary } from '../../run-types.ts'
import { failureTextOf } from '../state/run-failure-text.ts'
import { readJournal } from '../state/run-parts.ts'
import { type EndedState, hasEnded, readRun, type InboxItem, type RunRow, type StoredEntry } from '../state/rows.ts'

const listedMax = 20
const wordedMax = 3
export const notesPerCommit = 1_000

export type StoredUndo = OpenUndo<StoredValue>
type Journal = readonly StoredEntry[]

/** Whether the run's end needs a look at its journal. */
export function mayOwe({ hasUndos, earlierUndos }: RunRow): boolean {
  return (hasUndos ?? earlierUndos) !== undefined
}

export function openUndosOf(journal: Journal): StoredUndo[] {
  return new UndoLedger<StoredValue>(journal).open
}

/** A run that has not ended may still get to its undos, so it owes only those that have failed. */
export function owedIn(journal: Journal, state: RunRow['state']): StoredUndo[] {
  if (hasEnded(state)) return new UndoLedger<StoredValue>(journal).owed(state.kind === 'done')
  return openUndosOf(journal).filter(({ reason }) => reason === 'failed')
}

/** A run that has not ended may still get another attempt at these steps. */
export function skippedIn(journal: Journal, state: RunRow['state']): SkippedStep<StoredValue>[] {
  return hasEnded(state) ? new UndoLedger<StoredValue>(journal).skips.open : []
}

/** The field `owedUndos` of a row. */
export function listOfOwed(journal: Journal, row: Pick<RunRow, 'state' | 'earlierUndos'>): RunRow['owedUndos'] {
  const { state, earlierUndos = [] } = row
  const own = [
    ...describeSkipped(skippedIn(journal, state)),
    ...owedIn(journal, state).slice(0, listedMax).map(describeUndo),
  ]
  return listed(hasEnded(state) && state.kind !== 'done' ? [...own, ...earlierUndos] : own)
}

/** All that a run owes. The journal is read only if the run's own list may be cut. */
export async function allOwedUndos(engine: Engine, { key, owedUndos = [] }: RunSummary): Promise<readonly OwedUndo[]> {
  const run = owedUndos.length < listedMax ? undefined : await readRun(engine, key)
  if (run === undefined) return owedUndos
  const { state, endedAs = state, earlierUndos = [] } = run.row
  const journal = await readJournal(engine, key, run.row)
  const own = [...describeSkipped(skippedIn(journal, endedAs)), ...owedIn(journal, endedAs).map(describeUndo)]
  return hasEnded(endedAs) && endedAs.kind !== 'done' ? [...own, ...earlierUndos] : own
}

/** The field `earlierUndos` after a `step.continueAs`. It has each name once, since a loop repeats its steps. */
export function carriedOver({ earlierUndos = [] }: RunRow, journal: Journal): RunRow['earlierUndos'] {
  const undos = new Map(earlierUndos.map((undo) => [undo.step, undo]))
  const ledger = new UndoLedger<StoredValue>(journal)
  const owed = new Set(ledger.owed(true).map(({ id }) => id))
  for (const { id, step } of ledger.open) {
    if (owed.has(id) || undos.has(step.name)) continue
    const message = `The step ${JSON.stringify(step.name)} came before step.continueAs, so its undo cannot run.`
    undos.set(step.name, { step: step.name, occurrence: step.occurrence + 1, reason: 'continued', message })
  }
  return listed([...undos.values()])
}

export function listed(undos: readonly OwedUndo[]): RunRow['owedUndos'] {
  return undos.length === 0 ? undefined : undos.slice(0, listedMax)
}

/** All skipped steps are one item, which has the name of the first. */
function describeSkipped(skipped: readonly SkippedStep<StoredValue>[]): OwedUndo[] {
  if (skipped[0] === undefined) return []
  const { step, error } = skipped[0]
  // A refund may follow a long loop.
  const labels = skipped.map((each) => numberedNameOf(each.step))
  const names = labels.length > 2 * wordedMax ? labels.toSpliced(wordedMax, labels.length - 2 * wordedMax, '…') : labels
  const advice =
    error === undefined
      ? 'Run a step that is needed by its name, and waive the rest.'
      : `The step ${numberedNameOf(step)} was then run, and has failed: ${failureTextOf(error)}`
  const message = `A cancellation skipped ${names.join(', ')}. ${advice}`
  return [{ step: step.name, occurrence: step.occurrence + 1, reason: 'skipped', message }]
}

function numberedNameOf({ name, occurrence }: StepIdentity): string {
  return JSON.stringify(name) + (occurrence === 0 ? '' : ` (number ${occurrence + 1})`)
}

function describeUndo({ step, reason, error }: StoredUndo): OwedUndo {
  const { name, occurrence } = step
  const label = numberedNameOf(step)
  const message = {
    open: `The undo of step ${label} has not run to its end.`,
    unknown: `The step ${label} may have taken effect, and was not undone.`,
    child: `The child of the call ${label} was not undone. If its parent has done that by hand, waive this undo: a retry would repeat it.`,
    failed: `The undo of step ${label} has failed: ${error === undefined ? '' : failureTextOf(error)}`,
  }[reason]
  return { step: name, occurrence: occurrence + 1, reason: reason === 'open' ? 'not-run' : reason, message }
}

/** Continues a sentence whose subject is the run. */
export function owingText(undos: readonly OwedUndo[]): string {
  const count = undos.length < listedMax ? undos.length : `${listedMax} or more`
  const messages = undos.slice(0, wordedMax).map(({ message }) => message)
  return `owes ${count === 1 ? 'an undo' : `${count} undos`}. ${messages.join(' ')}`
}

export function notesOf(ids: readonly string[], note: UndoNote, atMs: number): StoredEntry[] {
  return ids.map((id) => ({ kind: 'undo', ...identityOf(id), note, atMs }))
}

/** The keys of the children that have succeeded with open undos, and whose outcomes their parent has not read. */
export function unreadChildrenOf(inbox: Iterable<InboxItem>): string[] {
  return [...inbox].flatMap((item) => (item.kind === 'child' && item.hasOpenUndos === true ? item.key : []))
}

/** The notes by which a run owes the undos of those of these children that its code has not dealt with. */
export function notesOfChildren(journal: Journal, keys: readonly string[], atMs: number): StoredEntry[] {
  const calls = new Map<string, string>()
  // A success that comes after a cancellation is recorded, and yet stays in the inbox.
  const unrecorded = new Set<string>()
  for (const entry of journal) {
    if (entry.kind === 'done') unrecorded.delete(idOf(entry))
    if (entry.kind !== 'child') continue
    calls.set(entry.key, idOf(entry))
    unrecorded.add(idOf(entry))
  }
  const ledger = new UndoLedger<StoredValue>(journal)
  const ids = keys
    .flatMap((key) => calls.get(key) ?? [])
    .filter((id) => unrecorded.has(id) && ledger.get(id) === undefined)
  return notesOf(ids, 'child', atMs)
}

export function isFailedUndo(entry: StoredEntry): boolean {
  return entry.kind === 'failed' && entry.undoes !== undefined
}

/** After an operator's retry of the undos, all that are left count as new. */
export function newlyOwed({ owedUndos = [], endedAs }: RunRow, before: RunRow | undefined): readonly OwedUndo[] {
  const known = before?.endedAs === endedAs ? (before?.owedUndos ?? []) : []
  return owedUndos.filter(({ message }) => !known.some((undo) => undo.message === message))
}

/** With an objection, the end of a run whose steps may no longer be in force. */
export function withObjection(end: EndedState, objection: Objection | undefined): EndedState {
  return objection === undefined ? end : withVerdict(end, verdictOf(objection))
}

/** Replaces what the end says about a retry. No later verdict can tell what has become of a step that was given up. */
export function withVerdict(end: EndedState, { mayBeUndone, needsForce, retryObstacle }: RetryVerdict): EndedState {
  if (end.kind === 'done' || (end.needsForce === true && end.retryObstacle?.reason === 'given-up')) return end
  const { kind, atMs, value, keepsResults } = end
  return {
    kind,
    atMs,
    value,
    ...(keepsResults && { keepsResults }),
    ...(mayBeUndone && { mayBeUndone }),
    ...(needsForce && { needsForce }),
    ...(retryObstacle && { retryObstacle }),
  }
}
