/** Waits for a system to reach a state, by repeating a check. Repeating the operation under test would hide its failures. */
import { setTimeout as delay } from 'node:timers/promises'

const retryDelayMs = 100

/** Resolves to the result of the first attempt that does not throw. After the deadline, throws the last error. */
export async function eventually<Result>(attempt: () => Promise<Result> | Result, withinMs = 90_000): Promise<Result> {
  const deadlineMs = performance.now() + withinMs
  for (;;) {
    try {
      return await attempt()
    } catch (error) {
      if (performance.now() > deadlineMs) throw error
    }
    await delay(retryDelayMs)
  }
}

/**
 * For a deadline that must pass after something has begun: repeats the attempt with twice the timeout, until it says that it had.
 * The attempt asserts the rest itself.
 */
export async function withTimeToBegin(attempt: (timeoutMs: number) => Promise<boolean>): Promise<void> {
  for (let timeoutMs = 100; timeoutMs < 60_000; timeoutMs *= 2) if (await attempt(timeoutMs)) return
  throw new Error('It did not begin within any timeout.')
}
