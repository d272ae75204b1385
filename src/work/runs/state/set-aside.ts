/**
 * Keeps a run whose row cannot be read from blocking other work. The row may be damaged, or written by a newer version
 * of Cardumen. Workers would claim such a run again and again, and it could occupy a slot of its queue.
 *
 * So the run is *set aside*: the store counts it as stopped, and its bytes stay as they are. The oldest worker checks
 * these runs regularly. Once a row can be read again, because it was restored or the program was upgraded, the run
 * continues.
 */
import type { Engine } from '../../../platform/engine.ts'
import type { RunEntry, RunFacts, RunPage } from '../../../platform/run-store.ts'
import { changeOfRun, type RunChange, updateOf } from './run-transactions.ts'
import { foundPages, readableRunOf, readableRunsOf, type StoredRun } from './rows.ts'
import { enter } from './transitions.ts'

const runsPerPage = 128

export function settingAsideOf({ key, version, facts, details }: RunEntry): RunChange {
  const aside: RunFacts = {
    ...facts,
    state: 'stopped',
    flag: 'unreadable',
    dueMs: undefined,
    owner: undefined,
    isInterrupted: undefined,
    keepsSlot: undefined,
    lender: undefined,
    deadlineMs: undefined,
    expiresMs: undefined,
  }
  return changeOfRun({ key, ifVersion: version, put: { facts: aside, details } })
}

/** Returns the runs that can be read, and sets the others aside. */
export async function readableOrSetAside(engine: Engine, entries: readonly RunEntry[]): Promise<StoredRun[]> {
  const runs = entries.map(readableRunOf)
  const unreadable = entries.filter((_, index) => runs[index] === undefined)
  await Promise.all(unreadable.map((entry) => engine.transact(settingAsideOf(entry))))
  return runs.filter((run) => run !== undefined)
}

/** Stops after a page in which no run can be read, and resolves to the `after` of the next call. */
export async function restoreSetAside(engine: Engine, after: RunPage['after']): Promise<RunPage['after']> {
  const first = { by: 'key', after, runsMax: runsPerPage } as const
  for await (const entries of foundPages(engine.runs, { flag: 'unreadable' }, first)) {
    const runs = readableRunsOf(entries)
    const last = entries[runsPerPage - 1]
    if (runs.length === 0) return last && { key: last.key }
    await Promise.all(runs.map((run) => engine.transact(restorationOf(run))))
  }
  return undefined
}

/**
 * The run becomes ready if it was running, since its worker has dropped it. So does one that awaits children, since a
 * child that has ended meanwhile could not wake it.
 */
function restorationOf(run: StoredRun): RunChange {
  const { state, startedAtMs } = run.row
  const mayBeDue = state.kind === 'running' || (state.kind === 'waiting' && state.children > 0)
  return updateOf(run, mayBeDue ? { state: enter.ready('requeue', startedAtMs) } : {})
}
