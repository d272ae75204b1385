/**
 * How a commit of runs reaches the processes that wait for it.
 *
 * A process that gets notifications is a *listener*, with a channel of its own. `run_waits` has the marks (`marks.ts`) that it
 * waits for, and `idle_offers` its offers whose last claim has left a slot free. A writer reads both after its commit, and a
 * waiter checks its subject after its own commit, so one of them sees the other. Every waiting process also polls the marks
 * of the recent commits, which covers lost notifications, frozen workers and poolers.
 */
import { byIndex } from '../settings-sql.ts'
import { isInScopeSql, laneHashSql } from './lanes-sql.ts'
import { channelPrefix } from './marks.ts'
import { latestVersionSql } from './tables-sql.ts'

/** A notification holds 8,000 characters. One without marks makes its listener poll. */
const newsLengthMax = 7_900
/** A poll that is further behind checks its subjects instead. */
const polledVersionsMax = 20_000

const notifySql = (listener: string, news: string): string => `set_config('synchronous_commit', 'off', true)
      || pg_notify('${channelPrefix}' || ${listener}, concat_ws(',', effects.version, ${news}))::text`

export const waitRoutines: string = `
-- Records whether an offer has a free slot. A worker that has filled up may have been woken for further runs, so it wakes another.
create function @.note_offer(effects @.run_effects, offer @.offer, has_room bool, last_queue bytea) returns @.run_effects
language plpgsql as $$
begin
  if has_room then
    insert into @.idle_offers values (offer.id, offer.listener, offer.work_mark, true, offer.present_key, offer.scope)
      on conflict (work_mark, id) do update set is_idle = true;
    return effects;
  end if;
  update @.idle_offers set is_idle = false where work_mark = offer.work_mark and id = offer.id;
  return @.waking(effects, array(select l from @.lanes l where queue = last_queue and ${isInScopeSql('(offer.scope)', 'l')} limit 1));
end $$;

-- Notifies the listeners that wait for a commit, with its version and their marks and offers. Returns the offers of the
-- writer itself. Each woken lane gets the next of its idle offers, counted by the writer's "turn".
create function @.ring_runs(effects @.run_effects, me bigint, turn bigint) returns bigint[] language plpgsql ${byIndex} as $$
declare lane @.lanes; previous bytea; offers bigint[]; chosen int; pairs bigint[]; own bigint[]; ignored text;
begin
  -- Both arrays have pairs of a listener and what it is told.
  pairs := array(select array[listener, mark] from @.run_waits where mark = any(effects.marks) and listener <> me);
  if effects.woken is null and cardinality(pairs) = 0 then return null; end if;
  foreach lane in array coalesce(effects.woken, '{}') loop
    if ${laneHashSql('lane.id')} is distinct from ${laneHashSql('previous')} then
      previous := lane.id;
      offers := array(select array[listener, id] from @.idle_offers
        where work_mark = lane.work_mark and is_idle and ${isInScopeSql('(scope)', 'lane')}
          and (select revision from @.kv where k = present_key) is not null);
    end if;
    turn := turn + 1;
    chosen := 1 + turn % array_length(offers, 1);
    if offers[chosen][1] <> me then
      pairs := pairs || offers[chosen : chosen];
    elsif chosen is not null then
      own := own || offers[chosen][2];
    end if;
  end loop;
  if cardinality(pairs) = 0 or pg_notification_queue_usage() >= 0.5 then return own; end if;
  if cardinality(pairs) = 2 then
    ignored := ${notifySql('pairs[1][1]', 'pairs[1][2]')};
  else
    perform ${notifySql('listener', `case when length(news) < ${newsLengthMax} then news end`)}
      from (select pairs[nth][1] as listener, string_agg(pairs[nth][2]::text, ',') as news from generate_subscripts(pairs, 1) nth group by 1) grouped;
  end if;
  return own;
end $$;

-- Answers with the latest version, and with the indexes of the subjects that hold. "name" is a run's key or a queue's id.
create function @.check_subjects(system_id text, seen bigint, seen_version bigint, subjects jsonb) returns bytea
language plpgsql stable ${byIndex} as $$
declare subject record; held int[];
begin
  for subject in select * from jsonb_to_recordset(subjects) given(index int, kind text, name bytea, part bytea, number float8) loop
    declare run_id bigint; found_version bigint; holds bool;
    begin
      case subject.kind
        when 'end' then
          select version into found_version from @.run_inputs where run = (select id from @.live_runs where key = subject.name);
          holds := not found or found_version > subject.number;
        when 'change' then
          select id, version into run_id, found_version from @.live_runs where key = subject.name;
          if not found then select id, version into run_id, found_version from @.ended_runs where key = subject.name; end if;
          if subject.part is not null then select version into found_version from @.run_parts where run = run_id and name = subject.part; end if;
          holds := coalesce(found_version, 0) <> subject.number;
        when 'deadline' then
          holds := exists (select from @.live_runs where deadline_ms < subject.number)
            or exists (select from @.ended_runs where deadline_ms < subject.number);
        when 'ending' then
          holds := exists (select from @.endings where queue = subject.name and version > subject.number::bigint);
      end case;
      if holds then held := held || subject.index; end if;
    end;
  end loop;
  return record_send(row(@.shown_version(system_id, seen, seen_version), held));
end $$;

-- Changes the marks that a listener waits for, and then checks the subjects.
create procedure @.await_runs(system_id text, seen bigint, seen_version bigint, subjects jsonb, me bigint, added int[], dropped int[],
  inout answer bytea) language plpgsql as $$
begin
  if added is not null or dropped is not null then
    call @.begin_hint();
    perform @.change_waits(me, added, dropped);
    commit;
  end if;
  answer := @.check_subjects(system_id, seen, seen_version, subjects);
  commit;
end $$;

create function @.change_waits(me bigint, added int[], dropped int[]) returns void language plpgsql ${byIndex} as $$
begin
  if dropped is not null then delete from @.run_waits where mark = any(dropped) and listener = me; end if;
  insert into @.run_waits (listener, mark) select me, unnest(added) on conflict (mark, listener) do update set at = excluded.at;
end $$;

-- The latest version, durable or not. It only tells the client when to read the marks.
create function @.poll_runs() returns bigint language plpgsql stable set enable_seqscan = off set jit = off as $$
begin
  return ${latestVersionSql};
end $$;

-- Answers with the latest version, whether the commits after "since" were read, and their marks, each with its last version.
-- "wanted" narrows the marks unless it is null.
create function @.marks_since(system_id text, seen bigint, seen_version bigint, since bigint, wanted int[]) returns bytea
language plpgsql stable ${byIndex} as $$
declare last_version bigint := @.shown_version(system_id, seen, seen_version);
begin
  if last_version - since > ${polledVersionsMax}
    or (select version from @.run_commits where version <= since order by version desc limit 1) is null
  then
    return record_send(row(last_version, false));
  end if;
  return (select record_send(row(last_version, true, array_agg(mark), array_agg(version))) from (
    select mark, max(version) as version from (select unnest(marks) as mark, version from @.run_commits where version > since) recent
    where wanted is null or mark = any(wanted) group by mark) latest);
end $$;
`
