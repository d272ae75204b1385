/**
 * Reads and writes the directory's rows in the engine. Writes only succeed while this server is the one that serves.
 *
 * Each value is returned with the condition that it is unchanged, so that a decision based on several values can be
 * written, or answered, as of one moment. A failed write says why: a row has changed, or another server has taken over.
 */
import type { Condition, Engine, Entry, Operation } from '../../../platform/engine.ts'
import { operationsPerTransactionMax } from '../../../platform/engine.ts'
import { BoundedMap } from '../../../base/bounded-map.ts'
import { packBytes, unpackBytes } from '../../../base/bytes.ts'
import { CardumenError, recoverWith } from '../../../base/cardumen-error.ts'
import { entriesAt } from '../../../kernel/engine-rows.ts'
import {
  decodeHead,
  decodeRow,
  type DirectoryRow,
  encodeHead,
  type Head,
  headKeyOf,
  rowKeyOf,
  rowsPrefix,
  rowsPrefixOf,
} from './rows.ts'

const rowsSeenMax = 16_384

type Seen = Pick<Entry, 'key' | 'value' | 'revision'>

export interface Read<Value> {
  readonly key: string
  readonly value: Value | undefined
  /** 0 if there is no value, or it is not committed yet. */
  readonly version: number
  /** The condition that the value is unchanged, or still absent. */
  readonly condition: Condition
}

export interface StoredRow {
  readonly name: string
  readonly row: DirectoryRow
  readonly version: number
}

export class DirectoryStore {
  readonly #engine: Engine
  readonly #fence: readonly Condition[]
  /** Rows as they were last read or written, on a remote engine. */
  readonly #seen = new BoundedMap<string, { readonly packed: string } & Pick<Entry, 'revision'>>(rowsSeenMax)

  constructor(engine: Engine, fence: readonly Condition[]) {
    this.#engine = engine
    this.#fence = fence
  }

  /** Whether each read costs a round trip. */
  get isRemote(): boolean {
    return this.#engine.isRemote === true
  }

  /** Whether reading several keys at once saves round trips, and needs no transaction. */
  get sharesRoundTrips(): boolean {
    return this.isRemote && this.#engine.getMany !== undefined
  }

  async row(directory: number, name: string): Promise<Read<DirectoryRow>> {
    const key = rowKeyOf(directory, name)
    return this.#rowIn(key, await this.#engine.get(key))
  }

  /** Takes the row from memory, or as absent. Only the condition of a transaction can confirm that. */
  guessedRow(directory: number, name: string): Read<DirectoryRow> {
    const key = rowKeyOf(directory, name)
    const seen = this.#seen.get(key)
    return readOf(key, seen && { key, value: unpackBytes(seen.packed), revision: seen.revision }, decodeRow)
  }

  /**
   * Reads a row, and then the rows that led to it once more. If those have kept their revisions, they were unchanged at
   * the moment when the row was read, which needs no write lock. Returns undefined if one of them has changed.
   */
  async rowWhile(
    directory: number,
    name: string,
    standing: readonly Condition[],
  ): Promise<Read<DirectoryRow> | undefined> {
    const row = await this.row(directory, name)
    const entries = await Promise.all(standing.map(({ key }) => this.#engine.get(key)))
    return standing.every((condition, at) => stillHolds(condition, entries[at])) ? row : undefined
  }

  /** Like `rowWhile` in one request. Also undefined if the directory is gone, or a full engine refuses the request. */
  async rowAtOnce(
    directory: number,
    name: string,
    standing: readonly Condition[],
  ): Promise<Read<DirectoryRow> | undefined> {
    const key = rowKeyOf(directory, name)
    const headKey = headKeyOf(directory)
    // The keys of a path fit into one request, so they are read at one moment.
    const keys = [key, headKey, ...standing.map((condition) => condition.key)]
    const entries = await entriesAt(this.#engine, keys).catch(recoverWith(undefined, 'disk-full'))
    const byKey = new Map(entries?.map((entry) => [entry.key, entry]))
    const stands = byKey.has(headKey) && standing.every((each) => stillHolds(each, byKey.get(each.key)))
    return stands ? this.#rowIn(key, byKey.get(key)) : undefined
  }

  /** Reads rows at one moment at which the conditions hold. Returns undefined if they do not. */
  async rowsWhile(
    locations: readonly { readonly directory: number; readonly name: string }[],
    standing: readonly Condition[],
  ): Promise<readonly Read<DirectoryRow>[] | undefined> {
    if (locations.length + standing.length <= 1)
      return await Promise.all(locations.map(({ directory, name }) => this.row(directory, name)))
    const keys = locations.map(({ directory, name }) => rowKeyOf(directory, name))
    const conditions = fitting(standing)
    // Unlike a transaction, this does not wait behind writes.
    const entries = await this.#engine.getMany?.([...keys, ...conditions.map(({ key }) => key)])
    if (entries !== undefined) {
      const byKey = new Map(entries.map((entry) => [entry.key, entry]))
      const stands = conditions.every((condition) => stillHolds(condition, byKey.get(condition.key)))
      return stands ? keys.map((key) => readOf(key, byKey.get(key), decodeRow)) : undefined
    }
    const { succeeded, reads } = await this.#engine.transact({
      conditions,
      then: keys.map((key) => ({ kind: 'get', key })),
    })
    return succeeded ? keys.map((key, at) => readOf(key, reads[at], decodeRow)) : undefined
  }

  async head(directory: number): Promise<Read<Head>> {
    const key = headKeyOf(directory)
    return readOf(key, await this.#engine.get(key), decodeHead)
  }

  /** @throws CardumenError `object-unknown` */
  async knownHead(directory: number): Promise<Read<Head> & { readonly value: Head }> {
    const head = await this.head(directory)
    if (head.value === undefined) throw unknownDirectory()
    return { ...head, value: head.value }
  }

  /** Lists rows whose names begin with `start`, ordered by the bytes of their names. */
  async rows(
    directory: number,
    { start, after, rowsMax }: { readonly start: string; readonly after: string | undefined; readonly rowsMax: number },
  ): Promise<{ readonly rows: readonly StoredRow[]; readonly more: boolean }> {
    const prefix = rowsPrefixOf(directory)
    const { entries, more } = await this.#engine.list(prefix + start, {
      entriesMax: rowsMax,
      ...(after !== undefined && { after: prefix + after }),
    })
    for (const entry of entries) this.#see(entry.key, entry)
    const rows = entries.map(({ key, value, revision }) => ({
      name: key.slice(prefix.length),
      row: decodeRow({ key, value }),
      version: revision,
    }))
    return { rows, more }
  }

  /** Whether this server still had the directory at a moment after the call. */
  async isFenceIntact(): Promise<boolean> {
    const entries = await Promise.all(this.#fence.map(({ key }) => this.#engine.get(key)))
    return this.#fence.every((condition, at) => stillHolds(condition, entries[at]))
  }

  /** Whether all conditions hold at one moment after the call. */
  async stand(conditions: readonly Condition[]): Promise<boolean> {
    if (conditions.length === 0) return true
    const { succeeded } = await this.#engine.transact({ conditions: fitting(conditions), then: [] })
    return succeeded
  }

  /**
   * Resolves to the version written; undefined if a condition did not hold.
   * @throws CardumenError `address-unknown` if another member serves the directory now: nothing was written.
   */
  async write(conditions: readonly Condition[], then: readonly Operation[]): Promise<number | undefined> {
    const { succeeded, revision, reads } = await this.#engine.transact({
      conditions: fitting([...this.#fence, ...conditions]),
      then,
      otherwise: this.#fence.map(({ key }) => ({ kind: 'get', key })),
    })
    for (const done of succeeded ? then : [])
      if (done.key.startsWith(rowsPrefix)) this.#see(done.key, done.kind === 'put' ? { ...done, revision } : undefined)
    if (succeeded) return revision
    if (this.#fence.every((condition, at) => stillHolds(condition, reads[at]))) return undefined
    throw new CardumenError('address-unknown', 'Another member has taken over the directory; the call did not run.')
  }

  #rowIn(key: string, entry: Entry | undefined): Read<DirectoryRow> {
    this.#see(key, entry)
    return readOf(key, entry, decodeRow)
  }

  #see(key: string, entry: Seen | undefined): void {
    if (!this.isRemote) return
    if (entry === undefined) this.#seen.delete(key)
    else this.#seen.set(key, { packed: packBytes(entry.value), revision: entry.revision })
  }
}

/**
 * A directory's sequence number, and the engine's revision up to which it has not changed. A watch starts there, because
 * the engine's log may no longer reach back to the last change.
 * @throws CardumenError `object-unknown`
 */
export async function sequenceOf(
  engine: Engine,
  directory: number,
): Promise<{ readonly version: number; readonly asOf: number }> {
  const { entries, revision } = await engine.list(headKeyOf(directory), { entriesMax: 1 })
  if (entries[0] === undefined) throw unknownDirectory()
  return { version: entries[0].revision, asOf: revision }
}

/** Stands in for reading a row that is expected to be absent. Its condition fails if it is not. */
export function absentRow(directory: number, name: string): Read<DirectoryRow> {
  return readOf(rowKeyOf(directory, name), undefined, decodeRow)
}

/** The write of a head, and a `Read` of that head for use before the commit. Its condition fails if the write fails. */
export function expectedHead(directory: number, value: Head): { readonly put: Operation; readonly head: Read<Head> } {
  const key = headKeyOf(directory)
  const equals = encodeHead(value)
  return {
    put: { kind: 'put', key, value: equals },
    head: { key, value, version: 0, condition: { kind: 'value', key, equals } },
  }
}

export function unknownDirectory(): CardumenError {
  return new CardumenError('object-unknown', 'The directory no longer exists.')
}

/** Only for the conditions of reads and fences: a revision, or absence. */
function stillHolds(condition: Condition, entry: Entry | undefined): boolean {
  if (condition.kind === 'absent') return entry === undefined
  return condition.kind === 'revision' && entry?.revision === condition.equals
}

/** Removes duplicates. Two different conditions on one key must both stay, so that the transaction fails. */
function fitting(conditions: readonly Condition[]): readonly Condition[] {
  const different = new Map(conditions.map((condition) => [identityOf(condition), condition]))
  if (different.size <= operationsPerTransactionMax) return [...different.values()]
  throw new CardumenError(
    'transaction-too-large',
    'These paths lead through more rows than one transaction can check; use shorter paths.',
  )
}

function identityOf(condition: Condition): unknown {
  if (condition.kind === 'value') return condition
  return `${condition.kind === 'revision' ? condition.equals : condition.kind} ${condition.key}`
}

function readOf<Value>(key: string, entry: Seen | undefined, decodeValue: (entry: Seen) => Value): Read<Value> {
  if (entry === undefined) return { key, value: undefined, version: 0, condition: { kind: 'absent', key } }
  const { revision } = entry
  return {
    key,
    value: decodeValue(entry),
    version: revision,
    condition: { kind: 'revision', key, equals: revision },
  }
}
