/**
 * The types and row formats for storing large data outside the rows of the engine (the system's database). A job meets
 * them when an argument or a result is larger than `inlineBytesMax`. The bytes of files are stored in the same way.
 *
 * - A *content* is a blob that is named by its SHA-256, the *digest*. It lies on the hosts' disks, or in a *shared
 *   store*: a bucket or a database that all hosts reach.
 * - A *holder* is the key of the row that needs the content, such as a run's row. The content is kept while it exists.
 * - A *reference* is the row `content/<digest>/<holder>`, which records that need.
 * - A *sweep* is the garbage collection. It removes references whose holder is gone, and contents without a reference.
 * - The *grace* is a retention period, during which a value that is no longer needed is still kept, because a database
 *   restored from a backup may refer to it. A *retained* reference keeps it for that long (`retained-references.ts`).
 * - An *erasure* is a row which says that the values of some deleted runs or objects must go without that delay.
 */
import { sha256 } from '@noble/hashes/sha2.js'
import { equalBytes } from '../../base/bytes.ts'
import { CardumenError, recoverWith } from '../../base/cardumen-error.ts'
import type { Signal } from '../../base/signal.ts'
import { toUtf8 } from '../../base/text.ts'
import { entriesAt } from '../../kernel/engine-rows.ts'
import { isDigest } from '../../platform/content-files.ts'
import type { Condition, Engine, Entry, Operation } from '../../platform/engine.ts'
import { parseRowName } from '../../platform/run-store.ts'
import { decodeFields, decodeRow, encodeFields, encodeRow } from '../store/row-formats.ts'
import { blockBytes } from '../members/content-operations.ts'

/** A value of up to this size stays in its row. */
export const inlineBytesMax = 65_536
export const contentBytesMax = 64 * 1_048_576
/** A draft (a content that is still being written) is removed if nothing is written to it for this long. */
export const draftLifeMs = 86_400_000
export const referencePrefix = 'content/'
/**
 * The rows that own the objects of a shared store. A backup must leave them out: two systems that both had them would
 * remove each other's objects.
 */
export const objectRowPrefix = 'content-object/'
export const locationPrefix = `${objectRowPrefix}at/`
/** The rows of the enrolled hosts, whether they are up or down. */
export const enrolledHostPrefix = 'host/'
/** Marked as in use when a system first chooses a store. */
export const sharedStoreFeature = 'shared-store'
export const choiceKey = 'content-store/choice'
export const erasurePrefix = 'content-store/erased/'
/** The row with the length of the retention period. The file service writes it, and it applies to large values too. */
const graceKey = 'file-upkeep/grace'
export const graceMsDefault = 7 * 86_400_000
/**
 * A retained reference has no real holder. In its place it has this prefix, followed by `ownerOf` the former holder.
 */
const retainedPrefix = 'released/'
const ownerBytes = 12

export interface ContentReference {
  /** SHA-256, in hexadecimal. */
  readonly digest: string
  readonly sizeBytes: number
  /** Only for a value that contains a Buffer or is encrypted: the digest that it would have in clear, with plain bytes. */
  readonly unmarkedDigest?: string
}

/** A range of a content, or of a file with layers, as caches name it. */
export interface PieceName {
  readonly digest: string
  readonly offset: number
  readonly sizeBytes: number
}

/** The offsets in a file from `start` up to, but not including, `end`. */
export interface Span {
  readonly start: number
  readonly end: number
}

/**
 * A content that holds changed ranges of a file, and overlays the older layers (`layers.ts`). Truncating the file
 * lowers `end`, which hides the bytes after it.
 */
export interface Layer extends ContentReference, Span {
  /** 0 if the content is one range. */
  readonly indexEntries: number
}

/** The bytes of a file: one content, or layers. With layers, `digest` is a unique text that is not a valid SHA-256. */
export interface FileContents extends ContentReference {
  /** The oldest comes first. */
  readonly layers?: readonly Layer[] | undefined
}

/** What a row contains in place of a value. */
export type StoredValue = Uint8Array | ContentReference

export interface ReferenceRow extends ContentReference {
  readonly holder: string
  /** When it was written, in milliseconds since 1970. */
  readonly atMs: number
  /** False until the file and its copy are synced; no row refers to the file before that. */
  readonly isStored: boolean
  /** True for the reference of a file. The file service then decides how many copies there are, and hosts add none. */
  readonly isFile?: boolean
  /** Set if a sweep has written this as a retained reference: the revision of the reference that it replaces. */
  readonly replacedRevision?: number
  /**
   * Hashes of the tags of the holder's run (`labelOf`). An erasure by tag finds the value by them after the run has
   * gone.
   */
  readonly labels?: readonly string[] | undefined
}

/** A host or a shared store that may still have contents without a reference. */
export interface Uncollected {
  readonly kind: 'host' | 'store'
  readonly name: string
  readonly message: string
}

/**
 * What has happened when a commit resolves. `synced`: every copy is on disk. `local`: this host's copy is, and the
 * others are left to the repair of copies. `written`: this host's operating system has the bytes.
 */
export const durabilities = ['synced', 'local', 'written'] as const
/** How far the bytes of a file must be stored before its put resolves. */
export type Durability = (typeof durabilities)[number]

/**
 * The transaction that completes the storing of a content. The caller commits it; if it never does, a sweep removes the
 * bytes.
 */
export interface Prepared {
  readonly conditions: readonly Condition[]
  readonly then: readonly Operation[]
  onCommitted?(): void
  /** Call this only if the rows were surely not committed. */
  onRefused?(): Promise<void> | void
}

export interface CommitOptions {
  /** The key of a new row, which `rowsOf` must put. It is deleted again if the commit fails. */
  readonly holder: string
  /** The changes that are committed together with the reference. */
  rowsOf(reference: ContentReference): {
    readonly conditions?: readonly Condition[]
    readonly then: readonly Operation[]
  }
  /** The number of hosts, this one included. Default 2; fewer are used if fewer are members. A shared store ignores it. */
  readonly copies?: number | undefined
  /** Default `synced`, as it always is in a shared store. */
  readonly durability?: Durability | undefined
  readonly expectedDigest?: string | undefined
  readonly signal?: Signal | undefined
}

export interface ReadOptions {
  readonly offset?: number | undefined
  /** Default: up to the end. A range that goes beyond the end is cut there. */
  readonly sizeBytes?: number | undefined
  /** True for the bytes of a file. A large value must not reach the host's cache. */
  readonly mayCache?: boolean | undefined
  readonly signal?: Signal | undefined
}

export type CopyState = 'intact' | 'damaged' | 'missing'

/** What can be asked of one host. Every method can fail like a call, and with `disk-full` and `disk-failed`. */
export interface HostContents {
  /** Returns the digests for which the host has no file. Reads none of the files. */
  missing(digests: readonly string[], signal?: Signal): Promise<readonly string[]>
  /** Compares the host's copy with its SHA-256. A copy that cannot be read is `damaged`. */
  check(digest: string, signal?: Signal): Promise<CopyState>
  /**
   * Resolves when the host has an intact, synced copy, which it pulls from the others if necessary.
   * @throws CardumenError `content-missing`.
   */
  fetch(reference: ContentReference, bytesPerSecond?: number, signal?: Signal): Promise<void>
  /**
   * Removes the host's copy. Returns false and keeps the copy if a condition of the fence fails, or if the content has
   * a reference that is newer than a revision in the fence.
   */
  drop(digest: string, fence: readonly Condition[], signal?: Signal): Promise<boolean>
}

export interface ContentHost extends HostContents {
  readonly host: string
  readonly site: string | undefined
  /** Whether this member runs on it. */
  readonly isLocal: boolean
  readonly isDrained: boolean
  readonly freeBytes: number
}

/** @throws CardumenError `too-large`. */
export function checkValueSize({ length: sizeBytes }: Uint8Array): void {
  if (sizeBytes <= contentBytesMax) return
  throw new CardumenError('too-large', `The value has ${sizeBytes} bytes; at most ${contentBytesMax} can be stored.`, {
    hint: 'Keep the data in a file or an object store, and pass its name.',
  })
}

export function isReference(value: unknown): value is ContentReference {
  return typeof (value as Partial<ContentReference> | null | undefined)?.digest === 'string'
}

export function isSameValue(left: StoredValue, right: StoredValue): boolean {
  if (left instanceof Uint8Array) return right instanceof Uint8Array && equalBytes(left, right)
  return !(right instanceof Uint8Array) && left.digest === right.digest
}

/**
 * Conditions for the transaction that creates the holder. They fail if the value was collected since it was stored,
 * which takes a long pause or a wrong clock; store it again then.
 */
export function referenceConditions(value: StoredValue, holder: string): Condition[] {
  return value instanceof Uint8Array ? [] : [{ kind: 'present', key: referenceKey(value.digest, holder) }]
}

export function blockCountOf(sizeBytes: number): number {
  return Math.ceil(sizeBytes / blockBytes)
}

export function sizeOfBlock(sizeBytes: number, index: number): number {
  return Math.min(blockBytes, sizeBytes - index * blockBytes)
}

export function referenceKey(digest: string, holder: string): string {
  return `${referencePrefix}${digest}/${holder}`
}

/**
 * Encodes the value of a reference's row. Older releases ignore the field `isFile`, and so keep the bytes of files too.
 */
export function encodeReference({
  sizeBytes,
  atMs,
  isStored,
  isFile,
  labels,
}: Omit<ReferenceRow, 'digest' | 'holder'>): Uint8Array {
  if (labels !== undefined) return encodeFields([sizeBytes, atMs, isStored, isFile === true, null, labels])
  return encodeFields([sizeBytes, atMs, isStored, ...(isFile === true ? [true] : [])])
}

type PackedReference = [number, number, number, boolean, boolean?, (number | null)?, string[]?]

/** Undefined for a row that a newer version or another program wrote. */
export function decodeReference({ key, value }: Pick<Entry, 'key' | 'value'>): ReferenceRow | undefined {
  const digest = key.split('/', 2)[1]
  if (!key.startsWith(referencePrefix) || !isDigest(digest)) return undefined
  try {
    const [, sizeBytes, atMs, isStored, isFile = false, replacedRevision, labels] = decodeFields({
      key,
      value,
    }) as PackedReference
    const holder = key.slice(referenceKey(digest, '').length)
    return {
      digest,
      holder,
      sizeBytes,
      atMs,
      isStored,
      isFile,
      ...(typeof replacedRevision === 'number' && { replacedRevision }),
      ...(Array.isArray(labels) && { labels }),
    }
  } catch {
    return undefined
  }
}

/** Replaces the reference of a value that is superseded or has expired by a retained one. */
export function retentionOf(
  { digest, sizeBytes, labels }: ContentReference & Pick<ReferenceRow, 'labels'>,
  holder: string,
  nowMs: number,
  replacedRevision?: number,
): Operation[] {
  // It does not count as stored, so backups, checks and the collector of files leave it out.
  const fields: unknown[] = [sizeBytes, nowMs, false]
  if ((replacedRevision ?? labels) !== undefined) fields.push(false, replacedRevision ?? null)
  if (labels !== undefined) fields.push(labels)
  const value = encodeFields(fields)
  return [
    { kind: 'put', key: referenceKey(digest, retainedPrefix + ownerOf(holder)), value },
    { kind: 'delete', key: referenceKey(digest, holder) },
  ]
}

export function isRetained({ holder }: ReferenceRow): boolean {
  return holder.startsWith(retainedPrefix)
}

/** The run, durable object or segment that a holder is part of. It is a hash, since a run's key may be personal data. */
export function ownerOf(holder: string): string {
  if (holder.startsWith(retainedPrefix)) return holder.slice(retainedPrefix.length)
  const run = parseRowName(holder)?.key ?? /^durable\/ended\/~replaced\.[^/]*\/(.*)$/s.exec(holder)?.[1]
  if (run !== undefined) return hashOf(`run ${run}`)
  return hashOf(/^(?:object\/data|memory-block)\/[^/]+\//.exec(holder)?.[0] ?? holder)
}

/** A hash of a run's tag. Rows that may outlive the run store this instead of the tag itself. */
export function labelOf(tag: string): string {
  return hashOf(`tag ${tag}`)
}

/** Whether any of these contents is in no shared store. */
export async function isAnyOnDisks(engine: Engine, digests: readonly string[]): Promise<boolean> {
  const keys = [...new Set(digests)].map((digest) => locationPrefix + digest)
  return (await entriesAt(engine, keys)).length < keys.length
}

/**
 * Calls `deleteRows`, and records an erasure, so that the large values of the deleted runs or objects are not kept for
 * the retention period. The erasure is written first, so that a crash cannot lose it. That is safe, because it does not
 * affect a reference while its holder exists.
 */
export async function eraseValues<Result>(
  engine: Engine,
  holders: readonly string[],
  deleteRows: () => Promise<Result>,
): Promise<Result> {
  if ((await engine.get(choiceKey)) === undefined) return await deleteRows()
  const owners = [...new Set(holders.map(ownerOf))]
  const write = (): Promise<unknown> =>
    engine.put(erasurePrefix + hashOf(owners.join()), encodeRow({ owners })).catch(recoverWith('full', 'disk-full'))
  const first = await write()
  const result = await deleteRows()
  if (first === 'full') await write()
  return result
}

export async function readGraceMs(engine: Engine): Promise<number> {
  const entry = await engine.get(graceKey)
  return entry === undefined ? graceMsDefault : (decodeRow(entry) as { graceMs: number }).graceMs
}

function hashOf(text: string): string {
  return sha256(toUtf8(text)).subarray(0, ownerBytes).toHex()
}
