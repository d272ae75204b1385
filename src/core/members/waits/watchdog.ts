/** The option `breakDeadlocks`: a member breaks the cycles through its own handlers, unless they are only suspected. */
import { reportAs } from '../../../base/background-errors.ts'
import { anyOutage } from '../../../base/temporary-errors.ts'
import type { Member } from '../../../kernel/member.ts'
import { sleep } from '../../../kernel/sleep.ts'
import type { Waits } from '../../../kernel/task-waits.ts'
import { cycleLastsMsMin, isSuspected } from '../wait-operations.ts'
import { breakCycles } from './breaker.ts'
import { findWaits } from './client.ts'

const checkIntervalMs = 2_000
const answerTimeoutMs = 5_000

/** Runs until the member ends. It sends nothing unless one of its handlers has waited for a while. */
export async function watchForDeadlocks(
  member: Member,
  read: () => Waits,
  warn: (text: string) => void,
): Promise<void> {
  const { clock } = member
  const pause = (ms: number): Promise<void> => sleep(clock, ms, undefined, { background: true })
  while (member.endError === undefined) {
    if (hasLongWait(read(), clock.now())) await search().catch(reportAs(member, 'break a deadlock', anyOutage))
    await pause(checkIntervalMs)
  }

  async function search(): Promise<void> {
    const options = { members: member.members(), timeoutMs: answerTimeoutMs, pause: () => pause(cycleLastsMsMin) }
    const { cycles } = await findWaits(member, options)
    const own = cycles.filter((cycle) => !isSuspected(cycle) && cycle.some((edge) => edge.member === member.id))
    for (const outcome of await breakCycles(member, own, answerTimeoutMs))
      if (outcome.kind === 'broken') warn(outcome.message)
  }
}

function hasLongWait({ waits, names }: Waits, nowMs: number): boolean {
  // A queued call has no age. In a cycle, the handler ahead of it waits too.
  return waits.some(
    ({ task, kind, sinceMs }) => kind !== 'turn' && names.has(task) && nowMs - sinceMs >= cycleLastsMsMin,
  )
}
