/**
 * Decides which recorded times and random values a replay or a fork reuses.
 *
 * A durable function may read the clock or draw random values between its steps. A replay must see the same values, so
 * these *readings* are stored with the entries of the run's journal. They are grouped by *stretch*: the code that runs
 * after the function gets one outcome, or after its start. If a step is repeated and gets a new outcome, the readings
 * that followed the old one no longer count.
 */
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
 * Attaches the readings to the entries that a fork copies, since those steps may have used them. The code after the
 * last copied entry reads new values, so that the fork does not reuse a random id that its source has drawn for the
 * same purpose.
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
