/**
 * Rosters replace two searches of a claim that an old snapshot makes slow.
 *
 * A *roster* belongs to one work. A *lane roster* lists the queues and routes that may give a run, and from when. A *run
 * roster* lists the keys of the running runs. A roster may list too much, but never too little, so it does not change
 * which runs a claim takes.
 *
 * A claim begins a roster when it meets many dead rows. Until then, no job writes one. While the sequence `rosters_began`
 * has a time, every request is ordered and keeps all rosters complete. The first claim after `lifeMs` ends them, since
 * only a search shows that the snapshot is gone.
 *
 * A roster is a row of `tallies`, so that it is tidied away with those, and no role needs a new right:
 * - `turns` has the entries, and is null if they became too large;
 * - `forget_ms` is when the rosters began, and the other times count from it;
 * - `start_counts` has the time of each lane, or null if that is due;
 * - `interrupted` is when such a time was last set;
 * - `kept` is how many runs it may list before those that have ended are removed.
 */
import { asOwner } from '../system/commit-order-sql.ts'
import { clockMsSql } from '../system/settings-sql.ts'
import { candidateBlocksSql, deadEntriesMax, returnedSql } from './dead-rows-sql.ts'
import { isInScopeSql } from './lanes-sql.ts'
import { refuseReader } from './versions-sql.ts'

/** Each change rewrites the whole roster. A work that needs a larger one goes without. */
export const rosterEntriesMax = 512
export const rosterBytesMax = 65_536
/** Several lanes may share an entry. */
export const listedLanesMax: number = 8 * rosterEntriesMax
/** Rosters must end before `recordsKeptMs`, after which their rows are tidied away. */
const lifeMs = 112_000
/** Without rosters, a claim looks for dead rows at one in so many versions. It is a prime, since a job takes several. */
const versionsPerReview = 31
const reviewedLanesMax = 64
/** A work gets a run roster if the search for running runs reads more than this many blocks, and some for each run. */
const searchedBlocksMax = 24
const blocksPerRun = 4
/** A run roster may grow by half and by this many keys before ended runs are removed. */
const endedRunsMax = 8

/** No text has this byte. */
const separatorSql = "decode('ff', 'hex')"
const beginMsSql = "pg_sequence_last_value('@.rosters_began'::regclass)"
const rostersIdSql = `${separatorSql} || int8send(${beginMsSql})`
const reviewedEntriesSql = `(${returnedSql('@.lanes_work_mark_queue_idx')} + ${returnedSql('@.idle_offers_pkey')})`

export const hasRostersSql: string = `(${beginMsSql} > 0)`
export const isReviewDueSql = (version: string): string => `${version} % ${versionsPerReview} = 0`

const entryOfSql = (queue: string): string => `${queue} || ${separatorSql} || route`
/** The entries of `roster`, which is the lane roster of `scope`. */
const entriesSql = `(
  select name, wait_ms, scope.module,
    substring(name, 1, position(${separatorSql} in name) - 1) as queue,
    substring(name, position(${separatorSql} in name) + 1) as route
  from unnest(roster.turns, roster.start_counts) listed(name, wait_ms)
) entry`
const waitMsSql = (untilMs: string): string =>
  `case when ${untilMs} > roster.forget_ms then floor(least(${untilMs} - roster.forget_ms, ${lifeMs}))::int end`
const noteClock = `roster.interrupted := greatest(roster.interrupted, ${waitMsSql('clock_ms')});`

/** Sets `pending` and `parked_until_ms`. The roster has no lane that waits beyond its end, so a worker must return then. */
export const readRoster: string = `
  select coalesce(array_agg(distinct queue order by queue) filter (where is_due), '{}'),
    roster.forget_ms + least(min(wait_ms) filter (where not is_due), ${lifeMs})
  into pending, parked_until_ms
  from ${entriesSql},
    lateral (select (roster.forget_ms + wait_ms > greatest(offer.now_ms, clock_ms)) is not true as is_due) due
  where ${isInScopeSql('scope', 'entry')};`

/** The caller has the lines' lock, and has written the `changes`. */
export const enrolChanges: string = `
  if ${hasRostersSql} then
    perform @.enrol_puts(effects, changes.started || changes.changed);
  end if;`

const sharedRoutines = `
create sequence if not exists @.rosters_began minvalue 0;
grant select on @.rosters_began to public;

-- The result has no version if the work has no such roster.
create function @.roster_of(kind bytea, of_module bytea) returns @.tallies language plpgsql as $$
declare
  roster @.tallies;
begin
  if ${hasRostersSql} then
    select *
    into roster
    from @.tallies
    where queue = ${rostersIdSql} and group_id = kind || sha256(of_module)
    order by version desc
    limit 1;
    if not found then
      roster := (null, ${beginMsSql}, 0, 0, 0, ${rostersIdSql}, kind || sha256(of_module), null, null, null, false)::@.tallies;
    end if;
  end if;
  return roster;
end $$;

create function @.save_roster(effects @.run_effects, roster @.tallies) returns @.tallies language plpgsql as $$
begin
  if cardinality(roster.turns) > ${rosterEntriesMax} or pg_column_size(roster.turns) > ${rosterBytesMax} then
    roster.turns := null;
    roster.start_counts := null;
  end if;
  delete from @.tallies where queue = roster.queue and group_id = roster.group_id and version = roster.version;
  roster.version := greatest(roster.version + 1, effects.version);
  insert into @.tallies values (roster.*);
  return roster;
end $$;

-- Begins the rosters unless there are some, or ends them. A rollback does not undo that, and need not: a roster that is
-- missing is begun again.
create function @.keep_rosters(is_wanted bool) returns void ${asOwner} as $$
begin
  ${refuseReader}
  if is_wanted <> (${hasRostersSql} is true) then
    perform setval('@.rosters_began', case when is_wanted then (${clockMsSql})::bigint else 0 end);
  end if;
end $$;

create function @.enrol_puts(effects @.run_effects, puts @.live_runs[]) returns void language plpgsql as $$
begin
  perform @.enrol_lanes(effects, module, array_agg(${entryOfSql("case when is_exempt then '' else queue end")}))
  from unnest(puts)
  where lane is not null
  group by module;
  perform @.enrol_runs(effects, module, array_agg(key)) from unnest(puts) where state = 'running' group by module;
end $$;
`

const ofLanes = `
-- The first search marks the dead entries that no snapshot needs, so only the second counts.
create function @.has_dead_rows(of_work int) returns bool language plpgsql as $$
declare
  entries bigint;
  live_count int;
begin
  for search in 1 .. 2 loop
    entries := ${reviewedEntriesSql};
    perform from @.lanes where work_mark = of_work and wake_ms is null order by queue limit ${reviewedLanesMax};
    get diagnostics live_count = row_count;
    live_count := live_count + (select count(*) from @.idle_offers where work_mark = of_work);
    if (${reviewedEntriesSql} - entries - live_count > ${deadEntriesMax}) is not true then
      return false;
    end if;
  end loop;
  return true;
end $$;

-- Finds or begins the roster that serves the offer, if any. It ends the rosters if their time is up, or the clock was
-- set back, since their times may then be too late.
create function @.lane_roster(effects @.run_effects, offer @.offer, clock_ms float8, out roster @.tallies)
language plpgsql as $$
begin
  roster := @.roster_of('lanes', (offer.scope).module);
  if clock_ms < roster.forget_ms + roster.interrupted or clock_ms >= roster.forget_ms + ${lifeMs} then
    perform @.keep_rosters(false);
    roster := null;
  end if;
  if roster.version is null and @.has_dead_rows(offer.work_mark) then
    perform @.keep_rosters(true);
    roster := @.roster_of('lanes', (offer.scope).module);
    select coalesce(array_agg(${entryOfSql('queue')}), '{}'), array_agg(${waitMsSql('wake_ms')})
    into roster.turns, roster.start_counts
    from (
      select queue, route, min(coalesce(wake_ms, 0)) as wake_ms, count(*) as lane_count
      from (
        select * from @.lanes lane where work_mark = offer.work_mark and wake_ms is null and @.has_runs(lane)
        union all
        select * from @.lanes where work_mark = offer.work_mark and wake_ms < roster.forget_ms + ${lifeMs}
        limit ${listedLanesMax}
      ) lane
      group by queue, route
    ) entry
    having coalesce(sum(lane_count), 0) < ${listedLanesMax};
    ${noteClock}
    roster := @.save_roster(effects, roster);
  end if;
  if greatest(offer.now_ms, clock_ms) >= roster.forget_ms + ${lifeMs} then
    roster := null;
  end if;
end $$;

-- Makes the next claim look at these entries. Every write that may let a run begin earlier must lead here.
create function @.enrol_lanes(effects @.run_effects, of_module bytea, names bytea[]) returns void language plpgsql as $$
declare
  roster @.tallies := @.roster_of('lanes', of_module);
begin
  if roster.turns is null
    or names <@ array(select name from unnest(roster.turns, roster.start_counts) entry(name, wait_ms) where wait_ms is null)
  then
    return;
  end if;
  select array_agg(name), array_agg(wait_ms)
  into roster.turns, roster.start_counts
  from (
    select name, wait_ms from unnest(roster.turns, roster.start_counts) entry(name, wait_ms) where name <> all(names)
    union
    select unnest(names), null
  ) entry;
  perform @.save_roster(effects, roster);
end $$;

create function @.enrol_woken(effects @.run_effects, lanes @.lanes[]) returns void language plpgsql as $$
begin
  perform @.enrol_lanes(effects, module, array_agg(${entryOfSql('queue')})) from unnest(lanes) group by module;
end $$;

-- Parks the scope's lanes of a queue in the roster, which has no grace.
create function @.defer_lanes(effects @.run_effects, scope @.scope, of_queue bytea, until_ms float8, clock_ms float8)
returns void language plpgsql as $$
declare
  roster @.tallies := @.roster_of('lanes', scope.module);
begin
  if roster.turns is null then
    return;
  end if;
  select coalesce(array_agg(name), '{}'), array_agg(wait_ms)
  into roster.turns, roster.start_counts
  from (
    select name,
      case when queue = of_queue and ${isInScopeSql('scope', 'entry')} then ${waitMsSql('until_ms')} else wait_ms end
    from ${entriesSql}
  ) deferred(name, wait_ms)
  where wait_ms is distinct from ${lifeMs};
  ${noteClock}
  perform @.save_roster(effects, roster);
end $$;
`

/** The rows of the runs of `roster` that are still running. The limit keeps the planner from the index of states. */
const listedRunsSql = `unnest(roster.turns) listed,
    lateral (select ctid, key, state, module from @.live_runs where key = listed limit 1) run
  where state = 'running' and module = of_module`

const ofRuns = `
-- Finds the rows of a work's running runs. As in "has_dead_rows", only a second search shows an old snapshot.
create function @.running_rows(effects @.run_effects, of_module bytea, out row_ids tid[]) language plpgsql as $$
declare
  roster @.tallies := @.roster_of('runs', of_module);
  blocks bigint;
  running_count int;
begin
  if roster.turns is not null then
    row_ids := array(select ctid from ${listedRunsSql});
    return;
  end if;
  for search in 1 .. 2 loop
    blocks := ${candidateBlocksSql};
    select array_agg(ctid) filter (where module = of_module), count(*)
    into row_ids, running_count
    from @.live_runs
    where state = 'running';
    blocks := ${candidateBlocksSql} - blocks;
    if roster.version is not null or blocks <= ${searchedBlocksMax} + ${blocksPerRun} * running_count then
      return;
    end if;
  end loop;
  perform @.keep_rosters(true);
  roster := @.roster_of('runs', of_module);
  roster.turns := array(select key from @.live_runs where ctid = any(row_ids));
  perform @.save_roster(effects, roster);
end $$;

-- Every write that makes a run running must lead here.
create function @.enrol_runs(effects @.run_effects, of_module bytea, keys bytea[]) returns void language plpgsql as $$
declare
  roster @.tallies := @.roster_of('runs', of_module);
begin
  if roster.turns is null or keys <@ roster.turns then
    return;
  end if;
  roster.turns := array(select distinct unnest(roster.turns || keys));
  if cardinality(roster.turns) > roster.kept then
    roster.turns := array(select key from ${listedRunsSql});
    roster.kept := least(cardinality(roster.turns) * 3 / 2 + ${endedRunsMax}, ${rosterEntriesMax});
  end if;
  perform @.save_roster(effects, roster);
end $$;
`

export const rosterRoutines: string = sharedRoutines + ofLanes + ofRuns
