/**
 * Removes what deleted keys leave behind: their values in the log of changes, and free pages.
 *
 * A round removes the changes that were already there at the previous round, and returns the free pages to the file system.
 * It works in small commits, which fit into the reserve of a full disk. The table `compaction` has the latest round, so
 * that it does not matter how long each process lives.
 */
import {
  compactionMs,
  freeBytesKeptMin,
  freeShareKeptMax,
  rewrittenBytesMax,
  rewrittenInMemoryBytesMax,
  shrunkPagesMax,
} from './sqlite-bounds.ts'
import type { Connection } from './state-connection.ts'
import type { Room } from './disk-room.ts'
import { countersOf, Store } from './key-tables.ts'
import { hasTable } from './sqlite-schema.ts'

interface FileSpace {
  readonly usedBytes: number
  readonly freeBytes: number
  /** 0 in older files. */
  readonly autoVacuum: number
}

interface Round {
  readonly atMs: number
  /** The last change at that time. */
  readonly sequence: number
  /** The changes up to this one are to be removed. */
  readonly oldSequence: number
  /** 1 if the disk was full. */
  readonly wasFull: number
}

const noRound: Round = { atMs: -Infinity, sequence: 0, oldSequence: 0, wasFull: 0 }

/** The first round creates the table. */
const createRounds = `CREATE TABLE IF NOT EXISTS compaction (
  id INTEGER PRIMARY KEY, at_ms REAL NOT NULL, sequence INTEGER NOT NULL, old_sequence INTEGER NOT NULL,
  was_full INTEGER NOT NULL
)`
const selectRound = 'SELECT at_ms AS atMs, sequence, old_sequence AS oldSequence, was_full AS wasFull FROM compaction'
const selectLastChange = 'SELECT sequence FROM changes WHERE revision <= ? ORDER BY sequence DESC LIMIT 1'
const replaceRound = 'INSERT OR REPLACE INTO compaction VALUES (1, ?, ?, ?, ?)'
const vacuum = 'PRAGMA auto_vacuum = INCREMENTAL; VACUUM'
const selectSpace = `SELECT (page_count - freelist_count) * page_size AS usedBytes, freelist_count * page_size AS freeBytes,
  auto_vacuum AS autoVacuum FROM pragma_page_count, pragma_freelist_count, pragma_page_size, pragma_auto_vacuum`

export function spaceOf(connection: Connection): FileSpace {
  return connection.statement(selectSpace).get() as unknown as FileSpace
}

export class Compaction {
  readonly #connection: Connection
  readonly #room: Room
  #isUnderWay = false

  constructor(connection: Connection, room: Room) {
    this.#connection = connection
    this.#room = room
  }

  /** @param nowMs - by the wall clock. */
  isDue(nowMs: number): boolean {
    const last = this.#lastRound()
    const space = spaceOf(this.#connection)
    const keptBytes = Math.max(freeBytesKeptMin, space.usedBytes * freeShareKeptMax)
    this.#isUnderWay ||=
      countersOf(this.#connection).compactedSequence < last.oldSequence ||
      this.#shrinkableBytes(space) > keptBytes ||
      this.#isRoundDue(last, nowMs)
    return this.#isUnderWay
  }

  /** Call it after BEGIN; it commits. False if the round is over. */
  step(nowMs: number): boolean {
    const { database } = this.#connection
    const last = this.#lastRound()
    const { oldSequence } = this.#isRoundDue(last, nowMs) ? this.#beginRound(last, nowMs) : last
    const space = spaceOf(this.#connection)
    this.#isUnderWay = false
    const shrinks = space.autoVacuum !== 0 && space.freeBytes > 0
    // The log goes first, so that none of its old pages is moved.
    const isTrimmed = new Store(this.#connection).trimUpTo(oldSequence)
    if (!isTrimmed && shrinks) database.exec(`PRAGMA incremental_vacuum(${shrunkPagesMax})`)
    database.exec('COMMIT')
    if (!isTrimmed && this.#canRewrite(space)) database.exec(vacuum)
    this.#isUnderWay = isTrimmed || shrinks
    return this.#isUnderWay
  }

  /** Removes a batch of the changes up to a revision. Call it after BEGIN; it commits. False if none was left. */
  trim(upTo: number): boolean {
    const last = this.#connection.statement(selectLastChange).get(upTo)?.['sequence']
    const isTrimmed = last !== undefined && new Store(this.#connection).trimUpTo(Number(last))
    this.#connection.database.exec('COMMIT')
    return isTrimmed
  }

  /**
   * Writes the file again from its rows. Nothing less removes deleted bytes from the pages that SQLite has split or used again.
   * Call it after BEGIN; it commits. False if the disk has no room for it.
   */
  rewrite(): boolean {
    const { database } = this.#connection
    const { usedBytes } = spaceOf(this.#connection)
    database.exec('COMMIT')
    if (!this.#room.fitsBriefly(usedBytes)) return false
    if (usedBytes > rewrittenInMemoryBytesMax) database.exec('PRAGMA temp_store = FILE')
    try {
      database.exec(vacuum)
    } finally {
      database.exec('PRAGMA temp_store = MEMORY')
    }
    return true
  }

  #lastRound(): Round {
    if (!hasTable(this.#connection.database, 'compaction')) return noRound
    return (this.#connection.statement(selectRound).get() as Round | undefined) ?? noRound
  }

  /** Once the disk is full, the next two rounds do not wait. A file with nothing left to remove is not written. */
  #isRoundDue(last: Round, nowMs: number): boolean {
    const isUrgent = !this.#room.isEnough() || last.wasFull === 1
    if (Math.abs(nowMs - last.atMs) < (isUrgent ? 1 : compactionMs)) return false
    const { sequence, compactedSequence } = countersOf(this.#connection)
    return compactedSequence < sequence || this.#shrinkableBytes(spaceOf(this.#connection)) > 0
  }

  #beginRound(last: Round, atMs: number): Round {
    const { sequence } = countersOf(this.#connection)
    const round = { atMs, sequence, oldSequence: last.sequence, wasFull: Number(!this.#room.isEnough()) }
    this.#connection.database.exec(createRounds)
    this.#connection.statement(replaceRound).run(atMs, sequence, round.oldSequence, round.wasFull)
    return round
  }

  #shrinkableBytes(space: FileSpace): number {
    return space.autoVacuum !== 0 || this.#canRewrite(space) ? space.freeBytes : 0
  }

  #canRewrite({ autoVacuum, usedBytes }: FileSpace): boolean {
    return autoVacuum === 0 && usedBytes <= rewrittenBytesMax && this.#room.fitsBriefly(usedBytes)
  }
}
