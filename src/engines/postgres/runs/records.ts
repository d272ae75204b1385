/**
 * The forms in which the run store's values travel. Requests are JSON. Answers are records in PostgreSQL's binary form, one
 * after another, since `record_send` packs a whole row in one call.
 */
import { shortened } from '../wire.ts'
import { nameBytesMax } from './tables-sql.ts'

const arrayHeadBytes = 20

/** By type: bool, bytea, int8, int4, text and float8. Any other is an array of these. */
const readers: Readonly<Record<number, (bytes: Buffer, start: number, end: number) => unknown>> = {
  16: (bytes, start) => bytes[start] === 1,
  17: (bytes, start, end) => bytes.subarray(start, end),
  20: (bytes, start) => bytes.readInt32BE(start) * 2 ** 32 + bytes.readUInt32BE(start + 4),
  23: (bytes, start) => bytes.readInt32BE(start),
  25: (bytes, start, end) => bytes.toString('utf8', start, end),
  701: (bytes, start) => bytes.readDoubleBE(start),
}

/** A null becomes undefined. After their number, each field has its type and its length. */
export function recordsOf<Fields extends readonly unknown[]>(bytes: Buffer | undefined): Fields[] {
  const records: unknown[] = []
  if (bytes === undefined) return []
  for (let at = 0; at < bytes.length; ) {
    const fields: unknown[] = []
    const count = bytes.readInt32BE(at)
    at += 4
    while (fields.length < count) {
      const length = bytes.readInt32BE(at + 4)
      fields.push(valueOf(bytes.readInt32BE(at), bytes, at + 8, length))
      at += 8 + Math.max(0, length)
    }
    records.push(fields)
  }
  return records as Fields[]
}

export function recordOf<Fields extends readonly unknown[]>(bytes: Buffer | undefined): Fields {
  return recordsOf<Fields>(bytes)[0] as Fields
}

function valueOf(type: number, bytes: Buffer, start: number, length: number): unknown {
  return length < 0 ? undefined : (readers[type] ?? arrayOf)(bytes, start, start + length)
}

function arrayOf(bytes: Buffer, start: number, end: number): unknown[] {
  const type = bytes.readInt32BE(start + 8)
  const items: unknown[] = []
  for (let at = start + arrayHeadBytes; at < end; ) {
    const length = bytes.readInt32BE(at)
    items.push(valueOf(type, bytes, at + 4, length))
    at += 4 + Math.max(0, length)
  }
  return items
}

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
