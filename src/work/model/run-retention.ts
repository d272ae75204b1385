/**
 * The option `retentionMs`, which says how long a run is kept after its end before it is deleted. This file checks the
 * option, and defines the form in which it is stored with the run.
 */
import { checkDuration, type Refusal } from '../../base/option-checks.ts'
import { type Duration, millisecondsOf } from '../../base/temporal.ts'
import { checkOptions } from './job-options.ts'

const retentionDaysDefault = 7
export const retentionMsDefault = retentionDaysDefault * 86_400_000
const outcomes = ['done', 'failed', 'cancelled'] as const

/** The milliseconds for which a run is kept, by the way in which it has ended. Each may be Infinity. */
export interface RetentionByOutcome {
  /** Default seven days. */
  readonly done?: Duration | undefined
  /** By default the key is free after seven days, and the run stays until its failure has been dealt with. */
  readonly failed?: Duration | undefined
  /** Default: the same as `failed`, or else seven days. */
  readonly cancelled?: Duration | undefined
}

type Outcome = (typeof outcomes)[number]

interface Times extends Readonly<Record<Outcome, number>> {
  /**
   * Whether failed runs are kept until they are dealt with. Set only if the function `keepsFailures` cannot infer it
   * from `failed`.
   */
  readonly keepsFailures?: boolean
}

export interface Retention {
  /**
   * The retention in effect. Until the run ends it is the longest of the three times, and then the time for the run's
   * outcome (`writeOf` in `../runs/state/run-transactions.ts`). May be Infinity.
   */
  readonly retentionMs: number
  /** Set only if the times differ, or have `keepsFailures`. */
  readonly retentionByOutcome?: Times | undefined
}

/**
 * One duration applies to all outcomes, and an object gives each its own. Failures are kept until they are dealt with
 * only if no time is stated for them.
 */
export function checkedRetention(given: Duration | RetentionByOutcome | undefined, invalid: Refusal): Retention {
  const checked = (option: string, value: Duration = retentionMsDefault): number =>
    checkDuration(option, millisecondsOf(option, value, invalid), invalid)
  if (typeof given !== 'object' || Object.prototype.toString.call(given) !== '[object Object]') {
    const ms = checked('retentionMs', given as Duration | undefined)
    return retentionFor({ done: ms, failed: ms, cancelled: ms, keepsFailures: given === undefined })
  }
  checkOptions(given, outcomes, (_, name, expected) => invalid('An outcome in retentionMs', name, expected))
  const { done, failed, cancelled = failed } = given as RetentionByOutcome
  return retentionFor({
    done: checked('retentionMs.done', done),
    failed: checked('retentionMs.failed', failed),
    cancelled: checked('retentionMs.cancelled', cancelled),
    keepsFailures: failed === undefined,
  })
}

export function retentionTimesOf({ retentionMs, retentionByOutcome }: Retention): Times {
  return retentionByOutcome ?? { done: retentionMs, failed: retentionMs, cancelled: retentionMs }
}

/** Whether the program has stated no time for failures, so that they outlast their retention until they are dealt with. */
export function keepsFailures(retention: Retention): boolean {
  const times = retentionTimesOf(retention)
  return times.keepsFailures ?? times.failed === retentionMsDefault
}

/**
 * The retention of a run that has not ended, in its shortest stored form: `retentionByOutcome` is left out if
 * `retentionMs` alone says the same.
 * @param least - a lower bound for each outcome.
 */
export function retentionFor(given: Times, least: Partial<Record<Outcome, number | undefined>> = {}): Retention {
  const { keepsFailures: keeps = given.failed === retentionMsDefault, ...times } = given
  for (const outcome of outcomes) times[outcome] = Math.max(given[outcome], least[outcome] ?? 0)
  const retentionMs = Math.max(times.done, times.failed, times.cancelled)
  if (keeps !== (times.failed === retentionMsDefault))
    return { retentionMs, retentionByOutcome: { ...times, keepsFailures: keeps } }
  const isUniform = outcomes.every((outcome) => times[outcome] === retentionMs)
  return isUniform ? { retentionMs } : { retentionMs, retentionByOutcome: times }
}

export function shortestRetentionMs({ retentionMs, retentionByOutcome: times }: Retention): number {
  return times === undefined ? retentionMs : Math.min(times.done, times.failed, times.cancelled)
}
