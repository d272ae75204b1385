/**
 * Applies a function's declared defaults, such as its queue and its attempts, to a run that was started without them.
 *
 * A caller that names a work without importing it normally gets the defaults from the declaration that the work's
 * workers have stored. If there was none for the function, as before the first deployment, the run is stored with
 * `given`: the list of options that the caller has set itself. The first worker that claims the run fills in the rest
 * here, before it calls the function.
 */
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

/**
 * An ordinary start checks the arguments against their schemas before it derives options from them. So if both fail,
 * the run should fail with the schema's error.
 */
async function refusalOfInput({ row, context }: RunRecord, work: LocalWork): Promise<unknown> {
  const input = await context.retry(() => context.contents.load(row.input))
  return await work
    .checkInput(row.functionName, input)
    .catch((error: unknown) => (isCardumenError(error, 'input-refused') ? error : undefined))
}

async function resolveLate(record: RunRecord, defaults: RunDeclaration): Promise<unknown> {
  const { key, row, context } = record
  // A run that may have begun may have used the idempotency keys of its steps, or the offsets of its events. Both
  // depend on its key and its instance, so those must not change.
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
 * Moves the work's ready runs to their declared queues without claiming them. A claim would need a slot of the `serve`
 * call that takes runs without a queue, and a long job of another queue may be holding that slot. Two members may do
 * this at once.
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
  // Until now, a child has had its parent's retention.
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
