/**
 * Where runs wait for a claim, and how writes keep that up to date.
 *
 * A *lane* has the runs of a queue that differ in nothing but their group and age: they have one module, route and *rank*
 * (whether they have a slot, and their priority), and are all ready or all waiting. A lane's row is rarely written. No
 * run or head is before its floor.
 *
 * A lane without groups is read straight from the index of the runs. In a grouped lane, each group has a *line* of runs and
 * a *head*, which names the first of them and the group's place. The head of an empty line has no key.
 *
 * A lane or a head with `wake_ms` is *parked*: no claim looks at it until that time, or until a write frees it.
 */
import { countsSql, isFullSql, isSpentSql } from './budgets-sql.ts'
import { nameBytesMax } from './tables-sql.ts'

/** The first bytes of a lane's id. A hash of the queue, the module and the route follows. */
export const laneBytes = { lacksSlot: 0, priority: 1, isWaiting: 2, isGrouped: 3 } as const
/** The rank of a run without a slot is this number plus its priority. */
export const slotRanks = 256
/** A head is parked until this time if an earlier run of other workers fills its group. See "blockers" in `claim-sql.ts`. */
export const behindOthersMs = '1e300::float8'
/** Below every `order`. */
export const orderMin: number = -(2 ** 53)

/** Whether the scope has the run or the lane. */
export function isInScopeSql(scope: string, row: string): string {
  return `(${row}.module = ${scope}.module and (${row}.queue = any(${scope}.queues)) = ${scope}.has_only_queues
    and (${row}.route = any(${scope}.routes)) = ${scope}.has_only_routes)`
}

/** Reads the settings of a queue into `settings`. A queue without a row has only its id. */
export function findSettings(queue: string): string {
  return `select * into settings from @.queues where id = ${queue};
  settings.id := ${queue};`
}

/** The live runs `below` whose key continues that of `run` after a "/". */
export function descendantsSql(run: string): string {
  const prefix = `(coalesce(${run}.long_key, ${run}.key) || '/'::bytea)`
  const start = `substring(${prefix}, 1, ${nameBytesMax})`
  return `(select * from @.live_runs where key >= ${start} and key <= ${start} || decode(repeat('ff', 33), 'hex')
    and position(${prefix} in coalesce(long_key, key)) = 1 order by key offset 0) below`
}

export const laneRoutines: string = `
-- Makes sure that claims find a run that was given a lane. The caller settles the run's group.
create function @.enter_lane(run @.live_runs, new_version bigint) returns @.lanes language plpgsql as $$
declare
  entered @.lanes;
  lane_queue bytea := case when run.is_exempt then '' else run.queue end;
begin
  select * into entered from @.lanes where queue = lane_queue and id = run.lane;
  if not found then
    insert into @.lanes values (new_version, run.age_ms, run.ordinal, null, run.work_mark,
        get_byte(run.lane, ${laneBytes.lacksSlot}) * ${slotRanks} + get_byte(run.lane, ${laneBytes.priority}),
        run.line <> '', run.state = 'waiting', lane_queue, run.lane, run.module, run.route)
      returning * into entered;
  elsif not entered.is_grouped and (run.age_ms, run.ordinal) < (entered.floor_ms, entered.floor_order) then
    update @.lanes set floor_ms = run.age_ms, floor_order = run.ordinal, wake_ms = null where queue = lane_queue and id = run.lane;
  elsif entered.wake_ms is not null and (not entered.is_waiting or run.age_ms < entered.wake_ms) then
    update @.lanes set wake_ms = null where queue = lane_queue and id = run.lane;
  end if;
  return entered;
end $$;

create function @.lower_floor(of_lane @.lanes, place_ms float8, place_order bigint) returns void language plpgsql as $$
begin
  update @.lanes set floor_ms = place_ms, floor_order = place_order
    where queue = of_lane.queue and id = of_lane.id and (place_ms, place_order) < (floor_ms, floor_order);
end $$;

-- Brings the heads of a named group up to date, parks them if its limits admit no run, and saves its tally.
-- "entered_ms" is the least age of the runs that have entered its lines.
create function @.settle_group(settings @.queues, grouped @.lanes[], budget @.budget, entered_ms float8, new_version bigint, clock_ms float8)
returns void language plpgsql as $$
declare each_lane @.lanes; old @.heads; new @.heads; level int; has_runs bool; ignored text;
begin
  budget.reserved := 0;
  foreach each_lane in array grouped loop
    select * into old from @.heads where queue = settings.id and group_id = budget.group_id and lane = each_lane.id
      order by version desc limit 1;
    continue when old.key is null and entered_ms is null;
    select old.version, age_ms, ordinal, age_ms, ordinal, null::float8, settings.id, line, lane, key into new from @.live_runs
      where lane = each_lane.id and line = budget.group_id
        and (age_ms, ordinal) >= (least(old.age_ms, entered_ms), case when entered_ms is null or entered_ms > old.age_ms then old.ordinal else ${orderMin} end)
      order by age_ms, ordinal, key limit 1;
    if found then
      has_runs := true;
      level := each_lane.rank - ${slotRanks};
      if budget.turns_ms[level] >= new.age_ms then
        new.place_ms := budget.turns_ms[level];
        new.place_order := budget.turn_orders[level];
      end if;
      if ${isFullSql('budget', 'level < 0')} then
        new.wake_ms := 'Infinity';
      elsif ${isSpentSql('budget')} then
        new.wake_ms := @.rate_end(budget);
      elsif (new.place_ms, new.place_order) < (each_lane.floor_ms, each_lane.floor_order) then
        ignored := @.lower_floor(each_lane, new.place_ms, new.place_order);
      end if;
    end if;
    continue when new = old or new.key is null and old.key is null;
    if old.version is null then
      new.version := new_version;
      insert into @.heads values (new.*);
    else
      update @.heads set version = new_version, place_ms = new.place_ms, place_order = new.place_order, age_ms = new.age_ms,
          ordinal = new.ordinal, wake_ms = new.wake_ms, key = new.key
        where queue = settings.id and group_id = budget.group_id and lane = each_lane.id and version = old.version;
    end if;
  end loop;
  if has_runs or budget.running + budget.interrupted + budget.kept > 0 then
    if not budget.is_changed and budget.forget_ms is null then return; end if;
    budget.forget_ms := null;
  else
    budget.forget_ms := greatest(clock_ms, budget.starts_ms[cardinality(budget.starts_ms)] + budget.rate_ms);
  end if;
  ignored := @.save_tally(settings.id, budget, new_version);
end $$;

-- Frees the heads of a lane that are parked until a time in this range.
create function @.free_heads(of_lane @.lanes, from_ms float8, until_ms float8) returns @.lanes language plpgsql as $$
declare first record;
begin
  with freed as (
    update @.heads set wake_ms = null where lane = of_lane.id and wake_ms between from_ms and until_ms returning place_ms, place_order)
  select * into first from freed order by place_ms, place_order limit 1;
  if (first.place_ms, first.place_order) < (of_lane.floor_ms, of_lane.floor_order) then
    perform @.lower_floor(of_lane, first.place_ms, first.place_order);
    of_lane.floor_ms := first.place_ms;
    of_lane.floor_order := first.place_order;
  end if;
  return of_lane;
end $$;

-- Applies the moves of runs to their tallies and heads. Returns the lanes in which a place may have become free.
create function @.apply_moves(moves @.move[], new_version bigint, clock_ms float8) returns @.lanes[] language plpgsql as $$
declare
  total record; settings @.queues; budget @.budget; ignored text;
  all_lanes @.lanes[]; grouped @.lanes[]; woken @.lanes[]; has_parked bool;
begin
  for total in
    select queue, counted as group_id, sum(running)::int as running, sum(interrupted)::int as interrupted, sum(kept)::int as kept,
      min(age_ms) as age_ms, bool_or(age_ms is null) as may_free
    from (select *, unnest(array['', nullif(group_id, '')]) as counted from unnest(moves)) doubled
    where counted is not null group by 1, 2 order by 1, 2
  loop
    if total.group_id = '' then
      ${findSettings('total.queue')}
      select array_agg(l), coalesce(array_agg(l) filter (where is_grouped), '{}'), bool_or(wake_ms is not null)
        into all_lanes, grouped, has_parked from @.lanes l where queue = settings.id;
      if settings.is_limited and total.may_free then
        woken := woken || all_lanes;
        if has_parked then update @.lanes set wake_ms = null where queue = settings.id; end if;
      end if;
      continue when (total.running, total.interrupted, total.kept) = (0, 0, 0);
    end if;
    budget := @.budget_of(settings, total.group_id, clock_ms);
    budget.running := budget.running + total.running;
    budget.interrupted := budget.interrupted + total.interrupted;
    budget.kept := budget.kept + total.kept;
    budget.is_changed := (total.running, total.interrupted, total.kept) <> (0, 0, 0);
    if total.group_id = '' then
      ignored := @.save_tally(settings.id, budget, new_version);
    else
      ignored := @.settle_group(settings, grouped, budget, total.age_ms, new_version, clock_ms);
    end if;
  end loop;
  return woken;
end $$;

-- Whether an ancestor of the run keeps a slot in its queue.
create function @.inherits_slot(run @.live_runs) returns bool language plpgsql as $$
declare whole bytea := coalesce(run.long_key, run.key); reached int := 0; step int; ancestor bytea;
begin
  loop
    step := position('/' in substring(whole, reached + 1));
    if step = 0 then return false; end if;
    reached := reached + step;
    ancestor := substring(whole, 1, reached - 1);
    if length(ancestor) > ${nameBytesMax} then ancestor := substring(ancestor, 1, ${nameBytesMax}) || sha256(ancestor); end if;
    if (select keeps_slot and queue = run.queue from @.live_runs where key = ancestor) then return true; end if;
  end loop;
end $$;

-- The lane of a run that is not exempt, by whether it has a slot now.
create function @.lane_of(run @.live_runs, keep_slot bool) returns bytea language plpgsql as $$
begin
  return set_byte(run.lane, ${laneBytes.lacksSlot}, case
    when run.is_interrupted then 0
    when keep_slot is not true then 1
    when run.keeps_slot or @.inherits_slot(run) then 0
    else 1 end);
end $$;

-- Moves a run to its other lane if it has gained or lost a slot.
create function @.review_slot(run @.live_runs, keep_slot bool, new_version bigint) returns @.move[] language plpgsql as $$
begin
  if run.lane is null or run.is_exempt or run.lane = @.lane_of(run, keep_slot) then return null; end if;
  run.lane := @.lane_of(run, keep_slot);
  update @.live_runs set lane = run.lane where key = run.key;
  perform @.enter_lane(run, new_version);
  return array[(run.queue, run.line, 0, 0, 0, null)::@.move, (run.queue, run.line, 0, 0, 0, run.age_ms)::@.move];
end $$;

-- Call this for the runs that have begun or ceased to keep a slot in a queue with "keep_slot".
create function @.review_descendants(ancestors @.live_runs[], new_version bigint) returns @.move[] language plpgsql as $$
declare ancestor @.live_runs; run @.live_runs; moves @.move[];
begin
  foreach ancestor in array ancestors loop
    for run in select * from ${descendantsSql('ancestor')} where below.queue = ancestor.queue loop
      moves := moves || @.review_slot(run, true, new_version);
    end loop;
  end loop;
  return moves;
end $$;

-- Counts the runs of a queue again, after it has gained or lost its limits or "keep_slot".
create function @.recount(settings @.queues, reviews_slots bool, new_version bigint, clock_ms float8) returns void language plpgsql as $$
declare moves @.move[];
begin
  update @.tallies set running = 0, interrupted = 0, kept = 0 where queue = settings.id and group_id = '';
  with reset as (
    update @.tallies set running = 0, interrupted = 0, kept = 0 where queue = settings.id and running + interrupted + kept > 0 returning *)
  select array_agg((queue, group_id, 0, 0, 0, null)::@.move) into moves from reset;
  moves := moves || array(select (queue, group_id, ${countsSql('run')}, null)::@.move from @.live_runs run
    where state in ('ready', 'running', 'waiting') and queue = settings.id and (state = 'running' or is_interrupted or keeps_slot) is true);
  if reviews_slots then
    moves := moves || array(select unnest(@.review_slot(run, settings.keep_slot, new_version)) from @.live_runs run
      where state in ('ready', 'waiting') and queue = settings.id and (keeps_slot or position('/' in coalesce(long_key, key)) > 0));
  end if;
  perform @.apply_moves(moves, new_version, clock_ms);
end $$;
`
