/**
 * Works out which cleanup a run has left undone, and words it for operators. It is used when a run ends, and when a
 * person inspects or retries one.
 *
 * An *undo* is a function that takes a step back if the run fails or is cancelled, like a compensation in a saga. It is
 * *open* once its step may have taken effect. A run *owes* the open undos that should have run but have not succeeded,
 * and also the steps that a cancellation has skipped.
 *
 * The run's *journal*, the log of its steps, is the source of truth (`../../journal/undo-ledger.ts`). The first few
 * items are copied to the run's row as `owedUndos`. That gives the run the flag `owing`, by which operators find it,
 * and which keeps it from being removed when it expires.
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

/** Whether the run has had any undo, so that its journal must be examined when it ends. */
export function mayOwe({ hasUndos, earlierUndos }: RunRow): boolean {
  return (hasUndos ?? earlierUndos) !== undefined
}

export function openUndosOf(journal: Journal): StoredUndo[] {
  return new UndoLedger<StoredValue>(journal).open
}

/**
 * The undos that the run owes. A run that has not ended may still execute its undos, so it owes only those that have
 * failed.
 */
export function owedIn(journal: Journal, state: RunRow['state']): StoredUndo[] {
  if (hasEnded(state)) return new UndoLedger<StoredValue>(journal).owed(state.kind === 'done')
  return openUndosOf(journal).filter(({ reason }) => reason === 'failed')
}

/**
 * The steps that a cancellation has skipped. They count only once the run has ended, since another attempt may still
 * execute them.
 */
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

/**
 * The complete list of what a run owes. The journal is read only if the list in the row may have been truncated. A run
 * that is repeating its undos is judged by `endedAs`, the outcome that it had before.
 */
export async function allOwedUndos(engine: Engine, { key, owedUndos = [] }: RunSummary): Promise<readonly OwedUndo[]> {
  const run = owedUndos.length < listedMax ? undefined : await readRun(engine, key)
  if (run === undefined) return owedUndos
  const { state, endedAs = state, earlierUndos = [] } = run.row
  const journal = await readJournal(engine, key, run.row)
  const own = [...describeSkipped(skippedIn(journal, endedAs)), ...owedIn(journal, endedAs).map(describeUndo)]
  return hasEnded(endedAs) && endedAs.kind !== 'done' ? [...own, ...earlierUndos] : own
}

/**
 * The field `earlierUndos` after a `step.continueAs`, which restarts the run with an empty journal. The open undos can
 * then no longer run, so they are remembered in case the run fails or is cancelled. Each name is listed once, since a
 * loop repeats its steps.
 */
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
  // Show the last names as well as the first, because an important step such as a refund may follow a long loop.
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

/** Words an undo for an operator, according to why it is still open (`OpenUndo.reason`). */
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

/**
 * Journal entries which record that the run owes the undos of these child runs. A child is left out if the journal
 * already has its result or its undo.
 */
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

/**
 * The owed undos that the earlier row did not list. After an operator has retried the undos, all that are left count as
 * new.
 */
export function newlyOwed({ owedUndos = [], endedAs }: RunRow, before: RunRow | undefined): readonly OwedUndo[] {
  const known = before?.endedAs === endedAs ? (before?.owedUndos ?? []) : []
  return owedUndos.filter(({ message }) => !known.some((undo) => undo.message === message))
}

/**
 * Adds an *objection* to a run's end: a reason why a retry cannot safely keep the recorded steps, such as that one of
 * them has been undone.
 */
export function withObjection(end: EndedState, objection: Objection | undefined): EndedState {
  return objection === undefined ? end : withVerdict(end, verdictOf(objection))
}

/**
 * Replaces the *verdict* in the run's end, which says whether a retry is safe. An objection about a step whose undo was
 * given up (waived, or passed to another run) stays, since no later check can tell whether that step took effect.
 */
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
