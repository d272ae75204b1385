/** The values of the store's own rows: `[format, object]` in MessagePack. Inputs, details and parts are stored as given. */
import { decode, encodeOwn } from '../../base/codec/codec.ts'
import { attempt } from '../../base/thrown.ts'
import type { Candidate } from '../claims/lines.ts'
import { type QueueState, unchangedQueue } from '../claims/queue-state.ts'
import type { Entry } from '../../platform/engine.ts'
import { type RecentStarts, type RunEntry, type RunFacts, runStates, type Scope } from '../../platform/run-store.ts'

const format = 1

export interface RunRow extends Candidate {
  readonly claim?: RunEntry['claim']
  /** The write of this row has also written the input. */
  readonly hasNewInput?: true
}

export interface StartsRow {
  /** The times are by the wall clock of the writer. */
  readonly starts: RecentStarts
  /** Unset if the starts were restored. */
  readonly added?: { readonly count: number; readonly perMs: number }
}

/** The parts that the latest write of parts has named. A run without this row has no part. */
export interface NoteRow {
  readonly names: readonly string[]
}

export interface WorkerRow extends Scope {
  /** False if its last claim has filled its slots. */
  readonly isWaiting: boolean
  /** Set while it repeats a claim that has lost a race in these queues. `since` is the revision of the first try. */
  readonly insists?: { readonly since: number; readonly queues: readonly string[] }
}

export const emptyRow: Uint8Array = encodeRow({})

export function encodeRow(content: object): Uint8Array {
  return encodeOwn([format, content])
}

/** Undefined for a row that is absent, damaged or of a later format. */
export function contentOf<Content extends object>(value: Uint8Array | undefined): Content | undefined {
  const row = value && attempt(() => decode(value))
  if (!Array.isArray(row) || row[0] !== format || typeof row[1] !== 'object') return undefined
  return (row[1] as Content | null) ?? undefined
}

export function runRowOf(value: Uint8Array | undefined): RunRow | undefined {
  const row = contentOf<RunRow>(value)
  return typeof row?.key === 'string' && runStates.includes(row.facts?.state) ? row : undefined
}

export function startsRowOf(value: Uint8Array | undefined): StartsRow | undefined {
  const row = contentOf<StartsRow>(value)
  return Array.isArray(row?.starts) ? row : undefined
}

export function queueStateOf(value: Uint8Array | undefined): QueueState {
  if (value === undefined) return unchangedQueue
  const state = contentOf<QueueState>(value)
  if (state?.limits !== undefined) return state
  const isNewer = attempt(() => (decode(value) as [number])[0] > format)
  return { ...unchangedQueue, flaw: isNewer ? 'state-newer' : 'state-damaged' }
}

/** Stands for facts that cannot be read, so that the run can be listed, put and removed. */
export const unreadableFacts: RunFacts = {
  state: 'stopped',
  flag: 'unreadable',
  module: '',
  functionName: '',
  route: '',
  queue: '',
  group: '',
  priority: 0,
  order: 0,
  startedAtMs: 0,
  atMs: 0,
}

type Stored = Pick<Entry, 'value'> | undefined

export function entryOf(
  key: string,
  version: number,
  row: RunRow | undefined,
  details: Stored,
  input: Stored,
): RunEntry {
  return {
    key,
    version,
    facts: row?.facts ?? unreadableFacts,
    details: details?.value ?? new Uint8Array(0),
    input: input?.value ?? new Uint8Array(0),
    ...(row?.claim !== undefined && { claim: row.claim }),
  }
}

export function withoutUnset<Fields extends object>(fields: Fields): Fields {
  const set: Partial<Fields> = {}
  for (const name in fields) if (fields[name] !== undefined) set[name] = fields[name]
  return set as Fields
}
