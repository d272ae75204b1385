/** The runs that owe an undo, as one problem for each function. */
import { lastArgument, shellWord } from '../../os/command-word.ts'
import { pageOfRuns, storedProblemOf, summariesOf, totalOf } from '../../services/durable/runs/read/inspect.ts'
import type { System } from '../../services/system.ts'
import { type Problem, problem } from './system-problem.ts'

const countedRunsMax = 10_000
const functionsMax = 200

export async function undoProblems(system: System): Promise<Problem[]> {
  const { engine } = system.internals.member
  const counts = await engine.runs.count({ flag: 'owing' }, ['functionName'], countedRunsMax)
  const isCut = totalOf(counts) === countedRunsMax
  const looks = counts.slice(0, functionsMax).map(async ({ functionName = '', count }) => {
    const criteria = { functionName, owesUndos: true }
    const sample = await summariesOf(engine, await pageOfRuns(engine, criteria), criteria, storedProblemOf)
    const [oldest] = sample.sort((left, right) => (left.endedAtMs ?? Infinity) - (right.endedAtMs ?? Infinity))
    if (oldest?.owedUndos === undefined) return []
    const all = `cardumen work undos --function ${shellWord(functionName)}`
    const isSkipped = oldest.owedUndos[0]?.reason === 'skipped'
    // No advice names a skipped step, since only a person can tell whether it should run.
    const retry = isSkipped ? [] : [`${all} --retry`]
    return problem('undos-owed', {
      subject: functionName,
      count,
      isCut,
      sinceMs: oldest.endedAtMs,
      example: oldest.key,
      why: `${oldest.key}: ${oldest.owedUndos[0]?.message}`,
      commands: [all, ...retry, `cardumen work undos --waive ${lastArgument(oldest.key)}`],
    })
  })
  return (await Promise.all(looks)).flat()
}
