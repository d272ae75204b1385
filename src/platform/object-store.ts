/**
 * Storage for bytes that all members share: a table beside the engine, or a bucket. `core/contents` gives each
 * object a name that is never used again, and keeps track of the objects in the engine, so a store need not list them.
 *
 * What a method has written is durable when it resolves. Every method is safe to repeat, retries passing failures
 * itself, and can fail with the CardumenErrors `store-failed`, `disk-full` and `cancelled`, or with those of the engine.
 */
import type { Signal } from '../base/signal.ts'

export interface ObjectStore {
  /** `database`, or `s3://bucket/prefix`. It has no secret. */
  readonly name: string
  /** The size of every part but the last, in whole mebibytes. */
  readonly partBytes: number
  /** Writes an object of at most one part. */
  put(object: string, bytes: Uint8Array, signal?: Signal): Promise<void>
  /** Begins an object of several parts, and returns the id of the upload. */
  beginUpload(object: string, signal?: Signal): Promise<string>
  /** Parts count from 0, and may be sent at the same time. Returns a receipt. */
  putPart(object: string, upload: string, index: number, bytes: Uint8Array, signal?: Signal): Promise<string>
  completeUpload(object: string, upload: string, receipts: readonly string[], signal?: Signal): Promise<void>
  /** The range lies within one part. Undefined if the object does not exist; a damaged one may give any bytes. */
  read(object: string, offset: number, sizeBytes: number, signal?: Signal): Promise<Uint8Array | undefined>
  /** Reads objects of one part, by their names. A store offers this if it takes only one request. */
  readAll?(objects: readonly string[]): Promise<ReadonlyMap<string, Uint8Array>>
  /** Removes the object, and the parts of its upload. Does nothing if there are none. */
  remove(object: string, upload?: string): Promise<void>
  /** Set for the store in the engine's database. */
  identity?(): Promise<DatabaseFacts>
}

const placesMax = 32

/** What tells a database from its copies, which have the same rows. */
export interface DatabaseIdentity {
  /** Differs in every copy, but also after every restart. */
  readonly start: string
  /** Stays the same in a restart. It covers the address by which this process reaches the database. */
  readonly place: string
  /** The place without the server's data directory, which not every role sees. For such a role, the two are equal. */
  readonly outline?: string
  /** That address, without a secret. */
  readonly label: string
  /** True if the system has been through no restart and no copy. */
  readonly isFirstStart: boolean
}

/** The facts of a place, one by one. A provider may hide the cluster and the timeline. */
export interface DatabaseFacts extends DatabaseIdentity {
  readonly cluster: string | undefined
  /** The database and the system's tables within the cluster. They are new in a copy from a template or a dump. */
  readonly tables: string
  /** It is new after a failover, and after a recovery to an earlier point. */
  readonly timeline: string | undefined
  /** One for each host of the URL. */
  readonly addresses: readonly string[]
  /** What its identity was at the other address, and what it was at this one on each of the last timelines. */
  formerIdentities(label: string): readonly DatabaseIdentity[]
}

/** The places that a member records for the database. The second lets a role that sees less recognise it. */
function placesOf({ place, outline = place }: DatabaseIdentity): readonly string[] {
  return outline === place ? [place] : [place, `${outline}+`]
}

/** Whether the database is at one of the recorded places. The data directory counts only if both roles have seen it. */
export function isAtOneOf(places: readonly string[], { place, outline = place }: DatabaseIdentity): boolean {
  if (places.includes(place)) return true
  const wasSeenInFull = places.includes(`${outline}+`)
  return outline === place ? wasSeenInFull : !wasSeenInFull && places.includes(outline)
}

/** `places` with those of the database. The oldest give way. */
export function withPlacesOf(places: readonly string[], database: DatabaseIdentity): readonly string[] {
  const added = placesOf(database).filter((each) => !places.includes(each))
  return added.length === 0 ? places : [...places, ...added].slice(-placesMax)
}

/** Makes no request. `closed` cancels all later ones. @throws CardumenError `option-invalid`. */
export type OpenBucket = (address: string, closed?: Signal) => Promise<ObjectStore>
