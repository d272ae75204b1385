/** How long a run is kept after its end: the option `retentionMs`, and its stored form. */
import { checkDuration, type Refusal } from '../base/option-checks.ts'
import { type Duration, millisecondsOf } from '../base/temporal.ts'
import { checkOptions } from './job-options.ts'

const retentionDaysDefault = 7
export const retentionMsDefault = retentionDaysDefault * 86_400_000
const outcomes = ['done', 'failed', 'cancelled'] as const

/** The milliseconds for which a run is kept, by the way in which it has ended. Each may be Infinity. */
export interface RetentionByOutcome {
  /** Default seven days. */
  readonly done?: Duration | undefined
  /** Default seven days. */
  readonly failed?: Duration | undefined
  /** Default: the same as `failed`. */
  readonly cancelled?: Duration | undefined
}

type Times = Readonly<Record<(typeof outcomes)[number], number>>

export interface Retention {
  /**
   * The retention in effect. Until the run ends it is the longest of the
   * three times, and then the time for the run's outcome (`writesOf`). May be Infinity.
   */
  readonly retentionMs: number
  /** Set only if the times differ. */
  readonly retentionByOutcome?: Times | undefined
}

export function checkedRetention(given: Duration | RetentionByOutcome | undefined, invalid: Refusal): Retention {
  const checked = (option: string, value: Duration = retentionMsDefault): number =>
    checkDuration(option, millisecondsOf(option, value, invalid), invalid)
  if (typeof given !== 'object' || Object.prototype.toString.call(given) !== '[object Object]')
    return { retentionMs: checked('retentionMs', given as Duration | undefined) }
  checkOptions(given, outcomes, (_, name, expected) => invalid('An outcome in retentionMs', name, expected))
  const { done, failed, cancelled = failed } = given as RetentionByOutcome
  return retentionFor({
    done: checked('retentionMs.done', done),
    failed: checked('retentionMs.failed', failed),
    cancelled: checked('retentionMs.cancelled', cancelled),
  })
}

export function retentionTimesOf({ retentionMs, retentionByOutcome }: Retention): Times {
  return retentionByOutcome ?? { done: retentionMs, failed: retentionMs, cancelled: retentionMs }
}

/** The retention of a run that has not ended. @param least - a lower bound for each outcome. */
export function retentionFor(given: Times, least: Partial<Record<keyof Times, number | undefined>> = {}): Retention {
  const times = { ...given }
  for (const outcome of outcomes) times[outcome] = Math.max(given[outcome], least[outcome] ?? 0)
  const retentionMs = Math.max(times.done, times.failed, times.cancelled)
  const isUniform = outcomes.every((outcome) => times[outcome] === retentionMs)
  return isUniform ? { retentionMs } : { retentionMs, retentionByOutcome: times }
}

export function shortestRetentionMs({ retentionMs, retentionByOutcome: times }: Retention): number {
  return times === undefined ? retentionMs : Math.min(times.done, times.failed, times.cancelled)
}
