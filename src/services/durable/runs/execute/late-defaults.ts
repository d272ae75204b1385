/** Gives a run the defaults of its function at its first claim, if no declaration of that function counted at its start. */
import { isCardumenError } from '../../../../base/cardumen-error.ts'
import { encode } from '../../../../base/codec/codec.ts'
import { type RunDeclaration, resolveStored } from '../../../../platform/run-defaults.ts'
import { retentionFor, retentionTimesOf } from '../../../../platform/run-retention.ts'
import { withInstance } from '../start/key-reuse.ts'
import { isDrawnKey } from '../start/starts.ts'
import type { RunRow } from '../state/rows.ts'
import { enter } from '../state/transitions.ts'
import { retentionOfChild } from '../wait/children.ts'
import { hasProvisionalKey, passToKey } from './late-key.ts'
import type { RunRecord } from './run-record.ts'

/**
 * Call this before the run's first execution. If the run gets a queue, it is given up to wait for its turn there. It fails
 * if a start that knew the defaults would have been refused.
 */
export async function applyDefaults(
  record: RunRecord,
  defaults: RunDeclaration,
  isUntouched: boolean,
): Promise<unknown> {
  try {
    return await resolveLate(record, defaults, isUntouched)
  } catch (error) {
    if (!isCardumenError(error, 'option-invalid') && !isCardumenError(error, 'run-exists')) throw error
    return await record.settle({ kind: 'failed', entries: [], value: encode(error) })
  }
}

async function resolveLate(record: RunRecord, defaults: RunDeclaration, isUntouched: boolean): Promise<unknown> {
  const { key, row } = record
  const { member, starts, contents, closed, retry } = record.context
  const deadlineMs = (row.deadlineAtMs ?? Infinity) - row.startedAtMs
  // A run that may have used a step key or an offset of its events keeps them.
  const mayHaveBegun = !isUntouched || row.hasOutput === true
  const lacksKey = defaults.fromArguments?.key !== undefined && hasProvisionalKey(record)
  if (lacksKey && mayHaveBegun)
    member.notices.tell(
      `The run ${JSON.stringify(key)} may have begun before it could take its key from its arguments, so it keeps this key. Check whether another run of ${row.functionName} does the same work.`,
    )
  const input = defaults.fromArguments === undefined ? new Uint8Array(0) : await retry(() => contents.load(row.input))
  const call = { input, takesKey: lacksKey && !mayHaveBegun }
  const { resolved, key: declaredKey = key } = resolveStored({ ...row, deadlineMs }, defaults, call)
  const { job, retries, attemptTimeoutMs, crashes, tags } = resolved
  // A child has its parent's retention so far.
  const kept = retentionOfChild(row, { type: row.parent?.awaits === true ? 'call' : 'start', retention: resolved })
  const least = { done: row.throttledMs, failed: row.throttledMs, cancelled: row.throttledMs }
  const { retentionMs, retentionByOutcome } = retentionFor(retentionTimesOf(kept), least)
  const isMoving = job !== undefined && row.job === undefined
  const found = isMoving ? await retry(() => starts.resolve({ job }, closed)) : undefined
  const settings = {
    job: found === undefined ? row.job && { ...row.job, ...job } : starts.placementOf(found.job),
    retries,
    attemptTimeoutMs,
    crashes,
    tags,
    retentionMs,
    retentionByOutcome,
    ...(resolved.deadlineMs !== deadlineMs && { deadlineAtMs: row.startedAtMs + resolved.deadlineMs }),
  }
  if (declaredKey !== key) return await passToKey(record, declaredKey, settings)
  const instance = row.instance ?? (mayHaveBegun ? undefined : instanceOf(key, { ...row, ...settings }))
  const fields = { ...settings, instance, given: undefined, place: undefined, throttledMs: undefined }
  if (!isMoving) return await record.update(fields)
  const sinceMs = 'sinceMs' in row.state ? row.state.sinceMs : row.startedAtMs
  return await record.write([], {
    ...fields,
    hasSteps: isUntouched ? undefined : row.hasSteps,
    state: enter.ready('release', sinceMs),
  })
}

function instanceOf(key: string, row: RunRow): number | undefined {
  // A fork has a generated key as its id too.
  const isKeyDrawn = (row.startId ?? key) === key && isDrawnKey(key)
  return withInstance(row, { key, startId: row.startId, isKeyDrawn }).instance
}
