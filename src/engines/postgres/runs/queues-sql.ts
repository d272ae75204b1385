/** The changes of a queue's settings. Like all writes of the store, they are commands of a request. */
import { endingsKeptMs } from '../../../platform/run-store.ts'
import { clockMsSql } from '../system/settings-sql.ts'
import { budgetOfSql } from './budgets-sql.ts'
import { latestStartSql, nextVersionSql } from './tables-sql.ts'

/** A queue records its endings for longer than it must, so that few calls of `endings` need a write. */
const followedMs = endingsKeptMs * 1.2

const limitColumns = [
  ['concurrency', 'concurrency'],
  ['rate_calls', 'rate'],
  ['rate_ms', 'rate'],
  ['group_concurrency', 'perGroup'],
  ['group_rate_calls', 'ratePerGroup'],
  ['group_rate_ms', 'ratePerGroup'],
  ['keep_slot', 'keepSlot'],
] as const

/** A column keeps its value if the change has a list `only` that lacks its limit. */
function assignmentOf([column, limit]: (typeof limitColumns)[number]): string {
  return `${column} = case when not (change -> 'only') ? '${limit}' then ${column} else given.${column} end`
}

export const queueRoutines: string = `
-- "change" has the kind of a QueueChange, or "follow", and the columns that it sets.
create function @.change_queue(effects @.run_effects, change jsonb) returns @.run_effects language plpgsql as $$
declare
  kind text := change ->> 'kind';
  given @.queues := jsonb_populate_record(null::@.queues, change);
  own @.group_limits := jsonb_populate_record(null::@.group_limits, change);
  restored @.tallies := jsonb_populate_record(null::@.tallies, change);
  clock_ms float8 := ${clockMsSql};
  old @.queues;
  settings @.queues;
  budget @.budget;
  reviews_slots bool;
  has_own bool;
  woken @.lanes[];
  forgotten bytea[];
begin
  effects.version := ${nextVersionSql};
  effects.answer := null;
  insert into @.queues (id) values (given.id) on conflict do nothing;
  select * into old from @.queues where id = given.id;
  case kind
    when 'follow' then
      update @.queues
      set followed_until_ms = clock_ms + ${followedMs},
        endings_after = case when followed_until_ms is null then effects.version else endings_after end
      where id = given.id;
      return effects;
    when 'pause' then
      update @.queues set paused_until_ms = greatest(paused_until_ms, given.paused_until_ms) where id = given.id;
      return effects;
    when 'forget-runs' then
      forgotten := array(select jsonb_array_elements_text(change -> 'keys')::bytea);
      delete from @.endings where queue = given.id and key = any(forgotten);
      forgotten := array(
        select name::bytea
        from jsonb_array_elements_text(change -> 'groups') name
        where not exists (
          select from @.heads head, @.lanes lane
          where head.group_id = name::bytea and head.age is not null and lane.queue = given.id and lane.id = head.lane
        )
      );
      delete from @.heads where group_id = any(forgotten) and age is null;
      delete from @.tallies
      where queue = given.id and group_id = any(forgotten) and (running, interrupted, kept) = (0, 0, 0);
      return effects;
    when 'resume' then
      update @.queues set paused_until_ms = null where id = given.id;
    when 'hold' then
      update @.queues set held_until_ms = given.held_until_ms where id = given.id;
    when 'limit-group' then
      own.queue := given.id;
      delete from @.group_limits where queue = given.id and group_id = own.group_id;
      if num_nonnulls(own.concurrency, own.rate_calls) > 0 then
        insert into @.group_limits values (own.*);
      end if;
    when 'restore-starts' then
      budget := ${budgetOfSql('old', 'restored.group_id')};
      budget.starts_ms := restored.starts_ms;
      budget.start_counts := restored.start_counts;
      perform @.save_tallies(given.id, array[budget], effects.version);
    when 'limit', 'forget' then
      update @.queues
      set ${limitColumns.map(assignmentOf).join(',\n        ')}
      where id = given.id;
  end case;
  if kind = 'forget' then
    update @.queues set paused_until_ms = null, held_until_ms = null where id = given.id;
    delete from @.group_limits where queue = given.id;
    update @.tallies set starts_ms = null, start_counts = null where queue = given.id and starts_ms is not null;
  end if;

  has_own := exists (select from @.group_limits where queue = given.id);
  update @.queues
  set has_group_limits = has_own,
    is_limited = has_own
      or keep_slot is true
      or num_nonnulls(concurrency, rate_calls, group_concurrency, group_rate_calls) > 0
  where id = given.id
  returning *
  into settings;
  reviews_slots := (settings.keep_slot is true) <> (old.keep_slot is true);
  if reviews_slots or settings.is_limited <> old.is_limited then
    perform @.recount(settings, reviews_slots, effects.version, clock_ms);
  end if;
  if own.group_id is not null then
    perform @.apply_moves(array[(given.id, own.group_id, 0, 0, 0, true)::@.move], effects.version, clock_ms);
  elsif reviews_slots
    or (settings.group_concurrency, settings.group_rate_calls, settings.group_rate_ms, settings.has_group_limits)
      is distinct from (old.group_concurrency, old.group_rate_calls, old.group_rate_ms, old.has_group_limits)
  then
    -- A longer period counts the recent starts for longer.
    update @.tallies
    set forget_ms = ${latestStartSql} + settings.group_rate_ms
    where queue = given.id and forget_ms < ${latestStartSql} + settings.group_rate_ms;
    -- Claims park again the heads that the new limits still block.
    perform @.free_heads(lane, '-Infinity', 'Infinity') from @.lanes lane where queue = given.id and is_grouped;
  end if;
  if kind = 'forget' then
    delete from @.tallies where queue = given.id and group_id = '';
  end if;
  with freed as (update @.lanes lane set wake_ms = null where queue = given.id returning lane)
  select array_agg(lane)
  into woken
  from freed;
  return @.waking(effects, woken);
end $$;
`
