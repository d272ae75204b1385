/**
 * Keeps an alarm or a migration that crashes its process from ending every restart.
 *
 * No caller waits for such code, and a crash leaves no trace. So its object's row counts each beginning before the code
 * runs, and any end clears the count. A crash also counts against the code that ran beside the cause. Therefore a member
 * runs its *suspects* one at a time, and only the cause goes on to be set aside.
 */
import type { Member } from '../../kernel/member.ts'
import { crashesMax, isSetAside, type ObjectRow } from './rows.ts'

const suspectCrashesMin = 2
/** The end of each member's last trial. */
const trials = new WeakMap<Member, Promise<void>>()

export function isSuspect(begun: number): boolean {
  return begun >= suspectCrashesMin
}

/** Waits until the member's earlier trials are over. Dispose of the result when the end of the code is committed. */
export async function beginTrial(member: Member): Promise<Disposable> {
  const earlier = trials.get(member)
  const { promise, resolve } = Promise.withResolvers<void>()
  trials.set(member, promise)
  await earlier
  return { [Symbol.dispose]: resolve }
}

/** Undefined unless something is set aside. */
export function crashProblemOf({ alarms, migration }: Pick<ObjectRow, 'alarms' | 'migration'>): string | undefined {
  const [alarm] = Object.entries(alarms).find(([, each]) => isSetAside(each)) ?? []
  const code = isSetAside(migration) ? `the migration to version ${migration?.version}` : alarm && `the alarm ${alarm}`
  return code && `${code} is set aside, because its process has ended ${crashesMax} times in a row while it ran`
}
