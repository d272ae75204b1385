-- The routines of version 9, assembled from the files *-sql.ts. "@" stands for the schema.
-- This copy is only for reading. To write it again: UPDATE=1 node --test test/engines/postgres-upgrade.test.ts
-- If a statement changes, raise routinesVersion, unless that version is not released yet.

create function @.sized(bytes bytea) returns bytea language sql immutable
  return coalesce(int4send(length(bytes)) || bytes, int4send(-1));
create function @.num(number bigint) returns bytea language sql immutable
  return float8send(coalesce(number, 0)::float8);
create function @.entry(stored @.kv) returns bytea language sql immutable
  return @.sized(coalesce(stored.long, stored.k)) || @.num(stored.revision) || @.num(stored.created)
|| @.num(stored.lease) || @.sized(stored.value);

-- Changes whenever commits may have been lost: when the server starts, and when a dump or a copy of the database is
-- restored.
create function @.incarnation() returns text language sql stable
  return extract(epoch from pg_postmaster_start_time())::text || ' ' || pg_relation_filepath('@.system'::regclass);

create sequence if not exists @.settled minvalue 0;
grant select on @.settled to public;
-- Its value has no meaning. Setting it is the cheapest write.
create sequence if not exists @.scratch;
grant select, update on @.scratch to public;

create function @.topic(key bytea) returns bytea language sql immutable
  return substring(
    key, 1, least(64, position('/' in key) + position('/' in substring(key, position('/' in key) + 1)))
  );

create function @.refuse(reason text, is_replaced bool, seen bigint) returns void language plpgsql as $$
begin
  if pg_is_in_recovery() then
    raise 'it is a standby' using errcode = '25006';
  end if;
  if reason is not null then
    raise '%', reason using errcode = 'CD002';
  end if;
  if is_replaced then
    raise 'it was replaced' using errcode = 'CD001';
  end if;
  raise 'revision % was lost in a failover or a restore', seen using errcode = 'CD001';
end $$;

-- Returns the latest revision. It fails unless this is the client's system, with the greatest revision that the client
-- has seen. The client may learn of all commits so far, so the transaction ends only when they are durable.
create function @.head(system_id text, seen bigint)
returns bigint language plpgsql stable set enable_seqscan = off set jit = off as $$
declare
  head bigint;
  done bigint;
  known text;
  found_id text;
  reason text;
  is_lost bool;
begin
  select id, closed, incarnation, compacted, (select revision from @.commits order by revision desc limit 1),
    exists (select from @.gaps where before > seen and after < seen)
  into found_id, reason, known, done, head, is_lost
  from @.system;
  if pg_is_in_recovery() or reason is not null or found_id is distinct from system_id or seen > head or is_lost then
    perform @.refuse(reason, found_id is distinct from system_id, seen);
  end if;
  if @.durable(head, seen) < head then
    perform @.flush();
  end if;
  return head;
end $$;

-- Records that the standby has this revision. Of two at once the lower may win, which only costs a reader a commit.
create function @.confirm(replicated bigint) returns bigint language plpgsql security definer set search_path = pg_catalog, pg_temp as $$
begin
  if not has_table_privilege(coalesce(nullif(current_setting('role'), 'none'), session_user), '@.kv', 'update') then
    replicated := 0;
  end if;
  return setval('@.settled', greatest(replicated, (select last_value from @.settled)));
end $$;

-- Makes the commit wait for the disk and the standby, whatever the defaults of the role or the database. Only a
-- transaction that has written waits, so with a standby it writes: its commit then proves all earlier ones. Returns
-- whether there is one.
create function @.durably(replicated bigint default 0) returns bool language plpgsql set search_path = pg_catalog, pg_temp as $$
begin
  if current_setting('synchronous_commit') in ('off', 'local') then
    set local synchronous_commit = on;
  end if;
  if not current_setting('synchronous_standby_names') <> '' then
    return false;
  end if;
  set local client_min_messages = warning;
  return @.confirm(replicated) >= 0;
end $$;

-- Makes this transaction write, so that its commit proves all earlier ones also without a standby. It may run
-- with any "search_path".
create function @.flush() returns bool language plpgsql as $$
begin
  if pg_catalog.current_setting('synchronous_standby_names') operator(pg_catalog.<>) ''
    or pg_catalog.current_setting('synchronous_commit') operator(pg_catalog.<>) 'on'
  then
    perform @.durably();
  end if;
  return pg_catalog.setval('@.scratch', 1) is not null;
end $$;

-- The answer of each read begins with this: the revision that it shows if the standby may lack that, and otherwise 0.
create function @.unsettled(shown bigint) returns bytea language sql
  return @.num(
    case when current_setting('synchronous_standby_names') <> '' and shown > coalesce(pg_sequence_last_value('@.settled'::regclass), 0) then shown end
  );

-- When this has committed undisturbed, the standby has the revision "needed". Returns false if a failover has lost it.
create function @.settle(system_id text, seen bigint, needed bigint) returns bool language plpgsql set search_path = pg_catalog, pg_temp as $$
begin
  if needed > @.head(system_id, seen) or exists (select from @.gaps where before > needed and after < needed) then
    return false;
  end if;
  if needed > (select last_value from @.settled) then
    perform @.durably();
  end if;
  return true;
end $$;

-- Begins a transaction that does not depend on the defaults of the role or the database.
create procedure @.begin_write(replicated bigint default 0) language plpgsql as $$
begin set local search_path = pg_catalog, pg_temp;
  begin
    if current_setting('transaction_isolation') <> 'read committed' then
      commit; set local search_path = pg_catalog, pg_temp;
      set transaction isolation level read committed;
    end if;
    perform @.durably(replicated);
  end;
end $$;

-- Takes the writers' turn, and returns the latest revision.
create function @.turn(system_id text, seen bigint)
returns bigint language plpgsql set enable_seqscan = off set jit = off as $$
declare
  head bigint;
  done bigint;
  known text;
  found_id text;
  reason text;
  is_lost bool;
  later bigint;
  ignored text := pg_advisory_xact_lock(1128354372, '@.kv'::regclass::oid::int);
begin
  select id, closed, incarnation, compacted, (select revision from @.commits order by revision desc limit 1),
    exists (select from @.gaps where before > seen and after < seen)
  into found_id, reason, known, done, head, is_lost
  from @.system;
  if pg_is_in_recovery() or reason is not null or found_id is distinct from system_id or seen > head or is_lost then
    perform @.refuse(reason, found_id is distinct from system_id, seen);
  end if;
  if known = @.incarnation() then
    return head;
  end if;
  later := head + least(268435456, 20000 * (60 + greatest(0, extract(epoch from clock_timestamp() - (select max(at) from @.commits where revision = head)))))::bigint;
  perform @.skip_versions();
  insert into @.gaps values (head, later);
  insert into @.commits (revision, seq) values (later, later);
  update @.system set incarnation = @.incarnation();
  return later;
end $$;

create sequence if not exists @.pending minvalue 0;
create sequence if not exists @.flushed minvalue 0;
grant select on @.pending, @.flushed to public;

-- The latest revision up to "head" that is known to be durable, as "seen" is. It reads the sequences in the reverse
-- order of their changes.
create function @.durable(head bigint, seen bigint) returns bigint language sql
  return case when head > coalesce(pg_sequence_last_value('@.pending'::regclass), 0) then head else least(head, greatest(seen, coalesce(pg_sequence_last_value('@.flushed'::regclass), 0))) end;

-- Raises "flushed", and sets "pending", unless they are null.
create function @.mark(flushed bigint, pending bigint) returns bigint language plpgsql security definer set search_path = pg_catalog, pg_temp as $$
begin
  if not has_table_privilege(coalesce(nullif(current_setting('role'), 'none'), session_user), '@.kv', 'update') then
    raise insufficient_privilege;
  end if;
  if flushed > coalesce(pg_sequence_last_value('@.flushed'::regclass), 0) then
    perform pg_advisory_xact_lock(1128354374, '@.kv'::regclass::oid::int);
    flushed := setval('@.flushed', greatest(flushed, coalesce(pg_sequence_last_value('@.flushed'::regclass), 0)));
  end if;
  return setval('@.pending', pending);
end $$;

-- Lets a request begin that has met another. It may use one revision for each round after "base". If that is null, it
-- has the turn. A request that may meet an earlier one of its writer needs the turn, and so does the first after a
-- restart.
create function @.admit(rounds int, needs_turn bool, read_keys bytea[], written_keys bytea[], out base bigint)
language plpgsql as $$
declare
  known text;
  head bigint;
  locks bigint[];
  lock bigint;
  ignored text;
begin
  select incarnation into known from @.system;
  if known = @.incarnation() and not needs_turn and cardinality(written_keys) <= current_setting('max_locks_per_transaction')::bigint * current_setting('max_connections')::int / 16 then
    -- The lowest bit tells a write. All requests lock in the same order.
    locks := array(
      select (hashtextextended(encode(key, 'hex'), '@.kv'::regclass::oid::int) & -2) + max(writes)
      from (select unnest(read_keys), 0 union all select unnest(written_keys), 1) used(key, writes)
      group by key
      order by 1
    );
  end if;
  if locks is null or cardinality(locks) > current_setting('max_locks_per_transaction')::bigint * current_setting('max_connections')::int / 16 then
    ignored := pg_advisory_xact_lock(1128354372, '@.kv'::regclass::oid::int);
    return;
  end if;
  ignored := pg_advisory_xact_lock_shared(1128354372, '@.kv'::regclass::oid::int);
  foreach lock in array locks loop
    ignored := case lock & 1 when 1 then pg_advisory_xact_lock(lock - 1) else pg_advisory_xact_lock_shared(lock) end;
  end loop;
  select revision from @.commits order by revision desc limit 1 into base;
  loop
    begin
      while not pg_try_advisory_xact_lock(-'@.kv'::regclass::oid::int, ((base + 1) % 2147483647)::int) loop
        base := base + 1;
      end loop;
      for nth in 2 .. rounds loop
        if not pg_try_advisory_xact_lock(-'@.kv'::regclass::oid::int, ((base + nth) % 2147483647)::int) then
          base := base + nth;
          raise sqlstate 'CD004';
        end if;
      end loop;
      select revision from @.commits order by revision desc limit 1 into head;
      if head <= base then
        return;
      end if;
      base := head;
      raise sqlstate 'CD004';
      -- This releases the locks of the attempt.
    exception when sqlstate 'CD004' then
      null;
    end;
  end loop;
end $$;

-- Prepares the asynchronous commit of the revisions after "base" and up to "last". Returns the revision that they
-- follow. It keeps the locks that it has waited for, so no request reserves a lower revision that was not used.
create function @.take_place(head bigint, base bigint, last bigint) returns bigint language plpgsql as $$
declare
  ignored text;
begin
  if base > head then
    for nth in 0 .. base - head - 1 loop
      ignored := pg_advisory_xact_lock_shared(-'@.kv'::regclass::oid::int, ((base - nth) % 2147483647)::int);
    end loop;
    select revision from @.commits order by revision desc limit 1 into head;
  end if;
  ignored := @.mark(case when head > coalesce(pg_sequence_last_value('@.pending'::regclass), 0) then head end, last);
  return head;
end $$;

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
  system_id text, seen bigint, me bigint, number bigint, attempt int, seen_runs bigint[], wake_turn bigint,
  run_rounds @.request_round[], expects_others bool, marks text, ends int[], steps int[], all_topics bytea[],
  condition_owners int[], condition_keys bytea[], condition_codes bigint[], condition_values bytea[],
  get_owners int[], get_keys bytea[], write_owners int[], write_keys bytea[], write_long_keys bytea[],
  write_values bytea[], write_leases bigint[], recreated int[], out answer bytea, out said text, out first bigint, out unflushed bigint, out of_runs bytea
) language plpgsql set enable_seqscan = off set enable_bitmapscan = off set enable_hashjoin = off set enable_mergejoin = off
set enable_memoize = off set enable_sort = off set jit = off set plan_cache_mode = force_generic_plan set search_path = pg_catalog, pg_temp as $$
declare
  head bigint;
  done bigint;
  known text;
  found_id text;
  reason text;
  is_lost bool;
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
  last_version bigint;
  is_unflushed bool;
  is_version_lost bool;
  effects @.run_effects;
  changes @.request_round;
  is_ordered bool;
  is_awaited bool;
  ticket bigint;
  woken_offers bigint[];
  first_version bigint;
  entered @.lane_entry[];
  has_restarted bool;
  ignored text;
begin
  if run_rounds is not null then
    is_ordered := true;
    is_met := not pg_try_advisory_xact_lock(1128354375, '@.kv'::regclass::oid::int);
    if is_met then
      ignored := pg_advisory_xact_lock(1128354375, '@.kv'::regclass::oid::int);
    end if;
  end if;
  if not pg_try_advisory_xact_lock(1128354372, '@.kv'::regclass::oid::int) then
    is_met := true;
    base := @.admit(cardinality(ends) / 3 - 1, attempt > 0, condition_keys || get_keys, write_keys);
  end if;
  select incarnation, (select revision from @.commits order by revision desc limit 1),
    id = system_id
    and closed is null
    and attempt < 2
    and not exists (select from @.commits where writer = me and seq >= number)
  into known, head, is_plain
  from @.system;
  if pg_is_in_recovery() or (is_plain and seen <= head and known = @.incarnation()) is not true then
    select id, closed, incarnation, compacted, (select revision from @.commits order by revision desc limit 1),
      exists (select from @.gaps where before > seen and after < seen)
    into found_id, reason, known, done, head, is_lost
    from @.system;
    if pg_is_in_recovery() or reason is not null or found_id is distinct from system_id or seen > head or is_lost then
      perform @.refuse(reason, found_id is distinct from system_id, seen);
    end if;
    if known <> @.incarnation() then
      head := @.turn(system_id, seen);
      has_restarted := true;
      is_plain := false;
    end if;
  end if;
  if run_rounds is not null then
    select latest.version, latest.is_async and latest.version > seen_runs[1],
      latest.version < seen_runs[1]
      or exists (
        select from @.version_gaps
        where before > seen_runs[2] and (after < seen_runs[2] or after_record < seen_runs[1] or case when seen_runs[3] < pg_snapshot_xmax(pg_current_snapshot())::text::bigint
            then pg_xact_status(seen_runs[3]::text::xid8) = 'aborted' end)
      )
      or (seen_runs[2] > greatest(latest.version, pg_sequence_last_value('@.last_ticket'::regclass)) or case when seen_runs[3] < pg_snapshot_xmax(pg_current_snapshot())::text::bigint
          then pg_xact_status(seen_runs[3]::text::xid8) = 'aborted' end) and @.has_restarted()
    into last_version, is_unflushed, is_version_lost
    from @.run_commits latest
    order by latest.version desc
    limit 1;
    if is_version_lost then
      raise 'version % of the runs was lost in a failover or a restore', seen_runs[2] using errcode = 'CD001';
    end if;
    effects.version := pg_sequence_last_value('@.run_versions'::regclass);
    ignored := nextval('@.survey_stamp');
    if (pg_sequence_last_value('@.rosters_began'::regclass) > 0) then
      perform set_config('cardumen.expects_dead_rows', 'on', true);
    end if;
    first_version := effects.version;
  end if;
  if seen < head then
    perform from @.gaps where before > seen and after < seen;
    if found then
      perform @.refuse(null, false, seen);
    end if;
  end if;
  is_async := has_restarted is not true and (is_met or expects_others or coalesce(pg_sequence_last_value('@.pending'::regclass), 0) > greatest(head - 1, coalesce(pg_sequence_last_value('@.flushed'::regclass), 0)));
  first := head;
  if is_plain is not true then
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
      said := concat_ws(
        ':', me, case when octet_length(topics || marks) < 7800 then topics else '' end, marks, first, head, ''
      );
      if is_async or is_unflushed then
        unflushed := head;
      end if;
      of_runs := record_send(row(last_version, ticket, pg_current_xact_id_if_assigned()::text::bigint, effects.marks, effects.claimed,
        woken_offers));
      return;
    end if;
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
        );
      end if;
      if run_rounds is not null then
        changes := run_rounds[round / 3 + 1];
        if write_leases is not null then
          lost := array(
            select abs(write_owners[nth])
            from (select unnest(steps[ends[round + 2] + 1 : ends[round + 5]]) nth) step
            where write_leases[nth] <> 0
              and (write_owners[nth] > 0) <> (abs(write_owners[nth]) = any(failed) is true)
              and not exists (select from @.leases where id = write_leases[nth])
          );
        end if;
        if changes.writes is not null and written_version is null then
          effects := @.change_runs(effects, changes, failed, lost);
          failed := effects.failed;
          written_version := effects.version;
        end if;
        if changes.commander is not null and changes.commander = any(failed) is not true then
          effects := case
            when changes.command is null then @.claim(effects, changes.offer, changes.is_review is true)
            else @.run_command(effects, changes.command::jsonb)
          end;
        end if;
        answer := answer || int4send(5) || @.num(written_version) || @.sized(effects.answer);
      end if;
      if cardinality(failed) > 0 then
        answer := answer || int4send(1) || @.sized(array_send(failed));
      end if;
      if get_keys is not null then
        for nth_get in ends[round + 1] + 1 .. ends[round + 4] loop
          if (get_owners[nth_get] > 0) <> (abs(get_owners[nth_get]) = any(failed) is true) then
            keys := keys || get_keys[nth_get];
          end if;
        end loop;
        if keys is not null then
          select coalesce(string_agg(@.entry(stored), ''), '') into reads from @.kv stored where stored.k = any(keys);
          answer := answer || int4send(2) || @.sized(reads);
          keys := null;
        end if;
      end if;
      if write_leases is not null then
        lost := array(
          select abs(write_owners[nth])
          from (select unnest(steps[ends[round + 2] + 1 : ends[round + 5]]) nth) step
          where write_leases[nth] <> 0
            and (write_owners[nth] > 0) <> (abs(write_owners[nth]) = any(failed) is true)
            and not exists (select from @.leases where id = write_leases[nth])
        );
        if cardinality(lost) > 0 then
          answer := answer || int4send(3) || @.sized(array_send(lost));
        end if;
      end if;
      foreach nth_write in array steps[ends[round + 2] + 1 : ends[round + 5]] loop
        if nth_write > 0 then
          continue when not ((write_owners[nth_write] > 0) <> (abs(write_owners[nth_write]) = any(failed) is true) and abs(write_owners[nth_write]) = any(lost) is not true);
          if write_values[nth_write] is not null then
            puts := puts || nth_write;
          else
            if removed is null then
              -- One statement makes all deletions of the round.
              with deleted as (
                delete from @.kv using (select unnest(steps[ends[round + 2] + 1 : ends[round + 5]]) nth) step
                where nth > 0 and write_values[nth] is null and (write_owners[nth] > 0) <> (abs(write_owners[nth]) = any(failed) is true) and abs(write_owners[nth]) = any(lost) is not true and k = write_keys[nth]
                returning nth
              )
              select array(select nth from deleted), nextval('@.survey_stamp')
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
      end loop;
      if missed is not null then
        answer := answer || int4send(4) || @.sized(array_send(missed));
      end if;
      if puts is not null then
        insert into @.kv
        select fresh, fresh, nullif(write_leases[nth], 0), write_keys[nth], write_long_keys[nth], write_values[nth]
        from (select unnest(puts) nth) put
        on conflict (k) do update
        set revision = excluded.revision, lease = excluded.lease, value = excluded.value;
        if recreated is not null then
          update @.kv set created = fresh from unnest(recreated) nth where nth = any(puts) and k = write_keys[nth];
        end if;
      end if;
      answer := answer || int4send(0) || @.num(head);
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
      is_async := is_async or current_setting('synchronous_standby_names') <> '';
      is_awaited := exists (select from @.run_waits where mark = any(effects.marks) and abs(listener) <> me);
      ignored := pg_advisory_xact_lock(1128354377, '@.kv'::regclass::oid::int);
      -- Until the gap is committed, "last_ticket" must show which commits have survived a restart.
      ticket := case when has_restarted then nextval('@.run_versions') else @.take_ticket() end;
      if is_awaited then
        perform from @.run_waits where mark = any(effects.marks) and listener > 0 and listener <> me limit 1;
        if found then
          perform case
            when pg_notification_queue_usage() < 0.5
              then pg_notify('cardumen_' || listener, concat_ws(',', ticket, case when length(news) < 7900 then news end))
          end
          from (
            select listener, string_agg(mark::text, ',') as news
            from @.run_waits where mark = any(effects.marks) and listener > 0 and listener <> me
            group by listener
          ) grouped;
          is_async := true;
        end if;
      end if;
      if is_ordered then
        if effects.woken is not null then
          declare
            lane @.lanes;
            entry @.lane_entry;
          begin
            foreach lane in array effects.woken loop
              if (lane.queue, lane.module, lane.route) = (entry.queue, entry.module, entry.route) then
                entry.count := entry.count + 1;
                entered[cardinality(entered)] := entry;
              else
                entry := (lane.work_mark, lane.module, lane.queue, lane.route, 1, null, null, null)::@.lane_entry;
                entered := entered || entry;
              end if;
            end loop;
            effects.woken := null;
          end;
        end if;
        if entered is not null then
          woken_offers := @.wake_workers(entered, me, wake_turn, ticket::text);
          entered := null;
        end if;
        is_async := (is_async or 0 < any(woken_offers) or cardinality(effects.marks) > 5) is true;
      end if;
      insert into @.run_commits (version, calm_since, is_async, marks)
      select ticket, coalesce(latest.calm_since, latest.version), is_async, effects.marks
      from (select version, calm_since from @.run_commits order by version desc limit 1) latest;
      last_version := ticket;
    else
      is_async := is_async or is_unflushed;
    end if;
    of_runs := record_send(row(last_version, ticket, pg_current_xact_id_if_assigned()::text::bigint, effects.marks, effects.claimed,
      woken_offers));
  end if;
  if attempt > 0 then
    update @.run_commits set calm_since = version + 1 where version = (select version from @.run_commits order by version desc limit 1);
    ignored := nextval('@.survey_stamp');
  end if;
  if is_async and has_restarted is not true then
    unflushed := head;
    if head > first then
      first := @.take_place(first, coalesce(base, first), head);
    end if;
  end if;
  if touched is not null then
    topics := array_to_string(touched, ',');
    said := concat_ws(
      ':', me, case when octet_length(topics || marks) < 7800 then topics else '' end, marks, first, head, ''
    );
  end if;
end $$;

-- Answers with the revision that the request's own follow, whether there is a standby, the parts of the rounds, and its
-- effects on runs.
create procedure @.write(
  system_id text, seen bigint, me bigint, number bigint, attempt int, seen_runs bigint[], wake_turn bigint,
  run_rounds @.request_round[], expects_others bool, marks text, ends int[], steps int[], all_topics bytea[],
  condition_owners int[], condition_keys bytea[], condition_codes bigint[], condition_values bytea[],
  get_owners int[], get_keys bytea[], write_owners int[], write_keys bytea[], write_long_keys bytea[],
  write_values bytea[], write_leases bigint[], recreated int[], inout answer bytea) language plpgsql as $$
begin set local search_path = pg_catalog, pg_temp;
  declare
    applied pg_catalog.record;
    ignored pg_catalog.text;
  begin
    -- The standby has the revision that the client has seen.
    if not (not pg_catalog.current_setting('synchronous_standby_names') operator(pg_catalog.<>) ''
      and pg_catalog.current_setting('synchronous_commit') operator(pg_catalog.=) 'on'
      and pg_catalog.current_setting('transaction_isolation') operator(pg_catalog.=) 'read committed') then
      call @.begin_write(seen);
    end if;
    applied := @.apply(
      system_id, seen, me, number, attempt, seen_runs, wake_turn,
      run_rounds, expects_others, marks, ends, steps, all_topics,
      condition_owners, condition_keys, condition_codes, condition_values,
      get_owners, get_keys, write_owners, write_keys, write_long_keys,
      write_values, write_leases, recreated);
    if applied.unflushed is not null then
      ignored := set_config('synchronous_commit', 'off', true);
    end if;
    commit; set local search_path = pg_catalog, pg_temp;
    answer := @.num(applied.first) || int4send((current_setting('synchronous_standby_names') <> '')::int) || applied.answer
    || coalesce(applied.of_runs, '');
    if applied.unflushed is not null then
      ignored := @.flush();
      commit; set local search_path = pg_catalog, pg_temp;
      ignored := set_config('synchronous_commit', 'off', true) || @.mark(applied.unflushed, null);
    end if;
    if applied.said is not null or applied.unflushed is not null then
      ignored := case
        when applied.said is not null and pg_notification_queue_usage() < 0.5
          then set_config('synchronous_commit', 'off', true) || pg_notify(
            trim('"' from '@'), applied.said || encode(sha256(convert_to(applied.said || system_id, 'UTF8')), 'base64')
          )::text
      end;
      commit; set local search_path = pg_catalog, pg_temp;
    end if;
  end;
end $$;

-- Removes a part of the log that is older than "kept_ms", but not the last revisions. It needs no turn. Returns whether
-- more is left.
create function @.trim(kept_ms int, kept_revisions int) returns bool language plpgsql set enable_seqscan = off set enable_bitmapscan = off set enable_hashjoin = off set enable_mergejoin = off
set enable_memoize = off set enable_sort = off set jit = off set plan_cache_mode = force_generic_plan set search_path = pg_catalog, pg_temp as $$
declare
  up_to bigint;
  taken int;
  done bigint;
  full_at bigint;
begin
  if not pg_try_advisory_xact_lock(1128354373, '@.kv'::regclass::oid::int) then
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
  where bytes >= 2097152;
  up_to := coalesce(full_at, up_to);
  delete from @.log where revision between done and up_to;
  -- "forget" leaves earlier commits, for the rare calls that keep no revisions.
  delete from @.commits where revision >= case when kept_revisions = 0 then 0 else done end and revision < up_to;
  update @.system set compacted = up_to;
  return taken = 200 or full_at is not null;
end $$;

-- Removes a part of the log up to a revision, however young it is. Returns whether more is left. The commits lose only
-- their answers, since their rows keep a request that is still on its way from committing late or twice.
create function @.forget(wanted bigint) returns bool language plpgsql set enable_seqscan = off set enable_bitmapscan = off set enable_hashjoin = off set enable_mergejoin = off
set enable_memoize = off set enable_sort = off set jit = off set plan_cache_mode = force_generic_plan set search_path = pg_catalog, pg_temp as $$
declare
  done bigint;
  up_to bigint;
begin
  perform pg_advisory_xact_lock(1128354373, '@.kv'::regclass::oid::int);
  done := (select compacted from @.system);
  select coalesce(max(revision), done)
  into up_to
  from (select revision from @.commits where revision > done and revision <= wanted order by revision limit 200) oldest;
  delete from @.log where revision between done and up_to;
  update @.commits set answer = null where revision between done and up_to and answer is not null;
  update @.system set compacted = up_to;
  return up_to > done;
end $$;

create function @.page(first_key bytea, end_key bytea, page_size bigint) returns bytea language plpgsql stable as $$
declare
  page bytea;
  has_long bool := true;
  last bytea := decode(repeat('ff', 33), 'hex');
  top bytea;
begin
  if length(first_key) <= 2048 and length(end_key) <= 2048 then
    select string_agg(packed, ''), bool_or(is_long)
    into page, has_long
    from (
      select @.entry(stored) packed, long is not null is_long
      from @.kv stored
      where k >= first_key and k < end_key
      order by k
      limit page_size
    ) listed;
  end if;
  if has_long then
    -- Long keys with one beginning are in the order of their hashes: sort up to the end of the last such run.
    top := substring(end_key, 1, 2048) || last;
    top := coalesce(
      (
        select substring(k, 1, 2048) || last
        from @.kv
        where k >= substring(first_key, 1, 2048)
          and k <= top
          and coalesce(long, k) >= first_key
          and coalesce(long, k) < end_key
        order by k offset page_size - 1
        limit 1
      ),
      top
    );
    select string_agg(packed, '')
    into page
    from (
      select @.entry(stored) packed
      from @.kv stored
      where k >= substring(first_key, 1, 2048)
        and k <= top
        and coalesce(long, k) >= first_key
        and coalesce(long, k) < end_key
      order by coalesce(long, k)
      limit page_size
    ) listed;
  end if;
  return coalesce(page, '');
end $$;

-- A revision, and at that revision the entries of the keys and a page for each range. It waits for the disk only if a
-- commit that is not durable yet has changed one of them.
create function @.read(
  system_id text, seen bigint, keys bytea[], first_keys bytea[], end_keys bytea[], page_sizes bigint[]
) returns bytea language plpgsql stable set enable_seqscan = off set enable_bitmapscan = off set enable_hashjoin = off set enable_mergejoin = off
set enable_memoize = off set enable_sort = off set jit = off set plan_cache_mode = force_generic_plan set search_path = pg_catalog, pg_temp as $$
declare
  head bigint;
  done bigint;
  known text;
  found_id text;
  reason text;
  is_lost bool;
  flushed bigint;
  shown bigint;
  answer bytea;
begin
  select id, closed, incarnation, compacted, (select revision from @.commits order by revision desc limit 1),
    exists (select from @.gaps where before > seen and after < seen)
  into found_id, reason, known, done, head, is_lost
  from @.system;
  if pg_is_in_recovery() or reason is not null or found_id is distinct from system_id or seen > head or is_lost then
    perform @.refuse(reason, found_id is distinct from system_id, seen);
  end if;
  flushed := @.durable(head, seen);
  shown := flushed;
  if shown < head then
    if shown < done
      or exists (
        select from @.log, unnest(log.keys) changed(key)
        where revision > shown
          and (
            length(key) > 2048
            or key in (select unnest($3))
            or exists (
              select from unnest(first_keys, end_keys) asked(first_key, end_key)
              where key >= first_key and key < end_key
            )
          )
      )
    then
      perform @.flush();
      shown := head;
    end if;
  end if;
  if keys is not null then
    select string_agg(@.entry(stored), '') into answer from @.kv stored where k = any(keys);
  end if;
  answer := @.unsettled(flushed) || @.num(shown) || @.sized(coalesce(answer, ''));
  for nth in 1 .. coalesce(cardinality(first_keys), 0) loop
    answer := answer || @.sized(@.page(first_keys[nth], end_keys[nth], page_sizes[nth]));
  end loop;
  return answer;
end $$;

-- The changes of the "watched" keys, for all watches of a process, from a bounded part of the log. Keys are unpacked
-- only in the "wanted" topics, and values only in rows with a watched key. Both are patterns of LIKE.
create function @.changes(system_id text, seen bigint, since bigint, watched bytea[], wanted bytea[])
returns bytea language plpgsql stable set enable_seqscan = off set enable_bitmapscan = off set enable_hashjoin = off set enable_mergejoin = off
set enable_memoize = off set enable_sort = off set jit = off set plan_cache_mode = force_generic_plan set search_path = pg_catalog, pg_temp as $$
declare
  head bigint;
  done bigint;
  known text;
  found_id text;
  reason text;
  is_lost bool;
  up_to bigint;
  changes bytea;
begin
  select id, closed, incarnation, compacted, (select revision from @.commits order by revision desc limit 1),
    exists (select from @.gaps where before > seen and after < seen)
  into found_id, reason, known, done, head, is_lost
  from @.system;
  if pg_is_in_recovery() or reason is not null or found_id is distinct from system_id or seen > head or is_lost then
    perform @.refuse(reason, found_id is distinct from system_id, seen);
  end if;
  head := @.durable(head, seen);
  since := greatest(since, done + 1);
  up_to := head;
  if head - since >= 4 then
    up_to := coalesce(
      (
        select revision
        from (
          select revision, row_number() over so_far as nth, sum(size) over so_far as total
          from @.log
          where revision between since and head
          window so_far as (order by revision rows unbounded preceding)
        ) measured
        where nth > 500 or total > 8388608
        limit 1
      ),
      head
    );
  end if;
  select string_agg(@.num(revision) || @.sized(key) || rest, '')
  into changes
  from (
    select revision, unnest(keys) as key, unnest(rests) as rest
    from @.log
    where revision between since and up_to
      and topic like any(wanted)
      and true in (select unnest(keys) like any(watched)) is true
  ) changed
  where key like any(watched);
  return @.unsettled(head) || @.num(head) || @.num(up_to) || @.num(done) || coalesce(changes, '');
end $$;

-- What a process asks every few seconds: the latest durable revision, the last position that was drawn for a staged
-- row, whether there are staged rows after a position, and whether the log should be trimmed.
create function @.look(system_id text, seen bigint, staged_after bigint)
returns bytea language plpgsql stable set enable_seqscan = off set enable_bitmapscan = off set enable_hashjoin = off set enable_mergejoin = off
set enable_memoize = off set enable_sort = off set jit = off set plan_cache_mode = force_generic_plan set search_path = pg_catalog, pg_temp as $$
declare
  head bigint;
  done bigint;
  known text;
  found_id text;
  reason text;
  is_lost bool;
  is_trim_due bool;
begin
  select id, closed, incarnation, compacted, (select revision from @.commits order by revision desc limit 1),
    exists (select from @.gaps where before > seen and after < seen)
  into found_id, reason, known, done, head, is_lost
  from @.system;
  if pg_is_in_recovery() or reason is not null or found_id is distinct from system_id or seen > head or is_lost then
    perform @.refuse(reason, found_id is distinct from system_id, seen);
  end if;
  head := @.durable(head, seen);
  select revision <= head - 1000
    and abs(extract(epoch from clock_timestamp() - at)) * 1000 > 300000 * 1.05
  into is_trim_due
  from @.commits
  where revision > done
  order by revision
  limit 1;
  return @.unsettled(head) || @.num(head) || @.num((select last_value from @.staged_position_seq))
    || int4send(((select min(position) from @.staged where position > staged_after) is not null)::int)
    || int4send((is_trim_due is true)::int);
end $$;

-- The latest revision, durable or not. Like a notification, it only tells the client when to read the log.
create function @.poll(out head bigint) language plpgsql stable set enable_seqscan = off set jit = off set search_path = pg_catalog, pg_temp as $$
begin
  select revision from @.commits order by revision desc limit 1 into head;
end $$;

-- Like "head", but does not wait for a locked table. It then returns null if it may, and otherwise fails.
create function @.head_at_once(system_id text, seen bigint, is_optional bool)
returns bigint language plpgsql set lock_timeout = 5 as $$
begin
  return @.head(system_id, seen);
exception when lock_not_available then
  if is_optional then
    return null;
  end if;
  raise;
end $$;

-- Grants a lease if "new_ttl_ms" is given, and renews these. Answers with the time, a hash of the server's incarnation,
-- and every lease: its id, its beat, its time to live, and whether it has been overdue for that time. Since it must
-- first be found overdue, one jump of the clock ends no lease.
--
-- "checked" is the hash in the holder's last answer. No history is lost within an incarnation, so while that lasts, a
-- renewal may skip its check of the system.
--
-- It also lets watches see a commit whose writer has died before it could mark it as flushed.
--
-- A holder is behind a pooler if the "pid" that it was told is not the server's. The upper half of its beat then has a
-- stamp of the server's incarnation. Once that is out of date, the lease gets the time for which the pooler may keep
-- its holder out. The recovery from a crashed process keeps the incarnation, but resets the statistics. Those are read
-- only for a late lease.
create procedure @.renew(
  system_id text, seen bigint, ids bigint[], new_ttl_ms int, pid int, checked int, inout answer bytea default null
) language plpgsql as $$
begin set local search_path = pg_catalog, pg_temp;
  declare
    incarnation int := hashtext(@.incarnation());
    stamp bigint := 1 + (incarnation & 524287);
    upper_half bigint := case when pid <> pg_backend_pid() then stamp << 32 else 0 end;
    head bigint;
  begin
    call @.begin_write();
    head := @.head_at_once(system_id, seen, new_ttl_ms is null and checked = incarnation);
    if new_ttl_ms is not null then
      insert into @.leases (id, ttl_ms) values (ids[1], new_ttl_ms) on conflict do nothing;
    end if;
    update @.leases
    set beat = upper_half | ((beat + 1) & 4294967295), renewed = clock_timestamp(), overdue = null
    where id = any(ids);
    update @.leases
    set overdue = clock_timestamp()
    where id = any(array(
      select id
      from @.leases
      where overdue is null and renewed + ttl_ms * interval '1 ms' < clock_timestamp()
      for update skip locked
    ));
    select coalesce(
      string_agg(
        @.num(id) || @.num(beat) || @.num(ms) || @.num((overdue + ms * interval '1 ms' < clock_timestamp())::int), ''
      ),
      ''
    )
    into answer
    from @.leases,
      lateral (
        select ttl_ms::bigint + case
          when beat >> 32 = 0 then 0
          when beat >> 32 <> stamp then 15000
          when renewed + ttl_ms * interval '0.5 ms' > clock_timestamp() then 0
          when renewed < pg_stat_get_bgwriter_stat_reset_time() then 15000
          else 0
        end
      ) granted(ms);
    commit; set local search_path = pg_catalog, pg_temp;
    answer := @.num((extract(epoch from clock_timestamp()) * 1000)::bigint) || @.num(incarnation) || answer;
    if @.durable(head, 0) < head then
      begin
        perform set_config('lock_timeout', 5::text, true);
        perform set_config('synchronous_commit', 'off', true), @.mark(head, null);
      exception when lock_not_available then
        null;
      end;
      commit; set local search_path = pg_catalog, pg_temp;
    end if;
  end;
end $$;

-- Ends each lease that still has this beat, or any if that is -1. The lock of its row decides between this and a
-- renewal.
create procedure @.end_leases(system_id text, seen bigint, ids bigint[], beats bigint[], wait_ms int)
language plpgsql as $$
begin set local search_path = pg_catalog, pg_temp;
  declare
    first bigint;
    head bigint;
    ended bigint;
    topics pg_catalog.text;
    touched pg_catalog.text;
    said pg_catalog.text;
    ignored pg_catalog.text;
  begin
    call @.begin_write();
    perform set_config('lock_timeout', wait_ms::text, true);
    head := @.turn(system_id, seen);
    -- A later wait for these would keep the row of a lease locked.
    lock table @.kv, @.log, @.commits in row exclusive mode;
    first := head;
    for ended in
    delete from @.leases using unnest(ids, beats) given(id, beat)
    where leases.id = given.id and given.beat in (leases.beat, -1)
    returning leases.id
    loop
      with removed as (delete from @.kv where lease = ended returning coalesce(long, k) as key),
        logged as (
          insert into @.log
          select head + 1, sum(length(key)), @.topic(key), array_agg(key),
            array_agg(int4send(0) || @.num(0) || @.sized(null))
          from removed
          group by 3
          returning topic
        )
      select string_agg(encode(topic, 'hex'), ',')
      into touched
      from logged;
      if touched is not null then
        head := head + 1;
        topics := concat_ws(',', topics, touched);
      end if;
    end loop;
    if topics is not null then
      insert into @.commits (revision, seq) values (head, head);
      ignored := nextval('@.survey_stamp');
    end if;
    commit; set local search_path = pg_catalog, pg_temp;
    if topics is not null then
      if @.durable(head, 0) < head then
        begin
          perform set_config('lock_timeout', wait_ms::text, true);
          perform set_config('synchronous_commit', 'off', true), @.mark(head, null);
        exception when lock_not_available then
          null;
        end;
        commit; set local search_path = pg_catalog, pg_temp;
      end if;
      said := concat_ws(
        ':', 0, case when octet_length(topics || '') < 7800 then topics else '' end, '', first, head, ''
      );
    end if;
    ignored := case
      when said is not null and pg_notification_queue_usage() < 0.5
        then set_config('synchronous_commit', 'off', true) || pg_notify(
          trim('"' from '@'), said || encode(sha256(convert_to(said || system_id, 'UTF8')), 'base64')
        )::text
    end;
    commit; set local search_path = pg_catalog, pg_temp;
  end;
end $$;

-- "write", for the connection of renewals.
create procedure @.write_within(wait_ms int,
  system_id text, seen bigint, me bigint, number bigint, attempt int, seen_runs bigint[], wake_turn bigint,
  run_rounds @.request_round[], expects_others bool, marks text, ends int[], steps int[], all_topics bytea[],
  condition_owners int[], condition_keys bytea[], condition_codes bigint[], condition_values bytea[],
  get_owners int[], get_keys bytea[], write_owners int[], write_keys bytea[], write_long_keys bytea[],
  write_values bytea[], write_leases bigint[], recreated int[], inout answer bytea) language plpgsql as $$
begin set local search_path = pg_catalog, pg_temp;
  begin
    call @.begin_write(seen);
    perform set_config('lock_timeout', wait_ms::text, true);
    call @.write(
      system_id, seen, me, number, attempt, seen_runs, wake_turn,
      run_rounds, expects_others, marks, ends, steps, all_topics,
      condition_owners, condition_keys, condition_codes, condition_values,
      get_owners, get_keys, write_owners, write_keys, write_long_keys,
      write_values, write_leases, recreated, answer);
  end;
end $$;

-- The grant serves roles that have rights only on the tables. A needless new stamp does no harm.
create sequence if not exists @.survey_stamp;
grant select, usage on @.survey_stamp to public;

-- The planner evaluates these. That is sound in a statement that names the table "system", since a plan does not outlive
-- the server, or that table's file.
create function @.planned_incarnation() returns text language plpgsql immutable as $$
begin
  return @.incarnation();
end $$;

-- A JavaScript number holds this, and its sum with the sequence.
create function @.first_stamp(system regclass) returns bigint language plpgsql immutable as $$
begin
  return hashtextextended(@.incarnation(), 0) >> 12;
end $$;

create function @.has_restarted() returns bool language plpgsql stable as $$
begin
  return (select incarnation <> @.incarnation() from @.system limit 1);
end $$;

-- Returns the latest row of the log to a reader, whose transaction then ends only when that is durable. It refuses like
-- "head".
create function @.shown_version(system_id text, seen bigint, seen_runs bigint[])
returns bigint language plpgsql stable set enable_seqscan = off set jit = off as $$
declare
  last_version bigint;
  is_unflushed bool;
  is_version_lost bool;
  head bigint := @.head(system_id, seen);
begin
  select latest.version, latest.is_async and latest.version > seen_runs[1],
    latest.version < seen_runs[1]
    or exists (
      select from @.version_gaps
      where before > seen_runs[2] and (after < seen_runs[2] or after_record < seen_runs[1] or case when seen_runs[3] < pg_snapshot_xmax(pg_current_snapshot())::text::bigint
          then pg_xact_status(seen_runs[3]::text::xid8) = 'aborted' end)
    )
    or (seen_runs[2] > greatest(latest.version, pg_sequence_last_value('@.last_ticket'::regclass)) or case when seen_runs[3] < pg_snapshot_xmax(pg_current_snapshot())::text::bigint
        then pg_xact_status(seen_runs[3]::text::xid8) = 'aborted' end) and @.has_restarted()
  into last_version, is_unflushed, is_version_lost
  from @.run_commits latest
  order by latest.version desc
  limit 1;
  if is_version_lost then
    raise 'version % of the runs was lost in a failover or a restore', seen_runs[2] using errcode = 'CD001';
  end if;
  if (is_unflushed or current_setting('synchronous_standby_names') <> '')
    and last_version > greatest(seen_runs[1], pg_sequence_last_value('@.settled_version'), 1)
  then
    perform @.flush();
  end if;
  return last_version;
end $$;

-- Records that the standby has this version, unless a failover has lost it.
create function @.confirm_version(system_id text, seen bigint, seen_runs bigint[]) returns bytea language plpgsql security definer set search_path = pg_catalog, pg_temp as $$
declare
  last_version bigint;
  is_unflushed bool;
  is_version_lost bool;
begin
  if not has_table_privilege(coalesce(nullif(current_setting('role'), 'none'), session_user), '@.live_runs', 'update') then
    raise insufficient_privilege;
  end if;
  perform @.head(system_id, seen);
  select latest.version, latest.is_async and latest.version > seen_runs[1],
    latest.version < seen_runs[1]
    or exists (
      select from @.version_gaps
      where before > seen_runs[2] and (after < seen_runs[2] or after_record < seen_runs[1] or case when seen_runs[3] < pg_snapshot_xmax(pg_current_snapshot())::text::bigint
          then pg_xact_status(seen_runs[3]::text::xid8) = 'aborted' end)
    )
    or (seen_runs[2] > greatest(latest.version, pg_sequence_last_value('@.last_ticket'::regclass)) or case when seen_runs[3] < pg_snapshot_xmax(pg_current_snapshot())::text::bigint
        then pg_xact_status(seen_runs[3]::text::xid8) = 'aborted' end) and @.has_restarted()
  into last_version, is_unflushed, is_version_lost
  from @.run_commits latest
  order by latest.version desc
  limit 1;
  if is_version_lost then
    raise 'version % of the runs was lost in a failover or a restore', seen_runs[2] using errcode = 'CD001';
  end if;
  perform setval('@.settled_version', greatest(seen_runs[1], pg_sequence_last_value('@.settled_version')));
  perform set_config('synchronous_commit', 'off', true);
  return record_send(row(seen_runs[1]));
end $$;

-- Concurrent starts may share a version, so their ids come from here. The grant serves roles that have rights only on
-- the tables. It lets a role skip ids, but not set them back.
create sequence if not exists @.run_ids minvalue 4611686018427387904;
grant select, usage on @.run_ids to public;

-- Skips the ids in use. A copy of the tables alone, as by logical replication, leaves the sequence behind them.
create function @.skip_run_ids() returns void language plpgsql security definer set search_path = pg_catalog, pg_temp as $$
begin
  if not has_table_privilege(coalesce(nullif(current_setting('role'), 'none'), session_user), '@.live_runs', 'update') then
    raise insufficient_privilege;
  end if;
  -- A tombstone has its id negated ("expiry-sql.ts").
  perform setval('@.run_ids', id)
  from (select greatest(max(run), -min(run), 4611686018427387904) as id from @.run_inputs) used
  where id >= (select last_value from @.run_ids);
end $$;

select @.skip_run_ids() where pg_sequence_last_value('@.run_ids'::regclass) is null;

create sequence if not exists @.run_versions;
create sequence if not exists @.last_ticket;
grant select, usage on @.run_versions to public;
grant select on @.last_ticket to public;
select pg_catalog.setval('@.run_versions', (select version from @.run_commits order by version desc limit 1)) where pg_sequence_last_value('@.run_versions'::regclass) is null;

-- Call it after the request's last write, so that the write-ahead log has the transaction before its ticket. The lock
-- keeps the sequence from ever going back. It may run with any "search_path", since setting that has a cost.
create function @.take_ticket() returns bigint language plpgsql security definer as $$
declare
  ticket bigint;
  ignored pg_catalog.text;
begin
  ignored := pg_catalog.pg_advisory_xact_lock(1128354380, '@.kv'::pg_catalog.regclass::pg_catalog.oid::int);
  ticket := pg_catalog.setval('@.last_ticket', pg_catalog.nextval('@.run_versions'));
  raise sqlstate 'CD004';
  -- This releases the lock before the commit waits for the disk.
exception when sqlstate 'CD004' then
  return ticket;
end $$;

-- Makes all later versions greater than this number, and than all earlier ones. Returns the new row of the log.
create function @.raise_versions(above bigint) returns bigint language plpgsql security definer set search_path = pg_catalog, pg_temp as $$
begin
  if not has_table_privilege(coalesce(nullif(current_setting('role'), 'none'), session_user), '@.live_runs', 'update') then
    raise insufficient_privilege;
  end if;
  perform pg_advisory_xact_lock(1128354372, '@.kv'::regclass::oid::int), setval('@.rosters_began', 0), nextval('@.survey_stamp');
  above := setval('@.run_versions', greatest(above, (select version from @.run_commits order by version desc limit 1) + 1, pg_sequence_last_value('@.run_versions'::regclass) + 1));
  insert into @.run_commits (version) values (above);
  return above;
end $$;

-- Skips the versions that a lost primary may have given out. The caller has the turn.
create function @.skip_versions() returns void language sql set search_path = pg_catalog, pg_temp as $$
select @.skip_run_ids();
insert into @.version_gaps
select greatest(version, pg_sequence_last_value('@.last_ticket'::regclass)), @.raise_versions(greatest(version, pg_sequence_last_value('@.run_versions'::regclass)) + least(268435456, 20000 * (60 + greatest(0, extract(epoch from clock_timestamp() - at))))::bigint),
version
from @.run_commits
where version = (select version from @.run_commits order by version desc limit 1);
$$;

-- Empties the store. A client that has seen any earlier version finds its history lost.
create function @.clear_runs() returns void language plpgsql as $$
declare
  next_version bigint;
begin
  perform pg_advisory_xact_lock(1128354372, '@.kv'::regclass::oid::int);
  if @.has_restarted() then
    perform @.skip_versions();
  end if;
  next_version := (select version from @.run_commits order by version desc limit 1) + 1;
  truncate @.live_runs, @.ended_runs, @.run_inputs, @.run_parts, @.queues, @.group_limits, @.lanes, @.heads, @.tallies, @.endings, @.run_commits, @.version_gaps, @.idle_offers, @.run_waits;
  insert into @.version_gaps values (0, @.raise_versions(next_version));
end $$;

-- Removes some of the tallies that nothing needs any more, and returns whether more may be left.
create function @.forget_groups(clock_ms float8) returns bool language plpgsql set enable_seqscan = off set enable_bitmapscan = off set enable_hashjoin = off set enable_mergejoin = off
set enable_memoize = off set enable_sort = off set jit = off set plan_cache_mode = force_generic_plan set search_path = pg_catalog, pg_temp as $$
declare
  tally @.tallies;
  forgotten int := 0;
begin
  for tally in
  select * from @.tallies where forget_ms < clock_ms - 120000 order by forget_ms limit 1000
  loop
    delete from @.tallies where queue = tally.queue and group_id = tally.group_id and version = tally.version;
    forgotten := forgotten + 1;
  end loop;
  return forgotten = 1000;
end $$;

-- Removes some old rows of the log, endings, groups and waits. The large deletions do not hold the runs' lock. "ahead_ms" moves
-- the clock forward. The caller repeats it with the next "turn" while "has_more" is set, since a "statement_timeout"
-- covers all transactions of one call.
create procedure @.tidy_runs(ahead_ms float8, turn int default 0, inout has_more bool default null)
language plpgsql as $$
begin set local search_path = pg_catalog, pg_temp;
  declare
    clock_ms pg_catalog.float8 := floor(date_part('epoch', clock_timestamp()) * 1000) + ahead_ms;
    clock pg_catalog.timestamptz := to_timestamp(clock_ms / 1000);
    trimmed_queues pg_catalog.bytea[];
    trimmed_versions bigint[];
    last_version bigint;
    commit_count int;
    ending_count int;
    head_count int;
    head_blocks bigint := pg_relation_size('@.heads') / current_setting('block_size')::int;
    first_block bigint := turn % (head_blocks / 128 + 1) * 128;
  begin
    call @.begin_tidying();
    select max(version)
    into last_version
    from (select version from @.run_commits order by version limit 5000) oldest;
    delete from @.run_commits
    where version < least(
      last_version + 1,
      (select version from @.run_commits order by version desc limit 1) - 1000,
      (
        select version
        from @.run_commits
        where version <= last_version and abs(extract(epoch from clock - at)) * 1000 < 120000
        order by version
        limit 1
      )
    );
    get diagnostics commit_count = row_count;
    delete from @.run_waits
    where ctid = any(array(
      select ctid from @.run_waits where at < clock - interval '360000 ms' for update skip locked
    ));
    select array_agg(queue), array_agg(version), sum(count)
    into trimmed_queues, trimmed_versions, ending_count
    from (
      select queue, max(version) as version, count(*)
      from (
        select queue, version
        from @.endings
        where recorded_ms < clock_ms - 300000
        order by queue, version
        limit 5000
      ) oldest
      group by queue
    ) old;
    call @.begin_tidying();
    delete from @.heads
    where ctid = any(array(
      select ctid
      from @.heads
      where ctid >= format('(%s,0)', first_block)::tid
        and ctid < format('(%s,0)', first_block + 128)::tid
        and age is null
        and due_ms < clock_ms - 120000
      for update skip locked
    ));
    get diagnostics head_count = row_count;
    call @.begin_tidying();
    perform pg_advisory_xact_lock(1128354375, '@.kv'::regclass::oid::int), pg_advisory_xact_lock_shared(1128354372, '@.kv'::regclass::oid::int);
    has_more := @.forget_groups(clock_ms)
      or commit_count >= 4000
      or coalesce(ending_count, 0) = 5000
      or head_count >= 128;
    update @.queues
    set endings_after = greatest(endings_after, old.version)
    from unnest(trimmed_queues, trimmed_versions) old(queue, version)
    where id = old.queue;
    delete from @.queues
    where not is_limited
      and keep_slot is null
      and greatest(paused_until_ms, held_until_ms, followed_until_ms, 0) < clock_ms;
    delete from @.idle_offers where (select revision from @.kv where k = present_key) is null;
    call @.begin_tidying();
    delete from @.endings ending using unnest(trimmed_queues, trimmed_versions) old(queue, version)
    where ending.queue = old.queue and ending.version <= old.version;
    commit; set local search_path = pg_catalog, pg_temp;
  end;
end $$;

-- Begins a transaction whose loss does no harm, so it waits for no disk.
create procedure @.begin_hint() language plpgsql as $$
begin set local search_path = pg_catalog, pg_temp;
  begin
    commit; set local search_path = pg_catalog, pg_temp;
    set transaction isolation level read committed;
    set local synchronous_commit = off;
  end;
end $$;

-- Members tidy one at a time. This lock precedes all others.
create procedure @.begin_tidying() language plpgsql as $$
begin set local search_path = pg_catalog, pg_temp;
  begin
    call @.begin_hint();
    set local enable_seqscan = off;
    set local jit = off;
    perform pg_advisory_xact_lock(1128354376, '@.kv'::regclass::oid::int);
  end;
end $$;

-- In the order of "groups".
create function @.budgets_of(settings @.queues, groups bytea[], clock_ms float8)
returns @.budget[] language plpgsql as $$
declare
  budgets @.budget[];
  budget @.budget;
  own @.group_limits;
  expired int;
begin
  budgets := array(
    select (
      version, forget_ms, coalesce(running, 0), coalesce(interrupted, 0), coalesce(kept, 0), name, starts_ms, start_counts,
      turns, case when name = '' then settings.concurrency else nullif(settings.group_concurrency, 'Infinity') end,
      case when name = '' then settings.rate_calls else settings.group_rate_calls end,
      case when name = '' then settings.rate_ms else settings.group_rate_ms end, 0, 0, false, may_have_parked is true, row_id
    )::@.budget
    from unnest(groups) name
    left join lateral (
      select ctid as row_id, * from @.tallies where queue = settings.id and group_id = name order by version desc limit 1
    ) tally on true
  );
  if (settings.has_group_limits or coalesce(settings.rate_ms, settings.group_rate_ms) is not null) is not true then
    return budgets;
  end if;
  for nth in 1 .. cardinality(budgets) loop
    budget := budgets[nth];
    if settings.has_group_limits and budget.group_id <> '' then
      select * into own from @.group_limits where queue = settings.id and group_id = budget.group_id;
      budget.concurrency := nullif(coalesce(own.concurrency, budget.concurrency), 'Infinity');
      budget.rate_calls := coalesce(own.rate_calls, budget.rate_calls);
      budget.rate_ms := coalesce(own.rate_ms, budget.rate_ms);
    end if;
    if budget.rate_ms is not null and budget.starts_ms is not null then
      expired := width_bucket(clock_ms - budget.rate_ms, budget.starts_ms);
      budget.starts_ms := budget.starts_ms[expired + 1 :];
      budget.start_counts := budget.start_counts[expired + 1 :];
      budget.started := (select coalesce(sum(count), 0) from unnest(budget.start_counts) count);
    end if;
    budgets[nth] := budget;
  end loop;
  return budgets;
end $$;

-- The tallies must not have been saved since these budgets were read.
create function @.save_tallies(of_queue bytea, budgets @.budget[], new_version bigint) returns void language plpgsql as $$
declare
  updated_count int;
begin
  update @.tallies tally
  set version = new_version,
    forget_ms = budget.forget_ms,
    running = budget.running,
    interrupted = budget.interrupted,
    kept = budget.kept,
    starts_ms = budget.starts_ms,
    start_counts = budget.start_counts,
    turns = budget.turns,
    may_have_parked = budget.may_have_parked
  from unnest(budgets) budget
  where tally.ctid = budget.row_id;
  get diagnostics updated_count = row_count;
  if updated_count < cardinality(budgets) then
    insert into @.tallies
    select new_version, forget_ms, running, interrupted, kept, of_queue, group_id, starts_ms, start_counts, turns,
      may_have_parked
    from unnest(budgets)
    where row_id is null;
  end if;
end $$;

-- The rare part of "countClaim".
create function @.with_claim(budget @.budget, interrupted int, kept int, clock_ms float8)
returns @.budget language plpgsql as $$
declare
  last int;
  slice_ms float8;
begin
  budget.interrupted := budget.interrupted + interrupted;
  budget.kept := budget.kept + kept;
  if budget.rate_ms is null then
    return budget;
  end if;
  budget.started := budget.started + 1;
  last := cardinality(budget.starts_ms);
  slice_ms := budget.rate_ms / 64;
  if floor(budget.starts_ms[last] / slice_ms) >= floor(clock_ms / slice_ms) then
    budget.starts_ms[last] := greatest(clock_ms, budget.starts_ms[last]);
    budget.start_counts[last] := budget.start_counts[last] + 1;
  else
    budget.starts_ms := budget.starts_ms || clock_ms;
    budget.start_counts := budget.start_counts || 1;
  end if;
  return budget;
end $$;

-- When a spent rate admits another run. Infinity if the reserved places alone use it up.
create function @.rate_end(budget @.budget) returns float8 language plpgsql as $$
begin
  for nth in 1 .. coalesce(cardinality(budget.starts_ms), 0) loop
    budget.started := budget.started - budget.start_counts[nth];
    if not (budget.rate_calls < 1 + budget.reserved + budget.started) then
      return budget.starts_ms[nth] + budget.rate_ms;
    end if;
  end loop;
  return 'Infinity';
end $$;

create function @.lanes_of(of_queue bytea) returns @.lanes[] language plpgsql stable as $$
declare
  lanes @.lanes[] := '{}';
  lane @.lanes;
begin
  select * into lane from @.lanes where queue = of_queue order by id desc limit 1;
  while found loop
    lanes := lane || lanes;
    select * into lane from @.lanes where queue = of_queue and id < lane.id order by id desc limit 1;
  end loop;
  return lanes;
end $$;

-- Whether a snapshot keeps many of the runs that have left a lane without groups. The first search clears all others.
create function @.has_dead_runs(of_lane @.due_lane) returns bool language plpgsql as $$
declare
  entries bigint;
begin
  for search in 1 .. 2 loop
    entries := pg_stat_get_xact_tuples_returned(to_regclass('@.live_runs_lane_line_age_idx'));
    perform from @.live_runs where lane = of_lane.id and line = '' and age >= of_lane.floor order by age limit 1;
  end loop;
  return pg_stat_get_xact_tuples_returned(to_regclass('@.live_runs_lane_line_age_idx')) - entries > 16;
end $$;

-- For how many versions a lane that is now created or parked must not be deleted or parked again.
create function @.grace_of(of_queue bytea, of_lane bytea) returns bigint language plpgsql as $$
declare
  entries bigint := pg_stat_get_xact_tuples_returned('@.lanes_pkey'::regclass);
  excess bigint;
begin
  perform from @.lanes where queue = of_queue and id = of_lane;
  excess := pg_stat_get_xact_tuples_returned('@.lanes_pkey'::regclass) - entries - found::int - 1;
  return case when excess > 0 then 1024 * 4 ^ least(excess - 1, 3) else 0 end;
end $$;

-- Makes sure that claims find a run that was given a lane. A run with a group also needs "enter_lines".
create function @.enter_lane(run @.live_runs, new_version bigint) returns @.lanes language plpgsql as $$
declare
  entered @.lanes;
begin
  select *
  into entered
  from @.lanes where queue = case when run.is_exempt then '' else run.queue end and id between run.lane and run.lane order by id desc limit 1;
  if not found then
    insert into @.lanes
    values (
      new_version + @.grace_of(case when run.is_exempt then '' else run.queue end, run.lane), null, run.work_mark,
      get_byte(run.lane, 0) * 256 + get_byte(run.lane, 1),
      run.line <> '', run.state = 'waiting', case when run.is_exempt then '' else run.queue end, run.lane, run.module,
      run.route, substring(run.age, 1, 17)
    )
    returning *
    into entered;
  elsif (not entered.is_grouped and run.age < entered.floor
    or entered.wake_ms is not null and (not entered.is_waiting or run.due_ms < entered.wake_ms)) then
    update @.lanes
    set floor = case when is_grouped then floor else least(floor, substring(run.age, 1, 17)) end, wake_ms = null
    where ctid = (select ctid from @.lanes where queue = entered.queue and id between run.lane and run.lane order by id desc limit 1);
  end if;
  return entered;
end $$;

create function @.lower_floor(of_queue bytea, of_lane bytea, place bytea) returns void language plpgsql as $$
begin
  update @.lanes set floor = substring(place, 1, 17) where ctid = (select ctid from @.lanes where queue = of_queue and id between of_lane and of_lane order by id desc limit 1) and place < floor;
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
    blocks := (pg_stat_get_xact_blocks_fetched('@.live_runs'::regclass) + pg_stat_get_xact_blocks_fetched('@.heads'::regclass));
    new_floor := coalesce(substring(@.first_place(each_lane), 1, 17), decode('ff', 'hex'));
    if (pg_stat_get_xact_blocks_fetched('@.live_runs'::regclass) + pg_stat_get_xact_blocks_fetched('@.heads'::regclass)) - blocks > 4 + lane_blocks / cardinality(lanes)
      and new_floor > each_lane.floor
    then
      update @.lanes set floor = new_floor where ctid = (select ctid from @.lanes where queue = each_lane.queue and id between each_lane.id and each_lane.id order by id desc limit 1);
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
  if current_setting('cardumen.expects_dead_rows', true) = 'on' then
    with fresh as materialized (
      select run.*, own.ctid as row_id, latest.turn, greatest(run.age, latest.turn || run.age) || case when entered.is_waiting then int8send(0) || int8send(-new_version) else '' end as place
      from (
        select distinct on (line) line, age, due_ms from unnest(runs) where lane = entered.id order by line, age
      ) run
      left join lateral (
        select ctid, lane, group_id, age, turn, due_ms, wake_ms, version
        from @.heads
        where group_id = run.line and lane = entered.id
        order by version desc
        limit 1) own on true
      left join lateral (
        select turn
        from (
          select own.turn
          union all
          select head.turn
          from unnest(@.lanes_of(entered.queue)) lane, lateral (
            select ctid, lane, group_id, age, turn, due_ms, wake_ms, version
            from @.heads
            where group_id = run.line and lane = lane.id
            order by version desc
            limit 1) head
          where lane.queue = entered.queue and lane.rank = entered.rank and lane.is_grouped and lane.id <> entered.id
        ) turns
        where turn is not null
        order by substring(turn, 10) desc
        limit 1
      ) latest on true
      where (own.age < run.age) is not true),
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
    into groups, lowered_place;
  else
    with fresh as materialized (
      select run.*, own.ctid as row_id, latest.turn, greatest(run.age, latest.turn || run.age) || case when entered.is_waiting then int8send(0) || int8send(-new_version) else '' end as place
      from (
        select distinct on (line) line, age, due_ms from unnest(runs) where lane = entered.id order by line, age
      ) run
      left join lateral (
        select ctid, lane, group_id, age, turn, due_ms, wake_ms, version
        from @.heads
        where group_id = run.line and lane = entered.id
        order by version desc
        limit 1) own on true
      left join lateral (
        select turn
        from (
          select own.turn
          union all
          select head.turn
          from @.lanes lane, lateral (
            select ctid, lane, group_id, age, turn, due_ms, wake_ms, version
            from @.heads
            where group_id = run.line and lane = lane.id
            order by version desc
            limit 1) head
          where lane.queue = entered.queue and lane.rank = entered.rank and lane.is_grouped and lane.id <> entered.id
        ) turns
        where turn is not null
        order by substring(turn, 10) desc
        limit 1
      ) latest on true
      where (own.age < run.age) is not true),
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
    into groups, lowered_place;
  end if;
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
  if current_setting('cardumen.expects_dead_rows', true) = 'on' then
    with settled as (
      update @.heads head
      set version = new_version,
        age = first.age,
        due_ms = coalesce(first.due_ms, clock_ms),
        turn = due.turn,
        place = greatest(first.age, due.turn || first.age) || case when due.is_waiting then int8send(0) || int8send(-new_version) else '' end,
        wake_ms = case when first.age is not null then due.wake_ms end
      from (
        select lane.floor, lane.is_waiting, old.ctid as row_id, old.lane, old.group_id, old.age,
          coalesce((turn_head || int4send(cardinality(turn_names) - array_position(turn_names, (int4send(lane.rank) || old.group_id)))), old.turn) as turn,
          case when lane.rank < 256 then slot_wakes_ms[nth] else wakes_ms[nth] end as wake_ms
        from (
          select floor, is_waiting, queue, id, rank, generate_subscripts(groups, 1) as nth
          from unnest(@.lanes_of(of_queue)) lane
          where queue = of_queue and is_grouped and (rank = any(ranks)) is not false
        ) lane,
          lateral (
            select ctid, lane, group_id, age, turn, due_ms, wake_ms, version
            from @.heads
            where group_id = groups[nth] and lane = lane.id
            order by version desc
            limit 1) old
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
    into parked, lowered;
  else
    with settled as (
      update @.heads head
      set version = new_version,
        age = first.age,
        due_ms = coalesce(first.due_ms, clock_ms),
        turn = due.turn,
        place = greatest(first.age, due.turn || first.age) || case when due.is_waiting then int8send(0) || int8send(-new_version) else '' end,
        wake_ms = case when first.age is not null then due.wake_ms end
      from (
        select lane.floor, lane.is_waiting, old.ctid as row_id, old.lane, old.group_id, old.age,
          coalesce((turn_head || int4send(cardinality(turn_names) - array_position(turn_names, (int4send(lane.rank) || old.group_id)))), old.turn) as turn,
          case when lane.rank < 256 then slot_wakes_ms[nth] else wakes_ms[nth] end as wake_ms
        from (
          select floor, is_waiting, queue, id, rank, generate_subscripts(groups, 1) as nth
          from @.lanes lane
          where queue = of_queue and is_grouped and (rank = any(ranks)) is not false
        ) lane,
          lateral (
            select ctid, lane, group_id, age, turn, due_ms, wake_ms, version
            from @.heads
            where group_id = groups[nth] and lane = lane.id
            order by version desc
            limit 1) old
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
    into parked, lowered;
  end if;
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
    slot_wakes_ms[cardinality(groups)] := case when (budget.concurrency < 1 + budget.reserved + case
      when true then budget.running
      when settings.keep_slot then greatest(budget.running, budget.kept)
      when budget.concurrency = 1 then budget.running + budget.interrupted + budget.kept - 0
      else budget.running + budget.interrupted - 0 end) then 'Infinity' when (budget.rate_calls < 1 + budget.reserved + budget.started) then @.rate_end(budget) end;
    wakes_ms[cardinality(groups)] := case when (budget.concurrency < 1 + budget.reserved + case
      when false then budget.running
      when settings.keep_slot then greatest(budget.running, budget.kept)
      when budget.concurrency = 1 then budget.running + budget.interrupted + budget.kept - 0
      else budget.running + budget.interrupted - 0 end) then 'Infinity' when (budget.rate_calls < 1 + budget.reserved + budget.started) then @.rate_end(budget) end;
  end loop;
  if groups is not null then
    if 'Infinity' > any(wakes_ms) or 'Infinity' > any(slot_wakes_ms) then
      -- After the clock was set back, a head may be parked below the floor of "free_due_heads".
      if current_setting('cardumen.expects_dead_rows', true) = 'on' then
        update @.heads
        set wake_ms = null
        where ctid = any(array(
          select marker.ctid
          from unnest(@.lanes_of(settings.id)) lane, lateral (
            select ctid, lane, group_id, age, turn, due_ms, wake_ms, version
            from @.heads
            where group_id = '' and lane = lane.id
            order by version desc
            limit 1) marker
          where lane.queue = settings.id and lane.is_grouped and marker.wake_ms >= clock_ms
        ));
      else
        update @.heads
        set wake_ms = null
        where ctid = any(array(
          select marker.ctid
          from @.lanes lane, lateral (
            select ctid, lane, group_id, age, turn, due_ms, wake_ms, version
            from @.heads
            where group_id = '' and lane = lane.id
            order by version desc
            limit 1) marker
          where lane.queue = settings.id and lane.is_grouped and marker.wake_ms >= clock_ms
        ));
      end if;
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
  select * into marker from (
    select ctid, lane, group_id, age, turn, due_ms, wake_ms, version
    from @.heads
    where group_id = '' and lane = of_lane.id
    order by version desc
    limit 1) latest;
  perform @.free_heads(of_lane, coalesce(marker.wake_ms + 1, '-Infinity'), clock_ms);
  if marker.version is null then
    insert into @.heads values (new_version, clock_ms, clock_ms - 1, '', of_lane.id);
  elsif (marker.wake_ms < clock_ms and marker.version > new_version - 64) is not true then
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
    select * into settings from @.queues where id = total.queue;
    settings.id := total.queue;
    if settings.is_limited and total.may_free then
      if current_setting('cardumen.expects_dead_rows', true) = 'on' then
        queue_lanes := array(select lane from unnest(@.lanes_of(settings.id)) lane where queue = settings.id);
      else
        queue_lanes := array(select lane from @.lanes lane where queue = settings.id);
      end if;
      foreach each_lane in array queue_lanes loop
        if each_lane.wake_ms is not null then
          update @.lanes set wake_ms = null where ctid = (select ctid from @.lanes where queue = settings.id and id between each_lane.id and each_lane.id order by id desc limit 1);
        end if;
        has_blockers := has_blockers or each_lane.blockers is not null;
        continue when substring(each_lane.id, 5) = any(hashes);
        hashes := hashes || substring(each_lane.id, 5);
        woken := woken || each_lane;
      end loop;
    end if;
    budgets := @.budgets_of(settings, groups, clock_ms);
    unaffected := null;
    for nth in 1 .. cardinality(groups) loop
      total := totals[nth];
      budget := budgets[nth];
      was_blocked := has_blockers or budget.may_have_parked and (budget.concurrency < 1 + budget.reserved + case
        when false then budget.running
        when settings.keep_slot then greatest(budget.running, budget.kept)
        when budget.concurrency = 1 then budget.running + budget.interrupted + budget.kept - 0
        else budget.running + budget.interrupted - 0 end);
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
        continue when total.may_free or (budget.concurrency < 1 + budget.reserved + case
          when false then budget.running
          when settings.keep_slot then greatest(budget.running, budget.kept)
          when budget.concurrency = 1 then budget.running + budget.interrupted + budget.kept - 0
          else budget.running + budget.interrupted - 0 end) or (budget.rate_calls < 1 + budget.reserved + budget.started);
      end if;
      unaffected := unaffected || budget.group_id;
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
  if starts_with(run.flag, 'lender-hex ') is not true then
    return false;
  end if;
  lender := decode(substring(run.flag, 12), 'hex');
  return (select keeps_slot and queue = run.queue from @.live_runs where key = lender) is true;
end $$;

-- The lane of a run that is not exempt, by whether it has a slot now.
create function @.lane_of(run @.live_runs, keep_slot bool) returns bytea language plpgsql as $$
begin
  return set_byte(
    run.lane, 0,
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
    for run in select * from (select * from @.live_runs where flag = 'lender-hex ' || encode(lender.key, 'hex') order by key offset 0) borrower
    where borrower.queue = lender.queue loop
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
    select (queue, group_id, case when settings.is_limited and run.state = 'running' and run.is_exempt is null then 1 else 0 end, case when settings.is_limited and run.state = 'ready' and run.is_interrupted and run.is_exempt is null then 1 else 0 end, case when settings.is_limited and (case when settings.keep_slot then run.keeps_slot
      else run.state = 'waiting' and run.is_interrupted and run.is_exempt is null end) then 1 else 0 end, true)::@.move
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
        and (keeps_slot or flag is not null or get_byte(lane, 0) = 0)
    );
  end if;
  perform @.apply_moves(moves, new_version, clock_ms);
end $$;

create sequence if not exists @.rosters_began minvalue 0;
grant select on @.rosters_began to public;

-- The result has no version if the work has no such roster.
create function @.roster_of(kind bytea, of_module bytea) returns @.tallies language plpgsql as $$
declare
  roster @.tallies;
begin
  if (pg_sequence_last_value('@.rosters_began'::regclass) > 0) then
    select *
    into roster
    from @.tallies
    where queue = decode('ff', 'hex') || int8send(pg_sequence_last_value('@.rosters_began'::regclass)) and group_id = kind || sha256(of_module)
    order by version desc
    limit 1;
    if not found then
      roster := (null, pg_sequence_last_value('@.rosters_began'::regclass), 0, 0, 0, decode('ff', 'hex') || int8send(pg_sequence_last_value('@.rosters_began'::regclass)), kind || sha256(of_module), null, null, null, false)::@.tallies;
    end if;
  end if;
  return roster;
end $$;

create function @.save_roster(effects @.run_effects, roster @.tallies) returns @.tallies language plpgsql as $$
begin
  if cardinality(roster.turns) > 512 or pg_column_size(roster.turns) > 65536 then
    roster.turns := null;
    roster.start_counts := null;
  end if;
  delete from @.tallies where queue = roster.queue and group_id = roster.group_id and version = roster.version;
  roster.version := greatest(roster.version + 1, effects.version);
  insert into @.tallies values (roster.*);
  return roster;
end $$;

-- Begins the rosters unless there are some, or ends them. A rollback does not undo that, and need not: a roster that is
-- missing is begun again.
create function @.keep_rosters(is_wanted bool) returns void language plpgsql security definer set search_path = pg_catalog, pg_temp as $$
begin
  if not has_table_privilege(coalesce(nullif(current_setting('role'), 'none'), session_user), '@.live_runs', 'update') then
    raise insufficient_privilege;
  end if;
  if is_wanted <> ((pg_sequence_last_value('@.rosters_began'::regclass) > 0) is true) then
    perform setval('@.rosters_began', case when is_wanted then (floor(date_part('epoch', clock_timestamp()) * 1000))::bigint else 0 end);
  end if;
end $$;

create function @.enrol_puts(effects @.run_effects, puts @.live_runs[]) returns void language plpgsql as $$
begin
  perform @.enrol_lanes(effects, module, array_agg(case when is_exempt then '' else queue end || decode('ff', 'hex') || route))
  from unnest(puts)
  where lane is not null
  group by module;
  perform @.enrol_runs(effects, module, array_agg(key)) from unnest(puts) where state = 'running' group by module;
end $$;

-- The first search marks the dead entries that no snapshot needs, so only the second counts.
create function @.has_dead_rows(of_work int) returns bool language plpgsql as $$
declare
  entries bigint;
  live_count int;
begin
  for search in 1 .. 2 loop
    entries := (pg_stat_get_xact_tuples_returned(to_regclass('@.lanes_work_mark_queue_idx')) + pg_stat_get_xact_tuples_returned(to_regclass('@.idle_offers_pkey')));
    perform from @.lanes where work_mark = of_work and wake_ms is null order by queue limit 64;
    get diagnostics live_count = row_count;
    live_count := live_count + (select count(*) from @.idle_offers where work_mark = of_work);
    if ((pg_stat_get_xact_tuples_returned(to_regclass('@.lanes_work_mark_queue_idx')) + pg_stat_get_xact_tuples_returned(to_regclass('@.idle_offers_pkey'))) - entries - live_count > 16) is not true then
      return false;
    end if;
  end loop;
  return true;
end $$;

-- Finds or begins the roster that serves the offer, if any. It ends the rosters if their time is up, or the clock was
-- set back, since their times may then be too late.
create function @.lane_roster(effects @.run_effects, offer @.offer, clock_ms float8, out roster @.tallies)
language plpgsql as $$
begin
  roster := @.roster_of('lanes', (offer.scope).module);
  if clock_ms < roster.forget_ms + roster.interrupted or clock_ms >= roster.forget_ms + 112000 then
    perform @.keep_rosters(false);
    roster := null;
  end if;
  if roster.version is null and @.has_dead_rows(offer.work_mark) then
    perform @.keep_rosters(true);
    roster := @.roster_of('lanes', (offer.scope).module);
    select coalesce(array_agg(queue || decode('ff', 'hex') || route), '{}'), array_agg(case when wake_ms > roster.forget_ms then floor(least(wake_ms - roster.forget_ms, 112000))::int end)
    into roster.turns, roster.start_counts
    from (
      select queue, route, min(coalesce(wake_ms, 0)) as wake_ms, count(*) as lane_count
      from (
        select * from @.lanes lane where work_mark = offer.work_mark and wake_ms is null and @.has_runs(lane)
        union all
        select * from @.lanes where work_mark = offer.work_mark and wake_ms < roster.forget_ms + 112000
        limit 4096
      ) lane
      group by queue, route
    ) entry
    having coalesce(sum(lane_count), 0) < 4096;
    roster.interrupted := greatest(roster.interrupted, case when clock_ms > roster.forget_ms then floor(least(clock_ms - roster.forget_ms, 112000))::int end);
    roster := @.save_roster(effects, roster);
  end if;
  if greatest(offer.now_ms, clock_ms) >= roster.forget_ms + 112000 then
    roster := null;
  end if;
end $$;

-- Makes the next claim look at these entries. Every write that may let a run begin earlier must lead here.
create function @.enrol_lanes(effects @.run_effects, of_module bytea, names bytea[]) returns void language plpgsql as $$
declare
  roster @.tallies := @.roster_of('lanes', of_module);
begin
  if roster.turns is null
    or names <@ array(select name from unnest(roster.turns, roster.start_counts) entry(name, wait_ms) where wait_ms is null)
  then
    return;
  end if;
  select array_agg(name), array_agg(wait_ms)
  into roster.turns, roster.start_counts
  from (
    select name, wait_ms from unnest(roster.turns, roster.start_counts) entry(name, wait_ms) where name <> all(names)
    union
    select unnest(names), null
  ) entry;
  perform @.save_roster(effects, roster);
end $$;

create function @.enrol_woken(effects @.run_effects, lanes @.lanes[]) returns void language plpgsql as $$
begin
  perform @.enrol_lanes(effects, module, array_agg(queue || decode('ff', 'hex') || route)) from unnest(lanes) group by module;
end $$;

-- Parks the scope's lanes of a queue in the roster, which has no grace.
create function @.defer_lanes(effects @.run_effects, scope @.scope, of_queue bytea, until_ms float8, clock_ms float8)
returns void language plpgsql as $$
declare
  roster @.tallies := @.roster_of('lanes', scope.module);
begin
  if roster.turns is null then
    return;
  end if;
  select coalesce(array_agg(name), '{}'), array_agg(wait_ms)
  into roster.turns, roster.start_counts
  from (
    select name,
      case when queue = of_queue and (entry.module = scope.module and (entry.queue = any(scope.queues)) = scope.has_only_queues
        and (entry.route = any(scope.routes)) = scope.has_only_routes) then case when until_ms > roster.forget_ms then floor(least(until_ms - roster.forget_ms, 112000))::int end else wait_ms end
    from (
      select name, wait_ms, scope.module,
        substring(name, 1, position(decode('ff', 'hex') in name) - 1) as queue,
        substring(name, position(decode('ff', 'hex') in name) + 1) as route
      from unnest(roster.turns, roster.start_counts) listed(name, wait_ms)
    ) entry
  ) deferred(name, wait_ms)
  where wait_ms is distinct from 112000;
  roster.interrupted := greatest(roster.interrupted, case when clock_ms > roster.forget_ms then floor(least(clock_ms - roster.forget_ms, 112000))::int end);
  perform @.save_roster(effects, roster);
end $$;

-- Finds the rows of a work's running runs. As in "has_dead_rows", only a second search shows an old snapshot.
create function @.running_rows(effects @.run_effects, of_module bytea, out row_ids tid[]) language plpgsql as $$
declare
  roster @.tallies := @.roster_of('runs', of_module);
  blocks bigint;
  running_count int;
begin
  if roster.turns is not null then
    row_ids := array(select ctid from unnest(roster.turns) listed,
      lateral (select ctid, key, state, module from @.live_runs where key = listed limit 1) run
      where state = 'running' and module = of_module);
    return;
  end if;
  for search in 1 .. 2 loop
    blocks := (pg_stat_get_xact_blocks_fetched('@.live_runs'::regclass) + pg_stat_get_xact_blocks_fetched('@.heads'::regclass));
    select array_agg(ctid) filter (where module = of_module), count(*)
    into row_ids, running_count
    from @.live_runs
    where state = 'running';
    blocks := (pg_stat_get_xact_blocks_fetched('@.live_runs'::regclass) + pg_stat_get_xact_blocks_fetched('@.heads'::regclass)) - blocks;
    if roster.version is not null or blocks <= 24 + 4 * running_count then
      return;
    end if;
  end loop;
  perform @.keep_rosters(true);
  roster := @.roster_of('runs', of_module);
  roster.turns := array(select key from @.live_runs where ctid = any(row_ids));
  perform @.save_roster(effects, roster);
end $$;

-- Every write that makes a run running must lead here.
create function @.enrol_runs(effects @.run_effects, of_module bytea, keys bytea[]) returns void language plpgsql as $$
declare
  roster @.tallies := @.roster_of('runs', of_module);
begin
  if roster.turns is null or keys <@ roster.turns then
    return;
  end if;
  roster.turns := array(select distinct unnest(roster.turns || keys));
  if cardinality(roster.turns) > roster.kept then
    roster.turns := array(select key from unnest(roster.turns) listed,
      lateral (select ctid, key, state, module from @.live_runs where key = listed limit 1) run
      where state = 'running' and module = of_module);
    roster.kept := least(cardinality(roster.turns) * 3 / 2 + 8, 512);
  end if;
  perform @.save_roster(effects, roster);
end $$;

-- Most writes expect one part at most, and do not pay for preparing this.
create function @.have_parts_changed(run_id bigint, parts @.part_version[]) returns bool language plpgsql stable as $$
begin
  return exists (select from unnest(parts) expected where expected.version <> coalesce((select version from @.run_parts where run = run_id and name = expected.name), 0));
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
  if (pg_sequence_last_value('@.rosters_began'::regclass) > 0) then
    perform @.enrol_woken(effects, lanes);
  end if;
  return effects;
end $$;

-- Executes the writes of one round, which have different keys, with one version. "failed" has the transactions whose
-- conditions on keys have failed, and the result adds to them. Those in "lost" are only checked.
create function @.change_runs(effects @.run_effects, changes @.request_round, failed int[], lost int[])
returns @.run_effects language plpgsql as $$
declare
  new_version bigint := nextval('@.run_versions');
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
  if pg_sequence_last_value('@.run_ids'::regclass) is null then
    perform @.skip_run_ids();
  end if;
  select has_any_settings, array(
    select coalesce(stored.id, nextval('@.run_ids')) * case
      when given.if_version <> coalesce(stored.version, 0)
        or given.needs_run and stored.id is null
        or given.if_owner is not null and (stored.state = 'running' and stored.owner = given.if_owner) is not true
        or given.if_never_staged and pg_sequence_last_value('@.staged_position_seq') is not null
        or given.if_parts is not null and given.if_parts[1].version <> coalesce((select version from @.run_parts where run = stored.id and name = given.if_parts[1].name), 0)
        or (cardinality(given.if_parts) > 1) is true and @.have_parts_changed(stored.id, given.if_parts)
        then 0
      when has_any_settings
        or stored.state <> 'running'
        or stored.queue <> all(changes.queues)
        or given.removes
        or given.replaces_input
        then -1
      else 1
    end
    from unnest(changes.writes) given
    left join lateral (
      select id, version, state, owner, queue from @.live_runs where key = given.key union all select id, version, state, owner, queue from @.ended_runs where key = given.key limit 1
    ) stored on true
  )
  into has_settings, ids
  from (select (select true from @.queues where id = any(changes.queues) and (is_limited or followed_until_ms is not null) limit 1) as has_any_settings offset 0) settings;
  if 0 >= any(ids) or cardinality(failed || lost) > 0 then
    writes := changes.writes;
    for nth in 1 .. cardinality(ids) loop
      if ids[nth] = 0 then
        failed := failed || writes[nth].transaction;
      elsif ids[nth] < 0 then
        ids[nth] := -ids[nth];
        accounted := accounted || nth;
      end if;
    end loop;
    if cardinality(failed || lost) > 0 then
      refused := array(
        select ordinality from unnest(changes.writes) with ordinality where transaction = any(failed || lost)
      );
      accounted := (select array_agg(position) from unnest(accounted) position where position <> all(refused));
      changes.started := (select array_agg(given) from unnest(changes.started) given where id <> all(refused));
      changes.changed := (select array_agg(given) from unnest(changes.changed) given where id <> all(refused));
      changes.ended := (select array_agg(given) from unnest(changes.ended) given where id <> all(refused));
      changes.inputs := (select array_agg(given) from unnest(changes.inputs) given where run <> all(refused));
      changes.parts := (select array_agg(given) from unnest(changes.parts) given where run <> all(refused));
      changes.deleted_parts := (select array_agg(given) from unnest(changes.deleted_parts) given where run <> all(refused));
      changes.ended_keys := array(select key from unnest(changes.ended));
      if num_nonnulls(changes.started, changes.changed, changes.ended, changes.parts, changes.deleted_parts) = 0
        and not exists (select from unnest(accounted) position where changes.writes[position].removes)
      then
        changes.marks := null;
      end if;
    end if;
    if accounted is not null then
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
            if write.removes or write.replaces_input then
              delete from @.run_inputs where run = old.id;
            end if;
            if write.removes then
              piece_used := @.remove_parts(old.id, coalesce(piece_used, 0));
              delete from @.live_runs where key = old.key;
            end if;
            if not old.state = any('{ready,running,waiting}') then
              delete from @.ended_runs where key = old.key;
              if new.state = any('{ready,running,waiting}') then
                insert into @.live_runs values (old.*);
              end if;
            end if;
          end if;
          -- A step changes nothing in the run's queue.
          continue when new.state = 'running' and (new.state, new.queue, new.group_id, new.keeps_slot, new.is_exempt) is not distinct from (old.state, old.queue, old.group_id, old.keeps_slot, old.is_exempt);
          if old.state = any('{ready,running,waiting}') then
            if old.queue is distinct from settings.id then
              select * into settings from @.queues where id = old.queue;
              settings.id := old.queue;
            end if;
            if settings.is_limited or old.line <> '' then
              moves := moves || (old.queue, old.group_id, case when settings.is_limited and old.state = 'running' and old.is_exempt is null then -1 else 0 end, case when settings.is_limited and old.state = 'ready' and old.is_interrupted and old.is_exempt is null then -1 else 0 end, case when settings.is_limited and (case when settings.keep_slot then old.keeps_slot
                else old.state = 'waiting' and old.is_interrupted and old.is_exempt is null end) then -1 else 0 end, true)::@.move;
            end if;
            if old.lane is not null then
              -- The lane may be parked until a time that only this run has needed.
              update @.lanes
              set wake_ms = null
              where ctid = (select ctid from @.lanes where queue = case when old.is_exempt then '' else old.queue end and id between old.lane and old.lane order by id desc limit 1)
                and nullif(wake_ms, 'Infinity') is not null;
            end if;
            if settings.keep_slot and old.keeps_slot and (new.keeps_slot and new.queue = old.queue) is not true then
              lenders := lenders || old;
            end if;
          end if;
          continue when write.removes;
          if new.queue is distinct from settings.id then
            select * into settings from @.queues where id = new.queue;
            settings.id := new.queue;
          end if;
          if new.state = any('{ready,running,waiting}') then
            continue when settings.is_limited is not true;
            if settings.keep_slot then
              slot_seekers := slot_seekers || new;
              if new.keeps_slot and (old.keeps_slot and old.queue = new.queue) is not true then
                lenders := lenders || new;
              end if;
            end if;
            if new.state = 'running' or new.is_interrupted or new.keeps_slot then
              moves := moves || (new.queue, new.group_id, case when settings.is_limited and new.state = 'running' and new.is_exempt is null then 1 else 0 end, case when settings.is_limited and new.state = 'ready' and new.is_interrupted and new.is_exempt is null then 1 else 0 end, case when settings.is_limited and (case when settings.keep_slot then new.keeps_slot
                else new.state = 'waiting' and new.is_interrupted and new.is_exempt is null end) then 1 else 0 end, new.lane is null)::@.move;
            end if;
          elsif settings.followed_until_ms is not null and new.state is distinct from old.state then
            if settings.followed_until_ms > floor(date_part('epoch', clock_timestamp()) * 1000) then
              insert into @.endings
              values (
                new.queue, new_version, nth, coalesce(new.long_key, new.key), new.state,
                case new.state when 'stopped' then floor(date_part('epoch', clock_timestamp()) * 1000) else new.at_ms end, floor(date_part('epoch', clock_timestamp()) * 1000)
              );
              changes.marks := changes.marks || 7;
            else
              update @.queues set followed_until_ms = null where id = new.queue returning * into settings;
            end if;
          end if;
        end loop;
      end;
    end if;
  end if;

  if changes.inputs is not null then
    insert into @.run_inputs select ids[run], new_version, input from unnest(changes.inputs);
  end if;
  if changes.parts is not null then
    insert into @.run_parts
    select ids[run], new_version, name, long_name, value
    from unnest(changes.parts)
    on conflict (run, name) do update
    set version = excluded.version, value = excluded.value;
  end if;
  if changes.deleted_parts is not null then
    delete from @.run_parts
    where ctid = any(array(
      select (select ctid from @.run_parts where run = ids[given.run] and name = given.name)
      from unnest(changes.deleted_parts) given
    ));
  end if;
  if changes.ended is not null then
    delete from @.live_runs where key = any(changes.ended_keys);
    insert into @.ended_runs select ids[put.id], put.mark, put.key, put.long_key, put.started_at_ms, put.at_ms, put.ordinal, put.due_ms, put.deadline_ms, put.expires_ms, put.attempt, put.priority, put.work_mark, put.is_interrupted, put.keeps_slot, put.is_exempt, put.state, put.module, put.function_name, put.route, put.queue, put.group_id, put.long_group, put.lane, put.line, put.age, put.owner, put.pin, put.flag, put.failure, put.tags, put.tag_marks, put.is_marked, put.claim_label, new_version, put.details from unnest(changes.ended) put;
  end if;
  if changes.started is not null then
    insert into @.live_runs select ids[put.id], put.mark, put.key, put.long_key, put.started_at_ms, put.at_ms, put.ordinal, put.due_ms, put.deadline_ms, put.expires_ms, put.attempt, put.priority, put.work_mark, put.is_interrupted, put.keeps_slot, put.is_exempt, put.state, put.module, put.function_name, put.route, put.queue, put.group_id, put.long_group, put.lane, put.line, put.age, put.owner, put.pin, put.flag, put.failure, put.tags, put.tag_marks, put.is_marked, put.claim_label, new_version, put.details from unnest(changes.started) put;
  end if;
  if changes.changed is not null then
    update @.live_runs run
    set started_at_ms = put.started_at_ms, at_ms = put.at_ms, ordinal = put.ordinal, due_ms = put.due_ms, deadline_ms = put.deadline_ms, expires_ms = put.expires_ms, attempt = put.attempt, priority = put.priority, work_mark = put.work_mark, is_interrupted = put.is_interrupted, keeps_slot = put.keeps_slot, is_exempt = put.is_exempt, state = put.state, module = put.module, function_name = put.function_name, route = put.route, queue = put.queue, group_id = put.group_id, long_group = put.long_group, lane = put.lane, line = put.line, age = put.age, owner = put.owner, pin = put.pin, flag = put.flag, failure = put.failure, tags = put.tags, tag_marks = put.tag_marks, is_marked = put.is_marked, claim_label = put.claim_label, version = new_version, details = put.details
    from unnest(changes.changed) put,
      lateral (select ctid as row_id from @.live_runs where key = put.key offset 0) stored
    where run.ctid = stored.row_id;
  end if;
  if changes.enters_lines then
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
          lane := @.enter_lane(entering, new_version);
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
        new_heads := @.enter_lines(puts, lane, new_version);
        continue when has_settings is not true;
        foreach of_group in array new_heads loop
          moves := moves || (lane.queue, of_group, 0, 0, 0, false)::@.move;
        end loop;
      end loop;
    end;
  end if;
  if (pg_sequence_last_value('@.rosters_began'::regclass) > 0) then
    perform @.enrol_puts(effects, changes.started || changes.changed);
  end if;

  if accounted is not null then
    foreach new in array coalesce(slot_seekers, '{}') loop
      moves := moves || @.review_slot(new, true, new_version);
    end loop;
    if lenders is not null then
      moves := moves || @.review_borrowers(lenders, new_version);
    end if;
  end if;
  if moves is not null then
    effects := @.waking(effects, @.apply_moves(moves, new_version, floor(date_part('epoch', clock_timestamp()) * 1000)));
  end if;
  return (
    case when changes.marks is null then effects.version else new_version end, failed, effects.marks || changes.marks,
    effects.woken, null, effects.claimed
  )::@.run_effects;
end $$;

-- Removes the parts of a run if they fit into the piece, and otherwise leaves a tombstone. "used" and the result are
-- the share of the piece that is spent.
create function @.remove_parts(run_id bigint, used float8) returns float8 language plpgsql as $$
declare
  share float8;
begin
  select greatest(count(*)::float8 / 2048, sum(size)::float8 / 2097152)
  into share
  from (
    select length(value) as size
    from @.run_parts
    where run = run_id
    limit case when used > 1 then 1 else 2049 end
  ) part;
  if used + share <= 1 then
    delete from @.run_parts where run = run_id;
  elsif share > 0 then
    insert into @.run_inputs values (-run_id, 0, '');
  end if;
  return used + share;
end $$;

-- Removes a piece of the parts of the tombstones. Returns false if there is no tombstone.
create function @.remove_left_parts() returns bool language plpgsql as $$
declare
  tombstone @.run_inputs;
  part record;
  row_ids tid[] := '{}';
  bytes bigint := 0;
begin
  <<piece>>
  for tombstone in select * from @.run_inputs where run < 0 order by run limit 2048 loop
    for part in
    select ctid as row_id, name, length(value) as size
    from @.run_parts
    where run = -tombstone.run and name >= tombstone.input
    order by name
    loop
      if cardinality(row_ids) = 2048 or bytes >= 2097152 then
        update @.run_inputs set input = part.name where run = tombstone.run;
        exit piece;
      end if;
      row_ids := row_ids || part.row_id;
      bytes := bytes + part.size;
    end loop;
    delete from @.run_inputs where run = tombstone.run;
  end loop;
  if not found then
    return false;
  end if;
  delete from @.run_parts where ctid = any(row_ids);
  return true;
end $$;

-- Answers like "RunStore.removeExpired".
create function @.remove_expired(effects @.run_effects, command jsonb) returns @.run_effects language plpgsql as $$
declare
  from_ms float8 := command ->> 'from_ms';
  until_ms float8 := command ->> 'until_ms';
  runs_max bigint := command ->> 'runs_max';
  due record;
  row_ids tid[];
  ids bigint[] := '{}';
  whole_ids bigint[];
  row_count bigint := 0;
  bytes bigint := 0;
  unfinished @.request_round;
begin
  if @.remove_left_parts() then
    effects.version := nextval('@.run_versions');
    effects.answer := int4send(1);
    return effects;
  end if;
  for due in
  select ctid as row_id, id, mark, flag,
    length(details) + coalesce((select length(input) from @.run_inputs where run = id), 0) as size
  from @.ended_runs
  where expires_ms between from_ms and until_ms
  order by expires_ms
  limit 2048
  loop
    exit when cardinality(ids) >= runs_max;
    continue when due.flag is not null;
    row_ids := row_ids || due.row_id;
    ids := ids || due.id;
    effects.marks := effects.marks || due.mark || due.mark + 2;
    select row_count + 1 + count(*), bytes + due.size + coalesce(sum(size), 0)
    into row_count, bytes
    from (select length(value) as size from @.run_parts where run = due.id limit 2048) part;
    if row_count > 2048 or bytes > 2097152 then
      insert into @.run_inputs values (-due.id, 0, '');
      exit;
    end if;
    whole_ids := whole_ids || due.id;
  end loop;
  if row_ids is not null then
    delete from @.ended_runs where ctid = any(row_ids);
    delete from @.run_inputs where run = any(ids);
    delete from @.run_parts where run = any(whole_ids);
    effects.version := nextval('@.run_versions');
  end if;
  select coalesce(array_agg((0, key, null, null, null, null, null, true, null)::@.run_write), '{}'),
    array_agg(mark) || array_agg(mark + 1) || array_agg(mark + 2)
  into unfinished.writes, unfinished.marks
  from (
    select key, mark
    from @.live_runs
    where expires_ms <= until_ms and flag is null
    order by expires_ms
    limit runs_max - cardinality(ids)
  ) expired;
  effects := @.change_runs(effects, unfinished, null, null);
  effects.answer := int4send(cardinality(ids) + cardinality(unfinished.writes));
  return effects;
end $$;

-- "change" has the kind of a QueueChange, or "follow", and the columns that it sets.
create function @.change_queue(effects @.run_effects, change jsonb) returns @.run_effects language plpgsql as $$
declare
  kind text := change ->> 'kind';
  given @.queues := jsonb_populate_record(null::@.queues, change);
  own @.group_limits := jsonb_populate_record(null::@.group_limits, change);
  restored @.tallies := jsonb_populate_record(null::@.tallies, change);
  clock_ms float8 := floor(date_part('epoch', clock_timestamp()) * 1000);
  old @.queues;
  settings @.queues;
  budget @.budget;
  reviews_slots bool;
  has_own bool;
  woken @.lanes[];
  forgotten bytea[];
begin
  effects.version := nextval('@.run_versions');
  effects.answer := null;
  insert into @.queues (id) values (given.id) on conflict do nothing;
  select * into old from @.queues where id = given.id;
  case kind
    when 'follow' then
      update @.queues
      set followed_until_ms = clock_ms + 360000,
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
      budget := (@.budgets_of(old, array[restored.group_id]::bytea[], clock_ms))[1];
      budget.starts_ms := restored.starts_ms;
      budget.start_counts := restored.start_counts;
      perform @.save_tallies(given.id, array[budget], effects.version);
    when 'limit', 'forget' then
      update @.queues
      set concurrency = case when not (change -> 'only') ? 'concurrency' then concurrency else given.concurrency end,
      rate_calls = case when not (change -> 'only') ? 'rate' then rate_calls else given.rate_calls end,
      rate_ms = case when not (change -> 'only') ? 'rate' then rate_ms else given.rate_ms end,
      group_concurrency = case when not (change -> 'only') ? 'perGroup' then group_concurrency else given.group_concurrency end,
      group_rate_calls = case when not (change -> 'only') ? 'ratePerGroup' then group_rate_calls else given.group_rate_calls end,
      group_rate_ms = case when not (change -> 'only') ? 'ratePerGroup' then group_rate_ms else given.group_rate_ms end,
      keep_slot = case when not (change -> 'only') ? 'keepSlot' then keep_slot else given.keep_slot end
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
    set forget_ms = starts_ms[cardinality(starts_ms)] + settings.group_rate_ms
    where queue = given.id and forget_ms < starts_ms[cardinality(starts_ms)] + settings.group_rate_ms;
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

create function @.others_of(offer @.offer) returns @.scope[] language sql immutable
  return array(select other from pg_catalog.jsonb_populate_recordset(null::@.scope, offer.others::jsonb) other);

create function @.has_groups(of_queue bytea) returns bool language plpgsql stable as $$
begin
  if current_setting('cardumen.expects_dead_rows', true) = 'on' then
    return exists (select from unnest(@.lanes_of(of_queue)) lane where queue = of_queue and is_grouped);
  else
    return exists (select from @.lanes lane where queue = of_queue and is_grouped);
  end if;
end $$;

-- How many places under a queue's limits each scope may take.
create function @.places_of(effects @.run_effects, scopes @.scope[], lanes @.lanes[], out places float8[])
language plpgsql as $$
declare
  other @.scope;
  row_ids tid[];
begin
  foreach other in array scopes loop
    if not exists (select from unnest(lanes) lane where (lane.module = other.module and (lane.queue = any(other.queues)) = other.has_only_queues
      and (lane.route = any(other.routes)) = other.has_only_routes)) then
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
      where (run.module = other.module and (run.queue = any(other.queues)) = other.has_only_queues
        and (run.route = any(other.routes)) = other.has_only_routes) or run.owner = any(other.workers)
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
      and (lane.module = other.module and (lane.queue = any(other.queues)) = other.has_only_queues
        and (lane.route = any(other.routes)) = other.has_only_routes)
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
    and get_byte(run.lane, 0) = 0;
    if lacks_slot or kept <> 0 and exists (select from (select * from @.live_runs where flag = 'lender-hex ' || encode(run.key, 'hex') order by key offset 0) borrower
      where borrower.queue = run.queue) then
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
    continue when not (each_lane.module = scope.module and (each_lane.queue = any(scope.queues)) = scope.has_only_queues
      and (each_lane.route = any(scope.routes)) = scope.has_only_routes);
    retry_ms := least(
      retry_ms,
      (
        select wake_ms
        from @.heads
        where lane = each_lane.id and wake_ms > clock_ms and wake_ms < 1e300::float8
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
    select from unnest(lanes) lane, lateral (
      select ctid, lane, group_id, age, turn, due_ms, wake_ms, version
      from @.heads
      where group_id = first.line and lane = lane.id
      order by version desc
      limit 1) head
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
  where exists (select from unnest(@.others_of(offer)) other where (lane.module = other.module and (lane.queue = any(other.queues)) = other.has_only_queues
    and (lane.route = any(other.routes)) = other.has_only_routes));
  foreach freed in array coalesce(blocked, '{}') loop
    continue when freed.blockers <@ ids;
    update @.lanes set blockers = null where ctid = (select ctid from @.lanes where queue = freed.queue and id between freed.id and freed.id order by id desc limit 1);
    perform @.free_heads(freed, 1e300::float8, 1e300::float8);
  end loop;
  return served;
end $$;

-- Counts the interrupted runs in those of the lanes that no live worker takes.
create function @.stranded_of(rest @.lanes[], served @.lanes[], counts_backoffs bool) returns int language plpgsql as $$
begin
  return (
    select count(*)
    from unnest(rest) lane, lateral (select from @.live_runs where lane = lane.id and is_interrupted offset 0) runs
    where lane.rank < 256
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
    perform from @.lanes lane where queue = of_queue and (lane.module = scope.module and (lane.queue = any(scope.queues)) = scope.has_only_queues
      and (lane.route = any(scope.routes)) = scope.has_only_routes) and @.has_runs(lane) limit 1;
    if found then
      retry_ms := greatest(settings.paused_until_ms, settings.held_until_ms);
    end if;
    return;
  end if;
  if settings.is_limited then
    if current_setting('cardumen.expects_dead_rows', true) = 'on' then
      queue_lanes := array(select lane from unnest(@.lanes_of(of_queue)) lane where queue = of_queue);
    else
      queue_lanes := array(select lane from @.lanes lane where queue = of_queue);
    end if;
    foreach each_lane in array queue_lanes loop
      if not (each_lane.module = scope.module and (each_lane.queue = any(scope.queues)) = scope.has_only_queues
        and (each_lane.route = any(scope.routes)) = scope.has_only_routes) then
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
    whole := (@.budgets_of(settings, array['']::bytea[], clock_ms))[1];
    ignored_count := case
      when whole.interrupted > 0 or whole.concurrency = 1 and whole.kept > 0
        then @.stranded_of(rest, served, whole.concurrency = 1)
      else 0
    end;
    behind_count := 0;
    takers := '{}';
  end if;
  lane_blocks := pg_stat_get_xact_blocks_fetched('@.lanes'::regclass);
  candidate_blocks := (pg_stat_get_xact_blocks_fetched('@.live_runs'::regclass) + pg_stat_get_xact_blocks_fetched('@.heads'::regclass));
  if current_setting('cardumen.expects_dead_rows', true) = 'on' then
    floors := array(
      select (
        lane.rank, place, age, group_id, lane.id, case when lane.is_waiting then due_ms end,
        (lane.module = scope.module and (lane.queue = any(scope.queues)) = scope.has_only_queues
          and (lane.route = any(scope.routes)) = scope.has_only_routes), lane.is_grouped, true, false
      )::@.candidate
      from unnest(@.lanes_of(of_queue)) lane,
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
      where lane.queue = of_queue and (
        (lane.module = scope.module and (lane.queue = any(scope.queues)) = scope.has_only_queues
          and (lane.route = any(scope.routes)) = scope.has_only_routes)
        or settings.is_limited
        or (select @.has_groups(of_queue))
      )
      order by lane.rank, place
    );
  else
    floors := array(
      select (
        lane.rank, place, age, group_id, lane.id, case when lane.is_waiting then due_ms end,
        (lane.module = scope.module and (lane.queue = any(scope.queues)) = scope.has_only_queues
          and (lane.route = any(scope.routes)) = scope.has_only_routes), lane.is_grouped, true, false
      )::@.candidate
      from @.lanes lane,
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
      where lane.queue = of_queue and (
        (lane.module = scope.module and (lane.queue = any(scope.queues)) = scope.has_only_queues
          and (lane.route = any(scope.routes)) = scope.has_only_routes)
        or settings.is_limited
        or (select @.has_groups(of_queue))
      )
      order by lane.rank, place
    );
  end if;
  if (pg_stat_get_xact_blocks_fetched('@.live_runs'::regclass) + pg_stat_get_xact_blocks_fetched('@.heads'::regclass)) - candidate_blocks
    > 16 + cardinality(floors) + pg_stat_get_xact_blocks_fetched('@.lanes'::regclass) - lane_blocks
  then
    lane_blocks := pg_stat_get_xact_blocks_fetched('@.lanes'::regclass) - lane_blocks;
    perform @.raise_floors(array(select lane from unnest(@.lanes_of(of_queue)) lane where lane.queue = of_queue and (
      (lane.module = scope.module and (lane.queue = any(scope.queues)) = scope.has_only_queues
        and (lane.route = any(scope.routes)) = scope.has_only_routes)
      or settings.is_limited
      or (select @.has_groups(of_queue))
    )), lane_blocks);
  end if;
  if cardinality(floors) = 0 then
    return;
  end if;
  if cardinality(floors) = 1 and settings.is_limited is not true then
    first := floors[1];
    if first.is_own and not first.is_head and first.due_ms is null then
      keys := array[substring(first.age, 18)];
      if wanted > 1 then
        keys := keys || array(
          select substring(age, 18)
          from @.live_runs
          where lane = first.lane and line = '' and age > first.age
          order by age
          limit wanted - 1
        );
      end if;
      return;
    end if;
  end if;
  pool := floors;
  turn_head := offer.now || int8send(effects.version + 1);
  loop
    -- The next runs of the groups that have had their turn are needed only when no other group is left.
    if taken is not null
      and (
        is_contested and ranks[1] >= 256 and pool[1].rank = ranks[1] and pool[1].place < turn_head
      ) is not true
    then
      foreach first in array taken loop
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
              greatest(next_age, case when is_contested then (turn_head || int4send(cardinality(turn_names) - array_position(turn_names, (int4send(first.rank) || first.line)))) end || next_age),
              next_age, first.line, first.lane, case when first.due_ms is not null then next_due_ms end, first.is_own,
              false, true, false
            )::@.candidate;
            spot := width_bucket(behind, pool);
            pool := pool[: spot] || behind || pool[spot + 1 :];
          end if;
        else
          page := array(
            select (first.rank, age, age, line, lane, case when first.due_ms is not null then due_ms end, true, false, false, false)::@.candidate
            from @.live_runs
            where lane = first.lane and line = first.line and age > first.age
            order by age
            limit wanted - cardinality(keys)
          );
          if pool[1] < page[cardinality(page)] then
            pool := array(select unnest(pool || page) order by 1);
          else
            pool := page || pool;
          end if;
        end if;
      end loop;
      taken := null;
    end if;
    exit when cardinality(pool) = 0;
    first := pool[1];
    pool := pool[2 :];
    if not first.is_own then
      is_left := true;
      continue when served is null or first.due_ms > greatest(offer.now_ms, clock_ms);
      exit when not exists (select from unnest(pool || taken) where is_own);
      exit when (whole.concurrency < 1 + whole.reserved + case
        when true then whole.running
        when settings.keep_slot then greatest(whole.running, whole.kept)
        when whole.concurrency = 1 then whole.running + whole.interrupted + whole.kept - 0
        else whole.running + whole.interrupted - 0 end);
      others := coalesce(others, @.others_of(offer));
      taker := @.taker_of(first.lane, served, others, places, takers);
      continue when taker is null;
      if places is null and (whole.running > 0 or taker = any(takers) or others[taker].has_only_routes) then
        places := @.places_of(effects, others, served);
        taker := @.taker_of(first.lane, served, others, places, takers);
        continue when taker is null;
      end if;
    end if;
    -- A head behind one that is not due is not due either, or has its turn from a clock that is ahead, and waits for it.
    if first.is_head and not first.has_next and (first.due_ms > greatest(offer.now_ms, clock_ms)) is not true then
      page_size := case
        when first.is_own and first.due_ms is null
          then greatest(wanted - coalesce(cardinality(keys), 0), cardinality(groups) - coalesce(cardinality(keys), 0))
        else 1
      end;
      select array_agg((first.rank, place, age, group_id, lane, case when first.due_ms is not null then due_ms end, first.is_own, true, true, true)::@.candidate),
        first.line || array_agg(group_id)
      into page, paged_groups
      from (select * from @.heads where lane = first.lane and wake_ms is null and place > first.place order by place limit page_size) head;
      if cardinality(page) = page_size then
        behind := page[page_size];
        behind.has_next := false;
        page[page_size] := behind;
      end if;
      if pool[1] < page[cardinality(page)] then
        pool := array(select unnest(pool || page) order by 1);
      else
        pool := page || pool;
      end if;
      if settings.is_limited then
        paged_budgets := @.budgets_of(settings, paged_groups, clock_ms);
      end if;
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
      its_turn := (turn_head || int4send(cardinality(turn_names) - array_position(turn_names, (int4send(first.rank) || first.line))));
      if its_turn is null and first.line = '' then
        if whole.group_id is null then
          whole := (@.budgets_of(settings, array['']::bytea[], clock_ms))[1];
        end if;
        its_turn := whole.turns[first.rank];
      end if;
      if its_turn || first.age > first.place then
        behind := (
          first.rank, its_turn || first.age, first.age, first.line, first.lane, first.due_ms, first.is_own, false, true,
          false
        )::@.candidate;
        spot := width_bucket(behind, pool);
        pool := pool[: spot] || behind || pool[spot + 1 :];
        continue;
      end if;
    end if;
    if settings.is_limited then
      has_slot := first.rank < 256;
      exit when (whole.concurrency < 1 + whole.reserved + case
        when has_slot then whole.running
        when settings.keep_slot then greatest(whole.running, whole.kept)
        when whole.concurrency = 1 then whole.running + whole.interrupted + whole.kept - ignored_count
        else whole.running + whole.interrupted - ignored_count end);
      if (whole.rate_calls < 1 + whole.reserved + whole.started) then
        retry_ms := least(retry_ms, @.rate_end(whole));
        exit;
      end if;
      nth_group := array_position(groups, first.line);
      if first.line = '' then
        budget := null;
      elsif nth_group is not null then
        budget := budgets[nth_group];
      else
        if cardinality(groups) - behind_count - whole.reserved >= 512 then
          retry_ms := '-Infinity';
          exit;
        end if;
        budget := paged_budgets[array_position(paged_groups, first.line)];
        if budget.group_id is null then
          budget := (@.budgets_of(settings, array[first.line]::bytea[], clock_ms))[1];
        end if;
        groups := groups || first.line;
        budgets := budgets || budget;
        nth_group := cardinality(groups);
      end if;
      if budget.concurrency is not null or budget.rate_ms is not null then
        if first.is_own and served is not null then
          if budget.reserved = 0 and @.is_behind(first, served, offer.now_ms) then
            budget.reserved := 1;
            budgets[nth_group] := budget;
          end if;
        end if;
        if (budget.concurrency < 1 + budget.reserved + case
          when has_slot then budget.running
          when settings.keep_slot then greatest(budget.running, budget.kept)
          when budget.concurrency = 1 then budget.running + budget.interrupted + budget.kept - 0
          else budget.running + budget.interrupted - 0 end) then
          if first.is_own and budget.reserved > 0 then
            overtakers := overtakers || first;
          end if;
          continue;
        elsif (budget.rate_calls < 1 + budget.reserved + budget.started) then
          if first.is_own then
            retry_ms := least(retry_ms, @.rate_end(budget));
          end if;
          -- This head cannot be parked, so a claim that is cut short would meet it again.
          behind_count := behind_count + budget.reserved;
          continue;
        elsif not first.is_own then
          budgets[nth_group].reserved := 1;
        end if;
      end if;
      if first.is_own then
        interrupted := 0;
        kept := 0;
        if has_slot or settings.keep_slot then
          slot := @.slot_of(substring(first.age, 18), settings.keep_slot);
          lender := slot.lender;
          exit when slot.lacks_slot;
          interrupted := slot.interrupted;
          kept := slot.kept;
          if slot.is_keeper then
            keepers := keepers || substring(first.age, 18);
          end if;
        end if;
        whole.running := whole.running + 1;
        whole.is_changed := true;
        if interrupted <> 0 or kept <> 0 or whole.rate_ms is not null then
          whole := @.with_claim(whole, interrupted, kept, clock_ms);
        end if;
        if first.line <> '' then
          budget.running := budget.running + 1;
          budget.is_changed := true;
          if interrupted <> 0 or kept <> 0 or budget.rate_ms is not null then
            budget := @.with_claim(budget, interrupted, kept, clock_ms);
          end if;
          budgets[nth_group] := budget;
          -- The rest of the line need not be read if it would be passed over.
          first.is_last := first.is_last and (served is null and (budget.concurrency < 1 + budget.reserved + case
            when has_slot then budget.running
            when settings.keep_slot then greatest(budget.running, budget.kept)
            when budget.concurrency = 1 then budget.running + budget.interrupted + budget.kept - 0
            else budget.running + budget.interrupted - 0 end)) is not true;
        end if;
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
        own_turn_names := case when first.is_own then (int4send(first.rank) || first.line) end || own_turn_names;
      end if;
    elsif first.is_head and first.line = any(groups) is not true then
      groups := groups || first.line;
    end if;
    if first.is_own then
      keys := keys || substring(first.age, 18);
    end if;
    if first.rank >= 256 then
      turn_names := (int4send(first.rank) || first.line) || turn_names;
    end if;
    exit when cardinality(keys) = wanted or lender.id is not null;
    if first.is_last then
      taken := taken || first;
    end if;
  end loop;
  -- These turns are stored only if a run may be left to wait for them.
  if keys is not null and (is_left or settings.is_limited or cardinality(keys) = wanted) then
    turn_names := coalesce(own_turn_names, turn_names);
    foreach level in array ranks loop
      its_turn := (turn_head || int4send(cardinality(turn_names) - array_position(turn_names, (int4send(level) || ''::bytea))));
      continue when its_turn is null;
      continue when settings.is_limited is not true
      and not exists (select from unnest(floors) where rank = level and is_head);
      if whole.group_id is null then
        whole := (@.budgets_of(settings, array['']::bytea[], clock_ms))[1];
      end if;
      whole.turns[level] := its_turn;
      whole.is_changed := true;
    end loop;
  elsif own_turn_names is not null then
    turn_names := null;
  end if;
end $$;

create function @.claimed_parts(run_id bigint) returns bytea language plpgsql stable as $$
begin
  return (
    select case
      when count(*) <= 32 and sum(length(value)) <= 65536
        then string_agg(record_send(row(coalesce(part.long_name, part.name), part.version, part.value)), '') filter (where length(value) <= 65536)
    end
    from (select * from @.run_parts where run = run_id limit 33) part
  );
end $$;

-- False if only a write can give the lane a run that a claim may take.
create function @.may_give_runs(of_lane @.lanes) returns bool language plpgsql stable as $$
begin
  if of_lane.blockers is not null or @.first_place(of_lane) is not null then
    return true;
  elsif not of_lane.is_grouped then
    return false;
  end if;
  perform from @.heads
  where lane = of_lane.id
    and wake_ms >= coalesce((select wake_ms + 1 from (
      select ctid, lane, group_id, age, turn, due_ms, wake_ms, version
      from @.heads
      where group_id = '' and lane = of_lane.id
      order by version desc
      limit 1) marker), '-Infinity')
    and wake_ms < 1e300::float8
  order by wake_ms
  limit 1;
  return found;
end $$;

-- Deletes those of the lanes that are empty, and parks the others if "until_ms" is set. Returns false if it has left
-- one as it is, because of its grace.
create function @.rest_lanes(resting @.lanes[], until_ms float8, new_version bigint)
returns bool language plpgsql as $$
declare
  each_lane @.lanes;
  is_complete bool := true;
begin
  foreach each_lane in array resting loop
    if each_lane.version > new_version then
      is_complete := false;
    elsif @.has_runs(each_lane) then
      continue when each_lane.wake_ms = until_ms;
      update @.lanes
      set wake_ms = until_ms, version = new_version + @.grace_of(queue, id)
      where ctid = (select ctid from @.lanes where queue = each_lane.queue and id between each_lane.id and each_lane.id order by id desc limit 1);
    else
      delete from @.lanes where ctid = (select ctid from @.lanes where queue = each_lane.queue and id between each_lane.id and each_lane.id order by id desc limit 1);
    end if;
  end loop;
  return is_complete;
end $$;

-- Raises the floors of the own lanes to their first candidates, and deletes the lanes that are unused. A lane whose runs
-- never wait gets a grace.
create function @.tend_lanes(settings @.queues, scope @.scope, floors @.candidate[], new_version bigint)
returns void language plpgsql as $$
declare
  first @.candidate;
begin
  foreach first in array floors loop
    update @.lanes
    set floor = substring(first.place, 1, 17),
      version = greatest(version, new_version + case when settings.is_limited or is_waiting then 0 else 1024 end)
    where ctid = (select ctid from @.lanes where queue = settings.id and id between first.lane and first.lane order by id desc limit 1)
      and first.is_own
      and (floor <> substring(first.place, 1, 17) or version <= new_version - 1024);
  end loop;
  perform @.rest_lanes(
    array(
      select lane from unnest(@.lanes_of(settings.id)) lane where (lane.module = scope.module and (lane.queue = any(scope.queues)) = scope.has_only_queues
        and (lane.route = any(scope.routes)) = scope.has_only_routes) and version < new_version - 32768
    ),
    null, new_version
  );
end $$;

-- Parks the "own" lanes of a queue that has given no run, and returns whether claims now pass it by. The reason must
-- hold for every worker, whichever others it knows.
create function @.park_queue(
  effects @.run_effects, offer @.offer, of_queue bytea, own @.lanes[], budgets @.budget[], floors @.candidate[],
  until_ms float8, has_roster bool, clock_ms float8
) returns bool language plpgsql as $$
begin
  if until_ms <= greatest(offer.now_ms, clock_ms)
    or exists (select from unnest(own) lane, @.heads head where head.lane = lane.id and head.wake_ms = 1e300::float8)
    or exists (select from unnest(budgets) where reserved > 0 or interrupted > 0 and floors <> '{}')
  then
    return false;
  end if;
  if has_roster then
    perform @.defer_lanes(effects, offer.scope, of_queue, until_ms, clock_ms);
  end if;
  return @.rest_lanes(own, until_ms, effects.version) or has_roster is true;
end $$;

-- Parks the heads that wait behind runs of other workers. The "blockers" of their lanes are the lanes of those workers.
create function @.park_overtakers(of_queue bytea, overtakers @.candidate[], served @.lanes[])
returns void language plpgsql as $$
declare
  first @.candidate;
  others bytea[] := array(select id from unnest(served));
begin
  foreach first in array overtakers loop
    update @.heads
    set wake_ms = 1e300::float8
    where ctid = (
      select ctid from @.heads where group_id = first.line and lane = first.lane order by version desc limit 1
    );
    update @.lanes
    set blockers = others
    where ctid = (select ctid from @.lanes where queue = of_queue and id between first.lane and first.lane order by id desc limit 1) and blockers is distinct from others;
  end loop;
end $$;

-- Starts lie in the future after the clock was set back.
create function @.has_future_starts(clock_ms float8) returns bool language plpgsql stable as $$
begin
  perform from @.tallies
  where starts_ms is not null and starts_ms[cardinality(starts_ms)] > clock_ms
  order by starts_ms[cardinality(starts_ms)]
  limit 1;
  return found;
end $$;

-- Moves such starts to the present, and frees the lanes and heads
-- of their queues, so that a rate holds runs for one period at most. Returns whether there were any.
create function @.rewind_rates(clock_ms float8) returns bool language plpgsql as $$
declare
  rewound_queues bytea[];
begin
  if not @.has_future_starts(clock_ms) then
    return false;
  end if;
  with rewound as (
    update @.tallies
    set starts_ms = array(select least(start_ms, clock_ms) from unnest(starts_ms) start_ms)
    where starts_ms is not null and starts_ms[cardinality(starts_ms)] > clock_ms
    returning queue
  )
  select array_agg(distinct queue)
  into rewound_queues
  from rewound;
  perform @.free_heads(lane, '-Infinity', 'Infinity')
  from @.lanes lane
  where queue = any(rewound_queues) and is_grouped;
  update @.lanes set wake_ms = null where queue = any(rewound_queues);
  return true;
end $$;

-- Gives the runs to the worker in a new version, and lists them in the order of their keys here.
create function @.take_runs(effects @.run_effects, offer @.offer, keys bytea[], keepers bytea[])
returns @.run_effects language plpgsql as $$
declare
  new_version bigint := nextval('@.run_versions');
begin
  with taken as (
    update @.live_runs run
    set state = 'running',
      owner = offer.worker,
      lane = null,
      line = null,
      age = null,
      is_interrupted = null,
      deadline_ms = null,
      version = new_version,
      keeps_slot = case when is_exempt then keeps_slot when key = any(keepers::bytea[]) then true end,
      claim_label = offer.label,
      is_marked = function_name = any(offer.marked)
    from (select (select ctid from @.live_runs where key = wanted) as row_id from unnest(keys) wanted offset 0) chosen
    where run.ctid = chosen.row_id
    returning mark, record_send(row(coalesce(run.long_key, run.key), run.version, (select input from @.run_inputs where run_inputs.run = run.id), run.details,
      run.claim_label, run.is_marked, run.state, run.module, run.function_name, run.route, run.queue, coalesce(run.long_group, run.group_id), run.priority, run.ordinal, run.started_at_ms, run.at_ms, run.due_ms, run.owner, run.is_interrupted, run.keeps_slot, run.is_exempt, run.deadline_ms, run.expires_ms, run.pin, run.tags, run.flag, run.attempt, run.failure, case
        when exists (select from @.run_parts part where part.run = run.id offset 0) then @.claimed_parts(run.id)
        else ''
      end)) as packed
  )
  select new_version, effects.failed, effects.marks || array_agg(mark), effects.woken, null::bytea,
    effects.claimed || array_agg(packed)
  into effects
  from taken;
  if (pg_sequence_last_value('@.rosters_began'::regclass) > 0) then
    perform @.enrol_runs(effects, (offer.scope).module, keys);
  end if;
  return effects;
end $$;

-- Claims up to "wanted" runs of one queue: it chooses them, takes them, and settles the queue's tallies, heads and lanes.
create function @.claim_from(
  effects @.run_effects, offer @.offer, scope @.scope, of_queue bytea, wanted int, may_park bool, has_roster bool,
  is_review bool, clock_ms float8
) returns @.visit language plpgsql as $$
declare
  settings @.queues;
  choice record;
  own @.lanes[];
  is_parked bool;
  ignored text;
begin
  select * into settings from @.queues where id = of_queue;
  settings.id := of_queue;
  choice := @.choose_runs(effects, offer, scope, of_queue, settings, wanted, clock_ms);

  if choice.keys is not null then
    effects := @.take_runs(effects, offer, choice.keys, choice.keepers);
    if is_review or effects.version % 61 < cardinality(choice.keys) then
      perform @.tend_lanes(settings, scope, choice.floors, effects.version);
    end if;
  end if;

  if settings.is_limited then
    if choice.budgets is not null or (choice.whole).is_changed then
      ignored := @.settle_groups(
        settings, choice.budgets || choice.whole, null, cardinality(choice.keys) = wanted,
        case when choice.served is null and settings.keep_slot is not true then choice.ranks end, choice.turn_head,
        choice.turn_names, effects.version, clock_ms
      );
    end if;
    if choice.overtakers is not null then
      ignored := @.park_overtakers(of_queue, choice.overtakers, choice.served);
    end if;
    if (choice.lender).id is not null then
      effects := @.waking(effects, @.apply_moves(
        (select @.review_slot(run, true, effects.version) from @.live_runs run where key = (choice.lender).key)
        || @.review_borrowers(array[choice.lender], effects.version),
        effects.version, clock_ms
      ));
      if choice.keys is null then
        return (effects, 0, true, choice.retry_ms, null, true)::@.visit;
      end if;
    end if;
    -- Other workers may have left their places to these runs.
    if choice.keys is not null and choice.rest is not null then
      effects := @.waking(effects, choice.rest);
    end if;
  else
    if (choice.whole).is_changed then
      ignored := @.save_tallies(of_queue, array[choice.whole], effects.version);
    end if;
    if choice.groups is not null then
      ignored := @.settle_heads(
        of_queue, choice.groups, choice.ranks, choice.turn_head, choice.turn_names, null, null, effects.version, clock_ms
      );
    end if;
  end if;
  if choice.keys is not null then
    return (
      effects, cardinality(choice.keys), cardinality(choice.keys) = wanted or (choice.lender).id is not null,
      choice.retry_ms, null, settings.is_limited
    )::@.visit;
  end if;

  if current_setting('cardumen.expects_dead_rows', true) = 'on' then
    select coalesce(array_agg(lane), '{}')
    into own
    from unnest(@.lanes_of(of_queue)) lane
    where queue = of_queue and (lane.module = scope.module and (lane.queue = any(scope.queues)) = scope.has_only_queues
      and (lane.route = any(scope.routes)) = scope.has_only_routes)
    having has_roster
      or bool_or(wake_ms is null and version <= effects.version)
      and (may_park or max(version) <= effects.version + 1 - 1024);
  else
    select coalesce(array_agg(lane), '{}')
    into own
    from @.lanes lane
    where queue = of_queue and (lane.module = scope.module and (lane.queue = any(scope.queues)) = scope.has_only_queues
      and (lane.route = any(scope.routes)) = scope.has_only_routes)
    having has_roster
      or bool_or(wake_ms is null and version <= effects.version)
      and (may_park or max(version) <= effects.version + 1 - 1024);
  end if;
  -- A run of other workers that backs off holds up the queue only as long as those are alive.
  if found and (
    choice.rest is not null and settings.keep_slot is not true and settings.concurrency = 1 and (choice.whole).kept > 0
  ) is not true then
    is_parked := @.park_queue(
      effects, offer, of_queue, own, choice.budgets || choice.whole, choice.floors,
      coalesce(choice.retry_ms, 'Infinity'), has_roster, clock_ms
    );
  end if;
  return (effects, 0, false, choice.retry_ms, is_parked, settings.is_limited)::@.visit;
end $$;

-- A worker that has not noticed that the clock was set back gets no run early, and the answer tells it the time.
-- "is_review" is set if the claim is ordered only in order to look after the lanes.
create function @.claim(effects @.run_effects, offer @.offer, is_review bool) returns @.run_effects language plpgsql as $$
declare
  scope @.scope := offer.scope;
  clock_ms float8 := floor(date_part('epoch', clock_timestamp()) * 1000);
  is_early bool := offer.sent_ms > clock_ms + 1000;
  is_ahead bool := offer.others is null;
  missing int := abs(offer.runs_max);
  has_more_room bool := offer.runs_max < 0;
  page_size int := missing + 2 + 1;
  -- The queues of this round, those that get another, and how many runs each may give in this one.
  pending bytea[];
  again bytea[];
  share int;
  visited bytea[];
  of_queue bytea;
  is_listed bool;
  spot int;
  visit @.visit;
  idle_count int;
  parked_count int;
  retry_ms float8;
  parked_until_ms float8;
  was_idle bool;
  has_limits bool;
  roster @.tallies;
  has_roster bool;
  next_ms float8;
  is_exhausted bool := false;
  has_room bool;
begin
  if is_early then
    offer.now_ms := clock_ms;
  end if;
  if is_review or (pg_sequence_last_value('@.rosters_began'::regclass) > 0) or effects.version % 31 = 0 then
    roster := @.lane_roster(effects, offer, clock_ms);
    has_roster := roster.turns is not null;
  end if;
  <<rounds>>
  loop
    if is_listed then
      exit when again is null;
      pending := again;
      again := null;
    else
      if has_roster then
        page_size := 512 + 1;
        was_idle := (select is_idle from @.idle_offers where work_mark = offer.work_mark and id between offer.id and offer.id order by id desc limit 1);
        select coalesce(array_agg(distinct queue order by queue) filter (where is_due), '{}'),
          roster.forget_ms + least(min(wait_ms) filter (where not is_due), 112000)
        into pending, parked_until_ms
        from (
          select name, wait_ms, scope.module,
            substring(name, 1, position(decode('ff', 'hex') in name) - 1) as queue,
            substring(name, position(decode('ff', 'hex') in name) + 1) as route
          from unnest(roster.turns, roster.start_counts) listed(name, wait_ms)
        ) entry,
          lateral (select (roster.forget_ms + wait_ms > greatest(offer.now_ms, clock_ms)) is not true as is_due) due
        where (entry.module = scope.module and (entry.queue = any(scope.queues)) = scope.has_only_queues
          and (entry.route = any(scope.routes)) = scope.has_only_routes);
      elsif scope.has_only_queues and cardinality(scope.queues) <= 16 then
        page_size := 16 + 1;
        select array(
          select distinct queue
          from (select * from @.lanes where queue = any(scope.queues) offset 0) lane
          where work_mark = offer.work_mark and lane.wake_ms is null and true and (lane.module = scope.module and (lane.queue = any(scope.queues)) = scope.has_only_queues
            and (lane.route = any(scope.routes)) = scope.has_only_routes) and case
              when lane.version <= effects.version or lane.queue = offer.after_queue then true
              else @.may_give_runs(lane::@.lanes)
            end
          order by queue
          limit page_size
        ),
          (
            select wake_ms
            from (select * from @.lanes where queue = any(scope.queues) offset 0) lane
            where work_mark = offer.work_mark and wake_ms < 'Infinity' and (lane.module = scope.module and (lane.queue = any(scope.queues)) = scope.has_only_queues
              and (lane.route = any(scope.routes)) = scope.has_only_routes)
            order by wake_ms
            limit 1
          ),
          (select is_idle from @.idle_offers where work_mark = offer.work_mark and id between offer.id and offer.id order by id desc limit 1)
        into pending, parked_until_ms, was_idle;
      else
        select array(
          select distinct queue
          from @.lanes lane
          where work_mark = offer.work_mark and lane.wake_ms is null and true and (lane.module = scope.module and (lane.queue = any(scope.queues)) = scope.has_only_queues
            and (lane.route = any(scope.routes)) = scope.has_only_routes) and case
              when lane.version <= effects.version or lane.queue = offer.after_queue then true
              else @.may_give_runs(lane::@.lanes)
            end
          order by queue
          limit page_size
        ),
          (
            select wake_ms
            from @.lanes lane
            where work_mark = offer.work_mark and wake_ms < 'Infinity' and (lane.module = scope.module and (lane.queue = any(scope.queues)) = scope.has_only_queues
              and (lane.route = any(scope.routes)) = scope.has_only_routes)
            order by wake_ms
            limit 1
          ),
          (select is_idle from @.idle_offers where work_mark = offer.work_mark and id between offer.id and offer.id order by id desc limit 1)
        into pending, parked_until_ms, was_idle;
      end if;
      if parked_until_ms <= greatest(offer.now_ms, clock_ms) then
        update @.lanes
        set wake_ms = null
        where work_mark = offer.work_mark and wake_ms <= greatest(offer.now_ms, clock_ms);
        continue;
      end if;
      is_listed := cardinality(pending) < page_size;
      if cardinality(pending) > 1 or visited is not null then
        spot := width_bucket(offer.after_queue, pending);
        if is_listed then
          pending := pending[spot + 1 :] || pending[: spot];
        else
          pending := (array(
            select distinct queue
            from @.lanes lane
            where work_mark = offer.work_mark and lane.wake_ms is null and queue > offer.after_queue and (lane.module = scope.module and (lane.queue = any(scope.queues)) = scope.has_only_queues
              and (lane.route = any(scope.routes)) = scope.has_only_routes) and case
                when lane.version <= effects.version or lane.queue = offer.after_queue then true
                else @.may_give_runs(lane::@.lanes)
              end
            order by queue
            limit page_size
          ) || pending[: spot])[: page_size];
        end if;
        if visited is not null then
          pending := array(select id from unnest(pending) id where id not in (select unnest(visited)));
        end if;
        if not is_listed then
          visited := visited || pending;
          page_size := page_size * 4;
        end if;
      end if;
    end if;
    share := case
      when is_listed and again is null then greatest(1, missing / nullif(cardinality(pending), 0))
      else 1
    end;
    foreach of_queue in array pending loop
      if is_ahead then
        has_limits := exists (select from @.queues where id = of_queue and is_limited);
        exit rounds when has_limits;
      end if;
      visit := @.claim_from(
        effects, offer, scope, of_queue, share, idle_count >= 2, has_roster, is_review, clock_ms
      );
      effects := visit.effects;
      missing := missing - visit.taken;
      retry_ms := least(retry_ms, visit.retry_ms);
      has_limits := has_limits or visit.is_limited;
      if visit.has_more then
        again := again || of_queue;
      elsif visit.taken = 0 then
        if visit.is_parked then
          parked_count := coalesce(parked_count, 0) + 1;
          if parked_count = 256 then
            retry_ms := '-Infinity';
          end if;
        else
          idle_count := coalesce(idle_count, 0) + 1;
        end if;
      end if;
      exit rounds when missing = 0 or retry_ms = '-Infinity';
    end loop;
  end loop;

  if has_more_room and missing = 0 and has_limits is not true and has_roster is not true then
    next_ms := @.next_run_ms(offer.work_mark);
    is_exhausted := next_ms > greatest(offer.now_ms, clock_ms);
    if is_exhausted then
      retry_ms := least(retry_ms, nullif(next_ms, 'Infinity'));
    end if;
  end if;
  if has_limits and retry_ms is not null or parked_until_ms is not null then
    if @.rewind_rates(clock_ms) then
      perform @.keep_rosters(false);
      retry_ms := '-Infinity';
    end if;
  end if;
  has_room := offer.others is not null and (missing > 0 or is_exhausted is true);
  if (was_idle is true) <> (has_room and offer.listener is not null) then
    effects := @.note_offer(effects, offer, was_idle is not true, of_queue);
  end if;
  effects.answer := float8send(effects.version) || float8send(coalesce(least(retry_ms, parked_until_ms), 'Infinity'))
  || int4send(coalesce(cardinality(effects.claimed), 0)) || int4send(abs(offer.runs_max) - missing)
  || int4send((is_exhausted is true)::int + 2 * (has_limits is true)::int);
  if is_early then
    effects.answer := effects.answer || float8send(clock_ms);
  end if;
  if has_room and effects.woken is not null then
    -- No other worker would get a run of these lanes either.
    effects.woken := (select array_agg(lane) from unnest(effects.woken) lane where not (lane.module = scope.module and (lane.queue = any(scope.queues)) = scope.has_only_queues
      and (lane.route = any(scope.routes)) = scope.has_only_routes));
  end if;
  return effects;
end $$;

-- Divides "wanted" runs among the lanes, in the order in which their queues take turns. Returns null if two lanes of
-- a queue have one rank, since their runs must be merged by age.
create function @.shares_of(lanes @.due_lane[], after_queue bytea, wanted int)
returns @.due_lane[] language plpgsql immutable as $$
begin
  return (
    select array_agg((queue, id, rank, floor, is_waiting, share)::@.due_lane order by queue <= after_queue, queue, rank)
    from (
      select queue, id, rank, floor, is_waiting, count(*) as share
      from (
        select lane.*
        from unnest(lanes) lane, generate_series(1, lane.count)
        order by row_number() over (partition by queue order by rank), queue <= after_queue, queue
        limit wanted
      ) runs
      group by queue, id, rank, floor, is_waiting
    ) shares
    where not exists (select from unnest(lanes) group by queue, rank having count(*) > 1)
  );
end $$;

-- The offers of a lane's work, read without their dead rows.
create function @.offers_of(woken @.lane_entry) returns setof @.idle_offers language plpgsql stable as $$
begin
  return query
  with recursive listed as (
    (select * from @.idle_offers where work_mark = woken.work_mark and id is not null order by id desc limit 1)
    union all
    select earlier.* from listed, lateral (select * from @.idle_offers where work_mark = woken.work_mark and id < listed.id order by id desc limit 1) earlier
  )
  select * from listed;
end $$;

-- Wakes idle offers in turn, until they have a slot for each run that has "entered" a lane. One that has fewer free slots
-- fills up, and wakes another. Several runs wake at least two, so that one frozen worker cannot hold them all up.
-- It returns their ids, and negates those of the writer itself, which get no notification.
-- A worker ignores a notification whose "version" its last claim has seen.
create function @.wake_workers(entered @.lane_entry[], me bigint, turn bigint, version text)
returns bigint[] language plpgsql set enable_seqscan = off set enable_bitmapscan = off set enable_hashjoin = off set enable_mergejoin = off
set enable_memoize = off set enable_sort = off set jit = off set plan_cache_mode = force_generic_plan set search_path = pg_catalog, pg_temp as $$
declare
  entry @.lane_entry;
  offers bigint[];
  slot_count bigint;
  woken bigint[];
  ignored text;
begin
  foreach entry in array entered loop
    if current_setting('cardumen.expects_dead_rows', true) = 'on' then
      offers := array(
        select array[id, listener, slots]
        from (
          select id, listener, coalesce((scope).slots, 1)::bigint as slots, present_key
          from @.offers_of(entry) idle
          where work_mark = entry.work_mark and is_idle and (entry.module = (scope).module and (entry.queue = any((scope).queues)) = (scope).has_only_queues
            and (entry.route = any((scope).routes)) = (scope).has_only_routes)
          order by id <= turn, id
          offset 0
        ) idle
        where (select true from @.kv where k = present_key)
        limit entry.count
      );
    else
      offers := array(
        select array[id, listener, slots]
        from (
          select id, listener, coalesce((scope).slots, 1)::bigint as slots, present_key
          from @.idle_offers idle
          where work_mark = entry.work_mark and is_idle and (entry.module = (scope).module and (entry.queue = any((scope).queues)) = (scope).has_only_queues
            and (entry.route = any((scope).routes)) = (scope).has_only_routes)
          order by id <= turn, id
          offset 0
        ) idle
        where (select true from @.kv where k = present_key)
        limit entry.count
      );
    end if;
    slot_count := 0;
    for nth in 1 .. coalesce(array_length(offers, 1), 0) loop
      turn := offers[nth][1];
      woken := woken || case when offers[nth][2] = me then -turn else turn end;
      ignored := case when offers[nth][2] <> me then case
        when pg_notification_queue_usage() < 0.5
          then pg_notify('cardumen_' || offers[nth][2], concat_ws(',', version, turn))
      end end;
      slot_count := slot_count + offers[nth][3];
      exit when slot_count >= entry.count and nth >= least(entry.count, 2);
    end loop;
  end loop;
  return woken;
end $$;

-- Those of the writer's "idled" offers that have missed a run, in the same form.
create function @.missed_offers(idled @.idled_offer[]) returns bigint[] language plpgsql set enable_seqscan = off set enable_bitmapscan = off set enable_hashjoin = off set enable_mergejoin = off
set enable_memoize = off set enable_sort = off set jit = off set plan_cache_mode = force_generic_plan set search_path = pg_catalog, pg_temp as $$
declare
  own @.idled_offer;
  woken bigint[];
begin
  foreach own in array idled loop
    if @.next_run_ms(own.work_mark) < own.retry_ms then
      woken := woken || -own.id;
    end if;
  end loop;
  return woken;
end $$;

-- Records whether an offer has a free slot. A worker that has filled up may have been woken for further runs, so it
-- wakes another.
create function @.note_offer(effects @.run_effects, offer @.offer, has_room bool, last_queue bytea)
returns @.run_effects language plpgsql as $$
declare
  queue_lanes @.lanes[];
  each_lane @.lanes;
begin
  update @.idle_offers set is_idle = has_room, scope = offer.scope where ctid = (select ctid from @.idle_offers where work_mark = offer.work_mark and id between offer.id and offer.id order by id desc limit 1);
  if has_room then
    if not found then
      -- The scopes of a worker do not overlap, so it has given these up. A run that woke one would wait for a poll.
      delete from @.idle_offers
      where work_mark = offer.work_mark
        and present_key = offer.present_key
        and (scope).module = (offer.scope).module
        and ((scope).has_only_queues, (scope).queues, (scope).has_only_routes, (scope).routes) <> ((offer.scope).has_only_queues, (offer.scope).queues, (offer.scope).has_only_routes, (offer.scope).routes)
        and case
          when (scope).has_only_queues and (offer.scope).has_only_queues then (scope).queues && (offer.scope).queues
          when (scope).has_only_queues then not (scope).queues <@ (offer.scope).queues
          when (offer.scope).has_only_queues then not (offer.scope).queues <@ (scope).queues
          else true
        end
        and case
          when (scope).has_only_routes and (offer.scope).has_only_routes then (scope).routes && (offer.scope).routes
          when (scope).has_only_routes then not (scope).routes <@ (offer.scope).routes
          when (offer.scope).has_only_routes then not (offer.scope).routes <@ (scope).routes
          else true
        end;
      if found then
        perform nextval('@.survey_stamp');
      end if;
      insert into @.idle_offers
      values (offer.id, offer.listener, offer.work_mark, true, offer.present_key, offer.scope);
    end if;
    return effects;
  end if;
  if current_setting('cardumen.expects_dead_rows', true) = 'on' then
    queue_lanes := array(select lane from unnest(@.lanes_of(last_queue)) lane where queue = last_queue);
  else
    queue_lanes := array(select lane from @.lanes lane where queue = last_queue);
  end if;
  foreach each_lane in array queue_lanes loop
    if (each_lane.module = (offer.scope).module and (each_lane.queue = any((offer.scope).queues)) = (offer.scope).has_only_queues
      and (each_lane.route = any((offer.scope).routes)) = (offer.scope).has_only_routes) then
      return @.waking(effects, array[each_lane]);
    end if;
  end loop;
  return effects;
end $$;

-- Answers with the latest row of the log, and with the indexes of the subjects that hold. "name" is a run's key or a queue's
-- id.
create function @.check_subjects(system_id text, seen bigint, seen_runs bigint[], subjects jsonb)
returns bytea language plpgsql stable set enable_seqscan = off set enable_bitmapscan = off set enable_hashjoin = off set enable_mergejoin = off
set enable_memoize = off set enable_sort = off set jit = off set plan_cache_mode = force_generic_plan set search_path = pg_catalog, pg_temp as $$
declare
  subject record;
  held int[];
begin
  for subject in
  select * from jsonb_to_recordset(subjects) given(index int, kind text, name bytea, part bytea, number float8)
  loop
    declare
      run_id bigint;
      found_version bigint;
      holds bool;
    begin
      case subject.kind
        when 'end' then
          select version
          into found_version
          from @.run_inputs
          where run = (select id from @.live_runs where key = subject.name);
          holds := not found or found_version > subject.number;
        when 'change' then
          select id, version into run_id, found_version from @.live_runs where key = subject.name;
          if not found then
            select id, version into run_id, found_version from @.ended_runs where key = subject.name;
          end if;
          if subject.part is not null then
            select version into found_version from @.run_parts where run = run_id and name = subject.part;
          end if;
          holds := coalesce(found_version, 0) <> subject.number;
        when 'deadline' then
          holds := exists (select from @.live_runs where deadline_ms < subject.number)
          or exists (select from @.ended_runs where deadline_ms < subject.number);
        when 'ending' then
          holds := exists (select from @.endings where queue = subject.name and version > subject.number::bigint);
      end case;
      if holds then
        held := held || subject.index;
      end if;
    end;
  end loop;
  return record_send(row(@.shown_version(system_id, seen, seen_runs), held));
end $$;

-- Changes the marks that a process waits for, and then checks the subjects. A crash may lose the rows of a listener,
-- which notices it and adds them again.
create procedure @.await_runs(
  system_id text, seen bigint, seen_runs bigint[], subjects jsonb, me bigint, added int[], dropped int[],
  locked_runs int[], locks_lines bool, is_listener bool, inout answer bytea
) language plpgsql as $$
begin set local search_path = pg_catalog, pg_temp;
  begin
    if added is not null or dropped is not null then
      call @.begin_hint();
      perform @.change_waits(case when is_listener then me else -me end, added, dropped, locked_runs, locks_lines);
      commit; set local search_path = pg_catalog, pg_temp;
    end if;
    answer := @.check_subjects(system_id, seen, seen_runs, subjects);
    if added is not null and not is_listener then
      perform @.flush();
    end if;
    commit; set local search_path = pg_catalog, pg_temp;
  end;
end $$;

-- It waits for the requests that may have looked at "run_waits" already: those that write "locked_runs", or all if that
-- is null. Claims and endings hold the lines' lock instead of their runs'.
create function @.change_waits(me bigint, added int[], dropped int[], locked_runs int[], locks_lines bool)
returns void language plpgsql set enable_seqscan = off set enable_bitmapscan = off set enable_hashjoin = off set enable_mergejoin = off
set enable_memoize = off set enable_sort = off set jit = off set plan_cache_mode = force_generic_plan set search_path = pg_catalog, pg_temp as $$
begin
  if dropped is not null then
    delete from @.run_waits where mark = any(dropped) and listener in (me, -me);
  end if;
  insert into @.run_waits (listener, mark)
  select me, unnest(added)
  on conflict (mark, listener) do update
  set at = excluded.at;
  if locked_runs is null then
    perform pg_advisory_xact_lock(1128354375, '@.kv'::regclass::oid::int);
  elsif added is not null then
    perform pg_advisory_xact_lock_shared(1128354375, '@.kv'::regclass::oid::int);
    perform pg_advisory_xact_lock_shared(('@.kv'::regclass::oid::int::bigint << 32 # locked | 1)) from unnest(locked_runs) locked;
    perform pg_advisory_xact_lock(1128354378, '@.kv'::regclass::oid::int) where locks_lines;
  end if;
end $$;

-- The last version that was drawn, or -1 if its request may not have ended. While this stays the same, nothing changes.
create function @.poll_runs() returns bigint language plpgsql set search_path = pg_catalog, pg_temp as $$
declare
  drawn bigint := pg_sequence_last_value('@.run_versions'::regclass);
begin
  return case when pg_try_advisory_xact_lock(1128354375, '@.kv'::regclass::oid::int) then drawn else -1 end;
end $$;

-- Without a further write, no claim gets a run of the work before this time. The answer may be too early, and is
-- '-Infinity' where a search would be slow, as it is while there are rosters.
create function @.next_run_ms(of_work int) returns float8 language plpgsql stable as $$
declare
  awake @.lanes[];
  each_lane @.lanes;
  next_ms float8;
begin
  if (pg_sequence_last_value('@.rosters_began'::regclass) > 0) then
    return '-Infinity';
  end if;
  select
  array(select lane from @.lanes lane where work_mark = of_work and wake_ms is null order by queue limit 33),
    (select wake_ms from @.lanes where work_mark = of_work and wake_ms < 'Infinity' order by wake_ms limit 1)
  into awake, next_ms;
  if cardinality(awake) > 32 then
    return '-Infinity';
  end if;
  foreach each_lane in array awake loop
    if each_lane.is_waiting and not each_lane.is_grouped then
      next_ms := least(
        next_ms,
        (select due_ms from @.live_runs where lane = each_lane.id and line = '' and age >= each_lane.floor order by age limit 1)
      );
    elsif @.may_give_runs(each_lane) then
      return '-Infinity';
    end if;
  end loop;
  return coalesce(next_ms, 'Infinity');
end $$;

-- Answers with the latest row of the log, and the "next_run_ms" of each of "works". If the log is complete after
-- "since", the marks of its rows follow, each with its last version. "wanted" narrows the marks unless it is null.
create function @.marks_since(system_id text, seen bigint, seen_runs bigint[], since bigint, wanted int[], works int[])
returns bytea language plpgsql stable set enable_seqscan = off set enable_bitmapscan = off set enable_hashjoin = off set enable_mergejoin = off
set enable_memoize = off set enable_sort = off set jit = off set plan_cache_mode = force_generic_plan set search_path = pg_catalog, pg_temp as $$
declare
  last_version bigint := @.shown_version(system_id, seen, seen_runs);
  next_runs_ms float8[];
  each_work int;
begin
  foreach each_work in array coalesce(works, '{}') loop
    next_runs_ms := next_runs_ms || @.next_run_ms(each_work);
  end loop;
  if last_version <= since then
    return record_send(row(last_version, next_runs_ms, true));
  end if;
  if (select version from @.run_commits where version <= since order by version desc limit 1) is null
    or exists (select from @.version_gaps where before > since)
    or exists (select from @.run_commits where version > since offset 20000)
  then
    return record_send(row(last_version, next_runs_ms, false));
  end if;
  return (
    select record_send(row(last_version, next_runs_ms, true, array_agg(mark), array_agg(version)))
    from (
      select mark, max(version) as version
      from (select unnest(marks) as mark, version from @.run_commits where version > since) recent
      where wanted is null or mark = any(wanted)
      group by mark
    ) latest
  );
end $$;

-- Executes a command other than a claim.
create function @.run_command(effects @.run_effects, command jsonb) returns @.run_effects language plpgsql as $$
begin
  case command ->> 'kind'
    when 'remove-expired' then
      return @.remove_expired(effects, command);
    else
      return @.change_queue(effects, command);
  end case;
end $$;

-- Each condition of the request is that one of "required_keys" is present. If one of several is absent, it executes
-- nothing, and answers for no round. "attempt" is 1 if an earlier request may still run. "answer" stays null if the
-- request must begin again. "entered" and "idled" are left for "wake_workers" after the commit.
create function @.apply_runs(
  system_id text, seen bigint, me bigint, number bigint, attempt int, seen_runs bigint[], wake_turn bigint,
  run_rounds @.request_round[], required_keys bytea[], locked_runs int[], stamp bigint, shares_lines bool,
  expects_order bool, is_busy bool, out answer bytea, out is_async bool, out entered @.lane_entry[], out idled @.idled_offer[]
) language plpgsql set enable_seqscan = off set enable_bitmapscan = off set enable_hashjoin = off set enable_mergejoin = off
set enable_memoize = off set enable_sort = off set jit = off set plan_cache_mode = force_generic_plan set search_path = pg_catalog, pg_temp as $$
declare
  head bigint;
  done bigint;
  known text;
  found_id text;
  reason text;
  is_lost bool;
  last_version bigint;
  is_unflushed bool;
  is_version_lost bool;
  effects @.run_effects;
  changes @.request_round;
  is_ordered bool;
  is_awaited bool;
  ticket bigint;
  woken_offers bigint[];
  is_met bool;
  is_alone bool;
  needs_survey bool;
  locked int;
  queued_at timestamptz;
  queued_ms float8;
  is_calm bool;
  is_absent bool;
  has_restarted bool;
  has_settings bool;
  lost int[];
  round_answers bytea[];
  ignored text;
begin
  if locked_runs is null or attempt > 0 or pg_sequence_last_value('@.run_ids'::regclass) is null or not (pg_try_advisory_xact_lock_shared(1128354375, '@.kv'::regclass::oid::int)
    and pg_try_advisory_xact_lock_shared(1128354372, '@.kv'::regclass::oid::int)
    and (
      required_keys is null
      or cardinality(required_keys) = 1 and pg_try_advisory_xact_lock_shared((hashtextextended(encode(required_keys[1], 'hex'), '@.kv'::regclass::oid::int) & -2))
    )) then
    if locked_runs is null or attempt > 0 or pg_sequence_last_value('@.run_ids'::regclass) is null then
      is_alone := true;
      locked_runs := '{}';
      stamp := null;
      is_ordered := true;
      is_met := not pg_try_advisory_xact_lock(1128354375, '@.kv'::regclass::oid::int);
      if is_met then
        ignored := pg_advisory_xact_lock(1128354375, '@.kv'::regclass::oid::int);
      end if;
      if attempt > 0 then
        ignored := pg_advisory_xact_lock(1128354372, '@.kv'::regclass::oid::int);
      end if;
    else
      if not pg_try_advisory_xact_lock_shared(1128354375, '@.kv'::regclass::oid::int) then
        is_met := true;
        queued_at := clock_timestamp();
        ignored := pg_advisory_xact_lock_shared(1128354375, '@.kv'::regclass::oid::int);
        queued_ms := 1000 * date_part('epoch', clock_timestamp() - queued_at);
      end if;
    end if;
    ignored := pg_advisory_xact_lock_shared(1128354372, '@.kv'::regclass::oid::int);
    if required_keys is not null then
      perform pg_advisory_xact_lock_shared(lock)
      from unnest(array(select (hashtextextended(encode(key, 'hex'), '@.kv'::regclass::oid::int) & -2) from unnest(required_keys) key order by 1)) lock;
    end if;
  end if;
  foreach locked in array locked_runs loop
    ignored := pg_advisory_xact_lock(('@.kv'::regclass::oid::int::bigint << 32 # locked | 1));
  end loop;
  if (stamp is not null and (not shares_lines or pg_try_advisory_xact_lock_shared(1128354378, '@.kv'::regclass::oid::int)) and stamp = (@.first_stamp('@.system'::regclass) + pg_sequence_last_value('@.survey_stamp'::regclass)) and seen_runs[2] <= pg_sequence_last_value('@.run_versions'::regclass))
    is not true
  then
    if is_alone or expects_order or stamp is null and (pg_sequence_last_value('@.rosters_began'::regclass) > 0) then
      if not pg_try_advisory_xact_lock(1128354378, '@.kv'::regclass::oid::int) then
        is_met := true;
        queued_at := clock_timestamp();
        ignored := pg_advisory_xact_lock(1128354378, '@.kv'::regclass::oid::int);
        queued_ms := 1000 * date_part('epoch', clock_timestamp() - queued_at);
      end if;
      is_ordered := true;
      select standing.*, case when run_rounds[1].writes is not null then (select true from @.queues where id = any(run_rounds[1].queues) and (is_limited or followed_until_ms is not null) limit 1) is true end
      into last_version, is_calm, is_absent, has_settings
      from (
        select latest.version,
          seen_runs[1] between coalesce(latest.calm_since, latest.version) and latest.version
          and (select id = system_id and closed is null and incarnation = @.planned_incarnation() from @.system limit 1) as calm,
          required_keys is not null
          and cardinality(array(select true from @.kv where k = any(required_keys))) < cardinality(required_keys) as absent
        from @.run_commits latest
        order by latest.version desc
        limit 1) standing;
      if (is_calm and attempt = 0) is not true then
        select id, closed, incarnation, compacted, (select revision from @.commits order by revision desc limit 1),
          exists (select from @.gaps where before > seen and after < seen)
        into found_id, reason, known, done, head, is_lost
        from @.system;
        if pg_is_in_recovery() or reason is not null or found_id is distinct from system_id or seen > head or is_lost then
          perform @.refuse(reason, found_id is distinct from system_id, seen);
        end if;
        has_restarted := known <> @.incarnation();
        if has_restarted and is_alone is null then
          return;
        end if;
        if has_restarted then
          head := @.turn(system_id, seen);
        end if;
        select latest.version, latest.is_async and latest.version > seen_runs[1],
          latest.version < seen_runs[1]
          or exists (
            select from @.version_gaps
            where before > seen_runs[2] and (after < seen_runs[2] or after_record < seen_runs[1] or case when seen_runs[3] < pg_snapshot_xmax(pg_current_snapshot())::text::bigint
                then pg_xact_status(seen_runs[3]::text::xid8) = 'aborted' end)
          )
          or (seen_runs[2] > greatest(latest.version, pg_sequence_last_value('@.last_ticket'::regclass)) or case when seen_runs[3] < pg_snapshot_xmax(pg_current_snapshot())::text::bigint
              then pg_xact_status(seen_runs[3]::text::xid8) = 'aborted' end) and @.has_restarted()
        into last_version, is_unflushed, is_version_lost
        from @.run_commits latest
        order by latest.version desc
        limit 1;
        if is_version_lost then
          raise 'version % of the runs was lost in a failover or a restore', seen_runs[2] using errcode = 'CD001';
        end if;
        perform from @.commits where writer = me and seq >= number;
        if found then
          raise 'a later request has overtaken it' using errcode = 'CD003';
        end if;
        insert into @.commits (revision, writer, seq) select head, me, number where attempt > 0;
      end if;
      if is_absent and cardinality(required_keys) > 1 then
        run_rounds := '{}';
      end if;
      effects.version := pg_sequence_last_value('@.run_versions'::regclass);
      ignored := nextval('@.survey_stamp');
      if (pg_sequence_last_value('@.rosters_began'::regclass) > 0) then
        perform set_config('cardumen.expects_dead_rows', 'on', true);
      end if;
    else
      if shares_lines then
        if not pg_try_advisory_xact_lock_shared(1128354378, '@.kv'::regclass::oid::int) then
          is_met := true;
          queued_at := clock_timestamp();
          ignored := pg_advisory_xact_lock_shared(1128354378, '@.kv'::regclass::oid::int);
          queued_ms := 1000 * date_part('epoch', clock_timestamp() - queued_at);
        end if;
      end if;
      stamp := (@.first_stamp('@.system'::regclass) + pg_sequence_last_value('@.survey_stamp'::regclass));
      needs_survey := true;
      if (pg_sequence_last_value('@.rosters_began'::regclass) > 0) then
        return;
      end if;
    end if;
  end if;
  foreach changes in array run_rounds loop
    declare
      written_version bigint;
      ended_count int;
      lacks_lanes bool;
      is_accounted bool;
      moves @.move[];
      failed int[];
      new_survey bytea;
    begin
      <<unordered>>
      begin
        if is_ordered or needs_survey then
          exit unordered when is_ordered;
          if changes.writes is not null then
            select standing.*, settings.*
            into last_version, is_calm, is_absent, has_settings, is_accounted
            from (
              select latest.version,
                seen_runs[1] between coalesce(latest.calm_since, latest.version) and latest.version
                and (select id = system_id and closed is null and incarnation = @.planned_incarnation() from @.system limit 1) as calm,
                required_keys is not null
                and cardinality(array(select true from @.kv where k = any(required_keys))) < cardinality(required_keys) as absent
              from @.run_commits latest
              order by latest.version desc
              limit 1) standing, (
                select bool_or(is_limited or followed_until_ms is not null) is true, bool_or(keep_slot or followed_until_ms is not null)
                from @.queues
                where id = any(changes.queues)
              ) settings;
            if (is_calm and not is_absent) is not true then
              return;
            end if;
            exit unordered when is_accounted or has_settings and changes.is_countable is null;
            -- A run that starts as running enters no lane, but a roster must not miss it.
            lacks_lanes := (changes.enters_lines or changes.started is not null) and (has_settings or not shares_lines);
            if changes.enters_lines and not lacks_lanes then
              lacks_lanes := changes.entries is null or exists (
                select from unnest(changes.entries) entry
                where (select (not lanes.is_grouped and entry.age < lanes.floor
                  or lanes.wake_ms is not null and (not lanes.is_waiting or entry.due_ms < lanes.wake_ms)) from @.lanes where queue = entry.queue and id between entry.lane and entry.lane order by id desc limit 1) is not false
              );
            end if;
          end if;
        end if;
        if changes.shape = 'plain ends' and has_settings is not true then
          written_version := nextval('@.run_versions');
          with gone as (
            delete from @.live_runs
            where key = any(changes.ended_keys)
              and state = 'running'
              and (select true from @.run_parts where run = id and name = changes.absent_part) is null
            returning id, key, version, queue)
          insert into @.ended_runs select gone.id, put.mark, put.key, put.long_key, put.started_at_ms, put.at_ms, put.ordinal, put.due_ms, put.deadline_ms, put.expires_ms, put.attempt, put.priority, put.work_mark, put.is_interrupted, put.keeps_slot, put.is_exempt, put.state, put.module, put.function_name, put.route, put.queue, put.group_id, put.long_group, put.lane, put.line, put.age, put.owner, put.pin, put.flag, put.failure, put.tags, put.tag_marks, put.is_marked, put.claim_label, written_version, put.details from gone, unnest(changes.ended) put
          where put.key = gone.key and put.version = gone.version and put.queue = gone.queue;
          get diagnostics ended_count = row_count;
          if ended_count < cardinality(changes.ended_keys) then
            return;
          end if;
          effects.marks := effects.marks || changes.marks;
        elsif changes.writes is not null then
          if changes.shape = 'starts' then
            with accepted as (
              select ids, nextval('@.run_versions') as new_version
              from (select array(
                select coalesce(stored.id, nextval('@.run_ids')) * case
                  when given.if_version <> coalesce(stored.version, 0)
                    or given.needs_run and stored.id is null
                    or given.if_owner is not null and (stored.state = 'running' and stored.owner = given.if_owner) is not true
                    or given.if_never_staged and pg_sequence_last_value('@.staged_position_seq') is not null
                    or given.if_parts is not null
                    then 0
                  when false
                    or stored.state <> 'running'
                    or stored.queue <> all(changes.queues)
                    or given.removes
                    or given.replaces_input
                    then -1
                  else 1
                end
                from unnest(changes.writes) given
                left join lateral (
                  select id, version, state, owner, queue from @.live_runs where key = given.key union all select id, version, state, owner, queue from @.ended_runs where key = given.key limit 1
                ) stored on true
              ) as ids offset 0) checked
              where 0 < all(ids)
            ),
              write_0 as (
                insert into @.run_inputs select ids[run], new_version, input from accepted, unnest(changes.inputs)
              ),
              write_1 as (
                insert into @.live_runs select ids[put.id], put.mark, put.key, put.long_key, put.started_at_ms, put.at_ms, put.ordinal, put.due_ms, put.deadline_ms, put.expires_ms, put.attempt, put.priority, put.work_mark, put.is_interrupted, put.keeps_slot, put.is_exempt, put.state, put.module, put.function_name, put.route, put.queue, put.group_id, put.long_group, put.lane, put.line, put.age, put.owner, put.pin, put.flag, put.failure, put.tags, put.tag_marks, put.is_marked, put.claim_label, new_version, put.details from accepted, unnest(changes.started) put
              )
            select new_version into written_version from accepted;
          elsif changes.shape = 'steps' then
            with accepted as (
              select ids, nextval('@.run_versions') as new_version
              from (select array(
                select coalesce(stored.id, 0) * case
                  when given.if_version <> coalesce(stored.version, 0)
                    or given.needs_run and stored.id is null
                    or given.if_owner is not null and (stored.state = 'running' and stored.owner = given.if_owner) is not true
                    or given.if_never_staged and pg_sequence_last_value('@.staged_position_seq') is not null
                    or given.if_parts is not null and given.if_parts[1].version <> coalesce((select version from @.run_parts where run = stored.id and name = given.if_parts[1].name), 0)
                    or (cardinality(given.if_parts) > 1) is true and @.have_parts_changed(stored.id, given.if_parts)
                    then 0
                  when false
                    or stored.state <> 'running'
                    or stored.queue <> all(changes.queues)
                    or given.removes
                    or given.replaces_input
                    then -1
                  else 1
                end
                from unnest(changes.writes) given
                left join lateral (
                  select id, version, state, owner, queue from @.live_runs where key = given.key offset 0
                ) stored on true
              ) as ids offset 0) checked
              where 0 < all(ids)
            ),
              write_0 as (
                insert into @.run_parts
                select ids[run], new_version, name, long_name, value
                from accepted, unnest(changes.parts)
                on conflict (run, name) do update
                set version = excluded.version, value = excluded.value
              ),
              write_1 as (
                update @.live_runs run
                set started_at_ms = put.started_at_ms, at_ms = put.at_ms, ordinal = put.ordinal, due_ms = put.due_ms, deadline_ms = put.deadline_ms, expires_ms = put.expires_ms, attempt = put.attempt, priority = put.priority, work_mark = put.work_mark, is_interrupted = put.is_interrupted, keeps_slot = put.keeps_slot, is_exempt = put.is_exempt, state = put.state, module = put.module, function_name = put.function_name, route = put.route, queue = put.queue, group_id = put.group_id, long_group = put.long_group, lane = put.lane, line = put.line, age = put.age, owner = put.owner, pin = put.pin, flag = put.flag, failure = put.failure, tags = put.tags, tag_marks = put.tag_marks, is_marked = put.is_marked, claim_label = put.claim_label, version = new_version, details = put.details
                from accepted, unnest(changes.changed) put,
                  lateral (select ctid as row_id from @.live_runs where key = put.key offset 0) stored
                where run.ctid = stored.row_id
              )
            select new_version into written_version from accepted;
          elsif changes.shape = 'steps and ends' then
            with accepted as (
              select ids, nextval('@.run_versions') as new_version
              from (select array(
                select coalesce(stored.id, 0) * case
                  when given.if_version <> coalesce(stored.version, 0)
                    or given.needs_run and stored.id is null
                    or given.if_owner is not null and (stored.state = 'running' and stored.owner = given.if_owner) is not true
                    or given.if_never_staged and pg_sequence_last_value('@.staged_position_seq') is not null
                    or given.if_parts is not null and given.if_parts[1].version <> coalesce((select version from @.run_parts where run = stored.id and name = given.if_parts[1].name), 0)
                    or (cardinality(given.if_parts) > 1) is true and @.have_parts_changed(stored.id, given.if_parts)
                    then 0
                  when false
                    or stored.state <> 'running'
                    or stored.queue <> all(changes.queues)
                    or given.removes
                    or given.replaces_input
                    then -1
                  else 1
                end
                from unnest(changes.writes) given
                left join lateral (
                  select id, version, state, owner, queue from @.live_runs where key = given.key offset 0
                ) stored on true
              ) as ids offset 0) checked
              where 0 < all(ids)
            ),
              write_0 as (
                insert into @.run_parts
                select ids[run], new_version, name, long_name, value
                from accepted, unnest(changes.parts)
                on conflict (run, name) do update
                set version = excluded.version, value = excluded.value
              ),
              write_1 as (
                delete from @.run_parts
                where ctid = any(array(
                  select (select ctid from @.run_parts where run = ids[given.run] and name = given.name)
                  from accepted, unnest(changes.deleted_parts) given
                ))
              ),
              write_2 as (
                delete from @.live_runs where key = any(changes.ended_keys) and exists (select from accepted)
              ),
              write_3 as (
                insert into @.ended_runs select ids[put.id], put.mark, put.key, put.long_key, put.started_at_ms, put.at_ms, put.ordinal, put.due_ms, put.deadline_ms, put.expires_ms, put.attempt, put.priority, put.work_mark, put.is_interrupted, put.keeps_slot, put.is_exempt, put.state, put.module, put.function_name, put.route, put.queue, put.group_id, put.long_group, put.lane, put.line, put.age, put.owner, put.pin, put.flag, put.failure, put.tags, put.tag_marks, put.is_marked, put.claim_label, new_version, put.details from accepted, unnest(changes.ended) put
              ),
              write_4 as (
                update @.live_runs run
                set started_at_ms = put.started_at_ms, at_ms = put.at_ms, ordinal = put.ordinal, due_ms = put.due_ms, deadline_ms = put.deadline_ms, expires_ms = put.expires_ms, attempt = put.attempt, priority = put.priority, work_mark = put.work_mark, is_interrupted = put.is_interrupted, keeps_slot = put.keeps_slot, is_exempt = put.is_exempt, state = put.state, module = put.module, function_name = put.function_name, route = put.route, queue = put.queue, group_id = put.group_id, long_group = put.long_group, lane = put.lane, line = put.line, age = put.age, owner = put.owner, pin = put.pin, flag = put.flag, failure = put.failure, tags = put.tags, tag_marks = put.tag_marks, is_marked = put.is_marked, claim_label = put.claim_label, version = new_version, details = put.details
                from accepted, unnest(changes.changed) put,
                  lateral (select ctid as row_id from @.live_runs where key = put.key offset 0) stored
                where run.ctid = stored.row_id
              )
            select new_version into written_version from accepted;
          elsif changes.shape = 'any' then
            with accepted as (
              select ids, nextval('@.run_versions') as new_version
              from (select array(
                select coalesce(stored.id, nextval('@.run_ids')) * case
                  when given.if_version <> coalesce(stored.version, 0)
                    or given.needs_run and stored.id is null
                    or given.if_owner is not null and (stored.state = 'running' and stored.owner = given.if_owner) is not true
                    or given.if_never_staged and pg_sequence_last_value('@.staged_position_seq') is not null
                    or given.if_parts is not null and given.if_parts[1].version <> coalesce((select version from @.run_parts where run = stored.id and name = given.if_parts[1].name), 0)
                    or (cardinality(given.if_parts) > 1) is true and @.have_parts_changed(stored.id, given.if_parts)
                    then 0
                  when false
                    or stored.state <> 'running'
                    or stored.queue <> all(changes.queues)
                    or given.removes
                    or given.replaces_input
                    then -1
                  else 1
                end
                from unnest(changes.writes) given
                left join lateral (
                  select id, version, state, owner, queue from @.live_runs where key = given.key union all select id, version, state, owner, queue from @.ended_runs where key = given.key limit 1
                ) stored on true
              ) as ids offset 0) checked
              where 0 < all(ids)
            ),
              write_0 as (
                insert into @.run_inputs select ids[run], new_version, input from accepted, unnest(changes.inputs)
              ),
              write_1 as (
                insert into @.run_parts
                select ids[run], new_version, name, long_name, value
                from accepted, unnest(changes.parts)
                on conflict (run, name) do update
                set version = excluded.version, value = excluded.value
              ),
              write_2 as (
                delete from @.run_parts
                where ctid = any(array(
                  select (select ctid from @.run_parts where run = ids[given.run] and name = given.name)
                  from accepted, unnest(changes.deleted_parts) given
                ))
              ),
              write_3 as (
                delete from @.live_runs where key = any(changes.ended_keys) and exists (select from accepted)
              ),
              write_4 as (
                insert into @.ended_runs select ids[put.id], put.mark, put.key, put.long_key, put.started_at_ms, put.at_ms, put.ordinal, put.due_ms, put.deadline_ms, put.expires_ms, put.attempt, put.priority, put.work_mark, put.is_interrupted, put.keeps_slot, put.is_exempt, put.state, put.module, put.function_name, put.route, put.queue, put.group_id, put.long_group, put.lane, put.line, put.age, put.owner, put.pin, put.flag, put.failure, put.tags, put.tag_marks, put.is_marked, put.claim_label, new_version, put.details from accepted, unnest(changes.ended) put
              ),
              write_5 as (
                insert into @.live_runs select ids[put.id], put.mark, put.key, put.long_key, put.started_at_ms, put.at_ms, put.ordinal, put.due_ms, put.deadline_ms, put.expires_ms, put.attempt, put.priority, put.work_mark, put.is_interrupted, put.keeps_slot, put.is_exempt, put.state, put.module, put.function_name, put.route, put.queue, put.group_id, put.long_group, put.lane, put.line, put.age, put.owner, put.pin, put.flag, put.failure, put.tags, put.tag_marks, put.is_marked, put.claim_label, new_version, put.details from accepted, unnest(changes.started) put
              ),
              write_6 as (
                update @.live_runs run
                set started_at_ms = put.started_at_ms, at_ms = put.at_ms, ordinal = put.ordinal, due_ms = put.due_ms, deadline_ms = put.deadline_ms, expires_ms = put.expires_ms, attempt = put.attempt, priority = put.priority, work_mark = put.work_mark, is_interrupted = put.is_interrupted, keeps_slot = put.keeps_slot, is_exempt = put.is_exempt, state = put.state, module = put.module, function_name = put.function_name, route = put.route, queue = put.queue, group_id = put.group_id, long_group = put.long_group, lane = put.lane, line = put.line, age = put.age, owner = put.owner, pin = put.pin, flag = put.flag, failure = put.failure, tags = put.tags, tag_marks = put.tag_marks, is_marked = put.is_marked, claim_label = put.claim_label, version = new_version, details = put.details
                from accepted, unnest(changes.changed) put,
                  lateral (select ctid as row_id from @.live_runs where key = put.key offset 0) stored
                where run.ctid = stored.row_id
              )
            select new_version into written_version from accepted;
          elsif changes.shape = 'plain ends' then
            written_version := nextval('@.run_versions');
            with gone as (
              delete from @.live_runs
              where key = any(changes.ended_keys)
                and state = 'running'
                and (select true from @.run_parts where run = id and name = changes.absent_part) is null
              returning id, key, version, queue, group_id, state, is_exempt, is_interrupted, keeps_slot),
              ended as (
                insert into @.ended_runs select gone.id, put.mark, put.key, put.long_key, put.started_at_ms, put.at_ms, put.ordinal, put.due_ms, put.deadline_ms, put.expires_ms, put.attempt, put.priority, put.work_mark, put.is_interrupted, put.keeps_slot, put.is_exempt, put.state, put.module, put.function_name, put.route, put.queue, put.group_id, put.long_group, put.lane, put.line, put.age, put.owner, put.pin, put.flag, put.failure, put.tags, put.tag_marks, put.is_marked, put.claim_label, written_version, put.details from gone, unnest(changes.ended) put
                where put.key = gone.key and put.version = gone.version and put.queue = gone.queue returning 1)
            select (select count(*) from ended), array_agg((gone.queue, gone.group_id, case when settings.is_limited and gone.state = 'running' and gone.is_exempt is null then -1 else 0 end, case when settings.is_limited and gone.state = 'ready' and gone.is_interrupted and gone.is_exempt is null then -1 else 0 end, case when settings.is_limited and (case when settings.keep_slot then gone.keeps_slot
              else gone.state = 'waiting' and gone.is_interrupted and gone.is_exempt is null end) then -1 else 0 end, true)::@.move) filter (where settings.is_limited)
            into ended_count, moves
            from gone left join @.queues settings on settings.id = gone.queue;
            if ended_count < cardinality(changes.ended_keys) then
              return;
            end if;
          end if;
          exit unordered when written_version is null;
          effects.marks := effects.marks || changes.marks;
          exit unordered when lacks_lanes or has_settings;
          entered := entered || changes.entries;
        end if;
        if changes.commander is not null then
          declare
            offer @.offer := changes.offer;
            survey @.survey := changes.survey;
            missing int := abs(offer.runs_max);
            scope @.scope;
            blocks bigint;
            shares @.due_lane[];
            due @.due_lane;
            due_count int;
            retry_ms float8;
            is_exhausted bool;
            has_room bool;
            is_divided bool;
          begin
            if needs_survey or changes.needs_count or changes.is_review or not survey.is_simple or offer.sent_ms > floor(date_part('epoch', clock_timestamp()) * 1000) + 1000 then
              if needs_survey then
                exit unordered when changes.expects_order or not shares_lines;
                scope := offer.scope;
                select standing.*, awake.*, (
                  select wake_ms
                  from @.lanes lane
                  where work_mark = offer.work_mark and wake_ms < 'Infinity' and (lane.module = scope.module and (lane.queue = any(scope.queues)) = scope.has_only_queues
                    and (lane.route = any(scope.routes)) = scope.has_only_routes)
                  order by wake_ms
                  limit 1
                ), (select is_idle from @.idle_offers where work_mark = offer.work_mark and id between offer.id and offer.id order by id desc limit 1)
                into last_version, is_calm, is_absent,
                  survey.needs_order, survey.lanes, survey.paused_until_ms, survey.parked_until_ms, survey.is_idle
                from (
                  select latest.version,
                    seen_runs[1] between coalesce(latest.calm_since, latest.version) and latest.version
                    and (select id = system_id and closed is null and incarnation = @.planned_incarnation() from @.system limit 1) as calm,
                    required_keys is not null
                    and cardinality(array(select true from @.kv where k = any(required_keys))) < cardinality(required_keys) as absent
                  from @.run_commits latest
                  order by latest.version desc
                  limit 1) standing, (
                    select count(*) > 32 or bool_or(is_own and (is_limited or has_groups)) is true,
                      coalesce(array_agg((queue, id, rank, floor, is_waiting, 128)::@.due_lane) filter (where is_own), '{}'),
                      max(paused_until_ms) filter (where is_own)
                    from (
                      select queue, lane.id, rank, floor, is_waiting, (lane.module = scope.module and (lane.queue = any(scope.queues)) = scope.has_only_queues
                        and (lane.route = any(scope.routes)) = scope.has_only_routes) as is_own, is_limited,
                        greatest(paused_until_ms, held_until_ms) as paused_until_ms,
                        is_grouped or (select true from @.lanes other where other.queue = lane.queue and other.is_grouped limit 1) as has_groups
                      from @.lanes lane left join @.queues settings on settings.id = lane.queue
                      where work_mark = offer.work_mark and wake_ms is null
                      order by queue
                      limit 33
                    ) listed
                  ) awake;
                if (is_calm and not is_absent) is not true then
                  return;
                end if;
                survey.is_simple := not survey.needs_order
                  and not (cardinality(survey.lanes) > 1 or survey.lanes[1].is_waiting is true)
                  and coalesce(survey.paused_until_ms, survey.parked_until_ms) is null;
                new_survey := record_send(survey);
              end if;
              exit unordered when survey.needs_order or offer.sent_ms > floor(date_part('epoch', clock_timestamp()) * 1000) + 1000;
              if coalesce(survey.paused_until_ms, survey.parked_until_ms) is not null then
                exit unordered when survey.paused_until_ms > offer.now_ms
                or survey.parked_until_ms <= greatest(offer.now_ms, floor(date_part('epoch', clock_timestamp()) * 1000))
                or survey.parked_until_ms is not null and @.has_future_starts(floor(date_part('epoch', clock_timestamp()) * 1000));
                retry_ms := survey.parked_until_ms;
              end if;
              if changes.is_review then
                exit unordered when cardinality(survey.lanes) > 1 or survey.lanes[1].is_waiting is true or @.has_dead_rows(offer.work_mark) or @.has_dead_runs(survey.lanes[1]);
              end if;
              if cardinality(survey.lanes) > 1 or survey.lanes[1].is_waiting is true or changes.needs_count then
                blocks := (pg_stat_get_xact_blocks_fetched('@.live_runs'::regclass) + pg_stat_get_xact_blocks_fetched('@.heads'::regclass));
                select coalesce(array_agg((queue, id, rank, floor, is_waiting, count)::@.due_lane) filter (where count > 0), '{}'),
                  coalesce(sum(count), 0), least(retry_ms, min(next_ms))
                into shares, due_count, retry_ms
                from (
                  select queue, id, rank, floor, is_waiting, case when lane.is_waiting then (
                    select due_ms from @.live_runs where lane = lane.id and line = '' and age >= greatest(lane.floor, offer.now) order by age limit 1
                  ) end as next_ms,
                    cardinality(array(select true
                      from @.live_runs
                      where lane = lane.id and line = '' and age >= lane.floor
                        and age < case when lane.is_waiting then offer.now else decode('ffff', 'hex') end
                      order by age limit missing + 1)) as count
                  from unnest(survey.lanes) lane
                  offset 0
                ) counted;
                if (pg_stat_get_xact_blocks_fetched('@.live_runs'::regclass) + pg_stat_get_xact_blocks_fetched('@.heads'::regclass)) - blocks
                  > 16 + 3 * (cardinality(survey.lanes) + due_count)
                then
                  changes.is_review := true;
                  exit unordered;
                end if;
                if cardinality(shares) > 1 then
                  shares := @.shares_of(shares, offer.after_queue, missing);
                  exit unordered when shares is null;
                  is_divided := true;
                end if;
              end if;
            end if;
            foreach due in array coalesce(shares, survey.lanes) loop
              with taken as (
                update @.live_runs run
                set state = 'running',
                  owner = offer.worker,
                  lane = null,
                  line = null,
                  age = null,
                  is_interrupted = null,
                  deadline_ms = null,
                  version = (select nextval('@.run_versions')),
                  keeps_slot = case when is_exempt then keeps_slot when key = any(null::bytea[]) then true end,
                  claim_label = offer.label,
                  is_marked = function_name = any(offer.marked)
                where ctid = any(array(select ctid
                  from @.live_runs
                  where lane = due.id and line = '' and age >= due.floor
                    and age < case when due.is_waiting then offer.now else decode('ffff', 'hex') end
                  order by age limit least(due.count, missing) for update skip locked))
                returning mark, record_send(row(coalesce(run.long_key, run.key), run.version, (select input from @.run_inputs where run_inputs.run = run.id), run.details,
                  run.claim_label, run.is_marked, run.state, run.module, run.function_name, run.route, run.queue, coalesce(run.long_group, run.group_id), run.priority, run.ordinal, run.started_at_ms, run.at_ms, run.due_ms, run.owner, run.is_interrupted, run.keeps_slot, run.is_exempt, run.deadline_ms, run.expires_ms, run.pin, run.tags, run.flag, run.attempt, run.failure, case
                    when exists (select from @.run_parts part where part.run = run.id offset 0) then @.claimed_parts(run.id)
                    else ''
                  end)) as packed
              )
              select missing - count(*), effects.claimed || array_agg(packed), effects.marks || array_agg(mark)
              into missing, effects.claimed, effects.marks
              from taken;
            end loop;
            if missing > 0 or survey.is_idle or due_count is not null then
              if due_count is not null then
                -- It has skipped the runs of other claims. Those may still fail, and another lane may have more than its share.
                if missing > 0 and due_count + missing > abs(offer.runs_max) then
                  retry_ms := least(retry_ms, offer.now_ms + case when is_divided then 0 else 250 end);
                end if;
                is_exhausted := offer.runs_max < 0 and missing = 0 and due_count <= -offer.runs_max;
              end if;
              has_room := offer.others is not null and (missing > 0 or is_exhausted is true);
              if (survey.is_idle is true) <> (has_room and offer.listener is not null) then
                effects := @.note_offer(effects, offer, survey.is_idle is not true, due.queue);
                survey.is_idle := survey.is_idle is not true;
                new_survey := record_send(survey);
                if has_room then
                  idled := idled || (offer.id, offer.work_mark, coalesce(retry_ms, 'Infinity'))::@.idled_offer;
                end if;
              end if;
              if entered is not null and has_room then
                entered := (select array_agg(entry) from unnest(entered) entry where not (entry.module = (offer.scope).module and (entry.queue = any((offer.scope).queues)) = (offer.scope).has_only_queues
                  and (entry.route = any((offer.scope).routes)) = (offer.scope).has_only_routes));
              end if;
            end if;
            effects.answer := float8send(coalesce(last_version, seen_runs[1])) || float8send(coalesce(retry_ms, 'Infinity'))
            || int4send(coalesce(cardinality(effects.claimed), 0)) || int4send(abs(offer.runs_max) - missing)
            || int4send((is_exhausted is true)::int + 4);
          end;
        end if;
        round_answers := round_answers || record_send(row(failed, written_version, effects.answer, new_survey));
        continue;
      end;
      if is_ordered is null then
        if not shares_lines then
          if not pg_try_advisory_xact_lock(1128354378, '@.kv'::regclass::oid::int) then
            is_met := true;
            queued_at := clock_timestamp();
            ignored := pg_advisory_xact_lock(1128354378, '@.kv'::regclass::oid::int);
            queued_ms := 1000 * date_part('epoch', clock_timestamp() - queued_at);
          end if;
        elsif not pg_try_advisory_xact_lock(1128354378, '@.kv'::regclass::oid::int) then
          return;
        end if;
        is_ordered := true;
        effects.version := pg_sequence_last_value('@.run_versions'::regclass);
        ignored := nextval('@.survey_stamp');
        if (pg_sequence_last_value('@.rosters_began'::regclass) > 0) then
          perform set_config('cardumen.expects_dead_rows', 'on', true);
        end if;
        if written_version is not null and (lacks_lanes or moves is not null) then
          effects.version := nextval('@.run_versions');
          if lacks_lanes then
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
                  lane := @.enter_lane(entering, effects.version);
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
                new_heads := @.enter_lines(puts, lane, effects.version);
                continue when has_settings is not true;
                foreach of_group in array new_heads loop
                  moves := moves || (lane.queue, of_group, 0, 0, 0, false)::@.move;
                end loop;
              end loop;
            end;
            if (pg_sequence_last_value('@.rosters_began'::regclass) > 0) then
              perform @.enrol_puts(effects, changes.started || changes.changed);
            end if;
          end if;
          if moves is not null then
            effects := @.waking(effects, @.apply_moves(moves, effects.version, floor(date_part('epoch', clock_timestamp()) * 1000)));
          end if;
        end if;
      end if;
      failed := case when is_absent then changes.guarded end;
      if changes.writes is not null and written_version is null then
        effects := @.change_runs(effects, changes, failed, lost);
        failed := effects.failed;
        written_version := effects.version;
      end if;
      if changes.commander is not null and changes.commander = any(failed) is not true then
        effects := case
          when changes.command is null then @.claim(effects, changes.offer, changes.is_review is true)
          else @.run_command(effects, changes.command::jsonb)
        end;
      end if;
      round_answers := round_answers || record_send(row(failed, written_version, effects.answer, new_survey));
    end;
  end loop;
  is_awaited := exists (select from @.run_waits where mark = any(effects.marks) and abs(listener) <> me);
  if pg_current_xact_id_if_assigned() is null or is_ordered or is_awaited or effects.woken is not null or (is_met or is_busy and (is_ordered or shares_lines) or current_setting('synchronous_standby_names') <> '') is true then
    if pg_current_xact_id_if_assigned() is null then
      select latest.version, latest.is_async and latest.version > seen_runs[1]
      into last_version, is_unflushed
      from @.run_commits latest
      order by latest.version desc
      limit 1;
      is_async := is_unflushed or is_absent or current_setting('synchronous_standby_names') <> '';
      stamp := case when needs_survey is null then stamp end;
    else
      is_async := (is_met or is_busy and (is_ordered or shares_lines) or current_setting('synchronous_standby_names') <> '') is true;
      if is_async or is_ordered or is_awaited then
        ignored := pg_advisory_xact_lock(1128354377, '@.kv'::regclass::oid::int);
        -- Until the gap is committed, "last_ticket" must show which commits have survived a restart.
        ticket := case when has_restarted then nextval('@.run_versions') else @.take_ticket() end;
        if is_awaited then
          perform from @.run_waits where mark = any(effects.marks) and listener > 0 and listener <> me limit 1;
          if found then
            perform case
              when pg_notification_queue_usage() < 0.5
                then pg_notify('cardumen_' || listener, concat_ws(',', ticket, case when length(news) < 7900 then news end))
            end
            from (
              select listener, string_agg(mark::text, ',') as news
              from @.run_waits where mark = any(effects.marks) and listener > 0 and listener <> me
              group by listener
            ) grouped;
            is_async := true;
          end if;
        end if;
        if is_ordered then
          if effects.woken is not null then
            declare
              lane @.lanes;
              entry @.lane_entry;
            begin
              foreach lane in array effects.woken loop
                if (lane.queue, lane.module, lane.route) = (entry.queue, entry.module, entry.route) then
                  entry.count := entry.count + 1;
                  entered[cardinality(entered)] := entry;
                else
                  entry := (lane.work_mark, lane.module, lane.queue, lane.route, 1, null, null, null)::@.lane_entry;
                  entered := entered || entry;
                end if;
              end loop;
              effects.woken := null;
            end;
          end if;
          if entered is not null then
            woken_offers := @.wake_workers(entered, me, wake_turn, ticket::text);
            entered := null;
          end if;
          is_async := (is_async or 0 < any(woken_offers) or cardinality(effects.marks) > 5) is true;
        end if;
        insert into @.run_commits (version, calm_since, is_async, marks)
        select ticket, coalesce(latest.calm_since, latest.version), is_async, effects.marks
        from (select version, calm_since from @.run_commits order by version desc limit 1) latest;
        last_version := ticket;
      else
        ticket := @.take_ticket();
      end if;
    end if;
    if attempt > 0 then
      update @.run_commits set calm_since = version + 1 where version = (select version from @.run_commits order by version desc limit 1);
      ignored := nextval('@.survey_stamp');
    end if;
    if effects.woken is not null then
      declare
        lane @.lanes;
        entry @.lane_entry;
      begin
        foreach lane in array effects.woken loop
          if (lane.queue, lane.module, lane.route) = (entry.queue, entry.module, entry.route) then
            entry.count := entry.count + 1;
            entered[cardinality(entered)] := entry;
          else
            entry := (lane.work_mark, lane.module, lane.queue, lane.route, 1, null, null, null)::@.lane_entry;
            entered := entered || entry;
          end if;
        end loop;
        effects.woken := null;
      end;
    end if;
    -- New revisions after a restart are not marked as pending, so they must not be visible before they are durable.
    is_async := is_async and has_restarted is not true;
    if is_async then
      ignored := set_config('synchronous_commit', 'off', true);
    end if;
    stamp := case when is_ordered is null then stamp end;
  else
    ticket := @.take_ticket();
  end if;
  answer := record_send(row(current_setting('synchronous_standby_names') <> '', last_version, ticket, pg_current_xact_id_if_assigned()::text::bigint, effects.marks, effects.claimed,
    woken_offers, round_answers, queued_ms, has_settings, is_awaited, stamp));
end $$;

-- This runs with the session's "search_path", so every name needs its schema.
create procedure @.write_runs(
  system_id text, seen bigint, me bigint, number bigint, attempt int, seen_runs bigint[], wake_turn bigint,
  run_rounds @.request_round[], required_keys bytea[], locked_runs int[], stamp bigint, shares_lines bool,
  expects_order bool, is_busy bool, inout answer bytea) language plpgsql as $$
declare
  applied pg_catalog.record;
  ignored pg_catalog.text;
begin
  loop
    -- The standby has the revision that the client has seen.
    if not (not pg_catalog.current_setting('synchronous_standby_names') operator(pg_catalog.<>) ''
      and pg_catalog.current_setting('synchronous_commit') operator(pg_catalog.=) 'on'
      and pg_catalog.current_setting('transaction_isolation') operator(pg_catalog.=) 'read committed') then
      call @.begin_write(seen);
    end if;
    applied := @.apply_runs(
      system_id, seen, me, number, attempt, seen_runs, wake_turn,
      run_rounds, required_keys, locked_runs, stamp, shares_lines,
      expects_order, is_busy);
    answer := applied.answer;
    -- Nothing follows the commit, which the end of the call then makes.
    if answer is not null and applied.entered is null and applied.idled is null and applied.is_async is not true then
      return;
    end if;
    exit when answer is not null;
    rollback;
    -- It begins again as an ordered request, and if it was one, alone.
    locked_runs := case when not expects_order then locked_runs end;
    expects_order := true;
    stamp := null;
  end loop;
  commit;
  -- NOTIFY holds a lock of the whole server until its commit ends, so this transaction waits for no disk.
  if applied.entered is not null or applied.idled is not null then
    answer := pg_catalog.byteacat(answer, pg_catalog.record_send(row(
      case when applied.idled is not null then @.missed_offers(applied.idled) end,
      case when applied.entered is not null then @.wake_workers(applied.entered, me, wake_turn, 'Infinity') end,
      pg_catalog.set_config('synchronous_commit', 'off', true)
    )));
    commit;
  end if;
  if applied.is_async then
    ignored := @.flush();
    commit;
  end if;
end $$;

-- The parts of a run between "first_name", inclusive, and "end_name". Long names with one beginning are indexed in the
-- order of their hashes, so it sorts up to the end of the last such series.
create function @.page_of_parts(run_id bigint, first_name bytea, end_name bytea, parts_max bigint)
returns bytea language plpgsql stable as $$
declare
  bottom bytea := substring(first_name, 1, 1024);
  top bytea := case
    when length(end_name) > 1024 then substring(end_name, 1, 1024) || decode(repeat('ff', 33), 'hex')
    else end_name
  end;
begin
  top := coalesce(
    (
      select case when long_name is null then name else substring(name, 1, 1024) || decode(repeat('ff', 33), 'hex') end
      from @.run_parts
      where run = run_id
        and name between bottom and top
        and coalesce(long_name, name) >= first_name
        and coalesce(long_name, name) < end_name
      order by name offset greatest(parts_max - 1, 0)
      limit 1
    ),
    top
  );
  return (
    select string_agg(record_send(row(coalesce(part.long_name, part.name), part.version, part.value)), '')
    from (
      select *
      from @.run_parts
      where run = run_id
        and name between bottom and top
        and coalesce(long_name, name) >= first_name
        and coalesce(long_name, name) < end_name
      order by coalesce(long_name, name)
      limit parts_max
    ) part
  );
end $$;

-- Answers with the latest row of the log, the last version that was drawn, the live and the finished runs of the keys, and the parts of each range.
create function @.read_runs(system_id text, seen bigint, seen_runs bigint[], keys bytea[], ranges jsonb)
returns bytea language plpgsql stable set enable_seqscan = off set enable_bitmapscan = off set enable_hashjoin = off set enable_mergejoin = off
set enable_memoize = off set enable_sort = off set jit = off set plan_cache_mode = force_generic_plan set search_path = pg_catalog, pg_temp as $$
declare
  live bytea;
  ended bytea;
  asked record;
  run_id bigint;
  pages bytea[];
begin
  if keys is not null then
    select string_agg(record_send(row(coalesce(run.long_key, run.key), run.version, (select input from @.run_inputs where run_inputs.run = run.id), run.details,
      run.claim_label, run.is_marked, case when run.state = 'waiting' and run.due_ms <= date_part('epoch', statement_timestamp()) * 1000::float8 then 'ready' else run.state end, run.module, run.function_name, run.route, run.queue, coalesce(run.long_group, run.group_id), run.priority, run.ordinal, run.started_at_ms, run.at_ms, run.due_ms, run.owner, run.is_interrupted, run.keeps_slot, run.is_exempt, run.deadline_ms, run.expires_ms, run.pin, run.tags, run.flag, run.attempt, run.failure, null::bytea)), '') from @.live_runs run where key = any(keys) into live;
    select string_agg(record_send(row(coalesce(run.long_key, run.key), run.version, (select input from @.run_inputs where run_inputs.run = run.id), run.details,
      run.claim_label, run.is_marked, case when run.state = 'waiting' and run.due_ms <= date_part('epoch', statement_timestamp()) * 1000::float8 then 'ready' else run.state end, run.module, run.function_name, run.route, run.queue, coalesce(run.long_group, run.group_id), run.priority, run.ordinal, run.started_at_ms, run.at_ms, run.due_ms, run.owner, run.is_interrupted, run.keeps_slot, run.is_exempt, run.deadline_ms, run.expires_ms, run.pin, run.tags, run.flag, run.attempt, run.failure, null::bytea)), '') from @.ended_runs run where key = any(keys) into ended;
  end if;
  if ranges is not null then
    for asked in
    select *
    from jsonb_to_recordset(ranges) given(
      key bytea, names bytea[], first_name bytea, end_name bytea, parts_max bigint
    )
    loop
      select id into run_id from @.live_runs where key = asked.key;
      if not found then
        select id into run_id from @.ended_runs where key = asked.key;
      end if;
      if asked.names is null then
        pages := pages || @.page_of_parts(run_id, asked.first_name, asked.end_name, asked.parts_max);
      else
        pages := pages || (
          select string_agg(record_send(row(coalesce(part.long_name, part.name), part.version, part.value)), '')
          from unnest(asked.names) wanted,
            lateral (select * from @.run_parts where run = run_id and name = wanted offset 0) part
        );
      end if;
    end loop;
  end if;
  return record_send(row(@.shown_version(system_id, seen, seen_runs), pg_sequence_last_value('@.run_versions'::regclass), live, ended, pages));
end $$;

create function @.search(system_id text, seen bigint, seen_runs bigint[], query text, texts bytea[])
returns bytea language plpgsql stable set search_path = pg_catalog, pg_temp
set jit = off set enable_seqscan = off set max_parallel_workers_per_gather = 0 set work_mem = '32MB' as $$
declare
  packed bytea;
begin
  execute format('select string_agg(packed, null) from (%s) found', query) into packed using texts;
  return record_send(row(@.shown_version(system_id, seen, seen_runs), packed));
end $$;

-- A constraint also stops a transaction whose snapshot still shows an open system. Adding it waits for those that have
-- staged a row.
create function @.close_staging() returns void language plpgsql set lock_timeout = '10s' as $$
begin
  do $path$ begin
  perform set_config(
    'search_path',
    concat_ws(', ', case when reset_val ~* 'pg_catalog' then 'pg_catalog' end, nullif(reset_val, ''), 'pg_temp'),
    true
  )
  from pg_settings
  where name = 'search_path';
end $path$;
alter table @.staged drop constraint if exists system_is_closed, add constraint system_is_closed check (false) not valid;
set local search_path = pg_catalog, pg_temp;
exception when lock_not_available then
raise 'A transaction that has started a run or sent a message is still open, or a backup is running. Repeat the command when it has ended.'
using errcode = 'CD002';
end $$;

-- The rows that a copy has carried along return to their table.
create function @.open_staging() returns void language plpgsql as $$
begin
  do $path$ begin
  perform set_config(
    'search_path',
    concat_ws(', ', case when reset_val ~* 'pg_catalog' then 'pg_catalog' end, nullif(reset_val, ''), 'pg_temp'),
    true
  )
  from pg_settings
  where name = 'search_path';
end $path$;
alter table @.staged drop constraint if exists system_is_closed;
set local search_path = pg_catalog, pg_temp;
with carried as (
  delete from @.kv
  where k > 'staged/carried/' and k < 'staged/carried/'::bytea || decode('ff', 'hex')
  returning k, value, position(decode('00', 'hex') in value) as cut
)
insert into @.staged (id, lane, value)
select split_part(convert_from(k, 'UTF8'), '/', 4), convert_from(substring(value, 1, cut - 1), 'UTF8'),
substring(value, cut + 1)
from carried
order by k;
delete from @.kv where k = 'name/:carried-writes';
end $$;

-- Takes the writers' turn and replaces the record, unless it has changed. Returns whether it has done so.
create function @.transfer_step(expected text, next text, reason text) returns bool language plpgsql as $$
begin
  perform pg_advisory_xact_lock(1128354372, '@.kv'::regclass::oid::int);
  perform nextval('@.survey_stamp');
  update @.system set transfer = next, closed = reason where transfer is not distinct from expected;
  return found;
end $$;

create procedure @.transfer_mark(expected text, next text, reason text) language plpgsql as $$
begin set local search_path = pg_catalog, pg_temp;
  begin
    call @.begin_write();
    if @.transfer_step(expected, next, reason) and reason is null then
      perform @.open_staging();
    end if;
    commit; set local search_path = pg_catalog, pg_temp;
  end;
end $$;

-- Closes the system, unless a live lease has rows under one of the prefixes. No member may be left to end the others.
create procedure @.transfer_freeze(
  expected text, next text, reason text, signs_of_life bytea[], inout running text[] default null
) language plpgsql as $$
begin set local search_path = pg_catalog, pg_temp;
  begin
    call @.begin_write();
    if not @.transfer_step(expected, next, null) then
      return;
    end if;
    running := array(
      select convert_from(k, 'UTF8')
      from @.kv stored
      join @.leases lease on lease.id = stored.lease
      where stored.lease is not null
        and lease.renewed + lease.ttl_ms * interval '1 ms' > clock_timestamp()
        and exists (select from unnest(signs_of_life) prefix where substring(k, 1, length(prefix)) = prefix)
      order by k
    );
    if cardinality(running) > 0 then
      rollback; set local search_path = pg_catalog, pg_temp;
      return;
    end if;
    -- This skips the revisions that a failover may have lost.
    perform @.turn(id, 0) from @.system;
    perform @.close_staging();
    update @.system set closed = reason;
    commit; set local search_path = pg_catalog, pg_temp;
  end;
end $$;

-- Removes all but the rows under the prefixes "kept". A client that has seen any earlier revision finds its history
-- lost.
create procedure @.transfer_clear(expected text, next text, reason text, above bigint, kept bytea[])
language plpgsql as $$
begin set local search_path = pg_catalog, pg_temp;
  declare
    head bigint;
    saved @.kv[];
  begin
    call @.begin_write();
    if not @.transfer_step(expected, next, reason) then
      return;
    end if;
    head := greatest(above, (select max(revision) from @.commits)) + 1;
    saved := array(
      select stored
      from unnest(kept) prefix, @.kv stored
      where k >= prefix and k < prefix || decode('ff', 'hex') and lease is null
    );
    perform @.clear_runs();
    perform @.raise_versions(head);
    truncate @.kv, @.log, @.commits, @.gaps, @.leases, @.content_parts, @.staged;
    insert into @.kv select * from unnest(saved);
    insert into @.commits (revision, seq) values (head, head);
    insert into @.gaps values (0, head);
    update @.system set compacted = head, incarnation = @.incarnation();
    commit; set local search_path = pg_catalog, pg_temp;
  end;
end $$;

-- Like "transfer_clear", this lets every client find its history lost. It removes nothing.
create procedure @.end_clients() language plpgsql as $$
begin set local search_path = pg_catalog, pg_temp;
  declare
    head bigint;
  begin
    call @.begin_write();
    head := (select @.turn(id, 0) from @.system) + 1;
    perform @.raise_versions(0);
    insert into @.commits (revision, seq) values (head, head);
    insert into @.gaps values (0, head);
    commit; set local search_path = pg_catalog, pg_temp;
  end;
end $$;

create procedure @.transfer_add(
  expected text, revisions bigint[], created_revisions bigint[], keys bytea[], long_keys bytea[], contents bytea[],
  inout is_ours bool default null
) language plpgsql as $$
begin set local search_path = pg_catalog, pg_temp;
  begin
    call @.begin_write();
    perform pg_advisory_xact_lock(1128354372, '@.kv'::regclass::oid::int);
    is_ours := exists (select from @.system where transfer = expected);
    insert into @.kv (revision, created, k, long, value)
    select *
    from unnest(revisions, created_revisions, keys, long_keys, contents)
    where is_ours
    on conflict do nothing;
    commit; set local search_path = pg_catalog, pg_temp;
  end;
end $$;

grant select on @.staged_position_seq to public;

create or replace function @."stage"(system_id text, in_transaction text, new_id text, new_lane text, new_value text) returns text
language plpgsql security definer set search_path = pg_catalog, pg_temp as $$
declare caller text := coalesce(nullif(current_setting('role'), 'none'), session_user);
begin
  if pg_current_xact_id()::text <> in_transaction then return 'outside'; end if;
  if exists (select from @.system where id = split_part(system_id, ' ', 1) and id || ' 3' <> system_id) then
    raise 'The system was converted for a newer release of Cardumen, which does not work beside this one. Upgrade this program.' using errcode = 'CD002';
  end if;
  if not exists (select from @.system where id || ' 3' = system_id and closed is null) then return 'elsewhere'; end if;
  if not has_table_privilege(caller, '@.staged', 'insert') and exists (select from pg_class
    where relnamespace = '@'::regnamespace and relkind = 'r' and has_any_column_privilege(caller, oid, 'select')) then return 'reader'; end if;
  if current_setting('synchronous_standby_names') <> '' and current_setting('synchronous_commit') in ('off', 'local') then set local synchronous_commit = on; end if;
  insert into @.staged (id, lane, value) values (new_id, new_lane, decode(new_value, 'base64'));
  return 'staged';
end $$;
create function @.check_size(size_bytes int) returns void language plpgsql as $$
begin
  if size_bytes > 67108864 then
    raise 'The call has at least % bytes of JSON; at most 67108864 can be stored.', size_bytes
    using errcode = 'program_limit_exceeded', hint = 'Pass the id of a row instead.';
  end if;
end $$;

-- Refuses a value that would not reach a function as it is. No step copies the parts of the value or returns them as
-- rows, as jsonb_path_query would in quadratic time.
create function @.check_json(what text, given jsonb) returns void language plpgsql set extra_float_digits = 1 as $$
declare
  large_text text;
  inexact numeric;
begin
  if given is null then
    raise 'SQL null was given as %.', what using errcode = 'invalid_parameter_value', hint = 'Leave it out, or pass JSON.';
  end if;
  -- A value from a table may be compressed. A small one becomes text only after its numbers have passed, since 1e99999 is long.
  given := given #> '{}';
  if pg_column_size(given) > 8388608 then
    large_text := given::text;
    perform @.check_size(octet_length(large_text));
  end if;
  if jsonb_path_exists(given, 'strict $.**{127}') then
    raise 'There are more than 127 levels in %.', what using errcode = 'invalid_parameter_value';
  end if;
  if jsonb_path_exists(given, 'strict $.**."__proto__"') or jsonb_path_exists(given, 'strict $.**."constructor"') then
    raise 'A field in % is named "__proto__" or "constructor", which JavaScript treats specially.', what
    using errcode = 'invalid_parameter_value', hint = 'Rename the field.';
  end if;
  -- Shorter numbers are exact.
  if large_text !~ '[0-9.]{16}' then
    return;
  end if;
  select amount into inexact
  from (select jsonb_array_elements(jsonb_path_query_array(given, ('strict $.** ? (' || chr(64) || '.type() == "number")')::jsonpath))::numeric) numbers(amount)
  where case when amount = 0 then false when abs(amount) not between 5e-324 and 9007199254740991 then true
    when scale(amount) = 0 then false else amount::float8::text::numeric <> amount end
  limit 1;
  if found then
    raise 'JavaScript cannot hold the number % in % exactly.', left(inexact::text, 200) || case when length(inexact::text) > 200 then '...' else '' end, what
    using errcode = 'invalid_parameter_value', hint = 'Pass it as text, as in id::text, or round it.';
  end if;
end $$;

create function @.check_options(options jsonb) returns void language plpgsql as $$
declare
  wrong record;
begin
  if jsonb_typeof(options) <> 'object' then
    raise 'The options must be a JSON object.' using errcode = 'invalid_parameter_value';
  end if;
  select name, given, expected into wrong
  from (
    select key, null, value from jsonb_each(options)
    union all
    select parent || '.' || key, parent, value from unnest(array['backoff', 'retentionMs', 'message']) parent,
      jsonb_each(case jsonb_typeof(options -> parent) when 'object' then options -> parent end)
  ) given_options(name, parent, given)
  left join (values
    ('key', '^(".+")$', 'a text of at least one character'),
    ('replace', '^("(pending|failed|ended)"|[[]("(pending|failed|ended)"(, )?)+])$', '"pending", "failed" or "ended", or a list of them'),
    ('onConflict', '^("(fail|use-existing)")$', '"fail" or "use-existing"'),
    ('queue', '^("/.+")$', 'a path, such as "/queues/mails"'),
    ('group', '^(".+")$', 'a text of at least one character'),
    ('priority', '^([0-9]{1,3})$', 'a whole number from 0 to 255'),
    ('delayMs', '^([0-9.]+)$', 'a number of milliseconds'),
    ('runAt', '^("[0-9]{4}(-[0-9]{2}){2}T[0-9:.]{1,40}(Z|[+-][0-9]{2}:[0-9]{2})")$', 'a timestamptz, such as "2030-01-31T09:00:00Z"'),
    ('deadlineMs', '^([0-9.]+)$', 'a number of milliseconds'),
    ('attempts', '^([1-9][0-9]*)$', 'a whole number from 1'),
    ('attemptTimeoutMs', '^([0-9.]+)$', 'a number of milliseconds'),
    ('crashes', '^([1-9][0-9]*)$', 'a whole number from 1'),
    ('backoff', '^([{].*)$', 'an object'),
    ('backoff.initialMs', '^([0-9.]+)$', 'a number of milliseconds'),
    ('backoff.maxMs', '^([0-9.]+)$', 'a number of milliseconds'),
    ('backoff.factor', '^([1-9][0-9.]*)$', 'a number from 1'),
    ('backoff.jitter', '^([01]([.][0-9]+)?)$', 'a number from 0 to 1'),
    ('retentionMs', '^([0-9.]+|[{].*)$', 'a number of milliseconds, or an object'),
    ('retentionMs.done', '^([0-9.]+)$', 'a number of milliseconds'),
    ('retentionMs.failed', '^([0-9.]+)$', 'a number of milliseconds'),
    ('retentionMs.cancelled', '^([0-9.]+)$', 'a number of milliseconds'),
    ('tags', '^([[](".+")?])$', 'a list of texts'),
    ('carried', '^(.*)$', 'any JSON'),
    ('message', '^([{].*)$', 'an object'),
    ('message.name', '^(".+")$', 'a text of at least one character'),
    ('message.value', '^(.*)$', 'any JSON'),
    ('message.key', '^(".+")$', 'a text of at least one character')
  ) forms(known, pattern, expected) on known = name and (parent is not null or strpos(name, '.') = 0)
  where pattern is null or given::text !~ pattern
  limit 1;
  if not found then
    return;
  end if;
  if wrong.expected is null then
    raise 'A start from SQL has no option "%".', left(wrong.name, 200) || case when length(wrong.name) > 200 then '...' else '' end using errcode = 'invalid_parameter_value',
    hint = 'Use key, replace, onConflict, queue, group, priority, delayMs, runAt, deadlineMs, attempts, attemptTimeoutMs, crashes, backoff, retentionMs, tags, carried, message.';
  end if;
  raise 'The option "%" is %; it must be %.', wrong.name, left(wrong.given::text, 200) || case when length(wrong.given::text) > 200 then '...' else '' end, wrong.expected using errcode = 'invalid_parameter_value';
end $$;

-- The fields are the inside of a JSON object, as text: building a jsonb would take many times its size in memory.
-- The id begins with the time in base 36, like those of members. The value is a row of format 1, in MessagePack.
create function @.stage_call(routine regprocedure, kind text, subject text, fields text) returns void language plpgsql as $$
declare
  caller text := coalesce(nullif(current_setting('role'), 'none'), session_user);
  at_ms bigint := floor(date_part('epoch', clock_timestamp()) * 1000);
  call_bytes bytea := convert_to('{"atMs": ' || at_ms || ', ' || fields || '}', 'UTF8');
  subject_bytes bytea := convert_to(subject, 'UTF8');
  reason text := (select closed from @.system limit 1);
  new_id text;
begin
  -- A restore without privileges gives every role the right to call a function.
  if has_function_privilege('public', routine, 'execute') and not has_table_privilege(caller, '@.staged', 'insert') and exists (select from pg_class
    where relnamespace = '@'::regnamespace and relkind = 'r' and has_any_column_privilege(caller, oid, 'select')) then
    raise 'The role "%" may only read the system.', caller using errcode = 'insufficient_privilege';
  end if;
  if reason is not null then
    raise '%', reason using errcode = 'object_not_in_prerequisite_state';
  end if;
  perform @.check_size(length(call_bytes));
  select string_agg(substr('0123456789abcdefghijklmnopqrstuvwxyz', (div(at_ms, 36::numeric ^ place) % 36)::int + 1, 1), ''
    order by place desc) || '-' || replace(gen_random_uuid()::text, '-', '')
  into new_id
  from generate_series(0, 8) place;
  if current_setting('synchronous_standby_names') <> '' and current_setting('synchronous_commit') in ('off', 'local') then set local synchronous_commit = on; end if;
  insert into @.staged (id, lane, value) values (new_id, 'run%20sql/' || new_id,
    decode('920183a46b696e64db', 'hex') || int4send(length(kind)) || convert_to(kind, 'UTF8')
    || decode('a77375626a656374db', 'hex') || int4send(length(subject_bytes)) || subject_bytes
    || decode('a56279746573c6', 'hex') || int4send(length(call_bytes)) || call_bytes);
end $$;

create or replace function @."start"(work text, function text, arguments jsonb default '[]', options jsonb default '{}')
returns void language plpgsql security definer set search_path = pg_catalog, pg_temp as $$
begin
  if work is null or coalesce(length(function), 0) not between 1 and 256 then
    raise 'A start needs the names of a work and of a function.' using errcode = 'invalid_parameter_value';
  end if;
  -- Only the declaration tells the run's key, which a later message needs.
  if not exists (select from @.kv where k = convert_to('durable/declaration/"work:' || work || '"/row', 'UTF8')) then
    raise 'No member has ever served a work named "%".', left(work, 200) || case when length(work) > 200 then '...' else '' end
    using errcode = 'undefined_object', hint = 'Check the name, or let a worker serve it once.';
  end if;
  perform @.check_json('the arguments', arguments), @.check_json('the options', options);
  if jsonb_typeof(arguments) <> 'array' then
    raise 'The arguments must be a JSON array.' using errcode = 'invalid_parameter_value', hint = 'Use jsonb_build_array(value).';
  end if;
  if jsonb_array_length(arguments) > 50000 then
    raise 'The call has % arguments; a function can take at most 50000.', jsonb_array_length(arguments)
    using errcode = 'invalid_parameter_value', hint = 'To pass a list as one argument, use jsonb_build_array(list).';
  end if;
  perform @.check_options(options);
  -- JavaScript would take February 30 for a day in March.
  perform (options ->> 'runAt')::timestamptz;
  perform @.stage_call('@."start"(text, text, jsonb, jsonb)', 'start-json',
    'start ' || work || '.' || function || coalesce(' as run ' || to_json(left(options ->> 'key', 256)), ''),
    format('"work": %s, "function": %s, "arguments": %s, "options": %s', to_json(work), to_json(function), arguments, options));
  perform set_config('cardumen_start.schema', '@', true);
end $$;

create or replace function @."send"(key text, name text, value jsonb default 'null') returns void language plpgsql security definer set search_path = pg_catalog, pg_temp as $$
begin
  if coalesce(key, '') = '' or coalesce(length(name), 0) not between 1 and 256 then
    raise 'A message needs the key of a run, and a name of 1 to 256 characters.' using errcode = 'invalid_parameter_value';
  end if;
  perform @.check_json('the value', value);
  perform @.stage_call('@."send"(text, text, jsonb)', 'send-json',
    'send ' || to_json(name) || ' to run ' || to_json(left(key, 256)),
    format('"key": %s, "name": %s, "value": %s', to_json(key), to_json(name), value));
end $$;

revoke execute on function @."start"(text, text, jsonb, jsonb), @."send"(text, text, jsonb) from public;
