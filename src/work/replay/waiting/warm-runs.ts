/**
 * Keeps the functions of waiting runs in a thread's memory. When such a *warm* run continues here, its function goes on
 * from where it was waiting, and only new journal entries are replayed. That saves replaying a long journal after every
 * wait.
 *
 * This is only a cache. A warm run is `waiting` in the engine like any other, and any worker may claim it.
 */

/** The size of a run is estimated by that of its journal, since its function may hold on to every recorded value. */
const warmBytesMax = 48 * 1_048_576
const warmRunsMax = 1_024

interface Kept<Replayer> {
  readonly executionId: number
  readonly replayer: Replayer
  readonly sizeBytes: number
}

export class WarmRuns<Replayer> {
  /** By the key of the run, least recently used first. */
  readonly #kept = new Map<string, Kept<Replayer>>()
  #sizeBytes = 0

  /** Returns false if the run is too large. */
  keep(key: string, kept: Kept<Replayer>): boolean {
    if (kept.sizeBytes > warmBytesMax) return false
    this.take(key, undefined)
    this.#kept.set(key, kept)
    this.#sizeBytes += kept.sizeBytes
    for (const oldest of this.#kept.keys()) {
      if (this.#sizeBytes <= warmBytesMax && this.#kept.size <= warmRunsMax) break
      this.take(oldest, undefined)
    }
    return true
  }

  /** Removes what is kept of the run, and returns it if it is from this execution. */
  take(key: string, executionId: number | undefined): Replayer | undefined {
    const kept = this.#kept.get(key)
    if (kept === undefined) return undefined
    this.#kept.delete(key)
    this.#sizeBytes -= kept.sizeBytes
    return kept.executionId === executionId ? kept.replayer : undefined
  }
}
