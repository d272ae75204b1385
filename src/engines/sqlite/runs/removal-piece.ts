/**
 * Bounds the parts of runs that one commit removes, since every other write waits meanwhile.
 *
 * A run that does not fit into the piece loses its own row first, and no read finds its parts then. Until they are gone,
 * `run_inputs` has a *tombstone* with the negated id, and `RunTable` gives that id to no new run.
 */
import { pieceBytesMax, pieceRowsMax } from '../../../platform/run-store.ts'
import type { Queries } from './run-queries.ts'

const sql = {
  parts: 'SELECT rowid, length(value) FROM run_parts WHERE run = ? LIMIT ?',
  deleteParts: 'DELETE FROM run_parts WHERE run = ?',
  deletePart: 'DELETE FROM run_parts WHERE rowid = ?',
  tombstones: `SELECT -run FROM run_inputs WHERE run < 0 LIMIT ${pieceRowsMax}`,
  putTombstone: "INSERT INTO run_inputs VALUES (-?, 0, x'')",
  deleteTombstone: 'DELETE FROM run_inputs WHERE run = -?',
}

type SizedPart = readonly [rowId: number, sizeBytes: number]

export class RemovalPiece {
  readonly #queries: Queries
  #rows = 0
  #bytes = 0

  constructor(queries: Queries) {
    this.#queries = queries
  }

  /** Counts a run with its parts, and returns whether it fits. After one that does not, none does. */
  admits(id: number, ownBytes = 0): boolean {
    const parts = this.#queries.rows<SizedPart>(sql.parts, id, Math.max(0, pieceRowsMax - this.#rows))
    this.#rows += 1 + parts.length
    this.#bytes += parts.reduce((sum, [, sizeBytes]) => sum + sizeBytes, ownBytes)
    return this.#rows <= pieceRowsMax && this.#bytes <= pieceBytesMax
  }
}

export function removeParts(queries: Queries, id: number): void {
  queries.run(sql.deleteParts, id)
}

export function leaveParts(queries: Queries, id: number): void {
  queries.run(sql.putTombstone, id)
}

/**
 * Removes a piece of the parts of the tombstones. Returns false if there is no tombstone.
 * @param partsMax - the writer lowers it until the commit fits on a full disk.
 */
export function removeLeftParts(queries: Queries, partsMax: number): boolean {
  const tombstones = queries.rows<[number]>(sql.tombstones)
  let rowsLeft = Math.min(partsMax, pieceRowsMax)
  let bytes = 0
  for (const [id] of tombstones) {
    for (const [rowId, sizeBytes] of queries.rows<SizedPart>(sql.parts, id, rowsLeft + 1)) {
      if (rowsLeft === 0 || bytes >= pieceBytesMax) return true
      queries.run(sql.deletePart, rowId)
      rowsLeft--
      bytes += sizeBytes
    }
    queries.run(sql.deleteTombstone, id)
  }
  return tombstones.length > 0
}
