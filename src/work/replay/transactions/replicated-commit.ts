/**
 * Commits the transaction of a `step.transaction`, and finds out whether the synchronous standbys of the program's
 * database have it. If they do not, a failover could lose writes that the run's journal records as done.
 *
 * PostgreSQL commits locally and then waits for them. If that wait is cancelled, the commit still succeeds, with only a
 * warning. A library that passes warnings on lets us know for certain. With the others, the server is asked afterwards.
 */
import { qualified } from '../../../platform/catalog-sql.ts'
import { listenToNotices, type Query, queryOf, type TextRow, type Transact } from '../../../platform/sql-libraries.ts'
import { missingStandbys } from '../../../platform/synchronous-standbys.ts'

/** For the last statement of a transaction. Whatever the role or the body has set, the commit then waits, and may warn. */
export const commitColumns = `current_setting('synchronous_standby_names') as standbys,
  case when current_setting('synchronous_commit') = any(array['off', 'local']) then set_config('synchronous_commit', 'on', true) end as waits,
  case when current_setting('client_min_messages') = 'error' then set_config('client_min_messages', 'warning', true) end as warns,
  case when current_setting('synchronous_standby_names') <> '' then pg_current_wal_insert_lsn()::text end as lsn`

interface Written<Result> {
  readonly result: Result
  /** Has the columns of `commitColumns`. */
  readonly row: TextRow
}

interface Committed<Result> extends Written<Result> {
  /** The server has no synchronous standby, or it has waited for them undisturbed. */
  readonly isConfirmed: boolean
  /** Whether the client library passes warnings on, so that we would have seen one. */
  readonly isHeard: boolean
}

/** Sends our own statements through the program's database or transaction, whatever its `search_path`. */
export function ownQueryOf(handle: object): Query {
  const query = queryOf(handle) as Query
  return (sql, values) => query(qualified(sql), values)
}

/** @param work - must write or lock a row, since other commits do not wait. */
export async function commit<Result>(
  transact: Transact,
  work: (query: Query, transaction: object) => Promise<Written<Result>>,
): Promise<Committed<Result>> {
  let stopListening: (() => void) | undefined
  let wasCancelled = false
  try {
    const written = await transact(async (transaction) => {
      const done = await work(ownQueryOf(transaction), transaction)
      stopListening = listenToNotices(transaction, ({ routine }) => {
        // The text is translated, and the SQLSTATE is that of any warning.
        wasCancelled ||= routine === 'SyncRepWaitForLSN'
      })
      return done
    })
    const isHeard = stopListening !== undefined
    return { ...written, isHeard, isConfirmed: written.row['standbys'] === '' || (isHeard && !wasCancelled) }
  } finally {
    stopListening?.()
  }
}

/**
 * Whether the standbys have all that was committed before `row` was read. Only a role with `pg_read_all_stats` sees their
 * positions. For any other, a standby counts if it is connected.
 * @param isThere - a condition in SQL that holds unless a failover has lost the commit, since another server may answer.
 */
export async function isReplicated(query: Query, row: TextRow, isThere: string): Promise<boolean> {
  const [now] = await query(
    `select current_setting('synchronous_standby_names') as standbys, array_to_json(array(
       select coalesce(application_name, '') from pg_stat_replication where state is null or $1::text::pg_lsn <=
         case when current_setting('synchronous_commit') = 'remote_write' then write_lsn else flush_lsn end))::text as names
     where ${isThere}`,
    [row['lsn'] as string],
  )
  if (now === undefined) return false
  return missingStandbys(now['standbys'] as string, JSON.parse(now['names'] as string) as string[]) === 0
}
