/** The forms in which the run store's values travel to the server. Reads and commands are JSON. */
import { shortened } from '../system/binary-values.ts'
import { nameBytesMax } from './tables-sql.ts'

/** A `bytea` in JSON. Printable ASCII without a backslash stands for itself. */
export function jsonBytes(value: string | Buffer): string {
  if (typeof value === 'string' && /^[ -[\]-~]*$/.test(value)) return value
  return `\\x${Buffer.from(value).toString('hex')}`
}

/** JSON has no Infinity. */
export function jsonNumber(value: number | undefined): number | string | undefined {
  return value === undefined || Number.isFinite(value) ? value : String(value)
}

/** The indexed form of a run's key, a part's name or a group. */
export function indexedName(name: string): string | Buffer {
  return shortened(name, nameBytesMax)
}

/** The value of a `long_` column. */
export function jsonIfCut(text: string, short: string | Buffer): string | undefined {
  return short === text ? undefined : jsonBytes(text)
}

/** A version that cannot exist must fail its own transaction, and not the whole request. */
export function storable(version: number | undefined): number | undefined {
  return version === undefined || Number.isSafeInteger(version) ? version : -1
}
