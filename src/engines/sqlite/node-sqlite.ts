/** Node's SQLite, loaded at its first use. A member on PostgreSQL never needs it, and a user process has no SQLite at all. */
import type * as Sqlite from 'node:sqlite'

export type DatabaseSync = Sqlite.DatabaseSync

export function nodeSqlite(): typeof Sqlite {
  return process.getBuiltinModule('node:sqlite')
}

export function openDatabase(path: string | URL, options: Sqlite.DatabaseSyncOptions = {}): DatabaseSync {
  return new (nodeSqlite().DatabaseSync)(path, options)
}
