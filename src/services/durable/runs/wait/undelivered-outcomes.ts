/**
 * Fallback for level 7: a worker of 0.5.0 does not deliver the outcomes of shared children (`../claim/shared-outcomes.ts`).
 * After a rollback their parents stand still, and this says why.
 */
import type { Engine } from '../../../../platform/engine.ts'
import { isOlder } from '../code/older-workers.ts'
import { levelsOfWorkers } from '../code/workers.ts'
import { hasEnded, readableRunsAt, type StoredRun } from '../state/rows.ts'
import { callIn, isAwaited, sharedCallPrefix } from '../state/shared-calls.ts'

const sampleCallsMax = 256

/** Call this for a child that has ended or is gone. Undefined unless its outcome has to wait for a newer worker. */
export async function deliveryProblemOf(engine: Engine, child: string): Promise<string | undefined> {
  return (await isAwaited(engine, child)) && (await hasOnlyOlderWorkers(engine)) ? problemWith(child) : undefined
}

/** The parents with that problem, among a sample. It costs one read if no run awaits a shared child. */
export async function strandedParents(
  engine: Engine,
): Promise<{ readonly run: StoredRun; readonly cause: string; readonly isCut: boolean }[]> {
  const { entries } = await engine.list(sharedCallPrefix, { entriesMax: sampleCallsMax })
  const calls = entries.flatMap(callIn)
  if (calls.length === 0 || !(await hasOnlyOlderWorkers(engine))) return []
  const children = await readableRunsAt(engine, [...new Set(calls.map(({ child }) => child.key))])
  const live = new Set(children.flatMap(({ key, row }) => (hasEnded(row.state) ? [] : key)))
  const due = new Map(
    calls.filter(({ child }) => !live.has(child.key)).map(({ parent, child }) => [parent.key, child.key]),
  )
  const isCut = entries.length === sampleCallsMax
  return (await readableRunsAt(engine, [...due.keys()]))
    .filter(({ row }) => row.state.kind === 'waiting')
    .map((run) => ({ run, cause: problemWith(due.get(run.key) ?? ''), isCut }))
}

/** Without any worker, the parent has a problem of its own. */
async function hasOnlyOlderWorkers(engine: Engine): Promise<boolean> {
  const workers = await levelsOfWorkers(engine)
  return workers.length > 0 && workers.every((worker) => isOlder(worker, '0.6.0'))
}

function problemWith(child: string): string {
  return `This run waits for the run ${JSON.stringify(child)}, which has ended. That run is shared, and only a worker of Cardumen 0.6.0 or later delivers its outcome. Start one, with any work.`
}
