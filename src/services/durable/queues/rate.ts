/**
 * Limits the number of starts in a sliding window. To keep the log short, the starts within one slice of the window are
 * merged and get the time of the latest. This can delay a start, but never exceeds the rate.
 */
import { attempt } from '../../../base/thrown.ts'
import type { Clock } from '../../../platform/clock.ts'
import type { Operation } from '../../../platform/engine.ts'
import { decodeRow, encodeRow, type Row } from '../../../store/rows.ts'
import type { QueueOptions } from '../types.ts'

export type Rate = NonNullable<QueueOptions['rate']>
/** Oldest first. */
export type RecentStarts = readonly (readonly [atMs: number, count: number])[]

const slicesPerPeriod = 64

export function startsLeft(starts: RecentStarts, rate: Rate, nowMs: number): number {
  const used = recent(starts, rate, nowMs).reduce((sum, [, count]) => sum + count, 0)
  return Math.max(0, rate.calls - used)
}

/** The next time at which `startsLeft` may have grown. */
export function nextStartAtMs(starts: RecentStarts, rate: Rate, nowMs: number): number {
  return (recent(starts, rate, nowMs)[0]?.[0] ?? nowMs) + rate.perMs
}

export function withStarts(starts: RecentStarts, rate: Rate, nowMs: number, count: number): RecentStarts {
  const kept = recent(starts, rate, nowMs)
  if (count === 0) return kept
  const last = kept.at(-1)
  return last !== undefined && sliceOf(last[0], rate) === sliceOf(nowMs, rate)
    ? kept.with(-1, [nowMs, last[1] + count])
    : [...kept, [nowMs, count]]
}

/** Converts stored starts to the monotonic clock. An unreadable row counts as empty; the next start rewrites it. */
export function startsIn(row: Row | undefined, clock: Clock): RecentStarts {
  return (row && attempt(() => onOtherClock(decodeRow(row) as RecentStarts, clock.wallMs(), clock.now()))) ?? []
}

export function putStarts(key: string, starts: RecentStarts, clock: Clock): Operation {
  return { kind: 'put', key, value: encodeRow(onOtherClock(starts, clock.now(), clock.wallMs())) }
}

/** Converts between two clocks, given their current times. A start that lies in the future counts as happening now. */
function onOtherClock(starts: RecentStarts, fromMs: number, toMs: number): RecentStarts {
  return starts.map(([atMs, count]) => [toMs - Math.max(0, fromMs - atMs), count])
}

function sliceOf(atMs: number, { perMs }: Rate): number {
  return Math.floor((atMs * slicesPerPeriod) / perMs)
}

function recent(starts: RecentStarts, { perMs }: Rate, nowMs: number): RecentStarts {
  return starts.filter(([atMs]) => atMs + perMs > nowMs)
}
