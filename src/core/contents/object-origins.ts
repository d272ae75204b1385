/**
 * Which objects in buckets this database may remove. A copy of a database has the rows of the original, and so they name the
 * same objects. Only the database that wrote an object, its *origin*, removes it; a copy only reads it.
 *
 * An object's name begins with the prefix of its origin, and the row `content-store/origins` lists the origins. One is this
 * database's own if it was recorded since the server's start, which no copy shares. It stays so after a restart if:
 *
 *   1. a member finds the database in a place, address included, where a member found it before, and
 *   2. the bucket has counted no more sweeps than the row. Otherwise the original has gone on elsewhere.
 *
 * Anything else is a copy, or a failover or a restore that has replaced the original. Only a person knows which. Until one
 * says so, the database writes under a new prefix, and keeps the rows of the inherited objects.
 */
import { equalBytes } from '../../base/bytes.ts'
import { isCardumenError } from '../../base/cardumen-error.ts'
import { fromUtf8, toUtf8 } from '../../base/text.ts'
import type { Crypto } from '../../platform/crypto.ts'
import type { Engine, Entry } from '../../platform/engine.ts'
import { type DatabaseIdentity, isAtOneOf, type ObjectStore, withPlacesOf } from '../../platform/object-store.ts'
import { decodeRow, encodeRow } from '../store/row-formats.ts'
import { originsKey, type StoredObject, unchanged } from './object-rows.ts'

/** A name has 16 bytes, and the rest is random. */
const prefixBytes = 6
const counterDigits = 16
/** SQLite and etcd cannot tell a copy of their files from the original. */
const anywhere: DatabaseIdentity = { start: 'any', place: 'any', label: '', isFirstStart: true }

export interface Origin extends Pick<DatabaseIdentity, 'start' | 'label'> {
  /** Empty for the first, which has all objects that no later one has. */
  readonly prefix: string
  readonly places: readonly string[]
  readonly sweeps: number
}

export interface OriginParts {
  readonly engine: Engine
  readonly crypto: Crypto
  readonly warn?: ((text: string) => void) | undefined
}

export interface Buckets {
  hasAny(): Promise<boolean>
  /** Undefined unless new contents go to a bucket. */
  current(): Promise<{ readonly store: ObjectStore; readonly marker: string } | undefined>
}

/** The origins, as one database sees them. */
export class Origins {
  readonly all: readonly Origin[]
  readonly here: DatabaseIdentity

  constructor(all: readonly Origin[], here: DatabaseIdentity) {
    this.all = all
    this.here = here
  }

  get own(): Origin[] {
    return this.all.filter(({ start }) => start === this.here.start)
  }

  /** The latest last. */
  get inherited(): Origin[] {
    return this.all.filter(({ start }) => start !== this.here.start)
  }

  /** `inherited`: it may yet turn out to be this database's own. `foreign`: it will not. */
  standingOf({ store, object }: StoredObject): 'own' | 'inherited' | 'foreign' {
    if (store === 'database' || this.all.length === 0) return 'own'
    const origin = this.all.findLast(({ prefix }) => object.startsWith(prefix))
    if (origin === undefined) return 'foreign'
    return origin.start === this.here.start ? 'own' : 'inherited'
  }

  /** The row for the database to which a migration or a restore writes. It takes the place of this one. */
  rowAt(target: DatabaseIdentity = anywhere): Pick<Entry, 'key' | 'value'> {
    return rowOf(this.all.map((each) => (this.own.includes(each) ? movedTo(target, each) : { ...each, places: [] })))
  }
}

/** Every method can fail like the engine, and after a restart like the bucket. */
export class OriginTable {
  readonly #parts: OriginParts
  readonly #buckets: Buckets
  #latest: Origins | undefined

  constructor(parts: OriginParts, buckets: Buckets) {
    this.#parts = parts
    this.#buckets = buckets
  }

  /** What the last `settle` found. It is good enough for a write, but not for a removal. */
  get latest(): Origins | undefined {
    return this.#latest
  }

  /** Call this before a system chooses its first bucket. */
  async begin(): Promise<void> {
    const put = { kind: 'put', ...rowOf([newOrigin('', await this.#identity())]) } as const
    await this.#parts.engine.transact({ conditions: [{ kind: 'absent', key: originsKey }], then: [put] })
  }

  /** For people. It neither writes nor asks the bucket, and so takes the first condition for a restart. */
  async describe(): Promise<Origins> {
    const { all, here } = await this.#read(await this.#parts.engine.get(originsKey))
    return new Origins(
      all.map((each) => (isAtOneOf(each.places, here) ? movedTo(here, each) : each)),
      here,
    )
  }

  /** Like `settle`, for rows that cannot be written. */
  async judge(): Promise<Origins> {
    return await this.#judge(await this.#parts.engine.get(originsKey))
  }

  /** Records this start and this place of the database. It then has an origin of its own, if it has ever had a bucket. */
  settle(): Promise<Origins> {
    return this.#update(({ all }) => all)
  }

  /** Leaves a trace in the bucket, by which a copy that was made before now knows that it is one. */
  async countSweep(): Promise<void> {
    if (this.#parts.engine.objectStore === undefined) return
    const bucket = await this.#buckets.current()
    if (bucket === undefined) return
    const { own } = await this.#update(({ all, own }) =>
      all.map((each) => (own.includes(each) ? { ...each, sweeps: each.sweeps + 1 } : each)),
    )
    for (const { prefix, sweeps } of own)
      await bucket.store.put(counterName(bucket.marker, prefix), toUtf8(String(sweeps).padStart(counterDigits, '0')))
  }

  /** Takes over from the database that this one has replaced. What that one had only inherited remains so. */
  async adopt(): Promise<void> {
    await this.#update(({ all, inherited, here }) =>
      all.map((each) => (each.start === inherited.at(-1)?.start ? movedTo(here, each) : each)),
    )
  }

  /** Gives up the inherited objects for good. */
  async disown(): Promise<void> {
    await this.#update(({ own }) => own)
  }

  async #update(change: (origins: Origins) => readonly Origin[]): Promise<Origins> {
    const { engine, warn } = this.#parts
    for (;;) {
      const entry = await engine.get(originsKey)
      const judged = await this.#judge(entry)
      if (judged.all.length === 0) return (this.#latest = judged)
      const all = change(judged)
      const row = rowOf(all)
      const origins = new Origins(all, judged.here)
      if (entry !== undefined && equalBytes(entry.value, row.value)) return (this.#latest = origins)
      const then = [{ kind: 'put', ...row } as const]
      if (!(await engine.transact({ conditions: [unchanged(originsKey, entry)], then })).succeeded) continue
      if (origins.inherited.length > 0 && all.length > (entry === undefined ? 0 : decodeOrigins(entry).length))
        warn?.(`${inheritanceText(origins)} "cardumen status" says what to do.`)
      return (this.#latest = origins)
    }
  }

  async #judge(entry: Entry | undefined): Promise<Origins> {
    const stored = await this.#read(entry)
    const { here } = stored
    const all: Origin[] = []
    for (const origin of stored.all) {
      const { start, places } = origin
      if (start === here.start) all.push({ ...origin, places: withPlacesOf(places, here) })
      else if (!isAtOneOf(places, here)) all.push(origin)
      else all.push((await this.#hasGoneOn(origin)) ? { ...origin, places: [] } : { ...origin, start: here.start })
    }
    if (all.length > 0 && !all.some(({ start }) => start === here.start))
      all.push(newOrigin(drawPrefix(this.#parts.crypto), here))
    return new Origins(all, here)
  }

  async #read(entry: Entry | undefined): Promise<Origins> {
    if (entry === undefined && !(await this.#buckets.hasAny())) return new Origins([], anywhere)
    const here = await this.#identity()
    if (entry !== undefined) return new Origins(decodeOrigins(entry), here)
    // An older system has a bucket, but no record that tells a restart from a copy.
    const unknown = { prefix: '', start: 'unknown', label: '', places: [], sweeps: 0 }
    return new Origins([here.isFirstStart ? newOrigin('', here) : unknown], here)
  }

  async #hasGoneOn({ prefix, sweeps }: Origin): Promise<boolean> {
    const bucket = await this.#buckets.current()
    const counter = await bucket?.store.read(counterName(bucket.marker, prefix), 0, counterDigits).catch((error) => {
      // Without the right to list the bucket, a missing object is reported as a refusal.
      if (sweeps > 0 || !isCardumenError(error, 'store-failed')) throw error
    })
    return counter !== undefined && Number(fromUtf8(counter)) > sweeps
  }

  async #identity(): Promise<DatabaseIdentity> {
    return (await this.#parts.engine.objectStore?.identity?.()) ?? anywhere
  }
}

/** For a restored system that has replaced no other. None of the objects that its backup names is its own. */
export function freshOrigins(crypto: Crypto): Origins {
  return new Origins([newOrigin(drawPrefix(crypto), anywhere)], anywhere)
}

export function inheritanceText({ inherited }: Origins): string {
  const writer = inherited.at(-1)?.label || 'the original'
  return `This database may be a copy, so it removes none of the objects that ${writer} has put in the bucket. The original still removes those that it no longer needs, and a copy then loses these files and values.`
}

function newOrigin(prefix: string, database: DatabaseIdentity): Origin {
  return { prefix, start: database.start, label: database.label, places: withPlacesOf([], database), sweeps: 0 }
}

function movedTo(database: DatabaseIdentity, { prefix, sweeps }: Origin): Origin {
  return { ...newOrigin(prefix, database), sweeps }
}

function drawPrefix(crypto: Crypto): string {
  return crypto.randomBytes(prefixBytes).toHex()
}

function counterName(marker: string, prefix: string): string {
  return `${marker}-sweeps${prefix}`
}

function rowOf(origins: readonly Origin[]): Pick<Entry, 'key' | 'value'> {
  return { key: originsKey, value: encodeRow({ origins }) }
}

function decodeOrigins(entry: Entry): readonly Origin[] {
  return (decodeRow(entry) as { origins: Origin[] }).origins
}
