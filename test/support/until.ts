/** Waits for a condition in real time, with a deadline, so that no test has to sleep. */
import { setTimeout as delay } from 'node:timers/promises'

/** Polls until the condition holds. Rejects after `timeoutMs`, with `what` in the message. */
export async function until(
  isSo: () => boolean | Promise<boolean>,
  what = String(isSo),
  timeoutMs = 60_000,
): Promise<void> {
  const startMs = performance.now()
  for (;;) {
    const answer = isSo()
    if (await answer) return
    const waitedMs = performance.now() - startMs
    if (waitedMs > timeoutMs) throw new Error(`Timed out after ${timeoutMs} ms: ${what}`)
    // Polling takes CPU time from the other tests, so a long wait polls less often. An asynchronous condition usually asks another process.
    await delay(typeof answer === 'boolean' ? Math.min(20, 2 + waitedMs / 500) : Math.min(100, 2 + waitedMs / 20))
  }
}
