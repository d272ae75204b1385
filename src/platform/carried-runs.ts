/**
 * Runs as rows of the engine. A backup or a migration carries a run store in this form, which every engine can take.
 * The conversion then moves the rows into the target's store, as it does those of a system without a run store.
 *
 *     conversion                  present while there are such rows; no process uses the system meanwhile
 *     conversion/queue/REVISION.N a change of a queue
 *     durable/run/KEY             a run, in format 3
 *     durable/SECTION/"KEY"/…     a part of any name, with its bytes unchanged (`rowNameOf`)
 */
import { decode, encode } from '../base/codec/codec.ts'
import { sortableNumber } from '../base/sortable-number.ts'
import { attempt } from '../base/thrown.ts'
import type { Entry } from './engine.ts'
import type { RunStoreItem } from './run-snapshot.ts'
import { type RunEntry, rowNameOf } from './run-store.ts'

export const conversionKey = 'conversion'
export const carriedQueuePrefix = 'conversion/queue/'
/** An older conversion may have left these rows behind, so a system that is in use may have them too. */
export const strandedPrefix = 'durable/shared/'
/** A system without a run store has formats 1 and 2 under the same keys. */
const carriedFormat = 3

type Row = Pick<Entry, 'key' | 'value'>
export type CarriedRun = Pick<RunEntry, 'facts' | 'input' | 'details' | 'claim'>
export type CarriedQueueChange = Extract<RunStoreItem, { kind: 'queue' }>

/** The snapshot's revision and the item's position keep the changes of a queue in order. */
export function carriedRowOf(item: RunStoreItem, revision: number, position: number): Row {
  if (item.kind === 'run') return carriedRunRowOf(item.key, item)
  if (item.kind === 'part') return { key: rowNameOf(item.key, item.name), value: item.value }
  const key = `${carriedQueuePrefix}${sortableNumber(revision)}.${sortableNumber(position)}`
  return { key, value: encode([carriedFormat, item]) }
}

export function carriedRunRowOf(key: string, { facts, input, details, claim }: CarriedRun): Row {
  const setFacts = Object.fromEntries(Object.entries(facts).filter(([, fact]) => fact !== undefined))
  return { key: rowNameOf(key), value: encode([carriedFormat, { facts: setFacts, input, details, claim }]) }
}

/** Undefined for any other row. */
export function carriedRunOf(row: Row): CarriedRun | undefined {
  const content = contentOf(row) as Partial<CarriedRun> | undefined
  return content?.facts === undefined ? undefined : (content as CarriedRun)
}

export function carriedQueueChangeOf(row: Row): CarriedQueueChange | undefined {
  return contentOf(row) as CarriedQueueChange | undefined
}

/** The second byte is the format, so other rows are not decoded. */
function contentOf({ value }: Row): unknown {
  return value[1] === carriedFormat ? attempt(() => (decode(value) as unknown[])[1]) : undefined
}
