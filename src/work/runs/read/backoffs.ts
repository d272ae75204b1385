/** The steps and jobs that have failed and will be tried again, as their journals and rows tell. */
import type { Engine } from '../../../platform/engine.ts'
import type { RunSummary } from '../../run-types.ts'
import { failureTextOf } from '../state/run-failure-text.ts'
import { journalParts, readJournal } from '../state/run-parts.ts'
import { hasRecords, type RunRow, type StoredEntry, type StoredRun, unlessUnreadable } from '../state/rows.ts'
import { idOf } from './step-pages.ts'

const recentPagesMax = 32

type Attempt = Extract<StoredEntry, { readonly kind: 'attempt' }>

/** The last failed or postponed attempt of each step that has no outcome. */
export function openAttemptsOf(journal: readonly StoredEntry[]): Attempt[] {
  const open = new Map<string, Attempt>()
  for (const entry of journal) {
    if (entry.kind === 'cancelled' || entry.kind === 'retried') open.clear()
    else if (entry.kind === 'attempt' && (entry.attempt > 0 || entry.isPostponed === true)) open.set(idOf(entry), entry)
    else if (entry.kind !== 'undo') open.delete(idOf(entry))
  }
  return [...open.values()]
}

/** Applies `openAttemptsOf` to the whole journal: other branches may have added many pages since a step's attempt. */
export async function readOpenAttempts(engine: Engine, { key, row }: StoredRun): Promise<Attempt[]> {
  let open: Attempt[] = []
  for await (const entries of journalParts(engine, key, row)) open = openAttemptsOf([...open, ...entries])
  return open
}

/** A run that waits without a timer has no next attempt. */
export function mayBeRetrying({ state }: RunRow): boolean {
  return state.kind === 'waiting' ? state.wakeAtMs !== undefined : state.kind === 'ready' || state.kind === 'running'
}

/** Whether the whole run waits for its first or next attempt. A run in the backlog of a schedule does not count. */
export function isDelayed(row: RunRow): boolean {
  const { state, failures, delayMs, deadlineAtMs = Infinity } = row
  if (state.kind !== 'waiting' || state.trouble !== undefined) return false
  if (!hasRecords(row)) return delayMs !== Infinity || failures !== undefined
  const untilMs = failures?.postponedUntilMs ?? failures?.latest?.at(-1)?.untilMs
  return untilMs !== undefined && state.wakeAtMs === Math.ceil(Math.min(untilMs, deadlineAtMs))
}

/** Whether `runNow` may have an effect. A long journal is not read, and counts as if a step waited for an attempt. */
export async function mayRunNow(engine: Engine, run: StoredRun): Promise<boolean> {
  const { state, pages } = run.row
  if (state.kind !== 'waiting' || state.wakeAtMs === undefined) return false
  return isDelayed(run.row) || pages > recentPagesMax || openAttemptsOf(await recentEntriesOf(engine, run)).length > 0
}

async function recentEntriesOf(engine: Engine, { key, row }: StoredRun): Promise<readonly StoredEntry[]> {
  return (await readJournal(engine, key, row, Math.max(0, row.pages - recentPagesMax)).catch(unlessUnreadable)) ?? []
}

/** Reads only the end of the journal. Of several steps, it returns the one that has failed most often. */
export async function retryingOf(engine: Engine, run: StoredRun): Promise<RunSummary['retrying']> {
  const { row } = run
  if (!mayBeRetrying(row)) return undefined
  const journal = await recentEntriesOf(engine, run)
  const [step] = openAttemptsOf(journal)
    .filter(({ isPostponed }) => isPostponed !== true)
    .sort((left, right) => right.attempt - left.attempt)
  if (step !== undefined) return { step: step.name, failures: step.attempt, failure: failureTextOf(step.value) }
  const last = row.failures?.latest?.at(-1)
  const hasMovedOn = !isDelayed(row) && journal.some(({ atMs }) => atMs > (last?.atMs ?? 0))
  return last === undefined || hasMovedOn ? undefined : { failures: last.attempt, failure: last.failure }
}
