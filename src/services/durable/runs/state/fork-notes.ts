/**
 * Lets a deletion find the forks of a run without reading all runs.
 *
 *     durable/sent/"KEY"/fork:START    the key of a fork
 *
 * The notes are among the receipts of messages, so a member of any version removes them with the run. A note is only a
 * hint: its fork may have failed to start, or be gone.
 */
import { attempt } from '../../../../base/thrown.ts'
import { entriesBelow } from '../../../../kernel/engine-rows.ts'
import type { Engine } from '../../../../platform/engine.ts'
import { decodeRow, encodeRow } from '../../../../store/rows.ts'
import type { RunChange } from './changes.ts'
import { sentPrefixOf } from './messages.ts'
import { runKeyOf } from './rows.ts'

export function noteOfFork(source: string, fork: string, startId: string): RunChange {
  return {
    conditions: [{ kind: 'present', key: runKeyOf(source) }],
    then: [{ kind: 'put', key: notePrefixOf(source) + startId, value: encodeRow({ fork }) }],
  }
}

export async function notedForks(engine: Engine, source: string): Promise<string[]> {
  const notes = await entriesBelow(engine, notePrefixOf(source))
  return notes.flatMap((note) => attempt(() => decodeRow(note) as { readonly fork?: string })?.fork ?? [])
}

function notePrefixOf(source: string): string {
  return `${sentPrefixOf(source)}fork:`
}
