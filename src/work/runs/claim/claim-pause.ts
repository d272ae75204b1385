/**
 * Decides which runs a worker may still claim while its process is shutting down. This is the time between the request
 * to stop and the close of the member, in which a server answers its last requests.
 *
 * A run that begins now may be interrupted, so the backlog is left to other workers. The exceptions are the runs whose
 * results this process is awaiting, and their descendants. A request needs them, and there may be no other worker.
 */
import type { Counters } from '../../../base/counters.ts'
import type { Engine } from '../../../platform/engine.ts'
import { runsPerClaimMax } from '../../../platform/run-store.ts'
import { allAncestorsOf, digestOf, keyPartOf } from '../state/run-ancestors.ts'
import { queueOf, readableRunOf, readableRunsAt, type RunRow, type StoredRun } from '../state/rows.ts'
import { runsBelow } from '../wait/reached-runs.ts'

const keysSearchedMax = 32
const reachedRunsMax = 1_024

export class ClaimPause {
  readonly #engine: Engine
  readonly #awaited: Counters
  /** By the key of an awaited run, the hash under which its descendants list it (`../state/run-ancestors.ts`). */
  readonly #digests = new Map<string, string>()
  /**
   * The descendants that a search from the awaited runs has found. A shared child does not list its ancestors, so it
   * can only be recognised this way.
   */
  readonly #reached = new Set<string>()

  constructor(engine: Engine, awaited: Counters) {
    this.#engine = engine
    this.#awaited = awaited
  }

  isAwaited(key: string, row: RunRow | undefined): boolean {
    if (this.#awaited.of(key) > 0 || this.#reached.has(key)) return true
    if (row?.parent === undefined) return false
    if (this.#reached.has(row.parent.key)) return true
    const ancestors = new Set(allAncestorsOf(row).map(keyPartOf))
    return [...this.#awaited.keys()].some((awaited) => ancestors.has(this.#digestOf(awaited)))
  }

  /**
   * The queues in which all ready runs of the module are awaited. A claim can name only queues, and not runs, so these
   * are the queues from which the worker may claim.
   */
  async openQueues(module: string): Promise<string[]> {
    const needed = (await this.#neededRuns()).filter(({ row }) => row.module === module && row.state.kind === 'ready')
    const open: string[] = []
    for (const queue of new Set(needed.map(({ row }) => queueOf(row) ?? ''))) {
      const page = { by: 'dueMs', runsMax: runsPerClaimMax } as const
      const runs = await this.#engine.runs.find({ queue, module, states: ['ready'] }, page)
      const areAwaited = runs.every((entry) => this.isAwaited(entry.key, readableRunOf(entry)?.row))
      if (runs.length < runsPerClaimMax && areAwaited) open.push(queue)
    }
    return open
  }

  async #neededRuns(): Promise<StoredRun[]> {
    const runs = await readableRunsAt(this.#engine, [...this.#awaited.keys()].slice(0, keysSearchedMax))
    for await (const { run } of runsBelow(this.#engine, runs)) {
      this.#reached.add(run.key)
      if (runs.push(run) >= reachedRunsMax) break
    }
    return runs
  }

  #digestOf(key: string): string {
    return this.#digests.getOrInsertComputed(key, digestOf)
  }
}
