/**
 * Starts the *failure handler* of a run that has failed for good: the function that its option `onFailure` names. The
 * handler is a durable run itself. It is a child of the failed run, and gets the error and a description of that run as
 * its arguments.
 *
 * One commit stores the failure, creates the handler's run, and notes that in the failed run's row. So no crash can
 * lose or repeat the start. `unhandled-failures.ts` finds the failures that were stored without their handler.
 */
import { sha256 } from '@noble/hashes/sha2.js'
import { recoverWith } from '../../../base/cardumen-error.ts'
import { encode, encodeWithin } from '../../../base/codec/codec.ts'
import { toUtf8 } from '../../../base/text.ts'
import { attempt } from '../../../base/thrown.ts'
import { retentionMsDefault } from '../../model/run-retention.ts'
import { rowNameOf } from '../../../platform/run-store.ts'
import type { Values } from '../../../core/contents/client.ts'
import { contentBytesMax, type StoredValue } from '../../../core/contents/interface.ts'
import { keyBelow, prefixBelow } from '../../replay/step-requests.ts'
import { type FailedRun, type WorkRun, workRunOf } from '../../replay/step.ts'
import type { Declaration } from '../code/declarations.ts'
import type { Declared, RunTemplate, Starts } from '../create/run-creation.ts'
import { firstRow, type RunChange, startOf, together } from '../state/run-transactions.ts'
import { tagsBelow, tagsOf } from '../state/inherited-tags.ts'
import { lineageBelow } from '../state/run-ancestors.ts'
import { firstKeyOf } from '../state/moved-runs.ts'
import { type EndedState, generationOf, runIdOf, type RunRow, type StoredRun } from '../state/rows.ts'
import { errorOfFailure } from '../state/run-failure-text.ts'

const hashBytes = 8
const handlerStem = '@failure-'

export interface HandlerParts {
  readonly contents: Values
  readonly starts: Starts
}

/**
 * Whether the run has failed, and is due a handler if its function declares one. `isOfHandler` marks a handler or its
 * descendant, whose failure starts no further handler.
 */
export function isUnhandled({ state, failures, isOfHandler, isBeingRemoved }: RunRow): boolean {
  return state.kind === 'failed' && (failures?.isHandled ?? isOfHandler ?? isBeingRemoved) === undefined
}

/** The row to commit with `startOfHandler`. */
export function asHandled(row: RunRow): RunRow {
  return { ...row, failures: { count: 0, error: undefined, ...row.failures, isHandled: true } }
}

/** No step has such a key, since "@" is escaped in the names of steps. @param id - tells the run's failures apart. */
export function handlerKeyOf(key: string, generation: number, id: string): string {
  return keyBelow(key, generation, `${handlerStem}${sha256(toUtf8(id)).subarray(0, hashBytes).toHex()}`)
}

/** The keys of all handlers of the run's current call begin with this. */
export function handlerPrefixOf(run: StoredRun): string {
  return prefixBelow(firstKeyOf(run), generationOf(run.row), handlerStem)
}

/** The key of the run whose failure this run handles. Undefined if it is not a handler. */
export function handledKeyOf({
  key,
  row: { parent, isOfHandler, isHandler },
}: Pick<StoredRun, 'key' | 'row'>): string | undefined {
  const hasHandlerKey = key.startsWith(handlerStem, key.lastIndexOf('/') + 1)
  return isHandler === true || (isOfHandler === true && hasHandlerKey) ? parent?.key : undefined
}

/** The handler's encoded arguments. If they cannot be stored together, it gets only the text of the error, and no `args`. */
export function handlerInputOf(error: StoredValue, run: WorkRun): Uint8Array {
  const failed: FailedRun = { ...run, state: 'failed' }
  const whole = attempt(() => encodeWithin([errorOfFailure(error), failed], contentBytesMax))
  return whole ?? encode([errorOfFailure(error, 'text'), { ...failed, args: [] }])
}

/**
 * Builds the write that creates the handler's run. Its key is derived from the failed run and the row's version, so
 * each failure has its own. It inherits that run's tags and `carried` context. `given: []` asks for all of the
 * handler's stored defaults. If the commit fails, give its conditions to `declarations.distrust`, which drops the
 * cached defaults.
 * @param failed - has the failed state, and the version that the commit replaces.
 * @param own - the declaration of the worker that stores the failure, if it serves the work.
 */
export async function startOfHandler(
  { contents, starts }: HandlerParts,
  failed: StoredRun,
  functionName: string,
  own?: Declaration,
): Promise<RunChange> {
  const { row, version } = failed
  const { module, carried, traceContext } = row
  const { value } = row.state as EndedState
  const load = (stored: StoredValue): Promise<Uint8Array | undefined> =>
    contents.load(stored).catch(recoverWith(undefined, 'content-missing', 'state-damaged'))
  const run = workRunOf({
    key: firstKeyOf(failed),
    attempt: (row.failures?.count ?? 0) + 1,
    attempts: row.retries?.attempts ?? 1,
    startedAtMs: row.startedAtMs,
    functionName: row.functionName,
    input: await load(row.input),
    carried,
  })
  const input = handlerInputOf((await load(value)) ?? value, run)
  const parent = { key: run.key, awaits: false, id: runIdOf(row) }
  const key = handlerKeyOf(run.key, generationOf(row), `${parent.id} ${version}`)
  const call = { module, functionName, input, deadlineMs: Infinity, retentionMs: retentionMsDefault }
  const { template, check } = await declaredFor(starts, { ...call, carried, traceContext, given: [] }, own)
  const tagged = tagsOf(tagsBelow(row), template.tags)
  const stored = await contents.store(input, rowNameOf(key), undefined, tagged.tags)
  const spec = { ...starts.specOf(template, stored), ...tagged }
  const first = firstRow({ ...spec, parent, lineage: lineageBelow(failed), isOfHandler: true, isHandler: true })
  return together(check, startOf(key, first))
}

/**
 * Adds the handler's defaults, which are those of the current release. If processes of one release declare different
 * queues, as in different regions, this worker's own defaults apply, so that the handler stays in its region. A
 * *declaration* is what a worker has stored about its work. `disputes` lists the functions on whose defaults live
 * workers disagree, and `separateQueues` the queues that differ between such processes.
 */
async function declaredFor(starts: Starts, given: RunTemplate, own: Declaration | undefined): Promise<Declared> {
  if (own === undefined) return await starts.declared(given)
  const known = await starts.declarations.of(given.module)
  const byOwn = (): Promise<Declared> =>
    starts.declaredBy(
      { ...known, functions: new Map(own.functions), root: own.root, disputes: new Map() },
      given,
      false,
    )
  if (known.disputes?.has(given.functionName) === true) return await byOwn()
  const current = await starts.declaredBy(known, given, false)
  const queueOf = ({ template }: Declared): string => template.job?.queue ?? ''
  const { separateQueues = [] } = known
  if (!separateQueues.includes(queueOf(current))) return current
  const regional = await byOwn()
  return queueOf(regional) !== queueOf(current) && separateQueues.includes(queueOf(regional)) ? regional : current
}
