/**
 * Encodes and decodes the values that Cardumen's services store in the engine, the system's key-value database.
 *
 * A value is a MessagePack array that begins with a format number, by which a process recognises data from a newer
 * release. It is either `[format, object]` or the more compact `[format, ...fields]`. Within one format, fields may be
 * added but never renamed or moved, because processes of different releases read the same rows.
 */
import { decode, encodeOwn } from '../../base/codec/codec.ts'
import { attempt } from '../../base/thrown.ts'
import { malformed, rowFormat, unreadableRow } from '../../kernel/engine-rows.ts'
import type { Schema } from '../../kernel/schemas.ts'
import type { Entry } from '../../platform/engine.ts'

export type Row = Pick<Entry, 'key' | 'value'>

export function encodeRow(content: object): Uint8Array {
  return encodeOwn([rowFormat, content])
}

export function encodeFields(fields: readonly unknown[]): Uint8Array {
  return encodeOwn([rowFormat, ...fields])
}

/** @throws CardumenError `state-damaged`, `state-newer`. */
export function decodeRow(row: Row): object {
  const content = decodeFields(row)[1]
  if (typeof content === 'object' && content !== null) return content
  throw malformed(row.key)
}

/** Returns the format, and then the fields. @throws CardumenError `state-damaged`, `state-newer`. */
export function decodeFields({ key, value }: Row): readonly unknown[] {
  const parts = attempt(() => decode(value))
  if (Array.isArray(parts) && parts[0] === rowFormat) return parts
  throw unreadableRow(key, value)
}

/** The rows below a prefix, with the way to read each. A tool can scan them without knowing their keys or layout. */
export interface RowTable<Row> {
  readonly prefix: string
  read(entry: Entry): Row
}

/**
 * The path that is stored in the row of a queue, lock or other resource. An unreadable row gets a placeholder with its
 * key, so that a listing can still show it.
 */
export function pathOf(row: Row): string {
  return attempt(() => (decodeRow(row) as { readonly path?: string }).path) ?? `(unreadable row ${row.key})`
}

/**
 * A table whose keys are `prefix` and the id of a resource, and whose values contain its path. An unreadable row yields
 * only `id` and a placeholder for `path`.
 */
export function tableById<Row extends { readonly path: string }>(
  prefix: string,
): RowTable<Row & { readonly id: string }> {
  return {
    prefix,
    read: (entry) => ({
      ...(attempt(() => decodeRow(entry)) as Row),
      path: pathOf(entry),
      id: entry.key.slice(prefix.length).replace(/\/$/, ''),
    }),
  }
}

/** Undefined for a damaged row, or one of a later format. For rows that are only shown to people. */
export function valueOf<Value>(schema: Schema<Value>, entry: Entry | undefined): Value | undefined {
  const result = entry && attempt(() => schema['~standard'].validate(decode(entry.value)))
  return result !== undefined && 'value' in result ? result.value : undefined
}
