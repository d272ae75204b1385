/**
 * The directory's data in the engine: a head for each directory, and a row for each name in it.
 *
 *     directory/<number, 14 hex>            version, columns, count of rows, what the last transaction changed here, its times
 *     row/<number, 14 hex>/<name>           version, masks, capabilities, when and by whom it was entered, and if any: null, its former name
 *     sole/<number, 14 hex>                 empty; present from the directory's creation until it is entered under a second name
 *
 * A row with hard links (`hard-links.ts`) has format 2, and ends with their names.
 *
 * Every change of a directory rewrites its head. The head's revision is therefore the directory's sequence number, and
 * a watch of the head sees every change together with the transaction that made it. These are pure functions; the
 * values are MessagePack.
 */
import { decode, encode } from '../../../base/codec/codec.ts'
import { sortableNumber } from '../../../base/sortable-number.ts'
import { attempt } from '../../../base/thrown.ts'
import { Capability, decodeHeader } from '../../../kernel/capabilities/capability.ts'
import { malformed, rowFormat, unreadableRow } from '../../../kernel/engine-rows.ts'
import type { Operation } from '../../../platform/engine.ts'
import { decodeFields, encodeFields, type Row } from '../../store/row-formats.ts'
import { changeKinds, type Masks } from './change-types.ts'

const linksFormat = 2
const numberDigits = 14
export const removedPrefix = 'removed/'

export const headsPrefix = 'directory/'
export const rowsPrefix = 'row/'
/** See `replacements.ts`. */
export const replacementsPrefix = 'replacement/'

export interface Head {
  readonly columns: readonly string[]
  readonly count: number
  /** The changes made by the transaction that wrote this head. */
  readonly changes: readonly HeadChange[]
  /** When a name last came, went or moved. Undefined until then. */
  readonly modifiedMs?: number | undefined
  /** When a name, the mode or the time last changed. It is stored only once the mode or the time has been set. */
  readonly changedMs?: number | undefined
  /** Set in the root before the first replacement in parts. Only then does a new server look for unfinished ones. */
  readonly hasReplacements?: true
}

export interface HeadChange {
  readonly kind: (typeof changeKinds)[number]
  readonly name: string
  /** Masks of the row before and after the change: they tell who could see it and who can now. */
  readonly before: Masks
  readonly after: Masks
}

export interface DirectoryRow {
  readonly masks: Masks
  readonly capabilities: readonly Capability[]
  readonly enteredMs: number
  readonly enteredBy: string
  /** All names of a file with hard links, in order. */
  readonly links?: readonly string[] | undefined
  /** Set if its file came from another name of this directory, as an editor's backup does. Only `undelete` reads it. */
  readonly former?: FormerName | undefined
}

interface FormerName {
  readonly name: string
  /** The version of that name's row. */
  readonly version: number
}

export function haveSameObjects(left: DirectoryRow | undefined, right: DirectoryRow | undefined): boolean {
  if (left === undefined || right === undefined) return false
  return left.capabilities.every((one) => right.capabilities.some((other) => isSameObject(one, other)))
}

export function isSameObject(left: Capability, right: Capability): boolean {
  const [one, other] = [left, right].map((capability) => decodeHeader(Capability.toBytes(capability)).object)
  return one === other && Capability.portOf(left) === Capability.portOf(right)
}

export function headKeyOf(directory: number): string {
  return headsPrefix + digitsOf(directory)
}

/** A directory without this key may have several names. Older directories lack it. */
export function soleKeyOf(directory: number): string {
  return `sole/${digitsOf(directory)}`
}

export function rowsPrefixOf(directory: number): string {
  return `${rowsPrefix}${digitsOf(directory)}/`
}

export function rowKeyOf(directory: number, name: string): string {
  return rowsPrefixOf(directory) + name
}

export function directoryOfRow(key: string): number {
  return Number.parseInt(key.slice(rowsPrefix.length, rowsPrefix.length + numberDigits), 16)
}

export function encodeHead({ columns, count, changes, modifiedMs, hasReplacements, changedMs }: Head): Uint8Array {
  const packed = changes.map(({ kind, name, before, after }) => [changeKinds.indexOf(kind), name, before, after])
  const optional = [modifiedMs ?? null, hasReplacements ?? null, changedMs ?? null]
  while (optional.at(-1) === null) optional.pop()
  return encodeFields([columns, count, packed, ...optional])
}

/** @throws CardumenError `state-newer`, `state-damaged`. */
export function decodeHead(row: Row): Head {
  const [, columns, count, packed, modifiedMs, hasReplacements, changedMs] = decodeFields(row)
  const changes = (packed as readonly (readonly [number, string, Masks, Masks])[]).map(
    ([kind, name, before, after]): HeadChange => ({ kind: changeKinds[kind] ?? unreadable(row), name, before, after }),
  )
  const time = typeof modifiedMs === 'number' && { modifiedMs }
  return {
    columns: columns as readonly string[],
    count: count as number,
    changes,
    ...time,
    ...(typeof changedMs === 'number' && { changedMs }),
    ...(hasReplacements === true && { hasReplacements }),
  }
}

export function encodeRow({ masks, capabilities, enteredMs, enteredBy, links, former }: DirectoryRow): Uint8Array {
  const bytes = capabilities.map((capability) => Capability.toBytes(capability))
  const fields = [masks, bytes, enteredMs, enteredBy]
  const last = former === undefined ? [] : [[former.name, former.version]]
  if (links !== undefined) return encode([linksFormat, ...fields, links, ...last])
  return encodeFields(former === undefined ? fields : [...fields, null, ...last])
}

/** @throws CardumenError `state-newer`, `state-damaged`. */
export function decodeRow(row: Row): DirectoryRow {
  const fields = attempt(() => decode(row.value))
  const [format, masks, bytes, enteredMs, enteredBy, links, former] = Array.isArray(fields) ? (fields as unknown[]) : []
  const hasLinks = format === linksFormat && Array.isArray(links)
  if (format !== rowFormat && !hasLinks) throw unreadableRow(row.key, row.value)
  const capabilities = (bytes as readonly Uint8Array[]).map((each) => Capability.fromBytes(each) ?? unreadable(row))
  return {
    masks: masks as Masks,
    capabilities,
    enteredMs: enteredMs as number,
    enteredBy: enteredBy as string,
    ...(hasLinks && { links: links as string[] }),
    ...(Array.isArray(former) && { former: { name: former[0] as string, version: former[1] as number } }),
  }
}

function unreadable({ key }: Row): never {
  throw malformed(key)
}

export function digitsOf(directory: number): string {
  return directory.toString(16).padStart(numberDigits, '0')
}

/**
 * The rows of files and folders that were removed or replaced, kept for `undelete`. The value is MessagePack.
 *
 *     removed/<directory, 14 hex>/<name>/<version>    version, the row, how and when it went, when a pass noticed it, whether it had links,
 *                                                    those that were replaced with it, whether the default bound may take it
 *
 * The transaction that takes a row away writes this, so it has the exact capabilities and masks, whichever client asked.
 * The collector of files deletes it after the time of grace. A system without files has none.
 */
export interface RemovedRow {
  readonly directory: number
  readonly name: string
  /** The version that the row had. */
  readonly version: number
  readonly row: DirectoryRow
  readonly how: 'removed' | 'replaced'
  /** Milliseconds since 1970, by the clock of the directory's server. */
  readonly removedMs: number
  /** When its time of grace began, by the collector's clock. */
  readonly noticedMs: number | undefined
  /** Set if its file had other names. The row itself is kept without them, in format 1. */
  readonly hadLinks?: true
  /** The other names that lost this version too, since they are hard links of the name that was written. */
  readonly alsoAt?: readonly string[]
  /** Set if the default bound on history may take it. Unset in older rows, whose writers were promised the whole grace. */
  readonly isBounded?: true
}

export function removedPrefixOf(directory: number, name?: string): string {
  return `${removedPrefix}${digitsOf(directory)}/${name === undefined ? '' : `${name}/`}`
}

export function putRemovedRow(removed: RemovedRow): Operation {
  const { directory, name, version, row, how, removedMs, noticedMs = null } = removed
  const fields = [encodeRow({ ...row, links: undefined }), how, removedMs, noticedMs]
  const hadLinks = removed.hadLinks === true || row.links !== undefined
  const optional = [hadLinks || null, removed.alsoAt ?? null, removed.isBounded ?? null]
  while (optional.at(-1) === null) optional.pop()
  const value = encodeFields([...fields, ...optional])
  return { kind: 'put', key: removedPrefixOf(directory, name) + sortableNumber(version), value }
}

type Packed = [number, Uint8Array, RemovedRow['how'], number, number | null, (true | null)?, (string[] | null)?, true?]

/** @throws CardumenError `state-newer`, `state-damaged`. */
export function decodeRemovedRow(entry: Row): RemovedRow {
  const { key } = entry
  const [, value, how, removedMs, noticedMs, hadLinks, alsoAt, isBounded] = decodeFields(entry) as Packed
  const [, directory = '', name = '', version] = key.split('/')
  const location = { directory: Number.parseInt(directory, 16), name, version: Number(version) }
  return {
    ...location,
    row: decodeRow({ key, value }),
    how,
    removedMs,
    noticedMs: noticedMs ?? undefined,
    ...(hadLinks && { hadLinks }),
    ...(alsoAt && { alsoAt }),
    ...(isBounded && { isBounded }),
  }
}
