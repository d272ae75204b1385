/**
 * Records in a run which forks were made of it. A *fork* is a new run that begins with a copy of the run's recorded
 * steps (`../start/fork.ts`). With these notes, a deletion or a bulk retry finds the forks without reading all runs.
 *
 * The notes are *parts* of the source run, which are named values that are stored and deleted with it:
 *
 *     sent/fork:START    the key of a fork, and the id of the run that was forked
 *     sent/fork:         an empty note that the start of every fork writes, so that a commit can require that none has started
 *
 * A note is only a hint, since its fork may be gone. It is written before anything is copied. The commit that starts
 * the fork adds the source's id, which marks the fork as started.
 */
import { attempt } from '../../../base/thrown.ts'
import type { Engine } from '../../../platform/engine.ts'
import type { RunPart } from '../../../platform/run-store.ts'
import { decodeRow, encodeRow } from '../../../core/store/row-formats.ts'
import { changeOfRun, partUnchanged, type RunChange } from './run-transactions.ts'
import { partsBelow, rowOfPart, sentPrefix } from './run-parts.ts'
import { runIdOf, type StoredRun } from './rows.ts'

interface Note {
  readonly fork?: string
  readonly sourceId?: string
}

const notePrefix = `${sentPrefix}fork:`

/** Fails if the source is gone. */
export function noteOfFork(source: string, startId: string, note: Note): RunChange {
  const parts = [{ name: notePrefix + startId, value: encodeRow(note) }]
  if (note.sourceId !== undefined) parts.push({ name: notePrefix, value: encodeRow({}) })
  return changeOfRun({ key: source, parts })
}

export async function notedForks(engine: Engine, source: string): Promise<string[]> {
  return notesIn(source, await partsBelow(engine, source, notePrefix)).flatMap(({ fork }) => fork ?? [])
}

export interface StartedForks {
  readonly keys: readonly string[]
  /** Fails once another fork has started. */
  readonly unchanged: RunChange
}

/** An expired fork still counts, since its effects remain. A fork of an earlier run with this key does not count. */
export async function startedForksOf(engine: Engine, { key, row }: StoredRun): Promise<StartedForks> {
  const parts = await partsBelow(engine, key, notePrefix)
  const mark = parts.find(({ name }) => name === notePrefix)
  const notes = notesIn(
    key,
    parts.toSorted((left, right) => left.version - right.version),
  )
  return {
    keys: notes.flatMap(({ fork = '', sourceId }) => (sourceId === runIdOf(row) ? fork : [])),
    unchanged: partUnchanged(key, notePrefix, mark),
  }
}

function notesIn(source: string, parts: readonly RunPart[]): Note[] {
  return parts.flatMap((part) => attempt(() => decodeRow(rowOfPart(source, part)) as Note) ?? [])
}
