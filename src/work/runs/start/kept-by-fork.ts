/**
 * Decides which run is responsible for the undos after a fork (`fork.ts`). An *undo* is a function that takes a step
 * back, such as a refund for a payment. A fork copies the results of some steps from its source, so both runs rely on
 * the same effects, and each could undo them.
 *
 * - If a copied step may have been undone already, the fork is refused unless it is forced.
 * - If the source has failed or was cancelled, its open undos of those steps pass to the fork.
 * - Otherwise both runs record that they share the steps (`../undos/shared-steps.ts`).
 */
import { CardumenError } from '../../../base/cardumen-error.ts'
import type { Engine } from '../../../platform/engine.ts'
import { idOf, isNote } from '../../journal/entries.ts'
import { judgeFork } from '../../journal/journal-judge.ts'
import type { Recorded } from '../../journal/retried-records.ts'
import { type Fate, rulingOn } from '../../journal/objection-rules.ts'
import type { JournalView } from '../../journal/journal-view.ts'
import { noChange, type RunChange, together, unchanged } from '../state/run-transactions.ts'
import { endOf, type StoredEntry, type StoredRun } from '../state/rows.ts'
import { notesOf, openUndosOf } from '../undos/owed-undos.ts'
import { changeWithNotes } from '../control/retry-and-waive.ts'
import { sharingOf } from '../undos/shared-steps.ts'

/**
 * How many steps without a recorded undo are shared too. Other code may give such a step an undo, and older records do
 * not say whether it has one.
 */
const unmarkedStepsMax = 256

export interface KeptUndos {
  /** Journal entries that say which undos the fork has, and which it must not run. They follow the copied records. */
  readonly notes: readonly StoredEntry[]
  /** The change to commit with the start of the fork. */
  changeFor(engine: Engine, fork: Pick<StoredRun, 'key' | 'row'>): Promise<RunChange>
}

/** @throws CardumenError `option-invalid` if the fork would build on a result that may have been taken back. */
export function undosKeptByFork(
  source: StoredRun,
  view: JournalView<StoredEntry>,
  kept: readonly Recorded[],
  isForced: boolean,
  nowMs: number,
): KeptUndos {
  const journal = view.entries
  const { objection, lost } = judgeFork(view, endOf(source.row), kept)
  if (objection !== undefined && !isForced && rulingOn('fork', objection) === 'refuse') throw refusalOf(objection)
  const successes = kept.filter(({ entry }) => entry.kind === 'done' && entry.undoes === undefined)
  const usable = new Set(successes.flatMap(({ id }) => (lost.has(id) ? [] : id)))
  // A source that is repeating its undos is being executed by a worker, and keeps all of them.
  const open = source.row.endedAs === undefined ? view.ledger.open : []
  const ids = open.flatMap(({ id, reason, isDue }) => (usable.has(id) && reason !== 'failed' && !isDue ? id : []))
  const marked = new Set(openUndosOf(kept.map(({ entry }) => entry)).map(({ id }) => id))
  // A fork does not copy the journal's notes about undos. For some steps, only such a note says that they have an undo,
  // so the fork needs a new one.
  const noted = ids.filter((id) => !marked.has(id))
  const dropped = new Set([...lost, ...marked])
  for (const entry of journal) if (isNote(entry, 'dropped') && usable.has(idOf(entry))) dropped.add(idOf(entry))
  for (const id of ids) dropped.delete(id)
  return {
    notes: [...notesOf(noted, 'open', nowMs), ...notesOf([...dropped], 'dropped', nowMs)],
    async changeFor(engine, fork) {
      if ((endOf(source.row)?.kind ?? 'done') !== 'done')
        return ids.length === 0 ? noChange : changeWithNotes(source, journal, notesOf(ids, 'passed', nowMs))
      const listed = new Set(open.map(({ id }) => id))
      const further = [...usable].filter((id) => !listed.has(id)).slice(0, unmarkedStepsMax)
      const sharing = await sharingOf(engine, source, fork, [...ids, ...further], ids.length > 0)
      return ids.length > 0 ? together(unchanged(source), sharing) : sharing
    },
  }
}

function refusalOf({ step, clause }: Fate): CardumenError {
  const name = JSON.stringify(step)
  return new CardumenError('option-invalid', `The fork would keep the result of step ${name}, ${clause}.`, {
    hint: `Fork the run at ${name}, or at an earlier step. If its effect is still in force, fork with force.`,
  })
}
