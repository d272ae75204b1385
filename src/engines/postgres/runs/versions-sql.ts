/**
 * How the writes of runs are ordered, and what a client may learn of them.
 *
 * A request of runs alone shares the *runs' lock*, and locks each run that it writes. It holds the *lines' lock* while
 * it changes what claims see, and until it commits. So commits are in the order of their versions, and limits are
 * counted exactly. Any other request with runs is *alone*: it has the runs' lock to itself, and needs neither of the
 * other two.
 *
 * A request that meets another or notifies a process commits asynchronously, and waits for the disk without its locks.
 * A client that reads such a commit, or one that the standby may lack, makes a commit of its own first.
 *
 * The order of locks is: the runs' lock, the commit lock, keys (`commit-order-sql.ts`), runs, lines, waits. A request
 * of runs shares the commit lock and the keys that it requires, and needs no revision. So the commit lock alone excludes all writers
 * of runs.
 */
import { endingsKeptMs } from '../../../platform/run-store.ts'
import { asOwner, callerSql, runsLock, tidyLock, commitLock } from '../system/commit-order-sql.ts'
import { byIndex, clockMsSql, hasStandbySql, ownPath, skippedSql } from '../system/settings-sql.ts'
import { isRostersHashSql } from './run-wake-hashes.ts'
import { latestVersionSql, runTableNames } from './tables-sql.ts'

/** A request can find its lost answer for this long, and among this many versions whatever the server's clock says. */
export const answersKeptMs = 120_000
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

/** What a request takes over from the wake hashes of the `latest` commit. */
export const keptMarksSql: string = `case when ${isRostersHashSql('latest.marks[1]')} then latest.marks[: 1] end`

export const versionVariables = `
  last_version bigint;
  kept_marks int[];
  calm_version bigint;
  is_unflushed bool;
  is_version_lost bool;`
/**
 * Sets `last_version`, `kept_marks` and `calm_version`, and `is_unflushed` if the last may not be on disk. Fails if
 * `seen_version` was lost.
 */
export const findVersion: string = `
  select latest.version, ${keptMarksSql}, coalesce(latest.calm_since, latest.version),
    latest.is_async and latest.version > seen_version,
    latest.version < seen_version
      or exists (select from @.version_gaps where before > seen_version and after < seen_version)
  into last_version, kept_marks, calm_version, is_unflushed, is_version_lost
  from @.run_commits latest
  order by latest.version desc
  limit 1;
  if is_version_lost then
    raise 'version % of the runs was lost in a failover or a restore', seen_version using errcode = 'CD001';
  end if;`

export const versionRoutines: string = `
-- Returns the latest version to a reader, whose transaction then ends only when that is durable. It refuses like
-- "head".
create function @.shown_version(system_id text, seen bigint, seen_version bigint)
returns bigint language plpgsql stable set enable_seqscan = off set jit = off as $$
declare
  ${versionVariables}
  head bigint := @.head(system_id, seen);
begin
  ${findVersion}
  if (is_unflushed or ${hasStandbySql})
    and last_version > greatest(seen_version, pg_sequence_last_value('@.settled_version'), 1)
  then
    perform @.flush();
  end if;
  return last_version;
end $$;

-- Records that the standby has this version, unless a failover has lost it.
create function @.confirm_version(system_id text, seen bigint, seen_version bigint) returns bytea ${asOwner} as $$
declare
  ${versionVariables}
begin
  if not has_table_privilege(${callerSql}, '@.live_runs', 'update') then
    raise insufficient_privilege;
  end if;
  perform @.head(system_id, seen);
  ${findVersion}
  perform setval('@.settled_version', greatest(seen_version, pg_sequence_last_value('@.settled_version')));
  perform set_config('synchronous_commit', 'off', true);
  return record_send(row(seen_version));
end $$;

-- Concurrent starts may share a version, so their ids come from here. The grant serves roles that have rights only on
-- the tables. It lets a role skip ids, but not set them back.
create sequence if not exists @.run_ids minvalue ${runIdMin};
grant select, usage on @.run_ids to public;

-- Skips the ids in use. A copy of the tables alone, as by logical replication, leaves the sequence behind them.
create function @.skip_run_ids() returns void ${asOwner} as $$
begin
  if not has_table_privilege(${callerSql}, '@.live_runs', 'update') then
    raise insufficient_privilege;
  end if;
  -- A tombstone has its id negated ("expiry-sql.ts").
  perform setval('@.run_ids', id)
  from (select greatest(max(run), -min(run), ${runIdMin}) as id from @.run_inputs) used
  where id >= (select last_value from @.run_ids);
end $$;

select @.skip_run_ids() where ${areIdsUnsetSql};

-- Skips the versions that a lost primary may have given out. The caller has the turn.
create function @.skip_versions() returns void language sql ${ownPath} as $$
  select @.skip_run_ids();
  with gap as (
    insert into @.version_gaps
    select version, version + ${skippedSql('at')}
    from @.run_commits
    where version = ${latestVersionSql}
    returning before
  )
  insert into @.run_commits (version)
  select before
  from gap;
$$;

-- Makes all later versions greater than this number.
create function @.raise_versions(above bigint) returns void language plpgsql as $$
begin
  perform pg_advisory_xact_lock(${commitLock});
  insert into @.run_commits (version) select above where above > ${latestVersionSql};
end $$;

-- Empties the store. A client that has seen any earlier version finds its history lost.
create function @.clear_runs() returns void language plpgsql as $$
declare
  next_version bigint;
begin
  perform pg_advisory_xact_lock(${commitLock});
  if (select incarnation from @.system) <> @.incarnation() then
    perform @.skip_versions();
  end if;
  next_version := ${latestVersionSql} + 1;
  truncate ${runTableNames.join(', ')};
  insert into @.run_commits (version) values (next_version);
  insert into @.version_gaps values (0, next_version);
end $$;

-- Removes some of the tallies that nothing needs any more, and returns whether more may be left.
create function @.forget_groups(clock_ms float8) returns bool language plpgsql ${byIndex} as $$
declare
  tally @.tallies;
  forgotten int := 0;
begin
  for tally in
    select * from @.tallies where forget_ms < clock_ms - ${answersKeptMs} order by forget_ms limit ${tidiedRowsMax}
  loop
    delete from @.tallies where queue = tally.queue and group_id = tally.group_id and version = tally.version;
    forgotten := forgotten + 1;
  end loop;
  return forgotten = ${tidiedRowsMax};
end $$;

-- Removes some old answers, endings, groups and waits. The large deletions do not hold the runs' lock. "ahead_ms" moves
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
    ${latestVersionSql} - ${versionsKeptMin},
    (
      select version
      from @.run_commits
      where version <= last_version and abs(extract(epoch from clock - at)) * 1000 < ${answersKeptMs}
      order by version
      limit 1
    )
  );
  get diagnostics commit_count = row_count;
  -- An answer may name keys, which a quiet system must not keep.
  update @.run_commits
  set answer = null
  where version <= last_version and answer is not null and at < clock - interval '${2 * answersKeptMs} ms';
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
      and due_ms < clock_ms - ${answersKeptMs}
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
