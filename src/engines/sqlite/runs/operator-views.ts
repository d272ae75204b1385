/**
 * The views for operators (`docs/reference/sql-views.md`). `../../postgres/runs/views-sql.ts` has the same columns.
 * Other programs read them, so they use no recent feature of SQLite.
 */
import { sortableDigits } from '../../../base/sortable-number.ts'
import { positionsPerPage, summarySizeDigits } from '../../../platform/step-summaries.ts'
import { claimableSql } from './sqlite-claimable.ts'

const nowMs = "round((julianday('now') - julianday('1970-01-01')) * 86400000)"
const isDue = `run.state = 'waiting' AND run.due_ms <= ${nowMs}`
const isWaiting = `run.state = 'waiting' AND (run.due_ms IS NULL OR run.due_ms > ${nowMs})`
const timeOf = (ms: string): string => `strftime('%Y-%m-%d %H:%M:%f', (${ms}) / 1000.0, 'unixepoch')`

/** The row of a queue is MessagePack, and ends with the name "path" and a text, whose first byte gives the size of its head. */
const pathStart = "nullif(instr(kv.value, x'a470617468'), 0) + 5"
const path = `CAST(substr(kv.value, ${pathStart}
  + CASE substr(kv.value, ${pathStart}, 1) WHEN x'd9' THEN 2 WHEN x'da' THEN 3 ELSE 1 END) AS TEXT)`

const runsWhere = (condition: string, state = 'run.state'): string => `
  SELECT run.key AS key,
    CASE WHEN run.module GLOB 'work:*' THEN substr(run.module, 6) ELSE run.module END AS work,
    run.function_name AS function_name,
    (SELECT ${path} FROM kv WHERE kv.key = 'queues/' || run.queue) AS queue,
    nullif(run.group_name, '') AS group_name,
    ${state} AS state,
    coalesce(run.attempt, 1) AS attempt,
    coalesce(run.tags, '[]') AS tags,
    run.failure AS error,
    ${timeOf('run.started_at_ms')} AS started_at,
    ${timeOf('run.due_ms')} AS due_at,
    CASE WHEN run.state IN ('done', 'failed', 'cancelled') THEN ${timeOf('run.at_ms')} END AS ended_at,
    run.at_ms AS at_ms,
    run.key AS indexed_key
  FROM runs AS run WHERE ${condition}`

const summarySize = `CAST(substr(part.value, -${summarySizeDigits}) AS INTEGER)`
const summary = `CAST(substr(part.value, -${summarySizeDigits}, -${summarySize}) AS TEXT)`
const item = (index: number): string => `json_extract(step.value, '$[${index}]')`

const jobsWhere = (condition: string): string =>
  `(SELECT count(*) FROM runs AS run WHERE run.queue = substr(kv.key, 8) AND run.queue <> '' AND ${condition})`
const limit = (name: string): string => `CASE WHEN json_valid(limits) THEN json_extract(limits, '$.${name}') END`

const isWorkPaused = "EXISTS (SELECT 1 FROM kv WHERE kv.key = 'name/:paused')"
/** The keys of a work's declaration and of its schedules' instants have the form PREFIX"work:NAME"/…. */
const worksBelow = (prefix: string): string => {
  const rest = `substr(kv.key, ${`${prefix}"work:`.length + 1})`
  return `SELECT substr(${rest}, 1, instr(${rest}, '"') - 1) AS work, 0 AS due, 0 AS running
    FROM kv WHERE kv.key > '${prefix}"work:' AND kv.key < '${prefix}"work;'`
}
const instantsOfWork = `'schedule/due/"work:' || work || '"/'`

/** A view cannot read the monotonic clock, so it takes the wall clock for the time since the last reading. */
const rateClockMs = `(${nowMs} + coalesce((SELECT clock_ms - wall_ms FROM run_clock), 0))`

/** `src/work/functions/inspect.ts` counts the same for the metric. */
const demand = `
  CREATE VIEW IF NOT EXISTS work_demand AS
  SELECT work, due_runs + due_schedules + staged AS due, running, due_runs, due_schedules, staged
  FROM (
    SELECT work, sum(due) AS due_runs, sum(running) AS running,
      (SELECT count(*) FROM kv WHERE kv.key > ${instantsOfWork}
        AND kv.key < ${instantsOfWork} || printf('%0${sortableDigits}d', ${nowMs} + 1) AND NOT ${isWorkPaused}) AS due_schedules,
      (SELECT count(*) FROM kv WHERE kv.key > 'staged/carried/' AND kv.key < 'staged/carried0') AS staged
    FROM (
      ${worksBelow('durable/declaration/')}
      UNION ALL ${worksBelow('schedule/due/')}
      UNION ALL SELECT substr(run.module, 6), run.state <> 'running', run.state = 'running'
      FROM runs AS run WHERE run.module GLOB 'work:*' AND (run.state = 'running' OR run.deadline_ms <= ${nowMs})
      UNION ALL SELECT substr(module, 6), count, 0
      FROM (${claimableSql(nowMs, rateClockMs, '-1')}) WHERE module GLOB 'work:*' AND NOT ${isWorkPaused}
    )
    GROUP BY work
  );`

export const runViews: string = `
  -- A state that was computed by one expression could not be looked up in an index.
  CREATE VIEW IF NOT EXISTS work_runs AS ${runsWhere("run.state <> 'waiting'")}
    UNION ALL ${runsWhere(isDue, "CAST('ready' AS TEXT)")}
    UNION ALL ${runsWhere(isWaiting, "CAST('waiting' AS TEXT)")};

  CREATE VIEW IF NOT EXISTS work_steps AS
  SELECT run.key AS key,
    CAST(substr(part.name, 9) AS INTEGER) * ${positionsPerPage} + step.key + 1 AS position,
    ${item(0)} AS name,
    ${item(1)} AS occurrence,
    ${item(2)} AS type,
    ${item(3)} AS state,
    ${timeOf(item(4))} AS recorded_at,
    CASE WHEN ${item(2)} = 'step' THEN ${item(5)} END AS attempt,
    CASE WHEN ${item(2)} = 'step' THEN ${item(6)} END AS took_ms,
    ${item(7)} AS error,
    run.key AS indexed_key
  FROM runs AS run
    JOIN run_parts AS part ON part.run = run.id AND part.name BETWEEN 'journal/00000000' AND 'journal/99999999'
    JOIN json_each(CASE WHEN json_valid(${summary}) THEN ${summary} END) AS step ON step.type = 'array';

  CREATE VIEW IF NOT EXISTS work_queues AS
  SELECT ${path} AS queue,
    coalesce(paused_until_ms, 0) > ${nowMs} AS is_paused,
    ${limit('concurrency')} AS concurrency,
    ${limit('perGroup')} AS per_group,
    ${jobsWhere("run.state = 'ready'")} + ${jobsWhere(isDue)} AS ready,
    ${jobsWhere("run.state = 'running'")} AS running,
    ${jobsWhere(isWaiting)} AS waiting
  FROM kv LEFT JOIN run_queues ON run_queues.queue = substr(kv.key, 8)
  WHERE kv.key > 'queues/' AND kv.key < 'queues0';
  ${demand}`
