/** The search for waits and deadlocks between members, as `cardumen waits` and the console run it. */
import { type Address, memberOf } from '../base/identifiers.ts'
import type { System } from '../system/system.ts'
import type { WaitsReport } from '../core/members/waits/client.ts'
import { cycleLastsMsMin, type ListedWait } from '../core/members/wait-operations.ts'
import { membersOf } from './shown-members.ts'
import { roleOf } from '../kernel/member-role.ts'

/** @param timeoutMs - how long each member has for each answer. */
export async function waitsOfMembers(system: System, timeoutMs: number): Promise<WaitsReport> {
  const { findWaits } = await import('../core/members/waits/client.ts')
  const pause = (): Promise<void> => system.sleep(cycleLastsMsMin)
  const mounts = system.members().filter((entry) => roleOf(entry) === 'mount')
  return await findWaits(system.internals.member, { members: [...membersOf(system), ...mounts], timeoutMs, pause })
}

export function awaitedMembers({ on }: ListedWait): string[] {
  return [...new Set(on.map(({ member }) => memberOf(member as Address)))]
}
