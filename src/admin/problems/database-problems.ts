/** The problems of the system as a whole: a database that may be a copy, and the pause of all work. */
import { copyText, reviewDatabase } from '../../core/members/confirmed-database.ts'
import { readWorkPause } from '../../core/members/work-pause.ts'
import type { System } from '../../system/system.ts'
import { type Problem, problem, type ProblemKind } from './system-problem.ts'

/** These would blame workers or consumers for what a pause of all work holds up. */
const causedByPause: readonly ProblemKind[] = [
  'queue-held-up',
  'queue-behind',
  'schedule-late',
  'alarm-late',
  'subscription-stalled',
  'programs-stuck',
]

export async function databaseProblems(system: System): Promise<Problem[]> {
  const { member } = system.internals
  const [standing, sinceMs] = await Promise.all([reviewDatabase(member.engine), readWorkPause(member.engine)])
  const problems: Problem[] = []
  if (standing?.original !== undefined) {
    const commands = ['cardumen database', 'cardumen database --confirm', 'cardumen work pause']
    problems.push(problem('database-unconfirmed', { subject: 'database', why: copyText(standing), commands }))
  }
  if (sinceMs !== undefined) {
    const why = 'No run, schedule, alarm, subscription or kept service begins anything.'
    const commands = ['cardumen database', 'cardumen work resume']
    problems.push(problem('work-paused', { subject: 'system', sinceMs, why, commands }))
  } else if (standing?.isCopy === true) {
    const why = 'The database is a copy that has not been confirmed.'
    problems.push(problem('work-paused', { subject: 'system', why, commands: ['cardumen database'] }))
  }
  return problems
}

export function withoutEffectsOfPause(problems: Problem[]): Problem[] {
  const isPaused = problems.some(({ kind }) => kind === 'work-paused')
  return isPaused ? problems.filter(({ kind }) => !causedByPause.includes(kind)) : problems
}
