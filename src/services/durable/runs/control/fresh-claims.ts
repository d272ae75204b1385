/**
 * Lets a pause or a cancellation wait for the runs that were claimed before it, and may not have begun.
 *
 * A worker begins a run within `claimFreshMs` of sending its claim, or else checks again for a pause or a cancellation.
 * So the wait can end when the worker has read a notification about the run, or after `claimFreshMs` if it is frozen.
 */
import type { Address } from '../../../../base/identifiers.ts'
import { linkedSignal, type Signal } from '../../../../base/signal.ts'
import { untilDeleted } from '../../../../kernel/follow.ts'
import { settlesWithin } from '../../../../kernel/sleep.ts'
import type { RunEntry } from '../../../../platform/run-store.ts'
import type { Participant } from '../../../../store/participant.ts'
import { notificationOf } from '../state/changes.ts'
import { foundPages, notificationPrefixOf } from '../state/rows.ts'

export const claimFreshMs = 1_000

type Waiter = Pick<Participant, 'engine' | 'clock'>

/** @param notifications - the keys of rows that were just written. */
export async function untilRead(
  { engine, clock }: Waiter,
  notifications: readonly string[],
  signal: Signal | undefined,
): Promise<void> {
  using wait = linkedSignal(signal)
  const read = Promise.all(notifications.map((key) => untilDeleted(engine, key, wait.signal)))
  if (await settlesWithin(clock, claimFreshMs, read, signal)) await read
}

/** Call this after storing a pause. Resolves when every job that has not begun is certain to see the pause. */
export async function untilClaimsSettled(waiter: Waiter, queue: string, signal: Signal): Promise<void> {
  const { engine } = waiter
  const notifications: string[] = []
  const notify = async ({ key, facts }: RunEntry): Promise<void> => {
    const owner = facts.owner as Address
    if ((await engine.transact(notificationOf(key, owner))).succeeded)
      notifications.push(notificationPrefixOf(owner) + key)
  }
  for await (const entries of foundPages(engine.runs, { queue, states: ['running'] }))
    await Promise.all(entries.map(notify))
  await untilRead(waiter, notifications, signal)
}
