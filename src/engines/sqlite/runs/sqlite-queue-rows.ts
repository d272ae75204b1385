/** The settings of queues, and what their rates have counted. */
import { attempt } from '../../../base/thrown.ts'
import type { CountedStarts } from '../../../run-store/claims/choice.ts'
import { changedQueue, isUnset, type QueueState, unchangedQueue } from '../../../run-store/claims/queue-state.ts'
import { onOtherClock, withStarts } from '../../../run-store/claims/rate.ts'
import { wholeQueue } from '../../../run-store/claims/source.ts'
import type { GroupLimits, QueueChange, QueueLimits, QueueSettings, RecentStarts } from '../../../platform/run-store.ts'
import { limited, type Queries } from './run-queries.ts'
import { readRateClock, storeRateClock } from './rate-clock.ts'

const sql = {
  state: 'SELECT limits, paused_until_ms, held_until_ms FROM run_queues WHERE queue = ?',
  putState: 'REPLACE INTO run_queues VALUES (?, ?, ?, ?)',
  anyLimit: `
    SELECT 1 FROM run_queues WHERE queue = ? AND limits <> '{}'
    UNION ALL
    SELECT 1 FROM run_group_limits WHERE queue = ?`,
  anyGroup: 'SELECT 1 FROM run_group_limits WHERE queue = ?',
  group: 'SELECT limits FROM run_group_limits WHERE queue = ? AND group_name = ?',
  groups: 'SELECT json_array(group_name, limits) FROM run_group_limits WHERE queue = ? ORDER BY group_name',
  putGroup: 'REPLACE INTO run_group_limits VALUES (?, ?, ?)',
  deleteGroup: 'DELETE FROM run_group_limits WHERE queue = ? AND group_name = ?',
  starts: 'SELECT starts FROM run_starts WHERE queue = ? AND group_name = ?',
  putStarts: 'REPLACE INTO run_starts VALUES (?, ?, ?, ?)',
  deleteStarts: 'DELETE FROM run_starts WHERE queue = ? AND group_name = ?',
  expiredStarts: `SELECT json_array(queue, group_name) FROM run_starts WHERE expires_ms <= ? ${limited}`,
  deleteEndings: 'DELETE FROM run_endings WHERE queue = ? AND key IN (SELECT value FROM json_each(?))',
  forget: ['run_queues', 'run_group_limits', 'run_starts'].map((table) => `DELETE FROM ${table} WHERE queue = ?`),
}

export function readQueueState(queries: Queries, queue: string): QueueState {
  const row = queries.row<[string, number, number]>(sql.state, queue)
  if (row === undefined) return unchangedQueue
  const [json, pausedUntilMs, heldUntilMs] = row
  const limits = limitsIn(json)
  return { limits: limits ?? {}, pausedUntilMs, heldUntilMs, ...(limits === undefined && { flaw: 'state-damaged' }) }
}

export function hasLimits(queries: Queries, queue: string): boolean {
  return queries.row(sql.anyLimit, queue, queue) !== undefined
}

export function hasGroupLimits(queries: Queries, queue: string): boolean {
  return queries.row(sql.anyGroup, queue) !== undefined
}

export function readGroupLimits(queries: Queries, queue: string, group: string): GroupLimits | undefined {
  const json = queries.value<string>(sql.group, queue, group)
  return json === undefined ? undefined : limitsIn(json)
}

export function readAllGroupLimits(queries: Queries, queue: string): QueueSettings['groupLimits'] {
  return queries.parsed<[string, string]>(sql.groups, queue).map(([group, json]) => ({ group, ...limitsIn(json) }))
}

/** An unreadable row counts as empty; the next start rewrites it. */
export function readStarts(queries: Queries, queue: string, group: string): RecentStarts {
  const json = queries.value<string>(sql.starts, queue, group) ?? '[]'
  return attempt(() => (JSON.parse(json) as RecentStarts).filter(Array.isArray)) ?? []
}

export function countStarts(queries: Queries, { queue, group, perMs, count }: CountedStarts, nowMs: number): void {
  const starts = withStarts(readStarts(queries, queue, group), perMs, nowMs, count)
  queries.run(sql.putStarts, queue, group, nowMs + perMs, JSON.stringify(starts))
}

export function changeQueue(queries: Queries, queue: string, change: QueueChange): void {
  switch (change.kind) {
    case 'limit-group':
      return isUnset(change.limits)
        ? queries.run(sql.deleteGroup, queue, change.group)
        : queries.run(sql.putGroup, queue, change.group, JSON.stringify(change.limits))
    case 'restore-starts': {
      const { group = wholeQueue } = change
      const reading = readRateClock(queries)
      const starts = onOtherClock(change.starts, reading.wallMs, reading.clockMs)
      storeRateClock(queries, reading)
      return queries.run(sql.putStarts, queue, group, expiryOf(queries, queue, group, starts), JSON.stringify(starts))
    }
    case 'forget-runs':
      for (const group of change.groups) queries.run(sql.deleteStarts, queue, group)
      return queries.run(sql.deleteEndings, queue, JSON.stringify(change.keys))
    case 'forget':
      for (const statement of sql.forget) queries.run(statement, queue)
      return
    default: {
      const { limits, pausedUntilMs, heldUntilMs, flaw } = changedQueue(readQueueState(queries, queue), change)
      queries.run(sql.putState, queue, flaw === undefined ? JSON.stringify(limits) : '', pausedUntilMs, heldUntilMs)
    }
  }
}

/** Returns how many rows were due. One stays if its rate has got a longer period. */
export function removeOldStarts(queries: Queries, nowMs: number, rowsMax: number): number {
  const due = queries.parsed<[string, string]>(sql.expiredStarts, nowMs, rowsMax)
  for (const [queue, group] of due) {
    const starts = readStarts(queries, queue, group)
    const expiresMs = expiryOf(queries, queue, group, starts)
    if (expiresMs > nowMs) queries.run(sql.putStarts, queue, group, expiresMs, JSON.stringify(starts))
    else queries.run(sql.deleteStarts, queue, group)
  }
  return due.length
}

function expiryOf(queries: Queries, queue: string, group: string, starts: RecentStarts): number {
  const { limits } = readQueueState(queries, queue)
  const rate =
    group === wholeQueue ? limits.rate : (readGroupLimits(queries, queue, group)?.rate ?? limits.ratePerGroup)
  return (starts.at(-1)?.[0] ?? 0) + (rate?.perMs ?? 0)
}

/** JSON has null for Infinity. */
function limitsIn(json: string): QueueLimits | undefined {
  return attempt(() => JSON.parse(json, (_name, value: unknown) => value ?? Infinity) as QueueLimits)
}
