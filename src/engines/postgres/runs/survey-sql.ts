/**
 * What an unordered request must know apart from its own runs, and how its client saves it from reading that again.
 *
 * A *survey* finds that the client is calm (`versions-sql.ts`), that the required keys are present, that the queues of
 * its writes have no settings, and that their lanes are open. For a claim, it lists the lanes of the offer. All that
 * rarely changes, yet reading it would take a fifth of a plain request.
 *
 * So the system has a *stamp*, which changes before anything that a survey has found: at each ordered request, deletion of
 * a key, end of the calm, closing and restart. An answer has the stamp at which its request was surveyed. The client
 * (`known-surveys.ts`) sends it back with a request of which it knows everything. If it is still the same, the request
 * skips its surveys.
 *
 * A request reads the stamp after it has taken its locks, and before its surveys. Each change holds a conflicting lock
 * from its new stamp until its commit. A crash may set the stamp back unless it is on disk, so only a request that has
 * written gives a new one to its client.
 */
import { fromLaneSql } from './dead-rows-sql.ts'
import { firstWakeSql } from './claim-sql.ts'
import { isInScopeSql, mustOpenLaneSql } from './lanes-sql.ts'
import { standingSql } from './versions-sql.ts'
import { ofOfferSql } from './waits-sql.ts'
import { isWithSettingsSql } from './write-sql.ts'
import { runsPerClaimMax } from '../../../platform/run-store.ts'

/** A work with more awake lanes is left to an ordered claim, which parks the idle ones. */
const lanesMax = 32

/** It returns from the routine if the request must begin again. */
const restartUnlessUsual = `
  if (is_calm and not is_absent) is not true then
    return;
  end if;`

/** Whether a claim may miss the round's runs unless an ordered request puts them into their lines. */
const lacksLanesSql = `exists (
  select from unnest(changes.entries) entry
  where (select ${mustOpenLaneSql('lanes', 'entry')} ${fromLaneSql('entry.queue', 'entry.lane')}) is not false
)`

/** Sets `has_settings` and `lacks_lanes` for the writes of `changes`, and leaves the block `unordered` if they need an order. */
export const surveyWrites: string = `
  select standing.*, settings.*
  into last_version, is_calm, is_absent, has_settings, is_accounted
  from (${standingSql}) standing, (
    select bool_or(${isWithSettingsSql}) is true, bool_or(keep_slot or followed_until_ms is not null)
    from @.queues
    where id = any(changes.queues)
  ) settings;
  ${restartUnlessUsual}
  exit unordered when is_accounted or has_settings and changes.is_countable is null;
  -- A run that starts as running enters no lane, but a roster must not miss it.
  lacks_lanes := (changes.enters_lines or changes.started is not null) and (has_settings or not shares_lines);
  if changes.enters_lines and not lacks_lanes then
    lacks_lanes := changes.entries is null or ${lacksLanesSql};
  end if;`

/** Whether the offer's runs cannot simply be taken from the front of one lane. */
export const hasChoiceSql = 'cardinality(survey.lanes) > 1 or survey.lanes[1].is_waiting is true'

/** Sets `survey` for `offer`. The turns of another work's groups matter too. */
export const surveyLanes: string = `
  scope := offer.scope;
  select standing.*, awake.*, ${firstWakeSql('@.lanes')}, ${ofOfferSql('is_idle')}
  into last_version, is_calm, is_absent,
    survey.needs_order, survey.lanes, survey.paused_until_ms, survey.parked_until_ms, survey.is_idle
  from (${standingSql}) standing, (
    select count(*) > ${lanesMax} or bool_or(is_own and (is_limited or has_groups)) is true,
      coalesce(array_agg((queue, id, rank, floor, is_waiting, ${runsPerClaimMax})::@.due_lane) filter (where is_own), '{}'),
      max(paused_until_ms) filter (where is_own)
    from (
      select queue, lane.id, rank, floor, is_waiting, ${isInScopeSql('scope', 'lane')} as is_own, is_limited,
        greatest(paused_until_ms, held_until_ms) as paused_until_ms,
        is_grouped or (select true from @.lanes other where other.queue = lane.queue and other.is_grouped limit 1) as has_groups
      from @.lanes lane left join @.queues settings on settings.id = lane.queue
      where work_mark = offer.work_mark and wake_ms is null
      order by queue
      limit ${lanesMax + 1}
    ) listed
  ) awake;
  ${restartUnlessUsual}
  survey.is_simple := not survey.needs_order
    and not (${hasChoiceSql})
    and coalesce(survey.paused_until_ms, survey.parked_until_ms) is null;`

export const surveyRoutines = `
-- The grant serves roles that have rights only on the tables. A needless new stamp does no harm.
create sequence if not exists @.survey_stamp;
grant select, usage on @.survey_stamp to public;

-- The planner evaluates these. That is sound in a statement that names the table "system", since a plan does not outlive
-- the server, or that table's file.
create function @.planned_incarnation() returns text language plpgsql immutable as $$
begin
  return @.incarnation();
end $$;

-- A JavaScript number holds this, and its sum with the sequence.
create function @.first_stamp(system regclass) returns bigint language plpgsql immutable as $$
begin
  return hashtextextended(@.incarnation(), 0) >> 12;
end $$;
`
