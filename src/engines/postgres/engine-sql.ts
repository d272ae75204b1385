/**
 * The tables and functions of the engine. `@` stands for the schema. `docs/explanation/decisions/0026-postgres-engine.md` has the reasons.
 *
 * Revisions are in the order of the commits (`commit-order-sql.ts`), so no watch waits at a gap. Whatever takes a lock is a
 * procedure that commits before it sends a byte: a client that has stopped reading cannot hold up the others.
 * Results are packed into one `bytea`, which `wire.ts` reads.
 *
 * A commit whose wait for the synchronous standby is cancelled becomes visible all the same, and only its client is told. So
 * clients keep the sequence `settled` at a revision that they know the standby to have, and use nothing above it unchecked.
 *
 * Starting a statement or a procedure costs the server more than writing a row. So a write uses few and simple statements,
 * and plain expressions where it can. Statements take values from the arrays by index, which copies none. A loop over a
 * query would copy the arrays into a form in which each index is a search.
 *
 * Every table needs a primary key, or a publication of all tables forbids its updates. No literal may have a backslash,
 * whose meaning depends on a setting.
 */
import { asOwner, callerSql, commitOrderRoutines, trimLock, turnLock } from './commit-order-sql.ts'

/** A B-tree entry holds at most 2,704 bytes, so a longer key is indexed by this many bytes and its SHA-256. */
export const indexedBytesMax = 2_048
/** The log has a row for each revision and *topic*: the first two segments of a key, cut to this length. */
export const topicBytesMax = 64
/** The log keeps the changes of this time. Watches trim it only if it has more than this many revisions. */
export const logKeptMs = 300_000
export const revisionsKeptMin = 1_000
/** One read of the watches covers about this many rows of the log. */
export const logRowsPerRead = 500
/** After a start of the server or a restore, more revisions are skipped than a lost primary can have given out since the last commit. */
const skippedPerSecond = 20_000
const skippedMax = 2 ** 28

/** After a failed login at the server, PgBouncer refuses its clients for this long (`server_login_retry`). */
const poolerRetryMs = 15_000

export const hasStandbySql = `current_setting('synchronous_standby_names') <> ''`

/** Tables are tiny when their plans are made, and must be read by index when they are large. */
const byIndex = `set enable_seqscan = off set enable_bitmapscan = off set enable_hashjoin = off set enable_mergejoin = off
  set enable_memoize = off set jit = off set plan_cache_mode = force_generic_plan`
const vacuumed = `autovacuum_vacuum_scale_factor = 0.02, autovacuum_vacuum_cost_delay = 0, vacuum_truncate = false,
  toast.autovacuum_vacuum_scale_factor = 0.02, toast.autovacuum_vacuum_cost_delay = 0, toast.vacuum_truncate = false`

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

/** Sets `head`, and `known` to the recorded incarnation. */
const findHead = `declare found_id text; reason text; lost_after bigint;
begin
  select id, closed, incarnation, (select max(revision) from @.commits), (select after from @.gaps where before > seen order by before limit 1)
    into found_id, reason, known, head, lost_after from @.system;
  if pg_is_in_recovery() then raise 'it is a standby' using errcode = '25006'; end if;
  if reason is not null then raise '%', reason using errcode = 'CD002'; end if;
  if found_id is distinct from system_id then raise 'it was replaced' using errcode = 'CD001'; end if;
  if seen > head or seen > lost_after then raise 'revision % was lost in a failover or a restore', seen using errcode = 'CD001'; end if;
end;`

/**
 * Tells the listeners which `topics` have changed after the revision `first` and up to `head`. NOTIFY holds a lock
 * of the whole server until its commit ends, so it gets a transaction of its own, which waits for no disk. Any role may send
 * a notification, so ours end with a hash that needs the system's identifier.
 */
const ring = (writer: string, marks: string): string => `
declare said text; topic bytea; ignored text;
begin
  if topics is null or pg_notification_queue_usage() >= 0.5 then commit; return; end if;
  foreach topic in array topics loop said := concat_ws(',', said, encode(topic, 'hex')); end loop;
  said := concat_ws(':', ${writer}, case when length(said || ${marks}) < 7800 then said else '' end, ${marks}, first, head, '');
  ignored := set_config('synchronous_commit', 'off', true)
    || pg_notify(trim('"' from '@'), said || encode(sha256(convert_to(said || system_id, 'UTF8')), 'base64'));
end;
commit;`

const basics = `
create sequence if not exists @.settled minvalue 0;
grant select on @.settled to public;

create function @.sized(b bytea) returns bytea language sql immutable return coalesce(int4send(length(b)) || b, int4send(-1));
create function @.num(n bigint) returns bytea language sql immutable return float8send(coalesce(n, 0)::float8);
create function @.entry(e @.kv) returns bytea language sql immutable
  return @.sized(coalesce(e.long, e.k)) || @.num(e.revision) || @.num(e.created) || @.num(e.lease) || @.sized(e.value);
create function @.topic(k bytea) returns bytea language sql immutable
  return substring(k, 1, least(${topicBytesMax}, position('/' in k) + position('/' in substring(k, position('/' in k) + 1))));

-- Returns the latest revision. It fails unless this is the client's system, with the greatest revision that the client has seen.
create function @.visible_head(system_id text, seen bigint) returns bigint language plpgsql stable set enable_seqscan = off set jit = off as $$
declare head bigint; known text;
begin
  ${findHead}
  return head;
end $$;

-- The same, for a transaction whose client may learn of all commits so far. It then ends only when they are durable.
create function @.head(system_id text, seen bigint) returns bigint language plpgsql stable as $$
declare head bigint := @.visible_head(system_id, seen);
begin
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
  return @.durably() or @.confirm(0) >= 0;
end $$;

-- The latest revision that was flushed if the standby may lack it, and otherwise 0.
create function @.unsettled() returns bigint language plpgsql stable set enable_seqscan = off set jit = off as $$
begin
  if not ${hasStandbySql} then return 0; end if;
  return coalesce((select revision from (select @.durable(max(revision), 0) revision from @.commits) c where revision > (select last_value from @.settled)), 0);
end $$;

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

-- Changes whenever commits may have been lost: when the server starts, and when a dump or a copy of the database is restored.
create function @.incarnation() returns text language sql stable
  return extract(epoch from pg_postmaster_start_time())::text || ' ' || pg_relation_filepath('@.system');

-- Takes the writers' turn, and returns the latest revision.
create function @.turn(system_id text, seen bigint) returns bigint language plpgsql set enable_seqscan = off set jit = off as $$
declare head bigint; known text; idle_seconds float8; later bigint;
  ignored text := pg_advisory_xact_lock(${turnLock});
begin
  ${findHead}
  if known = @.incarnation() then return head; end if;
  idle_seconds := extract(epoch from clock_timestamp() - (select max(at) from @.commits where revision = head));
  later := head + least(${skippedMax}, ${skippedPerSecond} * (60 + greatest(0, idle_seconds)))::bigint;
  insert into @.gaps values (head, later);
  insert into @.commits (revision, seq) values (later, later);
  update @.system set incarnation = @.incarnation();
  return later;
end $$;
`

/** Whether the branch `t` is the one that its transaction's conditions have chosen. */
const isChosen = (t: string): string => `(${t} > 0) <> (abs(${t}) = any(failed))`

const writing = `
-- A request has rounds, each with one revision; no transaction of a round touches what an earlier one of it writes.
-- "ends" has, for each round, the last index of its conditions (c), gets (g) and writes (w). "t" is a transaction's number in
-- its round, negative in its "otherwise". A write without a value is a deletion. "attempt" is 2 if this request may have
-- run before, 1 if an earlier one may still run, and otherwise 0.
-- "patches" has six numbers for each value that lacks a part of the stored one: the write's index, where the part belongs,
-- where it is in the stored value, its length, and how much of the new value's beginning and end the summary lacks.
-- The log gets a write's summary, if it has one, instead of its value.
create function @.apply(system_id text, seen bigint, me bigint, number bigint, attempt int, ends int[],
  ct int[], ck bytea[], crev bigint[], cval bytea[], gk bytea[],
  wt int[], wk bytea[], wlong bytea[], wval bytea[], wlease bigint[], wfresh int[], gt int[], patches int[], wsummary bytea[], expects_others bool,
  out answer bytea, out topics bytea[], out first bigint, out head bigint, out is_async bool)
language plpgsql ${byIndex} as $$
declare
  admitted record := @.admit(system_id, seen, cardinality(ends) / 3, attempt > 0, expects_others, ck || gk, wk);
  fresh bigint := admitted.base + 1;
  earlier record; c0 int := 1; g0 int := 1; w0 int := 1; c1 int; g1 int; w1 int; w int; last int;
  failed int[]; lost int[]; wrote int[]; changed int[]; deletions int[]; reads bytea;
begin
  head := admitted.head; first := head; is_async := admitted.is_async;
  select c.seq, c.answer into earlier from @.commits c where writer = me and seq >= number order by seq limit 1;
  if found then
    if earlier.seq > number then raise 'a later request has overtaken it' using errcode = 'CD003'; end if;
    answer := earlier.answer; topics := array[''::bytea]; return;
  end if;
  if attempt = 2 then
    if seen < (select compacted from @.system) then raise 'its answer was lost, and is no longer kept' using errcode = 'CD003'; end if;
  end if;
  -- If the stored value is not the one that the client knows, the write's condition fails.
  for p in 1 .. cardinality(patches) by 6 loop
    w := patches[p];
    wval[w] := (select overlay(wval[w] placing substring(value, patches[p + 2] + 1, patches[p + 3]) from patches[p + 1] + 1 for 0)
      from @.kv where k = wk[w]);
    wsummary[w] := substring(wval[w], 1, patches[p + 4]) || wsummary[w] || substring(wval[w], length(wval[w]) - patches[p + 5] + 1);
  end loop;
  answer := '';
  for round in 1 .. cardinality(ends) by 3 loop
    c1 := ends[round]; g1 := ends[round + 1]; w1 := ends[round + 2];
    failed := '{}'; lost := '{}'; wrote := '{}'; changed := '{}'; deletions := '{}'; reads := ''; last := 0;
    if c1 >= c0 then  -- rev: 0 absent, -1 present, -2 this value
      failed := array(select ct[n] from (select generate_series(c0, c1) n) c left join @.kv e on e.k = ck[n]
        where (case crev[n] when 0 then e.k is null when -1 then e.k is not null when -2 then e.value = cval[n] else e.revision = crev[n] end) is not true);
    end if;
    if g1 >= g0 and (gt is null or failed <> '{}' or 0 < any(gt[g0:g1])) then
      select coalesce(string_agg(@.entry(e), ''), '') into reads from @.kv e
        where e.k = any(array(select gk[n] from generate_series(g0, g1) n where gt is null or ${isChosen('gt[n]')}));
    end if;
    if 0 <> any(wlease[w0:w1]) then
      lost := array(select abs(wt[n]) from generate_series(w0, w1) n
        where wlease[n] <> 0 and ${isChosen('wt[n]')} and not exists (select from @.leases where id = wlease[n]));
    end if;
    for i in w0 .. w1 loop
      continue when not (${isChosen('wt[i]')}) or abs(wt[i]) = any(lost);
      if wval[i] is null then deletions := deletions || i; continue; end if;
      changed := changed || i;
      if wt[i] <> last then last := wt[i]; wrote := wrote || abs(last); end if;
    end loop;
    if last <> 0 then
      insert into @.kv select fresh, fresh, nullif(wlease[n], 0), wk[n], wlong[n], wval[n] from (select unnest(changed) n) c
        on conflict (k) do update set revision = excluded.revision, lease = excluded.lease, value = excluded.value;
      if 1 = any(wfresh[w0:w1]) then  -- deleted and put again by one transaction
        update @.kv set created = fresh from unnest(changed) n where wfresh[n] = 1 and k = wk[n];
      end if;
    end if;
    if cardinality(deletions) > 0 then
      with removed as (delete from @.kv using unnest(deletions) n where k = wk[n] returning n) select array(select n from removed) into deletions;
      foreach w in array deletions loop changed := changed || w; wrote := wrote || abs(wt[w]); end loop;
    end if;
    if cardinality(changed) > 0 then
      head := fresh; fresh := fresh + 1;
      with logged as (
        insert into @.log select head, sum(length(k) + size), @.topic(k), array_agg(coalesce(wlong[n], k)),
          array_agg(int4send(n) || @.num(wlease[n]) || int4send(size) || coalesce(wsummary[n], wval[n], ''))
        from (select n, wk[n] k, coalesce(length(wsummary[n]), length(wval[n]), -1) size from unnest(changed) n offset 0) c group by 3 returning topic
      ) select topics || array(select topic from logged where (topic = any(topics)) is not true) into topics;
    end if;
    answer := answer || @.num(head) || @.sized(array_send(failed)) || @.sized(array_send(lost)) || @.sized(array_send(wrote)) || @.sized(reads);
    c0 := c1 + 1; g0 := g1 + 1; w0 := w1 + 1;
  end loop;
  if head > first or attempt > 0 then insert into @.commits (revision, writer, seq, answer) values (head, me, number, answer); end if;
  if is_async and head > first then first := @.take_place(first, admitted.base, head); end if;
end $$;

-- Answers with the results of the rounds, the topics that have changed, and the revision "first" that its own follow.
-- The client knows that the standby has "replicated".
create procedure @.write(system_id text, seen bigint, me bigint, number bigint, attempt int, ends int[],
  ct int[], ck bytea[], crev bigint[], cval bytea[], gk bytea[],
  wt int[], wk bytea[], wlong bytea[], wval bytea[], wlease bigint[], wfresh int[], marks text, replicated bigint default 0,
  gt int[] default null, patches int[] default '{}', wsummary bytea[] default null, expects_others bool default false,
  inout answer bytea default null, inout has_standby bool default null, inout first bigint default null)
language plpgsql as $$
declare applied record; topics bytea[]; touched bytea; head bigint; ignored text;
begin
  if ${hasStandbySql} or current_setting('synchronous_commit') <> 'on' or current_setting('transaction_isolation') <> 'read committed' then
    call @.begin_write(replicated);
  end if;
  has_standby := ${hasStandbySql};
  applied := @.apply(system_id, seen, me, number, attempt, ends, ct, ck, crev, cval, gk, wt, wk, wlong, wval, wlease, wfresh, gt, patches, wsummary, expects_others);
  answer := applied.answer; topics := applied.topics; first := applied.first; head := applied.head;
  foreach touched in array coalesce(topics, '{}') loop answer := answer || @.sized(touched); end loop;
  if applied.is_async then
    ignored := set_config('synchronous_commit', 'off', true);
    commit;
    ignored := @.flush();
    commit;
    has_standby := ${hasStandbySql};
    ignored := set_config('synchronous_commit', 'off', true) || @.mark(head, null);
  else
    commit;
  end if;
  ${ring('me', 'marks')}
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

const isWatched = (key: string): string =>
  `(${key} = any(exact) or exists (select from unnest(prefixes) p where substring(${key}, 1, length(p)) = p))`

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
declare head bigint := @.visible_head(system_id, seen); shown bigint := @.durable(head, seen); answer bytea;
begin
  if shown < head then
    if shown < (select compacted from @.system) or exists (select from @.log l, unnest(l.keys) u(k) where revision > shown
      and (length(k) > ${indexedBytesMax} or k in (select unnest($3)) or exists (select from unnest(los, his) r(lo, hi) where k >= lo and k < hi)))
    then shown := @.head(system_id, seen); end if;
  end if;
  answer := @.num(shown) || @.sized(coalesce((select string_agg(@.entry(e), '') from @.kv e where k = any(keys)), ''));
  for n in 1 .. cardinality(los) loop answer := answer || @.sized(@.page(los[n], his[n], mosts[n])); end loop;
  return answer;
end $$;

-- The changes of the "exact" keys and under the prefixes, for all watches of a process, from a bounded part of the log.
-- Keys are unpacked only in the "wanted" topics, and values only in rows with a watched key. "wide" has the prefixes that
-- cover several topics. It also says whether there are staged rows after a position.
create function @.changes(system_id text, seen bigint, since bigint, exact bytea[], prefixes bytea[], wanted bytea[], wide bytea[],
  staged_after bigint default 0) returns bytea
language plpgsql stable ${byIndex} as $$
declare head bigint := @.durable(@.visible_head(system_id, seen), seen); done bigint := (select compacted from @.system);
  upto bigint; is_trim_due bool;
begin
  since := greatest(since, done + 1);
  upto := coalesce((select revision from (select revision, row_number() over w n, sum(size) over w total from @.log where revision between since and head
    window w as (order by revision rows unbounded preceding)) l where n > ${logRowsPerRead} or total > 8388608 limit 1), head);
  select revision <= head - ${revisionsKeptMin} and abs(extract(epoch from clock_timestamp() - at)) * 1000 > ${logKeptMs} * 1.05
    into is_trim_due from @.commits where revision > done order by revision limit 1;
  return @.num(head) || @.num(upto) || @.num(done) || @.num(is_trim_due::int)
    || @.num(((select min(position) from @.staged where position > staged_after) is not null)::int) || coalesce((
    select string_agg(@.num(l.revision) || @.sized(c.k) || c.rest, '')
    from (select * from @.log where revision between since and upto
      and (topic = any(wanted) or exists (select from unnest(wide) p where substring(topic, 1, length(p)) = p)) offset 0) l,
      lateral (select * from unnest(l.keys, l.rests) u(k, rest)
        where exists (select from unnest(l.keys) w(k) where ${isWatched('w.k')}) and ${isWatched('u.k')} offset 0) c), '');
end $$;
`

/** Follows a commit that has made `head` durable. A request that has failed may have left `pending` at or above it. */
const markHead = `if @.durable(head, 0) < head then perform set_config('synchronous_commit', 'off', true), @.mark(head, null); commit; end if;`

const leases = `
-- Grants a lease if "new_ttl_ms" is given, and renews these. Answers with every lease: its id, its beat, its time to live, and
-- whether it has been overdue for that time. Since it must first be found overdue, one jump of the clock ends no lease.
--
-- It also lets watches see a commit whose writer has died before it could mark it as flushed.
--
-- A holder is behind a pooler if the "pid" that it was told is not the server's. The upper half of its beat then has a stamp of the
-- server's incarnation. Once that is out of date, the lease gets the time for which the pooler may keep its holder out.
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
    into answer from @.leases, lateral (select ttl_ms::bigint + case when beat >> 32 in (0, stamp) then 0 else ${poolerRetryMs} end) t(ms);
  commit;
  ${markHead}
end $$;

-- Ends each lease that still has this beat, or any if that is -1. The lock of its row decides between this and a renewal.
create procedure @.end_leases(system_id text, seen bigint, ids bigint[], beats bigint[]) language plpgsql as $$
declare first bigint; head bigint; ended bigint; topics bytea[]; touched bytea[];
begin
  call @.begin_write();
  head := @.turn(system_id, seen); first := head;
  for ended in delete from @.leases l using unnest(ids, beats) u(id, beat) where l.id = u.id and u.beat in (l.beat, -1) returning l.id loop
    with removed as (delete from @.kv where lease = ended returning coalesce(long, k) k), logged as (
      insert into @.log select head + 1, sum(length(k)), @.topic(k), array_agg(k), array_agg(int4send(0) || @.num(0) || @.sized(null))
      from removed group by 3 returning topic
    ) select array_agg(topic) into touched from logged;
    if touched is not null then head := head + 1; topics := topics || touched; end if;
  end loop;
  if topics is not null then insert into @.commits (revision, seq) values (head, head); end if;
  commit;
  if topics is not null then ${markHead} end if;
  ${ring('0', "''")}
end $$;
`

export const engineRoutines: string = basics + commitOrderRoutines + writing + reading + leases
