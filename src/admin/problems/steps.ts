/** The problems of runs that look healthy by their state: steps that keep failing, and steps that hang. */
import { lastArgument } from '../../os/command-word.ts'
import { failingRuns } from '../../work/runs/read/inspect.ts'
import type { RunningStep } from '../../core/members/run-meter.ts'
import type { System } from '../../system/system.ts'
import type { MemberReport } from '../member-reports.ts'
import { duration } from '../units.ts'
import { type Problem, problem } from './system-problem.ts'

const slowFactor = 10
const slowMsMin = 30_000
/** For a step that has no time limit, and none of whose kind has succeeded on its member. */
const unknownSlowMs = 600_000

export async function failingStepProblems(system: System, reports: readonly MemberReport[]): Promise<Problem[]> {
  const named = reports.flatMap(({ failingKeys = [] }) => failingKeys)
  return (await failingRuns(system.internals.member.engine, named)).map(
    ({ functionName: subject, key, cause: why, ...facts }) => {
      const commands = [`cardumen work runs ${lastArgument(key)}`, `cardumen work runs --run-now ${lastArgument(key)}`]
      return problem('steps-failing', { ...facts, subject, why, example: key, commands })
    },
  )
}

export function slowStepProblems(reports: readonly MemberReport[], nowMs: number): Problem[] {
  const slow = reports
    .flatMap(({ name: member, runningSteps = [] }) => runningSteps.map((step) => ({ ...step, member })))
    .filter((step) => nowMs - step.sinceMs > slowMsOf(step))
  return Array.from(
    Map.groupBy(slow, ({ functionName }) => functionName),
    ([subject, all]) => {
      const { name, key, member, sinceMs, usualMs } = all.reduce((oldest, each) =>
        each.sinceMs < oldest.sinceMs ? each : oldest,
      )
      const usual =
        usualMs === undefined
          ? 'The step has no time limit.'
          : `The step usually takes ${duration(Math.max(1, usualMs))}.`
      const why = `The ${name === '' ? 'job' : `step "${name}"`} has run for ${duration(nowMs - sinceMs)} on ${member}. ${usual}`
      const commands = [
        `cardumen work runs --logs ${lastArgument(key)}`,
        `cardumen work runs --cancel ${lastArgument(key)}`,
      ]
      return problem('steps-slow', { subject, count: all.length, example: key, sinceMs, why, commands })
    },
  )
}

function slowMsOf({ usualMs, hasTimeout }: RunningStep): number {
  if (usualMs !== undefined) return Math.max(slowMsMin, slowFactor * usualMs)
  return hasTimeout ? Infinity : unknownSlowMs
}
