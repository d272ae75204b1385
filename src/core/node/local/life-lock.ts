/**
 * A lock that a process holds for as long as it lives, where no `/proc` tells it from a later one with its number.
 *
 * The operating system frees the lock however the process ends, and no lock survives a boot. Node has no call for file
 * locks, so it is SQLite's lock on an empty database. It stores nothing, so any Node's SQLite will do.
 */
import process from 'node:process'

const busyCode = 5
/** Another process may be probing a file that an earlier owner of this number has left. */
const waitMsMax = 5_000

/** Returns the function that releases it. The lock is lost if that function is collected. */
export function holdLifeLock(path: string, waitMs: number = waitMsMax): () => void {
  const { DatabaseSync } = process.getBuiltinModule('node:sqlite')
  const database = new DatabaseSync(path, { timeout: waitMs })
  database.exec('PRAGMA journal_mode = MEMORY; BEGIN EXCLUSIVE')
  return () => database.close()
}

/** Undefined if the file is missing or cannot be read. */
export function isLifeLockHeld(path: string): boolean | undefined {
  try {
    const { DatabaseSync } = process.getBuiltinModule('node:sqlite')
    using database = new DatabaseSync(path, { readOnly: true, timeout: 0 })
    database.exec('PRAGMA schema_version')
    return false
  } catch (error) {
    return (error as { readonly errcode?: number }).errcode === busyCode ? true : undefined
  }
}
