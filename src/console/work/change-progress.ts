/** The progress of changes of many runs. It is kept in the engine, so every replica and a page that is opened later show it. */
import { randomUUID } from 'node:crypto'
import { setTimeout as delay } from 'node:timers/promises'
import { reportAs } from '../../base/background-errors.ts'
import { changesAtOnce } from '../../admin/run-changes.ts'
import { sortableNumber } from '../../base/sortable-number.ts'
import { engineOutage } from '../../base/temporary-errors.ts'
import { attempt, messageOf } from '../../base/thrown.ts'
import { entriesBelow } from '../../kernel/engine-rows.ts'
import type { Engine } from '../../platform/engine.ts'
import { decodeRow, encodeRow } from '../../core/store/row-formats.ts'
import type { OnContinued } from '../console-operation.ts'
import { type ChangeAnswer, changeMany, type Outcome } from './many-changes.ts'
import type { RunAction } from './run-actions.ts'

const prefix = 'console/change/'
/** The rows of deletions. A page fails on an action that it does not know, so a new action gets its own prefix. */
const deletionPrefix = 'console/deletion/'
const reportEveryMs = 1_000
/** Well below the time for which a proxy waits. */
const answerMsMax = 15_000
const silenceMsMax = 30_000
const keptMs = 3_600_000

export interface ChangeProgress {
  readonly action: RunAction['action']
  readonly outcome: Outcome
  state: 'running' | 'finished' | 'interrupted'
  /** Unset while the runs are being found. */
  total?: number
  atMs: number
}

/** Resolves when the change has ended, or else after `answerMsMax` with the outcome so far. */
export async function changeWithProgress(
  engine: Engine,
  change: {
    readonly action: RunAction['action']
    /** Counts the runs that it leaves out in `outcome`. */
    find(outcome: Outcome): Promise<readonly string[]>
    act(this: void, key: string): Promise<ChangeAnswer>
    /** Replaces `act`, for a change that takes all runs together. */
    readonly actOnAll?: ((keys: readonly string[], outcome: Outcome) => Promise<unknown>) | undefined
  },
  signal: AbortSignal,
  onContinued?: OnContinued,
): Promise<Outcome> {
  for (const { id, atMs } of await storedChanges(engine)) if (Date.now() - atMs > keptMs) await engine.delete(id)
  const key = `${change.action === 'delete' ? deletionPrefix : prefix}${sortableNumber(Date.now())}.${randomUUID()}`
  const outcome: Outcome = { changed: 0, unchanged: 0, failed: 0 }
  const progress: ChangeProgress = { action: change.action, outcome, state: 'running', atMs: 0 }
  const report = async (): Promise<void> => {
    progress.atMs = Date.now()
    await engine.put(key, encodeRow(progress)).catch(reportAs(engine, 'store the progress of a change', engineOutage))
  }
  const run = async (): Promise<Outcome> => {
    const timer = setInterval(() => void report(), reportEveryMs).unref()
    try {
      const keys = await change.find(outcome)
      progress.total = keys.length
      if (keys.length > changesAtOnce) await report()
      await (change.actOnAll?.(keys, outcome) ?? changeMany(keys, change.act, signal, outcome))
      progress.state = 'finished'
      return outcome
    } catch (error) {
      progress.state = 'interrupted'
      outcome.firstError ??= messageOf(error)
      throw error
    } finally {
      clearInterval(timer)
      if (progress.atMs > 0) await report()
    }
  }
  const end = run()
  const final = await Promise.race([end, delay(answerMsMax, undefined, { ref: false })])
  if (final !== undefined) return final
  onContinued?.(end)
  return { ...outcome, continues: true }
}

/** The unfinished changes of the last hour, and the latest finished change. */
export async function recentChanges(engine: Engine): Promise<(ChangeProgress & { readonly id: string })[]> {
  const all = (await storedChanges(engine)).filter(({ atMs }) => Date.now() - atMs <= keptMs)
  for (const each of all)
    if (each.state === 'running' && Date.now() - each.atMs > silenceMsMax) each.state = 'interrupted'
  const latest = all.findLast(({ state }) => state === 'finished')
  return all.filter((each) => each.state !== 'finished' || each === latest)
}

async function storedChanges(engine: Engine): ReturnType<typeof recentChanges> {
  const startOf = (key: string): string => key.slice(key.lastIndexOf('/'))
  const rows = (await Promise.all([entriesBelow(engine, prefix), entriesBelow(engine, deletionPrefix)])).flat()
  rows.sort((left, right) => (startOf(left.key) < startOf(right.key) ? -1 : 1))
  return rows.flatMap((row) => attempt(() => ({ ...(decodeRow(row) as ChangeProgress), id: row.key })) ?? [])
}
