/**
 * The locks of a request with runs. A request waits only for those that it must follow.
 *
 * | a request that                                  | holds                                                      |
 * |-------------------------------------------------|------------------------------------------------------------|
 * | commits steps or ends, in queues without limits | a lock for each of its runs                                |
 * | starts or claims runs without limits or groups  | also the *lines' lock*, shared                             |
 * | changes anything else that claims depend on     | the lines' lock, exclusively. It is then *ordered*.        |
 * | writes keys, changes a queue, or has many runs  | the *runs' lock*, exclusively. It is *alone*, and ordered. |
 *
 * Every other request shares the runs' lock, so the settings of queues cannot change under it. It also shares the commit
 * lock and the keys that it requires, so the commit lock excludes all writers of runs.
 *
 * A request begins unordered, and finds out from its surveys (`survey-sql.ts`) whether that is enough. If it shares the
 * lines' lock, it must not wait for the exclusive one, since two such requests would deadlock. It rolls back instead, and
 * begins again as an ordered request.
 *
 * The order of locks is: the runs' lock, the commit lock, keys (`commit-order-sql.ts`), runs, lines, the log, the ticket.
 */
import { commitLock, keyLock, linesLock, runLock, runsLock } from '../system/commit-order-sql.ts'
import { hasRostersSql } from './rosters-sql.ts'
import { lastDrawnSql, stampSql } from './tables-sql.ts'
import { areIdsUnsetSql } from './versions-sql.ts'

export const lockVariables = `
  is_met bool;
  is_alone bool;
  needs_survey bool;
  locked int;
  queued_at timestamptz;
  queued_ms float8;`

/** Sets `is_met` if another request had the lock. */
export const lockRuns: string = `
  is_ordered := true;
  is_met := not pg_try_advisory_xact_lock(${runsLock});
  if is_met then
    ignored := pg_advisory_xact_lock(${runsLock});
  end if;`

/** If the lock is taken, this sets `is_met` and `queued_ms`. */
const awaitLock = (lock: string, mode: '' | '_shared'): string => `
  if not pg_try_advisory_xact_lock${mode}(${lock}) then
    is_met := true;
    queued_at := clock_timestamp();
    ignored := pg_advisory_xact_lock${mode}(${lock});
    queued_ms := 1000 * date_part('epoch', clock_timestamp() - queued_at);
  end if;`

/** All requests lock keys in the same order. */
const shareKeys = `
  ignored := pg_advisory_xact_lock_shared(${commitLock});
  if required_keys is not null then
    perform pg_advisory_xact_lock_shared(lock)
    from unnest(array(select ${keyLock('key')} from unnest(required_keys) key order by 1)) lock;
  end if;`

const mustBeAloneSql = `locked_runs is null or attempt > 0 or ${areIdsUnsetSql}`
/** Nearly every request gets its first locks at once, in this one expression. */
const triesFirstLocksSql = `pg_try_advisory_xact_lock_shared(${runsLock})
  and pg_try_advisory_xact_lock_shared(${commitLock})
  and (
    required_keys is null
    or cardinality(required_keys) = 1 and pg_try_advisory_xact_lock_shared(${keyLock('required_keys[1]')})
  )`

const awaitFirstLocks = `
  if ${mustBeAloneSql} then
    is_alone := true;
    locked_runs := '{}';
    stamp := null;
    ${lockRuns}
    if attempt > 0 then
      ignored := pg_advisory_xact_lock(${commitLock});
    end if;
  else
    ${awaitLock(runsLock, '_shared')}
  end if;
  ${shareKeys}`

/** A client that has seen a later version has read it from another server. */
const isSurveyedSql = `stamp = ${stampSql} and seen_runs[2] <= ${lastDrawnSql}`

/** While there are rosters, every change of the lines must keep them complete. */
const awaitLines = (onOrdered: string): string => `
  if is_alone or expects_order or stamp is null and ${hasRostersSql} then
    ${awaitLock(linesLock, '')}
    is_ordered := true;
    ${onOrdered}
  else
    if shares_lines then
      ${awaitLock(linesLock, '_shared')}
    end if;
    stamp := ${stampSql};
    needs_survey := true;
    if ${hasRostersSql} then
      return;
    end if;
  end if;`

/**
 * Sets `is_ordered`, or else `needs_survey` and its `stamp` unless the client's is still valid. This and `becomeOrdered`
 * return from their routine if the request must begin again.
 */
export const takeFirstLocks = (onOrdered: string): string => `
  if ${mustBeAloneSql} or not (${triesFirstLocksSql}) then
    ${awaitFirstLocks}
  end if;
  foreach locked in array locked_runs loop
    ignored := pg_advisory_xact_lock(${runLock('locked')});
  end loop;
  if (stamp is not null and (not shares_lines or pg_try_advisory_xact_lock_shared(${linesLock})) and ${isSurveyedSql})
    is not true
  then
    ${awaitLines(onOrdered)}
  end if;`

export const becomeOrdered: string = `
  if not shares_lines then
    ${awaitLock(linesLock, '')}
  elsif not pg_try_advisory_xact_lock(${linesLock}) then
    return;
  end if;
  is_ordered := true;`
