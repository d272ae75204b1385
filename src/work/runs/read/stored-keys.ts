/**
 * Finds a run by the key that a caller has given, as when it asks for a job's result or cancels it, even if the run has
 * since moved to another key.
 *
 * A function can declare that the key of its runs is derived from their arguments. A starter that lacks the function's
 * code cannot compute that key, so the run begins under a *generated key*. The first worker moves it to the declared
 * key, and leaves a forwarding row under the generated one (`../execute/late-key.ts`). That can happen in the middle of
 * a caller's request. So a request that meets a forwarding row is repeated with the new key.
 */
import type { Engine } from '../../../platform/engine.ts'
import { existingRun, KeySuperseded, laterKeyOf, readableRunsAt, type StoredRun } from '../state/rows.ts'

/**
 * Calls `ask` with the key, and again with the new key if the run has moved. `ask` must read the run with
 * `existingRun`, which throws `KeySuperseded` at a forwarding row.
 */
export async function withStoredKey<Answer>(key: string, ask: (storedKey: string) => Promise<Answer>): Promise<Answer> {
  try {
    return await ask(key)
  } catch (error) {
    if (!(error instanceof KeySuperseded)) throw error
    return await ask(error.laterKey)
  }
}

/** @throws CardumenError `run-unknown`, `state-damaged`, `state-newer`. */
export function findRun(engine: Engine, key: string): Promise<StoredRun> {
  return withStoredKey(key, (stored) => existingRun(engine, stored))
}

/** Like `readableRunsAt`, but follows forwarding rows to the runs that have moved. */
export async function readableRunsNamed(engine: Engine, keys: readonly string[]): Promise<StoredRun[]> {
  const runs = await readableRunsAt(engine, keys)
  if (runs.every(({ row }) => laterKeyOf(row) === undefined)) return runs
  return await readableRunsAt(engine, [...new Set(runs.map(({ key, row }) => laterKeyOf(row) ?? key))])
}
