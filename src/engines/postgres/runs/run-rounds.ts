/** What the rounds of a request do to runs, as its parameter `run_rounds`. `tables-sql.ts` has the types. */
import type { Transaction } from '../../../platform/engine.ts'
import type { PartWrite, RunPut, RunWrite } from '../../../platform/run-store.ts'
import { packBytes, packedArray, type Packer, packInt } from '../connection/packer.ts'
import { type Claim, type Command, offerFieldCount, packOffer } from './request-commands.ts'
import { deadlineHash, endOffset, wakeHashOf, partHashOf, removalOffset, workHashOf } from './run-wake-hashes.ts'
import { indexedName } from './run-parameters.ts'
import { isInLine } from '../../../platform/claims/lines.ts'
import { packRow, type PlacedPut, rowFieldCount } from './run-columns.ts'

const fieldCounts = { round: 5, changes: 11, write: 9, partVersion: 2, input: 3, part: 5 }
/** The server has one table of locks for all its users, with 64 for each connection by default. */
const lockedRunsMax = 48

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
      const workHash = workHashOf(facts.module)
      if (this.wakeHashes?.includes(workHash) !== true) this.#addHash(workHash)
    }
    if (facts.deadlineMs !== undefined) this.#addHash(deadlineHash)
  }

  #addHash(wakeHash: number): void {
    this.wakeHashes = appended(this.wakeHashes, wakeHash)
  }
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
  packer.record(fieldCounts.changes, changes, packChanges)
  packer.record(offerFieldCount, claim, packOffer)
  packer.bytes(command && JSON.stringify(command))
  packer.int((claim ?? command) && number)
  packer.array(guarded, packInt)
}

function packChanges(packer: Packer, changes: Changes): void {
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
