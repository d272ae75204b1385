/**
 * The tables and functions of the engine. `@` stands for the schema. `docs/explanation/decisions/0026-postgres-engine.md` has the reasons.
 *
 * Revisions are in the order of the commits (`commit-order-sql.ts`), so no watch waits at a gap. Whatever takes a lock is a
 * procedure that commits before it sends a byte: a client that has stopped reading cannot hold up the others.
 * Results are packed into one `bytea`, which `wire.ts` reads.
 *
 * A commit whose wait for the synchronous standby is cancelled still becomes visible, and only its client is told. So
 * clients record in the sequence `settled` a revision that the standby is known to have, and check any higher revision
 * before they use it.
 *
 * Starting a statement or a routine costs the server more than writing a row, and each transaction compiles every expression
 * that it reaches. So requests and reads use few and simple statements, and keep what is rare behind one condition.
 * Statements take values from the arrays by index, which copies none. A loop over a query would copy the arrays into a form
 * in which each index is a search.
 *
 * Every table needs a primary key, or a publication of all tables forbids its updates. No literal may have a backslash,
 * whose meaning depends on a setting.
 */
import {
  asOwner,
  callerSql,
  commitOrderRoutines,
  findHead,
  headVariables,
  isFlushOpenSql,
  latestSql,
  trimLock,
  turnLock,
} from './commit-order-sql.ts'
import {
  effectsSql,
  endCalm,
  executeRound,
  findAnswer,
  lockRuns,
  recordRuns,
  roundAnswerSql,
  runVariables,
} from './runs/request-sql.ts'
import { findVersion } from './runs/versions-sql.ts'
import { argumentsOf, byIndex, hasDefaultsSql, hasStandbySql, skippedSql, vacuumed } from './settings-sql.ts'

/** A B-tree entry holds at most 2,704 bytes, so a longer key is indexed by this many bytes and its SHA-256. */
export const indexedBytesMax = 2_048
/** The log has a row for each revision and *topic*: the first two segments of a key, cut to this length. */
export const topicBytesMax = 64
/** The log keeps changes for `logKeptMs`. Watches trim it only if it has more than `revisionsKeptMin` revisions. */
export const logKeptMs = 300_000
export const revisionsKeptMin = 1_000
/** One read of the watches covers about this many rows of the log. */
export const logRowsPerRead = 500
/** A read of fewer revisions than this does not measure their size first. */
const measuredRevisionsMin = 4

/** After a failed login at the server, PgBouncer refuses its clients for this long (`server_login_retry`). */
const poolerRetryMs = 15_000

/** The kinds of parts in a request's answer. Each round ends with its `revision` part; the other parts are optional. */
export const partKinds = { revision: 0, failed: 1, entries: 2, lost: 3, absent: 4, runs: 5 } as const

export const engineTables: string = `
-- "closed" says why the system may not be used, as after a migration, whose stage is in "transfer". The log no longer has "compacted".
create table @.system (id text primary key, format int not null, compacted bigint not null, incarnation text not null, closed text, transfer text);
-- "long" has the key if "k" does not.
create table @.kv (revision bigint not null, created bigint not null, lease bigint, k bytea primary key, long bytea, value bytea not null)
  with (fillfactor = 85, ${vacuumed});
create index on @.kv (lease) where lease is not null;
-- A "rest" is the change's position in its revision, its lease and its value.
create table @.log (revision bigint, size int not null, topic bytea, keys bytea[] not null, rests bytea[] not null, primary key (revision, topic))
  with (${vacuumed});
-- The greatest revision here is the head, so no row is updated by every commit. The answer serves a repeated request.
-- A commit that is not a request has the writer 0, and its revision as "seq".
create table @.commits (revision bigint not null, at timestamptz not null default clock_timestamp(), writer bigint default 0, seq bigint, answer bytea,
  primary key (writer, seq)) with (${vacuumed});
create index on @.commits (revision);
-- The revisions strictly between these were skipped. A client that has seen one has seen history that is lost.
create table @.gaps (after bigint not null, before bigint primary key);
-- "beat" counts the renewals. "overdue" is when the lease was found late by the server's clock.
create table @.leases (id bigint primary key, beat bigint not null default 0, ttl_ms int not null,
  renewed timestamptz not null default clock_timestamp(), overdue timestamptz) with (fillfactor = 20, vacuum_truncate = false);
do $$ begin
  alter table @.kv alter value set compression lz4;
  alter table @.log alter keys set compression lz4, alter rests set compression lz4;
exception when feature_not_supported then null;
end $$;
`

/** The notification that `topics`, in hexadecimal, have changed after the revision `first` and up to `head`. */
const news = (writer: string, marks: string): string => `concat_ws(':', ${writer},
  case when octet_length(topics || ${marks}) < 7800 then topics else '' end, ${marks}, first, head, '')`

/**
 * NOTIFY holds a lock of the whole server until its commit ends, so it gets a transaction of its own, which waits for no disk.
 * Any role may send a notification, so ours end with a hash that needs the system's identifier.
 */
const ring = (said: string): string => `
  ignored := case when ${said} is not null and pg_notification_queue_usage() < 0.5 then set_config('synchronous_commit', 'off', true)
    || pg_notify(trim('"' from '@'), ${said} || encode(sha256(convert_to(${said} || system_id, 'UTF8')), 'base64'))::text end;
  commit;`

/**
 * Backups and `copy-facts.ts` of every release call these routines without a version suffix, so that they need no
 * upgrade.
 */
export const lastingRoutines = `
create function @.sized(b bytea) returns bytea language sql immutable return coalesce(int4send(length(b)) || b, int4send(-1));
create function @.num(n bigint) returns bytea language sql immutable return float8send(coalesce(n, 0)::float8);
create function @.entry(e @.kv) returns bytea language sql immutable
  return @.sized(coalesce(e.long, e.k)) || @.num(e.revision) || @.num(e.created) || @.num(e.lease) || @.sized(e.value);

-- Changes whenever commits may have been lost: when the server starts, and when a dump or a copy of the database is restored.
create function @.incarnation() returns text language sql stable
  return extract(epoch from pg_postmaster_start_time())::text || ' ' || pg_relation_filepath('@.system');
`

const basics = `
create sequence if not exists @.settled minvalue 0;
grant select on @.settled to public;
-- Its value has no meaning. Setting it is the cheapest write.
create sequence if not exists @.scratch;
grant select, update on @.scratch to public;

create function @.topic(k bytea) returns bytea language sql immutable
  return substring(k, 1, least(${topicBytesMax}, position('/' in k) + position('/' in substring(k, position('/' in k) + 1))));

create function @.refuse(reason text, is_replaced bool, seen bigint) returns void language plpgsql as $$
begin
  if pg_is_in_recovery() then raise 'it is a standby' using errcode = '25006'; end if;
  if reason is not null then raise '%', reason using errcode = 'CD002'; end if;
  if is_replaced then raise 'it was replaced' using errcode = 'CD001'; end if;
  raise 'revision % was lost in a failover or a restore', seen using errcode = 'CD001';
end $$;

-- Returns the latest revision. It fails unless this is the client's system, with the greatest revision that the client has seen.
-- The client may learn of all commits so far, so the transaction ends only when they are durable.
create function @.head(system_id text, seen bigint) returns bigint language plpgsql stable set enable_seqscan = off set jit = off as $$
declare ${headVariables}
begin
  ${findHead}
  if @.durable(head, seen) < head then perform @.flush(); end if;
  return head;
end $$;

-- Records that the standby has this revision. Of two at once the lower may win, which only costs a reader a commit.
create function @.confirm(replicated bigint) returns bigint ${asOwner} as $$
begin
  if not has_table_privilege(${callerSql}, '@.kv', 'update') then replicated := 0; end if;
  return setval('@.settled', greatest(replicated, (select last_value from @.settled)));
end $$;

-- Makes the commit wait for the disk and the standby, whatever the defaults of the role or the database. Only a transaction
-- that has written waits, so with a standby it writes: its commit then proves all earlier ones. Returns whether there is one.
create function @.durably(replicated bigint default 0) returns bool language plpgsql as $$
begin
  if current_setting('synchronous_commit') in ('off', 'local') then set local synchronous_commit = on; end if;
  if not ${hasStandbySql} then return false; end if;
  set local client_min_messages = warning;
  return @.confirm(replicated) >= 0;
end $$;

-- Makes this transaction write, so that its commit proves all earlier ones also without a standby.
create function @.flush() returns bool language plpgsql as $$
begin
  if ${hasStandbySql} or current_setting('synchronous_commit') <> 'on' then perform @.durably(); end if;
  return setval('@.scratch', 1) > 0;
end $$;

-- The answer of each read begins with this: the revision that it shows if the standby may lack that, and otherwise 0.
create function @.unsettled(shown bigint) returns bytea language sql
  return @.num(case when ${hasStandbySql} and shown > coalesce(pg_sequence_last_value('@.settled'), 0) then shown end);

-- When this has committed undisturbed, the standby has the revision "needed". Returns false if a failover has lost it.
create function @.settle(system_id text, seen bigint, needed bigint) returns bool language plpgsql as $$
begin
  if needed > @.head(system_id, seen) or exists (select from @.gaps where before > needed and after < needed) then return false; end if;
  if needed > (select last_value from @.settled) then perform @.durably(); end if;
  return true;
end $$;

-- Begins a transaction that does not depend on the defaults of the role or the database.
create procedure @.begin_write(replicated bigint default 0) language plpgsql as $$
begin
  if current_setting('transaction_isolation') <> 'read committed' then commit; set transaction isolation level read committed; end if;
  perform @.durably(replicated);
end $$;

-- Takes the writers' turn, and returns the latest revision.
create function @.turn(system_id text, seen bigint) returns bigint language plpgsql set enable_seqscan = off set jit = off as $$
declare ${headVariables} later bigint;
  ignored text := pg_advisory_xact_lock(${turnLock});
begin
  ${findHead}
  if known = @.incarnation() then return head; end if;
  later := head + ${skippedSql('(select max(at) from @.commits where revision = head)')};
  perform @.skip_versions();
  insert into @.gaps values (head, later);
  insert into @.commits (revision, seq) values (later, later);
  update @.system set incarnation = @.incarnation();
  return later;
end $$;
`

/** Whether the branch `t` is the one that its transaction's conditions have chosen. */
const isChosen = (t: string): string => `(${t} > 0) <> (abs(${t}) = any(failed) is true)`
const isExecuted = (t: string): string => `${isChosen(t)} and abs(${t}) = any(lost) is not true`
const roundSteps = 'steps[ends[round + 2] + 1 : ends[round + 5]]'
const part = (kind: keyof typeof partKinds): string => `answer || int4send(${partKinds[kind]})`

const requestParameters = `system_id text, seen bigint, me bigint, number bigint, attempt int, seen_version bigint, wake_turn bigint,
  run_rounds @.run_round[], expects_others bool, marks text,
  ends int[], steps int[], all_topics bytea[], ct int[], ck bytea[], crev bigint[], cval bytea[], gt int[], gk bytea[],
  wt int[], wk bytea[], wlong bytea[], wval bytea[], wlease bigint[], recreated int[]`
const requestArguments = argumentsOf(requestParameters)

const lostSql = `array(select abs(wt[n]) from (select unnest(${roundSteps}) n) s
          where wlease[n] <> 0 and ${isChosen('wt[n]')} and not exists (select from @.leases where id = wlease[n]))`

/** Takes the locks, and sets `is_met` if another request had one of them. */
const takeLocks = `
  if run_rounds is not null then
    ${lockRuns}
  end if;
  if not pg_try_advisory_xact_lock(${turnLock}) then
    is_met := true;
    base := @.admit(cardinality(ends) / 3 - 1, attempt > 0, ck || gk, wk);
  end if;`

/** One statement for all that a request needs to know, if `is_plain` says that nothing is amiss and that it is no repetition. */
const findStanding = `select incarnation, (${latestSql}),
      id = system_id and closed is null and attempt < 2 and not exists (select from @.commits where writer = me and seq >= number)
    into known, head, is_plain from @.system;`

/** Ends a request that has run before with its stored answer. */
const answerRepetition = `${findAnswer('(wt is not null or run_rounds is null)')}
    if answer is not null then
      topics := '';
      said := ${news('me', 'marks')};
      if is_async or is_unflushed then unflushed := head; end if;
      effects.claimed := null;
      of_runs := record_send(row(${effectsSql}));
      return;
    end if;`

const runRound = `
        run_round := run_rounds[round / 3 + 1];
        if wlease is not null then lost := ${lostSql}; end if; ${executeRound}
        answer := ${part('runs')} || ${roundAnswerSql};`

const writing = `
-- A request has rounds, each with one revision; no transaction of a round touches what an earlier one of it writes.
-- "ends" has the last index of the conditions (c), gets (g) and steps of each round, after three zeros. "t" is a transaction's
-- number in its round, negative in its "otherwise". An array that would have only nulls may be null.
-- "steps" has the indexes of the writes (w), topic by topic. Those of a topic are followed by its negated index in "all_topics".
-- A write without a value is a deletion. "recreated" has the writes whose transaction has deleted their key before.
-- "attempt" is 2 if this request may have run before, 3 if that was long ago, 1 if an earlier one may still run, and otherwise 0.
-- "run_rounds" has what each round does to runs. "runs/request-sql.ts" executes that.
-- The request's revisions follow "first". "unflushed" is set if it must commit asynchronously.
create function @.apply(${requestParameters},
  out answer bytea, out said text, out first bigint, out unflushed bigint, out of_runs bytea)
language plpgsql ${byIndex} as $$
declare
  ${headVariables} is_plain bool; is_met bool := false; is_async bool; base bigint; fresh bigint; latest_number bigint; w int; d int;
  is_removed bool[]; reads bytea; keys bytea[]; rests bytea[]; touched text[]; topics text;
  ${runVariables} has_restarted bool; ignored text;
begin
  ${takeLocks}
  ${findStanding}
  if pg_is_in_recovery() or (is_plain and seen <= head and known = @.incarnation()) is not true then
    ${findHead}
    if known <> @.incarnation() then
      head := @.turn(system_id, seen); has_restarted := true; is_plain := false;
    end if;
  end if;
  if run_rounds is not null then
    ${findVersion}
    effects := (last_version, null, null, null, null, '{}')::@.run_effects;
  end if;
  if seen < head then
    perform from @.gaps where before > seen and after < seen;
    if found then perform @.refuse(null, false, seen); end if;
  end if;
  is_async := has_restarted is not true and (is_met or expects_others or ${isFlushOpenSql});
  first := head;
  if is_plain is not true then ${answerRepetition}
  end if;
  fresh := coalesce(base, head) + 1;
  answer := '';
  for round in 1 .. cardinality(ends) - 3 by 3 loop
    declare failed int[]; lost int[]; puts int[]; removed int[]; missed int[];
    begin
      if ck is not null then  -- rev: 0 absent, -1 present, -2 this value
        failed := array(select ct[n] from (select generate_series(ends[round] + 1, ends[round + 3]) n) c left join @.kv e on e.k = ck[n]
          where (case crev[n] when 0 then e.k is null when -1 then e.k is not null when -2 then e.value = cval[n] else e.revision = crev[n] end) is not true);
      end if;
      if run_rounds is not null then ${runRound}
      end if;
      if cardinality(failed) > 0 then answer := ${part('failed')} || @.sized(array_send(failed)); end if;
      if gk is not null then
        for g in ends[round + 1] + 1 .. ends[round + 4] loop
          if ${isChosen('gt[g]')} then keys := keys || gk[g]; end if;
        end loop;
        if keys is not null then
          select coalesce(string_agg(@.entry(e), ''), '') into reads from @.kv e where e.k = any(keys);
          answer := ${part('entries')} || @.sized(reads); keys := null;
        end if;
      end if;
      if wlease is not null then
        lost := ${lostSql};
        if cardinality(lost) > 0 then answer := ${part('lost')} || @.sized(array_send(lost)); end if;
      end if;
      foreach w in array ${roundSteps} loop
        if w > 0 then
          continue when not (${isExecuted('wt[w]')});
          if wval[w] is not null then
            puts := puts || w;
          else
            if removed is null then  -- One statement makes all deletions of the round.
              with deleted as (delete from @.kv using (select unnest(${roundSteps}) n) s
                where n > 0 and wval[n] is null and ${isExecuted('wt[n]')} and k = wk[n] returning n
              ) select array(select n from deleted) into removed;
              foreach d in array removed loop is_removed[d] := true; end loop;
            end if;
            if is_removed[w] is null then missed := missed || w; continue; end if;
          end if;
          keys := keys || coalesce(wlong[w], wk[w]);
          rests := rests || (int4send(w) || @.num(wlease[w]) || @.sized(wval[w]));
        elsif keys is not null then
          insert into @.log values (fresh, pg_column_size(keys) + pg_column_size(rests), all_topics[-w], keys, rests);
          touched[-w] := encode(all_topics[-w], 'hex'); head := fresh; keys := null; rests := null;
        end if;
      end loop;
      if missed is not null then answer := ${part('absent')} || @.sized(array_send(missed)); end if;
      if puts is not null then
        insert into @.kv select fresh, fresh, nullif(wlease[n], 0), wk[n], wlong[n], wval[n] from (select unnest(puts) n) c
          on conflict (k) do update set revision = excluded.revision, lease = excluded.lease, value = excluded.value;
        if recreated is not null then
          update @.kv set created = fresh from unnest(recreated) n where n = any(puts) and k = wk[n];
        end if;
      end if;
      answer := ${part('revision')} || @.num(head); fresh := greatest(fresh, head + 1);
    end;
  end loop;
  if head > first or attempt > 0 then insert into @.commits (revision, writer, seq, answer) values (head, me, number, answer); end if;
  if run_rounds is not null then
    if effects.version > last_version then ${recordRuns}
    else
      is_async := is_async or is_unflushed;
    end if;
    of_runs := record_send(row(${effectsSql}));
  end if;
  if attempt > 0 then ${endCalm} end if;
  if is_async and has_restarted is not true then
    unflushed := head;
    if head > first then first := @.take_place(first, coalesce(base, first), head); end if;
  end if;
  if touched is not null then topics := array_to_string(touched, ','); said := ${news('me', 'marks')}; end if;
end $$;

-- Answers with the revision that the request's own follow, whether there is a standby, the parts of the rounds, and
-- its effects on runs.
create procedure @.write(${requestParameters}, inout answer bytea)
language plpgsql as $$
declare applied record; ignored text;
begin
  -- The standby has the revision that the client has seen.
  if not (${hasDefaultsSql}) then call @.begin_write(seen); end if;
  applied := @.apply(${requestArguments});
  if applied.unflushed is not null then ignored := set_config('synchronous_commit', 'off', true); end if;
  commit;
  answer := @.num(applied.first) || int4send((${hasStandbySql})::int) || applied.answer || coalesce(applied.of_runs, '');
  if applied.unflushed is not null then
    ignored := @.flush();
    commit;
    ignored := set_config('synchronous_commit', 'off', true) || @.mark(applied.unflushed, null);
  end if;
  if applied.said is not null or applied.unflushed is not null then ${ring('applied.said')}
  end if;
end $$;

-- Removes a part of the log that is older than "kept_ms", but not the last revisions. It needs no turn. Returns whether more is left.
create function @.trim(kept_ms int, kept_revisions int) returns bool language plpgsql ${byIndex} as $$
declare upto bigint; taken int; done bigint;
begin
  if not pg_try_advisory_xact_lock(${trimLock}) then return false; end if;
  done := (select compacted from @.system);
  select max(revision), count(*) into upto, taken from (select revision, at from @.commits where revision > done order by revision limit 200) c
    where abs(extract(epoch from clock_timestamp() - at)) * 1000 >= kept_ms and revision <= (select max(revision) from @.commits) - kept_revisions;
  if upto is null then return false; end if;
  delete from @.log where revision between done and upto;
  delete from @.commits where revision >= done and revision < upto;
  update @.system set compacted = upto;
  return taken = 200;
end $$;
`

const reading = `
create function @.page(lo bytea, hi bytea, most bigint) returns bytea language plpgsql stable as $$
declare page bytea; has_long bool := true; last bytea := decode(repeat('ff', 33), 'hex'); top bytea;
begin
  if length(lo) <= ${indexedBytesMax} and length(hi) <= ${indexedBytesMax} then
    select string_agg(packed, ''), bool_or(is_long) into page, has_long
      from (select @.entry(e) packed, long is not null is_long from @.kv e where k >= lo and k < hi order by k limit most) p;
  end if;
  if has_long then  -- Long keys with one beginning are in the order of their hashes: sort up to the end of the last such run.
    top := substring(hi, 1, ${indexedBytesMax}) || last;
    top := coalesce((select substring(k, 1, ${indexedBytesMax}) || last from @.kv where k >= substring(lo, 1, ${indexedBytesMax}) and k <= top
      and coalesce(long, k) >= lo and coalesce(long, k) < hi order by k offset most - 1 limit 1), top);
    select string_agg(packed, '') into page from (select @.entry(e) packed from @.kv e where k >= substring(lo, 1, ${indexedBytesMax}) and k <= top
      and coalesce(long, k) >= lo and coalesce(long, k) < hi order by coalesce(long, k) limit most) p;
  end if;
  return coalesce(page, '');
end $$;

-- A revision, and at that revision the entries of the keys and a page for each range. It waits for the disk only if a commit that
-- is not durable yet has changed one of them.
create function @.read(system_id text, seen bigint, keys bytea[], los bytea[], his bytea[], mosts bigint[]) returns bytea
language plpgsql stable ${byIndex} as $$
declare ${headVariables} flushed bigint; shown bigint; answer bytea;
begin
  ${findHead}
  flushed := @.durable(head, seen); shown := flushed;
  if shown < head then
    if shown < done or exists (select from @.log l, unnest(l.keys) u(k) where revision > shown
      and (length(k) > ${indexedBytesMax} or k in (select unnest($3)) or exists (select from unnest(los, his) r(lo, hi) where k >= lo and k < hi)))
    then perform @.flush(); shown := head; end if;
  end if;
  if keys is not null then select string_agg(@.entry(e), '') into answer from @.kv e where k = any(keys); end if;
  answer := @.unsettled(flushed) || @.num(shown) || @.sized(coalesce(answer, ''));
  for n in 1 .. coalesce(cardinality(los), 0) loop answer := answer || @.sized(@.page(los[n], his[n], mosts[n])); end loop;
  return answer;
end $$;

-- The changes of the "watched" keys, for all watches of a process, from a bounded part of the log. Keys are unpacked only in
-- the "wanted" topics, and values only in rows with a watched key. Both are patterns of LIKE.
create function @.changes(system_id text, seen bigint, since bigint, watched bytea[], wanted bytea[]) returns bytea
language plpgsql stable ${byIndex} as $$
declare ${headVariables} upto bigint; changes bytea;
begin
  ${findHead}
  head := @.durable(head, seen); since := greatest(since, done + 1); upto := head;
  if head - since >= ${measuredRevisionsMin} then
    upto := coalesce((select revision from (select revision, row_number() over w n, sum(size) over w total from @.log where revision between since and head
      window w as (order by revision rows unbounded preceding)) l where n > ${logRowsPerRead} or total > 8388608 limit 1), head);
  end if;
  select string_agg(@.num(revision) || @.sized(k) || rest, '') into changes from (
    select revision, unnest(keys) k, unnest(rests) rest from @.log where revision between since and upto and topic like any(wanted)
      and true in (select unnest(keys) like any(watched)) is true) c
    where k like any(watched);
  return @.unsettled(head) || @.num(head) || @.num(upto) || @.num(done) || coalesce(changes, '');
end $$;

-- What a process asks every few seconds: the latest durable revision, the last position that was drawn for a staged row,
-- whether there are staged rows after a position, and whether the log should be trimmed.
create function @.look(system_id text, seen bigint, staged_after bigint) returns bytea language plpgsql stable ${byIndex} as $$
declare ${headVariables} is_trim_due bool;
begin
  ${findHead}
  head := @.durable(head, seen);
  select revision <= head - ${revisionsKeptMin} and abs(extract(epoch from clock_timestamp() - at)) * 1000 > ${logKeptMs} * 1.05
    into is_trim_due from @.commits where revision > done order by revision limit 1;
  return @.unsettled(head) || @.num(head) || @.num((select last_value from @.staged_position_seq))
    || int4send(((select min(position) from @.staged where position > staged_after) is not null)::int) || int4send((is_trim_due is true)::int);
end $$;

-- The latest revision, durable or not. Like a notification, it only tells the client when to read the log.
create function @.poll(out head bigint) language plpgsql stable set enable_seqscan = off set jit = off as $$
begin
  ${latestSql} into head;
end $$;
`

/** Follows a commit that has made `head` durable. A request that has failed may have left `pending` at or above it. */
const markHead = `if @.durable(head, 0) < head then perform set_config('synchronous_commit', 'off', true), @.mark(head, null); commit; end if;`

const leases = `
-- Grants a lease if "new_ttl_ms" is given, and renews these. Answers with the time, and with every lease: its id, its beat, its time to live, and
-- whether it has been overdue for that time. Since it must first be found overdue, one jump of the clock ends no lease.
--
-- It also lets watches see a commit whose writer has died before it could mark it as flushed.
--
-- A holder is behind a pooler if the "pid" that it was told is not the server's. The upper half of its beat then has a stamp of the
-- server's incarnation. Once that is out of date, the lease gets the time for which the pooler may keep its holder out.
-- The recovery from a crashed process keeps the incarnation, but resets the statistics. Those are read only for a late lease.
create procedure @.renew(system_id text, seen bigint, ids bigint[], new_ttl_ms int, pid int default null, inout answer bytea default null)
language plpgsql as $$
declare stamp bigint := 1 + (hashtext(@.incarnation()) & 524287); upper_half bigint := case when pid <> pg_backend_pid() then stamp << 32 else 0 end;
  head bigint;
begin
  call @.begin_write();
  head := @.head(system_id, seen);
  if new_ttl_ms is not null then insert into @.leases (id, ttl_ms) values (ids[1], new_ttl_ms) on conflict do nothing; end if;
  update @.leases set beat = upper_half | ((beat + 1) & 4294967295), renewed = clock_timestamp(), overdue = null where id = any(ids);
  update @.leases set overdue = clock_timestamp() where id = any(array(select id from @.leases
    where overdue is null and renewed + ttl_ms * interval '1 ms' < clock_timestamp() for update skip locked));
  select coalesce(string_agg(@.num(id) || @.num(beat) || @.num(ms) || @.num((overdue + ms * interval '1 ms' < clock_timestamp())::int), ''), '')
    into answer from @.leases, lateral (select ttl_ms::bigint + case when beat >> 32 = 0 then 0 when beat >> 32 <> stamp then ${poolerRetryMs}
      when renewed + ttl_ms * interval '0.5 ms' > clock_timestamp() then 0
      when renewed < pg_stat_get_bgwriter_stat_reset_time() then ${poolerRetryMs} else 0 end) t(ms);
  commit;
  answer := @.num((extract(epoch from clock_timestamp()) * 1000)::bigint) || answer;
  ${markHead}
end $$;

-- Ends each lease that still has this beat, or any if that is -1. The lock of its row decides between this and a renewal.
create procedure @.end_leases(system_id text, seen bigint, ids bigint[], beats bigint[]) language plpgsql as $$
declare first bigint; head bigint; ended bigint; topics text; touched text; said text; ignored text;
begin
  call @.begin_write();
  head := @.turn(system_id, seen); first := head;
  for ended in delete from @.leases l using unnest(ids, beats) u(id, beat) where l.id = u.id and u.beat in (l.beat, -1) returning l.id loop
    with removed as (delete from @.kv where lease = ended returning coalesce(long, k) k), logged as (
      insert into @.log select head + 1, sum(length(k)), @.topic(k), array_agg(k), array_agg(int4send(0) || @.num(0) || @.sized(null))
      from removed group by 3 returning topic
    ) select string_agg(encode(topic, 'hex'), ',') into touched from logged;
    if touched is not null then head := head + 1; topics := concat_ws(',', topics, touched); end if;
  end loop;
  if topics is not null then insert into @.commits (revision, seq) values (head, head); end if;
  commit;
  if topics is not null then
    ${markHead}
    said := ${news('0', "''")};
  end if;
  ${ring('said')}
end $$;
`

export const engineRoutines: string = lastingRoutines + basics + commitOrderRoutines + writing + reading + leases
