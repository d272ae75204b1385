/**
 * The rows that describe contents in a shared store. Every object has exactly one of the first two, from before its first
 * byte is written until after its last is removed.
 *
 *   content-object/at/<digest>     the object that has a content
 *   content-object/loose/<object>  an object that is being written or removed
 *   content-store/choice           the store for new contents, and every bucket that the system has used
 *   content-store/erased/<hash>    owners whose values get no grace (`retained-references.ts`)
 *   content-store/origins          which database may remove which objects (`object-origins.ts`)
 *   content-store/swept            when the last sweep began, and how far it has come (`sweep-turns.ts`)
 */
import type { Condition, Entry, Operation } from '../../platform/engine.ts'
import { decodeRow, encodeRow } from '../store/row-formats.ts'
import { type ContentReference, locationPrefix, objectRowPrefix } from './interface.ts'

export { locationPrefix }
export const loosePrefix = `${objectRowPrefix}loose/`
export const originsKey = 'content-store/origins'
export const sweptKey = 'content-store/swept'

export interface StoredObject {
  /** The name of its `ObjectStore`. */
  readonly store: string
  readonly object: string
}

export interface Location extends StoredObject, ContentReference {
  /** The CRC-32 of each block, big-endian. */
  readonly sums: Uint8Array
}

export interface LooseObject extends StoredObject {
  readonly upload?: string | undefined
  /** The address of the member that writes it, if a member does. */
  readonly writer?: string | undefined
  /** When the writer last made progress, in milliseconds since 1970. Left out once the object is to be removed. */
  readonly atMs?: number
  /** Set if another object has replaced it, at `atMs`, as the location of this digest. A restored database would read it. */
  readonly replacedFor?: string
}

export interface Choice {
  readonly current: string
  readonly buckets: readonly Bucket[]
}

export interface Bucket {
  readonly name: string
  /** The name, and any parameters. */
  readonly address: string
  /** An object that exists only in this bucket, and not in one of the same name on another server. */
  readonly marker: string
}

type Put = Extract<Operation, { readonly kind: 'put' }>

export function putLocation({ digest, store, object, sizeBytes, sums }: Location): Put {
  return { kind: 'put', key: locationPrefix + digest, value: encodeRow({ store, object, sizeBytes, sums }) }
}

/** @throws CardumenError `state-damaged`, `state-newer`. */
export function decodeLocation(entry: Entry): Location {
  return { ...(decodeRow(entry) as Location), digest: entry.key.slice(locationPrefix.length) }
}

export function putLoose({ object, ...rest }: LooseObject): Put {
  return { kind: 'put', key: loosePrefix + object, value: encodeRow(rest) }
}

/** @throws CardumenError `state-damaged`, `state-newer`. */
export function decodeLoose(entry: Entry): LooseObject {
  return { ...(decodeRow(entry) as LooseObject), object: entry.key.slice(loosePrefix.length) }
}

/** Holds while the row has the value that it had in `entry`, or is still absent. */
export function unchanged(key: string, entry: Pick<Entry, 'value'> | undefined): Condition {
  return entry === undefined ? { kind: 'absent', key } : { kind: 'value', key, equals: entry.value }
}
