/** Reads a state file or a backup as a snapshot, and writes a snapshot as a new state file. */
import { CardumenError } from '../../base/cardumen-error.ts'
import type { RunSnapshot } from '../../platform/run-snapshot.ts'
import { batchesOf, type CopyOptions, type Snapshot, type SnapshotRow, withRuns } from '../engine-snapshot.ts'
import type { DatabaseSync } from './node-sqlite.ts'
import { runSnapshotOf } from './runs/sqlite-run-snapshot.ts'
import { createTables, formatOf, hasRunTables, openDurably } from './sqlite-schema.ts'

export type Counters = Pick<Snapshot, 'systemId' | 'revision'>

const lastingRows = 'SELECT key, value, revision, created_revision AS createdRevision FROM kv WHERE lease IS NULL'

export function countersOf(database: DatabaseSync): Counters {
  return database.prepare('SELECT system_id AS systemId, revision FROM counters').get() as unknown as Counters
}

export function rowReaderOf(database: DatabaseSync): (key: string) => SnapshotRow | undefined {
  const row = database.prepare(`${lastingRows} AND key = ?`)
  return (key) => row.get(key) as SnapshotRow | undefined
}

/** Checks the whole file first. It must not change while the snapshot is in use. @throws CardumenError `state-damaged` */
export function snapshotOf(database: DatabaseSync): Snapshot {
  const found = database.prepare('PRAGMA quick_check(1)').get()?.['quick_check']
  if (found !== 'ok') throw new CardumenError('state-damaged', String(found))
  return uncheckedSnapshotOf(database)
}

export function uncheckedSnapshotOf(database: DatabaseSync): Snapshot {
  const runs = runsOf(database)
  return runs === undefined ? rowsOf(database) : withRuns(rowsOf(database), runs)
}

export function runsOf(database: DatabaseSync): RunSnapshot | undefined {
  return hasRunTables(database) ? runSnapshotOf(database) : undefined
}

/** A snapshot without the run store. */
export function rowsOf(database: DatabaseSync): Snapshot {
  return {
    ...countersOf(database),
    format: formatOf(database),
    rowCount: Number(database.prepare('SELECT count(*) AS count FROM kv WHERE lease IS NULL').get()?.['count']),
    *rows(prefix = '', after) {
      // No character of UTF-8 has the byte 0xff.
      const rows = database.prepare(`${lastingRows} AND key >= ?2 AND key < ?1 || x'ff' ORDER BY key`)
      yield* rows.iterate(prefix, after === undefined ? prefix : `${after}\0`) as unknown as Iterable<SnapshotRow>
    },
    get: rowReaderOf(database),
  }
}

/** @param path - an empty file. */
export async function writeSnapshot(snapshot: Snapshot, path: string, options: CopyOptions): Promise<void> {
  using database = openDurably(path)
  database.exec('PRAGMA auto_vacuum = INCREMENTAL; PRAGMA synchronous = FULL; BEGIN')
  createTables(database, snapshot.systemId, snapshot.revision, snapshot.format)
  // Node binds some empty arrays as NULL.
  const insert = database.prepare("INSERT INTO kv VALUES (?, coalesce(?, x''), ?, ?, NULL)")
  for await (const batch of batchesOf(snapshot, options))
    for (const { key, value, revision, createdRevision } of batch) insert.run(key, value, revision, createdRevision)
  database.exec('COMMIT')
}
