/** What the rounds of a request do to runs, as its parameter `run_rounds`. `tables-sql.ts` has the types. */
import type { Transaction } from '../../../platform/engine.ts'
import type { PartWrite, RunFacts, RunWrite } from '../../../platform/run-store.ts'
import { packBytes, packedArray, type Packer, packInt } from '../connection/packer.ts'
import { ints } from '../system/binary-values.ts'
import { type Claim, type Command, offerFieldCount, packOffer } from './request-commands.ts'
import { endOffset, wakeHashOf, partHashOf, removalOffset, workHashOf } from './run-wake-hashes.ts'
import { indexedName, storable } from './run-parameters.ts'
import { isInLine } from '../../../run-store/claims/lines.ts'
import { laneNameOf, packAge, packLane, packRow, type PlacedPut, rowFieldCount } from './run-columns.ts'
import { plainEnds, shapes } from './write-sql.ts'

const fieldCounts = { round: 23, entry: 8, write: 9, partVersion: 2, input: 3, part: 5 }
const changeFieldCount = 15
const shapeEntries = Object.entries(shapes)
const listNames = [...new Set(Object.values(shapes).flat())]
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

/** A round, sorted into the lists that the server gets. */
export interface PreparedRound {
  readonly changes: Changes | undefined
  /** The numbers of the transactions that have conditions on keys. */
  readonly guarded: readonly number[] | undefined
  readonly length: number
  readonly claim: Claim | undefined
  readonly command: Command | undefined
}

export function prepareRound(round: Round): PreparedRound {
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
  return { changes, guarded, length: number, claim, command }
}

/** @param surveys - set if the request has a stamp. */
export function packRounds(
  rounds: readonly PreparedRound[],
  surveys?: { ofOffer(id: number): Buffer | undefined },
): Buffer {
  const pack = (packer: Packer, round: PreparedRound): void =>
    packRound(packer, round, round.claim && surveys?.ofOffer(round.claim.id))
  return packedArray(rounds, pack, fieldCounts.round)
}

/** The parameter `locked_runs`: these wake hashes in the order of their locks. Null if they are too many. */
export function lockedRunsOf(wakeHashes: readonly number[]): Buffer | null {
  return wakeHashes.length > lockedRunsMax ? null : ints(wakeHashes.toSorted((left, right) => left - right))
}

/**
 * The parameters `locked_runs`, `shares_lines` and `expects_order`.
 * @param expectsSettings - the queues of the writes probably have limits, or a reader of their endings.
 */
export function locksOf(
  rounds: readonly PreparedRound[],
  expectsSettings: boolean,
): { readonly lockedRuns: Buffer | null; readonly sharesLines: boolean; readonly beginsOrdered: boolean } {
  let wakeHashes: number[] = []
  let hasCommand = false
  let sharesLines = false
  for (const { changes, claim, command } of rounds) {
    if (changes !== undefined) wakeHashes = wakeHashes.concat(changes.runHashes)
    hasCommand ||= command !== undefined
    sharesLines ||= changes?.sharesLines === true || (claim !== undefined && claim.expectsOrder !== true)
  }
  const { changes, claim } = rounds[0] as PreparedRound
  // What can be written before the lines' lock is taken shortens the wait of all others.
  const beginsOrdered =
    changes === undefined ? expectsSettings || claim?.expectsOrder === true : expectsSettings && !changes.isCountable
  return {
    lockedRuns: hasCommand ? null : lockedRunsOf(wakeHashes),
    sharesLines: sharesLines && !expectsSettings,
    beginsOrdered,
  }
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
  readonly lane: string
  count: number
  /** No other has a lesser age, apart from its key. */
  oldest: PlacedPut
}

/** The writes of a round, by the statement that executes them. A list without items is unset. */
export class Changes {
  readonly writes: NumberedWrite[] = []
  /** The wake hash of each write's run. */
  readonly runHashes: number[] = []
  queues: string[] | undefined
  wakeHashes: number[] | undefined
  started: PlacedPut[] | undefined
  changed: PlacedPut[] | undefined
  ended: PlacedPut[] | undefined
  inputs: PlacedPut[] | undefined
  parts: PlacedPart[] | undefined
  deleted_parts: PlacedPart[] | undefined
  entersLines = false
  hasGroups = false
  entries: Entry[] | undefined
  /** A part that one of the writes expects to be absent. */
  absentPart: string | undefined
  #plainEndCount = 0

  add(transaction: number, write: RunWrite): void {
    const { key, ifVersion, put, parts = [] } = write
    const position = this.writes.push({ transaction, write })
    const wakeHash = wakeHashOf(key)
    this.runHashes.push(wakeHash)
    if (put !== undefined) this.#addPut({ position, key, wakeHash, ifVersion, put })
    if (put !== undefined && !isLiveState(put.facts.state)) this.#countEnd(write)
    if (write.removes) for (const offset of [0, endOffset, removalOffset]) this.#addHash(wakeHash + offset)
    for (const part of parts) {
      this.#addHash(partHashOf(key, part.name))
      if (part.value === undefined) this.deleted_parts = appended(this.deleted_parts, { position, part })
      else this.parts = appended(this.parts, { position, part })
    }
  }

  /** A run that starts as running enters no lane, but a roster must not miss it. */
  get sharesLines(): boolean {
    return !this.hasGroups && (this.entries ?? this.started) !== undefined
  }

  get endsPlainly(): boolean {
    return this.#plainEndCount === this.writes.length
  }

  /** Whether the limits of its queues can count it after it has been written. */
  get isCountable(): boolean {
    return this.endsPlainly || (this.started?.length === this.writes.length && this.started.every(takesNoPlace))
  }

  #countEnd({ ifVersion = 0, ifOwner, ifNeverStaged, ifParts = [], put, parts }: RunWrite): void {
    if (ifVersion <= 0 || (ifOwner ?? ifNeverStaged ?? put?.input ?? parts?.[0]) !== undefined) return
    for (const { name, version } of ifParts) {
      this.absentPart ??= name
      if (version !== 0 || name !== this.absentPart) return
    }
    this.#plainEndCount++
  }

  #addPut(placed: PlacedPut): void {
    const { wakeHash, ifVersion, put } = placed
    const { facts, input } = put
    const isLive = isLiveState(facts.state)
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
    const lane = laneNameOf(facts)
    const entry = this.entries?.find((each) => each.lane === lane)
    if (entry === undefined) {
      this.entries = appended(this.entries, { lane, count: 1, oldest: placed })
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

function isLiveState(state: RunFacts['state']): boolean {
  return state === 'running' || state === 'ready' || state === 'waiting'
}

function appended<Item>(items: Item[] | undefined, item: Item): Item[] {
  if (items === undefined) return [item]
  items.push(item)
  return items
}

function packRound(packer: Packer, round: PreparedRound, survey: Buffer | undefined): void {
  const { changes, guarded, length, claim, command } = round
  if (changes === undefined) for (let field = 0; field < changeFieldCount; field++) packer.null()
  else packChanges(packer, changes)
  packer.record(offerFieldCount, claim, packOffer)
  packer.bytes(survey)
  packer.flag(claim?.expectsOrder)
  packer.flag(claim && needsCount(claim))
  packer.flag(claim?.isReview)
  packer.bytes(command && JSON.stringify(command))
  packer.int((claim ?? command) && length)
  packer.array(guarded, packInt)
}

/**
 * One lane of ready runs needs no count, unless the worker asks whether any run is left. A worker without notifications
 * must also learn whether it has skipped a run, which a listener's poll would find.
 */
function needsCount({ offer, listener }: Claim): boolean {
  return offer.hasMoreRoom === true || listener === undefined
}

function shapeOf(changes: Changes): string | undefined {
  if (changes.endsPlainly) return plainEnds
  const used = listNames.filter((list) => changes[list] !== undefined)
  return shapeEntries.find(([, allowed]) => used.every((list) => allowed.includes(list)))?.[0]
}

function takesNoPlace({ put: { facts } }: PlacedPut): boolean {
  return isInLine(facts) && facts.isInterrupted === undefined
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
  packer.bytes(changes.absentPart && indexedName(changes.absentPart))
  packer.array(changes.inputs, packInput, fieldCounts.input)
  packer.array(changes.parts, packPart, fieldCounts.part)
  packer.array(changes.deleted_parts, packPart, fieldCounts.part)
  packer.flag(changes.entersLines)
  packer.flag(changes.isCountable)
  packer.array(changes.hasGroups ? undefined : changes.entries, packEntry, fieldCounts.entry)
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
  packer.bigint(storable(ifVersion))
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
