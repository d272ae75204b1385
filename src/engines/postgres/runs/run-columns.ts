/** Converts between runs and the rows of their tables. */
import { hash } from 'node:crypto'
import { BoundedMap } from '../../../base/bounded-map.ts'
import { compareCodePoints } from '../../../base/text.ts'
import { isInLine } from '../../../run-store/claims/lines.ts'
import type { Claimed, PartName, RunEntry, RunFacts, RunPart, RunPut } from '../../../platform/run-store.ts'
import { Fields, recordsOf } from '../connection/binary-records.ts'
import { packBytes, type Packer, packInt } from '../connection/packer.ts'
import { wakeHashOf, workHashOf } from './run-wake-hashes.ts'
import { indexedName, storable } from './run-parameters.ts'
import { lenderPrefix, putColumns } from './tables-sql.ts'

const laneHashBytes = 12
const knownLanesMax = 1_024
const knownLanes = new BoundedMap<string, Buffer>(knownLanesMax)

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

export const wholeKeySql = 'coalesce(run.long_key, run.key)'
export const readClockMsSql = `date_part('epoch', statement_timestamp()) * 1000::float8`
export const shownStateSql: string = `case when run.state = 'waiting' and run.due_ms <= ${readClockMsSql} then 'ready' else run.state end`
/** Packs the row `part`. */
export const packedPartSql = 'record_send(row(coalesce(part.long_name, part.name), part.version, part.value))'

/** Packs the row `run` for `entryOf`. A claim adds its parts. */
export function packedRunSql(state: string, parts = 'null::bytea'): string {
  return `record_send(row(${wholeKeySql}, run.version, (select input from @.run_inputs where run_inputs.run = run.id), run.details,
    run.claim_label, run.is_marked, ${state}, ${Object.values(factColumns).join(', ')}, ${parts}))`
}

export type ClaimedRun = Claimed['runs'][number]

/** Reads all fields of a packed run but the last, which has its parts. */
function entryOf(fields: Fields): RunEntry {
  const key = fields.text() as string
  const version = fields.value<number>()
  const input = fields.bytes()
  const details = fields.bytes()
  const label = fields.text()
  const isMarked = fields.value<boolean>()
  const facts = factsOf(fields)
  return { key, version, facts, input, details, claim: label === undefined ? undefined : { label, isMarked } }
}

/** Reads the facts in the order of `factColumns`. */
function factsOf(fields: Fields): RunFacts {
  const facts: RunFacts = {
    state: fields.value(),
    module: fields.text() as string,
    functionName: fields.text() as string,
    route: fields.text() as string,
    queue: fields.text() as string,
    group: fields.text() as string,
    priority: fields.value(),
    order: fields.value(),
    startedAtMs: fields.value(),
    atMs: fields.value(),
    dueMs: fields.value(),
    owner: fields.text(),
    isInterrupted: fields.value(),
    keepsSlot: fields.value(),
    isExempt: fields.value(),
    deadlineMs: fields.value(),
    expiresMs: fields.value(),
    pin: fields.text(),
    tags: fields.value<Buffer[] | undefined>()?.map(String),
    flag: fields.value(),
    attempt: fields.value(),
    failure: fields.text(),
  }
  if (facts.flag?.startsWith(lenderPrefix) !== true) return facts
  return { ...facts, flag: undefined, lender: Buffer.from(facts.flag.slice(lenderPrefix.length), 'hex').toString() }
}

export function claimedRunOf(packed: Buffer): ClaimedRun {
  const fields = new Fields(packed)
  fields.next()
  const { key, version, facts, input, details, claim } = entryOf(fields)
  const parts = fields.records()
  return { key, version, facts, input, details, claim, parts: parts && partsOf(parts) }
}

export function entriesOf(packed: Buffer | undefined): RunEntry[] {
  const entries: RunEntry[] = []
  const fields = new Fields(packed)
  while (fields.next() > 0) {
    entries.push(entryOf(fields))
    fields.value()
  }
  return entries
}

/** Returns the parts in the order of their names. */
export function partsOf(fields: Fields): RunPart[] {
  const parts: RunPart[] = []
  while (fields.next() > 0)
    parts.push({ name: fields.text() as string, version: fields.value(), value: fields.bytes() })
  return parts.length > 1 ? parts.sort((left, right) => compareCodePoints(left.name, right.name)) : parts
}

/** Reads records of a run's key and one packed part. */
export function namedPartsOf(packed: Buffer | undefined): (RunPart & PartName)[] {
  return recordsOf<[Buffer, Buffer]>(packed).flatMap(([key, part]) =>
    partsOf(new Fields(part)).map((each) => ({ key: key.toString(), ...each })),
  )
}

/** A put, with the position of its write in the round. */
export interface PlacedPut {
  readonly position: number
  readonly key: string
  readonly wakeHash: number
  readonly ifVersion: number | undefined
  readonly put: RunPut
}

export const rowFieldCount: number = 4 + Object.keys(putColumns).length

/** Packs the fields of a row of `live_runs`, in the order of `putColumns`. */
export function packRow(packer: Packer, placed: PlacedPut): void {
  const { position, key, wakeHash, ifVersion, put } = placed
  const { facts } = put
  const shortKey = indexedName(key)
  const group = indexedName(facts.group)
  packer.bigint(position)
  packer.int(wakeHash)
  packer.bytes(shortKey)
  packer.bytes(shortKey === key ? null : key)
  packer.float(facts.startedAtMs)
  packer.float(facts.atMs)
  packer.bigint(facts.order)
  packer.float(facts.dueMs)
  packer.float(facts.deadlineMs)
  packer.float(facts.expiresMs)
  packer.float(facts.attempt)
  packer.int(facts.priority)
  packer.int(workHashOf(facts.module))
  packer.flag(facts.isInterrupted)
  packer.flag(facts.keepsSlot)
  packer.flag(facts.isExempt)
  packer.bytes(facts.state)
  packer.bytes(facts.module)
  packer.bytes(facts.functionName)
  packer.bytes(facts.route)
  packer.bytes(facts.queue)
  packer.bytes(group)
  packer.bytes(group === facts.group ? null : facts.group)
  if (isInLine(facts)) {
    packer.composed(facts, packLane)
    packer.bytes(facts.isExempt ? '' : group)
    packer.composed(placed, packAge)
  } else packNulls(packer, 3)
  packer.bytes(facts.owner)
  packer.bytes(facts.pin)
  packer.bytes(facts.lender === undefined ? facts.flag : lenderPrefix + Buffer.from(facts.lender).toString('hex'))
  packer.bytes(facts.failure)
  packer.array(facts.tags, packBytes)
  packer.array(facts.tags?.map(wakeHashOf), packInt)
  // Only a claim sets these two.
  packNulls(packer, 2)
  // The server replaces it with the new version.
  packer.bigint(storable(ifVersion))
  packer.bytes(put.details)
}

function packNulls(packer: Packer, count: number): void {
  for (let index = 0; index < count; index++) packer.null()
}

export function packAge(packer: Packer, { key, put: { facts } }: PlacedPut): void {
  const shortKey = indexedName(key)
  packer.rawOrdered(facts.dueMs ?? 0)
  packer.rawByte(0)
  packer.rawOrdered(facts.order)
  if (typeof shortKey === 'string') packer.rawText(shortKey)
  else packer.raw(shortKey)
}

/** A lane's id begins with the `laneBytes`. The server changes the first if the queue has `keepSlot`. */
export function packLane(packer: Packer, facts: RunFacts): void {
  const { isExempt = false } = facts
  packer.rawByte(facts.isInterrupted ? 0 : 1)
  packer.rawByte(isExempt ? 0 : facts.priority)
  packer.rawByte(Number(facts.state === 'waiting'))
  packer.rawByte(Number(!isExempt && facts.group !== ''))
  const name = hashedNameOf(facts)
  let digest = knownLanes.get(name)
  if (digest === undefined) {
    digest = hash('sha256', name, 'buffer').subarray(0, laneHashBytes)
    knownLanes.set(name, digest)
  }
  packer.raw(digest)
}

/** Runs without a group that have the same name are in the same lane. */
export function laneNameOf(facts: RunFacts): string {
  return `${facts.isInterrupted} ${facts.priority} ${facts.state} ${facts.isExempt} ${hashedNameOf(facts)}`
}

function hashedNameOf({ module, route, queue, isExempt }: RunFacts): string {
  return `${module.length} ${route.length} ${module}${route}${isExempt ? '' : queue}`
}
