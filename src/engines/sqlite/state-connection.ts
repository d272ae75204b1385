/**
 * A connection to the *state file*, the SQLite database with a system's jobs and other state. Unlike a plain
 * connection, it copes with that file being replaced while it is open.
 *
 * A process that is stopped, for example in a debugger, keeps its locks on the file and would block all the others.
 * They then copy the file and continue in the copy, which is the next *generation* (`generations.ts`). The process that
 * makes the switch announces it by appending a byte to the *alarm* file.
 *
 * So the result of a read or a commit counts only if `isCurrent` is true afterwards. If it is false, call `follow` to
 * open the new generation, and repeat the operation. In this file, the *log* is SQLite's write-ahead log.
 */
import { closeSync, fstatSync, openSync, readSync, statSync } from 'node:fs'
import type { DatabaseSync, StatementSync } from 'node:sqlite'
import { attempt } from '../../base/thrown.ts'
import { errorOf, type Failure } from '../engine-thread.ts'
import { openingTurnMsMax } from './sqlite-bounds.ts'
import { closeWithoutCopying, isFailedSyncMarked, recoverFromFailedSync } from './failed-sync.ts'
import { currentPath, generationOf, removeSuperseded, vetoCopiesBefore } from './generations.ts'
import { openMarks, OuterLocks, removeAbandonedLocks } from './outer-locks.ts'
import { checkLogBelongsTo, isOverwritten } from './overwriting.ts'
import { isRecognised, lastRevisionOf, openForReading, openForWriting, readSystemId } from './sqlite-schema.ts'
import { isBusy } from './sqlite-failure.ts'
import { identityOf, sizeOf, type StateFiles, syncFolder } from './state-files.ts'

type Access = 'read' | 'write'

interface OpenFile {
  readonly database: DatabaseSync
  readonly path: string
  readonly identity: string | undefined
  readonly logIdentity: string
  readonly openedBytes: number
  readonly locks: OuterLocks
}

export class Connection implements Disposable {
  readonly files: StateFiles
  readonly #access: Access
  #file: OpenFile
  readonly #statements = new Map<string, StatementSync>()
  readonly #alarm: number
  readonly #alarmIdentity: string | undefined
  /** The length of the alarm file when no switch was last pending. */
  #settledBytes = 0
  readonly #byte = new Uint8Array(1)
  /** When the state file was last written, as of the last time that its log was in place. */
  #modifiedMs: number | undefined
  #isClosed = false

  /** @throws SQLite's busy error: try again. CardumenError `state-newer`, `state-damaged`, `state-unwritable`. */
  constructor(files: StateFiles, access: Access) {
    this.files = files
    this.#access = access
    this.#file = openCurrent(files, access)
    try {
      this.#alarm = openSync(files.alarm, 'a+', 0o600)
      this.#alarmIdentity = identityOf(this.#alarm)
    } catch (error) {
      closeFile(this.#file, access)
      throw error
    }
  }

  get database(): DatabaseSync {
    return this.#file.database
  }

  get locks(): OuterLocks {
    return this.#file.locks
  }

  /** The real path of the open file. */
  get path(): string {
    return this.#file.path
  }

  /** Prepares each text once per generation. */
  statement(sql: string): StatementSync {
    let statement = this.#statements.get(sql)
    if (statement === undefined) {
      statement = this.database.prepare(sql)
      this.#statements.set(sql, statement)
    }
    return statement
  }

  /** Like `statement`, but each row is a list of its columns, which costs much less than an object. */
  columns(sql: string): StatementSync {
    let statement = this.#statements.get(sql)
    if (statement === undefined) {
      statement = this.statement(sql)
      statement.setReturnArrays(true)
    }
    return statement
  }

  /** Changes whenever another connection has committed, and with the generation. */
  version(): string {
    return `${Number(this.statement('PRAGMA data_version').get()?.['data_version'])} ${this.path}`
  }

  /**
   * Whether the open file is still the current generation. If so, every later generation will contain what this
   * connection has seen, because this vetoes any pending copy that lacks it. It usually costs one system call.
   * @param revision - limits that promise to the keys up to a revision, so that frequent callers do not prevent a
   * switch.
   */
  isCurrent(revision: () => number = everything): boolean {
    if (readSync(this.#alarm, this.#byte, 0, 1, this.#settledBytes) === 0) return true
    const alarmBytes = fstatSync(this.#alarm).size
    const isSettled = vetoCopiesBefore(this.files, revision)
    if (this.#isReplaced()) return false
    if (isSettled) this.#settledBytes = alarmBytes
    return true
  }

  /** Repeats `read` until its result is from the current generation. */
  read<Result>(read: () => Result, revision: () => number): Result {
    for (;;) {
      try {
        const result = read()
        if (this.isCurrent(revision)) return result
      } catch (error) {
        if (!this.isSuperseded()) throw error
      }
      this.follow()
    }
  }

  /** Like `!isCurrent()`, for a caller that has no result to protect. */
  isSuperseded(): boolean {
    return !this.isCurrent(nothing)
  }

  /**
   * Opens the current generation. Returns the last revision of the previous file that it contains.
   * @throws like the constructor, and then keeps the previous file.
   */
  follow(): number {
    if (!this.#hasSuccessor()) throw errorOf(this.loss)
    const next = openCurrent(this.files, this.#access)
    let unused = next
    try {
      const revision = lastRevisionOf(next.database, generationOf(this.path))
      unused = this.#file
      this.#file = next
      this.#statements.clear()
      return revision
    } finally {
      closeFile(unused, this.#access)
    }
  }

  /**
   * Whether the state or its log was deleted, moved away or restored. This process would otherwise continue as a separate system that
   * no other process can find. If the disk does not answer, the file counts as still in place.
   */
  isLost(): boolean {
    try {
      const found = statSync(this.path, { throwIfNoEntry: false })
      // Checked first, since a switch to a copy removes the log too.
      const hasLog = hasOwnLog(this.#file)
      if (this.#isReplaced()) return !this.#hasSuccessor()
      if (found !== undefined && isOverwritten(this.#file.openedBytes, found.size)) return true
      if (hasLog) this.#modifiedMs = found?.mtimeMs
      return !hasLog || !this.#isAlarmInPlace()
    } catch {
      return false
    }
  }

  get loss(): Failure {
    return {
      code: 'state-damaged',
      message: `${this.files.database} was removed or replaced while it was open, or its log was`,
      executed: 'unknown',
      hint: 'Stop the members of a system before you remove its state folder; join again to start a new system.',
    }
  }

  close(): void {
    if (this.#isClosed) return
    this.#isClosed = true
    closeSync(this.#alarm)
    if (this.#access === 'write') attempt(() => this.#saveRemovedLog())
    closeFile(this.#file, this.#access)
  }

  [Symbol.dispose](): void {
    this.close()
  }

  /**
   * Copies a log that was removed, but is still open here, to the state file. That is safe only if no process has
   * changed the state file since.
   */
  #saveRemovedLog(): void {
    if (identityOf(`${this.path}-wal`) !== undefined || this.#isReplaced()) return
    if (modifiedMsOf(this.path) !== this.#modifiedMs) return
    this.database.exec(`PRAGMA busy_timeout = ${openingTurnMsMax}; PRAGMA wal_checkpoint(FULL)`)
  }

  #isReplaced(): boolean {
    return identityOf(this.files.database) !== this.#file.identity
  }

  #hasSuccessor(): boolean {
    return generationOf(currentPath(this.files) ?? '') > generationOf(this.path) && this.#isAlarmInPlace()
  }

  /** A state that was created again or restored has a new alarm file. */
  #isAlarmInPlace(): boolean {
    return identityOf(this.files.alarm) === this.#alarmIdentity
  }
}

const everything = (): number => Number.POSITIVE_INFINITY
const nothing = (): number => 0

/** Starts again if the file was created, restored or superseded meanwhile. */
function openCurrent(files: StateFiles, access: Access): OpenFile {
  for (;;) {
    const path = currentPath(files) ?? files.database
    const identity = identityOf(path)
    const isInPlace = (): boolean => identityOf(path) === identity && (currentPath(files) ?? files.database) === path
    // A process reads only while it also has a connection for writing.
    const locks = new OuterLocks(files.folder, access === 'write' ? identity : undefined)
    let database: DatabaseSync | undefined
    let file: OpenFile | undefined
    try {
      locks.claimPath(path)
      database = access === 'write' ? openForWriting(path) : openForReading(path)
      // The first read opens the log, by its name.
      isRecognised(database, path)
      if (isInPlace()) {
        if (access === 'write' && generationOf(path) > 0) completeSwitch(files, path)
        file = { database, path, identity, logIdentity: logIdentityOf(path), openedBytes: sizeOf(path), locks }
        return file
      }
    } catch (error) {
      if (isInPlace()) throw error
    } finally {
      if (file === undefined) {
        database?.close()
        locks.close()
      }
    }
  }
}

/**
 * On closing, SQLite copies and removes the log if it finds no other user. This prevents that if SQLite may have missed
 * a user, or if the log no longer belongs to this file.
 */
function closeFile(file: OpenFile, access: Access): void {
  const { database, path, identity } = file
  using locks = file.locks
  attempt(() => {
    if (access === 'read' || !database.isOpen || identityOf(path) !== identity) return
    if (!locks.leave() || !hasOwnLog(file) || isOverwritten(file.openedBytes, sizeOf(path)))
      closeWithoutCopying(database, path)
  })
  if (database.isOpen) database.close()
}

function hasOwnLog({ path, logIdentity }: OpenFile): boolean {
  return logIdentityOf(path) === logIdentity
}

function logIdentityOf(path: string): string {
  return `${identityOf(`${path}-wal`)} ${identityOf(`${path}-shm`)}`
}

function modifiedMsOf(path: string): number | undefined {
  return statSync(path, { throwIfNoEntry: false })?.mtimeMs
}

/**
 * Makes a switch of generations durable, and deletes the old files. Every writer does this when it opens the file,
 * since the process that switched may have died before it could.
 */
function completeSwitch(files: StateFiles, path: string): void {
  syncFolder(files.folder)
  removeSuperseded(files, path)
}

export interface OpenState {
  readonly connection: Connection
  readonly systemId: string
}

/**
 * Opens the state file, even while other processes open, close, repair or replace it.
 * @throws SQLite's errors (busy only after `waitMs`); CardumenError `state-in-use`, `state-newer`, `state-damaged`, `state-unwritable`.
 */
export async function openState(files: StateFiles, waitMs: number): Promise<OpenState> {
  removeAbandonedLocks()
  using marks = openMarks(files.folder)
  await marks?.refuseOtherKernels()
  const deadline = performance.now() + waitMs
  for (;;) {
    let connection: Connection | undefined
    try {
      checkLogBelongsTo(currentPath(files) ?? files.database)
      if (isFailedSyncMarked(files)) recoverFromFailedSync(files)
      connection = await connectBetweenCommits(files)
      return { connection, systemId: readSystemId(connection.database) }
    } catch (error) {
      connection?.close()
      if (!isBusy(error) || performance.now() > deadline) throw error
    }
    await new Promise((resolve) => setTimeout(resolve, 1 + Math.random() * 4))
  }
}

/**
 * Opens a connection, if possible while no other process commits. If the others have lost their file locks
 * (`outer-locks.ts`), SQLite rebuilds the index of the log on opening, and none of them may be writing then.
 */
async function connectBetweenCommits(files: StateFiles): Promise<Connection> {
  using locks = new OuterLocks(files.folder, identityOf(files.database))
  const deadline = performance.now() + openingTurnMsMax
  for (const name of ['checkpoint', 'write'] as const)
    while (!locks.tryTake(name) && performance.now() < deadline) await new Promise((resolve) => setTimeout(resolve, 1))
  return new Connection(files, 'write')
}
