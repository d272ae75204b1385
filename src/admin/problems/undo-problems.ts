/** The runs that owe an undo, as one problem for each function. */
import { lastArgument, shellWord } from '../../os/command-word.ts'
import type { OwedUndo } from '../../work/run-types.ts'
import type { System } from '../../system/system.ts'
import { type Problem, problem } from './system-problem.ts'

const countedRunsMax = 10_000
const functionsMax = 200
const skippedAdvice = 'Run the skipped step by its name if it is still needed. Otherwise waive it.'

/** The name alone is refused if several skipped steps have it. */
export function skippedStepCommand(key: string, { step, occurrence }: OwedUndo): string {
  return `cardumen work undos --step ${shellWord(step)} --retry --occurrence ${occurrence} ${lastArgument(key)}`
}

export async function undoProblems(system: System): Promise<Problem[]> {
  // Every command loads this file for the hint above.
  const { pageOfRuns, storedProblemOf, summariesOf, totalOf } = await import('../../work/runs/read/inspect.ts')
  const { engine } = system.internals.member
  const counts = await engine.runs.count({ flag: 'owing' }, ['functionName'], countedRunsMax)
  const isCut = totalOf(counts) === countedRunsMax
  const looks = counts.slice(0, functionsMax).map(async ({ functionName = '', count }) => {
    const criteria = { functionName, owesUndos: true }
    const sample = await summariesOf(engine, await pageOfRuns(engine, criteria), criteria, storedProblemOf)
    const [oldest] = sample.sort((left, right) => (left.endedAtMs ?? Infinity) - (right.endedAtMs ?? Infinity))
    if (oldest?.owedUndos === undefined) return []
    const all = `cardumen work undos --function ${shellWord(functionName)}`
    const skipped = oldest.owedUndos.find(({ reason }) => reason === 'skipped')
    const retry = skipped === undefined ? `${all} --retry` : skippedStepCommand(oldest.key, skipped)
    return problem('undos-owed', {
      subject: functionName,
      count,
      isCut,
      sinceMs: oldest.endedAtMs,
      example: oldest.key,
      why: `${oldest.key}: ${oldest.owedUndos[0]?.message}`,
      ...(skipped && { next: skippedAdvice }),
      commands: [all, retry, `cardumen work undos --waive ${lastArgument(oldest.key)}`],
    })
  })
  return (await Promise.all(looks)).flat()
}
