/** The steps and jobs that have failed and will be tried again, as their journals and rows tell. */
import type { Engine } from '../../../../platform/engine.ts'
import type { RunSummary } from '../../types.ts'
import { failureTextOf } from '../state/failure-text.ts'
import {
  hasRecords,
  journalParts,
  readJournal,
  type RunRow,
  type StoredEntry,
  type StoredRun,
  unlessUnreadable,
} from '../state/rows.ts'
import { idOf } from './step-pages.ts'

type Attempt = Extract<StoredEntry, { readonly kind: 'attempt' }>

/** The last failed or postponed attempt of each step that has no outcome. */
export function openAttemptsOf(journal: readonly StoredEntry[]): Attempt[] {
  const open = new Map<string, Attempt>()
  for (const entry of journal) {
    if (entry.kind === 'cancelled' || entry.kind === 'retried') open.clear()
    else if (entry.kind === 'attempt' && (entry.attempt > 0 || entry.isPostponed === true)) open.set(idOf(entry), entry)
    else open.delete(idOf(entry))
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

/** Reads at most the last page of the journal. Of several steps, it returns the one that has failed most often. */
export async function retryingOf(engine: Engine, { key, row }: StoredRun): Promise<RunSummary['retrying']> {
  const { pages, failures } = row
  if (!mayBeRetrying(row)) return undefined
  const journal = (await readJournal(engine, key, row, Math.max(0, pages - 1)).catch(unlessUnreadable)) ?? []
  const [step] = openAttemptsOf(journal)
    .filter(({ isPostponed }) => isPostponed !== true)
    .sort((left, right) => right.attempt - left.attempt)
  if (step !== undefined) return { step: step.name, failures: step.attempt, failure: failureTextOf(step.value) }
  const last = failures?.latest?.at(-1)
  const hasMovedOn = !isDelayed(row) && journal.some(({ atMs }) => atMs > (last?.atMs ?? 0))
  return last === undefined || hasMovedOn ? undefined : { failures: last.attempt, failure: last.failure }
}
