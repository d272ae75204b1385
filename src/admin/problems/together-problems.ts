/** The problem of programs that cannot start together for lack of members. */
import { isHostFolder } from '../../core/node/local/state-folder.ts'
import { waitingPrograms } from '../../compute/together/inspect.ts'
import type { System } from '../../system/system.ts'
import { allDaemonsOf, onHost, ownEntryOf, upCommandFor } from './host-advice.ts'
import { type Problem, problem } from './system-problem.ts'

const waitMsMax = 10_000

export async function togetherProblems(system: System, nowMs: number): Promise<Problem[]> {
  return (await waitingPrograms(system.internals.member.engine))
    .filter(({ sinceMs }) => nowMs - sinceMs > waitMsMax)
    .map(({ member: subject, count, sinceMs, why }) =>
      withMoreMembers(
        system,
        problem('programs-waiting', { subject, count, sinceMs, why, commands: ['cardumen ps'] }),
        count,
      ),
    )
}

/** Adds the missing daemons to a host that has some, the reader's own if possible. */
function withMoreMembers(system: System, found: Problem, count: number): Problem {
  const daemons = allDaemonsOf(system)
  const own = ownEntryOf(system)
  const alone = isHostFolder(system.stateFolder) ? undefined : own
  const place = daemons.find(({ host }) => host === own?.host) ?? daemons[0] ?? alone
  if (place === undefined || daemons.length >= count) return found
  const names = daemons.flatMap(({ id, host }) => (host === place.host ? id : []))
  return onHost(system, found, place, [upCommandFor(names, count - daemons.length)])
}
