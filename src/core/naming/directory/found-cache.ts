/**
 * Caches look-ups in one directory, for callers that accept an answer of a certain age.
 *
 * It stores promises, so that a hit costs only the search in the map. When it is full, the entry of the oldest look-up
 * is dropped. It does not learn of changes by others; it only guarantees the age that the caller allows.
 */
import { BoundedMap } from '../../../base/bounded-map.ts'
import type { Found } from './change-types.ts'

export const foundKeptMax = 4_096

interface Kept {
  readonly found: Promise<Found>
  /** When the look-up began; the answer is at least as new. */
  readonly askedAt: number
}

export class FoundCache {
  readonly #kept = new BoundedMap<string, Kept>(foundKeptMax)
  /**
   * Counts this client's own changes. Answers to look-ups that began before the last one are not cached, since they may
   * be out of date.
   */
  #changes = 0

  /** Read this before a look-up, and pass it to `keep`. */
  get epoch(): number {
    return this.#changes
  }

  /** Returns undefined if it has no answer to a look-up that began at `notBefore` or later. */
  find(path: string, notBefore: number): Promise<Found> | undefined {
    const kept = this.#kept.get(path)
    return kept !== undefined && kept.askedAt >= notBefore ? kept.found : undefined
  }

  keep(path: string, found: Found, askedAt: number, epoch: number): void {
    if (epoch !== this.#changes) return
    this.#kept.delete(path)
    this.#kept.set(path, { found: Promise.resolve(found), askedAt })
  }

  /** Call this after a change by this client, so that it sees its own changes. */
  clear(): void {
    this.#changes++
    this.#kept.clear()
  }
}
