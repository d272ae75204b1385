/**
 * Counts the runs that a claim could take, by the rules at `Offer`, for `RunStore.countClaimable` and the view of the demand.
 * It applies the limits of each group, and then those of the queue. `../../sqlite/runs/sqlite-claimable.ts` does the same.
 */
import { limitOf, type Query } from './packed-queries.ts'
import { readClockMsSql } from './run-columns.ts'
import { lenderPrefix } from './tables-sql.ts'

/** The latest tally of the group in the queue `settings`. */
const tallyOf = (group: string): string => `
  left join lateral (
    select * from @.tallies where settings.is_limited and queue = settings.id and group_id = ${group}
    order by version desc limit 1
  ) tally on true`

/**
 * How many of the runs that `found` counts are within the limits of the row `limits`. An absent limit is null, which
 * `least` ignores.
 * @param holding - how many interrupted runs take a place.
 */
const admitted = (holding: string): string => `greatest(0, least(
  floor(limits.calls) - (
    select coalesce(sum(count), 0) from unnest(tally.starts_ms, tally.start_counts) start(at_ms, count)
    where start.at_ms > ${readClockMsSql} - limits.per_ms
  )::float8,
  limits.concurrency - coalesce(tally.running, 0)::float8,
  found.with_slot + least(found.without_slot, greatest(0, coalesce(limits.concurrency, 'Infinity') - coalesce(case
    when settings.keep_slot then greatest(tally.running, tally.kept) else tally.running + ${holding} end, 0)::float8))
))`

const borrowsSlot = `starts_with(run.flag, '${lenderPrefix}') and exists (
  select from @.live_runs lender
  where lender.key = case when starts_with(run.flag, '${lenderPrefix}') then decode(substr(run.flag, ${lenderPrefix.length + 1}), 'hex') end
    and lender.queue = run.queue and lender.keeps_slot
)`

/** The interrupted runs of other modules do not count for the queue, since those may have no worker. */
const holdingInQueue = `found.interrupted + case when limits.concurrency = 1::float8 and tally.kept > 0 and exists (
  select from @.live_runs run
  where run.state = 'waiting' and run.queue = settings.id and run.module = found.module
    and run.is_interrupted and run.is_exempt is null
) then 1 else 0 end`

/** A query with the columns `module`, `count` and `first_due_ms`. */
export function claimableSql(nowMs: string, runsMax: number | 'all'): string {
  return `
    with due as (
      select run.module, run.queue, run.group_id, run.state, run.is_exempt, run.is_interrupted,
        coalesce(run.due_ms, run.started_at_ms) as due_ms,
        (run.is_interrupted or settings.keep_slot and (run.keeps_slot or ${borrowsSlot})) is true as has_slot
      from @.live_runs run left join @.queues settings on settings.id = run.queue
      where (run.state = 'ready' or run.state = 'waiting' and run.due_ms <= ${nowMs})
        and (run.deadline_ms is null or run.deadline_ms > ${nowMs})
        and (run.is_exempt or greatest(settings.paused_until_ms, settings.held_until_ms, 0) <= ${nowMs})
      limit ${runsMax}
    ), in_groups as (
      select found.*, ${admitted('tally.interrupted + case when limits.concurrency = 1::float8 then tally.kept else 0 end')} as count
      from (
        select module, case when is_exempt then '' else queue end as queue, group_id, min(due_ms) as due_ms,
          (count(*) filter (where has_slot))::float8 as with_slot,
          (count(*) filter (where not has_slot))::float8 as without_slot,
          (count(*) filter (where is_interrupted and state = 'ready'))::int as interrupted
        from due
        group by 1, 2, 3
      ) found
        left join @.queues settings on settings.id = found.queue and found.group_id <> ''
        left join @.group_limits own on own.queue = settings.id and own.group_id = found.group_id
        ${tallyOf('found.group_id')}
        cross join lateral (
          select coalesce(own.concurrency, settings.group_concurrency) as concurrency,
            coalesce(own.rate_calls, settings.group_rate_calls) as calls,
            coalesce(own.rate_ms, settings.group_rate_ms) as per_ms
        ) limits
    ), in_queues as (
      select found.module, found.due_ms, ${admitted(holdingInQueue)} as count
      from (
        select module, queue, min(due_ms) filter (where count > 0::float8) as due_ms,
          sum(least(with_slot, count)) as with_slot,
          sum(count - least(with_slot, count)) as without_slot,
          sum(interrupted)::int as interrupted
        from in_groups
        group by 1, 2
      ) found
        left join @.queues settings on settings.id = found.queue
        ${tallyOf("''")}
        cross join lateral (select settings.concurrency, settings.rate_calls as calls, settings.rate_ms as per_ms) limits
    )
    select module, sum(count)::int as count, min(due_ms) as first_due_ms from in_queues where count > 0::float8 group by module`
}

export function claimableQuery(nowMs: number, runsMax: number): Query {
  return (bind) => `
    select record_send(row(module, count::float8, first_due_ms)) as packed
    from (${claimableSql(bind(nowMs), limitOf(runsMax))}) claimable`
}
