/**
 * Removes what deleted keys leave behind: their values in the log of changes, and free pages.
 *
 * A round removes the changes that were already there at the previous round, and returns the free pages to the file system.
 * It works in small commits, which fit into the reserve of a full disk.
 */
import { compactionMs, freeBytesKeptMin, freeShareKeptMax, rewrittenBytesMax, shrunkPagesMax } from './sqlite-bounds.ts'
import type { Connection } from './state-connection.ts'
import type { Room } from './disk-room.ts'
import { countersOf, Store } from './key-tables.ts'

interface FileSpace {
  readonly usedBytes: number
  readonly freeBytes: number
  /** 0 in older files. */
  readonly autoVacuum: number
}

const selectSpace = `SELECT (page_count - freelist_count) * page_size AS usedBytes, freelist_count * page_size AS freeBytes,
  auto_vacuum AS autoVacuum FROM pragma_page_count, pragma_freelist_count, pragma_page_size, pragma_auto_vacuum`

export function spaceOf(connection: Connection): FileSpace {
  return connection.statement(selectSpace).get() as unknown as FileSpace
}

export class Compaction {
  readonly #connection: Connection
  readonly #room: Room
  #lastRound: { readonly sequence: number; readonly atMs: number } | undefined
  /** The changes up to this one are to be removed. */
  #oldSequence = 0
  #isUnderWay = false

  constructor(connection: Connection, room: Room) {
    this.#connection = connection
    this.#room = room
  }

  /** On a full disk, each call begins a round. */
  isDue(nowMs: number): boolean {
    const { sequence, compactedSequence } = countersOf(this.#connection)
    const space = spaceOf(this.#connection)
    this.#lastRound ??= { sequence, atMs: nowMs }
    let keptBytes = Math.max(freeBytesKeptMin, space.usedBytes * freeShareKeptMax)
    if (nowMs - this.#lastRound.atMs >= compactionMs || !this.#room.isEnough()) {
      this.#oldSequence = this.#lastRound.sequence
      this.#lastRound = { sequence, atMs: nowMs }
      keptBytes = 0
    }
    const canShrink = space.autoVacuum !== 0 || this.#canRewrite(space)
    this.#isUnderWay ||= compactedSequence < this.#oldSequence || (canShrink && space.freeBytes > keptBytes)
    return this.#isUnderWay
  }

  /** Call it after BEGIN; it commits. False if the round is over. */
  step(): boolean {
    const { database } = this.#connection
    const space = spaceOf(this.#connection)
    this.#isUnderWay = false
    const shrinks = space.autoVacuum !== 0 && space.freeBytes > 0
    // The log goes first, so that none of its old pages is moved.
    const isTrimmed = new Store(this.#connection).trimUpTo(this.#oldSequence)
    if (!isTrimmed && shrinks) database.exec(`PRAGMA incremental_vacuum(${shrunkPagesMax})`)
    database.exec('COMMIT')
    if (!isTrimmed && this.#canRewrite(space)) database.exec('PRAGMA auto_vacuum = INCREMENTAL; VACUUM')
    this.#isUnderWay = isTrimmed || shrinks
    return this.#isUnderWay
  }

  #canRewrite({ autoVacuum, usedBytes }: FileSpace): boolean {
    return autoVacuum === 0 && usedBytes <= rewrittenBytesMax && this.#room.fitsBriefly(usedBytes)
  }
}
