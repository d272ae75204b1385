/**
 * The contract of the directory service: readable names for capabilities, in directories that are themselves objects.
 *
 * A row names a set of capabilities and has a mask of rights for each column. An operation with a path walks through
 * the directories of this server. If a component leads to a directory of another server, or to one that only the caller
 * may open, the answer contains `on`: the caller continues by itself, with that capability and the remaining
 * components. The handlers check rights in the directory that the path leads to, so few operations state one here.
 */
import { Capability } from '../../../kernel/capabilities/capability.ts'
import { allRights } from '../../../kernel/capabilities/rights.ts'
import {
  type Schema,
  anyCapability,
  bytes,
  checked,
  finiteNumber,
  listOf,
  objectOf,
  oneOf,
  optional,
  text,
  truth,
  wholeNumber,
} from '../../../kernel/schemas.ts'
import { defineService } from '../../../kernel/service.ts'
import { type Condition, keyBytesMax, type Operation, operationsPerTransactionMax } from '../../../platform/engine.ts'
import { changeKinds, type Row } from './change-types.ts'
import { escapedLengthMax, isName } from './row-names.ts'
import { positionBytes } from './positions.ts'

export {
  dashLookAlikes,
  isName,
  lookAlikes,
  looksLatin,
  nameEscapes,
  nameLengthMax,
  nameOf,
  slashLookAlikes,
} from './row-names.ts'

/** The kept identity of the directory server. Only one member serves it at a time. */
export const directoryIdentity = 'directory'
/** Object 0 is the server itself. */
export const rootObject = 1

export const columnsMax = 4
export const pathComponentsMax = 64
/** Capabilities of replicas in one row. */
export const capabilitiesPerRowMax = 16
export const changesPerInstallMax = 32
/** The names of one file. A change of the file writes them all in one transaction. */
export const linksMax = 31
export const pathsPerLookupMax = 64
export const rowsPerPageMax = 1_024
export const rowsPerDirectoryMax = 1_048_576

const capability = anyCapability()
const capabilities = listOf(capability, capabilitiesPerRowMax)
const name = text(escapedLengthMax)
const path = listOf(name, pathComponentsMax)
const mask = wholeNumber(allRights)
const masks = listOf(mask, columnsMax)
/** The revision of the transaction that last wrote the row. */
const version = wholeNumber()

/** Set if this server cannot follow the path further: the last `left` components remain. */
const on = optional(objectOf({ capability, left: wholeNumber(pathComponentsMax) }))

const position = bytes(positionBytes)
const mode = wholeNumber(0o777)
const time = optional(finiteNumber())
const found = objectOf({ capabilities, version, enteredMs: time, links: optional(listOf(name, linksMax)) })
/** The directory's number is only set if the first capability leads to a directory of this server. */
export type ListedRow = Omit<Row, 'isDirectory'>

/** A row as it is sent: without field names, since a listing can have very many rows. */
export type PackedRow = readonly [
  name: string,
  version: number,
  rights: number,
  count: number,
  directory: number | undefined,
  enteredMs: number,
  enteredBy: string,
  masks: readonly number[] | undefined,
  capabilities: readonly Capability[] | undefined,
  links?: readonly string[],
]

export function packedRow(row: ListedRow, links?: readonly string[]): PackedRow {
  const { name, version, rights, count, directory, enteredMs, enteredBy, masks, capabilities } = row
  const packed = [name, version, rights, count, directory, enteredMs, enteredBy, masks, capabilities] as const
  return links === undefined ? packed : [...packed, links]
}

export function unpackedRow(packed: PackedRow): ListedRow {
  const [name, version, rights, count, directory, enteredMs, enteredBy, masks, capabilities] = packed
  return { name, version, rights, count, directory, enteredMs, enteredBy, masks, capabilities }
}

/**
 * Checked by hand for speed, since a listing can have very many rows. Texts are checked too, because callers print
 * them, and the directory may belong to a foreign server.
 */
const row: Schema<PackedRow> = checked('a row of a directory', (value): value is PackedRow => {
  if (!Array.isArray(value)) return false
  const [name, version, rights, count, directory, enteredMs, enteredBy, masks, capabilities, links] = value as unknown[]
  return (
    typeof name === 'string' &&
    isName(name) &&
    typeof enteredBy === 'string' &&
    /^[\x21-\x7e]{0,255}$/.test(enteredBy) &&
    isCount(version) &&
    isCount(rights) &&
    isCount(count) &&
    isCount(enteredMs) &&
    (directory === undefined || isCount(directory)) &&
    (links === undefined || isListOf(links, linksMax, (each) => typeof each === 'string' && isName(each))) &&
    (masks === undefined || isListOf(masks, columnsMax, isCount)) &&
    (capabilities === undefined || isListOf(capabilities, capabilitiesPerRowMax, (each) => each instanceof Capability))
  )
})

function isCount(value: unknown): boolean {
  return Number.isSafeInteger(value) && (value as number) >= 0
}

function isListOf(value: unknown, itemsMax: number, isItem: (item: unknown) => boolean): boolean {
  return Array.isArray(value) && value.length <= itemsMax && value.every(isItem)
}

/** The answer to a change. A server of another kind tells no times. */
export interface Written {
  readonly on?: { readonly capability: Capability; readonly left: number } | undefined
  readonly version?: number | undefined
  readonly enteredMs?: number | undefined
  /** The times of the called directory at this version, if the change has written its head. */
  readonly times?: { readonly modifiedMs?: number | undefined; readonly changedMs?: number | undefined } | undefined
}

const writtenFields = {
  on,
  version: optional(version),
  enteredMs: time,
  times: optional(objectOf({ modifiedMs: time, changedMs: time })),
}
const written = objectOf(writtenFields)

/** The record of a new file and the rows of its contents, which are committed together with its name. */
export interface CarriedRows {
  readonly conditions: readonly Condition[]
  readonly then: readonly Operation[]
}

const carriedRows = checked('the rows of a file', (value): value is CarriedRows => {
  const { conditions, then } = (value ?? {}) as Partial<CarriedRows>
  return (
    isListOf(conditions, operationsPerTransactionMax, (each) => isKeyed(each, ['absent', 'present', 'value'])) &&
    isListOf(then, operationsPerTransactionMax, (each) => isKeyed(each, ['put', 'delete']))
  )
})

function isKeyed(item: unknown, kinds: readonly unknown[]): boolean {
  const { kind, key, value, equals } = (item ?? {}) as Record<string, unknown>
  if (!kinds.includes(kind) || typeof key !== 'string' || key.length > keyBytesMax) return false
  return (kind !== 'put' || value instanceof Uint8Array) && (kind !== 'value' || equals instanceof Uint8Array)
}

const change = objectOf({
  kind: oneOf('enter', 'replace', 'remove', 'masks', 'check'),
  path,
  capabilities: optional(capabilities),
  masks: optional(masks),
  expected: optional(version),
  expectedObject: optional(wholeNumber()),
})

/** One row of `replaceAll`. */
export interface Replacement {
  readonly folder: Capability
  readonly name: string
  readonly capability: Capability
  readonly expected: number
  readonly expectedObject: number
}

export const DirectoryService = defineService('directory', {
  lookup: { input: objectOf({ path }), output: objectOf({ on, found: optional(found) }), idempotent: true },
  /**
   * Lists rows of the called directory whose names begin with `prefix` and come after `after`, ordered by the bytes of
   * their names. One call looks at a bounded number of rows. If it has to stop among rows that are hidden from the
   * caller, it returns a sealed position, to be passed instead of `after`.
   */
  list: {
    input: objectOf({
      after: optional(name),
      position: optional(position),
      prefix: optional(name),
      rowsMax: wholeNumber(rowsPerPageMax),
      columns: truth(),
      capabilities: truth(),
    }),
    output: objectOf({ rows: listOf(row, rowsPerPageMax), more: truth(), position: optional(position) }),
    idempotent: true,
  },
  enter: { input: objectOf({ path, capabilities, masks: optional(masks) }), output: written },
  replace: { input: objectOf({ path, capabilities, expected: version }), output: written },
  remove: { input: objectOf({ path, expected: optional(version) }), output: written },
  chmod: { input: objectOf({ path, masks, expected: optional(version) }), output: written },
  getmasks: {
    input: objectOf({ path }),
    output: objectOf({ on, masks: optional(masks) }),
    idempotent: true,
  },
  /** Both paths must lead through directories of this server. With `overwrites`, a server may let a file replace a file. */
  move: { input: objectOf({ source: path, target: path, overwrites: optional(truth()) }), output: written },
  /** A server that tells no `enteredMs` has ignored `mode`. */
  create: {
    input: objectOf({
      path,
      masks: optional(masks),
      columns: optional(listOf(text(64), columnsMax)),
      mode: optional(mode),
    }),
    output: objectOf({ ...writtenFields, capability: optional(capability) }),
  },
  /** Looks up all paths at one moment. An item without `found` is a name that does not exist. */
  setlookup: {
    input: objectOf({ paths: listOf(path, pathsPerLookupMax) }),
    output: listOf(objectOf({ found: optional(found) }), pathsPerLookupMax),
    idempotent: true,
  },
  /** Executes all of the changes or none. Resolves to the version of all rows that it wrote. */
  install: { input: objectOf({ changes: listOf(change, changesPerInstallMax) }), output: objectOf({ version }) },
  /** Returns the version of the called directory's last change. */
  sequence: { output: objectOf({ sequence: version, columns: listOf(text(64), columnsMax) }), idempotent: true },
  /**
   * Streams each change of the called directory after `from`, in order. The first item has no changes and contains the
   * sequence number at which the stream starts.
   */
  watch: {
    input: objectOf({ from: optional(version) }),
    output: objectOf({
      sequence: version,
      changes: listOf(objectOf({ kind: oneOf(...changeKinds), name }), operationsPerTransactionMax),
    }),
    stream: true,
    endless: true,
  },
})

/** What the system's own server answers. Other servers of directories need not grant leases. */
export const LeasingDirectoryService = defineService('directory', {
  ...DirectoryService.operations,
  /**
   * Renews the caller's lease on cached names, confirms that it has dropped those of the last answer, and waits a moment
   * for more. Without `lease`, it begins a new one. Since a holder can delay changes, it must own the root.
   */
  recalls: {
    input: objectOf({ lease: optional(wholeNumber()) }),
    output: objectOf({
      lease: wholeNumber(),
      recalls: listOf(objectOf({ directory: wholeNumber(), name }), rowsPerPageMax),
      /** The directories that are recalled whole. */
      directories: listOf(wholeNumber(), rowsPerPageMax),
    }),
    endless: true,
  },
  /** Replaces all of these rows or none, in any directories of this server. Resolves to their new versions. */
  replaceAll: {
    input: listOf(
      objectOf({ folder: capability, name, capability, expected: version, expectedObject: wholeNumber() }),
      rowsPerDirectoryMax,
    ),
    output: listOf(version, rowsPerDirectoryMax),
  },
  /**
   * Gives files their names in the called directory, all or none. It fails with `operation-unsupported` if the caller
   * must commit `rows` itself: it is not a mount, or one of their conditions does not hold.
   */
  storeFiles: {
    input: listOf(
      objectOf({
        kind: oneOf('enter', 'replace', 'split'),
        name,
        capability,
        masks: optional(masks),
        expected: optional(version),
        rows: optional(carriedRows),
      }),
      changesPerInstallMax,
    ),
    output: written,
  },
  /** Adds a hard link to a file of the called directory. */
  link: { input: objectOf({ original: name, expected: version, name }), output: written },
  /** Destroys an empty directory and removes its name. It fails with `operation-unsupported` if there may be other names. */
  removeFolder: { input: objectOf({ name, folder: capability, expected: optional(version) }), output: written },
  /** Sets the mode or the time of the called directory. Other mounts drop the name in `named`, with which they cache the mode. */
  setAttributes: {
    input: objectOf({
      mode: optional(mode),
      modifiedMs: time,
      named: optional(objectOf({ parent: capability, name })),
    }),
    output: written,
  },
  /** Makes the holders of leases read each listing again. */
  recallListings: { input: objectOf({}) },
  /** Adds the called directory to the caller's lease. */
  lease: { input: objectOf({ lease: wholeNumber() }) },
})

export type LeasingOperations = (typeof LeasingDirectoryService)['operations']
export type DirectoryOperations = (typeof DirectoryService)['operations']
