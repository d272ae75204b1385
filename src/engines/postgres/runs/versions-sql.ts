/**
 * Versions, and what a client may learn of commits that have no common order.
 *
 * A write draws its version from a sequence while it has its run to itself. So the versions of one run grow, and those of
 * different runs say nothing about the order of their commits.
 *
 * A commit that others must learn of is *recorded* in the log `run_commits`: one that is ordered
 * (`request-locks-sql.ts`), one that some process waits for, and one that is asynchronous. It holds the *log's lock* from
 * drawing its row's version until its commit, so the log is in order. A plain job records nothing.
 *
 * An asynchronous commit waits for the disk without its locks, and is visible meanwhile. A client that may have read one,
 * or one that the standby may lack, makes a commit of its own first.
 *
 * A failover can lose commits that a client has seen, and that client must stop. So each request that has written ends by
 * taking a *ticket*: a further version, which it also stores in the sequence `last_ticket`. Unlike `nextval`, that goes to
 * the write-ahead log each time. A commit was lost if its ticket was, or if its transaction counts as aborted. Each
 * request carries `seen_runs`:
 *
 * 1. the latest row of the log that the client has seen;
 * 2. the greatest version or ticket that it has seen;
 * 3. the transaction of its last write, or 0.
 *
 * The store is *calm* since the last event after which a client's history may be lost, or its request overtaken: a gap
 * in the versions, or a request with an `attempt`. A client that has seen a row since then has passed those checks already.
 */
import { qualified } from '../../../platform/catalog-sql.ts'
import { endingsKeptMs } from '../../../platform/run-store.ts'
import { asOwner, callerSql, runsLock, ticketLock, tidyLock, commitLock } from '../system/commit-order-sql.ts'
import { byIndex, clockMsSql, hasStandbySql, ownPath, skippedSql } from '../system/settings-sql.ts'
import { lastDrawnSql, latestRecordSql, newStampSql, nextVersionSql, runTableNames } from './tables-sql.ts'

/** The log keeps a row for this long, and for this many versions whatever the server's clock says. */
export const recordsKeptMs = 120_000
const versionsKeptMin = 1_000
/** A listener renews its rows in `run_waits` at this interval. */
export const waitsRenewedMs = 120_000
const tidiedRowsMax = 1_000
/**
 * The ids of older rows are about 1,024 times a version, and so stay below this. A JavaScript number cannot hold an id, so
 * one leaves the server only as text.
 */
const runIdMin = 2n ** 62n
/** The limit for rows that are tidied without the runs' lock. */
const trimmedRowsMax = 5_000
/** No index has the empty lines, so each turn of tidying reads this many blocks of their table. */
const headBlocksPerTurn = 128

/** A copy of the tables alone has an unused sequence. That may be the only sign of the copy. */
export const areIdsUnsetSql = `pg_sequence_last_value('@.run_ids'::regclass) is null`

const lastTicketSql = "pg_sequence_last_value('@.last_ticket'::regclass)"
export const refuseReader = `
  if not has_table_privilege(${callerSql}, '@.live_runs', 'update') then
    raise insufficient_privilege;
  end if;`

export const versionVariables = `
  last_version bigint;
  is_unflushed bool;
  is_version_lost bool;`
export const latestColumns = 'latest.version, latest.is_async and latest.version > seen_runs[1]'

/** The latest row of the log, whether the client is calm, and whether one of `required_keys` is absent. */
export const standingSql: string = `
  select latest.version,
    seen_runs[1] between coalesce(latest.calm_since, latest.version) and latest.version
      and (select id = system_id and closed is null and incarnation = @.planned_incarnation() from @.system limit 1) as calm,
    required_keys is not null
      and cardinality(array(select true from @.kv where k = any(required_keys))) < cardinality(required_keys) as absent
  from @.run_commits latest
  order by latest.version desc
  limit 1`

/** The server refuses to tell the status of a transaction that has not begun. */
const isAbortedSql = `case when seen_runs[3] < pg_snapshot_xmax(pg_current_snapshot())::text::bigint
  then pg_xact_status(seen_runs[3]::text::xid8) = 'aborted' end`

/**
 * Sets `last_version`, and `is_unflushed` if that may not be on disk. Fails if the client has seen
 * a commit that was lost. After a restart, the gap does not exist until the first write.
 */
export const findVersion: string = `
  select ${latestColumns},
    latest.version < seen_runs[1]
      or exists (
        select from @.version_gaps
        where before > seen_runs[2] and (after < seen_runs[2] or after_record < seen_runs[1] or ${isAbortedSql})
      )
      or (seen_runs[2] > greatest(latest.version, ${lastTicketSql}) or ${isAbortedSql}) and @.has_restarted()
  into last_version, is_unflushed, is_version_lost
  from @.run_commits latest
  order by latest.version desc
  limit 1;
  if is_version_lost then
    raise 'version % of the runs was lost in a failover or a restore', seen_runs[2] using errcode = 'CD001';
  end if;`

export const versionRoutines: string = `
create function @.has_restarted() returns bool language plpgsql stable as $$
begin
  return (select incarnation <> @.incarnation() from @.system limit 1);
end $$;

-- Returns the latest row of the log to a reader, whose transaction then ends only when that is durable. It refuses like
-- "head".
create function @.shown_version(system_id text, seen bigint, seen_runs bigint[])
returns bigint language plpgsql stable set enable_seqscan = off set jit = off as $$
declare
  ${versionVariables}
  head bigint := @.head(system_id, seen);
begin
  ${findVersion}
  if (is_unflushed or ${hasStandbySql})
    and last_version > greatest(seen_runs[1], pg_sequence_last_value('@.settled_version'), 1)
  then
    perform @.flush();
  end if;
  return last_version;
end $$;

-- Records that the standby has this version, unless a failover has lost it.
create function @.confirm_version(system_id text, seen bigint, seen_runs bigint[]) returns bytea ${asOwner} as $$
declare
  ${versionVariables}
begin
  ${refuseReader}
  perform @.head(system_id, seen);
  ${findVersion}
  perform setval('@.settled_version', greatest(seen_runs[1], pg_sequence_last_value('@.settled_version')));
  perform set_config('synchronous_commit', 'off', true);
  return record_send(row(seen_runs[1]));
end $$;

-- Concurrent starts may share a version, so their ids come from here. The grant serves roles that have rights only on
-- the tables. It lets a role skip ids, but not set them back.
create sequence if not exists @.run_ids minvalue ${runIdMin};
grant select, usage on @.run_ids to public;

-- Skips the ids in use. A copy of the tables alone, as by logical replication, leaves the sequence behind them.
create function @.skip_run_ids() returns void ${asOwner} as $$
begin
  ${refuseReader}
  -- A tombstone has its id negated ("expiry-sql.ts").
  perform setval('@.run_ids', id)
  from (select greatest(max(run), -min(run), ${runIdMin}) as id from @.run_inputs) used
  where id >= (select last_value from @.run_ids);
end $$;

select @.skip_run_ids() where ${areIdsUnsetSql};

create sequence if not exists @.run_versions;
create sequence if not exists @.last_ticket;
grant select, usage on @.run_versions to public;
grant select on @.last_ticket to public;
select pg_catalog.setval('@.run_versions', ${latestRecordSql}) where ${lastDrawnSql} is null;

-- Call it after the request's last write, so that the write-ahead log has the transaction before its ticket. The lock
-- keeps the sequence from ever going back. It may run with any "search_path", since setting that has a cost.
create function @.take_ticket() returns bigint language plpgsql security definer as $$
declare
  ticket bigint;
  ignored pg_catalog.text;
begin
  ignored := ${qualified(`pg_advisory_xact_lock(${ticketLock})`)};
  ticket := ${qualified(`setval('@.last_ticket', ${nextVersionSql})`)};
  raise sqlstate 'CD004';
  -- This releases the lock before the commit waits for the disk.
exception when sqlstate 'CD004' then
  return ticket;
end $$;

-- Makes all later versions greater than this number, and than all earlier ones. Returns the new row of the log.
create function @.raise_versions(above bigint) returns bigint ${asOwner} as $$
begin
  ${refuseReader}
  perform pg_advisory_xact_lock(${commitLock}), setval('@.rosters_began', 0), ${newStampSql};
  above := setval('@.run_versions', greatest(above, ${latestRecordSql} + 1, ${lastDrawnSql} + 1));
  insert into @.run_commits (version) values (above);
  return above;
end $$;

-- Skips the versions that a lost primary may have given out. The caller has the turn.
create function @.skip_versions() returns void language sql ${ownPath} as $$
  select @.skip_run_ids();
  insert into @.version_gaps
  select greatest(version, ${lastTicketSql}), @.raise_versions(greatest(version, ${lastDrawnSql}) + ${skippedSql('at')}),
    version
  from @.run_commits
  where version = ${latestRecordSql};
$$;

-- Empties the store. A client that has seen any earlier version finds its history lost.
create function @.clear_runs() returns void language plpgsql as $$
declare
  next_version bigint;
begin
  perform pg_advisory_xact_lock(${commitLock});
  if @.has_restarted() then
    perform @.skip_versions();
  end if;
  next_version := ${latestRecordSql} + 1;
  truncate ${runTableNames.join(', ')};
  insert into @.version_gaps values (0, @.raise_versions(next_version));
end $$;

-- Removes some of the tallies that nothing needs any more, and returns whether more may be left.
create function @.forget_groups(clock_ms float8) returns bool language plpgsql ${byIndex} as $$
declare
  tally @.tallies;
  forgotten int := 0;
begin
  for tally in
    select * from @.tallies where forget_ms < clock_ms - ${recordsKeptMs} order by forget_ms limit ${tidiedRowsMax}
  loop
    delete from @.tallies where queue = tally.queue and group_id = tally.group_id and version = tally.version;
    forgotten := forgotten + 1;
  end loop;
  return forgotten = ${tidiedRowsMax};
end $$;

-- Removes some old rows of the log, endings, groups and waits. The large deletions do not hold the runs' lock. "ahead_ms" moves
-- the clock forward. The caller repeats it with the next "turn" while "has_more" is set, since a "statement_timeout"
-- covers all transactions of one call.
create procedure @.tidy_runs(ahead_ms float8, turn int default 0, inout has_more bool default null)
language plpgsql as $$
declare
  clock_ms float8 := ${clockMsSql} + ahead_ms;
  clock timestamptz := to_timestamp(clock_ms / 1000);
  trimmed_queues bytea[];
  trimmed_versions bigint[];
  last_version bigint;
  commit_count int;
  ending_count int;
  head_count int;
  head_blocks bigint := pg_relation_size('@.heads') / current_setting('block_size')::int;
  first_block bigint := turn % (head_blocks / ${headBlocksPerTurn} + 1) * ${headBlocksPerTurn};
begin
  call @.begin_tidying();
  select max(version)
  into last_version
  from (select version from @.run_commits order by version limit ${trimmedRowsMax}) oldest;
  delete from @.run_commits
  where version < least(
    last_version + 1,
    ${latestRecordSql} - ${versionsKeptMin},
    (
      select version
      from @.run_commits
      where version <= last_version and abs(extract(epoch from clock - at)) * 1000 < ${recordsKeptMs}
      order by version
      limit 1
    )
  );
  get diagnostics commit_count = row_count;
  delete from @.run_waits
  where ctid = any(array(
    select ctid from @.run_waits where at < clock - interval '${3 * waitsRenewedMs} ms' for update skip locked
  ));
  select array_agg(queue), array_agg(version), sum(count)
  into trimmed_queues, trimmed_versions, ending_count
  from (
    select queue, max(version) as version, count(*)
    from (
      select queue, version
      from @.endings
      where recorded_ms < clock_ms - ${endingsKeptMs}
      order by queue, version
      limit ${trimmedRowsMax}
    ) oldest
    group by queue
  ) old;
  call @.begin_tidying();
  delete from @.heads
  where ctid = any(array(
    select ctid
    from @.heads
    where ctid >= format('(%s,0)', first_block)::tid
      and ctid < format('(%s,0)', first_block + ${headBlocksPerTurn})::tid
      and age is null
      and due_ms < clock_ms - ${recordsKeptMs}
    for update skip locked
  ));
  get diagnostics head_count = row_count;
  call @.begin_tidying();
  perform pg_advisory_xact_lock(${runsLock}), pg_advisory_xact_lock_shared(${commitLock});
  has_more := @.forget_groups(clock_ms)
    or commit_count >= ${trimmedRowsMax - versionsKeptMin}
    or coalesce(ending_count, 0) = ${trimmedRowsMax}
    or head_count >= ${headBlocksPerTurn};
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
  commit;
end $$;

-- Begins a transaction whose loss does no harm, so it waits for no disk.
create procedure @.begin_hint() language plpgsql as $$
begin
  commit;
  set transaction isolation level read committed;
  set local synchronous_commit = off;
end $$;

-- Members tidy one at a time. This lock precedes all others.
create procedure @.begin_tidying() language plpgsql as $$
begin
  call @.begin_hint();
  set local enable_seqscan = off;
  set local jit = off;
  perform pg_advisory_xact_lock(${tidyLock});
end $$;
`
