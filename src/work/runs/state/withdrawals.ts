/**
 * Removes a job from its queue when a worker has just claimed it and does not answer. `queue.empty` and `queue.remove`
 * need this (`fresh-claims.ts`).
 *
 * They apply only to jobs that have not begun, and only that worker knows whether this one has. So the job gets a mark,
 * a *withdrawal*, and the decision is made later:
 *
 * - A worker that finds the mark before it begins the job cancels the job.
 * - A worker that has already begun the job deletes the mark, and continues.
 * - If the worker has died, the member that recovers its runs cancels the job.
 *
 * The mark names one attempt of the job, and has no effect on later ones.
 */
import { equalBytes } from '../../../base/bytes.ts'
import type { Engine } from '../../../platform/engine.ts'
import type { RunPart } from '../../../platform/run-store.ts'
import { encodeRow } from '../../../core/store/row-formats.ts'
import { changeOfRun, type RunChange } from './run-transactions.ts'
import { readPart, withdrawalPart } from './run-parts.ts'
import { isUntouched, runIdOf, type RunRow, type StoredRun } from './rows.ts'

/** Whether the run is the job of a queue, and has nothing to clean up. */
export function isWithdrawable(row: RunRow): boolean {
  return row.job !== undefined && row.continuation === undefined && isUntouched(row)
}

/** Fails if the job has changed since it was read. */
export function withdrawalOf({ key, row, version }: StoredRun): RunChange {
  return changeOfRun({ key, ifVersion: version, parts: [{ name: withdrawalPart, value: markOf(row) }] })
}

/** @param known - all parts of the run, if they were read. */
export async function isWithdrawn(
  engine: Engine,
  { key, row }: Pick<StoredRun, 'key' | 'row'>,
  known?: readonly RunPart[],
): Promise<boolean> {
  if (!isWithdrawable(row)) return false
  const part = known ? known.find(({ name }) => name === withdrawalPart) : await readPart(engine, key, withdrawalPart)
  return part !== undefined && equalBytes(part.value, markOf(row))
}

function markOf(row: RunRow): Uint8Array {
  const { tail, failures } = row
  const attempt = `${runIdOf(row)} ${tail.length} ${failures?.count ?? 0} ${failures?.postponedUntilMs ?? 0}`
  return encodeRow([{ kind: 'withdrawn', attempt }])
}
