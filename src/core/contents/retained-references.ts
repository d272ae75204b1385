/**
 * Tells a sweep which references must stay although their holder is gone.
 *
 * A database can be restored to an earlier point, while the bucket and the disks are not. Its rows then refer to large values
 * that were superseded or have expired since, so the bytes of such values must still exist.
 *
 * - The reference to such a value is not deleted. A *retained reference* replaces it, and lasts for the grace.
 * - What a user deletes on purpose must not stay that long. The deletion writes an *erasure*, which lists the deleted owners.
 *   Their references from before the erasure get no grace.
 *
 * `retentionOf` and `eraseValues` in `interface.ts` write these rows. This file reads them, and removes old erasures.
 */
import { entriesAt, pagesOf } from '../../kernel/engine-rows.ts'
import type { Member } from '../../kernel/member.ts'
import type { Engine, Entry, Operation } from '../../platform/engine.ts'
import { decodeRow, encodeRow } from '../store/row-formats.ts'
import {
  choiceKey,
  type ReferenceRow,
  decodeReference,
  erasurePrefix,
  referenceKey,
  isRetained,
  ownerOf,
  readGraceMs,
} from './interface.ts'
import { decodeLocation, locationPrefix, unchanged } from './object-rows.ts'
import type { SweepStart } from './sweep-turns.ts'

/** Bounds the memory of one sweep; further erasures wait for the next. Each erasure counts as at least `ownersPerRowMin` owners. */
const erasedOwnersMax = 500_000
const ownersPerRowMin = 4

type Collector = Pick<Member, 'engine' | 'clock'>

interface Erasure {
  readonly owners: readonly string[]
  /** Set by the first sweep that has applied it: its time, and the revision that the row had until then. */
  readonly seen?: { readonly atMs: number; readonly revision: number }
}

export interface ReferenceEntry {
  readonly entry: Entry
  readonly referenceRow: ReferenceRow
}

/** What one sweep knows about the grace and the erasures. */
export class RetainedReferences {
  readonly #member: Collector
  readonly #beganAtMs: number
  readonly #erasures: Entry[] = []
  /** The revision of each owner's latest erasure. */
  readonly #erasedAt = new Map<string, number>()
  /** 0 if the system has never had a shared store. It is then restored only from backups, which include all contents. */
  #graceMs = 0

  private constructor(member: Collector) {
    this.#member = member
    this.#beganAtMs = member.clock.wallMs()
  }

  static async read(member: Collector): Promise<RetainedReferences> {
    const { engine } = member
    const retained = new RetainedReferences(member)
    if ((await engine.get(choiceKey)) === undefined) return retained
    retained.#graceMs = await readGraceMs(engine)
    let owners = 0
    for await (const { entries } of pagesOf(engine, erasurePrefix))
      for (const entry of entries) {
        owners += Math.max(ownersPerRowMin, retained.#addErasure(entry))
        if (owners >= erasedOwnersMax) return retained
      }
    return retained
  }

  isInGrace(sinceMs: number): boolean {
    return this.#graceMs > 0 && this.#member.clock.wallMs() - sinceMs < this.#graceMs
  }

  /** Takes references that no holder needs any longer, and returns those that a restored database could need. */
  async neededAmong(referenceRows: readonly ReferenceEntry[]): Promise<Set<ReferenceEntry>> {
    const { engine } = this.#member
    const deserving = referenceRows.filter((each) => this.#deservesGrace(each))
    if (deserving.length === 0) return new Set()
    const keys = new Set(deserving.map(({ referenceRow }) => locationPrefix + referenceRow.digest))
    const stores = new Map((await entriesAt(engine, [...keys])).map(decodeLocation).map((at) => [at.digest, at.store]))
    // Contents in the database are restored with it. One without a location is on the disks, and only an engine with an
    // `objectStore`, which is PostgreSQL, can be restored without those.
    const isOutsideDatabase = (store: string | undefined): boolean =>
      store === undefined ? engine.objectStore !== undefined : store !== 'database'
    return new Set(deserving.filter(({ referenceRow }) => isOutsideDatabase(stores.get(referenceRow.digest))))
  }

  /**
   * Notes in each erasure that a sweep has seen it, and deletes those seen more than `lifeMs` ago. Call this after a complete
   * pass over the references.
   * @param lifeMs - how long a sweep skips a new reference. An erasure lasts as long, so that it also applies to those.
   * @param start - set if an earlier member began the pass. It has not applied the later erasures.
   */
  async ageErasures(lifeMs: number, start: SweepStart = { atMs: this.#beganAtMs, revision: Infinity }): Promise<void> {
    const { engine, clock } = this.#member
    for (const entry of this.#erasures) {
      const { key, revision } = entry
      const { owners, seen } = decodeRow(entry) as Erasure
      if (revision > start.revision || (seen !== undefined && Math.abs(start.atMs - seen.atMs) < lifeMs)) continue
      const write: Operation =
        seen === undefined
          ? { kind: 'put', key, value: encodeRow({ owners, seen: { atMs: clock.wallMs(), revision } }) }
          : { kind: 'delete', key }
      await engine.transact({ conditions: [unchanged(key, entry)], then: [write] })
    }
  }

  /** Returns the number of its owners. */
  #addErasure(entry: Entry): number {
    const { owners, seen = entry } = decodeRow(entry) as Erasure
    this.#erasures.push(entry)
    for (const owner of owners) this.#erasedAt.set(owner, Math.max(seen.revision, this.#erasedAt.get(owner) ?? 0))
    return owners.length
  }

  /** Whether the reference is entitled to the grace, wherever its bytes are. */
  #deservesGrace({ entry, referenceRow }: ReferenceEntry): boolean {
    // An unfinished upload needs no grace, and a file has had its own while its record existed.
    const isWanted = isRetained(referenceRow)
      ? this.isInGrace(referenceRow.atMs)
      : referenceRow.isStored && referenceRow.isFile !== true
    if (!isWanted || this.#graceMs === 0) return false
    // An erasure ends only what its owner had stored before it. A later run with the same key keeps its grace.
    const storedAt = referenceRow.replacedRevision ?? entry.revision
    const erasedAt = this.#erasedAt.get(ownerOf(referenceRow.holder)) ?? 0
    return erasedAt < storedAt
  }
}

/** Whether the content has a reference that is not merely retained. */
export async function isInUse(engine: Engine, digest: string): Promise<boolean> {
  for await (const { entries } of pagesOf(engine, referenceKey(digest, '')))
    if (entries.map(decodeReference).some((referenceRow) => referenceRow === undefined || !isRetained(referenceRow)))
      return true
  return false
}
