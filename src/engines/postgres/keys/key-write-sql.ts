/** The procedure `write`, which commits the transactions of keys, and the trimming of its log. */
import { pieceBytesMax } from '../../../platform/run-store.ts'
import { findHead, headVariables, isFlushOpenSql, latestSql, trimLock, commitLock } from '../system/commit-order-sql.ts'
import { news, partKinds, ring } from '../system/engine-sql.ts'
import {
  beginOrdered,
  effectsSql,
  endCalm,
  executeRound,
  findAwaited,
  recordRuns,
  runVariables,
} from '../runs/request-sql.ts'
import { lockRuns } from '../runs/request-locks-sql.ts'
import { newStampSql } from '../runs/tables-sql.ts'
import { findVersion } from '../runs/versions-sql.ts'
import { argumentsOf, byIndex, hasDefaultsSql, hasStandbySql } from '../system/settings-sql.ts'

/** Whether the branch of `owner` is the one that its transaction's conditions have chosen. */
const isChosen = (owner: string): string => `(${owner} > 0) <> (abs(${owner}) = any(failed) is true)`
const isExecuted = (owner: string): string => `${isChosen(owner)} and abs(${owner}) = any(lost) is not true`
const roundSteps = 'steps[ends[round + 2] + 1 : ends[round + 5]]'
const part = (kind: keyof typeof partKinds): string => `answer || int4send(${partKinds[kind]})`

export const requestParameters = `
  system_id text, seen bigint, me bigint, number bigint, attempt int, seen_runs bigint[], wake_turn bigint,
  run_rounds @.request_round[], expects_others bool, marks text, ends int[], steps int[], all_topics bytea[],
  condition_owners int[], condition_keys bytea[], condition_codes bigint[], condition_values bytea[],
  get_owners int[], get_keys bytea[], write_owners int[], write_keys bytea[], write_long_keys bytea[],
  write_values bytea[], write_leases bigint[], recreated int[]`
const requestArguments = argumentsOf(requestParameters)

const lostSql = `array(
  select abs(write_owners[nth])
  from (select unnest(${roundSteps}) nth) step
  where write_leases[nth] <> 0
    and ${isChosen('write_owners[nth]')}
    and not exists (select from @.leases where id = write_leases[nth])
)`

/** Takes the locks, and sets `is_met` if another request had one of them. */
const takeLocks = `
  if run_rounds is not null then
    ${lockRuns}
  end if;
  if not pg_try_advisory_xact_lock(${commitLock}) then
    is_met := true;
    base := @.admit(cardinality(ends) / 3 - 1, attempt > 0, condition_keys || get_keys, write_keys);
  end if;`

/** Reads all that a usual request needs to know. `is_plain` is false for a repetition, or if the system has changed. */
const findStanding = `
  select incarnation, (${latestSql}),
    id = system_id
      and closed is null
      and attempt < 2
      and not exists (select from @.commits where writer = me and seq >= number)
  into known, head, is_plain
  from @.system;`

/** Ends a request that has run before with its stored answer. */
const answerRepetition = `
  select seq, earlier.answer
  into latest_number, answer
  from @.commits earlier
  where writer = me and seq >= number
  order by seq;
  if latest_number > number then
    raise 'a later request has overtaken it' using errcode = 'CD003';
  end if;
  if answer is null and (found or attempt >= 2 and seen < done) then
    raise 'its answer was lost, and is no longer kept' using errcode = 'CD003';
  end if;
  if answer is not null then
    topics := '';
    said := ${news('me', 'marks')};
    if is_async or is_unflushed then
      unflushed := head;
    end if;
    of_runs := record_send(row(${effectsSql}));
    return;
  end if;`

const runRound = `
  changes := run_rounds[round / 3 + 1];
  if write_leases is not null then
    lost := ${lostSql};
  end if;
  ${executeRound}
  answer := ${part('runs')} || @.num(written_version) || @.sized(effects.answer);`

/** Sets `failed` to the transactions of the round whose conditions do not hold. */
const checkConditions = `
  -- A code is a revision, or 0 for absent, -1 for present and -2 for this value.
  failed := array(
    select condition_owners[nth]
    from (select generate_series(ends[round] + 1, ends[round + 3]) nth) condition
    left join @.kv stored on stored.k = condition_keys[nth]
    where (
      case condition_codes[nth]
        when 0 then stored.k is null
        when -1 then stored.k is not null
        when -2 then stored.value = condition_values[nth]
        else stored.revision = condition_codes[nth]
      end
    ) is not true
  );`

/** Adds the entries that the round's chosen branches read to the answer. */
const answerGets = `
  for nth_get in ends[round + 1] + 1 .. ends[round + 4] loop
    if ${isChosen('get_owners[nth_get]')} then
      keys := keys || get_keys[nth_get];
    end if;
  end loop;
  if keys is not null then
    select coalesce(string_agg(@.entry(stored), ''), '') into reads from @.kv stored where stored.k = any(keys);
    answer := ${part('entries')} || @.sized(reads);
    keys := null;
  end if;`

/** Makes the round's deletions, collects its `puts`, and adds both to the log. */
const deleteAndLog = `
  foreach nth_write in array ${roundSteps} loop
    if nth_write > 0 then
      continue when not (${isExecuted('write_owners[nth_write]')});
      if write_values[nth_write] is not null then
        puts := puts || nth_write;
      else
        if removed is null then
          -- One statement makes all deletions of the round.
          with deleted as (
            delete from @.kv using (select unnest(${roundSteps}) nth) step
            where nth > 0 and write_values[nth] is null and ${isExecuted('write_owners[nth]')} and k = write_keys[nth]
            returning nth
          )
          select array(select nth from deleted), ${newStampSql}
          into removed, ignored;
          foreach nth_deletion in array removed loop
            is_removed[nth_deletion] := true;
          end loop;
        end if;
        if is_removed[nth_write] is null then
          missed := missed || nth_write;
          continue;
        end if;
      end if;
      keys := keys || coalesce(write_long_keys[nth_write], write_keys[nth_write]);
      rests := rests || (int4send(nth_write) || @.num(write_leases[nth_write]) || @.sized(write_values[nth_write]));
    elsif keys is not null then
      insert into @.log
      values (fresh, pg_column_size(keys) + pg_column_size(rests), all_topics[-nth_write], keys, rests);
      touched[-nth_write] := encode(all_topics[-nth_write], 'hex');
      head := fresh;
      keys := null;
      rests := null;
    end if;
  end loop;`

/** Stores the round's `puts`. */
const putKeys = `
  insert into @.kv
  select fresh, fresh, nullif(write_leases[nth], 0), write_keys[nth], write_long_keys[nth], write_values[nth]
  from (select unnest(puts) nth) put
  on conflict (k) do update
  set revision = excluded.revision, lease = excluded.lease, value = excluded.value;
  if recreated is not null then
    update @.kv set created = fresh from unnest(recreated) nth where nth = any(puts) and k = write_keys[nth];
  end if;`

export const keyWriteRoutines: string = `
-- A request has rounds, each with one revision; no transaction of a round touches what an earlier one of it writes.
-- "ends" has the last index of the conditions, gets and steps of each round, after three zeros. An owner is a
-- transaction's number in its round, negative in its "otherwise". An array that would have only nulls may be null.
-- "steps" has the indexes of the writes, topic by topic. Those of a topic are followed by its negated index in
-- "all_topics".
-- A write without a value is a deletion. "recreated" has the writes whose transaction has deleted their key before.
-- "attempt" is 2 if this request may have run before, 1 if an earlier one may still run, and otherwise 0.
-- "run_rounds" has what each round does to runs. "runs/request-sql.ts" executes that.
-- The request's revisions follow "first". "unflushed" is set if it must commit asynchronously.
create function @.apply(
  ${requestParameters}, out answer bytea, out said text, out first bigint, out unflushed bigint, out of_runs bytea
) language plpgsql ${byIndex} as $$
declare
  ${headVariables}
  is_plain bool;
  is_met bool := false;
  is_async bool;
  base bigint;
  fresh bigint;
  latest_number bigint;
  nth_write int;
  nth_deletion int;
  is_removed bool[];
  reads bytea;
  keys bytea[];
  rests bytea[];
  touched text[];
  topics text;
  ${runVariables}
  first_version bigint;
  entered @.lane_entry[];
  has_restarted bool;
  ignored text;
begin
  ${takeLocks}
  ${findStanding}
  if pg_is_in_recovery() or (is_plain and seen <= head and known = @.incarnation()) is not true then
    ${findHead}
    if known <> @.incarnation() then
      head := @.turn(system_id, seen);
      has_restarted := true;
      is_plain := false;
    end if;
  end if;
  if run_rounds is not null then
    ${findVersion}
    ${beginOrdered}
    first_version := effects.version;
  end if;
  if seen < head then
    perform from @.gaps where before > seen and after < seen;
    if found then
      perform @.refuse(null, false, seen);
    end if;
  end if;
  is_async := has_restarted is not true and (is_met or expects_others or ${isFlushOpenSql});
  first := head;
  if is_plain is not true then
    ${answerRepetition}
  end if;
  fresh := coalesce(base, head) + 1;
  answer := '';
  for round in 1 .. cardinality(ends) - 3 by 3 loop
    declare
      written_version bigint;
      failed int[];
      lost int[];
      puts int[];
      removed int[];
      missed int[];
    begin
      if condition_keys is not null then
        ${checkConditions}
      end if;
      if run_rounds is not null then
        ${runRound}
      end if;
      if cardinality(failed) > 0 then
        answer := ${part('failed')} || @.sized(array_send(failed));
      end if;
      if get_keys is not null then
        ${answerGets}
      end if;
      if write_leases is not null then
        lost := ${lostSql};
        if cardinality(lost) > 0 then
          answer := ${part('lost')} || @.sized(array_send(lost));
        end if;
      end if;
      ${deleteAndLog}
      if missed is not null then
        answer := ${part('absent')} || @.sized(array_send(missed));
      end if;
      if puts is not null then
        ${putKeys}
      end if;
      answer := ${part('revision')} || @.num(head);
      fresh := greatest(fresh, head + 1);
    end;
  end loop;
  -- The answer is stored under a revision, with which it is trimmed.
  if head = first and effects.version > first_version then
    head := coalesce(base, head) + 1;
  end if;
  if head > first or attempt > 0 then
    insert into @.commits (revision, writer, seq, answer) values (head, me, number, answer);
  end if;
  if run_rounds is not null then
    if effects.version > first_version or effects.woken is not null then
      is_async := is_async or ${hasStandbySql};
      ${findAwaited}
      ${recordRuns}
    else
      is_async := is_async or is_unflushed;
    end if;
    of_runs := record_send(row(${effectsSql}));
  end if;
  if attempt > 0 then
    ${endCalm}
  end if;
  if is_async and has_restarted is not true then
    unflushed := head;
    if head > first then
      first := @.take_place(first, coalesce(base, first), head);
    end if;
  end if;
  if touched is not null then
    topics := array_to_string(touched, ',');
    said := ${news('me', 'marks')};
  end if;
end $$;

-- Answers with the revision that the request's own follow, whether there is a standby, the parts of the rounds, and its
-- effects on runs.
create procedure @.write(${requestParameters}, inout answer bytea) language plpgsql as $$
declare
  applied record;
  ignored text;
begin
  -- The standby has the revision that the client has seen.
  if not (${hasDefaultsSql}) then
    call @.begin_write(seen);
  end if;
  applied := @.apply(${requestArguments});
  if applied.unflushed is not null then
    ignored := set_config('synchronous_commit', 'off', true);
  end if;
  commit;
  answer := @.num(applied.first) || int4send((${hasStandbySql})::int) || applied.answer
    || coalesce(applied.of_runs, '');
  if applied.unflushed is not null then
    ignored := @.flush();
    commit;
    ignored := set_config('synchronous_commit', 'off', true) || @.mark(applied.unflushed, null);
  end if;
  if applied.said is not null or applied.unflushed is not null then
    ${ring('applied.said')}
  end if;
end $$;

-- Removes a part of the log that is older than "kept_ms", but not the last revisions. It needs no turn. Returns whether
-- more is left.
create function @.trim(kept_ms int, kept_revisions int) returns bool language plpgsql ${byIndex} as $$
declare
  up_to bigint;
  taken int;
  done bigint;
  full_at bigint;
begin
  if not pg_try_advisory_xact_lock(${trimLock}) then
    return false;
  end if;
  done := (select compacted from @.system);
  select max(revision), count(*)
  into up_to, taken
  from (select revision, at from @.commits where revision > done order by revision limit 200) oldest
  where abs(extract(epoch from clock_timestamp() - at)) * 1000 >= kept_ms
    and revision <= (select max(revision) from @.commits) - kept_revisions;
  if up_to is null then
    return false;
  end if;
  select min(revision)
  into full_at
  from (
    select revision, sum(size) over (order by revision) as bytes from @.log where revision > done and revision < up_to
  ) summed
  where bytes >= ${pieceBytesMax};
  up_to := coalesce(full_at, up_to);
  delete from @.log where revision between done and up_to;
  -- "forget" leaves earlier commits, for the rare calls that keep no revisions.
  delete from @.commits where revision >= case when kept_revisions = 0 then 0 else done end and revision < up_to;
  update @.system set compacted = up_to;
  return taken = 200 or full_at is not null;
end $$;

-- Removes a part of the log up to a revision, however young it is. Returns whether more is left. The commits lose only
-- their answers, since their rows keep a request that is still on its way from committing late or twice.
create function @.forget(wanted bigint) returns bool language plpgsql ${byIndex} as $$
declare
  done bigint;
  up_to bigint;
begin
  perform pg_advisory_xact_lock(${trimLock});
  done := (select compacted from @.system);
  select coalesce(max(revision), done)
  into up_to
  from (select revision from @.commits where revision > done and revision <= wanted order by revision limit 200) oldest;
  delete from @.log where revision between done and up_to;
  update @.commits set answer = null where revision between done and up_to and answer is not null;
  update @.system set compacted = up_to;
  return up_to > done;
end $$;
`
