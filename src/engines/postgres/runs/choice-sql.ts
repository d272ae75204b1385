/**
 * The choice of one queue's runs for a claim, by the rules at `Offer`.
 *
 * It merges the queue's lanes in a sorted *pool* of candidates. A head that leaves the pool is replaced by the next
 * heads of its lane, and a run that is chosen by the next of its line. So the choice reads little more than it takes. A
 * lane is *own* if it is in the offer's scope. The lanes of other workers matter only in a queue with limits or groups.
 */
import { budgetOfSql, countClaim, isFullSql, isSpentSql } from './budgets-sql.ts'
import {
  candidateBlocksSql,
  findLanes,
  isLaneSql,
  laneBlocksSql,
  passedBlocksMax,
  recentBlocks,
  withLanesOf,
} from './dead-rows-sql.ts'
import {
  ageHeadBytes,
  behindOthersMs,
  borrowersSql,
  headSql,
  isInScopeSql,
  laneBytes,
  newTurnSql,
  placeSql,
  slotRanks,
  turnNameSql,
} from './lanes-sql.ts'

/** A choice that meets more blocked groups is cut short, so that it does not keep the lines' lock. They are parked then. */
const groupsMax = 512

const wholeBudgetSql = budgetOfSql('settings', "''")
const firstKeySql = `substring(first.age, ${ageHeadBytes + 1})`
const dueMsSql = 'case when first.due_ms is not null then due_ms end'
const addBehindToPool = `
  spot := width_bucket(behind, pool);
  pool := pool[: spot] || behind || pool[spot + 1 :];`

const addPageToPool = `
  if pool[1] < page[cardinality(page)] then
    pool := array(select unnest(pool || page) order by 1);
  else
    pool := page || pool;
  end if;`

/** The subquery runs once at most, and is cheaper to prepare than the search itself. */
const mattersSql = `lane.queue = of_queue and (
  ${isInScopeSql('scope', 'lane')}
    or settings.is_limited
    or (select @.has_groups(of_queue))
)`

/** The first candidate of each lane. */
const firstsSql = (lanes: string): string => `array(
  select (
    lane.rank, place, age, group_id, lane.id, case when lane.is_waiting then due_ms end,
    ${isInScopeSql('scope', 'lane')}, lane.is_grouped, true, false
  )::@.candidate
  from ${lanes} lane,
    lateral (
      (
        select place, age, group_id, due_ms
        from @.heads head
        where lane.is_grouped and lane = lane.id and head.wake_ms is null and place >= lane.floor
        order by place
        limit 1
      )
      union all
      (
        select age, age, line, due_ms
        from @.live_runs
        where not lane.is_grouped and lane = lane.id and line = '' and age >= lane.floor
        order by age
        limit 1
      )
    ) firsts
  where ${mattersSql}
  order by lane.rank, place
)`

/** Sets `floors`, and spares the next claim the dead rows that this one had to pass. */
const findFirsts = `
  lane_blocks := ${laneBlocksSql};
  candidate_blocks := ${candidateBlocksSql};
  ${withLanesOf('of_queue', (lanes) => `floors := ${firstsSql(lanes)};`)}
  if ${candidateBlocksSql} - candidate_blocks
    > ${passedBlocksMax + recentBlocks} + cardinality(floors) + ${laneBlocksSql} - lane_blocks
  then
    lane_blocks := ${laneBlocksSql} - lane_blocks;
    perform @.raise_floors(array(select lane from unnest(@.lanes_of(of_queue)) lane where ${mattersSql}), lane_blocks);
  end if;`

/** A single lane of ready runs, without groups or limits, needs no merge and gives no turns. Most queues have no more. */
const chooseFromPlainLane = `
  keys := array[${firstKeySql}];
  if wanted > 1 then
    keys := keys || array(
      select substring(age, ${ageHeadBytes + 1})
      from @.live_runs
      where lane = first.lane and line = '' and age > first.age
      order by age
      limit wanted - 1
    );
  end if;`

/** `rest` has the queue's lanes that are not own, and `served` those of them that other workers take. */
const prepareLimits = `
  ${findLanes('of_queue')}
  foreach each_lane in array queue_lanes loop
    if not ${isInScopeSql('scope', 'each_lane')} then
      rest := rest || each_lane;
    elsif each_lane.blockers is not null then
      blocked := blocked || each_lane;
    end if;
  end loop;
  if rest is not null or blocked is not null then
    served := @.served_lanes(offer, blocked, rest);
  end if;
  if settings.has_group_limits or settings.group_rate_ms is not null then
    retry_ms := @.free_rated_heads(queue_lanes, scope, effects.version + 1, clock_ms);
  end if;
  whole := ${wholeBudgetSql};
  ignored_count := case
    when whole.interrupted > 0 or whole.concurrency = 1 and whole.kept > 0
      then @.stranded_of(rest, served, whole.concurrency = 1)
    else 0
  end;
  behind_count := 0;
  takers := '{}';`

/**
 * Passes over the lane unless one of the other workers has a place for its run. Counting their runs is costly, so it is
 * put off: a full queue has no place to leave, and `places_of` grants the first place of an idle one.
 */
const findTaker = `
  is_left := true;
  continue when served is null or first.due_ms > greatest(offer.now_ms, clock_ms);
  exit when not exists (select from unnest(pool || taken) where is_own);
  exit when ${isFullSql('whole', 'true')};
  others := coalesce(others, @.others_of(offer));
  taker := @.taker_of(first.lane, served, others, places, takers);
  continue when taker is null;
  if places is null and (whole.running > 0 or taker = any(takers) or others[taker].has_only_routes) then
    places := @.places_of(effects, others, served);
    taker := @.taker_of(first.lane, served, others, places, takers);
    continue when taker is null;
  end if;`

/**
 * A claim usually takes one run from each head of an own lane of ready runs, so it reads as many at once, with their
 * budgets. The pages grow while it passes over blocked groups.
 */
const addNextHeads = `
  page_size := case
    when first.is_own and first.due_ms is null
      then greatest(wanted - coalesce(cardinality(keys), 0), cardinality(groups) - coalesce(cardinality(keys), 0))
    else 1
  end;
  select array_agg((first.rank, place, age, group_id, lane, ${dueMsSql}, first.is_own, true, true, true)::@.candidate),
    first.line || array_agg(group_id)
  into page, paged_groups
  from (select * from @.heads where lane = first.lane and wake_ms is null and place > first.place order by place limit page_size) head;
  if cardinality(page) = page_size then
    behind := page[page_size];
    behind.has_next := false;
    page[page_size] := behind;
  end if;
  ${addPageToPool}
  if settings.is_limited then
    paged_budgets := @.budgets_of(settings, paged_groups, clock_ms);
  end if;`

/** Sets `budget` and `nth_group`. The runs without a group have no limits, and their turns are in the queue's budget. */
const findBudget = `
  nth_group := array_position(groups, first.line);
  if first.line = '' then
    budget := null;
  elsif nth_group is not null then
    budget := budgets[nth_group];
  else
    if cardinality(groups) - behind_count - whole.reserved >= ${groupsMax} then
      retry_ms := '-Infinity';
      exit;
    end if;
    budget := paged_budgets[array_position(paged_groups, first.line)];
    if budget.group_id is null then
      budget := ${budgetOfSql('settings', 'first.line')};
    end if;
    groups := groups || first.line;
    budgets := budgets || budget;
    nth_group := cardinality(groups);
  end if;`

/** A candidate that has come up before its group's turn goes back into the pool. */
const awaitTurn = `
  its_turn := ${newTurnSql('first.rank', 'first.line')};
  if its_turn is null and first.line = '' then
    if whole.group_id is null then
      whole := ${wholeBudgetSql};
    end if;
    its_turn := whole.turns[first.rank];
  end if;
  if its_turn || first.age > first.place then
    behind := (
      first.rank, its_turn || first.age, first.age, first.line, first.lane, first.due_ms, first.is_own, false, true,
      false
    )::@.candidate;
    ${addBehindToPool}
    continue;
  end if;`

/** Passes over the line unless its group admits a run. The first run of other workers takes a place in its group. */
const checkGroup = `
  if first.is_own and served is not null then
    if budget.reserved = 0 and @.is_behind(first, served, offer.now_ms) then
      budget.reserved := 1;
      budgets[nth_group] := budget;
    end if;
  end if;
  if ${isFullSql('budget', 'has_slot')} then
    if first.is_own and budget.reserved > 0 then
      overtakers := overtakers || first;
    end if;
    continue;
  elsif ${isSpentSql('budget')} then
    if first.is_own then
      retry_ms := least(retry_ms, @.rate_end(budget));
    end if;
    -- This head cannot be parked, so a claim that is cut short would meet it again.
    behind_count := behind_count + budget.reserved;
    continue;
  elsif not first.is_own then
    budgets[nth_group].reserved := 1;
  end if;`

/**
 * Counts an own run. If it gives a slot to borrowers, they change their lanes, and the choice must begin again. So it must
 * if the run is in the wrong lane, because an older row has a slot only for its key.
 */
const countRun = `
  interrupted := 0;
  kept := 0;
  if has_slot or settings.keep_slot then
    slot := @.slot_of(${firstKeySql}, settings.keep_slot);
    lender := slot.lender;
    exit when slot.lacks_slot;
    interrupted := slot.interrupted;
    kept := slot.kept;
    if slot.is_keeper then
      keepers := keepers || ${firstKeySql};
    end if;
  end if;
  ${countClaim('whole')}
  if first.line <> '' then
    ${countClaim('budget')}
    budgets[nth_group] := budget;
    -- The rest of the line need not be read if it would be passed over.
    first.is_last := first.is_last and (served is null and ${isFullSql('budget', 'has_slot')}) is not true;
  end if;`

/** Leaves the loop, or passes over the line, unless the limits admit the candidate. */
const checkLimits = `
  has_slot := first.rank < ${slotRanks};
  exit when ${isFullSql('whole', 'has_slot', 'ignored_count')};
  if ${isSpentSql('whole')} then
    retry_ms := least(retry_ms, @.rate_end(whole));
    exit;
  end if;
  ${findBudget}
  if budget.concurrency is not null or budget.rate_ms is not null then
    ${checkGroup}
  end if;
  if first.is_own then
    ${countRun}
  else
    takers := takers || taker;
    whole.reserved := whole.reserved + 1;
    -- An interrupted run must not count twice.
    if has_slot and (first.due_ms is null or whole.concurrency = 1) then
      ignored_count := ignored_count + 1;
    end if;
  end if;
  -- Only the turn of an own run is stored.
  if not has_slot then
    own_turn_names := case when first.is_own then ${turnNameSql('first.rank', 'first.line')} end || own_turn_names;
  end if;`

/**
 * The next run gets the turn that its group has just taken, which saves it one pass through the pool. Where no other
 * group competes, all that may be needed of the line is read at once.
 */
const addNextOfLine = `
  if is_contested or not first.is_own then
    select age, due_ms
    into next_age, next_due_ms
    from @.live_runs
    where lane = first.lane and line = first.line and age > first.age
    order by age
    limit 1;
    if found then
      behind := (
        first.rank,
        ${placeSql(`case when is_contested then ${newTurnSql('first.rank', 'first.line')} end`, 'next_age')},
        next_age, first.line, first.lane, case when first.due_ms is not null then next_due_ms end, first.is_own,
        false, true, false
      )::@.candidate;
      ${addBehindToPool}
    end if;
  else
    page := array(
      select (first.rank, age, age, line, lane, ${dueMsSql}, true, false, false, false)::@.candidate
      from @.live_runs
      where lane = first.lane and line = first.line and age > first.age
      order by age
      limit wanted - cardinality(keys)
    );
    ${addPageToPool}
  end if;`

/** The turns of the runs without a group are in the queue's tally. They matter only beside groups. */
const keepTurnsOfUngrouped = `
  foreach level in array ranks loop
    its_turn := ${newTurnSql('level', "''::bytea")};
    continue when its_turn is null;
    continue when settings.is_limited is not true
      and not exists (select from unnest(floors) where rank = level and is_head);
    if whole.group_id is null then
      whole := ${wholeBudgetSql};
    end if;
    whole.turns[level] := its_turn;
    whole.is_changed := true;
  end loop;`

export const choiceRoutines: string = `
create function @.others_of(offer @.offer) returns @.scope[] language sql immutable
  return array(select other from pg_catalog.jsonb_populate_recordset(null::@.scope, offer.others::jsonb) other);

create function @.has_groups(of_queue bytea) returns bool language plpgsql stable as $$
begin
  ${withLanesOf('of_queue', (lanes) => `return exists (select from ${lanes} lane where queue = of_queue and is_grouped);`)}
end $$;

-- How many places under a queue's limits each scope may take.
create function @.places_of(effects @.run_effects, scopes @.scope[], lanes @.lanes[], out places float8[])
language plpgsql as $$
declare
  other @.scope;
  row_ids tid[];
begin
  foreach other in array scopes loop
    if not exists (select from unnest(lanes) lane where ${isInScopeSql('other', 'lane')}) then
      places := places || 0::float8;
      continue;
    end if;
    row_ids := @.running_rows(effects, other.module);
    places := places || (
      select greatest(
        other.slots - count(*),
        case when other.has_only_routes or bool_or(run.queue = lanes[1].queue) then 0 else 1 end
      )
      from (
        select module, route, owner, case when is_exempt then '' else queue end as queue
        from @.live_runs
        where ctid = any(row_ids)
      ) run
      where ${isInScopeSql('other', 'run')} or run.owner = any(other.workers)
    );
  end loop;
end $$;

-- The position of the first of the other scopes that takes the lane, and has a place if "places" were counted. "takers"
-- has a scope's position once for each place that it was left.
create function @.taker_of(of_lane bytea, served @.lanes[], others @.scope[], places float8[], takers int[])
returns int language plpgsql as $$
begin
  return (
    select min(ordinality)
    from unnest(served) lane, unnest(others) with ordinality other
    where lane.id = of_lane
      and (places is null or places[ordinality] >= 1 + cardinality(array_positions(takers, ordinality::int)))
      and ${isInScopeSql('other', 'lane')}
  );
end $$;

-- What the claim of a run adds to the interrupted and the kept runs, and whether the run keeps a slot from then on.
-- "lender" is the run itself if that changes the lanes of its borrowers, or if it "lacks_slot" although its lane has one.
create function @.slot_of(
  of_key bytea, keep_slot bool, out interrupted int, out kept int, out is_keeper bool, out lacks_slot bool,
  out lender @.live_runs
) language plpgsql as $$
declare
  run @.live_runs;
begin
  select * into run from @.live_runs where key = of_key;
  interrupted := -(run.is_interrupted is true and run.state = 'ready')::int;
  kept := -(run.is_interrupted is true and run.state = 'waiting')::int;
  if keep_slot then
    is_keeper := not @.borrows_slot(run);
    kept := is_keeper::int - (run.keeps_slot is true)::int;
    lacks_slot := is_keeper and (run.keeps_slot or run.is_interrupted) is not true
      and get_byte(run.lane, ${laneBytes.lacksSlot}) = 0;
    if lacks_slot or kept <> 0 and exists (select from ${borrowersSql('run')}) then
      lender := run;
    end if;
  end if;
end $$;

-- Frees the heads whose rates admit a run again. Returns when the next head of an own lane will be freed.
create function @.free_rated_heads(queue_lanes @.lanes[], scope @.scope, new_version bigint, clock_ms float8)
returns float8 language plpgsql as $$
declare
  each_lane @.lanes;
  retry_ms float8;
begin
  foreach each_lane in array queue_lanes loop
    continue when not each_lane.is_grouped;
    perform @.free_due_heads(each_lane, new_version, clock_ms);
    continue when not ${isInScopeSql('scope', 'each_lane')};
    retry_ms := least(
      retry_ms,
      (
        select wake_ms
        from @.heads
        where lane = each_lane.id and wake_ms > clock_ms and wake_ms < ${behindOthersMs}
        order by wake_ms
        limit 1
      )
    );
  end loop;
  return retry_ms;
end $$;

-- Whether one of these lanes has a due run of the candidate's group that goes before it.
create function @.is_behind(first @.candidate, lanes @.lanes[], now_ms float8) returns bool language plpgsql as $$
begin
  return exists (
    select from unnest(lanes) lane, lateral (${headSql('lane', 'first.line')}) head
    where head.age is not null
      and (not lane.is_waiting or head.due_ms <= now_ms)
      and (lane.rank, head.age) < (first.rank, first.age)
  );
end $$;

-- Those of a queue's other lanes that some worker takes. It frees the heads of the own "blocked" lanes that are parked
-- behind any further lane.
create function @.served_lanes(offer @.offer, blocked @.lanes[], rest @.lanes[]) returns @.lanes[] language plpgsql as $$
declare
  served @.lanes[];
  ids bytea[];
  freed @.lanes;
begin
  select array_agg(lane), coalesce(array_agg(id), '{}')
  into served, ids
  from unnest(rest) lane
  where exists (select from unnest(@.others_of(offer)) other where ${isInScopeSql('other', 'lane')});
  foreach freed in array coalesce(blocked, '{}') loop
    continue when freed.blockers <@ ids;
    update @.lanes set blockers = null where ${isLaneSql('freed.queue', 'freed.id')};
    perform @.free_heads(freed, ${behindOthersMs}, ${behindOthersMs});
  end loop;
  return served;
end $$;

-- Counts the interrupted runs in those of the lanes that no live worker takes.
create function @.stranded_of(rest @.lanes[], served @.lanes[], counts_backoffs bool) returns int language plpgsql as $$
begin
  return (
    select count(*)
    from unnest(rest) lane, lateral (select from @.live_runs where lane = lane.id and is_interrupted offset 0) runs
    where lane.rank < ${slotRanks}
      and (counts_backoffs or not lane.is_waiting)
      and lane.id <> all(array(select id from unnest(served)))
  );
end $$;

-- Chooses up to "wanted" runs of a queue, and changes none of them. It finds:
-- - "keys", of which the "keepers" keep a slot, and the "lender" whose borrowers must be reviewed;
-- - the "budgets" of the groups that it has met, and that of the "whole" queue;
-- - the named "groups" and the "ranks" of the chosen runs, and their new turns ("turn_head" and "turn_names");
-- - "floors", the first candidates of the lanes;
-- - the "rest" of the lanes, which are not own, and those of them that are "served" by other workers;
-- - "overtakers", the candidates that only an earlier run of other workers blocks;
-- - "retry_ms", when time alone may allow another run, or -Infinity if the choice was cut short.
-- A rank is contested if a named group has a candidate in it.
create function @.choose_runs(
  effects @.run_effects, offer @.offer, scope @.scope, of_queue bytea, settings @.queues, wanted int,
  clock_ms float8,
  out keys bytea[], out keepers bytea[], out lender @.live_runs, out budgets @.budget[], out whole @.budget,
  out groups bytea[], out ranks int[], out turn_head bytea, out turn_names bytea[], out floors @.candidate[],
  out rest @.lanes[], out served @.lanes[], out overtakers @.candidate[], out retry_ms float8
) language plpgsql as $$
declare
  pool @.candidate[];
  first @.candidate;
  taken @.candidate[];
  page @.candidate[];
  behind @.candidate;
  spot int;
  next_age bytea;
  next_due_ms float8;
  level int;
  is_contested bool;
  its_turn bytea;
  own_turn_names bytea[];
  is_left bool;
  queue_lanes @.lanes[];
  blocked @.lanes[];
  each_lane @.lanes;
  has_slot bool;
  slot record;
  interrupted int;
  kept int;
  nth_group int;
  budget @.budget;
  page_size int;
  paged_groups bytea[];
  paged_budgets @.budget[];
  behind_count int;
  ignored_count int;
  others @.scope[];
  places float8[];
  taker int;
  takers int[];
  lane_blocks bigint;
  candidate_blocks bigint;
begin
  if greatest(settings.paused_until_ms, settings.held_until_ms) > offer.now_ms then
    perform from @.lanes lane where queue = of_queue and ${isInScopeSql('scope', 'lane')} and @.has_runs(lane) limit 1;
    if found then
      retry_ms := greatest(settings.paused_until_ms, settings.held_until_ms);
    end if;
    return;
  end if;
  if settings.is_limited then
    ${prepareLimits}
  end if;
  ${findFirsts}
  if cardinality(floors) = 0 then
    return;
  end if;
  if cardinality(floors) = 1 and settings.is_limited is not true then
    first := floors[1];
    if first.is_own and not first.is_head and first.due_ms is null then
      ${chooseFromPlainLane}
      return;
    end if;
  end if;
  pool := floors;
  turn_head := offer.now || int8send(effects.version + 1);
  loop
    -- The next runs of the groups that have had their turn are needed only when no other group is left.
    if taken is not null
      and (
        is_contested and ranks[1] >= ${slotRanks} and pool[1].rank = ranks[1] and pool[1].place < turn_head
      ) is not true
    then
      foreach first in array taken loop
        ${addNextOfLine}
      end loop;
      taken := null;
    end if;
    exit when cardinality(pool) = 0;
    first := pool[1];
    pool := pool[2 :];
    if not first.is_own then
      ${findTaker}
    end if;
    -- A head behind one that is not due is not due either, or has its turn from a clock that is ahead, and waits for it.
    if first.is_head and not first.has_next and (first.due_ms > greatest(offer.now_ms, clock_ms)) is not true then
      ${addNextHeads}
    end if;
    if first.due_ms > offer.now_ms then
      if first.is_own then
        retry_ms := least(retry_ms, first.due_ms);
      end if;
      is_left := is_left or first.line = '';
      continue;
    end if;
    if first.rank is distinct from ranks[1] then
      ranks := first.rank || ranks;
      is_contested := first.is_head;
      if not is_contested and pool[1].rank = first.rank then
        is_contested := exists (select from unnest(pool) where rank = first.rank and is_head);
      end if;
    end if;

    if is_contested and (taken is not null or pool[1].rank = first.rank) then
      ${awaitTurn}
    end if;
    if settings.is_limited then
      ${checkLimits}
    elsif first.is_head and first.line = any(groups) is not true then
      groups := groups || first.line;
    end if;
    if first.is_own then
      keys := keys || ${firstKeySql};
    end if;
    if first.rank >= ${slotRanks} then
      turn_names := ${turnNameSql('first.rank', 'first.line')} || turn_names;
    end if;
    exit when cardinality(keys) = wanted or lender.id is not null;
    if first.is_last then
      taken := taken || first;
    end if;
  end loop;
  -- These turns are stored only if a run may be left to wait for them.
  if keys is not null and (is_left or settings.is_limited or cardinality(keys) = wanted) then
    turn_names := coalesce(own_turn_names, turn_names);
    ${keepTurnsOfUngrouped}
  elsif own_turn_names is not null then
    turn_names := null;
  end if;
end $$;
`
