/**
 * Decides which idle workers to wake when jobs become ready on SQLite, so that one new job does not wake all of them.
 *
 * A worker asks for jobs with a *claim*. If that leaves it with a free slot, it gets a row in the table `run_workers`.
 * A *lane* is a set of runs that the same workers can take: those of one queue, module and route. A commit that gives a
 * lane new work *calls* the workers that have waited longest for it, one for each new run. It deletes their rows, and
 * after the commit it rings their *bells*, which are small files that they watch.
 *
 * A call is only a hint, which saves time and spreads the work. The next claim decides who gets a run. If a call is
 * lost, the periodic check in `worker-waits.ts` finds the run.
 */
import { isInScope, type Lane } from '../../../run-store/claims/lines.ts'
import { hasLeftRoom, type Offer, type Scope } from '../../../platform/run-store.ts'
import { hashOf } from '../../key-hash.ts'
import { laneIdOf, type WokenLane } from './line-table.ts'
import type { Queries } from './run-queries.ts'
import { promisingLanes, type TableChoice } from './table-choice.ts'

/** Workers are hashed to this many bells. If two share one, a ring only causes a needless claim. */
const bellsMax = 256

const isPresent = 'EXISTS (SELECT 1 FROM kv WHERE key = while_present)'
const ofWorker = 'module = ? AND worker = ? AND scope = ?'
const sql = {
  enter: `
    INSERT OR FAIL INTO run_workers
    VALUES (?, ?, ?, ?, ?, ?)
    ON CONFLICT DO UPDATE
    SET version = excluded.version, is_dependent = excluded.is_dependent
    WHERE ? OR is_dependent <> excluded.is_dependent`,
  exists: `SELECT 1 FROM run_workers WHERE ${ofWorker}`,
  remove: `DELETE FROM run_workers WHERE ${ofWorker}`,
  removeAbsent: `DELETE FROM run_workers WHERE NOT ${isPresent}`,
  ofModule: `
    SELECT json_quote(worker), scope
    FROM run_workers
    WHERE module = ? AND version < ? AND ${isPresent}
    ORDER BY version`,
  dependents: `
    SELECT json_quote(worker), scope, min(version)
    FROM run_workers INDEXED BY run_workers_dependent
    WHERE is_dependent AND version < ? AND ${isPresent}
    GROUP BY scope`,
}

/** Both columns are JSON. */
type WorkerRow = readonly [worker: string, scope: string]

export function bellOf(offer: Offer): string {
  return bellOfRow([JSON.stringify(offer.worker), scopeTextOf(offer)])
}

export function isWaiting(queries: Queries, offer: Offer): boolean {
  return queries.row(sql.exists, offer.module, offer.worker, scopeTextOf(offer)) !== undefined
}

/** The bells of all workers that wait for a lane. */
export function bellsFor(queries: Queries, lane: Lane): string[] {
  return queries
    .rows<WorkerRow>(sql.ofModule, lane.module, Infinity)
    .filter((row) => isInScope(scopeOf(row), lane))
    .map(bellOfRow)
}

export function removeAbsentWorkers(queries: Queries): void {
  queries.run(sql.removeAbsent)
}

/** Registers waiting workers and wakes them, during one commit. The caller rings `bells` afterwards. */
export class WaitingWorkers {
  readonly bells = new Set<string>()
  /** The lanes for which a worker was called. */
  readonly calledLanes: Lane[] = []
  readonly #queries: Queries
  readonly #filledOffers = new Map<string, Offer>()
  readonly #uncalled = new Map<string, Set<WorkerRow>>()

  constructor(queries: Queries) {
    this.#queries = queries
  }

  /**
   * Registers the worker as waiting if its claim has left a slot free, and otherwise removes it. A worker that got no
   * run keeps its position in the waiting order.
   * @param version - the latest version of the store that the claim has seen or written.
   */
  onClaimed(offer: Offer, choice: TableChoice, version: number): void {
    const { runs, isDependent } = choice
    const { module, worker, whilePresent } = offer
    const scope = scopeTextOf(offer)
    if (hasLeftRoom(offer, choice) && offer.isAhead !== true) {
      this.#filledOffers.delete(scope)
      this.#queries.run(sql.enter, module, worker, scope, version, whilePresent, Number(isDependent), runs.length)
    } else {
      this.#filledOffers.set(scope, offer)
      this.#queries.run(sql.remove, module, worker, scope)
    }
  }

  /**
   * Chooses the workers to wake. Call it once, at the end of a commit that has changed runs or queues. *Dependent*
   * workers are those whose claim was held back by the runs of other workers, so any change may help them.
   */
  call(woken: Iterable<WokenLane>, version: number): void {
    for (const row of this.#queries.rows<WorkerRow>(sql.dependents, version)) this.#call(row)
    for (const { lane, newRuns } of woken) this.#callFor(lane, Math.max(1, newRuns), version)
    // A worker that is now full cannot take the remaining runs of its lanes, nor those that come due later. So another
    // worker is woken for each of those lanes.
    for (const offer of this.#filledOffers.values()) {
      if (this.#uncalledOf(offer.module, version).size === 0) continue
      for (const lane of promisingLanes(this.#queries, offer))
        if (!this.calledLanes.some((called) => laneIdOf(called) === laneIdOf(lane))) this.#callFor(lane, 1, version)
    }
  }

  #callFor(lane: Lane, workersMax: number, version: number): void {
    const uncalled = this.#uncalledOf(lane.module, version)
    let count = 0
    for (const row of uncalled) {
      if (count === workersMax) break
      if (!isInScope(scopeOf(row), lane)) continue
      uncalled.delete(row)
      this.#call(row)
      count++
    }
    if (count > 0) this.calledLanes.push(lane)
  }

  #call(row: WorkerRow): void {
    const [worker, scope] = row
    this.#queries.run(sql.remove, scopeOf(row).module, JSON.parse(worker) as string, scope)
    this.bells.add(bellOfRow(row))
  }

  /**
   * The module's waiting workers that this commit has not woken yet, except those whose claim has already seen
   * `version`.
   */
  #uncalledOf(module: string, version: number): Set<WorkerRow> {
    const rows = this.#uncalled.get(module) ?? new Set(this.#queries.rows<WorkerRow>(sql.ofModule, module, version))
    this.#uncalled.set(module, rows)
    return rows
  }
}

function scopeTextOf({ module, queues, routes }: Scope): string {
  return JSON.stringify({ module, queues, routes } satisfies Scope)
}

function scopeOf([, scope]: WorkerRow): Scope {
  return JSON.parse(scope) as Scope
}

function bellOfRow([worker, scope]: WorkerRow): string {
  return `worker-${hashOf(worker + scope) % bellsMax}`
}
