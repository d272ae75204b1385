/**
 * Counts the runs that a claim could take, by the rules at `Offer`, for `RunStore.countClaimable` and the view of the demand.
 * It applies the limits of each group, and then those of the queue. `../../postgres/runs/claimable-sql.ts` does the same.
 */
import type { ClaimableCount } from '../../../platform/run-store.ts'
import { readRateClock } from './rate-clock.ts'
import { limitOf, type Queries } from './run-queries.ts'

/** Stands for an absent limit, since `min` does not ignore NULL. */
const unlimited = '1e15'

const valid = (json: string): string => `CASE WHEN json_valid(${json}) THEN ${json} END`
const ofQueue = (path: string): string => `json_extract(${valid('settings.limits')}, '$.${path}')`
const ofGroup = (path: string): string => `json_extract(${valid('own.limits')}, '$.${path}')`

/** It repeats the condition of the index `runs_holding`. */
const holders = (condition: string): string => `(
  SELECT count(*) FROM runs
  WHERE queue = found.queue AND queue <> '' AND (state = 'running' OR is_interrupted OR keeps_slot) AND ${condition}
)`

/**
 * The rows of `source` with the column `count`: how many of their runs are within their limits.
 * @param scope - the condition on the runs that take a place. Interrupted ones must also meet `interruptedScope`.
 */
function admitted(source: string, scope: string, interruptedScope: string, clockMs: string): string {
  const running = holders(`${scope} AND state = 'running' AND NOT is_exempt`)
  const kept = holders(`${scope} AND keeps_slot`)
  const interrupted = holders(`${scope} AND ${interruptedScope} AND is_interrupted AND NOT is_exempt
    AND (state = 'ready' OR state = 'waiting' AND found.concurrency = 1)`)
  const started = `(
    SELECT total(json_extract(start.value, '$[1]'))
    FROM run_starts, json_each(${valid('run_starts.starts')}) AS start
    WHERE run_starts.queue = found.queue AND run_starts.group_name = found.group_name AND start.type = 'array'
      AND json_extract(start.value, '$[0]') > ${clockMs} - found.per_ms
  )`
  return `
    SELECT *, CAST(max(0, min(
      CASE WHEN calls IS NULL THEN ${unlimited} ELSE calls - ${started} END,
      CASE WHEN concurrency IS NULL THEN with_slot + without_slot ELSE min(
        concurrency - ${running},
        with_slot + min(without_slot, max(0, concurrency
          - CASE WHEN keeps_slots THEN max(${running}, ${kept}) ELSE ${running} + ${interrupted} END))
      ) END
    )) AS INTEGER) AS count
    FROM ${source} AS found`
}

/**
 * A query with the columns `module`, `count` and `first_due_ms`. The arguments are expressions.
 * @param clockMs - the time by the clock of the rates.
 */
export function claimableSql(nowMs: string, clockMs: string, runsMax: string): string {
  // A group's own concurrency is null in JSON if it is Infinity.
  return `
    WITH due AS (
      SELECT module, line_queue AS queue, line_group AS group_name, line_due_ms AS due_ms,
        is_interrupted OR coalesce(${ofQueue('keepSlot')}, 0) AND (keeps_slot OR has_kept_ancestor) AS has_slot
      FROM runs LEFT JOIN run_queues AS settings ON settings.queue = line_queue
      WHERE (state = 'ready' OR state = 'waiting' AND due_ms <= ${nowMs})
        AND (deadline_ms IS NULL OR deadline_ms > ${nowMs})
        AND (settings.queue IS NULL OR json_valid(settings.limits) AND max(paused_until_ms, held_until_ms) <= ${nowMs})
      LIMIT ${runsMax}
    ), of_groups AS (
      SELECT found.*, ${ofQueue('keepSlot')} AS keeps_slots,
        CASE WHEN json_type(${valid('own.limits')}, '$.concurrency') IS NULL THEN ${ofQueue('perGroup')}
          ELSE ${ofGroup('concurrency')} END AS concurrency,
        coalesce(${ofGroup('rate.calls')}, ${ofQueue('ratePerGroup.calls')}) AS calls,
        coalesce(${ofGroup('rate.perMs')}, ${ofQueue('ratePerGroup.perMs')}) AS per_ms
      FROM (
        SELECT module, queue, group_name, min(due_ms) AS due_ms, sum(has_slot) AS with_slot, sum(NOT has_slot) AS without_slot
        FROM due GROUP BY module, queue, group_name
      ) AS found
        LEFT JOIN run_queues AS settings ON settings.queue = found.queue AND found.group_name <> ''
        LEFT JOIN run_group_limits AS own ON own.queue = found.queue AND own.group_name = found.group_name
    ), in_groups AS (${admitted('of_groups', 'group_name = found.group_name', '1', clockMs)}
    ), of_queues AS (
      SELECT found.*, '' AS group_name, ${ofQueue('keepSlot')} AS keeps_slots, ${ofQueue('concurrency')} AS concurrency,
        ${ofQueue('rate.calls')} AS calls, ${ofQueue('rate.perMs')} AS per_ms
      FROM (
        SELECT module, queue, min(due_ms) AS due_ms,
          sum(min(with_slot, count)) AS with_slot, sum(count - min(with_slot, count)) AS without_slot
        FROM in_groups WHERE count > 0 GROUP BY module, queue
      ) AS found
        LEFT JOIN run_queues AS settings ON settings.queue = found.queue
    ), in_queues AS (${admitted('of_queues', '1', 'module = found.module', clockMs)}
    )
    SELECT module, sum(count) AS count, min(due_ms) AS first_due_ms FROM in_queues WHERE count > 0 GROUP BY module`
}

const countSql = `SELECT json_array(module, count, first_due_ms) FROM (${claimableSql('?1', '?2', '?3')})`

export function countClaimable(queries: Queries, nowMs: number, runsMax: number): ClaimableCount[] {
  return queries
    .parsed<[string, number, number]>(countSql, nowMs, readRateClock(queries).clockMs, limitOf(runsMax))
    .map(([module, count, firstDueMs]) => ({ module, count, firstDueMs }))
}
