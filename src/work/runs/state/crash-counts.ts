/**
 * Counts how often a run has been interrupted without making progress, so that a poison job is stopped instead of being
 * repeated endlessly. These functions read the counts in the run's row, and compare them with their limits.
 *
 * There are two kinds of interruption:
 *
 * - A *crash* is the death of the member that was executing the run. The option `crashes` limits those. A run that has
 *   had a crash and is near its limit is a *suspect*, which workers isolate (`../execute/trial.ts`).
 * - A *cut-off* is an orderly close of the worker in the middle of the run's work. Repeated cut-offs are reported as a
 *   problem. They stop the run only if it never fits into a time-limited call of `system.workOff`.
 *
 * The row has these counts. `losses` counts the executions that died with their thread or member (worker process) since
 * the run last made progress. `memberLosses` counts how many members have died under it in a row, and is unset if the
 * latest loss was a thread's. `cutOffs` counts the cut-offs. `crashes` is not a count, but the limit.
 */
import { detachedWork } from '../../../platform/processes.ts'
import { workModuleOf } from '../../../platform/work-modules.ts'
import { hasEnded, isUntouched, journalEndOf, type RunRow } from './rows.ts'

export const crashesDefault = 5

/**
 * A run goes on *trial* (`../execute/trial.ts`) when it has at most this many crashes left. Its worker then isolates
 * it, so that another crash can be blamed on it.
 */
export const trialsBeforeStop = 3

/** A run has a problem once so many closes in a row have cut it off. */
const cutOffsReported = 3
/**
 * A run stops once this many calls of `workOff` in a row have cut it off. A higher option `crashes` raises the limit.
 */
const cutOffsByCallsMax = 3

/**
 * The number of member crashes that count against the run. That can be fewer than `memberLosses`, since a suspect's
 * `losses` grow only for crashes during its trial.
 */
export function crashesOf(row: RunRow): number {
  return Math.min(row.losses, memberLossesOf(row))
}

/** Returns at least 1: an older row may be over the limit already. */
export function crashesLeftOf(row: RunRow): number {
  return Math.max(1, (row.crashes ?? crashesDefault) - crashesOf(row))
}

export function isSuspect(row: RunRow): boolean {
  return crashesOf(row) > 0 && crashesLeftOf(row) <= trialsBeforeStop
}

/**
 * Whether a prefetched run (`claimAhead`) may begin without a write that says so. After a crash, it is then unknown
 * whether the run had begun, so the crash does not count against it. That is allowed once, and only for a run that
 * could survive a counted crash. `wasSpared` says that the run has had that one uncounted crash.
 */
export function mayBeginUnrecorded(row: RunRow): boolean {
  return row.wasSpared !== true && row.losses === 0 && crashesLeftOf(row) > 1
}

/** Progress resets only `losses`, so `memberLosses` is outdated while that is 0. */
export function memberLossesOf({ losses, memberLosses = 0 }: RunRow): number {
  return losses === 0 ? 0 : memberLosses
}

/**
 * Counts one more cut-off. The run that supervises a detached (background) program is exempt, since it is meant to
 * outlive any number of daemons. `closed` says what has closed: the whole `member`, only the served `work`, or a `call`
 * of `workOff` whose time was up. The last also counts as the close of a member.
 */
export function afterCutOff(row: RunRow, closed: 'member' | 'work' | 'call'): Pick<RunRow, 'cutOffs'> {
  if (row.module === workModuleOf(detachedWork)) return {}
  const { count = 0, byMembers = 0, byCalls = 0 } = cutOffsOf(row) ?? {}
  return {
    cutOffs: {
      count: count + 1,
      byMembers: byMembers + Number(closed !== 'work'),
      byCalls: byCalls + Number(closed === 'call'),
      at: progressOf(row),
    },
  }
}

/** Carries the count of cut-offs over to a row whose journal has grown only by entries that are not progress. */
export function keptCutOffs(before: RunRow, after: RunRow): RunRow['cutOffs'] {
  const cutOffs = cutOffsOf(before)
  return cutOffs && { ...cutOffs, at: progressOf(after) }
}

/** Whether so many calls of `workOff` in a row have cut the run off that it is taken never to fit into one. */
export function isOutOfCalls(row: RunRow): boolean {
  return (cutOffsOf(row)?.byCalls ?? 0) >= Math.max(cutOffsByCallsMax, row.crashes ?? 0)
}

/**
 * Whether the run reached that limit while it was cleaning up. Its next worker then ends it without calling its code.
 */
export function mustEndUnfit(row: RunRow): boolean {
  return cutOffsOf(row)?.isFinal === true
}

/** The error of a run that never fits. A run that has begun no step (`isUntouched`) is called a job here. */
export function unfitTextOf(row: RunRow): string {
  const work = isUntouched(row) ? 'job' : 'step'
  return `The run was cut off by ${row.cutOffs?.byCalls} calls of workOff in a row, and its ${work} did not fit even into a whole call. Split the ${work}, give workOff a longer "forMs", or start a permanent worker. Then retry the run.`
}

/**
 * Whether closing members have cut the run off as often as it may crash, and at least as often as the default. A job
 * that resumes from its own checkpoints can raise the option `crashes`.
 */
export function isCutOffTooOften(row: RunRow): boolean {
  return (cutOffsOf(row)?.byMembers ?? 0) >= Math.max(crashesDefault, row.crashes ?? 0)
}

/** The warning that an unfinished run shows after repeated cut-offs. */
export function cutOffProblemOf(row: RunRow): string | undefined {
  const count = hasEnded(row.state) ? 0 : (cutOffsOf(row)?.count ?? 0)
  if (count < cutOffsReported) return undefined
  return `The run was cut off ${count} times in a row, because its worker closed before a step had finished. It begins that step again each time: split the step, or give "close" a longer "timeoutMs", or "workOff" a longer "forMs".`
}

/** The counts, if they still apply. `at` is how far the run had got at the last cut-off, so any progress voids them. */
function cutOffsOf(row: RunRow): RunRow['cutOffs'] {
  return row.cutOffs !== undefined && row.cutOffs.at === progressOf(row) ? row.cutOffs : undefined
}

/** Changes whenever a step or an attempt has ended. */
function progressOf(row: RunRow): string {
  return `${journalEndOf(row)} ${row.failures?.count ?? 0} ${row.failures?.postponedUntilMs ?? 0}`
}
