/** Gives a run the defaults of its function at its first claim, if no declaration of that function counted at its start. */
import { isCardumenError } from '../../../../base/cardumen-error.ts'
import { encode } from '../../../../base/codec/codec.ts'
import { type RunDefaults, resolveStored } from '../../../../platform/run-defaults.ts'
import { retentionFor, retentionTimesOf } from '../../../../platform/run-retention.ts'
import { withInstance } from '../start/key-reuse.ts'
import type { RunRow } from '../state/rows.ts'
import { enter } from '../state/transitions.ts'
import { retentionOfChild } from '../wait/children.ts'
import type { RunRecord } from './run-record.ts'

/**
 * Call this before the run's first execution. If the run gets a queue, it is given up to wait for its turn there. It fails
 * if a start that knew the defaults would have been refused.
 */
export async function applyDefaults(record: RunRecord, defaults: RunDefaults, isUntouched: boolean): Promise<unknown> {
  const { key, row } = record
  const { starts, closed, retry } = record.context
  const deadlineMs = (row.deadlineAtMs ?? Infinity) - row.startedAtMs
  let resolved
  try {
    resolved = resolveStored({ ...row, deadlineMs }, defaults)
  } catch (error) {
    if (!isCardumenError(error, 'option-invalid')) throw error
    return await record.settle({ kind: 'failed', entries: [], value: encode(error) })
  }
  const { job, retries, attemptTimeoutMs, crashes, tags } = resolved
  // A child has its parent's retention so far.
  const kept = retentionOfChild(row, { type: row.parent?.awaits === true ? 'call' : 'start', retention: resolved })
  const least = { done: row.throttledMs, failed: row.throttledMs, cancelled: row.throttledMs }
  const { retentionMs, retentionByOutcome } = retentionFor(retentionTimesOf(kept), least)
  const fields: Partial<RunRow> = {
    given: undefined,
    place: undefined,
    throttledMs: undefined,
    retries,
    attemptTimeoutMs,
    crashes,
    tags,
    retentionMs,
    retentionByOutcome,
    ...(resolved.deadlineMs !== deadlineMs && { deadlineAtMs: row.startedAtMs + resolved.deadlineMs }),
    instance: instanceOf(key, { ...row, retentionMs, retentionByOutcome }, isUntouched),
  }
  if (job === undefined || row.job !== undefined)
    return await record.update({ ...fields, job: row.job && { ...row.job, ...job } })
  const found = await retry(() => starts.resolve({ job }, closed))
  const sinceMs = 'sinceMs' in row.state ? row.state.sinceMs : row.startedAtMs
  return await record.write([], {
    ...fields,
    job: starts.placementOf(found.job),
    hasSteps: isUntouched ? undefined : row.hasSteps,
    state: enter.ready('release', sinceMs),
  })
}

/** A run that may have used a step key or an offset of its events keeps them. */
function instanceOf(key: string, row: RunRow, isUntouched: boolean): number | undefined {
  const { instance, startId, parent, hasOutput } = row
  if (instance !== undefined || !isUntouched || hasOutput === true) return instance
  return withInstance(row, { key, startId, isKeyDrawn: startId === undefined && parent === undefined }).instance
}
