/**
 * How writers work and flush at the same time, and still commit in the order of their revisions.
 *
 * A writer that finds the system idle takes the *commit lock*, an exclusive lock of the whole system, until its commit is on
 * disk. Concurrent writers take that lock in shared mode. Each locks its keys, reserves revisions, and works. Then it
 * waits for all lower revisions, commits *asynchronously*, and waits for the disk in a further transaction, which holds
 * no lock. So every snapshot, and the state after a crash or a failover, has all revisions up to some point and none
 * above it. The routine `turn` takes the commit lock.
 *
 * An asynchronous commit is visible before it is durable, and no client may learn of it meanwhile. The sequence
 * `pending` holds the latest asynchronous revision, and `flushed` a revision that is known to be durable. If the latest
 * revision, the *head*, is above `pending`, it is durable too.
 */
import { ownPath } from './settings-sql.ts'

/** The role that has called a function with its owner's rights. */
export const callerSql = `coalesce(nullif(current_setting('role'), 'none'), session_user)`
export const asOwner: string = `language plpgsql security definer ${ownPath}`

export const latestSql = 'select revision from @.commits order by revision desc limit 1'

const space = `'@.kv'::regclass::oid::int`
export const commitLock: string = `1128354372, ${space}`
export const trimLock: string = `1128354373, ${space}`
const flushedLock = `1128354374, ${space}`
export const runsLock: string = `1128354375, ${space}`
export const tidyLock: string = `1128354376, ${space}`
export const logLock: string = `1128354377, ${space}`
export const linesLock: string = `1128354378, ${space}`
export const upgradeLock: string = `1128354379, ${space}`
export const ticketLock: string = `1128354380, ${space}`
/** The lock of the runs with this wake hash. It is odd, unlike that of any key. */
export function runLock(mark: string): string {
  return `(${space}::bigint << 32 # ${mark} | 1)`
}
export function keyLock(key: string): string {
  return `(hashtextextended(encode(${key}, 'hex'), ${space}) & -2)`
}
const revisionLock = (revision: string): string => `-${space}, (${revision} % 2147483647)::int`

/** The server has one table of locks for all its users. A request that needs more than this part of it takes the commit lock. */
const keyLocksMax = `current_setting('max_locks_per_transaction')::bigint * current_setting('max_connections')::int / 16`

/**
 * `pg_sequence_last_value`, the function behind the view `pg_sequences`, reads a sequence without a further statement.
 */
const valueOf = (sequence: string): string => `coalesce(pg_sequence_last_value('@.${sequence}'::regclass), 0)`

/** Whether the latest commit, or a request that has failed after it, was asynchronous and is not marked as flushed. */
export const isFlushOpenSql: string = `${valueOf('pending')} > greatest(head - 1, ${valueOf('flushed')})`

export const headVariables = `
  head bigint;
  done bigint;
  known text;
  found_id text;
  reason text;
  is_lost bool;`
/** Sets `head`, `done` to the last revision that was trimmed, and `known` to the recorded incarnation. */
export const findHead: string = `
  select id, closed, incarnation, compacted, (${latestSql}),
    exists (select from @.gaps where before > seen and after < seen)
  into found_id, reason, known, done, head, is_lost
  from @.system;
  if pg_is_in_recovery() or reason is not null or found_id is distinct from system_id or seen > head or is_lost then
    perform @.refuse(reason, found_id is distinct from system_id, seen);
  end if;`

/** `admit` and `take_place` are planned with the settings of their caller, `apply`. */
export const commitOrderRoutines: string = `
create sequence if not exists @.pending minvalue 0;
create sequence if not exists @.flushed minvalue 0;
grant select on @.pending, @.flushed to public;

-- The latest revision up to "head" that is known to be durable, as "seen" is. It reads the sequences in the reverse
-- order of their changes.
create function @.durable(head bigint, seen bigint) returns bigint language sql
  return case when head > ${valueOf('pending')} then head else least(head, greatest(seen, ${valueOf('flushed')})) end;

-- Raises "flushed", and sets "pending", unless they are null.
create function @.mark(flushed bigint, pending bigint) returns bigint ${asOwner} as $$
begin
  if not has_table_privilege(${callerSql}, '@.kv', 'update') then
    raise insufficient_privilege;
  end if;
  if flushed > ${valueOf('flushed')} then
    perform pg_advisory_xact_lock(${flushedLock});
    flushed := setval('@.flushed', greatest(flushed, ${valueOf('flushed')}));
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
  if known = @.incarnation() and not needs_turn and cardinality(written_keys) <= ${keyLocksMax} then
    -- The lowest bit tells a write. All requests lock in the same order.
    locks := array(
      select ${keyLock('key')} + max(writes)
      from (select unnest(read_keys), 0 union all select unnest(written_keys), 1) used(key, writes)
      group by key
      order by 1
    );
  end if;
  if locks is null or cardinality(locks) > ${keyLocksMax} then
    ignored := pg_advisory_xact_lock(${commitLock});
    return;
  end if;
  ignored := pg_advisory_xact_lock_shared(${commitLock});
  foreach lock in array locks loop
    ignored := case lock & 1 when 1 then pg_advisory_xact_lock(lock - 1) else pg_advisory_xact_lock_shared(lock) end;
  end loop;
  ${latestSql} into base;
  loop
    begin
      while not pg_try_advisory_xact_lock(${revisionLock('(base + 1)')}) loop
        base := base + 1;
      end loop;
      for nth in 2 .. rounds loop
        if not pg_try_advisory_xact_lock(${revisionLock('(base + nth)')}) then
          base := base + nth;
          raise sqlstate 'CD004';
        end if;
      end loop;
      ${latestSql} into head;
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
      ignored := pg_advisory_xact_lock_shared(${revisionLock('(base - nth)')});
    end loop;
    ${latestSql} into head;
  end if;
  ignored := @.mark(case when head > ${valueOf('pending')} then head end, last);
  return head;
end $$;
`
