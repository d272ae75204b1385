/**
 * Values that are too large for the engine: how rows refer to them, and what members ask each other.
 *
 * Such a value is a file that is named by its SHA-256. It is stored for a *holder*, which is the key of any row in the
 * engine, and is kept while that row exists. The row `content/<digest>/<holder>`, a *hold*, records this.
 */
import { equalBytes } from '../../base/bytes.ts'
import { decode, encode } from '../../base/codec.ts'
import { checked, listOf } from '../../kernel/schemas.ts'
import { isDigest } from '../../platform/content-files.ts'
import type { Condition, Entry } from '../../platform/engine.ts'

/** A value of up to this size stays in its row. */
export const inlineBytesMax = 65_536
export const contentBytesMax = 64 * 1_048_576
export const digestsPerCallMax = 1_000
export const holdPrefix = 'content/'

export interface ContentReference {
  /** SHA-256, in hexadecimal. */
  readonly digest: string
  readonly sizeBytes: number
}

/** What a row contains in place of a value. */
export type StoredValue = Uint8Array | ContentReference

export interface Hold extends ContentReference {
  readonly holder: string
  /** When it was written, in milliseconds since 1970. */
  readonly atMs: number
  /** False until the file and its copy are synced; no row refers to the file before that. */
  readonly isStored: boolean
}

const digests = listOf(checked('a SHA-256 in hexadecimal', isDigest), digestsPerCallMax)

/** These are part of the `member` service, so that every member offers them without another row in the engine. */
export const contentOperations = {
  /** Writes the bytes to the folder of the member's host. */
  putContent: { right: 'modify', raw: true, idempotent: true },
  /** Takes the 32 bytes of a digest. Answers with no bytes if the host has no intact copy. */
  getContent: { right: 'read', raw: true, idempotent: true },
  /** Answers with the digests for which the host has no file. */
  missingContents: { right: 'read', input: digests, output: digests, idempotent: true },
} as const

export function isSameValue(left: StoredValue, right: StoredValue): boolean {
  if (left instanceof Uint8Array) return right instanceof Uint8Array && equalBytes(left, right)
  return !(right instanceof Uint8Array) && left.digest === right.digest
}

/**
 * Conditions for the transaction that creates the holder. They fail if the value was collected since it was stored,
 * which takes a long pause or a wrong clock; store it again then.
 */
export function heldConditions(value: StoredValue, holder: string): Condition[] {
  return value instanceof Uint8Array ? [] : [{ kind: 'present', key: holdKey(value.digest, holder) }]
}

export function holdKey(digest: string, holder: string): string {
  return `${holdPrefix}${digest}/${holder}`
}

const holdFormat = 1

export function encodeHold({ sizeBytes, atMs, isStored }: Omit<Hold, 'digest' | 'holder'>): Uint8Array {
  return encode([holdFormat, sizeBytes, atMs, isStored])
}

/** Undefined for a row that a newer version or another program wrote. */
export function decodeHold({ key, value }: Pick<Entry, 'key' | 'value'>): Hold | undefined {
  const digest = key.split('/', 2)[1]
  if (!key.startsWith(holdPrefix) || !isDigest(digest)) return undefined
  try {
    const [format, sizeBytes, atMs, isStored] = decode(value) as [number, number, number, boolean]
    const holder = key.slice(holdKey(digest, '').length)
    return format === holdFormat ? { digest, holder, sizeBytes, atMs, isStored } : undefined
  } catch {
    return undefined
  }
}
