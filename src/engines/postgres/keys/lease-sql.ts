/**
 * The procedures that grant, renew and end leases. `lease-thread.ts` calls them.
 *
 * A renewal needs no lock but that of the table `leases`, without which no lease can be ended either. Whatever else uses
 * its connection waits for a lock only for `wait_ms`, and is sent again.
 */
import { news, ring } from '../system/engine-sql.ts'
import { newStampSql } from '../runs/tables-sql.ts'
import { requestParameters } from './key-write-sql.ts'
import { argumentsOf } from '../system/settings-sql.ts'

/** After a failed login at the server, PgBouncer refuses its clients for this long (`server_login_retry`). */
const poolerRetryMs = 15_000
/** How long a renewal tries for a lock that it can do without. All members of a host may share its connection. */
const optionalWaitMs = 5

const limitWaits = (ms: string | number): string => `perform set_config('lock_timeout', ${ms}::text, true);`

/**
 * Follows a commit that has made `head` durable. A request that has failed may have left `pending` at or above it. If
 * the mark is locked, a later renewal sets it.
 */
const markHead = (waitMs: string | number): string => `
  if @.durable(head, 0) < head then
    begin
      ${limitWaits(waitMs)}
      perform set_config('synchronous_commit', 'off', true), @.mark(head, null);
    exception when lock_not_available then
      null;
    end;
    commit;
  end if;`

export const leaseRoutines: string = `
-- Like "head", but does not wait for a locked table. It then returns null if it may, and otherwise fails.
create function @.head_at_once(system_id text, seen bigint, is_optional bool)
returns bigint language plpgsql set lock_timeout = ${optionalWaitMs} as $$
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
        when beat >> 32 <> stamp then ${poolerRetryMs}
        when renewed + ttl_ms * interval '0.5 ms' > clock_timestamp() then 0
        when renewed < pg_stat_get_bgwriter_stat_reset_time() then ${poolerRetryMs}
        else 0
      end
    ) granted(ms);
  commit;
  answer := @.num((extract(epoch from clock_timestamp()) * 1000)::bigint) || @.num(incarnation) || answer;
  ${markHead(optionalWaitMs)}
end $$;

-- Ends each lease that still has this beat, or any if that is -1. The lock of its row decides between this and a
-- renewal.
create procedure @.end_leases(system_id text, seen bigint, ids bigint[], beats bigint[], wait_ms int)
language plpgsql as $$
declare
  first bigint;
  head bigint;
  ended bigint;
  topics text;
  touched text;
  said text;
  ignored text;
begin
  call @.begin_write();
  ${limitWaits('wait_ms')}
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
    ignored := ${newStampSql};
  end if;
  commit;
  if topics is not null then
    ${markHead('wait_ms')}
    said := ${news('0', "''")};
  end if;
  ${ring('said')}
end $$;

-- "write", for the connection of renewals.
create procedure @.write_within(wait_ms int, ${requestParameters}, inout answer bytea) language plpgsql as $$
begin
  call @.begin_write(seen);
  ${limitWaits('wait_ms')}
  call @.write(${argumentsOf(requestParameters)}, answer);
end $$;
`
