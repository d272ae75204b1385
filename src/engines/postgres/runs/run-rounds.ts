/** What the rounds of a request do to runs, as its parameter `run_rounds`. `tables-sql.ts` has the types. */
import type { Transaction } from '../../../platform/engine.ts'
import type { PartWrite, RunFacts, RunPut, RunWrite } from '../../../platform/run-store.ts'
import { packBytes, packedArray, type Packer, packInt } from '../connection/packer.ts'
import { type Claim, type Command, offerFieldCount, packOffer } from './request-commands.ts'
import { endOffset, wakeHashOf, partHashOf, removalOffset, workHashOf } from './run-wake-hashes.ts'
import { indexedName } from './run-parameters.ts'
import { isInLine } from '../../../platform/claims/lines.ts'
import { packAge, packLane, packRow, type PlacedPut, rowFieldCount } from './run-columns.ts'
import { shapes } from './write-sql.ts'

const fieldCounts = { round: 18, entry: 8, write: 9, partVersion: 2, input: 3, part: 5 }
const changeFieldCount = 13
const shapeEntries = Object.entries(shapes)
/** The server has one table of locks for all its users, with 64 for each connection by default. */
export const lockedRunsMax = 48

/** A claim or a command is executed after the writes of its round, if the conditions of its transaction hold. */
export interface Commanding extends Transaction {
  readonly claim?: Claim | undefined
  readonly command?: Command | undefined
}

export type Round = readonly Commanding[]

export function concernsRuns({ runs, claim, command }: Commanding): boolean {
  return (runs !== undefined && runs.length > 0) || (claim ?? command) !== undefined
}

/** Decides which consecutive transactions may share a version: those that name different runs. */
export class SharedVersion {
  readonly #keys = new Set<string>()

  /** Adds the transaction; false if it needs a later version. */
  admit({ runs = [] }: Transaction): boolean {
    if (runs.some(({ key }) => this.#keys.has(key))) return false
    for (const { key } of runs) this.#keys.add(key)
    return true
  }
}

export function packRounds(rounds: readonly Round[]): Buffer {
  return packedArray(rounds, packRound, fieldCounts.round)
}

/** The parameter `locked_runs`: the wake hashes of all written runs, in the order of their locks. Null if the request must be alone. */
export function lockedRunsOf(rounds: readonly Round[]): string | null {
  const wakeHashes: number[] = []
  for (const round of rounds)
    for (const { runs, command } of round) {
      if (command !== undefined) return null
      if (runs !== undefined) for (const { key } of runs) wakeHashes.push(wakeHashOf(key))
    }
  if (wakeHashes.length > lockedRunsMax) return null
  if (wakeHashes.length > 1) wakeHashes.sort((left, right) => left - right)
  return `{${wakeHashes.join()}}`
}

interface NumberedWrite {
  readonly transaction: number
  readonly write: RunWrite
}

interface PlacedPart {
  readonly position: number
  readonly part: PartWrite
}

/** The runs of a round that enter one lane. */
interface Entry {
  count: number
  /** No other has a lesser age, apart from its key. */
  oldest: PlacedPut
}

/** The writes of a round, by the statement that executes them. A list without items is unset. */
class Changes {
  readonly writes: NumberedWrite[] = []
  queues: string[] | undefined
  wakeHashes: number[] | undefined
  started: PlacedPut[] | undefined
  changed: PlacedPut[] | undefined
  ended: PlacedPut[] | undefined
  inputs: PlacedPut[] | undefined
  parts: PlacedPart[] | undefined
  deletedParts: PlacedPart[] | undefined
  entersLines = false
  hasGroups = false
  entries: Entry[] | undefined

  add(transaction: number, write: RunWrite): void {
    const { key, put, parts = [] } = write
    const position = this.writes.push({ transaction, write })
    if (put !== undefined) this.#addPut(position, write, put)
    if (write.removes) for (const offset of [0, endOffset, removalOffset]) this.#addHash(wakeHashOf(key) + offset)
    for (const part of parts) {
      this.#addHash(partHashOf(key, part.name))
      if (part.value === undefined) this.deletedParts = appended(this.deletedParts, { position, part })
      else this.parts = appended(this.parts, { position, part })
    }
  }

  #addPut(position: number, { key, ifVersion }: RunWrite, put: RunPut): void {
    const { facts, input } = put
    const wakeHash = wakeHashOf(key)
    const placed = { position, key, wakeHash, put }
    const isLive = facts.state === 'running' || facts.state === 'ready' || facts.state === 'waiting'
    if (!isLive) this.ended = appended(this.ended, placed)
    else if (ifVersion === 0) this.started = appended(this.started, placed)
    else this.changed = appended(this.changed, placed)
    if (input !== undefined) this.inputs = appended(this.inputs, placed)
    if (this.queues?.at(-1) !== facts.queue) this.queues = appended(this.queues, facts.queue)
    this.#addHash(wakeHash)
    if (!isLive || (input !== undefined && ifVersion !== 0)) this.#addHash(wakeHash + endOffset)
    if (isInLine(facts)) {
      this.entersLines = true
      this.#addEntry(placed)
      const workHash = workHashOf(facts.module)
      if (this.wakeHashes?.includes(workHash) !== true) this.#addHash(workHash)
    }
  }

  #addEntry(placed: PlacedPut): void {
    const { facts } = placed.put
    this.hasGroups ||= facts.group !== '' && facts.isExempt !== true
    if (this.hasGroups) return
    const entry = this.entries?.find(({ oldest }) => isSameLane(oldest.put.facts, facts))
    if (entry === undefined) {
      this.entries = appended(this.entries, { count: 1, oldest: placed })
      return
    }
    const { dueMs = 0, order } = entry.oldest.put.facts
    entry.count++
    if (((facts.dueMs ?? 0) - dueMs || facts.order - order) < 0) entry.oldest = placed
  }

  #addHash(wakeHash: number): void {
    this.wakeHashes = appended(this.wakeHashes, wakeHash)
  }
}

function isSameLane(left: RunFacts, right: RunFacts): boolean {
  return (
    left.queue === right.queue &&
    left.module === right.module &&
    left.route === right.route &&
    left.priority === right.priority &&
    left.state === right.state &&
    left.isInterrupted === right.isInterrupted &&
    left.isExempt === right.isExempt
  )
}

function appended<Item>(items: Item[] | undefined, item: Item): Item[] {
  if (items === undefined) return [item]
  items.push(item)
  return items
}

function packRound(packer: Packer, round: Round): void {
  let changes: Changes | undefined
  let guarded: number[] | undefined
  let number = 0
  for (const { conditions = [], runs = [] } of round) {
    number++
    if (conditions.length > 0) guarded = appended(guarded, number)
    for (const write of runs) {
      changes ??= new Changes()
      changes.add(number, write)
    }
  }
  const { claim, command } = round[number - 1] as Commanding
  if (changes === undefined) for (let field = 0; field < changeFieldCount; field++) packer.null()
  else packChanges(packer, changes)
  packer.record(offerFieldCount, claim, packOffer)
  packer.flag(claim?.expectsGroups)
  packer.bytes(command && JSON.stringify(command))
  packer.int((claim ?? command) && number)
  packer.array(guarded, packInt)
}

function shapeOf({ inputs, parts, deletedParts, ended, started, changed }: Changes): string | undefined {
  const lists = { inputs, parts, deleted_parts: deletedParts, ended, started, changed }
  let listCount = 0
  for (const list of Object.values(lists)) if (list !== undefined) listCount++
  for (const [name, allowed] of shapeEntries) {
    let allowedCount = 0
    for (const list of allowed) if (lists[list] !== undefined) allowedCount++
    if (allowedCount === listCount) return name
  }
  return undefined
}

function packChanges(packer: Packer, changes: Changes): void {
  packer.bytes(shapeOf(changes))
  packer.array(changes.writes, packWrite, fieldCounts.write)
  packer.array(changes.queues, packBytes)
  packer.array(changes.wakeHashes, packInt)
  if (changes.started !== undefined && changes.started.length > 2) changes.started.sort(byLane)
  packer.array(changes.started, packRow, rowFieldCount)
  packer.array(changes.changed, packRow, rowFieldCount)
  packer.array(changes.ended, packRow, rowFieldCount)
  packer.array(changes.ended, packKey)
  packer.array(changes.inputs, packInput, fieldCounts.input)
  packer.array(changes.parts, packPart, fieldCounts.part)
  packer.array(changes.deletedParts, packPart, fieldCounts.part)
  packer.flag(changes.entersLines)
  // A run that starts as running enters no lane, but a roster must not miss it.
  const entries = changes.entries ?? (changes.started && [])
  packer.array(changes.hasGroups ? undefined : entries, packEntry, fieldCounts.entry)
}

function packEntry(packer: Packer, { count, oldest }: Entry): void {
  const { facts } = oldest.put
  packer.int(workHashOf(facts.module))
  packer.bytes(facts.module)
  packer.bytes(facts.isExempt ? '' : facts.queue)
  packer.bytes(facts.route)
  packer.int(count)
  packer.composed(facts, packLane)
  packer.composed(oldest, packAge)
  packer.float(facts.dueMs)
}

/** The server prepares a lane once for consecutive runs. */
function byLane({ put: { facts: left } }: PlacedPut, { put: { facts: right } }: PlacedPut): number {
  return (
    left.priority - right.priority ||
    Number(left.group === '') - Number(right.group === '') ||
    Number(left.state === 'waiting') - Number(right.state === 'waiting')
  )
}

function packWrite(packer: Packer, { transaction, write }: NumberedWrite): void {
  const { ifVersion, ifParts, put, parts } = write
  packer.int(transaction)
  packer.bytes(indexedName(write.key))
  packer.bigint(ifVersion === undefined ? undefined : storable(ifVersion))
  packer.bytes(write.ifOwner)
  packer.array(ifParts, packPartVersion, fieldCounts.partVersion)
  packer.flag(put === undefined && parts?.some(({ value }) => value !== undefined))
  packer.flag(put?.input !== undefined && ifVersion !== 0)
  packer.flag(write.removes)
  packer.flag(write.ifNeverStaged)
}

function packPartVersion(packer: Packer, { name, version }: NonNullable<RunWrite['ifParts']>[number]): void {
  packer.bytes(indexedName(name))
  packer.bigint(storable(version))
}

function packKey(packer: Packer, { key }: PlacedPut): void {
  packer.bytes(indexedName(key))
}

function packInput(packer: Packer, { position, put }: PlacedPut): void {
  packer.bigint(position)
  packer.null()
  packer.bytes(put.input)
}

function packPart(packer: Packer, { position, part: { name, value } }: PlacedPart): void {
  const short = indexedName(name)
  packer.bigint(position)
  packer.null()
  packer.bytes(short)
  packer.bytes(short === name ? null : name)
  packer.bytes(value)
}

/** A version that cannot exist must fail its own transaction, and not the whole request. */
function storable(version: number): number {
  return Number.isSafeInteger(version) ? version : -1
}
