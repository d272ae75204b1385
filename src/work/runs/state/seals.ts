/**
 * Makes sure that cancelling a run with its descendants catches all of them, even those that are being started at that
 * moment. The caller *seals* each run that it cancels. The children that a sealed run starts are cancelled from the
 * beginning. Those that it calls and awaits, as its cleanup may, do run, but are sealed too. A retry removes the seal.
 *
 * The seal is stored with the run, and every commit that starts a child checks it.
 *
 * A chain in which each child starts the next may grow faster than the caller can seal its end. The caller then lists
 * the chain's ancestors in the row `durable/sealed/ID`. Only runs that are deep in a chain read those rows.
 */
import { attempt } from '../../../base/thrown.ts'
import { entriesBelow } from '../../../kernel/engine-rows.ts'
import type { Engine, Operation } from '../../../platform/engine.ts'
import { decodeRow, encodeRow, type Row } from '../../../core/store/row-formats.ts'
import { changeOfRun, partUnchanged, type RunChange } from './run-transactions.ts'
import { allAncestorsOf } from './run-ancestors.ts'
import { isCancelAsked, readableJournal, readPart, rowOfPart, sealPart } from './run-parts.ts'
import { runIdOf, type StoredRun } from './rows.ts'

export const sealedChainsPrefix = 'durable/sealed/'
/** A row in `durable/sealed/` is valid for this long, in case its writer crashes before deleting it. */
const chainsSealedMs = 60_000
const digestsMax = 2_048

interface Seal {
  readonly runId: string
  /** Unset if the run has inherited the seal. */
  readonly atMs?: number | undefined
}

interface SealedChains {
  readonly digests: readonly string[]
  readonly untilMs: number
}

/**
 * The write that seals a run. It does not require the run's version, which a busy run changes all the time. `runId`
 * keeps the seal from applying to a later run with the same key.
 */
export function sealOf(key: string, runId: string, atMs?: number): RunChange {
  return changeOfRun({ key, parts: [{ name: sealPart, value: encodeRow([{ kind: 'sealed', runId, atMs }]) }] })
}

/**
 * Commit `check` with the start of the run's children.
 * @param run - as it is stored, without the entries of that commit.
 * @param expectsNone - skips reading the part. The check then fails if the run has one.
 */
export async function readSeal(
  engine: Engine,
  run: StoredRun,
  nowMs: number,
  expectsNone: boolean,
): Promise<{ readonly isSealed: boolean; readonly check: RunChange }> {
  const { key, row } = run
  const part = expectsNone ? undefined : await readPart(engine, key, sealPart)
  const check = partUnchanged(key, sealPart, part)
  const seal = part && attempt(() => (decodeRow(rowOfPart(key, part)) as [Seal])[0])
  if (seal?.runId === runIdOf(row) && !(await wasRetriedSince(engine, run, seal))) return { isSealed: true, check }
  if (row.lineage?.isCut !== true) return { isSealed: false, check }
  const sealed = new Set((await entriesBelow(engine, sealedChainsPrefix)).flatMap((entry) => digestsIn(entry, nowMs)))
  return { isSealed: allAncestorsOf(row).some((digest) => sealed.has(digest)), check }
}

/**
 * In older rows, a retry has not removed the seal, so this looks for one in the journal. The entry of a retry has
 * `skipsUnasked`, unlike that of an automatic attempt.
 */
async function wasRetriedSince(engine: Engine, run: StoredRun, { atMs }: Seal): Promise<boolean> {
  if (atMs === undefined || (await isCancelAsked(engine, run.key))) return false
  const journal = await readableJournal(engine, run)
  return journal.some((entry) => entry.kind === 'retried' && entry.skipsUnasked !== undefined && entry.atMs > atMs)
}

/** The writes that seal the long chains below these runs, and remove one row that a crash has left. */
export async function sealOfChains(
  engine: Engine,
  key: string,
  digests: readonly string[],
  nowMs: number,
): Promise<Operation[]> {
  const entries = await entriesBelow(engine, sealedChainsPrefix)
  const expired = entries.find((entry) => entry.key !== key && digestsIn(entry, nowMs).length === 0)
  const chains: SealedChains = { digests: digests.slice(0, digestsMax), untilMs: nowMs + chainsSealedMs }
  const put: Operation = { kind: 'put', key, value: encodeRow(chains) }
  return expired === undefined ? [put] : [put, { kind: 'delete', key: expired.key }]
}

function digestsIn(row: Row, nowMs: number): readonly string[] {
  const { digests = [], untilMs = 0 } = attempt(() => decodeRow(row) as Partial<SealedChains>) ?? {}
  return untilMs > nowMs ? digests : []
}
