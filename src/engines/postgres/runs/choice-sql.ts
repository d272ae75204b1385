/**
 * The choice of one queue's runs for a claim, by the rules at `Offer`.
 *
 * It merges the queue's lanes in a sorted *pool* of candidates. A head that leaves the pool is replaced by the next head of
 * its lane, and a run that is chosen by the next of its line. So the choice reads little more than it takes. A lane is *own*
 * if it is in the offer's scope. The lanes of other workers matter only in a queue with limits.
 */
import { isFullSql, isSpentSql } from './budgets-sql.ts'
import { behindOthersMs, descendantsSql, isInScopeSql, slotRanks, turnNameSql } from './lanes-sql.ts'

/** A choice that meets more blocked groups is cut short, so that it does not keep the runs' lock. They are parked then. */
const groupsMax = 512
/** The order of a turn is above every `order` of a run, and grows with the version and within a claim. */
const firstTurnSql = `${2 ** 53} + new_version * 4096`
/** A turn is this far ahead of the clocks at most. A waiting head with a later place is not due. */
const clockSkewMsMax = 1_000

const firstTurnName = turnNameSql('first.rank', 'first.line')
const addToPool = (candidate: string): string => `spot := width_bucket(${candidate}, pool);
        pool := pool[: spot] || ${candidate} || pool[spot + 1 :];`

/** Frees the heads whose rates admit a run again. */
const freeHeads = `
    for nth in 1 .. cardinality(lanes) loop
      continue when not lanes[nth].is_grouped;
      this := @.free_heads(lanes[nth], '-Infinity', clock_ms);
      lanes[nth] := this;
      continue when nth > own_count;
      wake_ms := least(wake_ms, (select h.wake_ms from @.heads h where lane = this.id and h.wake_ms > clock_ms
        and h.wake_ms < ${behindOthersMs} order by h.wake_ms limit 1));
    end loop;`

/** The first candidates of all lanes. Where runs take no turns, all that may be needed of a lane are read at once. */
const firstsSql = `array(
    select (l.rank, place_ms, place_order, age_ms, ordinal, key, group_id, l.ordinality, l.is_grouped)::@.candidate
      from unnest(lanes) with ordinality l, lateral (
        (select place_ms, place_order, age_ms, ordinal, key, group_id from @.heads h
          where l.is_grouped and lane = l.id and h.wake_ms is null and key is not null
            and (place_ms, place_order) >= (l.floor_ms, l.floor_order)
          order by place_ms, place_order, age_ms, ordinal, key limit 1)
        union all
        (select age_ms, ordinal, age_ms, ordinal, key, line from @.live_runs
          where not l.is_grouped and lane = l.id and line = '' and (age_ms, ordinal) >= (l.floor_ms, l.floor_order)
          order by age_ms, ordinal, key limit case when has_turns or l.is_waiting then 1 else wanted end)) firsts
      order by 1)`

const addNextHead = `
      select this.rank, place_ms, place_order, age_ms, ordinal, key, group_id, first.lane, true into behind from @.heads h
        where lane = this.id and h.wake_ms is null and key is not null
          and (place_ms, place_order, age_ms, ordinal, key) > (first.place_ms, first.place_order, first.age_ms, first.ordinal, first.key)
        order by place_ms, place_order, age_ms, ordinal, key limit 1;
      if found then
        ${addToPool('behind')}
      end if;`

/** Sets `budget` and `nth_group`. The runs without a group have no limits, and their turns are in the queue's budget. */
const findBudget = `
      nth_group := array_position(groups, first.line);
      if first.line = '' then
        budget := null;
      elsif nth_group is not null then
        budget := budgets[nth_group];
      else
        is_cut_short := cardinality(groups) - behind_count - whole.reserved >= ${groupsMax};
        exit when is_cut_short;
        budget := @.budget_of(settings, first.line, clock_ms);
        groups := groups || first.line;
        budgets := budgets || budget;
        nth_group := cardinality(groups);
      end if;`

/** A candidate that has come up before its group's turn goes back into the pool. */
const awaitTurn = `
      turn_order := turn_orders[array_position(turn_names, ${firstTurnName})];
      if turn_order is not null or first.line = '' then
        if turn_order is null and whole.group_id is null then whole := @.budget_of(settings, '', clock_ms); end if;
        behind := (first.rank, case when turn_order is null then whole.turns_ms[first.rank] else offer.now_ms end,
          coalesce(turn_order, whole.turn_orders[first.rank]), first.age_ms, first.ordinal, first.key, first.line, first.lane, false)::@.candidate;
        if (behind.place_ms, behind.place_order) > (first.place_ms, first.place_order) then
          ${addToPool('behind')}
          continue;
        end if;
      end if;`

/** Passes over the line unless its group admits a run. The first run of other workers takes a place in its group. */
const checkGroup = `
        if is_own and own_count < cardinality(lanes) then
          if budget.reserved = 0 and @.is_behind(first, lanes[own_count + 1 :], offer.now_ms) then
            budget.reserved := 1;
            budgets[nth_group] := budget;
          end if;
        end if;
        if ${isFullSql('budget', 'level < 0')} then
          if is_own and budget.reserved > 0 then overtakers := overtakers || first; end if;
          continue;
        elsif ${isSpentSql('budget')} then
          if is_own then wake_ms := least(wake_ms, @.rate_end(budget)); end if;
          -- This head cannot be parked, so a claim that is cut short would meet it again.
          behind_count := behind_count + budget.reserved;
          continue;
        elsif not is_own then
          budgets[nth_group].reserved := 1;
        end if;`

/** Counts an own run. If it gives a slot to descendants, they change their lanes, and the choice must begin again. */
const countRun = `
        interrupted := 0;
        kept := 0;
        if level < 0 or settings.keep_slot then
          select * into run from @.live_runs where key = first.key;
          interrupted := -(run.is_interrupted is true)::int;
          if settings.keep_slot then
            if not @.inherits_slot(run) then keepers := keepers || run.key; end if;
            kept := (run.key = any(keepers) is true)::int - (run.keeps_slot is true)::int;
            if kept <> 0 and exists (select from ${descendantsSql('run')} where below.queue = run.queue) then ancestor := run; end if;
          end if;
        end if;
        whole := @.with_claim(whole, interrupted, kept, clock_ms);
        if first.line <> '' then
          budget := @.with_claim(budget, interrupted, kept, clock_ms);
          budgets[nth_group] := budget;
        end if;`

/** Sends the group to the back. Only the turn of an own run is stored. */
const takeTurn = `
      turn_orders := coalesce(turn_orders[1], ${firstTurnSql}) + 1 || turn_orders;
      turn_names := ${firstTurnName} || turn_names;
      own_turn_names := case when first.lane <= own_count then turn_names[1] end || own_turn_names;`

/** The turns of the runs without a group are in the queue's tally. */
const keepTurnsOfUngrouped = `
    foreach level in array ranks loop
      turn_order := turn_orders[array_position(own_turn_names, ${turnNameSql('level', "''::bytea")})];
      continue when turn_order is null;
      if whole.group_id is null then whole := @.budget_of(settings, '', clock_ms); end if;
      whole.turns_ms[level] := offer.now_ms;
      whole.turn_orders[level] := turn_order;
      whole.is_changed := true;
    end loop;`

/** The next run gets the turn that its group has just taken, which saves it one pass through the pool. */
const addNextOfLine = `
      select this.rank, age_ms, ordinal, age_ms, ordinal, key, line, first.lane, false into behind from @.live_runs
        where lane = this.id and line = first.line and (age_ms, ordinal, key) > (first.age_ms, first.ordinal, first.key)
        order by age_ms, ordinal, key limit 1;
      if found then
        if has_turns and first.rank >= ${slotRanks} and behind.age_ms <= offer.now_ms then
          behind.place_ms := offer.now_ms;
          behind.place_order := turn_orders[1];
        end if;
        ${addToPool('behind')}
      end if;`

export const choiceRoutines: string = `
create function @.others_of(offer @.offer) returns @.scope[] language sql immutable
  return array(select other from jsonb_populate_recordset(null::@.scope, offer.others) other);

-- How many places under a queue's limits each scope may take.
create function @.places_of(scopes @.scope[], lanes @.lanes[]) returns float8[] language plpgsql as $$
declare other @.scope; places float8[];
begin
  foreach other in array scopes loop
    places := places || (select greatest(other.slots - count(*), case when other.has_only_routes or bool_or(run.queue = lanes[1].queue) then 0 else 1 end)
      from (select module, route, owner, case when is_exempt then '' else queue end as queue from @.live_runs where state = 'running') run
      where exists (select from unnest(lanes) l where ${isInScopeSql('other', 'l')})
        and (${isInScopeSql('other', 'run')} or run.module = other.module and run.owner = any(other.workers)));
  end loop;
  return places;
end $$;

-- Whether one of these lanes has a due run of the candidate's group that goes before it.
create function @.is_behind(first @.candidate, lanes @.lanes[], now_ms float8) returns bool language plpgsql as $$
begin
  return exists (select from unnest(lanes) l,
    lateral (select * from @.heads where queue = l.queue and group_id = first.line and lane = l.id order by version desc limit 1) head
    where head.key is not null and (not l.is_waiting or head.age_ms <= now_ms)
      and (l.rank, head.age_ms, head.ordinal, head.key) < (first.rank, first.age_ms, first.ordinal, first.key));
end $$;

-- The interrupted runs of a queue that are in none of these lanes, so no live worker takes them.
create function @.stranded_of(of_queue bytea, served @.lanes[]) returns int language plpgsql as $$
begin
  return (select count(*) from @.lanes l, lateral (select from @.live_runs where lane = l.id and is_interrupted offset 0) runs
    where l.queue = of_queue and l.rank < ${slotRanks} and l.id <> all(array(select id from unnest(served))));
end $$;

-- Chooses up to "wanted" runs. "lanes" begins with the own ones, and "has_rest" says that the queue has further lanes.
-- The columns of the result are:
-- - "keys", of which the "keepers" keep a slot, and the "ancestor" whose descendants must be reviewed;
-- - the budgets of the "whole" queue and of the groups that it has met;
-- - the named "groups" and the "ranks" of the chosen runs, and their new "turns";
-- - "floors", the first candidates of the lanes, in their order;
-- - "overtakers", the candidates that only an earlier run of other workers blocks;
-- - "wake_ms", when time alone may allow another run.
create function @.choose_runs(offer @.offer, settings @.queues, lanes @.lanes[], own_count int, has_groups bool, has_rest bool,
  wanted int, new_version bigint, clock_ms float8)
returns @.choice language plpgsql as $$
declare
  keys bytea[]; keepers bytea[]; ancestor @.live_runs; whole @.budget; budgets @.budget[];
  floors @.candidate[]; overtakers @.candidate[]; wake_ms float8; is_cut_short bool;
  has_turns bool := has_groups or own_count < cardinality(lanes);
  pool @.candidate[]; first @.candidate; behind @.candidate; spot int;
  this @.lanes; is_own bool; level int; run @.live_runs; interrupted int; kept int;
  groups bytea[]; nth_group int; budget @.budget; behind_count int; ignored_count int;
  turn_names bytea[]; turn_orders bigint[]; own_turn_names bytea[]; turn_order bigint; ranks int[]; delayed_ranks int[];
  others @.scope[]; places float8[]; taker int;
begin
  if settings.is_limited then
    if settings.has_group_limits or settings.group_rate_ms is not null then ${freeHeads}
    end if;
    whole := @.budget_of(settings, '', clock_ms);
    ignored_count := case when whole.interrupted > 0 then @.stranded_of(settings.id, lanes) else 0 end;
    behind_count := 0;
  end if;
  select ${firstsSql} into floors;
  pool := floors;
  while cardinality(pool) > 0 loop
    first := pool[1];
    pool := pool[2 :];
    this := lanes[first.lane];
    if first.lane > own_count then
      exit when not exists (select from unnest(pool) where lane <= own_count);
      if others is null then
        others := @.others_of(offer);
        places := @.places_of(others, lanes[own_count + 1 :]);
      end if;
      taker := (select min(ordinality) from unnest(others) with ordinality other
        where places[ordinality] >= 1 and ${isInScopeSql('other', 'this')});
      continue when taker is null;
    end if;
    if first.is_head then
      if not this.is_waiting or first.age_ms <= offer.now_ms or first.place_ms <= greatest(offer.now_ms, clock_ms) + ${clockSkewMsMax} then
        ${addNextHead}
      end if;
    end if;
    if this.is_waiting and first.age_ms > offer.now_ms then
      if first.lane <= own_count then wake_ms := least(wake_ms, first.age_ms); end if;
      if first.line = '' then delayed_ranks := delayed_ranks || first.rank; end if;
      continue;
    end if;

    -- A turn matters only beside another candidate of the same rank.
    if has_turns and first.rank >= ${slotRanks} and pool[1].rank = first.rank then ${awaitTurn}
    end if;
    if settings.is_limited then
      is_own := first.lane <= own_count;
      level := this.rank - ${slotRanks};
      exit when ${isFullSql('whole', 'level < 0', 'ignored_count')};
      if ${isSpentSql('whole')} then
        wake_ms := least(wake_ms, @.rate_end(whole));
        exit;
      end if;
      ${findBudget}
      if budget.concurrency is not null or budget.rate_ms is not null then ${checkGroup}
      end if;
      if not is_own then
        places[taker] := places[taker] - 1;
        whole.reserved := whole.reserved + 1;
        -- An interrupted run must not count twice.
        if level < 0 then ignored_count := ignored_count + 1; end if;
      else ${countRun}
        keys := keys || first.key;
      end if;
    else
      keys := keys || first.key;
      if first.line <> '' and first.line = any(groups) is not true then groups := groups || first.line; end if;
    end if;
    if first.rank = any(ranks) is not true then ranks := ranks || first.rank; end if;
    if has_turns and first.rank >= ${slotRanks} then ${takeTurn}
    end if;
    exit when cardinality(keys) = wanted or ancestor.id is not null;
    if has_turns or this.is_waiting then ${addNextOfLine}
    end if;
  end loop;
  -- These turns are stored only if a run may be left to wait for them.
  if has_groups and keys is not null and (has_rest or settings.is_limited or cardinality(keys) = wanted or ranks && delayed_ranks)
  then ${keepTurnsOfUngrouped}
  end if;
  return (keys, keepers, ancestor, whole, budgets, groups, ranks, (offer.now_ms, own_turn_names, turn_orders)::@.turns,
    floors, overtakers, wake_ms, is_cut_short)::@.choice;
end $$;
`
