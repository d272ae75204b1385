/**
 * The views for operators (`docs/reference/sql-views.md`). `../../sqlite/runs/operator-views.ts` has the same columns. An upgrade
 * that changes a column which they read must replace them, if they exist.
 *
 * They are not security barriers, which would keep an order or a join from using indexes. So the planner may apply a
 * reader's condition to a row that the view leaves out, and each expression must itself yield null for such a row.
 */
import { hash } from 'node:crypto'
import { setCatalogPathSql } from '../../../platform/catalog-sql.ts'
import { sortableDigits } from '../../../base/sortable-number.ts'
import { heldTallyKey, heldTallyPattern } from '../../../platform/staging.ts'
import { positionsPerPage, summarySizeDigits } from '../../../platform/step-summaries.ts'
import { expanded } from '../connection/database.ts'
import { withLoginPath } from '../system/settings-sql.ts'
import { claimableSql } from './claimable-sql.ts'
import { readClockMsSql, wholeKeySql } from './run-columns.ts'

const identifierBytesMax = 63
const shownMsMax = Date.UTC(10_000, 0)

const isDue = `run.state = 'waiting' and run.due_ms <= ${readClockMsSql}`
const isWaiting = `run.state = 'waiting' and (run.due_ms is null or run.due_ms > ${readClockMsSql})`
const timeOf = (ms: string): string =>
  `case when ${ms} >= 0::float8 and ${ms} < ${shownMsMax}::float8 then to_timestamp(${ms} / 1000::float8) end`

/**
 * A NUL, and a character that the database's encoding lacks, become "?". It runs for each field under the reader's
 * `search_path`, so it names `pg_catalog` instead of paying for a setting.
 */
const textRoutine = `
create or replace function VIEWS.text_of(bytes bytea) returns text language plpgsql stable strict cost 20 as $$
declare
  result pg_catalog.text := '';
  piece pg_catalog.text[];
begin
  return pg_catalog.convert_from(bytes, 'UTF8');
exception when data_exception then
  for piece in select pg_catalog.regexp_matches(pg_catalog.encode(bytes, 'hex'), '(?:0[^0]|[1-7].)+|..(?:[89ab].)*', 'g') loop
    begin
      result := pg_catalog.concat(result, pg_catalog.convert_from(pg_catalog.decode(piece[1], 'hex'), 'UTF8'));
    exception when data_exception then
      result := pg_catalog.concat(result, '?');
    end;
  end loop;
  return result;
end $$;
grant execute on function VIEWS.text_of to public;`

const isQueue = "kv.k > 'queues/' and kv.k < 'queues0'"
/** The row of a queue is MessagePack, and ends with the name "path" and a text, whose first byte gives the size of its head. */
const pathStart = "nullif(position(decode('a470617468', 'hex') in kv.value), 0) + 5"
const path = `VIEWS.text_of(substr(kv.value, case when ${isQueue} then ${pathStart}
    + case encode(substr(kv.value, ${pathStart}, 1), 'hex') when 'd9' then 2 when 'da' then 3 else 1 end end))`

const runColumns =
  'key, long_key, module, function_name, queue, group_id, long_group, attempt, tags, failure, started_at_ms, due_ms, at_ms'

/** A state that was computed by one expression could not be looked up in an index. */
const runs = `
create or replace view VIEWS.work_runs as
select VIEWS.text_of(${wholeKeySql}) as key,
  regexp_replace(VIEWS.text_of(run.module), '^work:', '') as work,
  VIEWS.text_of(run.function_name) as function_name,
  ${path} as queue,
  VIEWS.text_of(nullif(coalesce(run.long_group, run.group_id), '')) as group_name,
  run.state,
  coalesce(run.attempt, 1)::int as attempt,
  pg_catalog.to_jsonb(array(select VIEWS.text_of(tag) from pg_catalog.unnest(run.tags) tag)) as tags,
  VIEWS.text_of(run.failure) as error,
  ${timeOf('run.started_at_ms')} as started_at,
  ${timeOf('run.due_ms')} as due_at,
  case when run.state in ('done', 'failed', 'cancelled') then ${timeOf('run.at_ms')} end as ended_at,
  run.at_ms,
  run.key as indexed_key
from (
  select state, ${runColumns} from @.ended_runs
  union all select state, ${runColumns} from @.live_runs where state <> 'waiting'
  union all select 'ready'::text collate "C", ${runColumns} from @.live_runs run where ${isDue}
  union all select state, ${runColumns} from @.live_runs run where ${isWaiting}
) run left join @.kv on kv.k = 'queues/'::bytea || run.queue and ${isQueue};`

const isPage = "part.name between 'journal/00000000' and 'journal/99999999'"
const summaryEnd = `length(part.value) - ${summarySizeDigits}`
/** Null for a page that does not end like a summary. */
const summarySize = `substring(encode(substr(part.value, ${summaryEnd}), 'escape') from '^]([0-9]{${summarySizeDigits}})$')::int`
const summary = `case when ${isPage} then substr(part.value, ${summaryEnd} + 1 - ${summarySize}, ${summarySize}) end`

const steps = `
create or replace view VIEWS.work_steps as
select VIEWS.text_of(${wholeKeySql}) as key,
  encode(substr(part.name, 9), 'escape')::bigint * ${positionsPerPage} + step.ordinality as position,
  step.value ->> 0 as name,
  (step.value ->> 1)::int as occurrence,
  step.value ->> 2 as type,
  step.value ->> 3 as state,
  ${timeOf('(step.value ->> 4)::float8')} as recorded_at,
  case when step.value ->> 2 = 'step' then (step.value ->> 5)::int end as attempt,
  case when step.value ->> 2 = 'step' then (step.value ->> 6)::float8 end as took_ms,
  step.value ->> 7 as error,
  run.key as indexed_key
from (select id, key, long_key from @.ended_runs union all select id, key, long_key from @.live_runs) run
  join @.run_parts part on part.run = run.id and ${isPage}
  cross join jsonb_array_elements(VIEWS.text_of(${summary})::jsonb) with ordinality step;`

const jobsWhere = (condition: string): string =>
  `(select count(*)::int from @.live_runs run where run.queue = substr(kv.k, 8) and ${condition})`

const queues = `
create or replace view VIEWS.work_queues as
select ${path} as queue,
  coalesce(settings.paused_until_ms, 0) > ${readClockMsSql} as is_paused,
  nullif(settings.concurrency, 'Infinity') as concurrency,
  nullif(settings.group_concurrency, 'Infinity') as per_group,
  ${jobsWhere("run.state = 'ready'")} + ${jobsWhere(isDue)} as ready,
  ${jobsWhere("run.state = 'running'")} as running,
  ${jobsWhere(isWaiting)} as waiting
from @.kv left join @.queues settings on settings.id = substr(kv.k, 8)
where ${isQueue};`

const isWorkPaused = "exists (select from @.kv where kv.k = 'name/:paused')"
/** The keys of a work's declaration and of its schedules' instants have the form PREFIX"work:NAME"/…. */
const worksBelow = (prefix: string): string => {
  const rest = `substr(kv.k, ${`${prefix}"work:`.length + 1})`
  return `select substr(${rest}, 1, greatest(0, position('"'::bytea in ${rest}) - 1)) as name, 0 as due, 0 as running
    from @.kv where kv.k > '${prefix}"work:' and kv.k < '${prefix}"work;'`
}
const instantsOfWork = `'schedule/due/"work:'::bytea || works.name || '"/'::bytea`
const nextMs = `pg_catalog.convert_to(pg_catalog.lpad((floor(${readClockMsSql}) + 1::float8)::bigint::text, ${sortableDigits}, '0'), 'UTF8')`

const heldTally = `regexp_match(encode((select value from @.kv where k = '${heldTallyKey}'), 'escape'), '${heldTallyPattern.source}')::bigint[]`
const untriedRows = `
  select (count(*) - least(max(tally.count), count(*) filter (where position <= tally.last)))::int as count
  from @.staged left join (
    select numbers[1] as last, numbers[2] as count from (select ${heldTally} as numbers) parsed
    where numbers[3]::float8 > ${readClockMsSql}
  ) tally on true`

/** `src/work/functions/inspect.ts` counts the same for the metric. */
const demand = `
create or replace view VIEWS.work_demand as
select VIEWS.text_of(works.name) as work,
  works.due + schedules.due + staged.count as due,
  works.running,
  works.due as due_runs,
  schedules.due as due_schedules,
  staged.count as staged
from (
  select name, sum(due)::int as due, sum(running)::int as running
  from (
    ${worksBelow('durable/declaration/')}
    union all ${worksBelow('schedule/due/')}
    union all select substr(module, 6), count, 0
    from (${claimableSql(`(${readClockMsSql})`, 'all')}) claimable
    where substr(module, 1, 5) = 'work:' and not ${isWorkPaused}
    union all select substr(run.module, 6),
      case run.state when 'running' then 0 else 1 end, case run.state when 'running' then 1 else 0 end
    from @.live_runs run
    where substr(run.module, 1, 5) = 'work:' and (run.state = 'running' or run.deadline_ms <= ${readClockMsSql})
    union all select substr(run.module, 6), 1, 0
    from @.ended_runs run
    where substr(run.module, 1, 5) = 'work:' and run.deadline_ms <= ${readClockMsSql}
  ) found
  group by name
) works,
  lateral (
    select count(*)::int as due
    from @.kv
    where kv.k > ${instantsOfWork} and kv.k < ${instantsOfWork} || ${nextMs} and not ${isWorkPaused}
  ) schedules,
  (${untriedRows}) staged;`

/** The views belong to the owner of the tables. "if not exists" would need the right to create a schema that exists. */
const script = `do $views$
declare
  previous_role pg_catalog.text := pg_catalog.current_setting('role');
  previous_path pg_catalog.text := pg_catalog.current_setting('search_path');
  table_owner pg_catalog.text;
begin
  ${setCatalogPathSql}
  table_owner := (select pg_get_userbyid(relowner) from pg_class where oid = '@.system'::regclass);
  if to_regnamespace('VIEWS') is null then
    ${withLoginPath("execute pg_catalog.format('create schema VIEWS authorization %I', table_owner);")}
  end if;
  perform set_config('role', table_owner, true);
${withLoginPath([textRoutine, runs, steps, queues, demand].join('\n'))}

  perform set_config('role', previous_role, true), set_config('search_path', previous_path, true);
end $views$;`

/** PostgreSQL would cut a longer name, perhaps to that of the system's own schema. */
export function viewsSchemaOf(schema: string): string {
  const name = `${schema}_views`
  if (name.length <= identifierBytesMax) return name
  const ending = `_${hash('sha256', schema).slice(0, 8)}_views`
  return schema.slice(0, identifierBytesMax - ending.length) + ending
}

/** One statement. Repeating it keeps all grants. */
export function viewsScript(schema: string): string {
  return expanded(script, schema).replaceAll('VIEWS', `"${viewsSchemaOf(schema)}"`)
}
