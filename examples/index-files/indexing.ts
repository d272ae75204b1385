/**
 * The same job twice: on the members, one of which may be killed half-way, and in this process alone.
 *
 * Both call the same function with the same batches and put the results together in the same order; what differs is
 * where it runs. The function is declared idempotent, so a call whose member dies is retried elsewhere
 * automatically. This file has no retry code; it only counts the retries.
 */
import { setImmediate } from 'node:timers/promises'
import { isCardumenError, type MapProgress } from 'cardumen'
import { indexBatch } from './index-batch.ts'
import { type Members, type NamedProcess, placeOf } from './members.ts'
import type { Batch } from './text-files.ts'
import { WordIndex } from './word-index.ts'

export interface Indexing {
  readonly index: WordIndex
  readonly elapsedMs: number
}

export interface IndexingByMembers extends Indexing {
  /** Calls that were running on a member when it died. */
  readonly interrupted: number
  /** How many of those were retried on another member. */
  readonly rerun: number
  readonly died: readonly Death[]
  /** Number of batches that each process indexed, by `placeOf`. */
  readonly batchesOf: ReadonlyMap<string, number>
}

export interface Death extends NamedProcess {
  /** Whether this program killed it. */
  readonly isOurs: boolean
}

export interface RunOptions {
  readonly signal: AbortSignal
  readonly onProgress: (progress: Pick<MapProgress, 'done' | 'total'>) => void
}

export interface MembersRunOptions extends RunOptions {
  /** Called half-way with the member that is being killed. If omitted, no member is killed. */
  readonly onKill?: (victim: NamedProcess) => void
}

/** All members have died. */
export class NoMemberLeft extends Error {
  override readonly name = 'NoMemberLeft'
}

/** @throws NoMemberLeft, and CardumenError `cancelled` when the signal aborts. */
export async function indexByMembers(
  members: Members,
  batches: readonly Batch[],
  options: MembersRunOptions,
): Promise<IndexingByMembers> {
  const startedMs = performance.now()
  const job = members.system.import<typeof import('./index-batch.ts')>(new URL('./index-batch.ts', import.meta.url), {
    idempotent: true,
  })
  const allDead = new AbortController()
  const killer = new Killer(members, options.onKill)
  const died: Death[] = []
  const stopListening = members.onDied((who) => {
    if (!killer.victims.has(placeOf(who))) died.push({ ...who, isOurs: false })
    if (members.living().length === 0) allDead.abort()
  })
  const index = new WordIndex()
  const batchesOf = new Map<string, number>()
  const counts = { interrupted: 0, rerun: 0 }
  const onProgress = (progress: MapProgress): void => {
    Object.assign(counts, { interrupted: progress.interrupted, rerun: progress.rerun })
    options.onProgress(progress)
    killer.onProgress(progress)
  }
  try {
    const results = job.indexBatch.map(batches, {
      signal: AbortSignal.any([options.signal, allDead.signal]),
      onProgress,
    })
    for await (const partial of results) {
      index.add(partial)
      batchesOf.set(placeOf(partial), (batchesOf.get(placeOf(partial)) ?? 0) + 1)
    }
  } catch (error) {
    if (allDead.signal.aborted)
      throw new NoMemberLeft('All members were killed; one must be left to finish.', { cause: error })
    throw error
  } finally {
    stopListening()
  }
  // The work may be done before the lease of a host that was switched off has ended.
  for (const victim of killer.victims.values()) died.push({ ...victim, isOurs: true })
  return { index, elapsedMs: performance.now() - startedMs, died, batchesOf, ...counts }
}

/** Indexes in this process, and yields to the event loop after each batch. */
export async function indexAlone(batches: readonly Batch[], options: RunOptions): Promise<Indexing> {
  const startedMs = performance.now()
  const index = new WordIndex()
  for (const [number, batch] of batches.entries()) {
    index.add(indexBatch(batch))
    options.onProgress({ done: number + 1, total: batches.length })
    await setImmediate()
    options.signal.throwIfAborted()
  }
  return { index, elapsedMs: performance.now() - startedMs }
}

export function wasGivenUp(error: unknown, signal: AbortSignal): boolean {
  return signal.aborted && (error === signal.reason || isCardumenError(error, 'cancelled'))
}

/** Kills one member half-way. If that interrupts no call, it kills another, if one can be spared. */
class Killer {
  readonly victims = new Map<string, NamedProcess>()
  readonly #members: Members
  readonly #onKill: ((victim: NamedProcess) => void) | undefined

  constructor(members: Members, onKill: ((victim: NamedProcess) => void) | undefined) {
    this.#members = members
    this.#onKill = onKill
  }

  onProgress({ done, total = 0, interrupted }: MapProgress): void {
    if (this.#onKill === undefined || 2 * done < total || done === total || interrupted > 0) return
    const isDying = this.#members.living().some((who) => this.victims.has(placeOf(who)))
    const victim = isDying ? undefined : this.#members.killOne()
    if (victim === undefined) return
    this.victims.set(placeOf(victim), victim)
    this.#onKill(victim)
  }
}
