/**
 * A short log of what the latest commits have changed in the runs, kept in the SQLite table `run_news`. A process may
 * wait for thousands of runs at once, for example for their results. After a commit it reads this log, and checks only
 * the waits that may be affected (`sqlite-run-waits.ts`).
 *
 * A *topic* is something that can be waited for, such as the end of one run. Each commit adds one row with the hashes
 * of its topics. If two topics have the same hash, that only causes a needless check.
 */
import type { Subject } from '../../../platform/run-store.ts'
import { hashOf } from '../../key-hash.ts'
import type { Queries } from './run-queries.ts'

const commitsKept = 256
const trimmedAtOnce = 64

const sql = {
  append: 'INSERT INTO run_news (topics) VALUES (?)',
  trim: 'DELETE FROM run_news WHERE sequence <= ?',
  last: 'SELECT max(sequence) FROM run_news',
  after: 'SELECT sequence, topics FROM run_news WHERE sequence > ? ORDER BY sequence',
}

/**
 * The name of the *bell* (a file that is watched for notifications) for the deadlines of runs. They have their own,
 * because workers always wait for deadlines and must not be woken by every other commit.
 */
export const deadlineBell = 'deadlines'
export const deadlineTopic: number = topicOf('deadline')

export function topicOf(kind: Subject['kind'] | 'removal', name = '', part = ''): number {
  return hashOf(`${kind} ${name} ${part}`)
}

export function appendNews(queries: Queries, topics: ReadonlySet<number>): void {
  const sequence = queries.insert(sql.append, [...topics].join())
  if (sequence % trimmedAtOnce === 0) queries.run(sql.trim, sequence - commitsKept)
}

export function lastNews(queries: Queries): number {
  return queries.value<number>(sql.last) ?? 0
}

/** `topics` is undefined if some of the news is no longer kept. */
export function newsAfter(
  queries: Queries,
  sequence: number,
): { readonly last: number; readonly topics: ReadonlySet<number> | undefined } {
  const rows = queries.rows<[number, string]>(sql.after, sequence)
  const last = rows.at(-1)?.[0] ?? sequence
  const isComplete = last - sequence === rows.length
  return { last, topics: isComplete ? new Set(rows.flatMap(([, topics]) => topics.split(',').map(Number))) : undefined }
}
