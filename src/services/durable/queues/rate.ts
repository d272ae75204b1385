/**
 * A limit on the starts within any period of a given length. The log of starts stays short because those of one slice of
 * the period count as if all had been at the time of the last, which errs on the slow side.
 */
import type { QueueOptions } from '../types.ts'

export type Rate = NonNullable<QueueOptions['rate']>
/** Oldest first. */
export type Starts = readonly (readonly [atMs: number, count: number])[]

const slicesPerPeriod = 64

export function startsLeft(starts: Starts, rate: Rate, nowMs: number): number {
  const used = recent(starts, rate, nowMs).reduce((sum, [, count]) => sum + count, 0)
  return Math.max(0, rate.calls - used)
}

/** The next time at which `startsLeft` may have grown. */
export function nextStartAtMs(starts: Starts, rate: Rate, nowMs: number): number {
  return (recent(starts, rate, nowMs)[0]?.[0] ?? nowMs) + rate.perMs
}

export function withStarts(starts: Starts, rate: Rate, nowMs: number, count: number): Starts {
  const kept = recent(starts, rate, nowMs)
  if (count === 0) return kept
  const last = kept.at(-1)
  return last !== undefined && sliceOf(last[0], rate) === sliceOf(nowMs, rate)
    ? kept.with(-1, [nowMs, last[1] + count])
    : [...kept, [nowMs, count]]
}

/** Takes back some of the starts that were added at this time, unless its period is over. */
export function withoutStarts(starts: Starts, rate: Rate, addedAtMs: number, taken = 1): Starts {
  const index = starts.findIndex(([atMs]) => atMs >= addedAtMs && sliceOf(atMs, rate) === sliceOf(addedAtMs, rate))
  const [atMs, count] = starts[index] ?? []
  if (atMs === undefined || count === undefined) return starts
  return count > taken ? starts.with(index, [atMs, count - taken]) : starts.toSpliced(index, 1)
}

/** Converts between two clocks, given what each shows now. A start in the future, after a clock was set back, is now. */
export function onOtherClock(starts: Starts, fromMs: number, toMs: number): Starts {
  return starts.map(([atMs, count]) => [toMs - Math.max(0, fromMs - atMs), count])
}

function sliceOf(atMs: number, { perMs }: Rate): number {
  return Math.floor((atMs * slicesPerPeriod) / perMs)
}

function recent(starts: Starts, { perMs }: Rate, nowMs: number): Starts {
  return starts.filter(([atMs]) => atMs + perMs > nowMs)
}
