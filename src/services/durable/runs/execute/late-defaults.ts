/** Gives a run the defaults of its function, if it was started by a caller that knew only the name of the work. */
import { invalidOption } from '../../../../base/cardumen-error.ts'
import { jobSettingsOf, retriesOf } from '../../../../platform/job-options.ts'
import type { RunDefaults } from '../../../../platform/run-defaults.ts'
import { checkedRetention } from '../../../../platform/run-retention.ts'
import { retentionOfChild } from '../wait/children.ts'
import type { RunRow } from '../state/rows.ts'
import { enter } from '../state/transitions.ts'
import type { RunRecord } from './run-record.ts'

/** Call this before the run's first execution. If the run gets a queue, it is given up to wait for its turn there. */
export async function applyDefaults(record: RunRecord, defaults: RunDefaults, isUntouched: boolean): Promise<void> {
  const { row } = record
  const { starts, closed, retry } = record.context
  const takes = (name: keyof RunDefaults): boolean => defaults[name] !== undefined && row.given?.includes(name) !== true
  const settings = jobSettingsOf(defaults, invalidOption)
  const declared = retriesOf(defaults, invalidOption)
  const attempts = takes('attempts') ? declared.attempts : (row.retries?.attempts ?? 1)
  const backoff = takes('backoff') ? declared : (row.retries ?? declared)
  const { deadlineMs = Infinity } = defaults
  const fields: Partial<RunRow> = {
    given: undefined,
    retries: attempts > 1 ? { ...backoff, attempts } : undefined,
    ...(takes('attemptTimeoutMs') && { attemptTimeoutMs: settings.attemptTimeoutMs }),
    ...(takes('crashes') && { crashes: settings.crashes }),
    ...(takes('tags') && { tags: settings.tags }),
    ...(takes('deadlineMs') && deadlineMs !== Infinity && { deadlineAtMs: row.startedAtMs + deadlineMs }),
    ...(takes('retentionMs') && declaredRetentionOf(row, defaults.retentionMs)),
    ...(takes('priority') && row.job && settings.job && { job: { ...row.job, priority: settings.job.priority } }),
  }
  if (!takes('queue')) return await record.update(fields)
  const { job } = await retry(() => starts.resolve(settings, closed))
  const sinceMs = 'sinceMs' in row.state ? row.state.sinceMs : row.startedAtMs
  await record.write([], {
    ...fields,
    job: starts.placementOf(job),
    hasSteps: isUntouched ? undefined : row.hasSteps,
    state: enter.ready('release', sinceMs),
  })
}

/** A child has its parent's retention so far. */
function declaredRetentionOf(row: RunRow, retentionMs: RunDefaults['retentionMs']): Partial<RunRow> {
  const type = row.parent?.awaits === true ? 'call' : 'start'
  const retention = checkedRetention(retentionMs, invalidOption)
  return { retentionByOutcome: undefined, ...retentionOfChild(row, { type, retention }) }
}
