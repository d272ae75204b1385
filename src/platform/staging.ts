/**
 * A table beside the engine, in a database that programs use too. A program adds a row within its own transaction, and
 * members see it once that is committed. `src/core/store/staged-writes.ts` turns such rows into writes of the engine.
 *
 * Every method can fail like those of the engine.
 */

/**
 * In a backup, and in an engine without such a table, a staged row is the row `staged/carried/POSITION/ID`. Its value is the
 * partition as a URI, a zero byte, and the staged value. The mark says that there are such rows (`inUseMark` of the kernel).
 */
export const carriedPrefix = 'staged/carried/'
export const carriedFeature = 'carried-writes'
export const carriedMarkKey = `name/:${carriedFeature}`

/** See `src/core/store/held-tally.ts`. PostgreSQL reads the pattern too. */
export const heldTallyKey = 'staged/held'
export const heldTallyPattern: RegExp = /^([0-9]{1,16}) ([0-9]{1,9}) ([0-9]{1,16})$/

/**
 * SQL cannot tell which run a call concerns, since a work may declare its keys. So each row that `cardumen.start` or
 * `cardumen.send` adds has a partition of its own below this prefix, and joins the partition of its run when it is read.
 */
export const sqlPartitionPrefix = 'run sql/'
/** Marked once such a row has been read. */
export const sqlCallsFeature = 'sql-calls'

export interface StagedRow {
  /** Never used twice. It begins with the time of its making: milliseconds since 1970, as nine digits of base 36. */
  readonly id: string
  /** The rows of one partition take effect in order. In PostgreSQL, its column is named `lane`. */
  readonly partition: string
  readonly value: Uint8Array
}

export interface CommittedRow extends StagedRow {
  /** Greater than that of every row which was committed before this one was added, or added earlier in its transaction. */
  readonly position: number
  /** The size of its value in the table, if that is encrypted. */
  readonly storedBytes?: number
}

/** A range, with both of its ends. */
export type Positions = readonly [first: number, last: number]
export const positionMax: number = Number.MAX_SAFE_INTEGER

/** A read ends with the row that reaches this size. */
export const bytesPerRead: number = 8 * 1_048_576

/** Whether `Staging.read` may have left out later rows. */
export function isFullPage({ rowsPerRead }: Pick<Staging, 'rowsPerRead'>, rows: readonly CommittedRow[]): boolean {
  if (rows.length >= rowsPerRead) return true
  return rows.reduce((sum, { value, storedBytes }) => sum + (storedBytes ?? value.length), 0) >= bytesPerRead
}

export interface Staging {
  readonly rowsPerRead: number
  /** What `checkUse` has last found. It never changes back to false. */
  readonly isInUse: boolean | undefined
  /** Whether any transaction has ever added a row, even if it has not committed. See also `RunWrite.ifNeverStaged`. */
  checkUse(): Promise<boolean>
  /**
   * Adds a row in a transaction of the program, and resolves to the id of that. It takes no lock that the engine needs.
   * @throws CardumenError `transaction-refused`.
   */
  addIn(transaction: unknown, row: StagedRow): Promise<string>
  /** Whether this open transaction of the program has called `cardumen.start`. @throws CardumenError `transaction-refused`. */
  hasSqlStartIn(transaction: unknown): Promise<boolean>
  /** Adds a row and commits it, unless it is there already. */
  add(row: StagedRow): Promise<void>
  /** Those of the transactions that were committed or rolled back. */
  endedAmong(transactions: readonly string[]): Promise<readonly string[]>
  /**
   * The first page of committed rows, by position and as of one moment.
   * @param among - ranges in ascending order. Default: all positions.
   */
  read(among?: readonly Positions[]): Promise<readonly CommittedRow[]>
  /** The number of committed rows up to a position, and the position of the last of them, or 0. */
  extent(upTo: number): Promise<{ readonly count: number; readonly last: number }>
  /** The position of the last committed row, or 0. It costs one look into an index. */
  lastPosition(): Promise<number>
  /** Gives rows other values, and keeps their positions. It skips the rows that are gone. */
  rewrite(rows: readonly StagedRow[]): Promise<void>
  remove(ids: readonly string[]): Promise<void>
  count(): Promise<number>
  /** While there are rows and the engine object has a watch, the listener is called at least every few seconds. */
  onRows(listener: () => void): void
}
