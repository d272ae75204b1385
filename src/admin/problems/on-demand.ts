/** The works that are worked off on demand (`system.workOff`), and whose calls have stopped coming. */
import { workModuleOf } from '../../platform/work-modules.ts'
import { overdueAfterMs, readAllWorkedOff } from '../../work/runs/client.ts'
import { readDemand } from '../../work/functions/inspect.ts'
import type { System } from '../../system/system.ts'
import { duration } from '../units.ts'
import { type Problem, problem } from './system-problem.ts'

export async function overdueProblems(system: System, nowMs: number): Promise<Problem[]> {
  const { member } = system.internals
  const { workers } = system.internals.work
  const workedOff = await readAllWorkedOff(member.engine, nowMs)
  if (![...workedOff.values()].some((atMs) => nowMs - atMs > overdueAfterMs)) return []
  const [demands] = await Promise.all([readDemand(member, nowMs), workers.start()])
  return demands.flatMap(({ work, due, running, sinceMs: dueMs }) => {
    const module = workModuleOf(work)
    const lastMs = workedOff.get(module)
    if (lastMs === undefined || workers.candidatesOf(module).length > 0) return []
    // Without a live worker, a running run is one of a call that was killed.
    const sinceMs = running > 0 ? lastMs : Math.max(dueMs, lastMs)
    if (nowMs - sinceMs <= overdueAfterMs) return []
    const why = `Runs or schedules of it are due, and its last workOff began ${duration(nowMs - lastMs)} ago.`
    const commands = ['cardumen work runs --stuck', 'cardumen work schedules']
    return problem('work-overdue', { subject: work, count: due + running, sinceMs, why, commands })
  })
}
