/** The workers with a free slot, in the order in which new runs are left to them (`src/platform/claims/work-waits.ts`). */
import type { Rival } from '../../../platform/claims/work-waits.ts'
import type { Offer, Scope } from '../../../platform/run-store.ts'
import type { Queries } from './queries.ts'

const isPresent = 'EXISTS (SELECT 1 FROM kv WHERE key = while_present)'
const sql = {
  scope: 'SELECT scope FROM run_workers WHERE module = ? AND worker = ?',
  append: `REPLACE INTO run_workers
    VALUES (?, ?, max(?, (SELECT coalesce(max(position), 0) + 1 FROM run_workers WHERE module = ?)), ?, ?)`,
  remove: 'DELETE FROM run_workers WHERE module = ? AND worker = ?',
  removeAbsent: `DELETE FROM run_workers WHERE NOT ${isPresent}`,
  before: `SELECT position, scope FROM run_workers WHERE module = ?
    AND position < (SELECT position FROM run_workers WHERE module = ? AND worker = ?) AND ${isPresent}`,
}

/** A worker that has got nothing keeps its position. */
export function noteClaim(queries: Queries, offer: Offer, claimedCount: number, version: number): void {
  const { module, queues, routes, worker } = offer
  if (claimedCount === offer.runsMax) return queries.run(sql.remove, module, worker)
  const scope = JSON.stringify({ module, queues, routes } satisfies Scope)
  if (claimedCount > 0 || queries.value(sql.scope, module, worker) !== scope)
    queries.run(sql.append, module, worker, version, module, offer.whilePresent, scope)
}

export function rivalsOf(queries: Queries, { module, worker }: Offer): Rival[] {
  return queries
    .rows<[number, string]>(sql.before, module, module, worker)
    .map(([position, scope]) => ({ ...(JSON.parse(scope) as Scope), id: `${position} ${module}` }))
}

export function removeAbsentWorkers(queries: Queries): void {
  queries.run(sql.removeAbsent)
}
