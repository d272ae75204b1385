/** What a fork does about the undos of the steps that it keeps. */
import { CardumenError } from '../../../../base/cardumen-error.ts'
import type { Engine } from '../../../../platform/engine.ts'
import type { UndoNote } from '../../../../platform/journal.ts'
import type { StoredValue } from '../../../contents/interface.ts'
import { idOf, type Recorded } from '../../replay/recorded-steps.ts'
import { hasEffect } from '../../replay/step-requests.ts'
import { UndoLedger } from '../../replay/undo-ledger.ts'
import { noChange, type RunChange, together, unchanged } from '../state/changes.ts'
import { endOf, type StoredEntry, type StoredRun } from '../state/rows.ts'
import { isNote, notesOf, openUndosOf } from './owed-undos.ts'
import { changeWithNotes } from './retry-and-waive.ts'
import { sharingOf } from './shared-steps.ts'

/** Other code may give a step an undo, and records from before 0.4.0 name none. So this many further steps are shared. */
const unmarkedStepsMax = 256

const fates: Partial<Record<UndoNote, string>> = {
  undoing: 'whose undo has begun',
  requested: 'whose undo has begun',
  due: 'whose undo is owed',
  waived: 'whose undo was waived',
  passed: 'whose undo another run has taken over',
}

export interface KeptUndos {
  /** These follow the kept records in the fork's journal. */
  readonly notes: readonly StoredEntry[]
  /** The change to commit with the start of the fork. */
  changeFor(engine: Engine, fork: Pick<StoredRun, 'key' | 'row'>): Promise<RunChange>
}

/** @throws CardumenError `option-invalid` if the fork would build on a result that may have been taken back. */
export function undosKeptByFork(
  source: StoredRun,
  journal: readonly StoredEntry[],
  kept: readonly Recorded[],
  isForced: boolean,
  nowMs: number,
): KeptUndos {
  const rest = journal.slice((kept.at(-1)?.position ?? -1) + 1)
  const takenBack = fatesIn(rest)
  const successes = kept.filter(({ entry }) => entry.kind === 'done' && entry.undoes === undefined)
  const lost = successes.filter(({ id }) => takenBack.has(id))
  if (lost[0] !== undefined && !isForced) throw refusalOf(lost[0].name, takenBack.get(lost[0].id) as string)
  if (!isForced) checkCleanups(kept, rest)
  const usable = new Set(successes.flatMap(({ id }) => (takenBack.has(id) ? [] : id)))
  // A run that is repeating its undos has an owner, and keeps all that it owes.
  const open = source.row.endedAs === undefined ? openUndosOf(journal) : []
  const ids = open.flatMap(({ id, reason, isDue }) => (usable.has(id) && reason !== 'failed' && !isDue ? id : []))
  const marked = new Set(openUndosOf(kept.map(({ entry }) => entry)).map(({ id }) => id))
  // A fork copies no notes, and for some steps only a note says that they have an undo.
  const noted = ids.filter((id) => !marked.has(id))
  const dropped = new Set([...lost.map(({ id }) => id), ...marked])
  for (const entry of journal) if (isNote(entry, 'dropped') && usable.has(idOf(entry))) dropped.add(idOf(entry))
  for (const id of ids) dropped.delete(id)
  const { stale } = new UndoLedger<StoredValue>(isForced ? [] : journal)
  const keptStale = new Set(kept.flatMap(({ id }) => (stale.has(id) ? id : [])))
  return {
    notes: [
      ...notesOf([...keptStale], 'stale', nowMs),
      ...notesOf(noted, 'open', nowMs),
      ...notesOf([...dropped], 'dropped', nowMs),
    ],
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

/**
 * As for a retry, a `step.cleanup` may have undone any earlier effect. That matters if the fork would keep such an effect, and
 * repeat something that began before the cleanup.
 */
function checkCleanups(kept: readonly Recorded[], rest: readonly StoredEntry[]): void {
  const from = rest.findIndex((entry) => entry.kind !== 'undo' && (!('isCleanup' in entry) || 'overtakes' in entry))
  const cleanup = rest.find((entry, index) => from >= 0 && index >= from && 'isCleanup' in entry && hasEffect(entry))
  if (cleanup === undefined || !('name' in cleanup)) return
  const undone = fatesIn(kept.map(({ entry }) => entry))
  for (const { id, entry } of kept) {
    if (entry.kind !== 'done' || !hasEffect(entry) || (entry.isCleanup ?? entry.undoes) !== undefined) continue
    if (!undone.has(id))
      throw refusalOf(entry.name, `which the cleanup ${JSON.stringify(cleanup.name)} may have undone`)
  }
}

/** By the id of each step that may no longer be in force, a clause that says why. */
function fatesIn(entries: readonly StoredEntry[]): Map<string, string> {
  const found = new Map<string, string>()
  for (const entry of entries) {
    if (entry.kind === 'done' && entry.undoes !== undefined) found.set(entry.undoes, 'which has been undone')
    if (entry.kind !== 'undo') continue
    const fate = fates[entry.note]
    if (fate !== undefined) found.set(idOf(entry), fate)
  }
  return found
}

function refusalOf(step: string, fate: string): CardumenError {
  const name = JSON.stringify(step)
  return new CardumenError('option-invalid', `The fork would keep the result of step ${name}, ${fate}.`, {
    hint: `Fork the run at ${name}, or at an earlier step. If its effect is still in force, fork with force.`,
  })
}
