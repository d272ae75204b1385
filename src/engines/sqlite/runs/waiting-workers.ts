/**
 * The workers whose last claim has left a slot free. A commit that wakes a lane *calls* the one that has waited longest for
 * it: it removes that worker's row, and rings its bell afterwards. So the other workers sleep on.
 *
 * A call only saves time and spreads the work. The claim decides who gets a run, and `worker-waits.ts` finds what a lost
 * call has left.
 */
import { isInScope, type Lane } from '../../../run-store/claims/lines.ts'
import { hasLeftRoom, type Offer, type Scope } from '../../../platform/run-store.ts'
import { hashOf } from '../../key-hash.ts'
import { laneIdOf, type WokenLane } from './line-table.ts'
import type { Queries } from './run-queries.ts'
import { promisingLanes, type TableChoice } from './table-choice.ts'

/** Workers that share a bell cost a needless claim. */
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

/** Enters and calls workers during one commit. */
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
   * A worker that has got nothing keeps its place.
   * @param version - the latest that the claim has seen or written.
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

  /** Call it once, at the end of a commit that has changed facts or queues. */
  call(woken: Iterable<WokenLane>, version: number): void {
    for (const row of this.#queries.rows<WorkerRow>(sql.dependents, version)) this.#call(row)
    for (const { lane, newRuns } of woken) this.#callFor(lane, Math.max(1, newRuns), version)
    // A worker without a free slot hands over the lanes that it was called for, and the times that it waited for.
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

  /** Leaves out the workers that have seen this version. */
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
