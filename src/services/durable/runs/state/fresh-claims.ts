/**
 * Lets a pause or a cancellation wait for the runs that were claimed before it, and may not have begun.
 *
 * A worker begins a run within `claimFreshMs` of sending its claim, or else checks again for a pause or a cancellation.
 * So the wait can end when the worker has read a notification about the run, or after `claimFreshMs` if it is frozen.
 */
import { linkedSignal, type Signal } from '../../../../base/signal.ts'
import { untilDeleted } from '../../../../kernel/follow.ts'
import { settlesWithin, sleep } from '../../../../kernel/sleep.ts'
import type { Participant } from '../../../../store/participant.ts'
import { notificationOf } from './changes.ts'
import { queuePrefixOf, runOfJobKey } from './queue-rows.ts'
import { notificationPrefixOf, readableRunsAt } from './rows.ts'

export const claimFreshMs = 1_000
/** If more jobs than this are running, a pause sends no notifications and waits the full `claimFreshMs`. */
const notifiedJobsMax = 64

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
  const { engine, clock } = waiter
  const { entries, more } = await engine.list(queuePrefixOf(queue, 'running'), { entriesMax: notifiedJobsMax })
  if (more) return await sleep(clock, claimFreshMs, signal)
  const runs = await readableRunsAt(
    engine,
    entries.map(({ key }) => runOfJobKey(key)),
  )
  const notifications = runs.map(async ({ key, row: { state } }) => {
    if (state.kind !== 'running') return []
    await engine.transact(notificationOf(key, state.owner))
    return notificationPrefixOf(state.owner) + key
  })
  await untilRead(waiter, (await Promise.all(notifications)).flat(), signal)
}
