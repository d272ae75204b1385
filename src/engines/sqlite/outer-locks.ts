/**
 * Repeats SQLite's locks on empty files outside the state folder.
 *
 * A process that closes any handle of a file loses its POSIX locks on it, and is not told. A program that archives its
 * data folder does just that. Another process would then write at the same time, or take itself for the last user and
 * remove the log. These locks are out of such a program's way. They are SQLite databases, since Node has no other file locks.
 *
 * These locks only supplement SQLite's own. So they are skipped where they cannot be created.
 */
import {
  accessSync,
  constants,
  lstatSync,
  mkdirSync,
  readdirSync,
  readlinkSync,
  symlinkSync,
  unlinkSync,
} from 'node:fs'
import { dirname, join } from 'node:path'
import type { StatementSync } from 'node:sqlite'
import { CardumenError } from '../../base/cardumen-error.ts'
import { attempt } from '../../base/thrown.ts'
import { type DatabaseSync, openDatabase } from './node-sqlite.ts'
import { isBusy, unlessBusy } from './sqlite-failure.ts'
import { identityOf } from './state-folder.ts'

/** Every writing connection shares `presence`. It is removed last, so that its holders all have the same other files. */
const lockNames = ['write', 'checkpoint', 'presence'] as const
type LockName = (typeof lockNames)[number]
export type ExclusiveLock = Exclude<LockName, 'presence'>
/** A symbolic link beside the locks, to the path by which the state file is in use. */
const pathLink = 'path'

export class OuterLocks implements Disposable {
  readonly #stateIdentity: string | undefined
  readonly #locks = new Map<LockName, DatabaseSync>()
  /** By the lock's name and the text. Parsing would cost more than locking. */
  readonly #statements = new Map<string, StatementSync>()
  #stem = ''
  #identity: string | undefined

  /** @throws SQLite's busy error while the last user closes the state file. */
  constructor(stateIdentity: string | undefined) {
    this.#stateIdentity = stateIdentity
    this.#open()
  }

  /** @throws CardumenError `state-in-use` if the file is in use by a hard link in another folder, which has its own log. */
  claimPath(path: string): void {
    if (this.#identity === undefined) return
    const link = this.#stem + pathLink
    if (isStale(link, this.#stateIdentity)) attempt(() => unlinkSync(link))
    if (attempt(() => readlinkSync(link)) === undefined) attempt(() => symlinkSync(path, link))
    const claimed = attempt(() => readlinkSync(link))
    if (claimed === undefined || isStale(link, this.#stateIdentity)) return
    // One folder may be mounted in two places.
    if (identityOf(dirname(claimed)) === identityOf(dirname(path))) return
    throw new CardumenError('state-in-use', `${path} is a hard link of ${claimed}, which is open or was not closed.`, {
      hint: 'Use that folder. To copy a system, use "cardumen backup" and "cardumen restore".',
    })
  }

  tryTake(name: ExclusiveLock): boolean {
    return this.#tryBegin(name, 'BEGIN IMMEDIATE')
  }

  release(name: LockName): void {
    if (this.#locks.get(name)?.isTransaction === true) this.#run(name, 'ROLLBACK')
  }

  /** Undefined if another connection has one of the locks. */
  holding<Result>(names: readonly ExclusiveLock[], use: () => Result): Result | undefined {
    try {
      return names.every((name) => this.tryTake(name)) ? use() : undefined
    } finally {
      for (const name of names) this.release(name)
    }
  }

  /**
   * Stops counting as a user of the state file. True if no other user is left; none can then open it until these locks
   * are closed.
   */
  leave(): boolean {
    this.release('presence')
    return this.#tryBegin('presence', 'BEGIN EXCLUSIVE')
  }

  /** Creates the files again if a cleaner of temporary folders has removed them. */
  refresh(): void {
    if (this.#isInPlace()) return
    this.#closeFiles()
    unlessBusy(() => this.#open())
  }

  close(): void {
    if (this.leave() && this.#isInPlace())
      for (const name of [pathLink, ...lockNames]) attempt(() => unlinkSync(this.#stem + name))
    this.#closeFiles()
  }

  [Symbol.dispose](): void {
    this.close()
  }

  #open(): void {
    const folder = lockFolder()
    if (folder === undefined || this.#stateIdentity === undefined) return
    this.#stem = join(folder, `${this.#stateIdentity}.`)
    try {
      do {
        this.#closeFiles()
        // Undefined if the file is new, which takes a second round.
        this.#identity = identityOf(`${this.#stem}presence`)
        this.#openFile('presence').exec('BEGIN; SELECT * FROM sqlite_schema')
      } while (!this.#isInPlace())
      this.#openFile('write')
      this.#openFile('checkpoint')
    } catch (error) {
      this.#closeFiles()
      if (isBusy(error)) throw error
    }
  }

  #openFile(name: LockName): DatabaseSync {
    const lock = openDatabase(this.#stem + name, { timeout: 0 })
    this.#locks.set(name, lock)
    lock.exec('PRAGMA journal_mode = MEMORY')
    return lock
  }

  #closeFiles(): void {
    for (const lock of this.#locks.values()) lock.close()
    this.#locks.clear()
    this.#statements.clear()
    this.#identity = undefined
  }

  #isInPlace(): boolean {
    return this.#identity !== undefined && attempt(() => identityOf(`${this.#stem}presence`)) === this.#identity
  }

  #run(name: LockName, sql: string): void {
    const id = name + sql
    const statement = this.#statements.get(id) ?? this.#locks.get(name)?.prepare(sql)
    if (statement === undefined) return
    this.#statements.set(id, statement)
    statement.run()
  }

  #tryBegin(name: LockName, sql: string): boolean {
    try {
      this.#run(name, sql)
      return true
    } catch (error) {
      return !isBusy(error)
    }
  }
}

/** Removes what killed processes have left for state files that are gone. The next user of a file takes over its locks. */
export function removeAbandonedLocks(): void {
  const folder = lockFolder()
  if (folder === undefined) return
  for (const name of attempt(() => readdirSync(folder)) ?? []) {
    const [identity, ending] = name.split('.')
    if (ending === pathLink && isStale(join(folder, name), identity)) attempt(() => new OuterLocks(identity).close())
  }
}

/** Whether the link exists, but no longer leads to that file. */
function isStale(link: string, identity: string | undefined): boolean {
  const path = attempt(() => readlinkSync(link))
  return path !== undefined && attempt(() => identityOf(path)) !== identity
}

/**
 * Ignores TMPDIR, on which processes may disagree. Windows needs no outer locks, since its locks belong to a handle.
 */
function lockFolder(): string | undefined {
  const user = process.geteuid?.()
  if (user === undefined) return undefined
  return ['/dev/shm', '/tmp']
    .map((parent) => join(parent, `cardumen-locks-${user}`))
    .find((folder) => {
      attempt(() => mkdirSync(folder, { mode: 0o700 }))
      const found = attempt(() => {
        accessSync(folder, constants.W_OK)
        return lstatSync(folder)
      })
      return found?.isDirectory() === true && found.uid === user && (found.mode & 0o077) === 0
    })
}
