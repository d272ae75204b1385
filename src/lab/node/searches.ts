/** The exploration and the scenario of a variant, under supervision if a user wrote any part of it. */
import type { Exploration } from '../protocol/algorithm.ts'
import { modelOf } from '../protocol/algorithm-model.ts'
import { play, scenarioOf } from '../protocol/algorithm-scenario.ts'
import type { Variant } from '../protocol/variant.ts'
import { algorithms } from '../subjects.ts'
import type { ExplorationResult } from '../../simulator/explorer/exploration.ts'
import { explore, type ExploreOptions, exploring } from '../../simulator/explorer/explore.ts'
import type { Scenario } from '../../simulator/scenario.ts'
import { hasUserCode } from './algorithm-definition.ts'
import { supervise } from './supervision.ts'

/** Enough to find each planted bug of the lab. */
export const seedsDefault = 200

/** @throws CardumenError `rule-broken`. */
export function exploreVariant(variant: Variant, limits: Exploration, options: ExploreOptions): ExplorationResult {
  if (!hasUserCode(variant)) return explore(modelOf(variant, limits), options)
  const result = supervise((slice) => {
    const search = slice(() => exploring(modelOf(variant, limits), options))
    for (;;) {
      const { done, value } = slice(() => search.next())
      if (done) return value
    }
  })
  const { counterexample } = result
  if (counterexample === undefined) return result
  const violation = counterexample.violation.replace(/^\S+ threw: /, 'rules: ')
  return { ...result, counterexample: { ...counterexample, violation } }
}

/** Leaves out those of the lab's own claims, which may need other settings, faults or seeds than a user has chosen. */
function demandedLabels({ algorithm }: Variant): string[] {
  const own = algorithms.find(({ name }) => name === algorithm.name)?.claims ?? []
  return algorithm.claims
    .filter((claim) => !own.some(({ name, reaches }) => name === claim.name && reaches === claim.reaches))
    .flatMap(({ reaches }) => reaches ?? [])
}

export function supervisedScenario(variant: Variant, runEventsMax = Number.POSITIVE_INFINITY): Scenario {
  const scenario = { ...scenarioOf(variant, runEventsMax), reaches: demandedLabels(variant) }
  if (!hasUserCode(variant)) return scenario
  return {
    ...scenario,
    run: async (plan, surroundings) => {
      const { onTrace } = surroundings
      let traced = 0
      return supervise((slice) => {
        // A repeated run must not add the same events to the trace again.
        let seen = 0
        const onNew: typeof onTrace = (event) => {
          if (++seen <= traced) return
          traced = seen
          onTrace?.(event)
        }
        // A deadline can pass just as a run ends. A promise of that run would be dropped, and its rejection end the process.
        return slice(() => play(variant, plan, { ...surroundings, ...(onTrace && { onTrace: onNew }) }, runEventsMax))
      })
    },
  }
}
