/** The problem of a host that fails the items of a sweep. Each sweep reports such hosts in its progress. */
import { type Status, workName } from '../../compute/detached/interface.ts'
import { lastArgument, shellWord } from '../../os/command-word.ts'
import { finishedStates } from '../../platform/run-store.ts'
import { reportedProgressOf } from '../../work/runs/read/inspect.ts'
import { readDrainedHosts } from '../../core/members/drained-hosts.ts'
import type { System } from '../../system/system.ts'
import { type Problem, problem } from './system-problem.ts'
import { nameOfRun } from './program-problems.ts'

const sweepsMax = 32
/** A sweep that ends at night is looked at in the morning. */
const shownAfterEndMs = 86_400_000

export async function sweepProblems(system: System, nowMs: number): Promise<Problem[]> {
  const { engine } = system.internals.member
  const sweeps = await engine.runs.find(
    { tag: workName, functionName: 'sweep' },
    { by: 'atMs', isReversed: true, runsMax: sweepsMax },
  )
  const looks = sweeps
    .filter(({ facts }) => nowMs - facts.atMs < shownAfterEndMs || !finishedStates.some((end) => end === facts.state))
    .map(async ({ key }) => {
      const status = (await reportedProgressOf(engine, key)) as Status | undefined
      const name = status?.failingHosts === undefined ? key : await nameOfRun(system, key)
      return (status?.failingHosts ?? []).map(({ host, count }) =>
        problem('host-failing', {
          subject: host,
          count,
          example: key,
          why: `${count} items in a row have failed there, while items succeed on other hosts.`,
          commands: [`cardumen logs ${lastArgument(name)}`, `cardumen drain ${shellWord(host)} --wait-for-programs`],
        }),
      )
    })
  const problems = (await Promise.all(looks)).flat()
  if (problems.length === 0) return []
  const drained = await readDrainedHosts(engine)
  const byHost = Map.groupBy(problems, ({ subject }) => subject)
  return [...byHost].flatMap(([host, newestFirst]) => (drained.has(host) ? [] : newestFirst.slice(0, 1)))
}
