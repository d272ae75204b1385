/**
 * `FileLock`: a lock shared by all processes of this host that use the same file, and by their threads.
 *
 * The lock is SQLite's exclusive transaction on a small database at that path, to which nothing is ever written. It is
 * therefore based on the operating system's file lock, which is released when its holder dies for any reason. SQLite
 * also separates two holders within one process, which the operating system does not. SQLite's own waiting can starve,
 * so each attempt returns immediately and is repeated after a short pause. There is no queue: the first to try after a
 * release gets the lock.
 *
 * The holder writes its name to a file next to the lock (`<path>.holder`) and clears the file on release. If a new
 * holder finds a name there, the previous one died while holding the lock. Do not open the lock's file in any other
 * way: when a process closes it, the process loses its own locks on it (POSIX).
 */
import { closeSync, constants, ftruncateSync, openSync, readSync, statSync, writeSync } from 'node:fs'
import { resolve } from 'node:path'
import type { DatabaseSync, StatementSync } from 'node:sqlite'
import { isMainThread, threadId } from 'node:worker_threads'
import { setImmediate as immediate, setTimeout as delay } from 'node:timers/promises'
import { CardumenError } from '../../base/cardumen-error.ts'
import { messageOf } from '../../base/thrown.ts'
import { pack, type Packed, type Shareable, type Unpack } from '../sending/shareable.ts'
import { Holdable } from '../waiting/lock-hold.ts'
import {
  type AsyncWaitOptions,
  cancelled,
  checkWaitOptions,
  deadlineOf,
  timedOut,
  type WaitOptions,
} from '../waiting/wait-options.ts'
import { currentProcess } from './current-process.ts'
import { holderOfRemoved } from './removed-lock-file.ts'
import { assertMayBlock } from '../waiting/block.ts'

/** Number of attempts without a pause, since most locks are held only briefly. */
const attemptsAtOnce = 16
/** Later pauses last an eighth of the time waited so far, within these limits. */
const pauseMsMin = 0.25
const pauseMsMax = 8
/** SQLite's error codes for a lock held by another, and for a file that is not a lock. Higher bits give details. */
const code = { busy: 5, corrupt: 11, notDatabase: 26 } as const
const codeBits = 0xff
const noteBytesMax = 256
const forUserOnly = 0o600

/** A lock that unrelated processes of one machine share through the path of a file. */
export class FileLock extends Holdable implements Shareable {
  /** Absolute, so that it names the same file in every thread and process. */
  readonly path: string
  #file: LockFile
  #isHeld = false

  /**
   * Creates the file if it does not exist; its folder must exist.
   * @throws CardumenError `state-unwritable`
   */
  constructor(path: string) {
    super()
    // An absolute path also avoids names with a special meaning in SQLite: an empty one, for example, is a private
    // database.
    this.path = resolve(path)
    this.#file = openLockFile(this.path)
  }

  /** Whether this object holds the lock. */
  get isHeld(): boolean {
    return this.#isHeld
  }

  /**
   * Acquires the lock if it is free. Returns false if it is held, by this object or by another.
   * @throws CardumenError `holder-died` if the last holder died; the lock is then free, and the next attempt can
   * acquire it. `closed` if this object was closed, `state-damaged` if the file is not a lock, `state-unwritable` if
   * the disk is full
   */
  tryAcquire(): boolean {
    if (!this.#file.database.isOpen) throw new CardumenError('closed', `${this.#title} has been closed in this thread.`)
    if (this.#isHeld || !this.#tryBegin()) return false
    const { note, give } = this.#file
    try {
      if (!this.#isOnlyOne()) return false
      const before = note.read()
      if (before === undefined) note.write(ownName())
      else note.clear()
      this.#isHeld = before === undefined
      if (before !== undefined) throw holderDied(this.#title, before)
    } finally {
      if (!this.#isHeld) give.run()
    }
    return true
  }

  /**
   * Acquires the lock, and blocks this thread until it is free.
   * @throws CardumenError `would-block` on a main thread, `timed-out`, `holder-died`, `deadlock` if this object holds
   * the lock
   */
  acquire(options: WaitOptions = {}): void {
    checkWaitOptions(options)
    const deadline = deadlineOf(options)
    assertMayBlock(`acquire() of ${this.#title}`, 'lock.acquireAsync()')
    if (this.#isHeld)
      throw new CardumenError('deadlock', `This thread would wait for ${this.#title}, which it already holds.`)
    const startedMs = performance.now()
    for (let attempts = 1; !this.tryAcquire(); attempts++) {
      const leftMs = deadline - performance.now()
      if (leftMs <= 0) throw this.#timedOut(options)
      Atomics.wait(sleepWord, 0, 0, Math.min(pauseAfter(attempts, startedMs), leftMs))
    }
  }

  /** Like `acquire`, but awaits instead of blocking. @throws CardumenError `timed-out`, `cancelled`, `holder-died` */
  async acquireAsync(options: AsyncWaitOptions = {}): Promise<void> {
    checkWaitOptions(options)
    const deadline = deadlineOf(options)
    const { signal } = options
    const startedMs = performance.now()
    for (let attempts = 1; ; attempts++) {
      if (signal?.aborted === true) throw cancelled(this.#title, signal)
      if (this.tryAcquire()) return
      const leftMs = deadline - performance.now()
      if (leftMs <= 0) throw this.#timedOut(options)
      await pause(Math.min(pauseAfter(attempts, startedMs), leftMs), signal)
    }
  }

  /** @throws CardumenError `not-held`, or `not-owner` if another holds the lock. */
  release(): void {
    if (!this.#isHeld) throw this.#notHeld()
    this.#file.note.clear()
    this.#file.give.run()
    this.#isHeld = false
  }

  /**
   * Releases the lock if it is held, and closes the files. They are not deleted, since other processes may be waiting
   * for them.
   */
  close(): void {
    if (!this.#file.database.isOpen) return
    if (this.#isHeld) this.release()
    closeLockFile(this.#file)
  }

  [Symbol.dispose](): void {
    this.close()
  }

  /** The receiving thread or process gets another object for the same lock. */
  [pack](): Packed {
    return { kind: 'fileLock', state: { path: this.path } }
  }

  get #title(): string {
    return `the lock ${this.path}`
  }

  /**
   * Checks, while this file is locked, that it still has its name, and that no process holds a removed file that had
   * the same name. The second check is repeated only until it has succeeded once.
   */
  #isOnlyOne(): boolean {
    if (inodeOf(this.path) !== this.#file.inode) return false
    if (!this.#file.isNew) return true
    if (holderOfRemoved(this.path) !== undefined) return false
    this.#file.isNew = false
    return true
  }

  #tryBegin(): boolean {
    if (inodeOf(this.path) !== this.#file.inode) this.#reopen()
    try {
      this.#prepare()
      this.#file.take.run()
      return true
    } catch (error) {
      const found = error instanceof Error && 'errcode' in error ? Number(error.errcode) & codeBits : 0
      if (found === code.busy) return false
      if (found === code.notDatabase || found === code.corrupt)
        throw new CardumenError('state-damaged', `${this.path} is not a lock file: ${messageOf(error)}`, {
          cause: error,
        })
      throw new CardumenError('state-unwritable', `${this.path} cannot be locked: ${messageOf(error)}`, {
        cause: error,
      })
    }
  }

  /**
   * Avoids a journal file for each transaction, which would cost many times as much as the lock. Fails while the lock
   * is held.
   */
  #prepare(): void {
    if (this.#file.isPrepared) return
    this.#file.database.exec('PRAGMA journal_mode = MEMORY')
    this.#file.isPrepared = true
  }

  /** Opens the file again after it was removed: other processes lock the file that has its name now. */
  #reopen(): void {
    const removed = this.#file
    this.#file = openLockFile(this.path)
    closeLockFile(removed)
  }

  #timedOut(options: WaitOptions): CardumenError {
    const holder = this.#file.note.read()
    return timedOut(holder === undefined ? this.#title : `${this.#title}, which ${holder} holds`, options)
  }

  #notHeld(): CardumenError {
    if (!this.#file.database.isOpen)
      return new CardumenError('closed', `${this.#title} has been closed in this thread.`)
    const holder = this.#file.note.read()
    return holder === undefined
      ? new CardumenError('not-held', `${this.#title} is not held.`)
      : new CardumenError('not-owner', `${this.#title} is held by ${holder}; only the holder can release it.`)
  }
}

interface LockFile {
  readonly database: DatabaseSync
  readonly take: StatementSync
  readonly give: StatementSync
  readonly note: HolderNote
  readonly inode: bigint | undefined
  isPrepared: boolean
  /** Whether a removed file with the same name may still be locked. */
  isNew: boolean
}

/** @throws CardumenError `state-unwritable` */
function openLockFile(path: string): LockFile {
  let database: DatabaseSync | undefined
  try {
    const sqlite = process.getBuiltinModule('node:sqlite')
    database = new sqlite.DatabaseSync(path, { timeout: 0 })
    return {
      database,
      take: database.prepare('BEGIN EXCLUSIVE'),
      give: database.prepare('ROLLBACK'),
      note: new HolderNote(`${path}.holder`),
      inode: inodeOf(path),
      isPrepared: false,
      isNew: true,
    }
  } catch (cause) {
    database?.close()
    throw new CardumenError('state-unwritable', `${path} cannot be used as a lock: ${messageOf(cause)}`, { cause })
  }
}

function closeLockFile({ database, note }: LockFile): void {
  database.close()
  note.close()
}

function inodeOf(path: string): bigint | undefined {
  return statSync(path, { bigint: true, throwIfNoEntry: false })?.ino
}

/** Recreates a lock from what `pack` returned. */
export const unpackFileLock: Unpack = ({ path }: { readonly path: string }) => new FileLock(path)

/** Used only to sleep: no thread ever notifies it. */
const sleepWord = new Int32Array(new SharedArrayBuffer(Int32Array.BYTES_PER_ELEMENT))

/** Returns a random pause, so that threads that started waiting together do not keep colliding. */
function pauseAfter(attempts: number, startedMs: number): number {
  if (attempts < attemptsAtOnce) return 0
  const eighthMs = (performance.now() - startedMs) / 8
  return Math.min(pauseMsMax, Math.max(pauseMsMin, eighthMs)) * (0.5 + Math.random())
}

async function pause(pauseMs: number, signal: AbortSignal | undefined): Promise<void> {
  if (pauseMs === 0) return immediate()
  // If the signal aborts the delay, the caller's next check of the signal reports it.
  await delay(pauseMs, undefined, signal === undefined ? {} : { signal }).catch(() => undefined)
}

function ownName(): string {
  const { name, pid } = currentProcess()
  return isMainThread ? `${name} (pid ${pid})` : `thread ${threadId} of ${name} (pid ${pid})`
}

function holderDied(title: string, before: string): CardumenError {
  return new CardumenError(
    'holder-died',
    `${before} died while it held ${title}; the data that it protects may be half changed.`,
    {
      hint: 'The lock is free now: check the data that it protects, and then acquire it again.',
    },
  )
}

/**
 * The note that the holder of a file lock writes: its name, for errors of those that wait too long. If a note is left
 * behind, its holder died.
 *
 * Only the holder writes the note. Others may read it at any time and get an incomplete text, which is acceptable since
 * it is only shown to people. The next holder checks whether a note exists, and at that time no one writes.
 */
class HolderNote {
  readonly #path: string
  readonly #descriptor: number
  readonly #bytes = Buffer.alloc(noteBytesMax)

  /** Creates the file if it does not exist. */
  constructor(path: string) {
    this.#path = path
    this.#descriptor = openSync(path, constants.O_RDWR | constants.O_CREAT, forUserOnly)
  }

  read(): string | undefined {
    const length = readSync(this.#descriptor, this.#bytes, 0, noteBytesMax, 0)
    return length === 0 ? undefined : this.#bytes.toString('utf8', 0, length)
  }

  /** @throws CardumenError `state-unwritable` if the disk is full */
  write(text: string): void {
    try {
      writeSync(this.#descriptor, this.#bytes, 0, this.#bytes.write(text), 0)
    } catch (cause) {
      this.clear()
      throw new CardumenError('state-unwritable', `${this.#path} cannot be written: ${String(cause)}`, { cause })
    }
  }

  clear(): void {
    ftruncateSync(this.#descriptor, 0)
  }

  close(): void {
    closeSync(this.#descriptor)
  }
}
