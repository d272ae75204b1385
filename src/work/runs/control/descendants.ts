/** Decides which runs descend from the selected ones, from rows that arrive in any order. It reads and writes nothing. */
import {
  allAncestorsOf,
  ancestorsAtEachEnd,
  ancestorsOf,
  digestOf,
  digestOfRun,
  keyPartOf,
  lacksRoot,
} from '../state/run-ancestors.ts'
import type { StoredRun } from '../state/rows.ts'

export class Descendants {
  /** Set once a run has come whose descent only the rows of ended runs can show. */
  needsEndedRuns = false
  /** The digests of the selected runs, and of the descendants so far. */
  readonly #members = new Set<string>()
  readonly #removedKeys = new Set<string>()
  /** The first ancestors of those selected runs that the links of a long chain no longer list. */
  readonly #deepRoots = new Set<string | undefined>()
  /** By ancestor, the runs that become members if it does. */
  readonly #undecided = new Map<string, Set<string>>()

  select(run: StoredRun): void {
    const ancestors = ancestorsOf(run.row)
    if (ancestors.length >= ancestorsAtEachEnd) this.#deepRoots.add(ancestors[0])
    this.#add(digestOfRun(run))
  }

  /** Selects every run that has had this key. */
  selectRemoved(key: string): void {
    this.#removedKeys.add(digestOf(key))
  }

  /** Selects the ancestor of the run that had this tag, which may have been removed. */
  selectAncestor({ row }: StoredRun, tag: string): void {
    for (const [each, digest] of row.lineage?.tags ?? []) if (each === tag) this.#add(digest)
  }

  has(digest: string): boolean {
    return this.#members.has(digest) || this.#removedKeys.has(keyPartOf(digest))
  }

  /** Returns whether the run is a descendant. While `needsEndedRuns` is set, later rows may turn a no into a yes. */
  consider(run: StoredRun): boolean {
    const ancestors = allAncestorsOf(run.row)
    if (ancestors.some((ancestor) => this.has(ancestor))) {
      this.#add(digestOfRun(run))
      return true
    }
    if (lacksRoot(run.row) || (run.row.lineage?.isCut === true && this.#deepRoots.has(ancestors[0]))) {
      this.needsEndedRuns = true
      const digest = digestOfRun(run)
      for (const ancestor of ancestors)
        this.#undecided.getOrInsertComputed(ancestor, () => new Set<string>()).add(digest)
    }
    return false
  }

  #add(first: string): void {
    const added = [first]
    for (const digest of added) {
      if (this.#members.has(digest)) continue
      this.#members.add(digest)
      added.push(keyPartOf(digest))
      for (const below of this.#undecided.get(digest) ?? []) added.push(below)
      this.#undecided.delete(digest)
    }
  }
}
