/** A timer for a time of the wall clock. It keeps no process alive. */
import type { Cancel, Clock } from '../../platform/clock.ts'

/** The timer reads the wall clock this often, since that clock may jump. */
const wallClockTrustedMs = 1_000

/** Calls back when the wall clock shows this time, or at the latest when it would have without being set back. */
export function atWallTime(clock: Clock, atMs: number, onDue: () => void): Cancel {
  const latestMs = clock.now() + atMs - clock.wallMs()
  const leftMs = (): number => Math.min(atMs - clock.wallMs(), latestMs - clock.now())
  let cancel: Cancel | undefined
  const wait = (): void => {
    const delayMs = Math.min(wallClockTrustedMs, Math.max(0, Math.ceil(leftMs())))
    cancel = clock.after(delayMs, () => (leftMs() > 0 ? wait() : onDue()), { background: true })
  }
  if (atMs < Infinity) wait()
  return () => cancel?.()
}
