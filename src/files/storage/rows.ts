/**
 * The record of a file in the engine. It is the holder of the file's contents, and its value is MessagePack.
 *
 *     file/<object, 14 hex>    version, digest, size, created, modified, touched, copies, path, condemned, and if any: attributes
 *
 * A record with `Additions` has format 2, and has them as its last field. Older records have them in format 1, after the path, as
 * a NUL and JSON.
 */
import { decode, encode } from '../../base/codec/codec.ts'
import { attempt } from '../../base/thrown.ts'
import { malformed, rowFormat, unreadableRow } from '../../kernel/engine-rows.ts'
import { encodeFields, type Row } from '../../core/store/row-formats.ts'
import type { ContentReference, FileContents, Layer } from '../../core/contents/interface.ts'
import { recordKeyOf, recordPrefix } from '../../core/naming/file-objects.ts'
import { type FileAttributes, type FileLineage, permissionsOf } from './interface.ts'

const additionsFormat = 2
const executableBit = 1
const symbolicLinkBit = 2

export { recordKeyOf, recordPrefix }

/** Times are milliseconds since 1970. */
export interface FileRecord extends FileAttributes, FileLineage, FileContents {
  /** The SHA-256 of a file with layers, once a program has asked for it. */
  readonly sha256?: string | undefined
  /** True if its put did not wait for all copies to be synced. */
  readonly isUnsynced?: boolean | undefined
  /** True if a mount has stored it empty while its program could still write, and has not seen it left empty since. */
  readonly isPlaceholder?: boolean | undefined
  /** See `isKept`. Unset in older rows, and where the path or the lineage tells. */
  readonly isKept?: boolean | undefined
  readonly createdMs: number
  readonly modifiedMs: number
  /** When it was last created, touched, or given another path. */
  readonly touchedMs: number
  readonly copies: number
  /** The path at which the file was put, from the writer's root. Only for display: the file may have moved since. */
  readonly path: string | undefined
  /** When a pass of the collector found that nothing names it. */
  readonly condemnedMs: number | undefined
}

/**
 * Whether a program has created the file without a path, and has never given it one. Its capability may be anywhere, so it
 * is not collected. In an older row, naming the file has left only a later `touchedMs`.
 */
export function isKept(record: FileRecord): boolean {
  const { path, lineage, createdMs, touchedMs } = record
  return record.isKept ?? (path === undefined && lineage === undefined && touchedMs === createdMs)
}

export function objectOfKey(key: string): number {
  return Number.parseInt(key.slice(recordPrefix.length), 16)
}

/** The contents that a file holds, each once. */
export function contentsOf(file: FileContents): ContentReference[] {
  const sizes = new Map((file.layers ?? [file]).map(({ digest, sizeBytes }) => [digest, sizeBytes]))
  return Array.from(sizes, ([digest, sizeBytes]) => ({ digest, sizeBytes }))
}

/**
 * Returns only the attributes that are set. If `isExecutable` contradicts `mode`, the mode is changed as by `chmod +x`
 * or `chmod -x`.
 */
export function attributesOf(given: FileAttributes = {}): FileAttributes {
  let { mode = 0o644 } = given
  const hasBit = (mode & 0o100) !== 0
  const { isExecutable = hasBit, isSymbolicLink } = given
  if (isExecutable !== hasBit) mode = isExecutable ? mode | 0o100 | ((mode & 0o044) >> 2) : mode & ~0o111
  return {
    ...(isExecutable && { isExecutable }),
    ...(isSymbolicLink === true && { isSymbolicLink }),
    ...(mode !== 0o644 && mode !== 0o755 && { mode }),
  }
}

/** The attributes of a copy or an edit. */
export function attributesAfter(original: FileAttributes | undefined, changes: FileAttributes): FileAttributes {
  const { mode = permissionsOf(original), isExecutable, isSymbolicLink = original?.isSymbolicLink } = changes
  return attributesOf({ mode, isExecutable, isSymbolicLink })
}

type Packed = [
  number,
  string,
  number,
  number,
  number,
  number,
  number,
  string | null,
  number | null,
  number?,
  Additions?,
]
type PackedLayer = readonly [digest: string, sizeBytes: number, start: number, end: number, indexEntries: number]

interface Additions
  extends Pick<FileRecord, 'mode' | 'lineage' | 'sha256' | 'isUnsynced' | 'isPlaceholder' | 'isKept'> {
  readonly layers?: readonly PackedLayer[] | undefined
}

export function encodeRecord(record: FileRecord): Uint8Array {
  const { digest, sizeBytes, createdMs, modifiedMs, touchedMs, copies, path = null, condemnedMs = null } = record
  const fields = [digest, sizeBytes, createdMs, modifiedMs, touchedMs, copies, path, condemnedMs]
  const bits =
    (record.isExecutable === true ? executableBit : 0) | (record.isSymbolicLink === true ? symbolicLinkBit : 0)
  const additions = additionsOf(record)
  if (additions !== undefined) return encode([additionsFormat, ...fields, bits, additions])
  return encodeFields(bits === 0 ? fields : [...fields, bits])
}

/** @throws CardumenError `state-newer`, `state-damaged`. */
export function decodeRecord(row: Row): FileRecord {
  const fields = attempt(() => decode(row.value))
  if (!isPacked(fields)) throw unreadableRow(row.key, row.value)
  const [, digest, sizeBytes, createdMs, modifiedMs, touchedMs, copies, path, condemnedMs, bits = 0, additions] = fields
  const rest = additions === undefined ? unpackPath(row, path) : unpackAdditions(additions, path ?? undefined)
  const times = { createdMs, modifiedMs, touchedMs, condemnedMs: condemnedMs ?? undefined }
  const attributes = { isExecutable: (bits & executableBit) !== 0, isSymbolicLink: (bits & symbolicLinkBit) !== 0 }
  return { digest, sizeBytes, copies, ...times, ...attributesOf(attributes), ...rest }
}

function isPacked(fields: unknown): fields is Packed {
  if (!Array.isArray(fields)) return false
  return fields[0] === rowFormat || (fields[0] === additionsFormat && typeof fields[10] === 'object')
}

function additionsOf({
  mode,
  lineage,
  sha256,
  isUnsynced,
  isPlaceholder,
  isKept,
  layers,
}: FileRecord): Additions | undefined {
  const all: Additions = { mode, lineage, sha256, isUnsynced, isPlaceholder, isKept, layers: layers?.map(packLayer) }
  const set = Object.entries(all).filter(([, value]) => value !== undefined)
  return set.length === 0 ? undefined : Object.fromEntries(set)
}

function unpackAdditions(additions: Additions, path: string | undefined): Pick<FileRecord, 'path' | keyof Additions> {
  return { ...additions, layers: additions.layers?.map(unpackLayer), path }
}

function unpackPath({ key }: Row, packed: string | null): Pick<FileRecord, 'path' | keyof Additions> {
  const [path, text] = packed?.split('\0') ?? []
  if (text === undefined) return { path }
  const additions = attempt(() => JSON.parse(text) as Additions)
  if (additions === undefined) throw malformed(key)
  return unpackAdditions(additions, path === '' ? undefined : path)
}

function packLayer({ digest, sizeBytes, start, end, indexEntries }: Layer): PackedLayer {
  return [digest, sizeBytes, start, end, indexEntries]
}

function unpackLayer([digest, sizeBytes, start, end, indexEntries]: PackedLayer): Layer {
  return { digest, sizeBytes, start, end, indexEntries }
}
