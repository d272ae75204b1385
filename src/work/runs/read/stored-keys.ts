/**
 * Finds the run that a caller's key names. Every route that takes a key comes here.
 *
 * A run may have a second name. Its *generated key* is the one that its start returned before the declared key was known (`../execute/late-key.ts`).
 * The run may change its key during a call, so the call is repeated whenever it meets the row that was left behind.
 */
import type { Engine } from '../../../platform/engine.ts'
import { existingRun, KeySuperseded, laterKeyOf, readableRunsAt, type StoredRun } from '../state/rows.ts'

/** Asks about the run that has this key or this generated key. `ask` must read the run with `existingRun`. */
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

/** Like `readableRunsAt`, but a generated key gives the run that has left it. */
export async function readableRunsNamed(engine: Engine, keys: readonly string[]): Promise<StoredRun[]> {
  const runs = await readableRunsAt(engine, keys)
  if (runs.every(({ row }) => laterKeyOf(row) === undefined)) return runs
  return await readableRunsAt(engine, [...new Set(runs.map(({ key, row }) => laterKeyOf(row) ?? key))])
}
