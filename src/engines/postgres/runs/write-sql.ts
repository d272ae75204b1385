/**
 * The writes of runs: starts, steps, ends and removals.
 *
 * A round is a check of its conditions, and a statement for each table that it writes. An unordered request joins those
 * that it needs into one statement, which is kept only if every write concerns only its own rows. Otherwise
 * `change_runs` executes them one by one, sorts out refused writes, and keeps the counts of limits.
 */
import { clockMsSql } from '../system/settings-sql.ts'
import { countsSql } from './budgets-sql.ts'
import { isLaneSql } from './dead-rows-sql.ts'
import { findSettings } from './lanes-sql.ts'
import { endingHash } from './run-wake-hashes.ts'
import { enrolChanges, hasRostersSql } from './rosters-sql.ts'
import { nextVersionSql, putColumns } from './tables-sql.ts'
import { areIdsUnsetSql } from './versions-sql.ts'

const putNames = Object.keys(putColumns)
const valueOf = (name: string, version = 'new_version'): string => (name === 'version' ? version : `put.${name}`)
const rowsOf = (source: string, id = 'ids[put.id]', version?: string): string =>
  `select ${id}, put.mark, put.key, put.long_key, ${putNames.map((name) => valueOf(name, version)).join(', ')} from ${source} put`
const isLive = (run: string): string => `${run}.state = any('{ready,running,waiting}')`
const standingOf = (run: string): string =>
  `(${run}.state, ${run}.queue, ${run}.group_id, ${run}.keeps_slot, ${run}.is_exempt)`

const storedIn = (table: string): string =>
  `select id, version, state, owner, queue from ${table} where key = given.key`

const hasChangedSql = (part: string, runId: string): string =>
  `${part}.version <> coalesce((select version from @.run_parts where run = ${runId} and name = ${part}.name), 0)`

/** Whether a row of `queues` has limits, or a reader of its endings. */
export const isWithSettingsSql = 'is_limited or followed_until_ms is not null'
/** Null unless one of the queues has such settings. */
export const hasSettingsSql = (queues: string): string =>
  `(select true from @.queues where id = any(${queues}) and (${isWithSettingsSql}) limit 1)`

/** A check that leaves out a search is cheaper to prepare, and passes no write that would have needed it. */
interface Searches {
  /** Without it, a write passes only if its run is live. */
  readonly ofEnded: boolean
  /** Without it, a write passes only if it expects no part. */
  readonly ofParts: boolean
}

const partsHaveChangedSql = `given.if_parts is not null and ${hasChangedSql('given.if_parts[1]', 'stored.id')}
      or (cardinality(given.if_parts) > 1) is true and @.have_parts_changed(stored.id, given.if_parts)`

/**
 * The id of each write's run. It is 0 if a condition fails. It is negated if the write is *accounted*: it may change
 * more than its own rows, or must first remove some.
 */
const checkedIdsSql = (hasSettings: string, { ofEnded, ofParts }: Searches): string => `array(
  select coalesce(stored.id, ${ofEnded ? "nextval('@.run_ids')" : 0}) * case
    when given.if_version <> coalesce(stored.version, 0)
      or given.needs_run and stored.id is null
      or given.if_owner is not null and (stored.state = 'running' and stored.owner = given.if_owner) is not true
      or given.if_never_staged and pg_sequence_last_value('@.staged_position_seq') is not null
      or ${ofParts ? partsHaveChangedSql : 'given.if_parts is not null'}
      then 0
    when ${hasSettings}
      or stored.state <> 'running'
      or stored.queue <> all(changes.queues)
      or given.removes
      or given.replaces_input
      then -1
    else 1
  end
  from unnest(changes.writes) given
  left join lateral (
    ${storedIn('@.live_runs')} ${ofEnded ? `union all ${storedIn('@.ended_runs')} limit 1` : 'offset 0'}
  ) stored on true
)`

/** Reads `checkedIdsSql` into `failed` and `accounted`. */
const sortOutWrites = `
  writes := changes.writes;
  for nth in 1 .. cardinality(ids) loop
    if ids[nth] = 0 then
      failed := failed || writes[nth].transaction;
    elsif ids[nth] < 0 then
      ids[nth] := -ids[nth];
      accounted := accounted || nth;
    end if;
  end loop;`

const executedOf = (rows: string, position: string): string =>
  `changes.${rows} := (select array_agg(given) from unnest(changes.${rows}) given where ${position} <> all(refused));`

const dropRefusedWrites = `
  refused := array(
    select ordinality from unnest(changes.writes) with ordinality where transaction = any(failed || lost)
  );
  accounted := (select array_agg(position) from unnest(accounted) position where position <> all(refused));
  ${['started', 'changed', 'ended'].map((rows) => executedOf(rows, 'id')).join('\n    ')}
  ${['inputs', 'parts', 'deleted_parts'].map((rows) => executedOf(rows, 'run')).join('\n    ')}
  changes.ended_keys := array(select key from unnest(changes.ended));
  if num_nonnulls(changes.started, changes.changed, changes.ended, changes.parts, changes.deleted_parts) = 0
    and not exists (select from unnest(accounted) position where changes.writes[position].removes)
  then
    changes.marks := null;
  end if;`

/**
 * Makes way for `new`, which is null if the run is removed. A run that continues after its end returns to the live
 * runs.
 */
const removeOldRows = `
  if write.removes or write.replaces_input then
    delete from @.run_inputs where run = old.id;
  end if;
  if write.removes then
    piece_used := @.remove_parts(old.id, coalesce(piece_used, 0));
    delete from @.live_runs where key = old.key;
  end if;
  if not ${isLive('old')} then
    delete from @.ended_runs where key = old.key;
    if ${isLive('new')} then
      insert into @.live_runs values (old.*);
    end if;
  end if;`

const leavingMoveSql = (run: string): string => `(${run}.queue, ${run}.group_id, ${countsSql(run, -1)}, true)::@.move`

/** Takes `old` out of its queue's counts and lines. */
const leaveQueue = `
  if old.queue is distinct from settings.id then
    ${findSettings('old.queue')}
  end if;
  if settings.is_limited or old.line <> '' then
    moves := moves || ${leavingMoveSql('old')};
  end if;
  if old.lane is not null then
    -- The lane may be parked until a time that only this run has needed.
    update @.lanes
    set wake_ms = null
    where ${isLaneSql("case when old.is_exempt then '' else old.queue end", 'old.lane')}
      and nullif(wake_ms, 'Infinity') is not null;
  end if;
  if settings.keep_slot and old.keeps_slot and (new.keeps_slot and new.queue = old.queue) is not true then
    lenders := lenders || old;
  end if;`

/** Adds `new` to the counts of a queue with limits. */
const enterQueue = `
  if settings.keep_slot then
    slot_seekers := slot_seekers || new;
    if new.keeps_slot and (old.keeps_slot and old.queue = new.queue) is not true then
      lenders := lenders || new;
    end if;
  end if;
  if new.state = 'running' or new.is_interrupted or new.keeps_slot then
    moves := moves || (new.queue, new.group_id, ${countsSql('new')}, new.lane is null)::@.move;
  end if;`

const recordEnding = `
  if settings.followed_until_ms > ${clockMsSql} then
    insert into @.endings
    values (
      new.queue, new_version, nth, coalesce(new.long_key, new.key), new.state,
      case new.state when 'stopped' then ${clockMsSql} else new.at_ms end, ${clockMsSql}
    );
    changes.marks := changes.marks || ${endingHash};
  else
    update @.queues set followed_until_ms = null where id = new.queue returning * into settings;
  end if;`

/** Notes how each accounted write changes its queue, and removes the rows that it replaces. */
const accountWrites = `
  declare
    write @.run_write;
    old @.live_runs;
    puts @.live_runs[];
    settings @.queues;
    piece_used float8;
    nth int;
  begin
    foreach new in array coalesce(changes.started || changes.changed || changes.ended, '{}') loop
      puts[new.id] := new;
    end loop;
    foreach nth in array accounted loop
      write := writes[nth];
      new := puts[nth];
      continue when new.id is null and write.removes is null;
      old := null;
      if write.if_version is distinct from 0 then
        select * into old from @.live_runs where key = write.key;
        if not found then
          select * into old from @.ended_runs where key = write.key;
        end if;
        ${removeOldRows}
      end if;
      -- A step changes nothing in the run's queue.
      continue when new.state = 'running' and ${standingOf('new')} is not distinct from ${standingOf('old')};
      if ${isLive('old')} then
        ${leaveQueue}
      end if;
      continue when write.removes;
      if new.queue is distinct from settings.id then
        ${findSettings('new.queue')}
      end if;
      if ${isLive('new')} then
        continue when settings.is_limited is not true;
        ${enterQueue}
      elsif settings.followed_until_ms is not null and new.state is distinct from old.state then
        ${recordEnding}
      end if;
    end loop;
  end;`

/**
 * The statements for each list of `changes`. They read `ids` and `new_version`, which are variables, or columns of `source`.
 * An update finds each row by a subquery, since with the statistics of an empty table a plain join would read all live runs.
 */
const tableWrites = (source = '') => {
  const given = (list: string): string => `${source && `${source}, `}unnest(changes.${list})`
  return {
    inputs: [`insert into @.run_inputs select ids[run], new_version, input from ${given('inputs')}`],
    parts: [
      `insert into @.run_parts
      select ids[run], new_version, name, long_name, value
      from ${given('parts')}
      on conflict (run, name) do update
      set version = excluded.version, value = excluded.value`,
    ],
    deleted_parts: [
      `delete from @.run_parts
      where ctid = any(array(
        select (select ctid from @.run_parts where run = ids[given.run] and name = given.name)
        from ${given('deleted_parts')} given
      ))`,
    ],
    ended: [
      `delete from @.live_runs where key = any(changes.ended_keys)${source && ` and exists (select from ${source})`}`,
      `insert into @.ended_runs ${rowsOf(given('ended'))}`,
    ],
    started: [`insert into @.live_runs ${rowsOf(given('started'))}`],
    changed: [
      `update @.live_runs run
      set ${putNames.map((name) => `${name} = ${valueOf(name)}`).join(', ')}
      from ${given('changed')} put,
        lateral (select ctid as row_id from @.live_runs where key = put.key offset 0) stored
      where run.ctid = stored.row_id`,
    ],
  }
}

type List = keyof ReturnType<typeof tableWrites>

/** The lists that each *shape* of a round may have. A round names the first that fits it, or else `plainEnds`. */
export const shapes: Readonly<Record<string, readonly List[]>> = {
  starts: ['inputs', 'started'],
  steps: ['parts', 'changed'],
  'steps and ends': ['parts', 'deleted_parts', 'ended', 'changed'],
  any: ['inputs', 'parts', 'deleted_parts', 'ended', 'started', 'changed'],
}

function shapedStatement(lists: readonly List[]): string {
  const writes = lists.flatMap((list) => tableWrites('accepted')[list])
  const searches = { ofEnded: lists.includes('started'), ofParts: lists.includes('ended') || lists.includes('changed') }
  return `
    with accepted as (
      select ids, ${nextVersionSql} as new_version
      from (select ${checkedIdsSql('false', searches)} as ids offset 0) checked
      where 0 < all(ids)
    ),
    ${writes.map((write, index) => `write_${index} as (\n${write}\n)`).join(',\n')}
    select new_version into written_version from accepted;`
}

/** The shape of a round whose writes only end runs, each on the condition of its version, and of a part's absence at most. */
export const plainEnds = 'plain ends'

const deleteEndedSql = (columns = ''): string => `
  delete from @.live_runs
  where key = any(changes.ended_keys)
    and state = 'running'
    and (select true from @.run_parts where run = id and name = changes.absent_part) is null
  returning id, key, version, queue${columns}`
/** A put has the version that it expects. */
const insertEndedSql = `
  insert into @.ended_runs ${rowsOf('gone, unnest(changes.ended)', 'gone.id', 'written_version')}
  where put.key = gone.key and put.version = gone.version and put.queue = gone.queue`

/**
 * The deletion finds each run, which saves the search of a check. Unless every run is accepted, the request must begin
 * again, and `checkedIdsSql` then decides.
 */
const endPlainly = (statements: string): string => `
  written_version := ${nextVersionSql};
  ${statements}
  if ended_count < cardinality(changes.ended_keys) then
    return;
  end if;`

const endRuns = endPlainly(`
  with gone as (${deleteEndedSql()}) ${insertEndedSql};
  get diagnostics ended_count = row_count;`)

/** It leaves `moves` for the ordered part of the request. */
const endCountedRuns = endPlainly(`
  with gone as (${deleteEndedSql(', group_id, state, is_exempt, is_interrupted, keeps_slot')}),
    ended as (${insertEndedSql} returning 1)
  select (select count(*) from ended), array_agg(${leavingMoveSql('gone')}) filter (where settings.is_limited)
  into ended_count, moves
  from gone left join @.queues settings on settings.id = gone.queue;`)

const addMarks = 'effects.marks := effects.marks || changes.marks;'

/** It leaves the block `unordered` if the rest needs an order. `written_version` stays null if nothing was written. */
export const writeUnordered: string = `
  if changes.shape = '${plainEnds}' and has_settings is not true then
    ${endRuns}
    ${addMarks}
  elsif changes.writes is not null then
    ${Object.entries(shapes)
      .map(([name, lists]) => `if changes.shape = '${name}' then ${shapedStatement(lists)}`)
      .join('\nels')}
    elsif changes.shape = '${plainEnds}' then
      ${endCountedRuns}
    end if;
    exit unordered when written_version is null;
    ${addMarks}
    exit unordered when lacks_lanes or has_settings;
    entered := entered || changes.entries;
  end if;`

const writeTables = Object.entries(tableWrites())
  .map(([list, statements]) => `if changes.${list} is not null then\n${statements.join(';\n')};\nend if;`)
  .join('\n')

/**
 * Puts the runs of `changes` into their lines, and adds their lanes to `effects`. The request is ordered. The limits of
 * its group may have to park a new head, so that adds to `moves`.
 */
export const enterLines = (version: string): string => `
  declare
    puts @.live_runs[] := changes.started || changes.changed;
    entering @.live_runs;
    lane @.lanes;
    entered_age bytea;
    woken @.lanes[];
    grouped_lanes @.lanes[];
    grouped_ids bytea[];
    new_heads bytea[];
    of_group bytea;
  begin
    foreach entering in array coalesce(puts, '{}') loop
      continue when entering.lane is null;
      -- The first of a series of starts has prepared the lane for the younger ones.
      if (entering.lane = lane.id and entering.age >= entered_age) is not true then
        lane := @.enter_lane(entering, ${version});
        entered_age := entering.age;
        if lane.is_grouped and lane.id = any(grouped_ids) is not true then
          grouped_ids := grouped_ids || lane.id;
          grouped_lanes := grouped_lanes || lane;
        end if;
      end if;
      woken := woken || lane;
    end loop;
    effects.woken := effects.woken || woken;
    foreach lane in array coalesce(grouped_lanes, '{}') loop
      new_heads := @.enter_lines(puts, lane, ${version});
      continue when has_settings is not true;
      foreach of_group in array new_heads loop
        moves := moves || (lane.queue, of_group, 0, 0, 0, false)::@.move;
      end loop;
    end loop;
  end;`

export const applyMoves = (version: string): string => `
  if moves is not null then
    effects := @.waking(effects, @.apply_moves(moves, ${version}, ${clockMsSql}));
  end if;`

export const writeRoutines: string = `
-- Most writes expect one part at most, and do not pay for preparing this.
create function @.have_parts_changed(run_id bigint, parts @.part_version[]) returns bool language plpgsql stable as $$
begin
  return exists (select from unnest(parts) expected where ${hasChangedSql('expected', 'run_id')});
end $$;

-- Makes a request wake a worker for each of these lanes.
create function @.waking(effects @.run_effects, lanes @.lanes[]) returns @.run_effects language plpgsql as $$
declare
  lane @.lanes;
begin
  foreach lane in array coalesce(lanes, '{}') loop
    if lane.work_mark = any(effects.marks) is not true then
      effects.marks := effects.marks || lane.work_mark;
    end if;
  end loop;
  effects.woken := effects.woken || lanes;
  if ${hasRostersSql} then
    perform @.enrol_woken(effects, lanes);
  end if;
  return effects;
end $$;

-- Executes the writes of one round, which have different keys, with one version. "failed" has the transactions whose
-- conditions on keys have failed, and the result adds to them. Those in "lost" are only checked.
create function @.change_runs(effects @.run_effects, changes @.request_round, failed int[], lost int[])
returns @.run_effects language plpgsql as $$
declare
  new_version bigint := ${nextVersionSql};
  ids bigint[];
  has_settings bool;
  writes @.run_write[];
  refused int[];
  accounted int[];
  new @.live_runs;
  moves @.move[];
  lenders @.live_runs[];
  slot_seekers @.live_runs[];
begin
  -- The request is alone in this case.
  if ${areIdsUnsetSql} then
    perform @.skip_run_ids();
  end if;
  select has_any_settings, ${checkedIdsSql('has_any_settings', { ofEnded: true, ofParts: true })}
  into has_settings, ids
  from (select ${hasSettingsSql('changes.queues')} as has_any_settings offset 0) settings;
  if 0 >= any(ids) or cardinality(failed || lost) > 0 then
    ${sortOutWrites}
    if cardinality(failed || lost) > 0 then
      ${dropRefusedWrites}
    end if;
    if accounted is not null then
      ${accountWrites}
    end if;
  end if;

  ${writeTables}
  if changes.enters_lines then
    ${enterLines('new_version')}
  end if;
  ${enrolChanges}

  if accounted is not null then
    foreach new in array coalesce(slot_seekers, '{}') loop
      moves := moves || @.review_slot(new, true, new_version);
    end loop;
    if lenders is not null then
      moves := moves || @.review_borrowers(lenders, new_version);
    end if;
  end if;
  ${applyMoves('new_version')}
  return (
    case when changes.marks is null then effects.version else new_version end, failed, effects.marks || changes.marks,
    effects.woken, null, effects.claimed
  )::@.run_effects;
end $$;
`
