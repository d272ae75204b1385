/**
 * Node's SQLite, loaded at its first use. Older versions of Node print a warning when it is loaded, although a member on
 * PostgreSQL never needs it. A user process has no SQLite at all.
 */
import type * as Sqlite from 'node:sqlite'
import { CardumenError } from '../../base/cardumen-error.ts'
import { canStoreInSqlite, nodeNeeded } from '../../os/node-version.ts'

export type DatabaseSync = Sqlite.DatabaseSync

/** @throws CardumenError `engine-failed` on a Node whose SQLite can lose data. */
export function nodeSqlite(): typeof Sqlite {
  const { node } = process.versions
  if (canStoreInSqlite(node)) return process.getBuiltinModule('node:sqlite')
  throw new CardumenError(
    'engine-failed',
    `SQLite, the default engine and the format of backups, needs ${nodeNeeded}; this is Node ${node}.`,
    {
      hint: 'Install a newer Node from https://nodejs.org. Members can also use PostgreSQL: set CARDUMEN_ENGINE to its URL.',
    },
  )
}

export function openDatabase(path: string | URL, options: Sqlite.DatabaseSyncOptions = {}): DatabaseSync {
  return new (nodeSqlite().DatabaseSync)(path, options)
}
