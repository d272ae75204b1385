/** Decides what becomes of rows of runs and their parts, and packs that into transactions. */
import { attempt } from '../../../base/thrown.ts'
import { type CarriedRun, carriedRunOf, carriedRunRowOf } from '../../../platform/carried-runs.ts'
import { checkTransaction } from '../../../platform/checked-transaction.ts'
import { type Engine, type Operation, operationsPerTransactionMax, type Transaction } from '../../../platform/engine.ts'
import { unreadableFacts } from '../../../run-store/keyed-runs/keyed-rows.ts'
import {
  operationsOf,
  parseRowName,
  type PartWrite,
  rowNameOf,
  type RunEntry,
  type RunPut,
  type RunWrite,
} from '../../../platform/run-store.ts'
import type { Row } from '../../../core/store/row-formats.ts'
import { afterLostClaimAhead, asCutOff } from '../state/run-transactions.ts'
import { putOf } from '../state/run-facts.ts'
import { readableRunOf, type RunRow, writtenRowOf } from '../state/rows.ts'
import { convertedPart, withTailAsPage } from './earlier-pages.ts'
import { slotKeepersAmong } from './earlier-queues.ts'
import { type EarlierRun, earlierRowOf, runPrefix } from './earlier-runs.ts'

/** These bounds keep a transaction within etcd's default limits. */
const runsPerTransactionMax = 42
const transactionBytesMax = 524_288
const recordedMembersMax = 4

/** What replaces one row. It is committed as a whole, so each run and each part is always in exactly one place. */
export interface Move {
  readonly then: readonly Operation[]
  readonly write?: RunWrite
  readonly sizeBytes: number
}

export function deletionOf({ key }: Pick<Row, 'key'>): Move {
  return { then: [{ kind: 'delete', key }], sizeBytes: key.length }
}

/**
 * Leaves the pointers, which the jobs of their segments overwrite. Those jobs become carried rows, since they may not
 * fit into one transaction as runs. `movesOfRemainingRuns` takes both.
 * @param setAside - the keys of the runs that were once unreadable.
 */
export async function movesOfRuns(
  engine: Engine,
  rows: readonly Row[],
  setAside: ReadonlySet<string>,
): Promise<Move[]> {
  const moves: Move[] = []
  const runs: (EarlierRun & { readonly stored: Row })[] = []
  for (const stored of rows) {
    const earlier = earlierRowOf(stored)
    if (earlier.kind === 'run') runs.push({ ...earlier.run, stored })
    else if (earlier.kind === 'segment') moves.push(unpackingOf(stored, earlier.jobs))
    else if (earlier.kind !== 'pointer') moves.push(await moveOfCarried(engine, stored))
  }
  const keepers = await slotKeepersAmong(engine, runs)
  for (const { key, row, stored } of runs) {
    const state = setAside.has(key) ? stateAfterSettingAside(row) : row.state
    const { row: paged, page } = withTailAsPage(row)
    const put = attempt(() => putOf({ ...paged, state, keepsSlot: keepers.has(key), recorded: recordedOf(row) }))
    moves.push(moveOfRun(stored, put, page))
  }
  return moves
}

/** A pointer that remains is an unreadable run if its segment is damaged, and no run if an operator has removed that. */
export function movesOfRemainingRuns(engine: Engine, rows: readonly Row[]): Promise<Move[]> {
  const moves = rows.map(async (stored) => {
    const earlier = earlierRowOf(stored)
    const isDangling = earlier.kind === 'pointer' && (await engine.runs.read([earlier.segment])).length === 0
    return isDangling ? deletionOf(stored) : await moveOfCarried(engine, stored)
  })
  return Promise.all(moves)
}

/** Call it when all runs have moved. It drops the parts without a run, such as those of a fork that never began. */
export async function movesOfParts(engine: Engine, rows: readonly Row[]): Promise<Move[]> {
  const names = rows.map(({ key }) => attempt(() => parseRowName(key)))
  const runs = await engine.runs.read([...new Set(names.flatMap((name) => name?.key ?? []))])
  const existing = new Set(runs.map(({ key }) => key))
  return rows.map((row, index) => {
    const name = names[index]
    if (name?.part === undefined || !existing.has(name.key)) return deletionOf(row)
    return replacementOf(row, { key: name.key, parts: [convertedPart(name.part, row)] })
  })
}

export function transactionsOf(moves: readonly Move[]): Transaction[] {
  const groups: { moves: Move[]; operations: number; runs: number; sizeBytes: number }[] = []
  for (const move of moves) {
    const operations = move.then.length + (move.write === undefined ? 0 : operationsOf(move.write))
    let group = groups.at(-1)
    if (
      group === undefined ||
      group.runs === runsPerTransactionMax ||
      group.operations + operations > operationsPerTransactionMax ||
      group.sizeBytes + move.sizeBytes > transactionBytesMax
    ) {
      group = { moves: [], operations: 0, runs: 0, sizeBytes: 0 }
      groups.push(group)
    }
    group.moves.push(move)
    group.operations += operations
    group.sizeBytes += move.sizeBytes
    if (move.write !== undefined) group.runs++
  }
  return groups.map((group) => transactionOf(group.moves))
}

function transactionOf(moves: readonly Move[]): Transaction {
  const writes = new Map<string, RunWrite>()
  for (const { write } of moves) {
    if (write === undefined) continue
    const before = writes.get(write.key)?.parts
    writes.set(write.key, before === undefined ? write : { ...write, parts: before.concat(write.parts ?? []) })
  }
  return { then: moves.flatMap(({ then }) => then), runs: writes.size === 0 ? undefined : [...writes.values()] }
}

function unpackingOf(segment: Row, jobs: readonly EarlierRun[]): Move {
  const rows = attempt(() => jobs.map(({ key, row }) => carriedRunRowOf(key, putOf(row) as CarriedRun)))
  if (rows === undefined) return moveOfRun(segment, undefined)
  return {
    then: [...rows.map((row): Operation => ({ kind: 'put', ...row })), ...deletionOf(segment).then],
    sizeBytes: rows.reduce((sum, { key, value }) => sum + key.length + value.length, 0),
  }
}

async function moveOfCarried({ encryption }: Engine, stored: Row): Promise<Move> {
  let carried = carriedRunOf(stored)
  if (carried?.claim !== undefined && encryption !== undefined)
    carried = {
      ...carried,
      input: await encryption.decrypt(carried.input),
      details: await encryption.decrypt(carried.details),
    }
  return moveOfRun(stored, carried && wholePutOf({ ...carried, key: stored.key.slice(runPrefix.length), version: 0 }))
}

/**
 * The put that writes a run again, whose owner is gone. A put cannot restore a claim, so what the claim has changed becomes
 * part of the details, and a claim ahead ends.
 */
export function wholePutOf(entry: RunEntry): RunPut {
  const run = entry.claim && readableRunOf(entry)
  if (run === undefined) return { facts: entry.facts, details: entry.details, input: entry.input }
  return putOf(run.isAhead ? asCutOff(afterLostClaimAhead(run, writtenRowOf(entry))) : run.row)
}

/** Without a put that the store accepts, the run is set aside with its bytes. */
function moveOfRun(stored: Row, put: RunPut | undefined, page?: PartWrite): Move {
  const write = { key: stored.key.slice(runPrefix.length), ifVersion: 0, put }
  if (put !== undefined && attempt(() => checkTransaction({ then: [], runs: [write] })))
    return page === undefined ? replacementOf(stored, write) : replacementWithPage(stored, write, page)
  const unreadable = { facts: { ...unreadableFacts }, details: stored.value, input: new Uint8Array(0) }
  return replacementOf(stored, { ...write, put: unreadable })
}

/** A store may repeat the key in each of its operations. */
function replacementOf({ key, value }: Row, write: RunWrite): Move {
  return { then: [{ kind: 'delete', key }], write, sizeBytes: (2 + operationsOf(write)) * key.length + value.length }
}

/** An interrupted `continueAs` may have left an unused page of that name, which must not be moved over the new one. */
function replacementWithPage(stored: Row, write: RunWrite, page: PartWrite): Move {
  const move = replacementOf(stored, { ...write, parts: [page] })
  const unused = deletionOf({ key: rowNameOf(write.key, page.name) })
  const sizeBytes = move.sizeBytes + unused.sizeBytes + (page.value?.length ?? 0)
  return { ...move, then: [...move.then, ...unused.then], sizeBytes }
}

/** A child that has ended meanwhile could not wake its parent. */
function stateAfterSettingAside({ state, startedAtMs }: RunRow): RunRow['state'] {
  return state.kind === 'waiting' && state.children > 0 ? { kind: 'ready', sinceMs: startedAtMs } : state
}

function recordedOf({ tail }: RunRow): RunRow['recorded'] {
  const last = tail.at(-1)
  const members = [...new Set(tail.flatMap(({ member }) => member ?? []))].slice(-recordedMembersMax)
  return last && { atMs: last.atMs, members }
}
