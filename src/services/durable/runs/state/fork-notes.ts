/**
 * Lets a deletion and a bulk retry find the forks of a run without reading all runs.
 *
 *     durable/sent/"KEY"/fork:START    the key of a fork, and the id of the run that was forked
 *
 * The notes share a prefix with the receipts of messages, so every release removes them with the run. A note is only a
 * hint: its fork may be gone. It is written before anything is copied. The commit that starts the fork adds the id.
 */
import { attempt } from '../../../../base/thrown.ts'
import { entriesBelow } from '../../../../kernel/engine-rows.ts'
import type { Engine } from '../../../../platform/engine.ts'
import { decodeRow, encodeRow } from '../../../../store/rows.ts'
import type { RunChange } from './changes.ts'
import { sentPrefixOf } from './messages.ts'
import { runIdOf, runKeyOf, type StoredRun } from './rows.ts'

interface Note {
  readonly fork?: string
  readonly sourceId?: string
}

function forkNotePrefixOf(key: string): string {
  return `${sentPrefixOf(key)}fork:`
}

export function noteOfFork(source: string, startId: string, note: Note): RunChange {
  return {
    conditions: [{ kind: 'present', key: runKeyOf(source) }],
    then: [{ kind: 'put', key: forkNotePrefixOf(source) + startId, value: encodeRow(note) }],
  }
}

export async function notedForks(engine: Engine, source: string): Promise<string[]> {
  return (await notesOf(engine, source)).flatMap(({ fork }) => fork ?? [])
}

/** An expired fork still counts, since its effects remain. A fork of an earlier run with this key does not count. */
export async function wasForked(engine: Engine, { key, row }: StoredRun): Promise<boolean> {
  return (await notesOf(engine, key)).some(({ sourceId }) => sourceId === runIdOf(row))
}

async function notesOf(engine: Engine, source: string): Promise<Note[]> {
  const entries = await entriesBelow(engine, forkNotePrefixOf(source))
  return entries.flatMap((entry) => attempt(() => decodeRow(entry) as Note) ?? [])
}
