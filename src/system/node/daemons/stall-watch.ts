/** Tells work that is slow, as on a busy machine, from work that is stuck. */
const lookIntervalMs = 1_000

/**
 * Calls `onStalled` once `steps` has named no new step for `stallMs`. A step that is repeated is not progress. It counts its
 * own checks instead of reading a clock, so time in which this process could not run does not count.
 */
export function watchForStall(steps: () => readonly string[], stallMs: number, onStalled: () => void): NodeJS.Timeout {
  const done = new Set<string>()
  let stalledMs = 0
  const timer = setInterval(() => {
    const before = done.size
    for (const step of steps()) done.add(step)
    stalledMs = done.size > before ? 0 : stalledMs + lookIntervalMs
    if (stalledMs < stallMs) return
    clearInterval(timer)
    onStalled()
  }, lookIntervalMs)
  return timer
}
