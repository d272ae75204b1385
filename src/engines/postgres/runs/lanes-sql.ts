/**
 * Where runs wait for a claim, and how writes keep that up to date.
 *
 * A *lane* has the runs of a queue that differ in nothing but their group and age: they have one module, route and
 * *rank* (whether they have a slot, and their priority), and are all ready or all waiting. A lane's row is rarely
 * written. No run or head is before its floor. A lane of `src/run-store/claims/lines.ts` is wider: it has all ranks and states.
 *
 * A lane without groups is read straight from the index of the runs. In a grouped lane, each group has a *line* of runs
 * and a *head*, which names the first of them and the group's place. The head of an empty line has no age. Each head
 * with an age has the latest turn of its group at its rank.
 *
 * Ages, turns and places are bytes that compare in the order of a claim. An *age* is a run's due time, the byte 00, its
 * order and its key. A *turn* is a claim's time, the byte ff, its version and a counter. A *place* is the age, preceded
 * by the turn if that is later.
 *
 * A lane or a head with `wake_ms` is *parked*: no claim looks at it until that time, or until a write frees it. A lane
 * whose `version` lies ahead is in its *grace*: until then it is neither parked nor deleted, though a roster
 * (`rosters-sql.ts`) may defer it.
 */
import { countsSql, isFullSql, isSpentSql } from './budgets-sql.ts'
import { candidateBlocksSql, findLanes, fromLaneSql, isLaneSql, passedBlocksMax, withLanesOf } from './dead-rows-sql.ts'
import { lenderPrefix } from './tables-sql.ts'

/** The first bytes of a lane's id. A hash of the queue, the module and the route follows. */
export const laneBytes = { lacksSlot: 0, priority: 1, isWaiting: 2, isGrouped: 3 } as const
/** The rank of a run without a slot is this number plus its priority. */
export const slotRanks = 256
/**
 * A head is parked until this time if an earlier run of other workers fills its group. See "blockers" in
 * `claim-sql.ts`.
 */
export const behindOthersMs = '1e300::float8'

/** The floor of a lane's parked heads is raised after this many versions. */
const versionsPerWakeFloor = 64

/** Whether the scope has the run or the lane. */
export function isInScopeSql(scope: string, row: string): string {
  return `(${row}.module = ${scope}.module and (${row}.queue = any(${scope}.queues)) = ${scope}.has_only_queues
    and (${row}.route = any(${scope}.routes)) = ${scope}.has_only_routes)`
}

/** Reads the settings of a queue into `settings`. A queue without a row has only its id. */
export function findSettings(queue: string): string {
  return `
    select * into settings from @.queues where id = ${queue};
    settings.id := ${queue};`
}

/** The live runs `borrower` in the queue of `run` that have it as their lender. */
export function borrowersSql(run: string): string {
  return `(select * from @.live_runs where flag = '${lenderPrefix}' || encode(${run}.key, 'hex') order by key offset 0) borrower
    where borrower.queue = ${run}.queue`
}

export function laneHashSql(id: string): string {
  return `substring(${id}, ${Object.keys(laneBytes).length + 1})`
}

/** The current row of a head, with its `ctid`. */
export function headSql(lane: string, group: string): string {
  return `
    select ctid, lane, group_id, age, turn, due_ms, wake_ms, version
    from @.heads
    where group_id = ${group} and lane = ${lane}.id
    order by version desc
    limit 1`
}

/** The bytes of an age before its key. A floor has only these, so that it keeps no key of a run that was erased. */
export const ageHeadBytes = 17
/** The bytes of a turn before its version. */
const turnTimeBytes = 9

export function floorSql(place: string): string {
  return `substring(${place}, 1, ${ageHeadBytes})`
}

/** Whether claims would miss a run that enters the lane as it is: the run is below the floor, or due before the lane wakes. */
export function mustOpenLaneSql(lane: string, run: string): string {
  return `(not ${lane}.is_grouped and ${run}.age < ${lane}.floor
    or ${lane}.wake_ms is not null and (not ${lane}.is_waiting or ${run}.due_ms < ${lane}.wake_ms))`
}

export function placeSql(turn: string, age: string): string {
  return `greatest(${age}, ${turn} || ${age})`
}

/**
 * The place of a head that is written with `new_version`. That of a delayed run is written again at each turn of its
 * group, and no floor can pass it. So its place gets an ending that puts it before its own dead rows. The zeros keep it
 * before the longer keys.
 */
function headPlaceSql(turn: string, age: string, isWaiting: string): string {
  return `${placeSql(turn, age)} || case when ${isWaiting} then int8send(0) || int8send(-new_version) else '' end`
}

export function turnNameSql(rank: string, group: string): string {
  return `(int4send(${rank}) || ${group})`
}

/**
 * The turn that a claim has given a group, if any. `turn_names` has its turns, the latest first, which begin with
 * `turn_head`.
 */
export function newTurnSql(rank: string, group: string): string {
  return `(turn_head || int4send(cardinality(turn_names) - array_position(turn_names, ${turnNameSql(rank, group)})))`
}

/** Until when the limits of `budget` park a head. */
const parkedUntilSql = (hasSlot: string): string =>
  `case when ${isFullSql('budget', hasSlot)} then 'Infinity' when ${isSpentSql('budget')} then @.rate_end(budget) end`

/** The heads that the oldest of the `runs` of each line become, with their groups' latest turns at their ranks. */
const newHeadsSql = (lanes: string): string => `
  select run.*, own.ctid as row_id, latest.turn, ${headPlaceSql('latest.turn', 'run.age', 'entered.is_waiting')} as place
  from (
    select distinct on (line) line, age, due_ms from unnest(runs) where lane = entered.id order by line, age
  ) run
  left join lateral (${headSql('entered', 'run.line')}) own on true
  left join lateral (
    select turn
    from (
      select own.turn
      union all
      select head.turn
      from ${lanes} lane, lateral (${headSql('lane', 'run.line')}) head
      where lane.queue = entered.queue and lane.rank = entered.rank and lane.is_grouped and lane.id <> entered.id
    ) turns
    where turn is not null
    order by substring(turn, ${turnTimeBytes + 1}) desc
    limit 1
  ) latest on true
  where (own.age < run.age) is not true`

const writeNewHeads = withLanesOf(
  'entered.queue',
  (lanes) => `
    with fresh as materialized (${newHeadsSql(lanes)}),
    updated as (
      update @.heads head
      set version = new_version, due_ms = fresh.due_ms, wake_ms = null, age = fresh.age, turn = fresh.turn, place = fresh.place
      from fresh
      where head.ctid = fresh.row_id
    ),
    inserted as (
      insert into @.heads select new_version, due_ms, null, line, entered.id, age, turn, place from fresh where row_id is null
    )
    select array(select line from fresh), (select place from fresh where place < entered.floor order by place limit 1)
    into groups, lowered_place;`,
)

const updateHeads = withLanesOf(
  'of_queue',
  (lanes) => `
    with settled as (
      update @.heads head
      set version = new_version,
        age = first.age,
        due_ms = coalesce(first.due_ms, clock_ms),
        turn = due.turn,
        place = ${headPlaceSql('due.turn', 'first.age', 'due.is_waiting')},
        wake_ms = case when first.age is not null then due.wake_ms end
      from (
        select lane.floor, lane.is_waiting, old.ctid as row_id, old.lane, old.group_id, old.age,
          coalesce(${newTurnSql('lane.rank', 'old.group_id')}, old.turn) as turn,
          case when lane.rank < ${slotRanks} then slot_wakes_ms[nth] else wakes_ms[nth] end as wake_ms
        from (
          select floor, is_waiting, queue, id, rank, generate_subscripts(groups, 1) as nth
          from ${lanes} lane
          where queue = of_queue and is_grouped and (rank = any(ranks)) is not false
        ) lane,
          lateral (${headSql('lane', 'groups[nth]')}) old
        where old.age is not null
        offset 0
      ) due
      left join lateral (
        select age, due_ms
        from @.live_runs
        where lane = due.lane and line = due.group_id and age >= due.age
        order by age
        limit 1
      ) first on true
      where head.ctid = due.row_id
        and (head.age, head.turn, head.wake_ms) is distinct from (first.age, due.turn, due.wake_ms)
      returning head.group_id, head.wake_ms, head.lane, head.place, due.floor
    )
    select array(select group_id from settled where wake_ms is not null),
      array(select array[lane, place] from settled where wake_ms is null and place < floor)
    into parked, lowered;`,
)

const freeMarkers = withLanesOf(
  'settings.id',
  (lanes) => `
    update @.heads
    set wake_ms = null
    where ctid = any(array(
      select marker.ctid
      from ${lanes} lane, lateral (${headSql('lane', "''")}) marker
      where lane.queue = settings.id and lane.is_grouped and marker.wake_ms >= clock_ms
    ));`,
)

/** One worker is woken for each module and route. If it fills up, it wakes another. */
const wakeLanes = `
  ${findLanes('settings.id')}
  foreach each_lane in array queue_lanes loop
    if each_lane.wake_ms is not null then
      update @.lanes set wake_ms = null where ${isLaneSql('settings.id', 'each_lane.id')};
    end if;
    has_blockers := has_blockers or each_lane.blockers is not null;
    continue when ${laneHashSql('each_lane.id')} = any(hashes);
    hashes := hashes || ${laneHashSql('each_lane.id')};
    woken := woken || each_lane;
  end loop;`

/** Ends matter only to heads that are parked. A move that frees nothing matters only if the heads must be parked. */
const applyTotal = `
  total := totals[nth];
  budget := budgets[nth];
  was_blocked := has_blockers or budget.may_have_parked and ${isFullSql('budget', 'false')};
  if total.running <> 0 or total.interrupted <> 0 or total.kept <> 0 then
    budget.running := budget.running + total.running;
    budget.interrupted := budget.interrupted + total.interrupted;
    budget.kept := budget.kept + total.kept;
    budget.is_changed := true;
    budgets[nth] := budget;
  end if;
  if have_only_ends[nth] then
    continue when was_blocked;
  else
    continue when total.may_free or ${isFullSql('budget', 'false')} or ${isSpentSql('budget')};
  end if;
  unaffected := unaffected || budget.group_id;`

export const laneRoutines: string = `
-- Makes sure that claims find a run that was given a lane. A run with a group also needs "enter_lines".
create function @.enter_lane(run @.live_runs, new_version bigint) returns @.lanes language plpgsql as $$
declare
  entered @.lanes;
begin
  select *
  into entered
  ${fromLaneSql("case when run.is_exempt then '' else run.queue end", 'run.lane')};
  if not found then
    insert into @.lanes
    values (
      new_version + @.grace_of(case when run.is_exempt then '' else run.queue end, run.lane), null, run.work_mark,
      get_byte(run.lane, ${laneBytes.lacksSlot}) * ${slotRanks} + get_byte(run.lane, ${laneBytes.priority}),
      run.line <> '', run.state = 'waiting', case when run.is_exempt then '' else run.queue end, run.lane, run.module,
      run.route, ${floorSql('run.age')}
    )
    returning *
    into entered;
  elsif ${mustOpenLaneSql('entered', 'run')} then
    update @.lanes
    set floor = case when is_grouped then floor else least(floor, ${floorSql('run.age')}) end, wake_ms = null
    where ${isLaneSql('entered.queue', 'run.lane')};
  end if;
  return entered;
end $$;

create function @.lower_floor(of_queue bytea, of_lane bytea, place bytea) returns void language plpgsql as $$
begin
  update @.lanes set floor = ${floorSql('place')} where ${isLaneSql('of_queue', 'of_lane')} and place < floor;
end $$;

-- The place of a lane's first run, or of its first head that is not parked.
create function @.first_place(of_lane @.lanes) returns bytea language plpgsql stable as $$
begin
  if of_lane.is_grouped then
    return (
      select place from @.heads where lane = of_lane.id and wake_ms is null and place >= of_lane.floor order by place limit 1
    );
  end if;
  return (select age from @.live_runs where lane = of_lane.id and line = '' and age >= of_lane.floor order by age limit 1);
end $$;

create function @.has_runs(of_lane @.lanes) returns bool language plpgsql stable as $$
begin
  if @.first_place(of_lane) is not null then
    return true;
  elsif not of_lane.is_grouped then
    return false;
  end if;
  perform from @.heads where lane = of_lane.id and wake_ms is not null and age is not null order by wake_ms desc limit 1;
  return found;
end $$;

-- Raises the floors above which dead rows cost more than the lanes' own rows, which have taken "lane_blocks" to read.
-- The floor of an empty lane goes to the top, and its next run lowers it.
create function @.raise_floors(lanes @.lanes[], lane_blocks bigint) returns void language plpgsql as $$
declare
  each_lane @.lanes;
  blocks bigint;
  new_floor bytea;
begin
  foreach each_lane in array lanes loop
    blocks := ${candidateBlocksSql};
    new_floor := coalesce(${floorSql('@.first_place(each_lane)')}, decode('ff', 'hex'));
    if ${candidateBlocksSql} - blocks > ${passedBlocksMax} + lane_blocks / cardinality(lanes)
      and new_floor > each_lane.floor
    then
      update @.lanes set floor = new_floor where ${isLaneSql('each_lane.queue', 'each_lane.id')};
    end if;
  end loop;
end $$;

-- Makes those of the runs that have entered this lane the heads of their lines, unless older runs are. Returns their
-- groups. These heads are not parked then.
create function @.enter_lines(runs @.live_runs[], entered @.lanes, new_version bigint, out groups bytea[])
language plpgsql as $$
declare
  lowered_place bytea;
begin
  ${writeNewHeads}
  if lowered_place is not null then
    perform @.lower_floor(entered.queue, entered.id, lowered_place);
  end if;
end $$;

-- Brings the heads of these groups up to date after runs have left their lines. "ranks" narrows the lanes unless it is
-- null. The arrays of times park the heads of each group: those of runs with a slot, and the others. Returns the groups
-- of the heads that it has written as parked.
create function @.settle_heads(
  of_queue bytea, groups bytea[], ranks int[], turn_head bytea, turn_names bytea[], slot_wakes_ms float8[],
  wakes_ms float8[], new_version bigint, clock_ms float8, out parked bytea[]
) language plpgsql as $$
declare
  lowered bytea[];
  lane_and_place bytea[];
begin
  ${updateHeads}
  if lowered <> '{}' then
    foreach lane_and_place slice 1 in array lowered loop
      perform @.lower_floor(of_queue, lane_and_place[1], lane_and_place[2]);
    end loop;
  end if;
end $$;

-- Settles the heads of the named groups, and saves the tallies. A head is parked if the limits admit no run. The heads of
-- "unaffected" groups stay as they are, and so do those of other "ranks" than any that are given.
--
-- A claim that "is_full" has left other groups waiting, which go first. It does not park the groups that it has served,
-- since their runs have usually ended when their turn comes again. Otherwise the claim that meets them does.
create function @.settle_groups(
  settings @.queues, budgets @.budget[], unaffected bytea[], is_full bool, ranks int[], turn_head bytea,
  turn_names bytea[], new_version bigint, clock_ms float8
) returns void language plpgsql as $$
declare
  budget @.budget;
  groups bytea[];
  slot_wakes_ms float8[];
  wakes_ms float8[];
  parked bytea[];
  changed @.budget[];
  forget_ms float8;
  may_have_parked bool;
  ignored text;
begin
  foreach budget in array budgets loop
    continue when budget.group_id = '' or budget.group_id = any(unaffected);
    groups := groups || budget.group_id;
    continue when is_full and budget.is_changed;
    budget.reserved := 0;
    slot_wakes_ms[cardinality(groups)] := ${parkedUntilSql('true')};
    wakes_ms[cardinality(groups)] := ${parkedUntilSql('false')};
  end loop;
  if groups is not null then
    if 'Infinity' > any(wakes_ms) or 'Infinity' > any(slot_wakes_ms) then
      -- After the clock was set back, a head may be parked below the floor of "free_due_heads".
      ${freeMarkers}
    end if;
    parked := @.settle_heads(settings.id, groups, ranks, turn_head, turn_names, slot_wakes_ms, wakes_ms, new_version, clock_ms);
  end if;
  foreach budget in array budgets loop
    forget_ms := case
      when budget.running + budget.interrupted + budget.kept = 0 and budget.group_id <> ''
        then greatest(clock_ms, budget.starts_ms[cardinality(budget.starts_ms)] + budget.rate_ms)
    end;
    may_have_parked := (
      budget.group_id = any(parked)
      or budget.may_have_parked and (
        ranks is not null or budget.group_id = any(unaffected) or wakes_ms[array_position(groups, budget.group_id)] is not null
      )
    ) is true;
    if budget.is_changed
      or budget.version is not null
        and (forget_ms > coalesce(budget.forget_ms, 0) or may_have_parked and not budget.may_have_parked)
    then
      budget.forget_ms := forget_ms;
      budget.may_have_parked := may_have_parked;
      changed := changed || budget;
    end if;
  end loop;
  if changed is not null then
    ignored := @.save_tallies(settings.id, changed, new_version);
  end if;
end $$;

-- Frees the heads of a lane that are parked until a time in this range.
create function @.free_heads(of_lane @.lanes, from_ms float8, until_ms float8) returns void language plpgsql as $$
declare
  first bytea;
begin
  with freed as (
    update @.heads set wake_ms = null where lane = of_lane.id and wake_ms between from_ms and until_ms returning place
  )
  select place
  into first
  from freed
  order by place
  limit 1;
  if first < of_lane.floor then
    perform @.lower_floor(of_lane.queue, of_lane.id, first);
  end if;
end $$;

-- Frees the heads whose time has come. The head of the empty group has no line, and serves as their floor: all others
-- are parked until at least a millisecond after it. If it was freed or tidied away, the search begins at the bottom.
create function @.free_due_heads(of_lane @.lanes, new_version bigint, clock_ms float8)
returns void language plpgsql as $$
declare
  marker record;
begin
  select * into marker from (${headSql('of_lane', "''")}) latest;
  perform @.free_heads(of_lane, coalesce(marker.wake_ms + 1, '-Infinity'), clock_ms);
  if marker.version is null then
    insert into @.heads values (new_version, clock_ms, clock_ms - 1, '', of_lane.id);
  elsif (marker.wake_ms < clock_ms and marker.version > new_version - ${versionsPerWakeFloor}) is not true then
    update @.heads set version = new_version, wake_ms = clock_ms - 1 where ctid = marker.ctid;
  end if;
end $$;

-- Applies the moves of runs to their tallies and heads. Returns the lanes in which a place may have become free.
create function @.apply_moves(moves @.move[], new_version bigint, clock_ms float8)
returns @.lanes[] language plpgsql as $$
declare
  groups bytea[];
  totals @.move[];
  have_only_ends bool[];
  total @.move;
  settings @.queues;
  budgets @.budget[];
  budget @.budget;
  was_blocked bool;
  unaffected bytea[];
  queue_lanes @.lanes[];
  each_lane @.lanes;
  hashes bytea[];
  woken @.lanes[];
  has_blockers bool;
  ignored text;
begin
  for groups, totals, have_only_ends in
    select array_agg(counted), array_agg(summed), array_agg(has_only_ends)
    from (
      select queue, counted, bool_and(running < 0) as has_only_ends,
        (queue, counted, sum(running), sum(interrupted), sum(kept), bool_or(may_free))::@.move as summed
      from (select *, unnest(array['', nullif(group_id, '')]) as counted from unnest(moves)) doubled
      where counted is not null
      group by queue, counted
    ) of_group
    group by queue
  loop
    total := totals[array_position(groups, '')];
    ${findSettings('total.queue')}
    if settings.is_limited and total.may_free then
      ${wakeLanes}
    end if;
    budgets := @.budgets_of(settings, groups, clock_ms);
    unaffected := null;
    for nth in 1 .. cardinality(groups) loop
      ${applyTotal}
    end loop;
    ignored := @.settle_groups(settings, budgets, unaffected, false, null, null, null, new_version, clock_ms);
  end loop;
  return woken;
end $$;

-- Whether the run's lender keeps a slot in its queue.
create function @.borrows_slot(run @.live_runs) returns bool language plpgsql as $$
declare
  lender bytea;
begin
  if starts_with(run.flag, '${lenderPrefix}') is not true then
    return false;
  end if;
  lender := decode(substring(run.flag, ${lenderPrefix.length + 1}), 'hex');
  return (select keeps_slot and queue = run.queue from @.live_runs where key = lender) is true;
end $$;

-- The lane of a run that is not exempt, by whether it has a slot now.
create function @.lane_of(run @.live_runs, keep_slot bool) returns bytea language plpgsql as $$
begin
  return set_byte(
    run.lane, ${laneBytes.lacksSlot},
    case
      when run.is_interrupted then 0
      when keep_slot is not true then 1
      when run.keeps_slot or @.borrows_slot(run) then 0
      else 1
    end
  );
end $$;

-- Moves a run to its other lane if it has gained or lost a slot.
create function @.review_slot(run @.live_runs, keep_slot bool, new_version bigint)
returns @.move[] language plpgsql as $$
declare
  entered @.lanes;
begin
  if run.lane is null or run.is_exempt or run.lane = @.lane_of(run, keep_slot) then
    return null;
  end if;
  run.lane := @.lane_of(run, keep_slot);
  update @.live_runs set lane = run.lane where key = run.key;
  entered := @.enter_lane(run, new_version);
  if entered.is_grouped then
    perform @.enter_lines(array[run], entered, new_version);
  end if;
  return array[(run.queue, run.line, 0, 0, 0, true)::@.move];
end $$;

-- Call this for the runs that have begun or ceased to keep a slot in a queue with "keep_slot".
create function @.review_borrowers(lenders @.live_runs[], new_version bigint)
returns @.move[] language plpgsql as $$
declare
  lender @.live_runs;
  run @.live_runs;
  moves @.move[];
begin
  foreach lender in array lenders loop
    for run in select * from ${borrowersSql('lender')} loop
      moves := moves || @.review_slot(run, true, new_version);
    end loop;
  end loop;
  return moves;
end $$;

-- Counts the runs of a queue again, after it has gained or lost its limits or "keep_slot".
create function @.recount(settings @.queues, reviews_slots bool, new_version bigint, clock_ms float8)
returns void language plpgsql as $$
declare
  moves @.move[];
begin
  update @.tallies set running = 0, interrupted = 0, kept = 0 where queue = settings.id and group_id = '';
  with reset as (
    update @.tallies
    set running = 0, interrupted = 0, kept = 0
    where queue = settings.id and running + interrupted + kept > 0
    returning *
  )
  select array_agg((queue, group_id, 0, 0, 0, true)::@.move)
  into moves
  from reset;
  moves := moves || array(
    select (queue, group_id, ${countsSql('run')}, true)::@.move
    from (
      select * from @.live_runs where state = 'running' and queue = settings.id
      union all
      select *
      from @.live_runs
      where state in ('ready', 'waiting') and queue = settings.id and (is_interrupted or keeps_slot) is true
    ) run
  );
  if reviews_slots then
    moves := moves || array(
      select unnest(@.review_slot(run, settings.keep_slot, new_version))
      from @.live_runs run
      where state in ('ready', 'waiting')
        and queue = settings.id
        and (keeps_slot or flag is not null or get_byte(lane, ${laneBytes.lacksSlot}) = 0)
    );
  end if;
  perform @.apply_moves(moves, new_version, clock_ms);
end $$;
`
