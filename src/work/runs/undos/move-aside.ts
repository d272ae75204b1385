/**
 * Moves a run aside when a new run needs its key, if it owes undos or has messages that it has not dealt with. Before a
 * `step.continueAs`, a journal with owed undos becomes a run of its own in the same way.
 *
 * The copy counts as being removed until the commit that drops the original, so exactly one of the two counts at any time.
 * It depends only on the original, so several members may copy at once, and one continues where another has crashed.
 */
import { equalBytes } from '../../../base/bytes.ts'
import { chunksBySize, chunksOf } from '../../../base/chunks.ts'
import { attempt } from '../../../base/thrown.ts'
import type { Engine } from '../../../platform/engine.ts'
import type { PartWrite, RunPart } from '../../../platform/run-store.ts'
import { decodeRow } from '../../../core/store/row-formats.ts'
import { isReference } from '../../../core/contents/interface.ts'
import type { Values } from '../../../core/contents/client.ts'
import { commitBytesMax } from '../decide/owner-decisions.ts'
import {
  changeOfRun,
  noChange,
  partUnchanged,
  reservedRow,
  type RunChange,
  startOf,
  together,
  unchanged,
} from '../state/run-transactions.ts'
import { putOf } from '../state/run-facts.ts'
import { firstKeyOf, movedKeyOf } from '../state/moved-runs.ts'
import {
  childrenPart,
  generationPartOf,
  holderKeyOf,
  pagePartOf,
  partsBelow,
  readPart,
  rowOfPart,
} from '../state/run-parts.ts'
import {
  type EndedState,
  generationOf,
  journalIdOf,
  readRun,
  runIdOf,
  type RunRow,
  type StoredRun,
  unlessUnreadable,
} from '../state/rows.ts'
import { sharesAfterMove } from './shared-steps.ts'

const partsPerCommit = 100
const commitsAtOnce = 16

type Run = Pick<StoredRun, 'key' | 'row'>

interface Stores {
  readonly engine: Engine
  readonly contents: Values
}

interface Copy extends Run {
  readonly parts: readonly RunPart[]
  /** Fails once the original has changed. Every write includes it, so a slow member cannot spoil a later copy. */
  readonly whileCurrent: RunChange
}

/**
 * Copies an ended run with all its parts. Resolves to the change to commit with its removal, or to undefined if the run
 * must be read again.
 */
export async function moveOfRun(
  stores: Stores,
  run: StoredRun,
  keepsMessages: boolean,
  nowMs: number,
): Promise<RunChange | undefined> {
  const { engine } = stores
  const key = await destinationOf(engine, run)
  // Children and forks write to the parts of an ended run, which leaves its version as it is.
  const noFurtherChild = partUnchanged(run.key, childrenPart, await readPart(engine, run.key, childrenPart))
  const shares = await sharesAfterMove(engine, run, key).catch(unlessUnreadable)
  const whileCurrent = together(unchanged(run), noFurtherChild, shares?.whileCurrent ?? noChange)
  const row = { ...movedRowOf(run), keepsMessages: keepsMessages || undefined }
  const parts = await partsBelow(engine, run.key, '')
  const completion = await writeCopy(stores, { key, row, parts, whileCurrent }, nowMs)
  return completion && together(completion, shares?.change ?? noChange)
}

/** Like `moveOfRun`, for the journal of a run that continues, and so keeps its other parts. */
export async function moveOfJournal(stores: Stores, run: StoredRun, nowMs: number): Promise<RunChange | undefined> {
  const key = keyOfMovedJournal(run)
  const row = { ...movedRowOf(run), hasOutput: undefined, keepsMessages: undefined }
  const names = new Set(Array.from({ length: row.pages }, (_, page) => pagePartOf(page)))
  names.add(generationPartOf(generationOf(row)))
  const parts = (await partsBelow(stores.engine, run.key, 'journal/')).filter(({ name }) => names.has(name))
  if (await isTaken(stores.engine, key)) return noChange
  return await writeCopy(stores, { key, row, parts, whileCurrent: unchanged(run) }, nowMs)
}

export function keyOfMovedJournal(run: Run): string {
  return movedKeyOf(firstKeyOf(run), journalIdOf(run))
}

/** Two runs have the same id if a start was repeated after its first run had moved. */
async function destinationOf(engine: Engine, run: StoredRun): Promise<string> {
  const key = movedKeyOf(firstKeyOf(run), runIdOf(run.row))
  return (await isTaken(engine, key)) ? movedKeyOf(firstKeyOf(run), `${journalIdOf(run)} ${run.version}`) : key
}

async function isTaken(engine: Engine, key: string): Promise<boolean> {
  const run = await readRun(engine, key)
  return run !== undefined && run.row.isBeingRemoved !== true
}

function movedRowOf(run: Run): RunRow {
  const { trigger: _, parent, ...fields } = run.row
  return { ...fields, movedFrom: firstKeyOf(run), parent: parent && { ...parent, awaits: false } }
}

/** Resolves to the change that completes the copy, or to undefined if the original or the reservation has changed. */
async function writeCopy(
  { engine, contents }: Stores,
  { key, row, parts, whileCurrent }: Copy,
  nowMs: number,
): Promise<RunChange | undefined> {
  const empty = { ...row, input: new Uint8Array(0), pages: 0, owedUndos: undefined, keepsMessages: undefined }
  await engine.transact(together(startOf(key, reservedRow(empty, nowMs)), whileCurrent))
  const reserved = await readRun(engine, key)
  if (reserved?.row.isBeingRemoved !== true) return undefined
  const ifVersion = reserved.version
  const hold = async (values: readonly unknown[]): Promise<void> => {
    for (const value of values.filter(isReference)) await contents.hold(value, holderKeyOf(key), row.tags)
  }
  const writes = differencesOf(await partsBelow(engine, key, ''), parts)
  const commits = chunksBySize(writes, ({ value }) => value?.length ?? 0, commitBytesMax).flatMap((some) =>
    chunksOf(some, partsPerCommit),
  )
  for (const round of chunksOf(commits, commitsAtOnce)) {
    await hold(round.flat().flatMap((part) => valuesIn(key, part)))
    const results = await Promise.all(
      round.map((some) => engine.transact(together(changeOfRun({ key, ifVersion, parts: some }), whileCurrent))),
    )
    if (!results.every(({ succeeded }) => succeeded)) return undefined
  }
  await hold([row.input, row.continuation?.input, (row.state as EndedState).value])
  return together(changeOfRun({ key, ifVersion, put: putOf(row) }), whileCurrent)
}

/** An interrupted copy may have parts that the original has dropped since, such as a message that a retry has read. */
function differencesOf(copied: readonly RunPart[], wanted: readonly RunPart[]): PartWrite[] {
  const left = new Map(copied.map(({ name, value }) => [name, value]))
  const writes: PartWrite[] = []
  for (const { name, value } of wanted) {
    const copy = left.get(name)
    if (copy === undefined || !equalBytes(copy, value)) writes.push({ name, value })
    left.delete(name)
  }
  return writes.concat(Array.from(left.keys(), (name) => ({ name })))
}

/** A part is empty, one item or a list of items, and an item keeps its value in `value`. A damaged part has none. */
function valuesIn(key: string, { name, value }: PartWrite): unknown[] {
  if (value === undefined || value.length === 0) return []
  const items = [attempt(() => decodeRow(rowOfPart(key, { name, value })))].flat()
  const spares = items.flatMap((item) => (item as { readonly spares?: unknown } | undefined)?.spares ?? [])
  return [...items, ...spares].map((item) => (item as { readonly value?: unknown } | undefined)?.value)
}
