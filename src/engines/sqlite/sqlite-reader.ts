/**
 * Executes the reads of the SQLite engine: of keys, of runs such as jobs, and of the log of changes. It works on the
 * main thread with its own connection, since SQLite's write-ahead log lets readers and a writer work at the same time.
 *
 * A read takes a few microseconds, less than a message to another thread. It sees everything that any process committed
 * before it began. Since writes are acknowledged after their commit, a process always reads its own writes.
 *
 * The table `changes` logs each put and delete of a key, and a *watch* follows a range of keys by reading it. Each
 * change has its own *sequence* number, and the *revision* of its transaction. Old changes are removed (*compacted*).
 * To skip most of the log, a watch consults `topic-table.ts`, which knows where each *topic* (a key prefix) last
 * changed.
 */
import type { Change, Entry, LeaseId, Listing, ListOptions, WatchBatch } from '../../platform/engine.ts'
import { CardumenError } from '../../base/cardumen-error.ts'
import { type Revision, revision as revisionOf } from '../../base/identifiers.ts'
import { errorOf } from '../engine-thread.ts'
import { passedChangesMax, pulledBytesMax, pulledChangesMax } from './sqlite-bounds.ts'
import { Connection } from './state-connection.ts'
import { Queries } from './runs/run-queries.ts'
import { failureOf, isBusy } from './sqlite-failure.ts'
import type { StateFiles } from './state-files.ts'
import { countersOf, readEntry } from './key-tables.ts'
import { TopicTable } from './topic-table.ts'

/** A reader has to wait only while another process repairs the file after a crash, which takes a few milliseconds. */
const attemptsMax = 50
const attemptDelayMs = 1

/** One page of changes for a watch. */
export interface Pull {
  readonly batches: readonly WatchBatch[]
  /** The sequence number to continue from. */
  readonly next: number
  /** Whether there are no more changes at this moment. */
  readonly atEnd: boolean
}

export interface ChangedKeys extends Omit<Pull, 'batches'> {
  readonly keys: readonly string[]
  /** One for each key. */
  readonly sequences: readonly number[]
}

export interface LoggedChange {
  readonly revision: Revision
  readonly change: Change
}

/**
 * Empty values, which all index rows have, are read as the number 0. Allocating a buffer would cost more than the rest
 * of the row.
 */
const valueColumn = 'iif(length(kv.value) = 0, 0, kv.value)'
const entryColumns = `kv.key, ${valueColumn}, revision, created_revision, lease`
const changeColumns = `sequence, revision, size, kv.key, lease, ${valueColumn}`
const empty = new Uint8Array(0)

type EntryRow = readonly [
  key: string,
  value: Uint8Array | 0,
  revision: Revision,
  created: Revision,
  lease: LeaseId | null,
]
type ChangeRow = readonly [
  sequence: number,
  revision: Revision,
  size: number,
  key: string,
  lease: LeaseId | null,
  value: Uint8Array | 0 | null,
]

const sql = {
  list: `SELECT ${entryColumns} FROM kv WHERE key >= ? AND key < ? ORDER BY key LIMIT ?`,
  // An empty array may be bound as NULL.
  // CROSS JOIN keeps the order of the wanted keys.
  many: `SELECT ${entryColumns} FROM json_each(?) AS wanted CROSS JOIN kv ON kv.key = wanted.value`,
  revisionAt: 'SELECT revision FROM changes WHERE sequence = ?',
  firstOf: 'SELECT sequence FROM changes WHERE sequence >= ? AND revision >= ? ORDER BY sequence LIMIT 1',
  keys: (ranges: number): string => `SELECT json_group_array(key), json_group_array(sequence)
    FROM (SELECT key, sequence FROM changes WHERE sequence >= ? AND sequence < ?
      AND (${'key >= ? AND key < ? OR '.repeat(ranges)}0) ORDER BY sequence)`,
  small: `SELECT ${changeColumns} FROM json_each(?) AS wanted CROSS JOIN changes AS kv ON sequence = wanted.value
    WHERE size <= ${pulledBytesMax / pulledChangesMax}`,
  changes: `SELECT ${changeColumns} FROM changes AS kv
    WHERE sequence >= ? AND sequence < ? AND key >= ? AND key < ? ORDER BY sequence`,
}

export class Reader {
  readonly #connection: Connection
  readonly #queries = new Queries((text) => this.#connection.columns(text))
  readonly #sleeper = new Int32Array(new SharedArrayBuffer(4))
  readonly #lastRevision = (): number => countersOf(this.#connection).revision

  constructor(files: StateFiles) {
    this.#connection = this.#retrying(() => new Connection(files, 'read'))
  }

  get(key: string): Entry | undefined {
    return this.#read(() => readEntry(this.#connection, key))
  }

  getMany(keys: readonly string[]): Entry[] {
    return this.#read(() => entriesOf(this.#connection.columns(sql.many).all(JSON.stringify(keys))))
  }

  list(prefix: string, options: ListOptions): Listing {
    const { low, high } = prefixRange(prefix, options.after)
    const countMax = options.entriesMax ?? Number.MAX_SAFE_INTEGER - 1
    return this.#inSnapshot(() => {
      const rows = this.#connection.columns(sql.list).all(low, high, countMax + 1)
      const more = rows.length > countMax
      if (more) rows.pop()
      return {
        entries: entriesOf(rows),
        revision: revisionOf(countersOf(this.#connection).revision),
        more,
      }
    })
  }

  /** Reads the run store at one moment. `read` may be repeated. */
  query<Result>(read: (queries: Queries) => Result): Result {
    return this.#inSnapshot(() => read(this.#queries))
  }

  /** The sequence number of the last change, whatever its key. */
  lastSequence(): number {
    return this.#read(() => countersOf(this.#connection).sequence)
  }

  /**
   * The sequence number from which a watch must read to get all changes with a revision >= `from`.
   * @throws CardumenError `compacted`.
   */
  sequenceOf(from: Revision): number {
    return this.#inSnapshot(() => {
      const counters = countersOf(this.#connection)
      if (from > counters.revision) return counters.sequence + 1
      if (counters.compactedRevision > 0 && from <= counters.compactedRevision) throw compacted()
      return this.#searchFirst(from, counters.compactedSequence + 1, counters.sequence + 1)
    })
  }

  /**
   * Returns the next changes of keys in `range`; transactions are never split.
   * @param slot - the position in the `TopicTable` of a topic that covers the range.
   * @throws CardumenError `compacted`.
   */
  pull(from: number, range: KeyRange, slot: number): Pull {
    return this.#inSnapshot(() => {
      const topics = this.#topicsFrom(from)
      const { last } = topics
      if (!topics.mayHaveChanged(slot, from)) return { batches: [], next: last + 1, atEnd: true }
      const { batches, next } = this.#collect(from, this.#spanEnd(from, last), range)
      return { batches, next, atEnd: next > last }
    })
  }

  /**
   * The keys of the next changes in the ranges that `choose` returns; transactions are never split.
   * @throws CardumenError `compacted`.
   */
  keysFrom(from: number, choose: (topics: TopicTable) => readonly KeyRange[]): ChangedKeys {
    return this.#inSnapshot(() => {
      const topics = this.#topicsFrom(from)
      const { last } = topics
      const ranges = from > last ? [] : choose(topics)
      if (ranges.length === 0) return { keys: [], sequences: [], next: Math.max(from, last + 1), atEnd: true }
      const next = this.#spanEnd(from, last)
      const bounds = ranges.flatMap(({ low, high }) => [low, high])
      const row: unknown = this.#connection.columns(sql.keys(ranges.length)).get(from, next, ...bounds)
      const [keys, sequences] = (row as string[]).map((list): unknown => JSON.parse(list)) as [string[], number[]]
      return { keys, sequences, next, atEnd: next > last }
    })
  }

  /** Those of these changes that are still kept, and so small that `pulledChangesMax` of them fit into one pull. */
  smallChanges(sequences: readonly number[]): Map<number, LoggedChange> {
    if (sequences.length === 0) return new Map()
    const rows: unknown[] = this.#read(() => this.#connection.columns(sql.small).all(JSON.stringify(sequences)))
    return new Map((rows as ChangeRow[]).map((row) => [row[0], { revision: row[1], change: changeOf(row) }]))
  }

  close(): void {
    this.#connection.close()
  }

  #topicsFrom(from: number): TopicTable {
    const topics = new TopicTable(this.#connection)
    if (from <= topics.removed) throw compacted()
    return topics
  }

  /** Where one read ends: exclusive, and always between two transactions. */
  #spanEnd(from: number, last: number): number {
    const far = from + passedChangesMax
    if (far > last) return last + 1
    const next = this.#connection.statement(sql.firstOf).get(far, this.#revisionAt(far - 1) + 1)
    return Number(next?.['sequence'] ?? last + 1)
  }

  #collect(from: number, end: number, range: KeyRange): Omit<Pull, 'atEnd'> {
    const batches: { revision: Revision; changes: Change[] }[] = []
    let count = 0
    let bytes = 0
    const rows: Iterable<unknown> = this.#connection.columns(sql.changes).iterate(from, end, range.low, range.high)
    for (const row of rows as Iterable<ChangeRow>) {
      const [sequence, revision, size] = row
      let batch = batches.at(-1)
      if (batch?.revision !== revision) {
        if (count >= pulledChangesMax || bytes >= pulledBytesMax) return { batches, next: sequence }
        batch = { revision, changes: [] }
        batches.push(batch)
      }
      batch.changes.push(changeOf(row))
      count++
      bytes += size
    }
    return { batches, next: end }
  }

  /** A binary search: sequence numbers have no gaps, and revisions grow with them. */
  #searchFirst(from: Revision, low: number, high: number): number {
    let first = low
    let end = high
    while (first < end) {
      const middle = Math.floor((first + end) / 2)
      if (this.#revisionAt(middle) < from) first = middle + 1
      else end = middle
    }
    return first
  }

  #revisionAt(sequence: number): number {
    const found = this.#connection.statement(sql.revisionAt).get(sequence)?.['revision']
    if (found === undefined) throw new CardumenError('engine-failed', `change ${sequence} is missing from the log`)
    return found as number
  }

  #inSnapshot<Result>(read: () => Result): Result {
    return this.#read(() => {
      this.#connection.statement('BEGIN').run()
      try {
        return read()
      } finally {
        this.#connection.statement('COMMIT').run()
      }
    })
  }

  #read<Result>(read: () => Result): Result {
    return this.#retrying(() => this.#connection.read(read, this.#lastRevision))
  }

  #retrying<Result>(read: () => Result): Result {
    for (let attempt = 1; ; attempt++) {
      try {
        return read()
      } catch (error) {
        if (!isBusy(error) || attempt === attemptsMax) throw errorOf(failureOf(error, 'no'))
      }
      Atomics.wait(this.#sleeper, 0, 0, attemptDelayMs)
    }
  }
}

function entriesOf(rows: readonly unknown[]): Entry[] {
  return (rows as readonly EntryRow[]).map(([key, value, revision, createdRevision, lease]) => ({
    key,
    value: value || empty,
    revision,
    createdRevision,
    lease: lease ?? undefined,
  }))
}

function changeOf([, , , key, lease, value]: ChangeRow): Change {
  return value === null
    ? { kind: 'delete', key }
    : { kind: 'put', key, value: value || empty, lease: lease ?? undefined }
}

function compacted(): CardumenError {
  return new CardumenError('compacted', 'the engine no longer keeps the changes since that revision', {
    hint: 'List the keys and watch from the revision of the listing plus one.',
  })
}

/**
 * Ranges of keys in the order of their UTF-8 bytes, as SQLite compares text.
 *
 * That is the order of code points; JavaScript's `<` compares UTF-16 units instead.
 */
export interface KeyRange {
  /** Inclusive. */
  readonly low: string
  /** Exclusive. Bytes mean "no limit": SQLite sorts every blob after every text. */
  readonly high: string | Uint8Array
}

const unbounded = new Uint8Array(0)
const lastCodePoint = 0x10ffff

export function prefixRange(prefix: string, after?: string): KeyRange {
  return { low: after === undefined ? prefix : laterStart(prefix, after), high: prefixEnd(prefix) }
}

/** Returns the smallest key that is greater than every key with this prefix. */
function prefixEnd(prefix: string): string | Uint8Array {
  const points = Array.from(prefix, (character) => character.codePointAt(0) ?? 0)
  while (points.at(-1) === lastCodePoint) points.pop()
  const last = points.pop()
  if (last === undefined) return unbounded
  // Surrogates are not valid in text, so the code point after U+D7FF is U+E000.
  return String.fromCodePoint(...points, last === 0xd7ff ? 0xe000 : last + 1)
}

function laterStart(prefix: string, after: string): string {
  // The smallest key greater than `after` is `after` followed by a zero byte.
  return Buffer.compare(Buffer.from(after), Buffer.from(prefix)) >= 0 ? `${after}\0` : prefix
}
