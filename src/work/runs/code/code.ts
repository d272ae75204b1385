/**
 * Describes the code with which a worker executes a claimed run. It is one of three things: a *work* (a named set of
 * functions that this process serves), a *module* (a file that is loaded on a thread), or a *bundle* (a stored copy of
 * an earlier version of a module).
 *
 * The file also tells whether that code is the same that wrote the run's journal, so that the replay knows whether the
 * recorded steps may come from other code.
 *
 * A *pin* ties a run to one version of the code. A *release* is a name that the program has stated for its code, and an
 * *undo* is a callback that reverses a step.
 */
import type { CardumenError } from '../../../base/cardumen-error.ts'
import type { Execute, RunHistory } from '../../model/journal.ts'
import type { RunDeclaration } from '../../model/run-defaults.ts'
import type { ExpectedVersion } from '../../model/expected-version.ts'
import type { FailedRun, WorkRun } from '../../replay/step.ts'
import type { OwedUndo } from '../../run-types.ts'
import type { Reserve } from './held-job-reserve.ts'
import type { Slots } from './work-slots.ts'
import { hasRecords, isUntouched, journalEndOf, type Pin, type RunRow } from '../state/rows.ts'
import type { Declaration, LimitsReview, Reviewer } from './declarations.ts'

interface Executable extends Pin {
  readonly url: string
  readonly execute: Execute
}

export interface LocalWork extends Executable {
  readonly kind: 'work'
  /** Tells one call of `serve` from all others in the system. */
  readonly serving: string
  /** The ids of the queues whose jobs it takes. Undefined for all. */
  readonly queues: readonly string[] | undefined
  readonly slots: Slots
  /** The names of the functions with `declaresSteps`. */
  readonly withSteps: readonly string[]
  /** Keeps the jobs that were prefetched and wait for a slot. Set with `claimAhead`. */
  readonly reserve?: Reserve | undefined
  /** The defaults and queue limits that are stored for processes which lack the work's code. */
  readonly declaration: Declaration
  /** Brings the queue's stored limits in line with the current release. Resolves to whether they have changed. */
  reviewLimits(path: string, review: LimitsReview): Promise<boolean>
  /**
   * Whether the queue may still have the limits of a release whose workers have left.
   * @param among - other ids get false.
   */
  awaitsReview(path: string, reviewer: Reviewer, among: readonly string[] | undefined): Promise<boolean>
  /** Undefined if the work has no such function. */
  defaultsOf(functionName: string): RunDeclaration | undefined
  /** @throws CardumenError `input-refused` if the function's schemas refuse the encoded arguments. */
  checkInput(functionName: string, input: Uint8Array): Promise<void>
  /** Returns a copy whose hooks run in the context of its execution. Unset if no wrapper gives one. */
  readonly forOneExecution?: (() => LocalWork) | undefined
  /** These hooks never throw. */
  readonly onFailed?: ((error: CardumenError, run: FailedRun) => Promise<void>) | undefined
  readonly onUndoOwed?: ((undos: readonly OwedUndo[], run: WorkRun) => Promise<void>) | undefined
}

/**
 * For a module, `expected` has the files that its thread must find, and `terms` is the form in which the thread gets
 * that.
 */
export type Code =
  | LocalWork
  | (Executable & { readonly kind: 'module'; readonly terms: string; readonly expected: ExpectedVersion })
  | (Executable & { readonly kind: 'bundle'; readonly terms: '' })

/** `absent`: this member has only bundles of the module, and nothing for a run without a pin. */
export type OfferedCode = Code | { readonly kind: 'absent'; readonly version: '' }

/**
 * Whether the run's function has `declaresSteps`. A claim knows only the function with which a run was started, so this
 * is false after `step.continueAs`.
 */
export function isDeclaredWithSteps({ functionName, continuation }: RunRow, code: OfferedCode): boolean {
  return code.kind === 'work' && continuation === undefined && code.withSteps.includes(functionName)
}

/**
 * Tells how this code relates to the code that wrote the journal: `same`, `changed`, `older` after a rollback, or
 * `unknown` if equal versions prove nothing. `wasCutOff` says that the last execution was interrupted, so that a step
 * may have begun without a record.
 * @param isOlder - the code comes before the run's latest version in the order of releases.
 */
export function compareCode(row: RunRow, code: Code, isOlder: boolean): Pick<RunHistory, 'code' | 'wasCutOff'> {
  // An older row counts a loss, but has no `cutOffAt`.
  const wasCutOff = !isUntouched(row) && (row.losses > 0 || row.cutOffAt === journalEndOf(row))
  if (!hasRecords(row)) return { code: wasCutOff ? 'unknown' : 'same', wasCutOff }
  if (row.versions.some((version) => version !== code.version))
    return { code: isOlder ? 'older' : 'changed', wasCutOff }
  return { code: !needsServing(code) || row.recordedBy === markOf(row, code) ? 'same' : 'unknown', wasCutOff }
}

/**
 * The field `recordedBy` after `code` has added records. It names this `serve` call if that has written all of them.
 */
export function recorderOf(before: RunRow, after: RunRow, code: Code): RunRow['recordedBy'] {
  if (!needsServing(code)) return before.recordedBy
  const hasWrittenAll = !hasRecords(before) || before.recordedBy === markOf(before, code)
  return hasWrittenAll ? markOf(after, code) : undefined
}

/**
 * Whether the version alone cannot show that two executions had the same code. A work's digest does not cover the
 * helper code that its functions call. That is known to be the same only within one stated release, or one call of
 * `serve`.
 */
function needsServing(code: Code): code is LocalWork {
  return code.kind === 'work' && code.release === undefined
}

function markOf(row: RunRow, { serving }: LocalWork): string {
  return `${serving} ${journalEndOf(row)}`
}
