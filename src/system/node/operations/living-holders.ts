/**
 * For a command that needs members to be gone. On PostgreSQL only the holder of a lease ends the leases of dead processes, so
 * the rows of the last members stay for good after a crash, and a closed system lets no other member in.
 */
import { leaseTtlMsDefault } from '../../../kernel/member.ts'
import { sleep } from '../../../kernel/sleep.ts'
import { hostClock } from '../../../os/host-clock.ts'
import type { Engine } from '../../../platform/engine.ts'

const lookPollMs = 250
/** A longer lease is found overdue meanwhile, and ends when the command is repeated after its time. */
const waitMsMax = leaseTtlMsDefault + 3_000

/** Gets a note for the operator before a wait of some seconds. */
export type OnWait = ((note: string) => void) | undefined

/** Resolves to what `find` still finds when the usual leases of dead processes have ended. */
export async function ofLivingHolders<Found>(
  engine: Engine,
  find: () => Promise<Found[]>,
  onWait: OnWait,
): Promise<Found[]> {
  let found = await find()
  if (found.length === 0 || engine.endLeaseOfDead === undefined) return found
  onWait?.(`Waiting up to ${waitMsMax / 1_000} s to see whether the remaining members are alive…`)
  const lease = await engine.grantLease({ ttlMs: leaseTtlMsDefault })
  await using _ = { [Symbol.asyncDispose]: () => lease.revoke() }
  for (const endMs = hostClock.now() + waitMsMax; found.length > 0 && hostClock.now() < endMs; found = await find())
    await sleep(hostClock, lookPollMs, undefined)
  return found
}
