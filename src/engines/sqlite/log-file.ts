/**
 * Keeps SQLite's write-ahead log file from growing without limit and from filling the disk.
 *
 * When the log is long after a commit, it is copied to the state file, and the next writer starts it from the beginning.
 * SQLite can do this automatically, but then hides errors. The log needs more help when readers block the copy for a long
 * time, or when the disk is full.
 */
import { statSync, truncateSync } from 'node:fs'
import type { StatementSync } from 'node:sqlite'
import { monotonicMs } from '../monotonic.ts'
import { emptyingPauseMs, walBytesMax, walPagesCopied } from './bounds.ts'
import { DatabaseSync } from './node-sqlite.ts'

/** Header sizes of the file and of each frame in it; see https://sqlite.org/fileformat2.html#the_write_ahead_log */
const fileHeaderBytes = 32
const frameHeaderBytes = 24

export class LogFile {
  readonly #database: DatabaseSync
  readonly #databasePath: string
  readonly #path: string
  readonly #pageBytes: number
  readonly #measure: StatementSync
  readonly #copy: StatementSync
  #nextEmptyingMs = 0

  constructor(database: DatabaseSync, databasePath: string) {
    this.#database = database
    this.#databasePath = databasePath
    this.#path = `${databasePath}-wal`
    this.#pageBytes = Number(database.prepare('PRAGMA page_size').get()?.['page_size'])
    this.#measure = database.prepare('PRAGMA wal_checkpoint(NOOP)')
    this.#copy = database.prepare('PRAGMA wal_checkpoint(PASSIVE)')
  }

  /** Cheap enough to check after each commit: it takes about a microsecond. */
  isLong(): boolean {
    return Number(this.#measure.get()?.['log']) >= walPagesCopied
  }

  /** Copies as much to the state file as other processes allow. */
  copy(): void {
    this.#copy.get()
  }

  /** Whether to empty the log now. False for a while after a failed attempt, since a reader may block it for long. */
  isTooLarge(): boolean {
    return this.#sizeBytes() > walBytesMax && monotonicMs() >= this.#nextEmptyingMs
  }

  /** Copies the whole log to the state file and empties it. False if other processes are using it: try again. */
  tryEmpty(): boolean {
    const isEmptied = this.#database.prepare('PRAGMA wal_checkpoint(TRUNCATE)').get()?.['busy'] === 0
    this.#nextEmptyingMs = isEmptied ? 0 : monotonicMs() + emptyingPauseMs
    return isEmptied
  }

  /**
   * Cuts off the tail that a commit leaves behind when it does not fit on the disk. The tail is meaningless, but may take
   * up all the space, including what SQLite needs to empty the file. Call it under the write lock.
   */
  cutTail(): void {
    using second = new DatabaseSync(this.#databasePath, { timeout: 0 })
    const frames = Number(second.prepare('PRAGMA wal_checkpoint(NOOP)').get()?.['log'])
    const endBytes = frames > 0 ? fileHeaderBytes + frames * (frameHeaderBytes + this.#pageBytes) : 0
    if (frames >= 0 && this.#sizeBytes() > endBytes) truncateSync(this.#path, endBytes)
  }

  #sizeBytes(): number {
    return statSync(this.#path, { throwIfNoEntry: false })?.size ?? 0
  }
}
