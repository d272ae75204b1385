/**
 * The loops that retry an operation after a temporary failure of the infrastructure, such as an outage of the database.
 * They have nothing to do with the retries of a failed job. `retryCall` is for a caller that waits with a deadline, and
 * the others are for background work.
 *
 * A call to one particular server can fail although that server is alive: the database that knows its address may be
 * unavailable for a moment, or no connection could be made. Such an error says nothing about the request, so the call
 * is repeated. Work that can go to any member is retried by `compute/jobs/remote-call.ts` instead.
 */
import type { BackgroundOwner } from '../../base/background-errors.ts'
import { backoffMs } from '../../base/backoff.ts'
import { anyOutage, isTemporaryFor } from '../../base/temporary-errors.ts'
import type { Clock } from '../../platform/clock.ts'
import { afterEarlierTries, eitherExecuted } from '../../kernel/calls/call-failure.ts'
import type { CallOptions } from '../../kernel/service.ts'
import { type CardumenError, type Executed, isCardumenError, withLastError } from '../../base/cardumen-error.ts'
import type { Signal } from '../../base/signal.ts'
import { sleep } from '../../kernel/sleep.ts'

const retryDelayMsMin = 20
const retryDelayMsMax = 1_000
const pauseMsMin = 10
const pauseMsMax = 500

/** The process that makes the call. */
export interface Asker {
  readonly clock: Clock
  /** Whether this member has left the system, so that its calls can no longer be answered. */
  hasLeft(): boolean
}

/** The retry policy of one call. */
export interface Asking {
  /** If false, the call is repeated only if it surely did not run. */
  readonly mayRunTwice: boolean
  /** Time for all attempts together. Default Infinity. */
  readonly timeoutMs?: number | undefined
  readonly signal?: Signal | undefined
  /** Whether another attempt can succeed after this error. Default: yes, unless the object's member is dead. */
  readonly isWorthAnother?: (error: CardumenError) => boolean | Promise<boolean>
}

/**
 * @throws CardumenError the error of the last attempt. Its `executed` also covers the earlier attempts. The cause of a
 * timeout is the previous error.
 */
export async function retryCall<Answer>(
  asker: Asker,
  { mayRunTwice, timeoutMs = Number.POSITIVE_INFINITY, signal, isWorthAnother }: Asking,
  ask: (options: CallOptions) => Promise<Answer>,
): Promise<Answer> {
  const { clock } = asker
  const deadline = clock.now() + timeoutMs
  let ran: Executed = 'no'
  let lastError: CardumenError | undefined
  for (let failures = 0; ; failures++) {
    try {
      const leftMs = Math.max(0, deadline - clock.now())
      return await ask(signal === undefined ? { timeoutMs: leftMs } : { timeoutMs: leftMs, signal })
    } catch (error) {
      if (!isCardumenError(error)) throw error
      const retryDelayMs = backoffMs(failures, retryDelayMsMin, retryDelayMsMax)
      const isOver =
        asker.hasLeft() || clock.now() + retryDelayMs >= deadline || !(mayRunTwice || error.executed === 'no')
      if (isOver || !(await (isWorthAnother?.(error) ?? isTemporaryFor('oneServer', error))))
        throw afterEarlierTries(withLastError(error, lastError), ran)
      lastError = error
      ran = eitherExecuted(ran, error.executed)
      await sleep(clock, retryDelayMs, signal)
    }
  }
}

/** @throws CardumenError `cancelled` when the signal aborts, and errors that waiting does not solve. */
export async function retryInBackground<Result>(
  clock: Clock,
  signal: Signal,
  work: () => Promise<Result>,
): Promise<Result> {
  for (let failures = 0; ; failures++) {
    try {
      return await work()
    } catch (error) {
      if (!isCardumenError(error) || !isTemporaryFor('background', error)) throw error
    }
    await pause(clock, failures, signal)
  }
}

/** `retryInBackground` with the clock and the signal of one service. */
export type Retry = <Result>(work: () => Promise<Result>) => Promise<Result>

export function backgroundRetry(clock: Clock, signal: Signal): Retry {
  return (work) => retryInBackground(clock, signal, work)
}

/**
 * Retries at a fixed delay after any CardumenError, and reports those that are not outages.
 * Resolves to undefined once the work is no longer wanted.
 */
export async function retryWhile<Result>(
  member: BackgroundOwner & { readonly clock: Clock },
  task: string,
  retryDelayMs: number,
  isWanted: () => boolean,
  work: () => Promise<Result>,
): Promise<Result | undefined> {
  while (isWanted()) {
    try {
      return await work()
    } catch (error) {
      member.background.report(task, error, anyOutage)
    }
    await sleep(member.clock, retryDelayMs, undefined, { background: true })
  }
  return undefined
}

/** Waits longer after each failure, unless the delay is given. */
export function pause(clock: Clock, failures: number, signal: Signal, delayMs?: number): Promise<void> {
  return sleep(clock, delayMs ?? backoffMs(failures, pauseMsMin, pauseMsMax), signal, { background: true })
}
