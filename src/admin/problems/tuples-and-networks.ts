/** The problems of tuple spaces and of offered networks. */
import { shellWord } from '../../os/command-word.ts'
import { takenAndFailedTuples } from '../../coordination/tuples/inspect.ts'
import { failingDestinations } from '../../compute/network/inspect.ts'
import type { System } from '../../system/system.ts'
import { onHost, placeOfMember } from './host-advice.ts'
import { type Problem, problem } from './system-problem.ts'

const heldMsMax = 600_000

export async function tupleProblems(system: System, nowMs: number): Promise<Problem[]> {
  const problems: Problem[] = []
  for await (const { taken, failed, dropped } of takenAndFailedTuples(system.internals.member.engine, nowMs)) {
    if (failed[0] !== undefined) {
      const subject = failed[0].path
      const sinceMs = Math.min(...failed.map(({ failedAtMs }) => failedAtMs))
      const show = `cardumen work tuples ${shellWord(subject)}`
      const commands = [show, `${show} --retry`, `${show} --cancel`]
      const why = 'The tuples were set aside after their last attempt.'
      problems.push(problem('tuples-failed', { subject, count: failed.length, sinceMs, why, commands }))
    }
    if (dropped[0] !== undefined) {
      const { path: subject, count } = dropped[0]
      const why = `A tuple was taken ${count} times in a row without done, release or fail.`
      const commands = [`cardumen work tuples ${shellWord(subject)}`]
      problems.push(problem('tuples-returning', { subject, count: dropped.length, why, commands }))
    }
    const late = taken.filter(({ atMs }) => nowMs - atMs > heldMsMax).sort((left, right) => left.atMs - right.atMs)
    if (late[0] === undefined) continue
    const { path: subject, member, atMs: sinceMs } = late[0]
    const why = `${member} has taken a tuple, and has called neither done nor release.`
    const facts = { subject, count: late.length, example: member, sinceMs, why, commands: ['cardumen waits'] }
    const kill = `cardumen kill ${shellWord(member)} --member`
    problems.push(onHost(system, problem('tuples-held', facts), placeOfMember(system, member), [kill]))
  }
  return problems
}

export async function networkProblems(system: System): Promise<Problem[]> {
  return (await failingDestinations(system.internals.member.engine)).map(({ path, destination, sinceMs, why }) =>
    problem('destination-failing', { subject: path, example: destination, sinceMs, why, commands: ['cardumen audit'] }),
  )
}
