/**
 * The log of a kept service: one sequence of lines, to which the daemons of all its copies append.
 *
 *     service-log/head/ID/LIFE         how far the log goes, and its size; writers compare and set
 *     service-log/lines/ID/LIFE/LAST   consecutive lines of one copy, written once; LAST is the offset of the last
 *
 * The rows have no lease, so they outlive daemons and hosts. They are not under `service/`, which every daemon follows.
 */
import { equalBytes } from '../../base/bytes.ts'
import { withLinesBefore } from '../../base/counted-lines.ts'
import { sortableNumber } from '../../base/sortable-number.ts'
import { attempt } from '../../base/thrown.ts'
import { entriesAt, pagesOf } from '../../kernel/engine-rows.ts'
import { type Condition, type Engine, type Entry, type Operation } from '../../platform/engine.ts'
import { decodeRow, encodeRow } from '../../core/store/row-formats.ts'
import type { ServiceLogLine } from './interface.ts'
import { rowPrefix, type ServiceRow } from './rows.ts'

export const logPrefix = 'service-log/'
export const serviceLogBytesMax = 4_194_304
/** A full log is cut to this size, so that it is not cut at every write. */
const trimmedBytes = (serviceLogBytesMax * 7) / 8
/** About what a row takes besides its value. */
const rowBytes = 128
const deletionsAtOnce = 100
const rowsPerPage = 64
const headPrefix = `${logPrefix}head/`

/** Which log: a service that is removed and declared again has a new one. */
export type LogId = Pick<ServiceRow, 'id' | 'life'>
export type StoredLine = readonly [atMs: number, stream: ServiceLogLine['stream'], text: string, weight?: number]

export interface Chunk extends Pick<ServiceLogLine, 'copy' | 'version' | 'host'> {
  readonly lines: readonly StoredLine[]
}

/** `linesBefore` is that of its first line. */
type StoredChunk = Chunk & Pick<ServiceLogLine, 'linesBefore'>

interface Head {
  /** The offset of the last line. Offsets count from 1. */
  readonly last: number
  readonly keptBytes: number
  /** How many more lines were printed than the offsets tell. */
  readonly surplus?: number
}

/** Adds one chunk to a log, and removes the oldest rows to make room. */
export class Append {
  readonly #log: LogId
  readonly #chunk: Chunk
  /** The row that the last attempt has written, if it was committed. */
  #put: Pick<Entry, 'key' | 'value'> | undefined

  constructor(log: LogId, chunk: Chunk) {
    this.#log = log
    this.#chunk = chunk
  }

  /**
   * False if it must be called again. That is also safe after an error: the chunk is stored once.
   * Nothing is stored for a service that was removed.
   */
  async attempt(engine: Engine): Promise<boolean> {
    const log = this.#log
    const headKey = headKeyOf(log)
    const put = this.#put
    const rows = await entriesAt(engine, put === undefined ? [headKey] : [headKey, put.key])
    if (rows.some(({ key, value }) => key === put?.key && equalBytes(value, put.value))) return true
    const row = rows.find(({ key }) => key === headKey)
    const head: Head = row === undefined ? { last: 0, keptBytes: 0 } : await headOf(engine, log, row)
    const then: Operation[] = []
    let { last, keptBytes, surplus = 0 } = head
    const added = encodeRow({
      ...this.#chunk,
      ...(surplus > 0 && { linesBefore: last + surplus }),
    } satisfies StoredChunk)
    const addedBytes = added.length + rowBytes
    if (keptBytes + addedBytes > serviceLogBytesMax) {
      const oldest = await engine.list(linesPrefixOf(log), { entriesMax: deletionsAtOnce })
      for (const { key, value } of oldest.entries) {
        if (keptBytes + addedBytes <= trimmedBytes) break
        keptBytes -= value.length + rowBytes
        then.push({ kind: 'delete', key })
      }
      // The head has counted rows that were removed as damaged.
      if (oldest.entries.length === 0) keptBytes = 0
    }
    const hasRoom = keptBytes + addedBytes <= serviceLogBytesMax
    if (hasRoom) {
      last += this.#chunk.lines.length
      for (const [, , , weight = 1] of this.#chunk.lines) surplus += weight - 1
      keptBytes += addedBytes
      this.#put = { key: linesPrefixOf(log) + sortableNumber(last), value: added }
      then.push({ kind: 'put', ...this.#put })
    }
    const serviceKey = rowPrefix + log.id
    const unchanged: Condition =
      row === undefined ? { kind: 'absent', key: headKey } : { kind: 'revision', key: headKey, equals: row.revision }
    const { succeeded, reads } = await engine.transact({
      conditions: [{ kind: 'present', key: serviceKey }, unchanged],
      then: [...then, { kind: 'put', key: headKey, value: encodeRow({ last, keptBytes, surplus } satisfies Head) }],
      otherwise: [{ kind: 'get', key: serviceKey }],
    })
    return succeeded ? hasRoom : reads[0] === undefined
  }
}

/** The offset of the last line; 0 if there is none. */
export async function lastOffsetIn(engine: Engine, log: LogId): Promise<number> {
  const row = await engine.get(headKeyOf(log))
  return row === undefined ? 0 : (await headOf(engine, log, row)).last
}

export interface LogPage {
  /** As they are stored. Those of a row that cannot be read are left out. */
  readonly lines: readonly ServiceLogLine[]
  /** The offset after which the next page begins. */
  readonly end: number
  readonly hasMore: boolean
}

export async function linesAfter(engine: Engine, log: LogId, after: number): Promise<LogPage> {
  const prefix = linesPrefixOf(log)
  const { entries, more } = await engine.list(prefix, {
    after: prefix + sortableNumber(after),
    entriesMax: rowsPerPage,
  })
  const lines = entries.flatMap((entry) => attempt(() => linesOf(entry)) ?? []).filter(({ offset }) => offset > after)
  return { lines, end: Math.max(after, ...entries.map(lastOffsetOf)), hasMore: more }
}

/** Whether the service still exists that this log belongs to. One whose row cannot be read does. */
export async function isDeclared(engine: Engine, { id, life }: LogId): Promise<boolean> {
  const entry = await engine.get(rowPrefix + id)
  return entry !== undefined && (attempt(() => (decodeRow(entry) as ServiceRow).life) ?? life) === life
}

/** Removes the logs of services that were removed. Several members may do so at once, and any may stop midway. */
export async function removeOrphanedLogs(engine: Engine): Promise<void> {
  for await (const heads of pagesOf(engine, headPrefix))
    for (const { key: headKey } of heads.entries) {
      const cut = headKey.lastIndexOf('/')
      const log = { id: headKey.slice(headPrefix.length, cut), life: headKey.slice(cut + 1) }
      for (let hasMore = !(await isDeclared(engine, log)); hasMore;) {
        const { entries, more } = await engine.list(linesPrefixOf(log), { entriesMax: deletionsAtOnce })
        const keys = [...entries.map(({ key }) => key), ...(more ? [] : [headKey])]
        await engine.transact({ then: keys.map((key) => ({ kind: 'delete', key })) })
        hasMore = more
      }
    }
}

/** A damaged head must not end the log, so it is made again from the rows. */
async function headOf(engine: Engine, log: LogId, row: Entry): Promise<Head> {
  const stored = attempt(() => decodeRow(row) as Head)
  if (stored !== undefined && Number.isSafeInteger(stored.last) && Number.isSafeInteger(stored.keptBytes)) return stored
  let head: Head = { last: 0, keptBytes: 0 }
  for await (const { entries } of pagesOf(engine, linesPrefixOf(log)))
    for (const entry of entries)
      head = { last: lastOffsetOf(entry), keptBytes: head.keptBytes + entry.value.length + rowBytes }
  return head
}

function linesOf(entry: Entry): ServiceLogLine[] {
  const { lines, copy, version, host, linesBefore } = decodeRow(entry) as StoredChunk
  const first = lastOffsetOf(entry) - lines.length + 1
  const row = lines.map(([atMs, stream, text, weight], at) => {
    const counts = {
      ...(weight !== undefined && { weight }),
      ...(at === 0 && linesBefore !== undefined && { linesBefore }),
    }
    return { offset: first + at, atMs, copy, version, host, stream, text, ...counts }
  })
  return withLinesBefore(row, lastOffsetOf(entry))
}

function lastOffsetOf({ key }: Entry): number {
  return Number(key.slice(key.lastIndexOf('/') + 1))
}

function headKeyOf({ id, life }: LogId): string {
  return `${headPrefix}${id}/${life}`
}

function linesPrefixOf({ id, life }: LogId): string {
  return `${logPrefix}lines/${id}/${life}/`
}
