/** Converts between runs and the rows of their tables. */
import { createHash } from 'node:crypto'
import { BoundedMap } from '../../../base/bounded-map.ts'
import { compareCodePoints } from '../../../base/text.ts'
import type { PartName, RunEntry, RunFacts, RunPart } from '../../../platform/run-store.ts'
import { laneBytes } from './lanes-sql.ts'
import { markOf, workMarkOf } from './marks.ts'
import { indexedName, jsonBytes, jsonIfCut, recordsOf } from './records.ts'

const laneIdBytes = 16
const knownLanesMax = 1_024
const knownLanes = new BoundedMap<string, string>(knownLanesMax)

/** The expression for each fact of the row `run`. */
export const factColumns = {
  module: 'run.module',
  functionName: 'run.function_name',
  route: 'run.route',
  queue: 'run.queue',
  group: 'coalesce(run.long_group, run.group_id)',
  priority: 'run.priority',
  order: 'run.ordinal',
  startedAtMs: 'run.started_at_ms',
  atMs: 'run.at_ms',
  dueMs: 'run.due_ms',
  owner: 'run.owner',
  isInterrupted: 'run.is_interrupted',
  keepsSlot: 'run.keeps_slot',
  isExempt: 'run.is_exempt',
  deadlineMs: 'run.deadline_ms',
  expiresMs: 'run.expires_ms',
  pin: 'run.pin',
  tags: 'run.tags',
  flag: 'run.flag',
  attempt: 'run.attempt',
  failure: 'run.failure',
} as const
const factNames = ['state', ...Object.keys(factColumns)]

export const wholeKeySql = 'coalesce(run.long_key, run.key)'
export const readClockMsSql = `date_part('epoch', statement_timestamp()) * 1000`
export const shownStateSql: string = `case when run.state = 'waiting' and run.due_ms <= ${readClockMsSql} then 'ready' else run.state end`
/** Packs the row `part`. */
export const packedPartSql = 'record_send(row(coalesce(part.long_name, part.name), part.version, part.value))'

/** Packs the row `run` as a `PackedRun`. */
export function packedRunSql(state: string, parts = 'null::bytea'): string {
  return `record_send(row(${wholeKeySql}, run.version, ${parts}, (select input from @.run_inputs i where i.run = run.id), run.details,
    run.claim_label, run.is_marked, ${state}, ${Object.values(factColumns).join(', ')}))`
}

export type PackedRun = readonly [
  key: Buffer,
  version: number,
  parts: Buffer | undefined,
  input: Buffer | undefined,
  details: Buffer,
  label: Buffer | undefined,
  isMarked: boolean,
  ...facts: unknown[],
]

/** Bytes are copied, so that they do not keep the whole answer alive. */
export function entryOf([key, version, , input, details, label, isMarked, ...values]: PackedRun): RunEntry {
  const facts: Record<string, unknown> = {}
  for (const [index, name] of factNames.entries()) {
    const value = values[index]
    if (value instanceof Buffer) facts[name] = value.toString()
    else if (Array.isArray(value)) facts[name] = value.map(String)
    else if (value !== undefined) facts[name] = value
  }
  return {
    key: key.toString(),
    version,
    facts: facts as unknown as RunFacts,
    input: new Uint8Array(input ?? []),
    details: new Uint8Array(details),
    ...(label !== undefined && { claim: { label: label.toString(), isMarked } }),
  }
}

export function entriesOf(packed: Buffer | undefined): RunEntry[] {
  return recordsOf<PackedRun>(packed).map(entryOf)
}

/** In the order of their names. */
export function partsOf(packed: Buffer | undefined): RunPart[] {
  return recordsOf<[Buffer, number, Buffer]>(packed)
    .map(([name, version, value]) => ({ name: name.toString(), version, value: new Uint8Array(value) }))
    .sort((left, right) => compareCodePoints(left.name, right.name))
}

/** Reads records of a run's key and one packed part. */
export function namedPartsOf(packed: Buffer | undefined): (RunPart & PartName)[] {
  return recordsOf<[Buffer, Buffer]>(packed).flatMap(([key, part]) =>
    partsOf(part).map((each) => ({ key: key.toString(), ...each })),
  )
}

/** The columns of a run that its key and facts decide, as JSON. */
export function rowOf(key: string, facts: RunFacts): object {
  const group = indexedName(facts.group)
  const isInLine = facts.state === 'ready' || (facts.state === 'waiting' && facts.dueMs !== undefined)
  return {
    mark: markOf(key),
    key: jsonBytes(indexedName(key)),
    long_key: jsonIfCut(key, indexedName(key)),
    state: facts.state,
    module: jsonBytes(facts.module),
    work_mark: workMarkOf(facts.module),
    function_name: jsonBytes(facts.functionName),
    route: jsonBytes(facts.route),
    queue: jsonBytes(facts.queue),
    group_id: jsonBytes(group),
    long_group: jsonIfCut(facts.group, group),
    priority: facts.priority,
    ordinal: facts.order,
    started_at_ms: facts.startedAtMs,
    at_ms: facts.atMs,
    due_ms: facts.dueMs,
    deadline_ms: facts.deadlineMs,
    expires_ms: facts.expiresMs,
    is_interrupted: facts.isInterrupted,
    keeps_slot: facts.keepsSlot,
    is_exempt: facts.isExempt,
    owner: facts.owner && jsonBytes(facts.owner),
    pin: facts.pin && jsonBytes(facts.pin),
    flag: facts.flag,
    attempt: facts.attempt,
    failure: facts.failure && jsonBytes(facts.failure),
    tags: facts.tags?.map(jsonBytes),
    tag_marks: facts.tags?.map(markOf),
    lane: isInLine ? laneOf(facts) : undefined,
    line: isInLine ? jsonBytes(facts.isExempt ? '' : group) : undefined,
    age_ms: isInLine ? (facts.dueMs ?? 0) : undefined,
  }
}

/** The server changes the byte for the slot if the queue has `keepSlot`. */
function laneOf(facts: RunFacts): string {
  const { queue, group, priority } = facts.isExempt ? { queue: '', group: '', priority: 0 } : facts
  const traits: number[] = []
  traits[laneBytes.lacksSlot] = facts.isInterrupted ? 0 : 1
  traits[laneBytes.priority] = priority
  traits[laneBytes.isWaiting] = Number(facts.state === 'waiting')
  traits[laneBytes.isGrouped] = Number(group !== '')
  const place = JSON.stringify([queue, facts.module, facts.route])
  const name = traits.join() + place
  let id = knownLanes.get(name)
  if (id === undefined) {
    id = jsonBytes(Buffer.concat([Buffer.from(traits), createHash('sha256').update(place).digest()], laneIdBytes))
    knownLanes.set(name, id)
  }
  return id
}
