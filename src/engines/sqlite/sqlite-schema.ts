/**
 * The tables of the state file, and how it is opened.
 *
 * `kv` holds the current entries, `changes` the recent changes (for watches), `leases` the holder and expiry of each lease,
 * and `counters` a single row with the revision and the bounds of the log, to which `topic-table.ts` adds a column.
 * `compaction.ts` adds a table of its own.
 * `changes.sequence` has no gaps, so that a watch can find its position. The format version is SQLite's own `user_version`.
 * Nothing is written to a file before it was recognised as a state file, or as empty.
 */
import { randomBytes } from 'node:crypto'
import { chmodSync } from 'node:fs'
import { CardumenError, isCardumenError } from '../../base/cardumen-error.ts'
import { firstFormat, systemFormat } from '../system-format.ts'
import { isPostgresAddress } from '../engine-address.ts'
import { errorOf } from '../engine-thread.ts'
import type { Moved } from '../engine-transfer.ts'
import { type DatabaseSync, openDatabase } from './node-sqlite.ts'
import { lockWaitMsMax } from './sqlite-bounds.ts'
import { runTables } from './runs/run-schema.ts'
import { runViews } from './runs/operator-views.ts'
import { failureOf } from './sqlite-failure.ts'

/** SQLite's `application_id`: "Cdmn". */
const applicationId = 0x43_64_6d_6e
/** The version of a file whose system has moved to another engine. No release supports it, so older ones refuse the file too. */
const movedVersion = 1_000_000

const tables = `
  CREATE TABLE kv (
    key TEXT PRIMARY KEY, value BLOB NOT NULL, revision INTEGER NOT NULL, created_revision INTEGER NOT NULL, lease TEXT
  ) WITHOUT ROWID;
  CREATE INDEX kv_by_lease ON kv (lease) WHERE lease IS NOT NULL;
  CREATE TABLE changes (
    sequence INTEGER PRIMARY KEY, revision INTEGER NOT NULL, size INTEGER NOT NULL, key TEXT NOT NULL, lease TEXT, value BLOB
  );
  CREATE TABLE leases (
    id TEXT PRIMARY KEY, ttl_ms REAL NOT NULL, expires_ms REAL NOT NULL,
    pid INTEGER NOT NULL, start_time TEXT NOT NULL, pid_namespace TEXT NOT NULL, boot_id TEXT NOT NULL,
    life_handle INTEGER NOT NULL
  ) WITHOUT ROWID;
  CREATE TABLE counters (
    system_id TEXT NOT NULL, revision INTEGER NOT NULL, sequence INTEGER NOT NULL,
    compacted_revision INTEGER NOT NULL, compacted_sequence INTEGER NOT NULL, log_bytes INTEGER NOT NULL
  );`

/**
 * Opens a database whose syncs reach the drive. On macOS, SQLite by default leaves the data in the drive's cache, where a
 * power cut loses it. Use it for every connection that writes.
 */
export function openDurably(path: string): DatabaseSync {
  const database = openDatabase(path, { timeout: 0 })
  try {
    database.exec('PRAGMA fullfsync = ON; PRAGMA checkpoint_fullfsync = ON')
    return database
  } catch (error) {
    database.close()
    throw error
  }
}

/**
 * Opens the file for writing and creates missing tables. Several processes may do so at once.
 * @throws SQLite's busy error: try again. CardumenError `state-newer`, `state-damaged`.
 */
export function openForWriting(path: string): DatabaseSync {
  const database = openDurably(path)
  try {
    if (isRecognised(database, path)) ensureLogFile(database, path)
    else create(database, path)
    database.exec('PRAGMA synchronous = FULL; PRAGMA wal_autocheckpoint = 0; PRAGMA cache_size = -4000')
    // A statement that writes many rows keeps the old pages until it ends. They would otherwise go to a temporary file.
    database.exec('PRAGMA temp_store = MEMORY')
    // Overwrites deleted rows in the pages that are written anyway.
    database.exec('PRAGMA secure_delete = FAST')
    return database
  } catch (error) {
    database.close()
    throw error
  }
}

/** An older file lacks some of the views, or counts the demand in another way. @throws CardumenError `state-newer`, `state-damaged`, `disk-full`. */
export function updateViews(path: string): void {
  try {
    using database = openDatabase(path, { timeout: lockWaitMsMax })
    if (isRecognised(database, path) && hasRunTables(database))
      database.exec(`BEGIN IMMEDIATE; DROP VIEW IF EXISTS work_demand; ${runViews} COMMIT`)
  } catch (error) {
    throw isCardumenError(error) ? error : errorOf(failureOf(error, 'no'))
  }
}

export function openForReading(path: string): DatabaseSync {
  return openDatabase(path, { readOnly: true, timeout: 0 })
}

export function hasTable(database: DatabaseSync, name: string): boolean {
  return database.prepare('SELECT 1 FROM sqlite_schema WHERE name = ?').get(name) !== undefined
}

/** False for a state in the first format. */
export function hasRunTables(database: DatabaseSync): boolean {
  return hasTable(database, 'runs')
}

/** The format of the stored system. The file itself may have a higher version, which keeps members out. */
export function formatOf(database: DatabaseSync): number {
  if (!hasRunTables(database)) return firstFormat
  const version = numberOf(database, 'PRAGMA user_version')
  if (version !== movedVersion) return version
  // The table has this column from the third format on.
  return Number(database.prepare('SELECT * FROM moved').get()?.['format'] ?? firstFormat + 1)
}

export function readSystemId(database: DatabaseSync): string {
  return String(database.prepare('SELECT system_id FROM counters').get()?.['system_id'])
}

/**
 * False if the file is empty.
 * @throws CardumenError `state-newer`, `state-damaged`; `state-in-use` if its system has moved.
 */
export function isRecognised(database: DatabaseSync, path: string): boolean {
  const found = identify(database)
  if (found.application === applicationId) {
    if (found.version <= systemFormat) return true
    const moved = movedOf(database)
    if (moved !== undefined) throw movedAway(path, moved)
    const text = `${path} has format ${found.version}; this version of cardumen supports formats up to ${systemFormat}`
    throw new CardumenError('state-newer', text, { hint: 'Upgrade cardumen, or choose another state folder.' })
  }
  if (found.application !== 0 || found.version !== 0 || found.objects !== 0) {
    throw new CardumenError('state-damaged', `${path} is a database of another program`)
  }
  return false
}

/** Reads all three in one transaction, since another process may be creating the tables at the same time. */
function identify(database: DatabaseSync): { application: number; version: number; objects: number } {
  const outer = database.isTransaction
  if (!outer) database.exec('BEGIN')
  try {
    return {
      application: numberOf(database, 'PRAGMA application_id'),
      version: numberOf(database, 'PRAGMA user_version'),
      objects: numberOf(database, 'SELECT count(*) FROM sqlite_schema'),
    }
  } finally {
    // SQLite ends the transaction itself after some errors, as on a full disk.
    if (!outer && database.isTransaction) database.exec('COMMIT')
  }
}

/** Turns on the log. A copy made by other means (`VACUUM INTO`) has none, and readers and writers would block each other. */
function ensureLogFile(database: DatabaseSync, path: string): void {
  const mode = (sql: string): unknown => database.prepare(sql).get()?.['journal_mode']
  if (mode('PRAGMA journal_mode') === 'wal') return
  // SQLite gives the files beside this one the same permissions.
  chmodSync(path, 0o600)
  if (mode('PRAGMA journal_mode = WAL') === 'wal') return
  throw new CardumenError('state-unwritable', `${path} is on a file system that does not support shared memory`, {
    hint: 'Choose a state folder on a local disk with --home or CARDUMEN_HOME.',
  })
}

function create(database: DatabaseSync, path: string): void {
  database.exec('PRAGMA auto_vacuum = INCREMENTAL')
  ensureLogFile(database, path)
  database.exec('PRAGMA synchronous = FULL; BEGIN IMMEDIATE')
  try {
    // Another process may have created them first.
    if (!isRecognised(database, path)) createTables(database, randomBytes(16).toString('hex'), 0)
    database.exec('COMMIT')
  } catch (error) {
    if (database.isTransaction) database.exec('ROLLBACK')
    throw error
  }
}

/** @param format - an earlier one for the backup of a system that is not converted, which its own release must be able to restore. */
export function createTables(
  database: DatabaseSync,
  systemId: string,
  revision: number,
  format: number = systemFormat,
): void {
  database.exec(tables)
  if (format > firstFormat) database.exec(runTables)
  database.prepare('INSERT INTO counters VALUES (?, ?, 0, ?, 0, 0)').run(systemId, revision, revision)
  database.exec(`PRAGMA application_id = ${applicationId}; PRAGMA user_version = ${format}`)
}

/** Records in a copy with which revision the copied generation ends, and returns that revision. */
export function recordSwitch(copy: DatabaseSync, generation: number): number {
  copy.exec(`BEGIN; CREATE TABLE IF NOT EXISTS generations (generation INTEGER PRIMARY KEY, revision INTEGER NOT NULL);
    INSERT OR REPLACE INTO generations SELECT ${generation}, revision FROM counters; COMMIT`)
  return lastRevisionOf(copy, generation)
}

export function lastRevisionOf(database: DatabaseSync, generation: number): number {
  return numberOf(database, `SELECT revision FROM generations WHERE generation = ${generation}`)
}

export function movedOf(database: DatabaseSync): Moved | undefined {
  const { application, version } = identify(database)
  if (application !== applicationId || version !== movedVersion) return undefined
  return database.prepare('SELECT address, transfer FROM moved').get() as Moved | undefined
}

/** Closes the file to all members, durably. Its rows remain, so it can still serve as a backup. */
export function markMoved(database: DatabaseSync, { address, transfer }: Moved): void {
  database.exec(`PRAGMA synchronous = EXTRA; BEGIN;
    CREATE TABLE moved (address TEXT NOT NULL, transfer TEXT NOT NULL, format INTEGER NOT NULL)`)
  database.prepare('INSERT INTO moved VALUES (?, ?, ?)').run(address, transfer, formatOf(database))
  database.exec(`PRAGMA user_version = ${movedVersion}; COMMIT`)
}

export function movedAway(path: string, { address }: Moved): CardumenError {
  const use = isPostgresAddress(address) ? 'Set CARDUMEN_ENGINE to its URL. ' : ''
  return new CardumenError('state-in-use', `The system of ${path} has moved to ${address}.`, {
    hint: `${use}If the move was interrupted, repeat "cardumen migrate --to ${address}". If that engine is lost, restore a backup, or this file.`,
  })
}

function numberOf(database: DatabaseSync, sql: string): number {
  return Number(Object.values(database.prepare(sql).get() ?? {})[0])
}
