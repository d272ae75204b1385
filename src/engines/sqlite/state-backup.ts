/**
 * Backs up a system's state to one file, and restores it.
 *
 * A backup is a snapshot of one moment, taken while members continue to write. A restore replaces the existing state under
 * SQLite's lock of the whole file, so that no member is running or can start meanwhile. The restored state continues with
 * revisions above all that were issued since the backup, so that no fencing token goes backwards.
 */
import { randomBytes } from 'node:crypto'
import { closeSync, existsSync, linkSync, openSync, renameSync, rmSync, statSync } from 'node:fs'
import { dirname, join, resolve } from 'node:path'
import process from 'node:process'
import { pathToFileURL } from 'node:url'
import { CardumenError, isCardumenError } from '../../base/cardumen-error.ts'
import { attempt, messageOf } from '../../base/thrown.ts'
import { errorOf } from '../engine-thread.ts'
import {
  type CopyOptions,
  revisionAfterLoss,
  type Snapshot,
  type SnapshotRow,
  throwIfCopyCancelled,
} from '../engine-snapshot.ts'
import type { Moved } from '../engine-transfer.ts'
import { checkSeal, seal } from './backup-seal.ts'
import { openWaitMsDefault } from './sqlite-bounds.ts'
import { type Connection, openState } from './state-connection.ts'
import { currentPath, generationFiles, generationOf, removeDatabase, removeSuperseded } from './generations.ts'
import { type DatabaseSync, nodeSqlite, openDatabase } from './node-sqlite.ts'
import { openMarks, OuterLocks } from './outer-locks.ts'
import { formatOf, hasRunTables, hasTable, isRecognised, markMoved, movedOf, openDurably } from './sqlite-schema.ts'
import { failureOf, hasCode, isBusy, isDamaged, isDiskFull, isInputOutput, openFailureOf } from './sqlite-failure.ts'
import { replacedPrefix, identityOf, makeStateFolder, stateFiles, type StateFiles, syncFolder } from './state-files.ts'
import { type Counters, countersOf, rowReaderOf, snapshotOf, writeSnapshot } from './state-snapshot.ts'

export interface BackedUp {
  readonly file: string
  readonly sizeBytes: number
  /** The last revision in the backup. */
  readonly revision: number
}

export interface Restored {
  readonly folder: string
  /** The revision from which the system continues. */
  readonly revision: number
  /** Where the previous state is kept; undefined if there was none. */
  readonly replaced: string | undefined
}

export interface BackupOptions extends CopyOptions {
  /** The rows below this prefix keep only their keys. */
  readonly secretPrefix?: string
  /** Adds to the copy before it is checked and gets its name. */
  readonly complete?: (partial: string) => Promise<void>
}

export interface RestoreOptions extends CopyOptions {
  /** The system has issued no revision since the file was written, so none are skipped. */
  readonly isFinal?: boolean
  /**
   * Changes the copy before it becomes the state.
   * @param readReplaced - undefined if there is no state. It throws `state-damaged` if that cannot be read.
   */
  readonly prepare?: (copy: DatabaseSync, readReplaced: Snapshot['get'] | undefined) => Promise<void>
}

/** The state of a folder, which no member can open until this is disposed of. */
export interface LockedState extends Snapshot, Disposable {
  readonly moved: Moved | undefined
  markMoved(moved: Moved): void
}

const pagesAtOnce = 1_024
/** How long to wait for the lock: another command may be reading the state for a moment. */
const lockWaitMs = 2_000
const lockPauseMs = 20
export const anotherBackup = 'Use another file that "cardumen backup" wrote.'

/**
 * Writes the state to a file that must not exist yet.
 * @throws CardumenError `option-invalid` (the file exists or cannot be created), `disk-full`, `cancelled`, and the errors
 * of opening the state.
 */
export async function backUpState(folder: string, file: string, options: BackupOptions = {}): Promise<BackedUp> {
  const files = stateFiles(folder)
  using source = await opened(files)
  return await writeBackup(files.database, file, options, async (partial) => {
    await copy(source.database, partial, options)
    dropDeleted(partial, options)
  })
}

/** Deleted values are still in the log of changes, in the endings of queues, and in unused parts of pages. */
function dropDeleted(path: string, { secretPrefix }: BackupOptions): void {
  using database = openDurably(path)
  database.exec(`PRAGMA journal_mode = DELETE; DELETE FROM changes;
    UPDATE counters SET compacted_revision = revision, compacted_sequence = sequence, log_bytes = 0;
    PRAGMA user_version = ${formatOf(database)}; PRAGMA auto_vacuum = INCREMENTAL`)
  if (secretPrefix !== undefined)
    database.prepare("UPDATE kv SET value = x'' WHERE key GLOB ? || '*'").run(secretPrefix)
  if (hasRunTables(database)) database.exec('DELETE FROM run_endings; DELETE FROM run_followed_queues')
  // A plain VACUUM would need room in the temporary folder.
  const rewritten = partialOf(path)
  try {
    makeFile(rewritten, path)
    database.prepare('VACUUM INTO ?').run(rewritten)
    database.close()
    renameSync(rewritten, path)
  } finally {
    removeDatabase(rewritten)
  }
}

/** Like `backUpState`, for the state of another engine. */
export function backUpSnapshot(snapshot: Snapshot, file: string, options: BackupOptions): Promise<BackedUp> {
  const { secretPrefix } = options
  async function* rows(prefix?: string, after?: string): AsyncGenerator<SnapshotRow, void> {
    for await (const row of snapshot.rows(prefix, after))
      yield secretPrefix !== undefined && row.key.startsWith(secretPrefix) ? { ...row, value: new Uint8Array(0) } : row
  }
  return writeBackup(file, file, options, (partial) => writeSnapshot({ ...snapshot, rows }, partial, options))
}

async function writeBackup(
  from: string,
  file: string,
  options: BackupOptions,
  write: (partial: string) => Promise<void>,
): Promise<BackedUp> {
  const target = resolve(file)
  checkIsFree(file)
  const parent = dirname(target)
  if (!existsSync(parent)) throw new CardumenError('option-invalid', `${parent} does not exist.`)
  const partial = partialOf(target)
  try {
    makeFile(partial, file)
    await write(partial)
    await options.complete?.(partial)
    const { revision } = checked(partial)
    await seal(partial, options)
    // Another command may have written a later state meanwhile.
    checkIsFree(file)
    renameSync(partial, target)
    syncFolder(parent)
    return { file: target, sizeBytes: statSync(target).size, revision }
  } catch (error) {
    throw explained(error, from, file)
  } finally {
    removeDatabase(partial)
  }
}

function checkIsFree(file: string): void {
  if (!existsSync(resolve(file))) return
  const hint = 'Choose another name, or remove that file first.'
  throw new CardumenError('option-invalid', `${file} already exists.`, { hint })
}

/**
 * Compares a backup with its checksum; call it before a restore. False if the file has none.
 * @throws CardumenError `option-invalid`, `state-damaged`, `cancelled`.
 */
export async function verifyBackup(file: string, options: CopyOptions = {}): Promise<boolean> {
  checkIsFile(file)
  try {
    return await checkSeal(file, options)
  } catch (error) {
    throw explained(error, file, file, anotherBackup)
  }
}

/**
 * Replaces the existing state with a backup, or with any other complete copy of a state file. The old state is kept beside it.
 * @throws CardumenError `option-invalid` (the file does not exist), `state-newer` and `state-damaged` (the file),
 * `state-in-use`, `state-unwritable`, `disk-full`, `cancelled`.
 */
export async function restoreState(file: string, folder: string, options: RestoreOptions = {}): Promise<Restored> {
  const files = stateFiles(folder)
  const partial = partialOf(files.database)
  const source = openBackup(file)
  let present: DatabaseSync | undefined
  try {
    makeStateFolder(files)
    present = await lockExisting(files)
    makeFile(partial, files.folder)
    await copy(source, partial, options)
    // The source may be the state file itself.
    source.close()
    const own = checked(partial)
    const least = options.isFinal === true ? own.revision : revisionAfterLoss(own.revision)
    const revision = Math.max(least, revisionOf(present, own.systemId))
    await resetHistory(partial, revision, (copy) => options.prepare?.(copy, readerOf(files, present)))
    const replaced = replaceState(files, present, () => renameSync(partial, files.database))
    return { folder: files.folder, revision, replaced }
  } catch (error) {
    throw explained(error, file, files.folder, anotherBackup)
  } finally {
    for (const database of [source, present]) if (database?.isOpen === true) database.close()
    removeDatabase(partial)
  }
}

/** Checks a backup, and opens it for another engine. @throws CardumenError `option-invalid`, `state-newer`, `state-damaged` */
export function readBackup(file: string): Snapshot & Disposable {
  const database = openBackup(file)
  try {
    database.exec('BEGIN')
    return { ...snapshotOf(database), [Symbol.dispose]: () => database.close() }
  } catch (error) {
    database.close()
    throw explained(error, file, 'the engine', anotherBackup)
  }
}

/** @throws CardumenError `state-in-use`, `state-newer`, `state-damaged` */
export async function lockState(folder: string): Promise<LockedState> {
  const files = stateFiles(folder)
  const database = await lockExisting(files)
  try {
    if (database === undefined || !isState(database, files.database))
      throw new CardumenError('state-damaged', 'it is not a state file')
    return {
      ...snapshotOf(database),
      moved: movedOf(database),
      markMoved(moved) {
        try {
          markMoved(database, moved)
        } catch (error) {
          throw errorOf(failureOf(error, 'unknown'))
        }
      },
      [Symbol.dispose]: () => database.close(),
    }
  } catch (error) {
    database?.close()
    throw explained(error, files.database, 'the engine')
  }
}

/** Renames a file whose system has moved away, so that the folder can take another. Any other file stays. */
export async function setAsideIfMoved(folder: string): Promise<void> {
  const files = stateFiles(folder)
  if (!existsSync(files.database)) return
  using database = await lockExisting(files)
  if (database === undefined || movedOf(database) === undefined) return
  replaceState(files, database, () => rmSync(files.database))
}

export async function lastRevision(folder: string): Promise<number> {
  using connection = await opened(stateFiles(folder))
  return countersOf(connection.database).revision
}

/** The path at which to keep a state that is being replaced. */
export function replacedPath(folder: string): string {
  return join(folder, `${replacedPrefix}${new Date().toISOString().replaceAll(':', '-')}.db`)
}

export async function opened(files: StateFiles): Promise<Connection> {
  try {
    return (await openState(files, openWaitMsDefault)).connection
  } catch (error) {
    throw errorOf(openFailureOf(error, files.database))
  }
}

function isState(database: DatabaseSync, path: string): boolean {
  return movedOf(database) !== undefined || isRecognised(database, path)
}

/**
 * The name has a random part, because in a container a repeated command gets the pid of the command that was killed.
 */
function partialOf(path: string): string {
  return `${path}.${process.pid}-${randomBytes(4).toString('hex')}.partial`
}

/** Creates a file that only this user can access, since the state contains the keys of servers. */
function makeFile(path: string, named: string): void {
  try {
    closeSync(openSync(path, 'wx', 0o600))
  } catch (cause) {
    if (hasCode(cause, 'ENOSPC')) throw cause
    const reason = hasCode(cause, 'ENOENT') ? 'its folder does not exist.' : messageOf(cause)
    throw new CardumenError('option-invalid', `${named} cannot be written: ${reason}`, { cause })
  }
}

/** Copies the whole database as it is at this moment, however long that takes. */
async function copy(source: DatabaseSync, target: string, { onProgress, signal }: CopyOptions): Promise<void> {
  throwIfCopyCancelled(signal)
  source.exec('BEGIN; SELECT * FROM counters')
  await nodeSqlite().backup(source, target, {
    rate: pagesAtOnce,
    progress: ({ totalPages, remainingPages }) => {
      throwIfCopyCancelled(signal)
      onProgress?.(1 - remainingPages / totalPages)
    },
  })
  source.exec('COMMIT')
}

/** Checks the database for damage. Also turns it into a single file, without a log beside it. */
function checked(path: string): Counters {
  using database = openDurably(path)
  database.exec('PRAGMA journal_mode = DELETE')
  return snapshotOf(database)
}

function checkIsFile(file: string): void {
  const found = statSync(file, { throwIfNoEntry: false })
  if (found?.isFile() !== true)
    throw new CardumenError('option-invalid', `${file} ${found === undefined ? 'does not exist' : 'is not a file'}.`)
}

export function openBackup(file: string): DatabaseSync {
  checkIsFile(file)
  // SQLite creates files beside a database that it opens, unless it is told that the database cannot change.
  const isLogged = (statSync(`${file}-wal`, { throwIfNoEntry: false })?.size ?? 0) > 0
  const url = pathToFileURL(resolve(file))
  if (!isLogged) url.searchParams.set('immutable', '1')
  let database: DatabaseSync | undefined
  try {
    database = openDatabase(url, { readOnly: true })
    if (isState(database, file)) return database
    throw new CardumenError('state-damaged', `${file} is empty.`)
  } catch (error) {
    database?.close()
    const failure = openFailureOf(error, file)
    throw errorOf({ ...failure, hint: failure.hint ?? anotherBackup })
  }
}

/**
 * Locks every member out until the result is closed. Undefined if the existing state is too damaged to be used.
 * @throws CardumenError `state-in-use`
 */
export async function lockExisting(files: StateFiles, waitMs: number = lockWaitMs): Promise<DatabaseSync | undefined> {
  using marks = openMarks(files.folder)
  await marks?.refuseOtherKernels()
  const deadline = performance.now() + waitMs
  for (;;) {
    let database: DatabaseSync | undefined
    try {
      using locks = new OuterLocks(files.folder, identityOf(files.database))
      if (!locks.leave()) throw stateInUse(files)
      database = openDurably(files.database)
      // Without a log, the existing state is one file, and closing it later does not touch files of the new one. This ends with
      // ROLLBACK because a COMMIT would write to an empty file, which would then look like a state.
      database.exec('PRAGMA locking_mode = EXCLUSIVE; PRAGMA journal_mode = DELETE; BEGIN EXCLUSIVE; ROLLBACK')
      return database
    } catch (error) {
      database?.close()
      if (isDamaged(error)) return undefined
      if (!isBusy(error) && !isCardumenError(error, 'state-in-use')) throw errorOf(openFailureOf(error, files.database))
    }
    if (performance.now() > deadline) throw stateInUse(files)
    await new Promise((done) => setTimeout(done, lockPauseMs))
  }
}

function stateInUse(files: StateFiles): CardumenError {
  const hint = 'Stop them first: "cardumen down" ends daemons; end the programs that joined on their own yourself.'
  return new CardumenError('state-in-use', `Members are running in ${files.folder}.`, { hint })
}

/** The revision of the existing state if it belongs to the same system, otherwise 0. */
function revisionOf(present: DatabaseSync | undefined, systemId: string): number {
  const counters = present && attempt(() => countersOf(present))
  return counters?.systemId === systemId ? counters.revision : 0
}

function readerOf(files: StateFiles, present: DatabaseSync | undefined): Snapshot['get'] | undefined {
  if (statSync(files.database).size === 0) return undefined
  return (key) => {
    try {
      if (present !== undefined) return rowReaderOf(present)(key)
    } catch (cause) {
      throw new CardumenError('state-damaged', `${files.database} cannot be read: ${messageOf(cause)}`, { cause })
    }
    throw new CardumenError('state-damaged', `${files.database} is damaged.`)
  }
}

/**
 * Removes everything that belonged to members that are gone, and the log of changes. The history restarts here, so a watch
 * from an old revision must list again.
 */
async function resetHistory(
  path: string,
  revision: number,
  prepare: (copy: DatabaseSync) => Promise<void> | undefined,
): Promise<void> {
  using database = openDurably(path)
  await prepare(database)
  database.exec(`BEGIN; DELETE FROM changes; DELETE FROM leases; DELETE FROM kv WHERE lease IS NOT NULL;
      UPDATE counters SET revision = ${revision}, compacted_revision = ${revision}, compacted_sequence = sequence, log_bytes = 0;
      DROP TABLE IF EXISTS moved; PRAGMA user_version = ${formatOf(database)}; COMMIT`)
  // A state keeps its contents in files.
  if (hasTable(database, 'contents')) database.exec('DROP TABLE contents; DROP TABLE IF EXISTS content_blocks; VACUUM')
}

/** Uses a hard link, so that a member that starts at this moment finds either the old state or the new one. */
function keepExisting(files: StateFiles, present: DatabaseSync | undefined): string | undefined {
  if (statSync(files.database).size === 0) return undefined
  const path = replacedPath(files.folder)
  const existing = currentPath(files) ?? files.database
  linkSync(existing, path)
  // Only a damaged state still has a log, which SQLite would otherwise apply to the new state.
  if (present === undefined && existsSync(`${existing}-wal`)) renameSync(`${existing}-wal`, `${path}-wal`)
  return path
}

/**
 * Leaves nothing of the old state's generations: no log that SQLite would apply, and no way for a stopped process to follow.
 * Returns where the old state is kept.
 */
function replaceState(files: StateFiles, present: DatabaseSync | undefined, replace: () => void): string | undefined {
  const kept = keepExisting(files, present)
  const existing = currentPath(files) ?? files.database
  if (generationOf(existing) > 0) removeSuperseded(files, existing)
  const generations = generationFiles(files)
  rmSync(files.alarm, { force: true })
  // Windows does not replace an open file. So the replacement also fails if a member opens the file after the lock is
  // released.
  const isWindows = process.platform === 'win32'
  if (isWindows) present?.close()
  try {
    replace()
  } catch (error) {
    if (!isWindows || !['EPERM', 'EBUSY'].some((code) => hasCode(error, code))) throw error
    if (kept !== undefined && present !== undefined) rmSync(kept, { force: true })
    throw stateInUse(files)
  }
  syncFolder(files.folder)
  for (const path of generations) rmSync(path, { force: true })
  return kept
}

export function explained(error: unknown, from: string, to: string, hintOfDamage?: string): unknown {
  if (isDiskFull(error) || hasCode(error, 'ENOSPC')) {
    const hint = 'Free some space there, or choose another location.'
    return new CardumenError('disk-full', `The disk has no room for a copy of the state in ${to}.`, { hint })
  }
  if (isInputOutput(error)) {
    const hint = 'Check whether a disk quota is used up. If not, check the disk ("dmesg" shows its errors).'
    return new CardumenError('disk-failed', `The disk could not copy the state to ${to}.`, { cause: error, hint })
  }
  if (!isDamaged(error) && !isCardumenError(error, 'state-damaged')) return error
  const message = `${from} is damaged: ${messageOf(error)}`
  return errorOf({ code: 'state-damaged', message, executed: 'no', hint: hintOfDamage })
}
