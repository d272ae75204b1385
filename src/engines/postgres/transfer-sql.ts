/** The procedures behind `postgres-transfer.ts`. Each is one transaction, and does nothing when it is repeated. */
import { carriedMarkKey, carriedPrefix } from '../../platform/staging.ts'
import { newStampSql } from './runs/tables-sql.ts'
import { commitLock } from './system/commit-order-sql.ts'
import { withLoginPath } from './system/settings-sql.ts'

/** How long a freeze waits for the transactions that have staged a row. */
const stagedWaitSeconds = 10
const dropConstraintSql = 'alter table @.staged drop constraint if exists system_is_closed'

export const transferRoutines: string = `
-- A constraint also stops a transaction whose snapshot still shows an open system. Adding it waits for those that have
-- staged a row.
create function @.close_staging() returns void language plpgsql set lock_timeout = '${stagedWaitSeconds}s' as $$
begin
  ${withLoginPath(`${dropConstraintSql}, add constraint system_is_closed check (false) not valid;`)}
exception when lock_not_available then
  raise 'A transaction that has started a run or sent a message is still open, or a backup is running. Repeat the command when it has ended.'
    using errcode = 'CD002';
end $$;

-- The rows that a copy has carried along return to their table.
create function @.open_staging() returns void language plpgsql as $$
begin
  ${withLoginPath(`${dropConstraintSql};`)}
  with carried as (
    delete from @.kv
    where k > '${carriedPrefix}' and k < '${carriedPrefix}'::bytea || decode('ff', 'hex')
    returning k, value, position(decode('00', 'hex') in value) as cut
  )
  insert into @.staged (id, lane, value)
  select split_part(convert_from(k, 'UTF8'), '/', 4), convert_from(substring(value, 1, cut - 1), 'UTF8'),
    substring(value, cut + 1)
  from carried
  order by k;
  delete from @.kv where k = '${carriedMarkKey}';
end $$;

-- Takes the writers' turn and replaces the record, unless it has changed. Returns whether it has done so.
create function @.transfer_step(expected text, next text, reason text) returns bool language plpgsql as $$
begin
  perform pg_advisory_xact_lock(${commitLock});
  perform ${newStampSql};
  update @.system set transfer = next, closed = reason where transfer is not distinct from expected;
  return found;
end $$;

create procedure @.transfer_mark(expected text, next text, reason text) language plpgsql as $$
begin
  call @.begin_write();
  if @.transfer_step(expected, next, reason) and reason is null then
    perform @.open_staging();
  end if;
  commit;
end $$;

-- Closes the system, unless a live lease has rows under one of the prefixes. No member may be left to end the others.
create procedure @.transfer_freeze(
  expected text, next text, reason text, signs_of_life bytea[], inout running text[] default null
) language plpgsql as $$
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
    rollback;
    return;
  end if;
  -- This skips the revisions that a failover may have lost.
  perform @.turn(id, 0) from @.system;
  perform @.close_staging();
  update @.system set closed = reason;
  commit;
end $$;

-- Removes all but the rows under the prefixes "kept". A client that has seen any earlier revision finds its history
-- lost.
create procedure @.transfer_clear(expected text, next text, reason text, above bigint, kept bytea[])
language plpgsql as $$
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
  commit;
end $$;

-- Like "transfer_clear", this lets every client find its history lost. It removes nothing.
create procedure @.end_clients() language plpgsql as $$
declare
  head bigint;
begin
  call @.begin_write();
  head := (select @.turn(id, 0) from @.system) + 1;
  perform @.raise_versions(0);
  insert into @.commits (revision, seq) values (head, head);
  insert into @.gaps values (0, head);
  commit;
end $$;

create procedure @.transfer_add(
  expected text, revisions bigint[], created_revisions bigint[], keys bytea[], long_keys bytea[], contents bytea[],
  inout is_ours bool default null
) language plpgsql as $$
begin
  call @.begin_write();
  perform pg_advisory_xact_lock(${commitLock});
  is_ours := exists (select from @.system where transfer = expected);
  insert into @.kv (revision, created, k, long, value)
  select *
  from unnest(revisions, created_revisions, keys, long_keys, contents)
  where is_ours
  on conflict do nothing;
  commit;
end $$;
`
