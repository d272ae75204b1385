/**
 * Tries random runs of a model. They reach depths at which a search of all runs has too many states. Each run has its
 * own slow and fast links and members, because a bug often needs one message to be very late.
 */
import { seededRandom } from '../../src/base/random.ts'
import { choicesOf, isWork } from '../../src/simulator/explorer/choices.ts'
import { type AnyModel, type Choice, violationIn } from '../../src/simulator/explorer/exploration.ts'
import type { AnyGlobal } from '../../src/simulator/explorer/global-state.ts'
import { Transitions } from '../../src/simulator/explorer/transition.ts'
import { moveOf } from './moves.ts'

export interface RandomRun {
  readonly choices: readonly Choice[]
  readonly isViolated: boolean
}

/** A student would not read a longer one. */
const lengthMax = 80
const speeds = [1, 8, 64]

/** The seed decides the run, which ends at its first violation. */
export function randomRun(model: AnyModel, from: AnyGlobal, seed: number): RandomRun {
  const random = seededRandom(seed)
  const transitions = new Transitions(model)
  const weights = new Map<string, number>()
  const weightOf = (choice: Choice): number =>
    weights.getOrInsertComputed(
      `${choice.kind} ${'from' in choice ? `${choice.from} ${choice.to}` : choice.member}`,
      () => (speeds[random.below(speeds.length)] ?? 1) * (isWork(choice) || choice.kind === 'restart' ? 4 : 1),
    )
  const choices: Choice[] = []
  for (let global = from; choices.length < Math.min(lengthMax, model.bounds.depthMax);) {
    const offered = choicesOf(model, global)
    let left = random.next() * offered.reduce((sum, choice) => sum + weightOf(choice), 0)
    const chosen = offered.find((choice) => (left -= weightOf(choice)) < 0)
    if (chosen === undefined) break
    const ways = [...transitions.from(global, (other) => moveOf(other) !== moveOf(chosen))]
    const way = ways[random.below(ways.length)]
    if (way === undefined) break
    choices.push(way.choice)
    global = way.global
    if ((way.broken ?? violationIn(model, global)) !== undefined) return { choices, isViolated: true }
  }
  return { choices, isViolated: false }
}
