/** Which of the recorded times and random values still count. */
import type { StretchRecord } from '../model/journal.ts'
import { cancellationId, type EntryWith, idOf, isOfFunction } from './entries.ts'

/**
 * The latest record of each stretch, by the id of the outcome that begins it. If a step gets another outcome, the code after
 * it runs for the first time again, and reads new values.
 */
export function stretchesInForce(journal: readonly EntryWith[]): Map<string, StretchRecord> {
  const stretches = new Map<string, StretchRecord>()
  const thrownIds: string[] = []
  for (const entry of journal) {
    if (entry.kind === 'threw') thrownIds.push(idOf(entry))
    else if (entry.kind === 'retried') for (const id of thrownIds.splice(0)) stretches.delete(id)
    const begun = stretchBegunBy(entry)
    if (begun !== undefined) stretches.delete(begun)
    for (const record of entry.readings ?? []) stretches.set(record.after, record)
  }
  return stretches
}

/**
 * Gives the entries that a fork keeps the values from which their steps may have followed. The code after the last of them
 * reads new ones, so that the fork does not use an id that its source has drawn for the same purpose.
 */
export function withReadingsOfFork<Each extends EntryWith>(kept: readonly Each[], journal: readonly Each[]): Each[] {
  const stretches = stretchesInForce(journal)
  return kept.map((entry, index) => {
    const { readings: _, ...rest } = entry
    const ids = index === 0 ? [''] : []
    const begun = stretchBegunBy(entry)
    if (begun !== undefined && index < kept.length - 1) ids.push(begun)
    const readings = ids.flatMap((id) => stretches.get(id) ?? [])
    return (readings.length === 0 ? rest : { ...rest, readings }) as Each
  })
}

/** Undefined unless the entry is an outcome that the function gets. */
function stretchBegunBy(entry: EntryWith): string | undefined {
  if (entry.kind === 'cancelled') return cancellationId
  return (entry.kind === 'done' || entry.kind === 'failed') && isOfFunction(entry) ? idOf(entry) : undefined
}
