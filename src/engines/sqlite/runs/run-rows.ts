/**
 * Maps a durable run, such as a job, to its rows in SQLite, and reads it back.
 *
 * A run's *facts* are the fields that the store searches and sorts by, such as its state, queue and owner. They are
 * columns of the table `runs`. The rest is opaque bytes: its `details`, its `input` in `run_inputs`, and named *parts*
 * in `run_parts`, such as the pages of its log of steps. `src/platform/run-store.ts` defines all of these.
 */
import type { SQLInputValue } from 'node:sqlite'
import { attempt } from '../../../base/thrown.ts'
import type { Candidate } from '../../../run-store/claims/lines.ts'
import type { PartName, PartRange, RunEntry, RunFacts, RunPart } from '../../../platform/run-store.ts'
import { prefixRange } from '../sqlite-reader.ts'
import { limited, limitOf, type Queries } from './run-queries.ts'

export interface StoredRun extends Candidate {
  readonly id: number
  readonly version: number
}

/** These columns are read as one JSON array. */
const exactColumns = {
  state: 'state',
  module: 'module',
  functionName: 'function_name',
  route: 'route',
  queue: 'queue',
  group: 'group_name',
  priority: 'priority',
  order: 'position',
  owner: 'owner',
  pin: 'pin',
  flag: 'flag',
  attempt: 'attempt',
  failure: 'failure',
} as const
const switchColumns = { isInterrupted: 'is_interrupted', keepsSlot: 'keeps_slot', isExempt: 'is_exempt' } as const
/** Times are read as columns, since JSON would round their fractions. */
const timeColumns = {
  startedAtMs: 'started_at_ms',
  atMs: 'at_ms',
  dueMs: 'due_ms',
  deadlineMs: 'deadline_ms',
  expiresMs: 'expires_ms',
} as const

/** The column of each fact, in the order of `valuesOf`. */
export const columnOf: Readonly<Record<Exclude<keyof RunFacts, 'lender'>, string>> = {
  ...exactColumns,
  ...switchColumns,
  ...timeColumns,
  tags: 'tags',
}

/**
 * A run's *lender* is the ancestor whose concurrency slot it shares. Its key is stored after this prefix in the column
 * `flag`, because that already has an index, and no run has both a flag and a lender.
 */
const lenderPrefix = 'lender '

const exactFacts = Object.keys(exactColumns) as (keyof typeof exactColumns)[]
const switchFacts = Object.keys(switchColumns) as (keyof typeof switchColumns)[]
const timeFacts = Object.keys(timeColumns) as (keyof typeof timeColumns)[]

export const runColumns: string = `
  json_array(id, version, key, tags, ${Object.values({ ...exactColumns, ...switchColumns }).join(', ')}),
  ${Object.values(timeColumns).join(', ')}`
export type RunRow = readonly [json: string, ...times: unknown[]]

const bytesColumns = "CAST(details AS BLOB), CAST(coalesce((SELECT input FROM run_inputs WHERE run = id), '') AS BLOB)"
const entryColumns = `${bytesColumns}, json_quote(claim_label), is_marked, ${runColumns}`
type EntryRow = readonly [details: Uint8Array, input: Uint8Array, label: string, isMarked: number | null, ...RunRow]

const partColumns = 'json_quote(name), run_parts.version, CAST(run_parts.value AS BLOB)'
type PartRow = readonly [name: string, version: number, value: Uint8Array]

const parts = 'runs CROSS JOIN run_parts ON run = runs.id'
const sql = {
  run: `SELECT ${runColumns} FROM runs WHERE key = ?`,
  entry: `SELECT ${entryColumns} FROM runs WHERE key = ?`,
  entryById: `SELECT ${entryColumns} FROM runs WHERE id = ?`,
  bytes: `SELECT ${bytesColumns}, EXISTS (SELECT 1 FROM run_parts WHERE run = id) FROM runs WHERE id = ?`,
  version: 'SELECT version FROM runs WHERE key = ?',
  latestVersion: 'SELECT revision FROM counters',
  keepsSlot: 'SELECT keeps_slot AND queue = ? FROM runs WHERE key = ?',
  partVersion: `SELECT run_parts.version FROM ${parts} WHERE key = ? AND name = ?`,
  namedParts: `
    SELECT ${partColumns}
    FROM ${parts}
    WHERE key = ? AND name IN (SELECT value FROM json_each(?))
    ORDER BY name`,
  partsBetween: `SELECT ${partColumns} FROM ${parts} WHERE key = ? AND name >= ? AND name < ? ORDER BY name ${limited}`,
  partsAfter: `
    SELECT json_quote(key), ${partColumns}
    FROM ${parts}
    WHERE key >= ? AND name > iif(key = ?, ?, '')
    ORDER BY key, name ${limited}`,
}

export function flagOfLender(lender: string): string {
  return lenderPrefix + lender
}

export function valuesOf(facts: RunFacts): SQLInputValue[] {
  const flag = facts.lender === undefined ? facts.flag : flagOfLender(facts.lender)
  const values: SQLInputValue[] = []
  for (const name of exactFacts) values.push((name === 'flag' ? flag : facts[name]) ?? null)
  for (const name of switchFacts) values.push(facts[name] ? 1 : 0)
  for (const name of timeFacts) values.push(facts[name] ?? null)
  values.push(facts.tags === undefined ? null : JSON.stringify(facts.tags))
  return values
}

export function runOf(row: RunRow): StoredRun {
  const values = JSON.parse(row[0]) as [id: number, version: number, key: string, tags: string | null, ...unknown[]]
  const [id, version, key, tags] = values
  const facts: Partial<Record<keyof RunFacts, unknown>> = {}
  let index = 4
  for (const name of exactFacts) {
    const value = values[index++]
    if (value === null) continue
    if (name === 'flag' && typeof value === 'string' && value.startsWith(lenderPrefix))
      facts.lender = value.slice(lenderPrefix.length)
    else facts[name] = value
  }
  for (const name of switchFacts) if (values[index++] === 1) facts[name] = true
  let column = 1
  for (const name of timeFacts) {
    const ms = row[column++]
    if (ms !== null) facts[name] = ms
  }
  if (tags !== null) facts.tags = attempt(() => (JSON.parse(tags) as unknown[]).map(String))
  return { id, version, key, facts: facts as RunFacts }
}

export function readRun(queries: Queries, key: string): StoredRun | undefined {
  const row = queries.row<RunRow>(sql.run, key)
  return row && runOf(row)
}

export function readEntry(queries: Queries, keyOrId: string | number): RunEntry | undefined {
  const row = queries.row<EntryRow>(typeof keyOrId === 'string' ? sql.entry : sql.entryById, keyOrId)
  if (row === undefined) return undefined
  const [details, input, label, isMarked, ...rest] = row
  const { key, version, facts } = runOf(rest)
  const entry: RunEntry = { key, version, facts, details, input }
  return isMarked === null
    ? entry
    : { ...entry, claim: { label: JSON.parse(label) as string, isMarked: isMarked === 1 } }
}

export function readBytes(
  queries: Queries,
  { id }: StoredRun,
): Pick<RunEntry, 'details' | 'input'> & { readonly hasParts: boolean } {
  const [details, input, hasParts] = queries.row(sql.bytes, id) as [Uint8Array, Uint8Array, number]
  return { details, input, hasParts: hasParts === 1 }
}

/** 0 if the run or its part is absent. */
export function readVersion(queries: Queries, key: string, part?: string): number {
  return (
    (part === undefined
      ? queries.value<number>(sql.version, key)
      : queries.value<number>(sql.partVersion, key, part)) ?? 0
  )
}

export function readLatestVersion(queries: Queries): number {
  return queries.value<number>(sql.latestVersion) ?? 0
}

export function keepsSlotIn(queries: Queries, queue: string, key: string): boolean {
  return queries.value(sql.keepsSlot, queue, key) === 1
}

export function readParts(queries: Queries, key: string, range: PartRange): RunPart[] {
  if ('names' in range) return queries.rows<PartRow>(sql.namedParts, key, JSON.stringify(range.names)).map(partOf)
  const { low, high } = prefixRange(range.prefix, range.after)
  return queries.rows<PartRow>(sql.partsBetween, key, low, high, limitOf(range.partsMax)).map(partOf)
}

export function readAllParts(queries: Queries, after: PartName | undefined, partsMax: number): (RunPart & PartName)[] {
  const { key: lastKey = '', name: lastName = '' } = after ?? {}
  return queries
    .rows<[string, ...PartRow]>(sql.partsAfter, lastKey, lastKey, lastName, limitOf(partsMax))
    .map(([key, ...part]) => ({ key: JSON.parse(key) as string, ...partOf(part) }))
}

function partOf([name, version, value]: PartRow): RunPart {
  return { name: JSON.parse(name) as string, value, version }
}
