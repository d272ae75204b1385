/**
 * Implements the rate limit of a queue or a group: at most `calls` jobs may start within any `perMs`. The store keeps a
 * log of the recent starts, checks it when a worker claims jobs, and adds the claimed ones.
 *
 * To keep the log short, the starts within one slice of the window are merged, and get the time of the latest. This can
 * delay a start a little, but never exceeds the rate.
 */
import type { Rate, RecentStarts } from '../../platform/run-store.ts'

const slicesPerPeriod = 64

/** When the rate allows another start. Undefined if it does now, even after `added` starts at this moment. */
export function nextStartAtMs(starts: RecentStarts, rate: Rate, nowMs: number, added: number): number | undefined {
  let used = added
  if (used >= rate.calls) return nowMs + rate.perMs
  for (const [atMs, count] of recent(starts, rate.perMs, nowMs).reverse()) {
    used += count
    if (used >= rate.calls) return atMs + rate.perMs
  }
  return undefined
}

export function withStarts(starts: RecentStarts, perMs: number, nowMs: number, count: number): RecentStarts {
  const kept = recent(starts, perMs, nowMs)
  const last = kept.at(-1)
  return last !== undefined && sliceOf(last[0], perMs) >= sliceOf(nowMs, perMs)
    ? kept.with(-1, [Math.max(nowMs, last[0]), last[1] + count])
    : [...kept, [nowMs, count]]
}

/** Converts between two clocks, given their current times. A start that lies in the future counts as happening now. */
export function onOtherClock(starts: RecentStarts, fromMs: number, toMs: number): RecentStarts {
  return starts.map(([atMs, count]) => [toMs - Math.max(0, fromMs - atMs), count])
}

function sliceOf(atMs: number, perMs: number): number {
  return Math.floor((atMs * slicesPerPeriod) / perMs)
}

function recent(starts: RecentStarts, perMs: number, nowMs: number): RecentStarts[number][] {
  return starts.filter(([atMs]) => atMs + perMs > nowMs)
}
