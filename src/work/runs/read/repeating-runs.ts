/** Tells which runs can still repeat a call that they have made, so that the key of that call must be kept. */
import type { Engine } from '../../../platform/engine.ts'
import type { RunEntry } from '../../../platform/run-store.ts'
import type { RunMention } from '../../replay/step.ts'
import { runsMovedFrom } from '../state/moved-runs.ts'
import { generationOf, readableRunOf, type RunRow } from '../state/rows.ts'

/** A key that more runs than this have used stays for the first and the latest of them. */
const usersMax = 16

/** The users of a key after this run has used it. Undefined if that changes nothing. */
export function withUser(
  users: readonly RunMention[] | undefined,
  run: RunMention | undefined,
): RunMention[] | undefined {
  if (run === undefined || users?.some((user) => user.every((part, at) => part === run[at])) === true) return undefined
  const all = [...(users ?? []), run]
  return all.length > usersMax ? all.toSpliced(1, 1) : all
}

/** Whether any of the runs can execute its steps or undos again. A run whose row is damaged can, after its repair. */
export async function mayAnyRepeat(engine: Engine, users: readonly RunMention[] = []): Promise<boolean> {
  for (const user of users) {
    const [entry] = await engine.runs.read([user[0]])
    if (await mayRepeat(engine, user, entry)) return true
  }
  return false
}

async function mayRepeat(engine: Engine, user: RunMention, entry: RunEntry | undefined): Promise<boolean> {
  const [key, startedAtMs, generation] = user
  const isMeant = (row: RunRow): boolean => row.startedAtMs === startedAtMs && generationOf(row) === generation
  const row = entry && readableRunOf(entry)?.row
  if (entry !== undefined && row === undefined) return true
  if (row !== undefined && isMeant(row)) return isOpen(row)
  for await (const moved of runsMovedFrom(engine, key))
    if (moved.some((run) => isMeant(run.row) && isOpen(run.row))) return true
  return false
}

/** A run that has failed or was cancelled can be retried for as long as it is stored. */
function isOpen({ state, owedUndos }: RunRow): boolean {
  return state.kind !== 'done' || owedUndos !== undefined
}
