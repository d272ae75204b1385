/**
 * A claim that has nothing to decide. No limit, pause or group concerns its lanes, and no two lanes of a queue have due runs
 * of one rank. It then only takes the first runs of each lane, beside other such claims, whose rows it skips.
 *
 * Every other claim is ordered (`claim-sql.ts`). So is one in a while of these, since only an ordered claim may raise a
 * floor, park a lane or begin a roster.
 */
import { stepMsMin } from '../../../platform/system-time.ts'
import { clockMsSql } from '../system/settings-sql.ts'
import { finishClaim, firstWakeSql, takeRunsSql } from './claim-sql.ts'
import { candidateBlocksSql, passedBlocksMax, recentBlocks } from './dead-rows-sql.ts'
import { isInScopeSql } from './lanes-sql.ts'
import { shareLines } from './request-locks-sql.ts'
import { isReviewDueSql } from './rosters-sql.ts'
import { lastDrawnSql, nextVersionSql } from './tables-sql.ts'
import { standingSql } from './versions-sql.ts'
import { isAwaitedSql, ofOfferSql } from './waits-sql.ts'

/** A work with more awake lanes is left to an ordered claim, which parks the idle ones. */
const lanesMax = 32
/** The search for a lane's due runs may read this many blocks for the lane, and as many for each run. */
const blocksPerSearch = 3
const skippedRetryMs = 250

/** The age of a due run in a waiting lane is below `offer.now`. */
const dueRunsSql = (lane: string): string => `
  from @.live_runs
  where lane = ${lane}.id and line = '' and age >= ${lane}.floor
    and age < case when ${lane}.is_waiting then offer.now else decode('ffff', 'hex') end
  order by age`

/** Null if the lane needs an order. The turns of another work's groups matter too. */
const dueCountSql = `case
  when lane.is_grouped
    or (select is_limited or greatest(paused_until_ms, held_until_ms) > offer.now_ms from @.queues where id = lane.queue)
    or (select true from @.lanes other where other.queue = lane.queue and other.is_grouped limit 1)
    then null
  else cardinality(array(select true ${dueRunsSql('lane')} limit missing + 1))
end`

const nextDueSql = `case when lane.is_waiting then (
  select due_ms from @.live_runs where lane = lane.id and line = '' and age >= greatest(lane.floor, offer.now) order by age limit 1
) end`

/** It takes no lock: whatever commits afterwards wakes a worker. */
const lookAtLanes = `
  select standing.*, awake.*, ${firstWakeSql('@.lanes')}, ${ofOfferSql('is_idle')}
  into last_version, calm_version, is_unflushed, is_calm, is_absent,
    lane_count, needs_order, due_lanes, due_count, retry_ms, parked_until_ms, was_idle
  from (${standingSql}) standing, (
    select count(*), bool_or(count is null),
      array_agg((queue, id, rank, floor, is_waiting, count)::@.due_lane) filter (where count > 0),
      coalesce(sum(count), 0), min(next_ms)
    from (
      select queue, id, rank, floor, is_waiting,
        case when ${isInScopeSql('scope', 'lane')} then ${dueCountSql} else 0 end as count,
        case when ${isInScopeSql('scope', 'lane')} then ${nextDueSql} end as next_ms
      from @.lanes lane
      where work_mark = offer.work_mark and wake_ms is null
      order by queue
      limit ${lanesMax + 1}
    ) looked
  ) awake;`

const takeFromLane = `
  select taken.*, is_awaited or ${isAwaitedSql('taken.marks')}
  into taken_runs, taken_marks, is_awaited
  from (select array_agg(packed) as runs, array_agg(mark) as marks from taken) taken;`

/** The statements of a round's claim. They leave the block `unordered` if it needs an order. */
export const claimUnordered = (afterStanding: string): string => `
  declare
    offer @.offer := changes.offer;
    scope @.scope := offer.scope;
    missing int := abs(offer.runs_max);
    blocks bigint := ${candidateBlocksSql};
    lane_count int;
    needs_order bool;
    due_lanes @.due_lane[];
    due @.due_lane;
    due_count int;
    retry_ms float8;
    parked_until_ms float8;
    was_idle bool;
    is_exhausted bool;
    has_room bool;
    is_divided bool;
    taken_runs bytea[];
    taken_marks int[];
  begin
    ${lookAtLanes}
    ${afterStanding}
    is_review := ${isReviewDueSql(lastDrawnSql)}
      or ${candidateBlocksSql} - blocks > ${passedBlocksMax + recentBlocks} + ${blocksPerSearch} * (lane_count + due_count);
    exit unordered when needs_order
      or is_review
      or lane_count > ${lanesMax}
      or offer.sent_ms > ${clockMsSql} + ${stepMsMin}
      or parked_until_ms is not null
        and (parked_until_ms <= greatest(offer.now_ms, ${clockMsSql}) or @.has_future_starts(${clockMsSql}));
    if due_lanes is not null then
      if cardinality(due_lanes) > 1 then
        is_divided := true;
        due_lanes := @.shares_of(due_lanes, offer.after_queue, missing);
        exit unordered when due_lanes is null;
      end if;
      ${shareLines}
      foreach due in array due_lanes loop
        with taken as (
          ${takeRunsSql(
            `select ctid as row_id ${dueRunsSql('due')} limit least(due.count, missing) for update skip locked`,
            `(select ${nextVersionSql})`,
            'null',
          )}
        )
        ${takeFromLane}
        missing := missing - coalesce(cardinality(taken_runs), 0);
        effects.marks := effects.marks || taken_marks;
        effects.claimed := effects.claimed || taken_runs;
      end loop;
      -- It has skipped the runs of other claims. Those may still fail, and another lane may have more than its share.
      if missing > 0 and due_count + missing > abs(offer.runs_max) then
        retry_ms := least(retry_ms, offer.now_ms + case when is_divided then 0 else ${skippedRetryMs} end);
      end if;
    end if;
    is_exhausted := offer.runs_max < 0 and missing = 0 and due_count <= -offer.runs_max;
    ${finishClaim({
      version: 'last_version',
      lastQueue: 'due.queue',
      beforeNoting: `
        ${shareLines}
        if has_room then
          idled := idled || (offer.id, offer.work_mark, least(retry_ms, parked_until_ms, 'Infinity'))::@.idled_offer;
        end if;`,
    })}
    if entered is not null and has_room then
      entered := (select array_agg(entry) from unnest(entered) entry where not ${isInScopeSql('scope', 'entry')});
    end if;
  end;`

export const unorderedClaimRoutines = `
-- Divides "wanted" runs among the lanes, in the order in which their queues take turns. Returns null if two lanes of
-- a queue have one rank, since their runs must be merged by age.
create function @.shares_of(lanes @.due_lane[], after_queue bytea, wanted int)
returns @.due_lane[] language plpgsql immutable as $$
begin
  return (
    select array_agg((queue, id, rank, floor, is_waiting, share)::@.due_lane order by queue <= after_queue, queue, rank)
    from (
      select queue, id, rank, floor, is_waiting, count(*) as share
      from (
        select lane.*
        from unnest(lanes) lane, generate_series(1, lane.count)
        order by row_number() over (partition by queue order by rank), queue <= after_queue, queue
        limit wanted
      ) runs
      group by queue, id, rank, floor, is_waiting
    ) shares
    where not exists (select from unnest(lanes) group by queue, rank having count(*) > 1)
  );
end $$;
`
