/** What a copy of a system needs to know about the rows of the shared stores, and the code that a simulation loads ahead. */
import type { Engine, Entry } from '../../platform/engine.ts'
import { decodeRow } from '../store/row-formats.ts'
import { choiceKey, objectRowPrefix } from './interface.ts'
import { type Choice, decodeLocation, decodeLoose, locationPrefix, putLoose } from './object-rows.ts'

export { collectObjects } from './collect-objects.ts'
export { freshOrigins, inheritanceText, type Origins } from './object-origins.ts'
export { choiceKey } from './interface.ts'
export { originsKey } from './object-rows.ts'
export { SharedStore } from './shared-store.ts'

type Row = Pick<Entry, 'key' | 'value'>

export function locationKey(digest: string): string {
  return locationPrefix + digest
}

/** Whether the system keeps contents in a bucket, or has done so. */
export async function hasBuckets(engine: Engine): Promise<boolean> {
  const entry = await engine.get(choiceKey)
  return entry !== undefined && (decodeRow(entry) as Choice).buckets.length > 0
}

/** Where the object is that a row describes. Undefined for any other row. */
export function storeOfRow(row: Row): 'database' | 'bucket' | undefined {
  if (!row.key.startsWith(objectRowPrefix)) return undefined
  return objectOf(row).store === 'database' ? 'database' : 'bucket'
}

/** The row that has the next sweep remove the object that `row` describes. */
export function removalOf(row: Row): Row {
  const { store, object, upload } = objectOf(row)
  return putLoose({ store, object, upload })
}

function objectOf(row: Row): ReturnType<typeof decodeLoose> {
  return (row.key.startsWith(locationPrefix) ? decodeLocation : decodeLoose)(row as Entry)
}
