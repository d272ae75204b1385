/**
 * Deletes one ended run, which is the last event in a job's life. That happens when a user deletes the run, or when a
 * new start takes its key. (Expired runs are normally deleted in bulk, by `../end/retention.ts`.)
 *
 * A caller or a parent may still be waiting for the run's result. So the outcome can be kept for a short time in a
 * separate row (`ReplacedRow`).
 */
import { isCardumenError } from '../../../base/cardumen-error.ts'
import { attempt } from '../../../base/thrown.ts'
import { asRead } from '../../../kernel/engine-rows.ts'
import type { Engine, Operation } from '../../../platform/engine.ts'
import { rowNameOf } from '../../../platform/run-store.ts'
import { decodeRow, encodeRow } from '../../../core/store/row-formats.ts'
import { eraseValues } from '../../../core/contents/interface.ts'
import { changeOfRun, noChange, type RunChange, together, unchanged } from './run-transactions.ts'
import { type EndedState, hasEnded, replacedKeyOf, runIdOf, type StoredRun } from './rows.ts'

/** The outcome of a run whose key another has taken, for callers that still wait. */
export interface ReplacedRow {
  readonly state: EndedState
  readonly replacedAtMs: number
  /** Unset in older rows. */
  readonly tags?: readonly string[]
}

export function keptOutcome({ key, row }: StoredRun, state: EndedState, replacedAtMs: number): Operation {
  const value = encodeRow({ state, replacedAtMs, ...(row.tags && { tags: row.tags }) } satisfies ReplacedRow)
  return { kind: 'put', key: replacedKeyOf(key, runIdOf(row)), value }
}

export async function readKeptOutcome(engine: Engine, key: string, runId: string): Promise<EndedState | undefined> {
  const kept = await engine.get(replacedKeyOf(key, runId))
  return kept && (decodeRow(kept) as ReplacedRow).state
}

/**
 * Like `removeRun`, for a shared child whose parents have yet to get its outcome. That outcome is kept for them, unless
 * the disk is full.
 */
export async function removeAwaitedRun(engine: Engine, run: StoredRun, also: RunChange = noChange): Promise<boolean> {
  const { state } = run.row
  const then = hasEnded(state) ? [keptOutcome(run, state, state.atMs)] : []
  try {
    return await removeRun(engine, run, together(also, { conditions: [], then }))
  } catch (error) {
    if (!isCardumenError(error, 'disk-full')) throw error
    return await removeRun(engine, run, also)
  }
}

/** Removes an ended run, and commits `also` with that. Resolves to false if the run has changed since it was read. */
export async function removeRun(engine: Engine, run: StoredRun, also: RunChange = noChange): Promise<boolean> {
  if (run.row.trigger !== undefined) await forgetTrigger(engine, run, run.row.trigger)
  const removal = changeOfRun({ key: run.key, ifVersion: run.version, removes: true })
  return (await engine.transact(together(removal, also))).succeeded
}

/**
 * Calls `remove`, for a deletion that a user has asked for. The runs' large values then get no grace period, whereas
 * after an expiry they are kept for a while.
 */
export function eraseRuns<Result>(
  engine: Engine,
  runs: readonly StoredRun[],
  remove: () => Promise<Result>,
): Promise<Result> {
  const holders = runs.flatMap(({ key, row }) => [rowNameOf(key), rowNameOf(row.movedFrom ?? key)])
  return eraseValues(engine, holders, remove)
}

/** Deletes the row of a debounced or throttled key if this run is its latest. */
export async function forgetTrigger(engine: Engine, run: StoredRun, key: string): Promise<void> {
  const entry = await engine.get(key)
  if (entry === undefined || attempt(() => decodeRow(entry) as { readonly run?: string })?.run !== run.key) return
  try {
    await engine.transact({ ...unchanged(run), conditions: [asRead(key, entry)], then: [{ kind: 'delete', key }] })
  } catch (error) {
    if (!isCardumenError(error, 'disk-full') || engine.deleteWhileFull === undefined) throw error
    // No member can write while the engine is full, so this deletion needs no condition.
    await engine.deleteWhileFull(key)
  }
}
