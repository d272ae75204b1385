/**
 * Decides what a worker does with a claimed run that it cannot execute. The code may be missing, may fail to load, or
 * may not match the steps in the run's journal, or the thread may have died. `owned-run.ts` calls these functions.
 *
 * Unless a function finds other code to execute, it gives the run up in one of three ways. It passes the run to a
 * worker with other code, lets it wait for a while or for a deployment, or stops it until an operator steps in. The
 * row's `misfits` lists the versions of the code that have proved incompatible with the run.
 *
 * A run that is cancelled or past its deadline is never left stopped. It ends instead, with a remark that it could not
 * clean up. But while no worker has its module at all, it waits, since that may be a gap between two deployments.
 */
import { isCardumenError } from '../../../base/cardumen-error.ts'
import { withoutSecrets } from '../../../base/redaction.ts'
import { outcomeOfCancellation } from '../../model/execution-messages.ts'
import type { Entry } from '../../model/journal.ts'
import type { JobFailure } from '../../../platform/workers.ts'
import type { Code, OfferedCode } from '../code/code.ts'
import { pinProblemOf } from '../code/pins.ts'
import { versionText } from '../code/release-order.ts'
import { hasTried, incompatibilityOf, versionIn } from '../decide/routing.ts'
import { afterLoadFailure, afterObstacle, afterThreadLoss, type ReleaseFields } from '../decide/owner-decisions.ts'
import { afterCutOff } from '../state/crash-counts.ts'
import { enter } from '../state/transitions.ts'
import type { RunRecord } from './run-record.ts'
import { setAsideJobsLike } from './stranded-jobs.ts'
import { endAsBefore } from './undo-record.ts'

/** A cleanup waits this long for the version that its run is pinned to, whose process may only be restarting. */
const pinnedCodeGraceMs = 5_000
/** A cleanup waits this long for a bundle or a large value that cannot be read. */
const unreadableGraceMs = 60_000
const absentVersionsKeptMax = 8

/**
 * For a run whose version this member lacks: opens the stored copy (the bundle) of the version that the run is pinned
 * to. If there is none, the run is given up to wait for its code.
 */
export async function bundleOrSetAside(record: RunRecord, own: OfferedCode): Promise<Code | void> {
  const { module, pin, deadlineAtMs } = record.row
  try {
    const execute = pin && (await record.context.offer.bundles.executorOf({ module, version: pin.version }))
    if (pin !== undefined && execute !== undefined) return { ...pin, kind: 'bundle', url: module, terms: '', execute }
  } catch (error) {
    if (!isCardumenError(error)) throw error
    return await postpone(record, `The bundle that the run is pinned to cannot be opened. ${error.message}`)
  }
  void setAsideJobsLike(record.context, record.row)
  const problem = pin
    ? pinProblemOf(module, pin)
    : `No live member can take the run: none runs the functions of ${module}.`
  if (record.cancelReason === undefined)
    return await setAside(record, {
      state: enter.waiting('release', deadlineAtMs, { trouble: problem, isMisfit: true }),
    })
  if (pin === undefined || own.kind === 'absent') return await postpone(record, problem, Infinity)
  await postpone(record, `The run is pinned to ${versionText(pin)}, which no live member has.`, pinnedCodeGraceMs)
}

export async function onLost(record: RunRecord, reported: JobFailure, used: Code): Promise<void> {
  // Remove secrets, since the message may quote what a module has thrown while loading, or what has ended its thread.
  const failure = { ...reported, message: withoutSecrets(reported.message) }
  const { code, message, executed } = failure
  if (code === 'address-unknown' || code === 'closed')
    await record.release(executed === 'no' ? undefined : afterCutOff(record.row, 'work'))
  else if (code === 'worker-exited')
    await setAside(record, afterThreadLoss(record.row, message, record.nowMs, record.context.member.random))
  else if (code === 'module-failed') await onLoadFailed(record, failure, used)
  else if (code === 'function-unknown') await onIncompatible(record, message, used, 'function')
  else await stop(record, message)
}

async function onLoadFailed(record: RunRecord, failure: JobFailure, code: Code): Promise<void> {
  const { row, context } = record
  if (code.kind !== 'bundle') {
    await context.offer.onLoadFailed(row.module, code)
    const { eligible } = await context.retry(() => context.workers.routeOf(row))
    if (eligible.some(({ isFailing, worker }) => isFailing !== true && worker.address !== context.member.address))
      return await record.release()
  }
  const fields = afterLoadFailure(row, failure, record.cancelReason !== undefined, record.nowMs)
  await setAside(
    record,
    fields.state.kind === 'stopped' ? { ...fields, misfits: incompatibilitiesWith(record, code) } : fields,
  )
}

/**
 * Deals with code that lacks the run's function, or does not match its recorded steps. It passes the run on to other
 * live code. If there is none, the run is stopped, with two exceptions in which it waits for a deployment: after a
 * rollback, and if a work lacks the function, since callers may be deployed before workers.
 */
export async function onIncompatible(
  record: RunRecord,
  message: string,
  code: Code,
  lacking: 'steps' | 'function' = 'steps',
): Promise<void> {
  const isWaiting = lacking === 'function' && code.kind === 'work'
  const { workers, order, retry } = record.context
  const { module, deadlineAtMs, pin } = record.row
  const misfits = incompatibilitiesWith(record, code)
  if ((await retry(() => workers.routeOf({ ...record.row, misfits }))).mayFit) return await record.release({ misfits })
  // The run has failed, and was passed around in search of code that has its undo. None has, so it goes back to the
  // code under which it failed.
  if (record.row.seeksUndo === true && (record.cancelReason ?? record.row.endedAs) === undefined)
    return await record.release({ misfits: undefined, referredTo: undefined, seeksUndo: false })
  const known = await retry(() => order.of(module))
  // A version whose files were just saved is not in the release order yet, and never counts as a rollback.
  const newest = known.some(({ version }) => version === code.version) ? known.at(-1) : undefined
  const isRollback =
    pin === undefined &&
    newest !== undefined &&
    newest.version !== code.version &&
    workers.candidatesOf(module).every(({ version }) => version !== newest.version)
  const cause = isRollback ? `Only older code than ${versionText(newest)} is alive. ` : ''
  const reason = lacking === 'function' ? 'has its function' : 'matches its recorded steps'
  const advice = lacking === 'function' ? ' If the name is misspelt, cancel the run.' : ''
  const problem = `${cause}The run waits, because no live code ${reason}. Deploy code that does, and the run continues. ${message}${advice}`
  const state =
    (isRollback || isWaiting) && record.cancelReason === undefined
      ? enter.waiting('release', deadlineAtMs, { trouble: problem, isMisfit: true })
      : enter.stopped(record.nowMs, message, { isMisfit: true })
  await setAside(record, { misfits, state, setAsideAtMs: record.nowMs })
}

/** Passes a run whose code lacks an undo on to other live code, even older. Resolves to false if it has tried all. */
export async function seekUndo(record: RunRecord, entries: readonly Entry[], code: Code): Promise<boolean> {
  const { workers, retry } = record.context
  if (record.row.seeksUndo === false) return false
  const fields = { misfits: incompatibilitiesWith(record, code), seeksUndo: true } as const
  if (!(await retry(() => workers.routeOf({ ...record.row, ...fields }))).mayFit) return false
  await record.write(entries.filter(({ kind }) => kind !== 'threw'))
  await record.release(fields)
  return true
}

/**
 * The new value of `misfits`: the live code that the run does not fit, including this member's. While the run makes no
 * progress, the list also keeps the latest versions that are not alive, since short-lived workers (`workOff`) may bring
 * those back at every call.
 */
function incompatibilitiesWith({ context: { member, workers }, row }: RunRecord, { version }: Code): readonly string[] {
  const { module, misfits = [] } = row
  const own = incompatibilityOf(module, version, member.address)
  const tried = workers.candidatesOf(module).filter((each) => hasTried(module, [...misfits, own], each))
  const live = [...tried.map((each) => incompatibilityOf(module, each.version, each.worker.address)), own]
  const absent = new Map(row.setAsideAtMs === undefined ? [] : misfits.map((each) => [versionIn(each), each]))
  for (const each of live) absent.delete(versionIn(each))
  return [...new Set([...[...absent.values()].slice(-absentVersionsKeptMax), ...live])]
}

/** @param graceMs - how long a run that is cancelled or past its deadline waits for the problem to pass. */
export function postpone(record: RunRecord, problem: string, graceMs = unreadableGraceMs): Promise<void> {
  const limitMs = record.cancelReason === undefined ? Infinity : graceMs
  return setAside(record, afterObstacle(record.row, problem, limitMs, record.nowMs))
}

export function stop(record: RunRecord, message: string): Promise<void> {
  return setAside(record, { state: enter.stopped(record.nowMs, message) })
}

async function setAside(record: RunRecord, release: ReleaseFields): Promise<void> {
  const reason = record.cancelReason
  const { state } = release
  const { endedAs } = record.row
  const isBackoff = state.kind === 'waiting' && state.isMisfit !== true
  if (endedAs !== undefined && state.kind === 'stopped')
    await endAsBefore(record, endedAs, { entries: [] }, state.message)
  else if (endedAs !== undefined && state.kind === 'waiting' && state.isMisfit === true)
    await endAsBefore(record, endedAs, { entries: [] }, state.trouble)
  else if (reason !== undefined && state.kind === 'stopped')
    await record.settle(outcomeOfCancellation(record.key, reason, `The run could not clean up. ${state.message}`), true)
  else if (!(await record.write([], isBackoff ? await record.asBackoff(release) : release))) {
    await record.refreshInbox()
    await record.release()
  }
}
