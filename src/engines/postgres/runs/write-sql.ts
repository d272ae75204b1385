/** The writes of runs. `apply` calls these routines for each round, with the runs' lock and with its settings for plans. */
import { clockMsSql } from '../settings-sql.ts'
import { countsSql } from './budgets-sql.ts'
import { findSettings } from './lanes-sql.ts'
import { deadlineMark, endingMark, endOffset, removalOffset } from './marks.ts'
import { putColumns } from './tables-sql.ts'

/** A run's id is its first version times this number, plus its position in its round. So a round has fewer writes. */
export const idsPerVersion = 1_024
/** A request wakes at most this many workers for consecutive runs of one lane. A worker that fills up wakes another. */
const wokenPerLaneMax = 16

const assignments = Object.keys(putColumns).map((name) => `${name} = new.${name}`)
const isLive = (run: string): string => `${run}.state = any('{ready,running,waiting}')`
const standingOf = (run: string): string =>
  `(${run}.state, ${run}.queue, ${run}.group_id, ${run}.keeps_slot, ${run}.is_exempt)`

const checkConditions = `
    select * into old from @.live_runs where key = write.key;
    if not found then select * into old from @.ended_runs where key = write.key; end if;
    olds := olds || old;
    if write.if_version <> coalesce(old.version, 0) or write.needs_run and not found
      or write.if_owner is not null and (old.state = 'running' and old.owner = write.if_owner) is not true
    then
      failed := failed || write.transaction;
    elsif write.if_parts is not null then
      foreach part in array write.if_parts loop
        select version into part_version from @.run_parts where run = old.id and name = part.name;
        if part.version <> coalesce(part_version, 0) then failed := failed || write.transaction; end if;
      end loop;
    end if;`

const writeParts = `
      foreach part in array write.parts loop
        if part.value is null then
          delete from @.run_parts where run = run_id and name = part.name;
        else
          insert into @.run_parts values (run_id, new_version, part.name, part.long_name, blobs[part.value])
            on conflict (run, name) do update set version = excluded.version, value = excluded.value;
        end if;
        marks := marks || part.mark;
      end loop;`

/** Takes `old` out of its queue's counts and lines. */
const leaveQueue = `
      if settings.is_limited or old.line <> '' then
        moves := moves || (old.queue, old.group_id, ${countsSql('old', -1)}, true)::@.move;
      end if;
      if old.lane is not null then
        -- The lane may be parked until a time that only this run has needed.
        update @.lanes set wake_ms = null where queue = case when old.is_exempt then '' else old.queue end and id = old.lane
          and nullif(wake_ms, 'Infinity') is not null;
      end if;
      if settings.keep_slot and old.keeps_slot and (new.keeps_slot and new.queue = old.queue) is not true then
        ancestors := ancestors || old;
      end if;`

/** Adds `new` to its queue's counts and lines. */
const enterQueue = `
      if settings.is_limited then
        if settings.keep_slot then
          if new.is_exempt is null then new.lane := @.lane_of(new, true); end if;
          if new.keeps_slot and (old.keeps_slot and old.queue = new.queue) is not true then ancestors := ancestors || new; end if;
        end if;
        if new.state = 'running' or new.is_interrupted or new.keeps_slot then
          moves := moves || (new.queue, new.group_id, ${countsSql('new')}, new.lane is null)::@.move;
        end if;
      end if;
      if new.lane is not null then
        -- The first of a series of starts has prepared the lane for the younger ones.
        if (new.lane = entered_lane.id and (new.age_ms, new.ordinal) >= (entered.age_ms, entered.ordinal)) is not true then
          entered := new;
          entered_lane := @.enter_lane(new, new_version);
        end if;
        if woken[cardinality(woken) - ${wokenPerLaneMax - 1}].id is distinct from new.lane or woken[cardinality(woken)].id <> new.lane then
          woken := woken || entered_lane;
        end if;
        if entered_lane.is_grouped then
          is_head := @.enter_line(new, entered_lane, new_version);
          if is_head and settings.is_limited then moves := moves || (new.queue, new.group_id, 0, 0, 0, false)::@.move; end if;
        end if;
      end if;`

export const writeRoutines: string = `
-- Makes a request wake a worker for each of these lanes.
create function @.waking(effects @.run_effects, lanes @.lanes[]) returns @.run_effects language plpgsql as $$
declare lane @.lanes;
begin
  foreach lane in array coalesce(lanes, '{}') loop
    if lane.work_mark = any(effects.marks) is not true then effects.marks := effects.marks || lane.work_mark; end if;
  end loop;
  effects.woken := effects.woken || lanes;
  return effects;
end $$;

-- Executes the writes of one round, which have different keys, with one version. "failed" has the transactions whose
-- conditions on keys have failed, and the result adds to them. Those in "lost" are only checked.
create function @.write_runs(effects @.run_effects, writes @.run_write[], blobs bytea[], failed int[], lost int[])
returns @.run_effects language plpgsql as $$
declare
  new_version bigint := effects.version + 1;
  write @.run_write; part @.part_write; part_version bigint; run_id bigint;
  old @.live_runs; new @.live_runs; olds @.live_runs[]; settings @.queues;
  entered @.live_runs; entered_lane @.lanes; is_head bool;
  left_keys bytea[]; inputs @.run_inputs[]; live @.live_runs[]; ended @.live_runs[];
  moves @.move[]; ancestors @.live_runs[]; marks int[]; woken @.lanes[];
begin
  foreach write in array writes loop ${checkConditions}
  end loop;
  for nth in 1 .. cardinality(writes) loop
    write := writes[nth];
    continue when write.transaction = any(failed) or write.transaction = any(lost);
    old := olds[nth];
    run_id := coalesce(old.id, new_version * ${idsPerVersion} + nth);
    if write.parts is not null then ${writeParts}
    end if;
    new := write.put;
    if write.details is not null then
      new.id := run_id;
      new.version := new_version;
      new.details := blobs[write.details];
      marks := marks || array_remove(array[new.mark,
        case when new.lane is not null then new.work_mark when not ${isLive('new')} then new.mark + ${endOffset} end,
        case when new.deadline_ms < coalesce(old.deadline_ms, 'Infinity') then ${deadlineMark} end], null);
      if old.id is null then
        inputs := inputs || (run_id, new_version, blobs[write.input])::@.run_inputs;
      elsif write.input is not null then
        update @.run_inputs set version = new_version, input = blobs[write.input] where run = run_id;
        marks := marks || new.mark + ${endOffset};
      end if;
      -- A step changes nothing in the run's queue.
      if new.state = 'running' then
        if ${standingOf('new')} is not distinct from ${standingOf('old')} then
          update @.live_runs set ${assignments.join(', ')} where key = write.key;
          continue;
        end if;
      end if;
    elsif write.removes and old.id is not null then
      delete from @.run_inputs where run = run_id;
      delete from @.run_parts where run = run_id;
      marks := marks || array[old.mark, old.mark + ${endOffset}, old.mark + ${removalOffset}];
    else
      continue;
    end if;

    if ${isLive('old')} then
      if old.queue is distinct from settings.id then ${findSettings('old.queue')} end if;
      if settings.is_limited or old.lane is not null then ${leaveQueue}
      end if;
      left_keys := left_keys || write.key;
    elsif old.id is not null then
      delete from @.ended_runs where key = write.key;
    end if;
    continue when write.removes;

    if new.queue is distinct from settings.id then ${findSettings('new.queue')} end if;
    if ${isLive('new')} then ${enterQueue}
      live := live || new;
    else
      ended := ended || new;
      continue when settings.followed_until_ms is null or new.state = old.state;
      if settings.followed_until_ms > ${clockMsSql} then
        insert into @.endings values (new.queue, new_version, nth, coalesce(new.long_key, new.key), new.state,
          case new.state when 'stopped' then ${clockMsSql} else new.at_ms end, ${clockMsSql});
        marks := marks || ${endingMark};
      else
        update @.queues set followed_until_ms = null where id = new.queue returning * into settings;
      end if;
    end if;
  end loop;
  -- Opening the indexes of a table costs more than writing a row.
  if left_keys is not null then delete from @.live_runs where key = any(left_keys); end if;
  if inputs is not null then insert into @.run_inputs select * from unnest(inputs); end if;
  if live is not null then insert into @.live_runs select * from unnest(live); end if;
  if ended is not null then insert into @.ended_runs select * from unnest(ended); end if;
  effects := (case when marks is null then effects.version else new_version end, failed, effects.marks || marks,
    effects.woken || woken, null, effects.claimed)::@.run_effects;
  if moves is null and ancestors is null then return effects; end if;
  if ancestors is not null then moves := moves || @.review_descendants(ancestors, new_version); end if;
  return @.waking(effects, @.apply_moves(moves, new_version, ${clockMsSql}));
end $$;

-- Answers with the number of runs that it has removed.
create function @.remove_expired(effects @.run_effects, until_ms float8, runs_max bigint) returns @.run_effects language plpgsql as $$
declare ids bigint[]; marks int[]; removals @.run_write[];
begin
  with removed as (
    delete from @.ended_runs where ctid = any(array(
      select ctid from @.ended_runs where expires_ms <= until_ms and flag is null order by expires_ms limit runs_max))
    returning id, mark)
  select coalesce(array_agg(id), '{}'), array_agg(mark) || array_agg(mark + ${removalOffset}) into ids, marks from removed;
  if marks is not null then
    delete from @.run_inputs where run = any(ids);
    delete from @.run_parts where run = any(ids);
    effects.version := effects.version + 1;
    effects.marks := effects.marks || marks;
  end if;
  removals := array(select (0, key, null, null, null, null, null, null, null, null, true)::@.run_write from @.live_runs
    where expires_ms <= until_ms and flag is null order by expires_ms limit runs_max - cardinality(ids));
  effects := @.write_runs(effects, removals, null, null, null);
  effects.answer := record_send(row(cardinality(ids) + cardinality(removals)));
  return effects;
end $$;
`
