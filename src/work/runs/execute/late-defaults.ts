/** Gives a run the defaults of its function by its first claim, if no declaration of that function counted at its start. */
import { isCardumenError, recoverWith } from '../../../base/cardumen-error.ts'
import { encode } from '../../../base/codec/codec.ts'
import type { Signal } from '../../../base/signal.ts'
import { type RunDeclaration, resolveStored } from '../../model/run-defaults.ts'
import { retentionFor, retentionTimesOf } from '../../model/run-retention.ts'
import type { LocalWork } from '../code/code.ts'
import { withInstance } from '../create/key-reuse.ts'
import { isDrawnKey } from '../create/planner.ts'
import { inheritedTagsOf, ownTagsOf, tagsOf } from '../state/inherited-tags.ts'
import { updateOf } from '../state/run-transactions.ts'
import { foundPages, isUntouched, readableRunsOf, type RunRow, type RunSpec, type StoredRun } from '../state/rows.ts'
import { enter } from '../state/transitions.ts'
import { retentionOfChild } from '../create/children.ts'
import { hasProvisionalKey, passToKey } from './late-key.ts'
import type { RunContext, RunRecord } from './run-record.ts'

type Run = Pick<StoredRun, 'key' | 'row'>

interface Resolution {
  readonly settings: Partial<RunSpec>
  readonly declaredKey: string
  /** The run had no queue, and gets one. */
  readonly isMoving: boolean
}

/**
 * Call this before the run's first execution. If the run gets a queue, it is given up to wait for its turn there. It fails
 * if a start that knew the defaults would have been refused.
 */
export async function applyDefaults(record: RunRecord, work: LocalWork, defaults: RunDeclaration): Promise<unknown> {
  try {
    return await resolveLate(record, defaults)
  } catch (error) {
    if (!isCardumenError(error, 'option-invalid') && !isCardumenError(error, 'run-exists')) throw error
    const refusal = error.code === 'option-invalid' ? await refusalOfInput(record, work) : undefined
    return await record.settle({ kind: 'failed', entries: [], value: encode(refusal ?? error) })
  }
}

/** A start that knows the function asks its schemas before it looks for values in the arguments. So their error comes first. */
async function refusalOfInput({ row, context }: RunRecord, work: LocalWork): Promise<unknown> {
  const input = await context.retry(() => context.contents.load(row.input))
  return await work
    .checkInput(row.functionName, input)
    .catch((error: unknown) => (isCardumenError(error, 'input-refused') ? error : undefined))
}

async function resolveLate(record: RunRecord, defaults: RunDeclaration): Promise<unknown> {
  const { key, row, context } = record
  // A run that may have used a step key or an offset of its events keeps them.
  const mayHaveBegun = !isUntouched(row) || row.hasOutput === true
  const lacksKey = defaults.fromArguments?.key !== undefined && hasProvisionalKey(record)
  if (lacksKey && mayHaveBegun)
    context.member.notices.tell(
      `The run ${JSON.stringify(key)} may have begun before it could take its key from its arguments, so it keeps this key. Check whether another run of ${row.functionName} does the same work.`,
    )
  const { settings, declaredKey, isMoving } = await resolutionOf(context, record, defaults, lacksKey && !mayHaveBegun)
  if (declaredKey !== key)
    return await passToKey(record, { key: declaredKey, onConflict: defaults.onConflict }, settings)
  const fields = resolvedFields({ key, row }, settings, mayHaveBegun)
  if (!isMoving) return await record.update(fields)
  const sinceMs = 'sinceMs' in row.state ? row.state.sinceMs : row.startedAtMs
  return await record.write([], { ...fields, state: enter.ready('release', sinceMs) })
}

/**
 * Moves the work's ready runs to their declared queues without claiming them. A claim would need a slot of the serving that
 * takes runs without a queue, which a long job of another queue may hold. Two members may do this at once.
 */
export async function moveToQueues(context: RunContext, module: string, signal: Signal): Promise<void> {
  const { engine, offer } = context
  const move = async (run: StoredRun): Promise<void> => {
    const { row } = run
    const defaults = offer.workOf(module, undefined)?.defaultsOf(row.functionName)
    const isFresh = isUntouched(row) && row.versions.length === 0 && row.continuation === undefined
    if (row.given === undefined || !isFresh || defaults?.queue === undefined) return
    // Only an owner can change the key, or fail the run.
    if (defaults.fromArguments?.key !== undefined && hasProvisionalKey(run)) return
    const found = await resolutionOf(context, run, defaults, false).catch(recoverWith(undefined, 'option-invalid'))
    if (found !== undefined) await engine.transact(updateOf(run, resolvedFields(run, found.settings, false)))
  }
  for await (const page of foundPages(engine.runs, { module, queue: '', states: ['ready'] })) {
    if (signal.aborted) return
    await Promise.all(readableRunsOf(page).map(move))
  }
}

async function resolutionOf(
  { starts, contents, closed, retry }: RunContext,
  { key, row }: Run,
  defaults: RunDeclaration,
  takesKey: boolean,
): Promise<Resolution> {
  const deadlineMs = (row.deadlineAtMs ?? Infinity) - row.startedAtMs
  const input = defaults.fromArguments === undefined ? new Uint8Array(0) : await retry(() => contents.load(row.input))
  const start = { ...row, deadlineMs, tags: ownTagsOf(row) }
  const { resolved, key: declaredKey = key } = resolveStored(start, defaults, { input, takesKey })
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
    ...tagsOf(inheritedTagsOf(row), tags),
    retentionMs,
    retentionByOutcome,
    ...(resolved.deadlineMs !== deadlineMs && { deadlineAtMs: row.startedAtMs + resolved.deadlineMs }),
  }
  return { settings, declaredKey, isMoving }
}

function resolvedFields({ key, row }: Run, settings: Partial<RunSpec>, mayHaveBegun: boolean): Partial<RunRow> {
  const instance = row.instance ?? (mayHaveBegun ? undefined : instanceOf(key, { ...row, ...settings }))
  return { ...settings, instance, given: undefined, place: undefined, throttledMs: undefined }
}

function instanceOf(key: string, row: RunRow): number | undefined {
  // A fork has a generated key as its id too.
  const isKeyDrawn = (row.startId ?? key) === key && isDrawnKey(key)
  return withInstance(row, { key, startId: row.startId, isKeyDrawn }).instance
}
