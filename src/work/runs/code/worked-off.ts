/**
 * Tells a work that is served on demand from one whose workers are missing. With `system.workOff`, a short-lived
 * process such as a cron job executes the runs that are due, and exits. Such a work usually has no live worker, which
 * should not be reported as a problem.
 *
 * So each call records its time. A run is reported only if it is *overdue*: it has been due for a while, and no call
 * has come in that time.
 *
 *     durable/worked-off/MODULE    the time up to which that call had started the runs of the work's schedules
 */
import { chunksOf } from '../../../base/chunks.ts'
import { attempt } from '../../../base/thrown.ts'
import { entriesBelow } from '../../../kernel/engine-rows.ts'
import { type Engine, type Entry, operationsPerTransactionMax } from '../../../platform/engine.ts'
import { decodeRow, encodeRow } from '../../../core/store/row-formats.ts'
import type { RunRow } from '../state/rows.ts'

/** Work is overdue once it has been due for this long, and no `workOff` has begun in that time. */
export const overdueAfterMs = 600_000
/** After this long without a call, a work needs a live worker again. A monthly call is within it. */
const onDemandMsMax = 35 * 86_400_000
const workedOffPrefix = 'durable/worked-off/'

export async function storeWorkedOff(engine: Engine, modules: readonly string[], atMs: number): Promise<void> {
  const value = encodeRow({ atMs })
  for (const some of chunksOf(modules, operationsPerTransactionMax))
    await engine.transact({ then: some.map((module) => ({ kind: 'put', key: workedOffPrefix + module, value })) })
}

/** Undefined unless the work is worked off on demand. */
export async function readWorkedOff(engine: Engine, module: string, nowMs: number): Promise<number | undefined> {
  const entry = await engine.get(workedOffPrefix + module)
  return entry && timeIn(entry, nowMs)
}

/** Like `readWorkedOff`, for all modules. */
export async function readAllWorkedOff(engine: Engine, nowMs: number): Promise<Map<string, number>> {
  const times = new Map<string, number>()
  for (const entry of await entriesBelow(engine, workedOffPrefix)) {
    const atMs = timeIn(entry, nowMs)
    if (atMs !== undefined) times.set(entry.key.slice(workedOffPrefix.length), atMs)
  }
  return times
}

/** Whether the run has been due for long enough to be overdue. A running one counts, since its owner may be lost. */
export function isLongDue(state: RunRow['state'], nowMs: number): boolean {
  if (state.kind === 'ready') return nowMs - state.sinceMs > overdueAfterMs
  return state.kind !== 'waiting' || nowMs - (state.wakeAtMs ?? Infinity) > overdueAfterMs
}

/** For a run without a live worker. */
export function overdueProblemOf(state: RunRow['state'], workedOffMs: number, nowMs: number): string | undefined {
  if (!isLongDue(state, nowMs) || nowMs - workedOffMs <= overdueAfterMs) return undefined
  return `The run is overdue: no worker has called workOff for its work in the last ${overdueAfterMs / 60_000} minutes.`
}

function timeIn(entry: Entry, nowMs: number): number | undefined {
  const atMs = attempt(() => (decodeRow(entry) as { readonly atMs?: unknown }).atMs)
  return typeof atMs === 'number' && nowMs - atMs < onDemandMsMax ? atMs : undefined
}
