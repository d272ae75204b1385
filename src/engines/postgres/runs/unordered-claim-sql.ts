/**
 * A claim that has nothing to decide. No limit, pause or group concerns its lanes, and no two lanes of a queue have due runs
 * of one rank. It then only takes the first runs of each lane, beside other such claims, whose rows it skips.
 *
 * Every other claim is ordered (`claim-sql.ts`). Only such a claim may raise a floor, park a lane or begin a roster. So one
 * in a while of these is a *review*, which becomes ordered if it finds that any of that may be due.
 */
import { stepMsMin } from '../../../platform/system-time.ts'
import { clockMsSql } from '../system/settings-sql.ts'
import { answerClaim, noteRoom, takeRunsSql } from './claim-sql.ts'
import { candidateBlocksSql, passedBlocksMax, recentBlocks } from './dead-rows-sql.ts'
import { isInScopeSql } from './lanes-sql.ts'
import { hasChoiceSql, surveyLanes } from './survey-sql.ts'
import { nextVersionSql } from './tables-sql.ts'

/** The search for a lane's due runs may read this many blocks for the lane, and as many for each run. */
const blocksPerSearch = 3
const skippedRetryMs = 250

/** The age of a due run in a waiting lane is below `offer.now`. */
const dueRunsSql = (lane: string): string => `
  from @.live_runs
  where lane = ${lane}.id and line = '' and age >= ${lane}.floor
    and age < case when ${lane}.is_waiting then offer.now else decode('ffff', 'hex') end
  order by age`

const nextDueSql = `case when lane.is_waiting then (
  select due_ms from @.live_runs where lane = lane.id and line = '' and age >= greatest(lane.floor, offer.now) order by age limit 1
) end`

/** Sets `shares` to the lanes that have due runs, each with the number that the claim takes from it. */
const countDueRuns = `
  blocks := ${candidateBlocksSql};
  select coalesce(array_agg((queue, id, rank, floor, is_waiting, count)::@.due_lane) filter (where count > 0), '{}'),
    coalesce(sum(count), 0), least(retry_ms, min(next_ms))
  into shares, due_count, retry_ms
  from (
    select queue, id, rank, floor, is_waiting, ${nextDueSql} as next_ms,
      cardinality(array(select true ${dueRunsSql('lane')} limit missing + 1)) as count
    from unnest(survey.lanes) lane
    offset 0
  ) counted;
  if ${candidateBlocksSql} - blocks
    > ${passedBlocksMax + recentBlocks} + ${blocksPerSearch} * (cardinality(survey.lanes) + due_count)
  then
    changes.is_review := true;
    exit unordered;
  end if;
  if cardinality(shares) > 1 then
    shares := @.shares_of(shares, offer.after_queue, missing);
    exit unordered when shares is null;
    is_divided := true;
  end if;`

/** It lists the runs in the order of the table, so the client sorts them. */
const takeFromLane = `
  with taken as (
    ${takeRunsSql(
      `where ctid = any(array(select ctid ${dueRunsSql('due')} limit least(due.count, missing) for update skip locked))`,
      `(select ${nextVersionSql})`,
      'null',
    )}
  )
  select missing - count(*), effects.claimed || array_agg(packed), effects.marks || array_agg(mark)
  into missing, effects.claimed, effects.marks
  from taken;`

const isEarlySql = `offer.sent_ms > ${clockMsSql} + ${stepMsMin}`

/** All that a claim may have to do before it takes runs. */
const prepareClaim = `
  if needs_survey then
    exit unordered when changes.expects_order or not shares_lines;
    ${surveyLanes}
    new_survey := record_send(survey);
  end if;
  exit unordered when survey.needs_order or ${isEarlySql};
  if coalesce(survey.paused_until_ms, survey.parked_until_ms) is not null then
    exit unordered when survey.paused_until_ms > offer.now_ms
      or survey.parked_until_ms <= greatest(offer.now_ms, ${clockMsSql})
      or survey.parked_until_ms is not null and @.has_future_starts(${clockMsSql});
    retry_ms := survey.parked_until_ms;
  end if;
  if changes.is_review then
    exit unordered when ${hasChoiceSql} or @.has_dead_rows(offer.work_mark) or @.has_dead_runs(survey.lanes[1]);
  end if;
  if ${hasChoiceSql} or changes.needs_count then
    ${countDueRuns}
  end if;`

const afterNoting = `
  survey.is_idle := survey.is_idle is not true;
  new_survey := record_send(survey);
  if has_room then
    idled := idled || (offer.id, offer.work_mark, coalesce(retry_ms, 'Infinity'))::@.idled_offer;
  end if;`

/** A full claim of a busy worker needs none of this. */
const concludeClaim = `
  if due_count is not null then
    -- It has skipped the runs of other claims. Those may still fail, and another lane may have more than its share.
    if missing > 0 and due_count + missing > abs(offer.runs_max) then
      retry_ms := least(retry_ms, offer.now_ms + case when is_divided then 0 else ${skippedRetryMs} end);
    end if;
    is_exhausted := offer.runs_max < 0 and missing = 0 and due_count <= -offer.runs_max;
  end if;
  ${noteRoom('survey.is_idle', 'due.queue', afterNoting)}
  if entered is not null and has_room then
    entered := (select array_agg(entry) from unnest(entered) entry where not ${isInScopeSql('(offer.scope)', 'entry')});
  end if;`

/** The statements of a round's claim, which shares the lines' lock. They leave the block `unordered` if it needs an order. */
export const claimUnordered: string = `
  declare
    offer @.offer := changes.offer;
    survey @.survey := changes.survey;
    missing int := abs(offer.runs_max);
    scope @.scope;
    blocks bigint;
    shares @.due_lane[];
    due @.due_lane;
    due_count int;
    retry_ms float8;
    is_exhausted bool;
    has_room bool;
    is_divided bool;
  begin
    if needs_survey or changes.needs_count or changes.is_review or not survey.is_simple or ${isEarlySql} then
      ${prepareClaim}
    end if;
    foreach due in array coalesce(shares, survey.lanes) loop
      ${takeFromLane}
    end loop;
    if missing > 0 or survey.is_idle or due_count is not null then
      ${concludeClaim}
    end if;
    ${answerClaim('coalesce(last_version, seen_runs[1])', 'retry_ms', '4')}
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
