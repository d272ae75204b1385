/**
 * Looks for a violation from the state that a run has reached. It searches without faults, then with one fault of each
 * kind, then with all that the algorithm's exploration allows, so that what it finds is as simple as possible.
 * Where there are too many states, it then tries random runs.
 */
import type { Exploration } from '../../src/lab/protocol/algorithm.ts'
import { modelOf } from '../../src/lab/protocol/algorithm-model.ts'
import type { AnyModel, ExplorationResult } from '../../src/simulator/explorer/exploration.ts'
import { exploring } from '../../src/simulator/explorer/explore.ts'
import { movesMax, type SearchResult } from './messages.ts'
import { moveOf } from './moves.ts'
import type { PlayedRun } from './played-run.ts'
import { randomRun } from './random-runs.ts'

/** A phone has memory for this many in one stage. */
const statesMax = 200_000
/** A stage gets this many however slow the computer is, so a small search has the same result everywhere. */
const statesMin = 4_096
/** The share of the time that is left for random runs, which also get at least `statesMin` steps. */
const randomShare = 0.2

const noFaults = { lossesMax: 0, duplicatesMax: 0, crashesMax: 0, persistFailuresMax: 0 }
const faultBounds = Object.keys(noFaults) as readonly (keyof typeof noFaults)[]

/** Adds the moves that lead to the violation to the run. */
export function search(run: PlayedRun, leavesAssumptions: boolean, timeMs: number): SearchResult {
  const stages = leavesAssumptions ? stagesOutside(run) : stagesWithin(run)
  const startMs = performance.now()
  const endMs = startMs + (1 - randomShare) * timeMs
  const depthMax = movesMax - run.choices.length
  let states = 0
  const unfinished: AnyModel[] = []
  for (const [at, stage] of stages.entries()) {
    const model = { ...stage, bounds: { ...stage.bounds, statesMax, depthMax }, startsFrom: run.global }
    const result = exploreFor(model, (endMs - performance.now()) / (stages.length - at))
    states += result.states
    if (result.verdict === 'bounded') unfinished.push(model)
    if (result.counterexample === undefined) continue
    run.follow(result.counterexample.choices.map(moveOf))
    return { verdict: 'violated', states }
  }
  if (unfinished.length === 0) return { verdict: 'holds', states }
  for (
    let seed = 1, steps = 0;
    steps < statesMin || (steps < statesMax && performance.now() < startMs + timeMs);
    seed++
  )
    for (const model of unfinished) {
      const { choices, isViolated } = randomRun(model, run.global, seed)
      steps += choices.length + 1
      states += choices.length
      if (!isViolated) continue
      run.follow(choices.map(moveOf))
      return { verdict: 'violated', states }
    }
  return { verdict: 'bounded', states }
}

function stagesWithin({ usual }: PlayedRun): AnyModel[] {
  const allowed = faultBounds.filter((name) => usual.bounds[name] > 0)
  const stages = [{}, ...allowed.map((name) => ({ [name]: 1 }))].map((fault) => ({
    ...usual,
    bounds: { ...usual.bounds, ...noFaults, ...fault },
  }))
  return faultBounds.reduce((sum, name) => sum + usual.bounds[name], 0) > 1 ? [...stages, usual] : stages
}

/** Each stage leaves one assumption. */
function stagesOutside({ variant, usual }: PlayedRun): AnyModel[] {
  // On reliable links, a model would not demand progress after a loss.
  const lossy = { ...variant, algorithm: { ...variant.algorithm, links: 'lossy' } } as const
  const stage = (change: Exploration): AnyModel => ({
    ...modelOf(lossy, { members: usual.members.length, ...noFaults, ...change }),
    links: usual.links ?? 'unordered',
  })
  return [
    ...(usual.links === 'ordered' ? [{ ...stage({}), links: 'unordered' } as const] : []),
    ...(usual.timersFire === 'at-rest' ? [stage({ timersFire: 'any-time' })] : []),
    stage({ lossesMax: 1 }),
    stage({ duplicatesMax: 1 }),
    { ...stage({ crashesMax: 1 }), mortal: usual.members, restarts: true },
  ]
}

function exploreFor(model: AnyModel, timeMs: number): Pick<ExplorationResult, 'verdict' | 'states' | 'counterexample'> {
  const endMs = performance.now() + timeMs
  let states = 0
  const slices = exploring(model, { nowMs: () => 0, onProgress: (count) => (states = count) })
  for (let slice = slices.next(); ; slice = slices.next()) {
    if (slice.done) return slice.value
    if (states >= statesMin && performance.now() > endMs) return { verdict: 'bounded', states }
  }
}
